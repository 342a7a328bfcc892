#include "upstream/instance/login.h"

#include <string.h>

#include "auth/upstream_oauth/challenge.h"
#include "mcp/capabilities.h"
#include "mcp/catalog.h"
#include "mcp/headers.h"
#include "upstream/catalog/catalog.h"
#include "upstream/catalog/entries.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/instance/lists.h"
#include "upstream/instance/state.h"
#include "upstream/provider/result.h"

enum { RELIST_MS = 24 * 3600 * 1000 };

static json_t *known_challenge(const struct upstream *up)
{
	return json_object_get(up->set->logins, up->config->name);
}

static bool may_ask_for_login(const struct upstream *up)
{
	return up->set->write_link != NULL && up->config->allows_login && !up->removed;
}

bool login_may_be_wrong_key(const struct upstream *up)
{
	const struct upstream_config *config = up->config;

	return config->allows_login && config->login == NULL &&
	       (strchr(config->url, '?') != NULL || config->has_headers);
}

static const struct list *known_tools(const struct upstream *up)
{
	return upstream_list(up, MCP_GENERATION_SESSION, CATALOG_TOOL);
}

/* --- The catalog ------------------------------------------------------------------------------ */

bool login_lists_only_connect(const struct upstream *up)
{
	return upstream_is_connect_tool(json_array_get(known_tools(up)->items, 0));
}

static void publish_placeholder(struct upstream *up)
{
	struct upstream_lists update = {.login = NULL};
	struct list_set *lists = &update.generations[MCP_GENERATION_SESSION];

	lists->handshake =
	    json_pack("{s:{s:{}, s:{}, s:{}}}", "capabilities", "tools", "resources", "prompts");
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
		lists->kinds[kind] = (struct list){.state = LIST_PRESENT, .items = json_array()};
	(void)json_array_append_new(lists->kinds[CATALOG_TOOL].items,
	                            upstream_connect_tool_new(up));
	(void)upstream_update_lists(up, &update);
	upstream_lists_close(&update);
}

/* An entry with "oauth" starts with an empty challenge, and may receive the real one later. */
static bool has_unpublished_challenge(const struct upstream *up)
{
	const json_t *published = upstream_lists(up)->login;
	const json_t *known = known_challenge(up);

	if (!json_is_string(published))
		return json_is_string(known);
	return json_string_length(published) == 0 && json_string_length(known) > 0;
}

void login_tick(struct upstream *up)
{
	if (!may_ask_for_login(up))
		return;
	/* If "oauth" is removed, logins stay in use until the upstream has listed without one. */
	if (up->config->login != NULL && !json_is_string(known_challenge(up)))
		(void)json_object_set_new(up->set->logins, up->config->name, json_string(""));
	if (!up->config->needs_login || !upstream_lists_are_synced(up))
		return;
	if (known_tools(up)->state != LIST_PRESENT)
		publish_placeholder(up);
	if (has_unpublished_challenge(up))
		(void)upstream_update_lists(up,
		                            &(struct upstream_lists){.login = known_challenge(up)});
}

void login_import(struct upstream *up, json_t *challenge)
{
	if (up->has_listed && login_may_be_wrong_key(up)) /* this node's key works */
		return;
	if (may_ask_for_login(up) && json_is_string(challenge) && known_challenge(up) == NULL)
		(void)json_object_set(up->set->logins, up->config->name, challenge);
}

bool login_claim_catalog(struct upstream *up)
{
	const int64_t now_ms = upstream_set_now_ms(up->set);
	/* Without a challenge, the upstream lists its tools to anyone. */
	const bool is_due = json_string_length(known_challenge(up)) > 0 &&
	                    (up->lister_ms == 0 || now_ms - up->lister_ms >= RELIST_MS);

	if (is_due)
		up->lister_ms = now_ms;
	return is_due || login_lists_only_connect(up);
}

/* --- Instances without a client --------------------------------------------------------------- */

void login_on_challenge(struct instance *inst, unsigned http_status, const char *challenge)
{
	const bool is_relevant = inst->role == INSTANCE_ASSIGNED
	                             ? http_status == 403 && strstr(challenge, "insufficient_scope")
	                             : http_status == 401 && strcasestr(challenge, "Bearer");

	inst->upstream->was_unauthorized = http_status == 401;
	json_decref(inst->challenge);
	inst->challenge = NULL;
	if (!is_relevant || !may_ask_for_login(inst->upstream))
		return;
	if (strlen(challenge) < CHALLENGE_SIZE)
		inst->challenge = json_string(challenge);
	else
		upstream_log(inst->upstream->config, UPSTREAM_LOG_WARNING,
		             "its WWW-Authenticate header has %zu bytes; the limit is %d",
		             strlen(challenge), CHALLENGE_SIZE - 1);
}

bool login_explains_failure(struct instance *inst, const char *reason)
{
	struct upstream *up = inst->upstream;

	if (instance_is_lister(inst)) {
		upstream_log(up->config, UPSTREAM_LOG_INFO,
		             "cannot list the tools with a user's login: %s", reason);
		inst->disposal = INSTANCE_DISCARD;
		return true;
	}
	if (inst->role == INSTANCE_ASSIGNED)
		return false;
	/* Another node's lists can reveal the need for a login before this instance's challenge
	 * does, and the upstream has a successor by then. */
	if (up->removed && up->config->allows_login && json_is_string(known_challenge(up))) {
		inst->disposal = INSTANCE_DISCARD;
		return true;
	}
	if (inst->challenge == NULL)
		return false;
	(void)json_object_set_new(up->set->logins, up->config->name, inst->challenge);
	inst->challenge = NULL;
	inst->disposal = INSTANCE_DISCARD;
	upstream_backoff_reset(&up->backoff);
	up->lists_fetched = up->has_started = true;
	up->needs_probe = false;
	return true;
}

/* Return a new _meta that keeps a tool from the model if the tool's own does, or else NULL. */
static json_t *outline_meta(const json_t *tool)
{
	if (!capabilities_tool_is_app_only(tool))
		return NULL;
	return json_pack("{s:{s:[s]}}", "ui", "visibility", "app");
}

/* Return a new definition with only the names, types and hints of a tool. */
static json_t *outline_tool(const json_t *tool)
{
	const json_t *schema = json_object_get(tool, "inputSchema");
	json_t *properties = json_object();
	json_t *hints = json_object();
	const char *name;
	json_t *value;

	json_object_foreach (json_object_get(schema, "properties"), name, value) {
		json_t *outline = mcp_header_schema(value);

		if (outline == NULL)
			outline = json_pack("{s:O*}", "type", json_object_get(value, "type"));
		(void)json_object_set_new(properties, name, outline);
	}
	json_object_foreach (json_object_get(tool, "annotations"), name, value) {
		if (json_is_boolean(value))
			(void)json_object_set(hints, name, value);
	}
	return json_pack("{s:O*, s:{s:s, s:o, s:O*}, s:o, s:O*, s:o*}", "name",
	                 json_object_get(tool, "name"), "inputSchema", "type", "object",
	                 "properties", properties, "required", json_object_get(schema, "required"),
	                 "annotations", hints, "execution", json_object_get(tool, "execution"),
	                 "_meta", outline_meta(tool));
}

static json_t *outline_tools(const json_t *tools)
{
	json_t *outlines = json_array();
	const json_t *tool;
	size_t i;

	json_array_foreach (tools, i, tool)
		(void)json_array_append_new(outlines, outline_tool(tool));
	return outlines;
}

/* Otherwise, the catalog has what the upstream tells anyone. */
static bool needs_lister(const struct upstream *up)
{
	return json_string_length(known_challenge(up)) > 0 || up->lists_only_for_users;
}

void login_drop_descriptions(struct upstream *up)
{
	struct upstream_lists update = {.is_dual = upstream_is_dual(up) ? FACT_YES : FACT_UNKNOWN};

	if (up->is_catalog_outlined || !upstream_config_hides_descriptions(up->config))
		return;
	if (!needs_lister(up) || login_lists_only_connect(up))
		return;
	up->is_catalog_outlined = true;
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++) {
		const struct list_set *known = &upstream_lists(up)->generations[gen];
		const struct list *tools = &known->kinds[CATALOG_TOOL];
		struct list_set *reduced = &update.generations[gen];

		if (tools->state == LIST_PRESENT)
			reduced->kinds[CATALOG_TOOL] = (struct list){
			    .state = LIST_PRESENT, .items = outline_tools(tools->items)};
		reduced->handshake = json_copy(known->handshake);
		(void)json_object_del(reduced->handshake, "instructions");
	}
	if (upstream_update_lists(up, &update))
		upstream_recompute_overrides(up);
	upstream_lists_close(&update);
}

static bool serves_configured_login(const struct upstream *up)
{
	return up->config->needs_login && up->config->login != NULL &&
	       !upstream_set_is_trial(up->set);
}

enum list_sharing login_filter_lists(struct instance *inst, struct list_set *lists,
                                     const char *reason)
{
	struct upstream *up = inst->upstream;
	struct list *tools = &lists->kinds[CATALOG_TOOL];
	const bool has_tools = tools->state == LIST_PRESENT;

	if (tools->state == LIST_UNCHANGED && login_explains_failure(inst, reason))
		return IGNORE_LISTS;
	if (inst->disposal == INSTANCE_DISCARD && up->config->allows_login)
		return IGNORE_LISTS;
	if (!instance_is_lister(inst) && has_tools && up->config->needs_login &&
	    up->config->login == NULL) {
		(void)json_object_set_new(up->set->logins, up->config->name, json_false());
		(void)upstream_update_lists(up, &(struct upstream_lists){.login = json_false()});
	}
	if (!instance_is_lister(inst) && has_tools)
		up->lists_only_for_users = json_array_size(tools->items) == 0;
	/* Users who have tools still need "connect". Any other lists of this event are empty too.
	 */
	if (has_tools && json_array_size(tools->items) == 0 &&
	    (instance_is_lister(inst) || serves_configured_login(up))) {
		list_replace(tools, (struct list){.state = LIST_ABSENT});
		return SHARE_PART;
	}
	if (!instance_is_lister(inst) && (inst->challenge == NULL || !up->config->needs_login))
		return SHARE_ALL;
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		json_auto_t *empty = json_array();

		if (kind != CATALOG_TOOL && lists->kinds[kind].state != LIST_ABSENT)
			list_replace(&lists->kinds[kind],
			             (struct list){.state = LIST_PRESENT, .items = empty});
	}
	if (instance_is_lister(inst) && upstream_config_hides_descriptions(up->config) &&
	    has_tools) {
		json_auto_t *outlines = outline_tools(tools->items);

		list_value_replace(&tools->items, outlines);
	}
	return SHARE_PART;
}

/* --- Calls ------------------------------------------------------------------------------------ */

bool login_is_missing(const struct instance *inst)
{
	const struct upstream_config *config = inst->upstream->config;

	if (config->login_problem != NULL)
		return true;
	return config->needs_login && (inst->token == NULL || inst->superseded);
}

bool login_is_connect_call(const struct upstream *up, const struct call *call)
{
	if (!up->config->needs_login || call->context.caller.identity.user == NULL)
		return false;
	if (call->entry->kind != CATALOG_TOOL ||
	    strcmp(call->entry->name, UPSTREAM_CONNECT_TOOL) != 0)
		return false;
	return upstream_is_connect_tool(call->entry->definition) ||
	       (call->entry->text.json.len == 0 && call->entry->read_only);
}

void login_send_link(struct upstream *up, struct call *call, enum call_effect effect,
                     const char *problem, const char *challenge)
{
	const json_t *modes = json_object_get(call->client_capabilities, "elicitation");
	const char *name = up->config->name;
	AUTO_BUF link = buf_with_limit(SIZE_MAX);
	AUTO_BUF described = buf_with_limit(SIZE_MAX);
	json_auto_t *text = NULL;

	problem = effect_describe(&described, effect, problem, NULL);
	up->set->write_link(name, call->context.caller.identity.user, challenge, &link);
	text = link.len == 0 || buf_text(&link) == NULL
	           ? NULL
	           : json_sprintf("%s: %s. Open this link, then retry: %s", name, problem,
	                          buf_text(&link));
	call->failed = true;
	call->lacks_credential = effect == EFFECT_NONE; /* otherwise the account is connected */
	if (text == NULL)
		call_fail(call, RPC_INTERNAL_ERROR, "cannot create the link to connect an account");
	else if (call->session != 0 && json_is_object(json_object_get(modes, "url")))
		call_relay_error(call, capabilities_require_link(
		                           json_string_value(text), call->context.request_id,
		                           json_sprintf("Connect your account at %s.", name),
		                           buf_text(&link)));
	else
		provider_result_send(call, (struct bytes_view){NULL, 0}, json_string_value(text));
}
