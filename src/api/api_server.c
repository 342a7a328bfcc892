/* erlmcp_server: registers functions on Erlang nodes as MCP tools, resources and prompts.
 *
 * An entry is first written to the Erlang node's session (erlang_registry.h) and then checked for
 * conflicts. If two nodes register the same name concurrently, a registration succeeds only if the
 * other entry is absent at the time of its check, so at most one of them succeeds. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "api/api_state.h"
#include "api/erlang_registry.h"
#include "api/host.h"
#include "erlang/term/term_json.h"
#include "mcp/catalog.h"
#include "mcp/jsonrpc.h"
#include "replica/changes.h"
#include "store/limits.h"

enum { TIMEOUT_S = 300, TIMEOUT_MAX_S = 24 * 3600 };

/* A catalog entry being added or deleted. Allocated in the call's arena. */
struct offering {
	enum offer_kind kind;
	char key[SESSION_KEY_MAX + 1]; /* session key, "kind/name" */
	struct bytes_view value;
	enum status check;         /* result of offers_check() */
	char other[NODE_NAME_MAX]; /* node that already registered the name */
};

static bool invalid(struct api_call *call, const char *why)
{
	state_refuse(call, "invalid", why);
	return false;
}

/* Set a JSON member, taking ownership of value. Fails the call if value is NULL, which
 * json_string() returns for invalid UTF-8. */
static bool put(struct api_call *call, json_t *into, const char *key, json_t *value)
{
	return json_object_set_new(into, key, value) == 0 ||
	       invalid(call, "names, uris and descriptions must be UTF-8");
}

static void tell_all(const struct api_call *call)
{
	static const char text[] = "{\"erlang\":true}";

	changes_tell(call->host->state,
	             (struct bytes_view){(const uint8_t *)text, sizeof text - 1});
}

/* --- Argument parsing ------------------------------------------------------------------------ */

/* Derive the kind of entry from the function name, such as add_tool or delete_prompt. */
static enum offer_kind kind_of(const struct api_call *call)
{
	static const char *const names[OFFER_KINDS] = {"_tool", "_resource", "_resource_template",
	                                               "_prompt"};
	enum offer_kind kind = OFFER_TOOL;

	while (strcmp(strchr(call->entry->function, '_'), names[kind]) != 0)
		kind++;
	return kind;
}

/* Create a registration in the caller's session for the name in the first argument. On failure,
 * complete the call and return NULL. */
static struct offering *take_name(struct api_call *call)
{
	struct offering *o = arena_alloc(&call->arena, sizeof *o);
	char name[SESSION_KEY_MAX];
	size_t len;

	if (o == NULL) {
		api_raise(call, NULL);
		return NULL;
	}
	if (call->caller.node[0] == '\0') {
		(void)invalid(call, "call this from the Erlang node that has the function: "
		                    "erpc:call(ErlmcpNode, erlmcp_server, ...)");
		return NULL;
	}
	o->kind = kind_of(call);
	call->work = o;
	call->write.id = offers_session(call->caller.node, call->caller.creation);
	if (term_text(call->args[0], name, sizeof name, &len) == ST_OK && len > 0 &&
	    strlen(name) == len &&
	    (size_t)snprintf(o->key, sizeof o->key, "%s/%s", catalog_kind_name(o->kind), name) <
	        sizeof o->key)
		return o;
	(void)invalid(call, "a name or uri is an atom, binary or string of 1 to 230 bytes, none of "
	                    "them 0");
	return NULL;
}

/* Parse {Module, Function}, fun Module:Function/1 or fun Module:Function/2. The second argument of
 * the last form is used to report progress. */
static bool take_function(struct api_call *call, const struct term *t, json_t *target)
{
	const char *module = NULL;
	const char *function = NULL;
	bool hears = false;

	if (term_type(t) == TERM_TUPLE && term_tuple_size(t) == 2 &&
	    term_type(term_element(t, 0)) == TERM_ATOM &&
	    term_type(term_element(t, 1)) == TERM_ATOM) {
		module = term_atom_text(term_element(t, 0));
		function = term_atom_text(term_element(t, 1));
	} else if (term_type(t) == TERM_FUN && term_fun_of(t)->kind == TERM_FUN_EXPORT &&
	           (term_fun_of(t)->arity == 1 || term_fun_of(t)->arity == 2)) {
		module = term_fun_of(t)->module;
		function = term_fun_of(t)->function;
		hears = term_fun_of(t)->arity == 2;
	}
	if (module == NULL)
		return invalid(call, "the function must be {Module, Function}, "
		                     "fun Module:Function/1 or fun Module:Function/2: other funs "
		                     "end with their module's next version");
	return json_object_update_new(target, json_pack("{s:s, s:s, s:b}", "module", module,
	                                                "function", function, "hears", hears)) ==
	           0 ||
	       invalid(call, status_text(ST_NOMEM));
}

/* Parse the options. timeout is stored in target; the others are passed to clients unchanged as
 * part of the definition. */
static bool take_offer_options(struct api_call *call, const struct term *t, json_t *target,
                               json_t **ret_text)
{
	json_t *text = t == NULL ? json_object() : json_of_term(t);
	const json_t *timeout = json_object_get(text, "timeout");
	const json_int_t seconds = timeout == NULL ? TIMEOUT_S : json_integer_value(timeout);

	if (!json_is_object(text) || seconds < 1 || seconds > TIMEOUT_MAX_S) {
		json_decref(text);
		return invalid(call,
		               "options must be a map that has JSON, such as "
		               "#{title => <<\"Add\">>}; its timeout: seconds from 1 to 86400");
	}
	(void)json_object_set_new(target, "timeout", json_integer(seconds));
	(void)json_object_del(text, "timeout");
	*ret_text = text;
	return true;
}

/* Fill in the definition that clients see: the name, the description, and the input schema or
 * prompt arguments. */
static bool take_text(struct api_call *call, const struct offering *o, json_t *text)
{
	const char *name = strchr(o->key, '/') + 1;
	const bool has_more = o->kind == OFFER_TOOL || o->kind == OFFER_PROMPT;
	json_t *more = has_more ? json_of_term(call->args[2]) : NULL;
	struct bytes_view description;

	if (has_more && more == NULL)
		return invalid(call, "the schema, or the arguments of a prompt, must have JSON: "
		                     "maps, lists, numbers, atoms and binaries");
	if (has_more)
		(void)json_object_set_new(text, o->kind == OFFER_TOOL ? "inputSchema" : "arguments",
		                          more);
	if (!state_text(call, call->args[1], &description))
		return false;
	if (json_object_get(text, "name") == NULL && !put(call, text, "name", json_string(name)))
		return false;
	return put(call, text, catalog_name_key(o->kind), json_string(name)) &&
	       put(call, text, "description",
	           json_stringn((const char *)description.at, description.len));
}

/* Check that the catalog will accept the definition and that no local entry has the same name. On
 * failure, complete the call and return false. */
static bool is_good(struct api_call *call, const struct offering *o, json_t *text)
{
	const struct offer_of offer = {.kind = o->kind, .text = text};
	const char *name = strchr(o->key, '/') + 1;
	char why[SCHEMA_WHY_MAX] = "";
	struct catalog *c;
	enum status st = catalog_new(&c);

	if (st == ST_OK) {
		st = catalog_add(c, &offer, why);
		catalog_free(c);
	}
	if (st != ST_OK)
		return invalid(call, why[0] == '\0' ? status_text(st) : why);
	if (json_object_get(json_object_get(call->host->own_offers, catalog_kind_name(o->kind)),
	                    name) == NULL)
		return true;
	state_refuse(call, "exists", "this node's own file (mcp_file) has that name: take another");
	return false;
}

static bool take_value(struct api_call *call, struct offering *o, const json_t *target)
{
	struct buf b;

	buf_init(&b, OFFERS_TEXT_MAX);
	rpc_put_value(&b, target);
	if (buf_status(&b) == ST_OK)
		o->value = (struct bytes_view){
		    (const uint8_t *)arena_copy(&call->arena, b.base, b.len), b.len};
	buf_close(&b);
	return o->value.at != NULL ||
	       invalid(call, "description, schema and options are longer than 60000 bytes");
}

static bool take_offer(struct api_call *call, struct offering *o)
{
	const unsigned function = o->kind == OFFER_TOOL || o->kind == OFFER_PROMPT ? 3 : 2;
	const struct term *options =
	    call->entry->arity > function + 1 ? call->args[function + 1] : NULL;
	json_t *target = json_pack("{s:s, s:I}", "node", call->caller.node, "creation",
	                           (json_int_t)call->caller.creation);
	json_t *text = NULL;
	const bool good = take_function(call, call->args[function], target) &&
	                  take_offer_options(call, options, target, &text) &&
	                  take_text(call, o, text) && is_good(call, o, text) &&
	                  put(call, target, "text", json_incref(text)) &&
	                  take_value(call, o, target);

	json_decref(text);
	json_decref(target);
	return good;
}

/* --- Registration ---------------------------------------------------------------------------- */

/* Reset call->write for another write to the same session. */
static struct state_call *next_write(struct api_call *call,
                                     void (*done)(struct state_call *, enum status,
                                                  const struct store_answer *))
{
	const struct session_id id = call->write.id;

	memset(&call->write, 0, sizeof call->write);
	call->write.id = id;
	call->write.done = done;
	return &call->write;
}

static struct command_key key_of(const struct offering *o)
{
	return (struct command_key){.bytes = (const uint8_t *)o->key, .len = strlen(o->key)};
}

static void on_withdrawn(struct state_call *w, enum status st, const struct store_answer *answer)
{
	struct api_call *call = CONTAINER_OF(w, struct api_call, write);
	const struct offering *o = call->work;
	char why[2 * NODE_NAME_MAX];

	(void)st;
	(void)answer;
	(void)snprintf(why, sizeof why, "%.255s has that name: take another, or delete it there",
	               o->other);
	if (o->check == ST_EXISTS)
		state_refuse(call, "exists", why);
	else
		state_refuse(call, "limit",
		             "64 Erlang nodes offer something already: let some of "
		             "them delete all they have, or end");
}

static void look(struct state_look *l, const struct store *store)
{
	struct api_call *call = CONTAINER_OF(l, struct api_call, read);
	struct offering *o = call->work;

	o->check = offers_check(store, call->caller.node, o->key, o->other);
}

static void on_looked(struct state_look *l, enum status st)
{
	struct api_call *call = CONTAINER_OF(l, struct api_call, read);
	const struct offering *o = call->work;
	const struct command_key key = key_of(o);

	if (st != ST_OK) {
		state_refuse_status(call, st);
	} else if (o->check != ST_OK) {
		state_unset(call->host->state, next_write(call, on_withdrawn), &key);
	} else {
		tell_all(call);
		api_reply(call, term_atom(&call->arena, "ok"));
	}
}

static void on_put(struct state_call *w, enum status st, const struct store_answer *answer)
{
	struct api_call *call = CONTAINER_OF(w, struct api_call, write);

	if (st != ST_OK || answer->result != RESULT_OK) {
		state_finish(w, st, answer);
		return;
	}
	call->read = (struct state_look){.look = look, .done = on_looked};
	state_read(call->host->state, &call->read);
}

static void on_created(struct state_call *w, enum status st, const struct store_answer *answer)
{
	struct api_call *call = CONTAINER_OF(w, struct api_call, write);
	const struct offering *o = call->work;
	const struct command_key key = key_of(o);

	if (st != ST_OK || (answer->result != RESULT_OK && answer->result != RESULT_EXISTS))
		state_finish(w, st, answer);
	else
		state_put(call->host->state, next_write(call, on_put), &key, o->value);
}

void api_server_add(struct api_host *host, struct api_call *call)
{
	struct offering *o = take_name(call);
	struct session_attrs attrs = {.ttl_ms = OFFERS_TTL_MS,
	                              .protocol = (const uint8_t *)"erlang", /* not an MCP version */
	                              .protocol_len = 6};
	char *info;

	if (o == NULL || !take_offer(call, o))
		return;
	info = offers_info(call->caller.node, call->caller.creation);
	attrs.info = (const uint8_t *)info;
	attrs.info_len = info == NULL ? 0 : strlen(info);
	state_create(host->state, next_write(call, on_created), &attrs);
	free(info);
}

/* --- Deleting and listing ------------------------------------------------------------------ */

static void on_unset(struct state_call *w, enum status st, const struct store_answer *answer)
{
	struct api_call *call = CONTAINER_OF(w, struct api_call, write);

	if (st == ST_OK && answer->result == RESULT_OK)
		tell_all(call);
	if (st == ST_OK && (answer->result == RESULT_NOT_FOUND || answer->result == RESULT_NO_KEY))
		api_reply(call, term_atom(&call->arena, "ok")); /* already deleted */
	else
		state_finish(w, st, answer);
}

void api_server_delete(struct api_host *host, struct api_call *call)
{
	const struct offering *o = take_name(call);
	struct command_key key;

	if (o == NULL)
		return;
	key = key_of(o);
	state_unset(host->state, next_write(call, on_unset), &key);
}

static const struct term *query_offers(struct api_call *call, const struct store *store)
{
	const struct term *all = NULL;
	json_t *j = NULL;
	struct buf b;

	buf_init(&b, API_MEMORY_MAX);
	offers_json(store, &b);
	if (buf_status(&b) == ST_OK)
		j = json_loadb((const char *)b.base, b.len, JSON_ALLOW_NUL, NULL);
	all = term_of_json(&call->arena, j, TERM_JSON_DATA);
	json_decref(j);
	buf_close(&b);
	return state_ok(&call->arena, all);
}

void api_server_list(struct api_host *host, struct api_call *call)
{
	(void)host;
	state_query(call, query_offers);
}
