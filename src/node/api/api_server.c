/* erlmcp_server: registers functions on Erlang nodes as MCP tools, resources and prompts.
 *
 * An entry is first written to the Erlang node's session (erlang_registry.h) and then checked for
 * conflicts. If two nodes register the same name concurrently, a registration succeeds only if the
 * other entry is absent at the time of its check, so at most one of them succeeds. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "erlang/term/term_json.h"
#include "mcp/catalog.h"
#include "mcp/jsonrpc.h"
#include "node/api/api_state.h"
#include "node/api/erlang_registry.h"
#include "node/api/functions.h"
#include "node/api/host.h"
#include "replication/replica/changes.h"
#include "replication/store/limits.h"

enum { TIMEOUT_DEFAULT_S = 300, TIMEOUT_MAX_S = 24 * 3600 };

/* A catalog entry being added or deleted. Allocated in the call's arena. */
struct registration {
	enum catalog_kind kind;
	char key[SESSION_KEY_MAX + 1]; /* session key, "kind/name" */
	struct bytes_view value;
	enum status check_status;          /* result of erlang_registry_check_entry() */
	char conflict_node[NODE_NAME_MAX]; /* node that already registered the name */
};

static bool reject_invalid(struct api_call *call, const char *reason)
{
	api_reject(call, "invalid", reason);
	return false;
}

/* Set a JSON member, taking ownership of value. Fails the call if value is NULL, which
 * json_string() returns for invalid UTF-8. */
static bool set_member(struct api_call *call, json_t *object, const char *key, json_t *value)
{
	return json_object_set_new(object, key, value) == 0 ||
	       reject_invalid(call, "names, URIs and descriptions must be UTF-8");
}

static void broadcast_catalog_change(const struct api_call *call)
{
	static const char text[] = "{\"erlang\":true}";

	changes_publish(call->host->state,
	                (struct bytes_view){(const uint8_t *)text, sizeof text - 1});
}

/* --- Argument parsing ------------------------------------------------------------------------ */

/* Derive the kind of entry from the function name, such as add_tool or delete_prompt. */
static enum catalog_kind entry_kind(const struct api_call *call)
{
	static const char *const names[CATALOG_KINDS] = {"_tool", "_resource", "_resource_template",
	                                                 "_prompt"};
	enum catalog_kind kind = CATALOG_TOOL;

	while (strcmp(strchr(call->entry->function, '_'), names[kind]) != 0)
		kind++;
	return kind;
}

/* Create a registration in the caller's session for the name in the first argument. On failure,
 * complete the call and return NULL. */
static struct registration *registration_new(struct api_call *call)
{
	struct registration *reg = arena_alloc(&call->arena, sizeof *reg);
	char name[SESSION_KEY_MAX];
	size_t len;

	if (reg == NULL) {
		api_raise(call, NULL);
		return NULL;
	}
	if (call->caller.node[0] == '\0') {
		(void)reject_invalid(call, "call this from the Erlang node that has the function: "
		                           "erpc:call(ErlmcpNode, erlmcp_server, ...)");
		return NULL;
	}
	reg->kind = entry_kind(call);
	call->handler_data = reg;
	call->write.id = erlang_registry_session_id(call->caller.node, call->caller.creation);
	if (term_text(call->args[0], name, sizeof name, &len) == ST_OK && len > 0 &&
	    strlen(name) == len &&
	    (size_t)snprintf(reg->key, sizeof reg->key, "%s/%s", catalog_kind_name(reg->kind),
	                     name) < sizeof reg->key)
		return reg;
	(void)reject_invalid(
	    call,
	    "a name or URI must be an atom, binary or string of 1 to 230 bytes without NUL bytes");
	return NULL;
}

/* Parse {Module, Function}, fun Module:Function/1 or fun Module:Function/2. The second argument of
 * the last form is used to report progress. */
static bool parse_function(struct api_call *call, const struct term *t, json_t *target)
{
	const char *module = NULL;
	const char *function = NULL;
	bool reports_progress = false;

	if (term_type(t) == TERM_TUPLE && term_tuple_size(t) == 2 &&
	    term_type(term_element(t, 0)) == TERM_ATOM &&
	    term_type(term_element(t, 1)) == TERM_ATOM) {
		module = term_atom_text(term_element(t, 0));
		function = term_atom_text(term_element(t, 1));
	} else if (term_type(t) == TERM_FUN && term_fun_value(t)->kind == TERM_FUN_EXPORT &&
	           (term_fun_value(t)->arity == 1 || term_fun_value(t)->arity == 2)) {
		module = term_fun_value(t)->module;
		function = term_fun_value(t)->function;
		reports_progress = term_fun_value(t)->arity == 2;
	}
	if (module == NULL)
		return reject_invalid(
		    call,
		    "the function must be {Module, Function}, fun Module:Function/1 or fun "
		    "Module:Function/2: other funs become invalid when their module is reloaded");
	return json_object_update_new(target,
	                              json_pack("{s:s, s:s, s:b}", "module", module, "function",
	                                        function, "hears", reports_progress)) == 0 ||
	       reject_invalid(call, status_text(ST_NOMEM));
}

/* Parse the options. timeout is stored in target; the others are passed to clients unchanged as
 * part of the definition. */
static bool parse_entry_options(struct api_call *call, const struct term *t, json_t *target,
                                json_t **ret_definition)
{
	json_t *definition = t == NULL ? json_object() : term_to_json(t);
	const json_t *timeout = json_object_get(definition, "timeout");
	const json_int_t seconds =
	    timeout == NULL ? TIMEOUT_DEFAULT_S : json_integer_value(timeout);

	if (!json_is_object(definition) || seconds < 1 || seconds > TIMEOUT_MAX_S) {
		json_decref(definition);
		return reject_invalid(
		    call, "options must be a map that can be converted to JSON, such as #{title => "
		          "<<\"Add\">>}, and timeout must be 1 to 86400 seconds");
	}
	(void)json_object_set_new(target, "timeout", json_integer(seconds));
	(void)json_object_del(definition, "timeout");
	*ret_definition = definition;
	return true;
}

/* Fill in the definition that clients see: the name, the description, and the input schema or
 * prompt arguments. */
static bool build_definition(struct api_call *call, const struct registration *reg,
                             json_t *definition)
{
	const char *name = strchr(reg->key, '/') + 1;
	const bool has_schema = reg->kind == CATALOG_TOOL || reg->kind == CATALOG_PROMPT;
	json_t *schema = has_schema ? term_to_json(call->args[2]) : NULL;
	struct bytes_view description;

	if (has_schema && schema == NULL)
		return reject_invalid(call,
		                      "the schema or prompt arguments must be convertible to JSON: "
		                      "use only maps, lists, numbers, atoms and binaries");
	if (has_schema)
		(void)json_object_set_new(
		    definition, reg->kind == CATALOG_TOOL ? "inputSchema" : "arguments", schema);
	if (!api_parse_text(call, call->args[1], &description))
		return false;
	if (json_object_get(definition, "name") == NULL &&
	    !set_member(call, definition, "name", json_string(name)))
		return false;
	return set_member(call, definition, catalog_name_key(reg->kind), json_string(name)) &&
	       set_member(call, definition, "description",
	                  json_stringn((const char *)description.at, description.len));
}

/* Check that the catalog will accept the definition and that no local entry has the same name. On
 * failure, complete the call and return false. */
static bool validate_definition(struct api_call *call, const struct registration *reg,
                                json_t *definition)
{
	const struct catalog_entry_spec entry = {.kind = reg->kind, .definition = definition};
	const char *name = strchr(reg->key, '/') + 1;
	char reason[SCHEMA_REASON_MAX] = "";
	struct catalog *c;
	enum status st = catalog_new(&c);

	if (st == ST_OK) {
		st = catalog_add(c, &entry, reason);
		catalog_free(c);
	}
	if (st != ST_OK)
		return reject_invalid(call, reason[0] == '\0' ? status_text(st) : reason);
	if (json_object_get(
	        json_object_get(call->host->local_entries, catalog_kind_name(reg->kind)), name) ==
	    NULL)
		return true;
	api_reject(
	    call, "exists",
	    "the name is already defined in this node's mcp_tools_file; choose a different name");
	return false;
}

static bool encode_registration(struct api_call *call, struct registration *reg,
                                const json_t *target)
{
	AUTO_BUF b = buf_with_limit(ERLANG_REGISTRY_ENTRY_MAX);

	rpc_put_value(&b, target);
	if (buf_status(&b) == ST_OK)
		reg->value = (struct bytes_view){
		    (const uint8_t *)arena_copy(&call->arena, b.base, b.len), b.len};
	return reg->value.at != NULL ||
	       reject_invalid(call, "description, schema and options are longer than 60000 bytes");
}

static bool parse_registration(struct api_call *call, struct registration *reg)
{
	const unsigned function_arg =
	    reg->kind == CATALOG_TOOL || reg->kind == CATALOG_PROMPT ? 3 : 2;
	const struct term *options =
	    call->entry->arity > function_arg + 1 ? call->args[function_arg + 1] : NULL;
	json_auto_t *target = json_pack("{s:s, s:I}", "node", call->caller.node, "creation",
	                                (json_int_t)call->caller.creation);
	json_auto_t *definition = NULL;

	return parse_function(call, call->args[function_arg], target) &&
	       parse_entry_options(call, options, target, &definition) &&
	       build_definition(call, reg, definition) &&
	       validate_definition(call, reg, definition) &&
	       set_member(call, target, "text", json_incref(definition)) &&
	       encode_registration(call, reg, target);
}

/* --- Registration ---------------------------------------------------------------------------- */

/* Reset call->write for another write to the same session. */
static struct state_write *next_write(struct api_call *call,
                                      void (*done)(struct state_write *, enum status,
                                                   const struct store_reply *))
{
	const struct session_id id = call->write.id;

	memset(&call->write, 0, sizeof call->write);
	call->write.id = id;
	call->write.done = done;
	return &call->write;
}

static struct command_key registration_key(const struct registration *reg)
{
	return (struct command_key){.bytes = (const uint8_t *)reg->key, .len = strlen(reg->key)};
}

static void on_rolled_back(struct state_write *w, enum status st, const struct store_reply *reply)
{
	struct api_call *call = CONTAINER_OF(w, struct api_call, write);
	const struct registration *reg = call->handler_data;
	char reason[2 * NODE_NAME_MAX];

	(void)st;
	(void)reply;
	(void)snprintf(reason, sizeof reason,
	               "the name is already registered by %.255s; choose a different name or "
	               "delete it on that node",
	               reg->conflict_node);
	if (reg->check_status == ST_EXISTS)
		api_reject(call, "exists", reason);
	else
		api_reject(call, "limit",
		           "limit of 64 Erlang nodes with registered entries reached; stop one of "
		           "them or delete all of its entries");
}

static void check_conflicts(struct state_query *l, const struct store *store)
{
	struct api_call *call = CONTAINER_OF(l, struct api_call, read);
	struct registration *reg = call->handler_data;

	reg->check_status =
	    erlang_registry_check_entry(store, call->caller.node, reg->key, reg->conflict_node);
}

static void on_conflicts_checked(struct state_query *l, enum status st)
{
	struct api_call *call = CONTAINER_OF(l, struct api_call, read);
	const struct registration *reg = call->handler_data;
	const struct command_key key = registration_key(reg);

	if (st != ST_OK) {
		api_reject_status(call, st);
	} else if (reg->check_status != ST_OK) {
		state_unset(call->host->state, next_write(call, on_rolled_back), &key);
	} else {
		broadcast_catalog_change(call);
		api_reply(call, term_atom(&call->arena, "ok"));
	}
}

static void on_put(struct state_write *w, enum status st, const struct store_reply *reply)
{
	struct api_call *call = CONTAINER_OF(w, struct api_call, write);

	if (st != ST_OK || reply->result != RESULT_OK) {
		api_finish_write(w, st, reply);
		return;
	}
	call->read = (struct state_query){.on_read = check_conflicts, .done = on_conflicts_checked};
	state_read(call->host->state, &call->read);
}

static void on_created(struct state_write *w, enum status st, const struct store_reply *reply)
{
	struct api_call *call = CONTAINER_OF(w, struct api_call, write);
	const struct registration *reg = call->handler_data;
	const struct command_key key = registration_key(reg);

	if (st != ST_OK || (reply->result != RESULT_OK && reply->result != RESULT_EXISTS))
		api_finish_write(w, st, reply);
	else
		state_put(call->host->state, next_write(call, on_put), &key, reg->value);
}

static void api_server_add(struct api_host *host, struct api_call *call)
{
	struct registration *reg = registration_new(call);
	struct session_attrs attrs = {.ttl_ms = ERLANG_REGISTRY_TTL_MS,
	                              .protocol =
	                                  (const uint8_t *)"erlang", /* not an MCP version */
	                              .protocol_len = 6};
	char *info;

	if (reg == NULL || !parse_registration(call, reg))
		return;
	info = erlang_registry_session_info(call->caller.node, call->caller.creation);
	attrs.info = (const uint8_t *)info;
	attrs.info_len = info == NULL ? 0 : strlen(info);
	state_create(host->state, next_write(call, on_created), &attrs);
	free(info);
}

/* --- Deleting and listing ------------------------------------------------------------------ */

static void on_unset(struct state_write *w, enum status st, const struct store_reply *reply)
{
	struct api_call *call = CONTAINER_OF(w, struct api_call, write);

	if (st == ST_OK && reply->result == RESULT_OK)
		broadcast_catalog_change(call);
	if (st == ST_OK && (reply->result == RESULT_NOT_FOUND || reply->result == RESULT_NO_KEY))
		api_reply(call, term_atom(&call->arena, "ok")); /* already deleted */
	else
		api_finish_write(w, st, reply);
}

static void api_server_delete(struct api_host *host, struct api_call *call)
{
	const struct registration *reg = registration_new(call);
	struct command_key key;

	if (reg == NULL)
		return;
	key = registration_key(reg);
	state_unset(host->state, next_write(call, on_unset), &key);
}

static const struct term *query_registry(struct api_call *call, const struct store *store)
{
	const struct term *all = NULL;
	json_auto_t *j = NULL;
	AUTO_BUF b = buf_with_limit(API_MEMORY_MAX);

	erlang_registry_to_json(store, &b);
	if (buf_status(&b) == ST_OK)
		j = json_loadb((const char *)b.base, b.len, JSON_ALLOW_NUL, NULL);
	all = term_from_json(&call->arena, j, TERM_JSON_BINARY_KEYS);
	return api_ok_term(&call->arena, all);
}

static void api_server_list(struct api_host *host, struct api_call *call)
{
	(void)host;
	api_query_store(call, query_registry);
}

/* clang-format off */
const struct api_entry api_server_functions[] = {
    {"erlmcp_server", "add_tool", 4, "Name, Description, Schema, Function", .handler = api_server_add,
     .doc = "Registers an MCP tool on all cluster nodes. Function runs on the calling Erlang node. Returns ok.",
     .details = "Each cluster node calls the function over its own connection for as long as the Erlang node is running (doc/guides/custom-tools.md). Adding a tool again replaces it.",
     .example = "erpc:call(Node, erlmcp_server, add_tool, [add, Text, Schema, F])."},
    {"erlmcp_server", "add_tool", 5, "Name, Description, Schema, Function, Options", .handler = api_server_add,
     .doc = "Like add_tool/4. Options: timeout (seconds), and metadata for clients such as title and annotations."},
    {"erlmcp_server", "add_resource", 3, "Uri, Description, Function", .handler = api_server_add,
     .doc = "Registers an MCP resource. Function is called with Uri to read it. Returns ok.",
     .details = "The contents are read again for each client.",
     .example = "erpc:call(Node, erlmcp_server, add_resource, [Uri, Text, F])."},
    {"erlmcp_server", "add_resource", 4, "Uri, Description, Function, Options", .handler = api_server_add,
     .doc = "Like add_resource/3. Options: timeout, name, title, mimeType."},
    {"erlmcp_server", "add_resource_template", 3, "Pattern, Description, Function", .handler = api_server_add,
     .doc = "Registers an MCP resource template, such as note://{id}. Function is called with each requested URI that matches Pattern. Returns ok.",
     .details = "Patterns are RFC 6570 URI templates.",
     .example = "erpc:call(N, erlmcp_server, add_resource_template, [P, Text, F])."},
    {"erlmcp_server", "add_resource_template", 4, "Pattern, Description, Function, Options", .handler = api_server_add,
     .doc = "Like add_resource_template/3. Options: timeout, name, title, mimeType."},
    {"erlmcp_server", "add_prompt", 4, "Name, Description, Arguments, Function", .handler = api_server_add,
     .doc = "Registers an MCP prompt. Arguments is a list such as [#{name => topic, required => true}]. Returns ok.",
     .details = "Function returns either text or a list of MCP prompt messages.",
     .example = "erpc:call(Node, erlmcp_server, add_prompt, [ask, Text, Args, F])."},
    {"erlmcp_server", "add_prompt", 5, "Name, Description, Arguments, Function, Options", .handler = api_server_add,
     .doc = "Like add_prompt/4. Options: timeout, title."},
    {"erlmcp_server", "delete_tool", 1, "Name", .handler = api_server_delete,
     .doc = "Removes a tool that the calling Erlang node registered. Returns ok.",
     .details = "Deleting a tool that does not exist is not an error.",
     .example = "erpc:call(Node, erlmcp_server, delete_tool, [add])."},
    {"erlmcp_server", "delete_resource", 1, "Uri", .handler = api_server_delete,
     .doc = "Returns ok.",
     .details = "Like delete_tool/1, for a resource.",
     .example = "erpc:call(Node, erlmcp_server, delete_resource, [Uri])."},
    {"erlmcp_server", "delete_resource_template", 1, "Pattern", .handler = api_server_delete,
     .doc = "Returns ok.",
     .details = "Like delete_tool/1, for a resource template.",
     .example = "erpc:call(N, erlmcp_server, delete_resource_template, [Pattern])."},
    {"erlmcp_server", "delete_prompt", 1, "Name", .handler = api_server_delete,
     .doc = "Returns ok.",
     .details = "Like delete_tool/1, for a prompt.",
     .example = "erpc:call(Node, erlmcp_server, delete_prompt, [ask])."},
    {"erlmcp_server", "list", 0, "", .handler = api_server_list,
     .doc = "Returns {ok, Map} with the registered Erlang nodes and their tools, resources and prompts.",
     .details = "The read is linearizable.",
     .example = "erlmcp_server:list()."},
    {0},
};
/* clang-format on */
