#include "upstream/instance/lists.h"

#include <sys/param.h>

#include "lib/base/patterns.h"
#include "mcp/catalog.h"
#include "mcp/client/client.h"
#include "mcp/footprint.h"
#include "upstream/catalog/catalog.h"
#include "upstream/catalog/entries.h"
#include "upstream/catalog/overrides.h"
#include "upstream/config/config.h"
#include "upstream/config/pins.h"
#include "upstream/core/state.h"
#include "upstream/instance/pinning.h"
#include "upstream/instance/schedule.h"
#include "upstream/instance/state.h"
#include "upstream/transport/transport.h"

enum {
	TOOLS_WAIT_MS = 10000,
	BUSY_REFRESH_MS = 2 * UPSTREAM_REFRESH_MS,
	CATALOG_CHECK_INTERVAL_MS = 10000,
	STORE_RETRY_MS = 1000,
	STORE_RETRY_BUSY_MS = 50, /* with calls in flight; less than a tick */
};

static const json_t *catalog_lists(const struct upstream *up, bool sessionless)
{
	return sessionless ? upstream_sessionless_lists(up) : upstream_lists(up);
}

static json_t *open_member(json_t *object, const char *key)
{
	if (json_object_get(object, key) == NULL)
		(void)json_object_set_new(object, key, json_object());
	return json_object_get(object, key);
}

static json_t *open_overrides(struct instance_lists *state, bool sessionless)
{
	if (state->overrides == NULL)
		state->overrides = json_object();
	return sessionless ? open_member(state->overrides, "modern") : state->overrides;
}

static void measure_lists(struct instance_lists *state)
{
	state->bytes = footprint_of(state->overrides) + footprint_of(state->hints[0]) +
	               footprint_of(state->hints[1]) + footprint_of(state->digests[0]) +
	               footprint_of(state->digests[1]);
}

void instance_mark_mutating(struct instance *inst, const char *name, const json_t *definition,
                            bool sessionless)
{
	json_t *tools = open_member(open_overrides(&inst->lists, sessionless), "tools");
	json_auto_t *tool =
	    json_pack("{s:s, s:{s:s}}", "name", name, "inputSchema", "type", "object");

	(void)json_object_update_new(tool, json_deep_copy(definition));
	(void)json_object_del(json_object_get(tool, "annotations"), "readOnlyHint");
	if (!json_is_null(json_object_get(tools, name)))
		(void)json_object_set_new(tools, name, footprint_compact(tool));
	measure_lists(&inst->lists);
	inst->lists.unsaved = true;
	inst->lists.received |= 1U << CATALOG_TOOL; /* an overdue list counts as failed */
	inst->lists.sessionless_received |= 1U << CATALOG_TOOL;
}

static void update_overrides(struct instance *inst, enum catalog_kind kind, json_t *list,
                             bool sessionless)
{
	struct instance_lists *state = &inst->lists;
	const char *key = catalog_kind_name(kind);
	json_auto_t *diff =
	    overrides_diff(inst->upstream, kind,
	                   json_object_get(catalog_lists(inst->upstream, sessionless), key), list);
	const json_t *previous;
	json_t *overrides = open_overrides(state, sessionless);

	if (kind == CATALOG_TOOL && inst->upstream->config->needs_login) {
		const json_t *hints = json_object_get(overrides, OVERRIDES_HINTS);

		/* A lister may have stored other hints. A mere refresh does not check that, because
		 * the read would keep an idle session alive. */
		if (!state->is_refresh || json_equal(hints, state->hints[sessionless]) != 1)
			state->unsaved = true;
		(void)json_object_set(overrides, OVERRIDES_HINTS, state->hints[sessionless]);
	}
	previous = json_object_get(overrides, key);
	if (json_object_size(previous) + json_object_size(diff) > 0 &&
	    json_equal(previous, diff) != 1)
		state->unsaved = true;
	if (json_object_size(diff) > 0)
		(void)json_object_set(overrides, key, diff);
	else
		(void)json_object_del(overrides, key);
	pinning_note_home(inst, overrides, kind);
	if (sessionless && json_object_size(overrides) == 0)
		(void)json_object_del(state->overrides, "modern");
}

/* A lister does not know the stored overrides. Null in place of a list keeps the stored one. */
static void mark_failed_refresh(struct instance *inst, enum catalog_kind kind, bool sessionless)
{
	if (instance_is_lister(inst) && inst->lists.is_refresh)
		(void)json_object_set_new(open_overrides(&inst->lists, sessionless),
		                          catalog_kind_name(kind), json_null());
}

/* Return a bit for each list that has arrived in all the generations that the instance fetches. */
static unsigned received_lists(const struct instance *inst)
{
	const struct instance_lists *state = &inst->lists;

	if (inst->client == NULL || !json_is_object(mcp_client_discovery(inst->client)))
		return state->received;
	return inst->sessionless_only ? state->sessionless_received
	                              : state->received & state->sessionless_received;
}

/* Until the tools have arrived, storing would briefly remove the overrides of an earlier process.
 * A detached instance would overwrite those of its successor. A refresh is in no hurry, and waits
 * for the other lists as well. */
static bool has_unsaved_overrides(const struct instance *inst)
{
	if (inst->lists.is_refresh && !instance_has_all_lists(inst))
		return false;
	return inst->lists.unsaved && inst->disposal != INSTANCE_DISCARD &&
	       (received_lists(inst) & 1U << CATALOG_TOOL) != 0;
}

/* The results of calls are held until the overrides are stored, so a long delay would make clients
 * wait after the cluster has recovered. */
static bool is_attempt_due(const struct instance *inst, int64_t now_ms)
{
	const int64_t delay_ms = queue_empty(&inst->calls) ? STORE_RETRY_MS : STORE_RETRY_BUSY_MS;

	return inst->lists.failed_ms == 0 || now_ms - inst->lists.failed_ms >= delay_ms;
}

/* Return a copy of the overrides with null for each list that has yet to arrive. That keeps what an
 * earlier process has stored, which the client would otherwise lose and regain. */
static json_t *overrides_to_store(const struct instance *inst)
{
	struct instance_lists copy = {.overrides = json_deep_copy(inst->lists.overrides)};
	const bool is_dual =
	    inst->client != NULL && json_is_object(mcp_client_discovery(inst->client));

	for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++) {
		const char *key = catalog_kind_name(kind);

		if (!inst->sessionless_only && (inst->lists.received & 1U << kind) == 0)
			(void)json_object_set_new(open_overrides(&copy, false), key, json_null());
		if (is_dual && (inst->lists.sessionless_received & 1U << kind) == 0)
			(void)json_object_set_new(open_overrides(&copy, true), key, json_null());
	}
	return copy.overrides;
}

void instance_store_overrides(struct instance *inst, int64_t now_ms)
{
	const struct upstream_set_ops *ops = &inst->upstream->set->ops;
	struct instance_lists *state = &inst->lists;
	json_auto_t *overrides = NULL;

	if (!has_unsaved_overrides(inst) || state->storing || !is_attempt_due(inst, now_ms))
		return;
	overrides = overrides_to_store(inst);
	state->unsaved = false;
	state->incomplete = !instance_has_all_lists(inst);
	state->storing = ops->store_overrides(ops->arg, &inst->upstream->provider, &inst->owner,
	                                      instance_is_lister(inst), overrides);
}

void instance_overrides_stored(struct instance *inst, bool retry, int64_t now_ms)
{
	inst->lists.storing = false;
	inst->lists.unsaved = inst->lists.unsaved || retry;
	inst->lists.failed_ms = retry ? now_ms : 0;
	instance_store_overrides(inst, now_ms);
}

/* A stateless upstream has the same lists for all clients, so a difference means that the catalog
 * is out of date. */
static void check_catalog(struct upstream *up, enum catalog_kind kind, json_t *list,
                          bool sessionless)
{
	if (json_equal(json_object_get(catalog_lists(up, sessionless), catalog_kind_name(kind)),
	               list) != 1)
		up->refreshed_ms = upstream_set_now_ms(up->set) - UPSTREAM_REFRESH_MS;
}

/* A change that many instances are waiting to fetch is probably the same for all. Through the
 * catalog, it reaches their clients at once, and they need not store it as overrides. */
static bool may_be_common_change(const struct instance *inst)
{
	const struct upstream *up = inst->upstream;

	return inst->lists.unsaved && !queue_empty(&up->awaiting_turn) &&
	       upstream_set_now_ms(up->set) - up->refreshed_ms >= CATALOG_CHECK_INTERVAL_MS;
}

bool instance_has_all_lists(const struct instance *inst)
{
	return received_lists(inst) == (1U << UPSTREAM_LIST_KINDS) - 1;
}

void instance_expect_tools(struct instance *inst)
{
	json_decref(inst->lists.hints[0]);
	json_decref(inst->lists.hints[1]);
	inst->lists.hints[0] = inst->lists.hints[1] = NULL;
	json_decref(inst->lists.digests[0]);
	json_decref(inst->lists.digests[1]);
	inst->lists.digests[0] = inst->lists.digests[1] = NULL;
	if (!instance_is_lister(inst))
		inst->lists.is_refresh = false;
	if (inst->client != NULL && instance_is_ready(inst)) {
		inst->lists.expected_ms = upstream_set_now_ms(inst->upstream->set);
		mcp_client_refresh_lists(inst->client);
	}
}

void instance_release_lists(struct instance *inst)
{
	struct instance_lists *state = &inst->lists;

	instance_expect_tools(inst);
	state->received = state->sessionless_received = 0;
	state->unsaved = state->unsaved || json_object_size(state->overrides) > 0;
	json_decref(state->overrides);
	state->overrides = NULL;
	state->bytes = 0;
}

bool instance_may_await_lists(const struct instance *inst)
{
	return !instance_is_ready(inst) ||
	       upstream_set_now_ms(inst->upstream->set) - inst->lists.expected_ms < TOOLS_WAIT_MS;
}

bool instance_awaits_tools(const struct instance *inst)
{
	const bool is_dual = json_is_object(mcp_client_discovery(inst->client));
	json_t *const *hints = inst->lists.hints;
	const bool lacks_hints =
	    hints[is_dual] == NULL || (hints[0] == NULL && !inst->sessionless_only);

	if (!instance_is_ready(inst))
		return true;
	return lacks_hints &&
	       upstream_set_now_ms(inst->upstream->set) - inst->lists.expected_ms < TOOLS_WAIT_MS;
}

bool instance_checks_hints(const struct instance *inst)
{
	return inst->upstream->config->user_templates != NULL || inst->lists.catching_up;
}

bool instance_contradicts_hint(const struct instance *inst, const struct catalog_entry *entry,
                               bool sessionless)
{
	const struct upstream_config *config = inst->upstream->config;
	const json_t *hint = json_object_get(inst->lists.hints[sessionless], entry->name);

	if (!instance_checks_hints(inst) || entry->kind != CATALOG_TOOL || !entry->read_only)
		return false;
	if (patterns_match(json_object_get(config->entry, "readOnly"), entry->name))
		return false;
	/* If a mere refresh fails, the previous list stays in use. */
	return config->user_templates != NULL ? !json_is_true(hint) : json_is_false(hint);
}

static void note_lists_fetched(struct instance *inst, const json_t *tools, bool sessionless)
{
	struct upstream *up = inst->upstream;

	/* A trial ends here, and its report needs more than a dual upstream's second list. */
	if (json_is_array(tools) && !(sessionless && up->set->served != NULL))
		up->has_listed = true;
	if (instance_has_all_lists(inst) && inst->role != INSTANCE_COMPANION)
		up->lists_fetched = true;
}

static void update_catalog(struct instance *inst, json_t *shared, bool sessionless)
{
	json_auto_t *update = json_copy(shared);

	for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++)
		pinning_note_home(inst, update, kind);
	if (upstream_update_lists(inst->upstream, update, sessionless))
		upstream_recompute_overrides(inst->upstream);
}

void instance_handle_lists(struct instance *inst, json_t *lists, json_t *shared, bool sessionless)
{
	unsigned *received =
	    sessionless ? &inst->lists.sessionless_received : &inst->lists.received;
	struct upstream *up = inst->upstream;
	/* With per-user credentials, even a stateless upstream has different lists for each user.
	 */
	const bool stateless = inst->transport != NULL && !transport_has_state(inst->transport) &&
	                       up->config->user_templates == NULL;
	/* Entry nodes must know every definition on which pinning_find_refusal() decides. */
	const bool is_pinned = pins_of(up->config->entry) != NULL;
	const bool needs_overrides =
	    !stateless || is_pinned || json_object_size(inst->lists.overrides) > 0;
	const int64_t now_ms = upstream_set_now_ms(up->set);
	json_t *tools = json_object_get(lists, "tools");

	pinning_record_lists(inst, lists, sessionless);
	if (!instance_is_private(inst))
		update_catalog(inst, shared, sessionless);
	if (json_is_array(tools) || (tools != NULL && inst->lists.hints[sessionless] == NULL)) {
		json_decref(inst->lists.hints[sessionless]);
		inst->lists.hints[sessionless] =
		    overrides_hints(up, instance_checks_hints(inst) ? tools : NULL);
	}
	for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++) {
		json_t *list = json_object_get(lists, catalog_kind_name(kind));
		const bool is_refetched = json_is_array(list) && (*received & 1U << kind) != 0;

		if ((inst->role == INSTANCE_ASSIGNED || instance_is_lister(inst)) &&
		    json_is_array(list) && needs_overrides)
			update_overrides(inst, kind, list, sessionless);
		if (list != NULL && !json_is_array(list))
			mark_failed_refresh(inst, kind, sessionless);
		if (inst->role == INSTANCE_ASSIGNED && is_refetched &&
		    (stateless || may_be_common_change(inst)))
			check_catalog(up, kind, list, sessionless);
		*received |= list == NULL ? 0 : 1U << kind;
	}
	if (!instance_is_private(inst))
		note_lists_fetched(inst, tools, sessionless);
	inst->lists.unsaved |= inst->lists.incomplete;
	measure_lists(&inst->lists);
	instance_store_overrides(inst, now_ms);
}

bool instance_lists_are_changing(struct instance *inst)
{
	const int64_t now_ms = upstream_set_now_ms(inst->upstream->set);

	return (inst->client != NULL && mcp_client_expedite_lists(inst->client, now_ms)) ||
	       inst->lists.storing || has_unsaved_overrides(inst);
}

static bool may_have_overrides(const struct instance *inst)
{
	const struct upstream_config *config = inst->upstream->config;

	if (inst->role != INSTANCE_ASSIGNED)
		return false;
	return config->user_templates != NULL || pins_of(config->entry) != NULL ||
	       transport_has_state(inst->transport);
}

void upstream_recompute_overrides(struct upstream *up)
{
	QUEUE_EACH (struct instance, inst, &up->instances, link) {
		if (!instance_is_ready(inst) || !may_have_overrides(inst))
			continue;
		mcp_client_refresh_lists(inst->client);
		schedule_wake(inst);
	}
}

void instance_refresh_expired_lists(struct instance *inst, int64_t now_ms)
{
	const bool is_http = inst->upstream->config->url != NULL;
	const int64_t age_ms = now_ms - MAX(inst->lists.expected_ms, inst->lists.refreshed_ms);

	if (age_ms < UPSTREAM_REFRESH_MS || !instance_is_ready(inst))
		return;
	if (inst->disposal != INSTANCE_KEEP || !instance_has_all_lists(inst))
		return;
	if (is_http && !may_have_overrides(inst)) /* upstream_tick() refreshes the catalog */
		return;
	/* Many processes handle one request at a time, so a list could time out behind a call. */
	if (!is_http && !queue_empty(&inst->calls) && age_ms < BUSY_REFRESH_MS)
		return;
	inst->lists.refreshed_ms = now_ms;
	inst->lists.is_refresh = true;
	mcp_client_refresh_lists(inst->client);
}
