#include "node/feature/keys/functions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/api_key.h"
#include "auth/identity/tables.h"
#include "lib/base/json_text.h"
#include "lib/base/user_name.h"
#include "node/api/api_state.h"
#include "node/api/host.h"
#include "node/feature/keys/connections.h"
#include "node/feature/keys/offboarding.h"
#include "node/feature/keys/query.h"
#include "node/feature/keys/suspension.h"

enum { MESSAGE_MAX = 512, LIFETIME_MAX_S = 20 * 366 * 86400 };

/* What a call keeps while it waits for a table. Allocated in the call's arena. */
struct call_state {
	char reply[MESSAGE_MAX];                       /* for success */
	char missing[MESSAGE_MAX];                     /* if the row to delete does not exist */
	char subject[sizeof "key " + API_KEY_ID_SIZE]; /* for the audit record */
	const char *user;                              /* as given */
	char spelling[USER_NAME_MAX];                  /* of that name in a new key */
	bool blocked;                                  /* that user is blocked */
	struct directory_query query;
};

static const struct term *ok_text(struct arena *a, const void *text, size_t len)
{
	return api_ok_term(a, term_binary(a, text, len));
}

/* --- Changing a table ------------------------------------------------------------------------ */

static void reject_full_table(struct api_call *call)
{
	const uint32_t version = store_version(state_store(call->host->state));
	char limit[TABLE_FULL_SIZE];
	char message[MESSAGE_MAX];

	(void)snprintf(message, sizeof message, "%s: revoke unused or expired keys",
	               table_describe_full(&api_keys_table, version, limit));
	api_reject(call, "limit", message);
}

static void on_changed(void *arg, enum status st, const struct table_row *row)
{
	struct api_call *call = arg;
	const struct call_state *state = call->handler_data;

	(void)row;
	if (st == ST_OK)
		api_reply(call, ok_text(&call->arena, state->reply, strlen(state->reply)));
	else if (st == ST_NOT_FOUND)
		api_reject(call, "not_found", state->missing);
	else if (st == ST_LIMIT)
		reject_full_table(call);
	else if (st == ST_UNKNOWN)
		api_reject(call, "unknown",
		           "the change may not have taken effect: repeat it on a serving node");
	else
		api_reject_status(call, st);
}

/* Allocate the state of a call. If out of memory, complete the call and return NULL. */
static struct call_state *call_state_new(struct api_call *call)
{
	struct call_state *state = arena_alloc(&call->arena, sizeof *state);

	call->handler_data = state;
	if (state == NULL)
		api_raise(call, NULL);
	return state;
}

static void set_subject(struct api_call *call, const char key_id[API_KEY_ID_SIZE])
{
	struct call_state *state = call->handler_data;

	(void)snprintf(state->subject, sizeof state->subject, "key %.12s", key_id);
	call->subject = state->subject;
}

static void submit_change(struct api_call *call, const struct table_request *request)
{
	const struct api_host *host = call->host;

	table_submit(host->tables, request, host->ops->wall_ms(host->arg), on_changed, call);
}

static void delete_row(struct api_call *call, const struct table *table, const char *key)
{
	submit_change(call,
	              &(struct table_request){.table = table, .action = TABLE_DELETE, .key = key});
}

/* Takes ownership of record. */
static void put_row(struct api_call *call, const struct table *table, const char *key,
                    json_t *record)
{
	char text[IDENTITY_RECORD_MAX];
	const struct table_request put = {
	    .table = table,
	    .action = TABLE_PUT,
	    .key = key,
	    .value = {(const uint8_t *)text, json_dumpb(record, text, sizeof text, JSON_COMPACT)}};

	json_decref(record);
	if (put.value.len == 0)
		api_raise(call, NULL);
	else if (put.value.len > sizeof text)
		api_reject(call, "limit",
		           "the groups and scopes are too long: together they may have about 750 "
		           "bytes");
	else
		submit_change(call, &put);
}

/* --- Arguments ------------------------------------------------------------------------------- */

/* Parse the first argument as a user name of fewer than size bytes. On failure, complete the call
 * and return NULL. */
static const char *parse_user(struct api_call *call, size_t size)
{
	char message[MESSAGE_MAX];
	struct bytes_view text;
	const char *name;
	json_t *utf8;

	if (!api_parse_text(call, call->args[0], &text))
		return NULL;
	name = (const char *)text.at;
	utf8 = json_string(name);
	json_decref(utf8);
	if (utf8 != NULL && text.len < size && strlen(name) == text.len && user_name_is_valid(name))
		return name;
	(void)snprintf(message, sizeof message,
	               "invalid user name: it must be 1 to %zu bytes of UTF-8 without control "
	               "characters",
	               size - 1);
	api_reject(call, "invalid", message);
	return NULL;
}

/* Likewise, and keep the name in a new struct call_state. Returns false on failure. */
static bool keep_user(struct api_call *call, size_t size)
{
	const char *user = parse_user(call, size);
	struct call_state *state = user == NULL ? NULL : call_state_new(call);

	if (state != NULL)
		state->user = user;
	return state != NULL;
}

json_t *keys_split_names(const char *list)
{
	const char *item = list == NULL || list[0] == '\0' ? NULL : list;
	json_t *names = json_array();

	while (item != NULL) {
		const char *start = item + strspn(item, " ");
		const char *comma = strchr(start, ',');
		size_t len = strcspn(start, ",");
		json_t *name;

		while (len > 0 && start[len - 1] == ' ')
			len--;
		name = json_stringn(start, len);
		if (json_array_append_new(names, name) != 0 ||
		    !user_name_is_valid(json_string_value(name))) {
			json_decref(names);
			return NULL;
		}
		item = comma == NULL ? NULL : comma + 1;
	}
	return names;
}

/* Parse a lifetime such as "90d" into milliseconds, or "never" into 0. */
static bool parse_lifetime(const char *text, int64_t *ret_ms)
{
	static const char units[] = "smhdwy";
	static const int64_t seconds[] = {1, 60, 3600, 86400, 604800, 31536000};
	const size_t digits = strspn(text, "0123456789");
	const char *unit = text[digits] == '\0' ? NULL : strchr(units, text[digits]);

	*ret_ms = 0;
	if (digits == 0 || digits > 9 || unit == NULL || text[digits + 1] != '\0')
		return strcmp(text, "never") == 0;
	*ret_ms = strtoll(text, NULL, 10) * seconds[unit - units];
	if (*ret_ms == 0 || *ret_ms > LIFETIME_MAX_S)
		return false;
	*ret_ms *= 1000;
	return true;
}

/* Fill in the groups, scopes and expiry of a new key from its options. The caller owns the arrays.
 * On failure, complete the call and return false. */
static bool parse_key_options(struct api_call *call, int64_t now_ms, struct user_identity *ret)
{
	struct bytes_view groups = {NULL, 0};
	struct bytes_view scopes = {NULL, 0};
	struct bytes_view expires = {NULL, 0};
	const struct term *options;
	int64_t lifetime_ms = 0;
	const char *error = NULL;

	if (!api_parse_options(call, 1, &options) ||
	    !api_option_text(call, options, "groups", &groups) ||
	    !api_option_text(call, options, "scopes", &scopes) ||
	    !api_option_text(call, options, "expires", &expires))
		return false;
	ret->groups = keys_split_names((const char *)groups.at);
	ret->scopes = keys_split_names((const char *)scopes.at);
	if (options != NULL && term_map_size(options) != (size_t)(groups.at != NULL) +
	                                                     (scopes.at != NULL) +
	                                                     (expires.at != NULL))
		error = "unknown option: the options are groups, scopes and expires";
	else if (ret->groups == NULL || ret->scopes == NULL)
		error = "invalid groups or scopes: separate nonempty UTF-8 names with commas";
	else if (expires.at != NULL && !parse_lifetime((const char *)expires.at, &lifetime_ms))
		error = "invalid expiry: use never, or a number and one of the units s, m, h, d, w "
		        "and y, such as 90d, up to 20y";
	ret->expires_ms = lifetime_ms == 0 ? 0 : now_ms + lifetime_ms;
	if (error != NULL)
		api_reject(call, "invalid", error);
	return error == NULL;
}

/* --- Handlers -------------------------------------------------------------------------------- */

static void reject_blocked_user(struct api_call *call, const char *user)
{
	char message[MESSAGE_MAX];

	(void)snprintf(message, sizeof message,
	               "cannot create a key for %s, who is blocked or was removed: first run "
	               "`erlmcp-admin user unblock %s`",
	               user, user);
	api_reject(call, "blocked", message);
}

static void look_up_block(struct state_query *read, const struct store *store)
{
	struct call_state *state = CONTAINER_OF(read, struct api_call, read)->handler_data;

	state->blocked = directory_is_blocked(store, state->user);
}

static void create_key(struct state_query *read, enum status st)
{
	struct api_call *call = CONTAINER_OF(read, struct api_call, read);
	struct call_state *state = call->handler_data;
	const struct api_host *host = call->host;
	const int64_t now_ms = host->ops->wall_ms(host->arg);
	char id[API_KEY_ID_SIZE];
	char key[API_KEY_SIZE];
	struct user_identity identity = {.user = state->spelling, .key_id = id};
	uint64_t random[API_KEY_RANDOM_WORDS];

	for (size_t i = 0; i < API_KEY_RANDOM_WORDS; i++)
		random[i] = host->ops->random(host->arg);
	api_key_format(random, key, id);
	if (st != ST_OK) {
		api_reject_status(call, st);
	} else if (state->blocked) {
		reject_blocked_user(call, state->user);
	} else if (parse_key_options(call, now_ms, &identity)) {
		memcpy(state->reply, key, sizeof key);
		set_subject(call, id);
		put_row(call, &api_keys_table, id, api_key_record_new(key, &identity, now_ms));
	}
	json_decref(identity.groups);
	json_decref(identity.scopes);
}

static void find_spelling(struct api_call *call, const struct directory *directory)
{
	struct call_state *state = call->handler_data;

	directory_find_spelling(directory, state->user, state->spelling);
}

static void on_spelling_found(struct api_call *call, enum status st)
{
	call->read = (struct state_query){.on_read = look_up_block, .done = create_key};
	if (st == ST_OK)
		state_read(call->host->state, &call->read);
	else
		api_reject_status(call, st);
}

static void api_auth_create_key(struct api_host *host, struct api_call *call)
{
	struct call_state *state;

	(void)host;
	if (!keep_user(call, API_KEY_USER_MAX))
		return;
	state = call->handler_data;
	if (user_name_is_address(state->user)) {
		state->query = (struct directory_query){.call = call,
		                                        .only_user = state->user,
		                                        .search = find_spelling,
		                                        .done = on_spelling_found};
		directory_query_start(&state->query);
	} else {
		(void)snprintf(state->spelling, sizeof state->spelling, "%s", state->user);
		on_spelling_found(call, ST_OK);
	}
}

static void api_auth_revoke_key(struct api_host *host, struct api_call *call)
{
	struct call_state *state;
	char id[API_KEY_ID_SIZE];
	struct bytes_view text;

	(void)host;
	if (!api_parse_text(call, call->args[0], &text))
		return;
	if (text.len == sizeof id - 1 &&
	    strspn((const char *)text.at, "0123456789abcdef") == text.len) {
		memcpy(id, text.at, sizeof id);
	} else if (!api_key_parse((const char *)text.at, text.len, id)) {
		api_reject(call, "invalid",
		           "expected an API key or its 12-digit ID: `erlmcp-admin key list` shows "
		           "the IDs");
		return;
	}
	state = call_state_new(call);
	if (state == NULL)
		return;
	(void)snprintf(state->reply, sizeof state->reply, "revoked key %s", id);
	(void)snprintf(state->missing, sizeof state->missing,
	               "there is no key %s: it is misspelled or has already been revoked", id);
	if (text.len != sizeof id - 1) /* the argument is the key itself, which is redacted */
		set_subject(call, id);
	delete_row(call, &api_keys_table, id);
}

static enum offboarding_action offboarding_action_of(const char *function)
{
	if (strcmp(function, "block_user") == 0)
		return OFFBOARDING_BLOCK;
	if (strcmp(function, "unblock_user") == 0)
		return OFFBOARDING_UNBLOCK;
	if (strcmp(function, "remove_user") == 0)
		return OFFBOARDING_REMOVE;
	return OFFBOARDING_BLOCK_IN_ADVANCE;
}

static void api_auth_change_user(struct api_host *host, struct api_call *call)
{
	const char *function = call->entry->function;
	const char *user = parse_user(call, USER_NAME_MAX);

	(void)host;
	if (user != NULL)
		offboarding_start(call, offboarding_action_of(function), user);
}

/* --- Listing --------------------------------------------------------------------------------- */

/* Takes ownership of value. Returns NULL if out of memory. */
static const struct term *ok_json(struct api_call *call, json_t *value)
{
	const struct term *result = NULL;
	AUTO_BUF text = buf_with_limit(API_MEMORY_MAX);

	json_write(&text, value);
	if (buf_status(&text) == ST_OK)
		result = ok_text(&call->arena, text.base, text.len);
	return result;
}

static void query_listing(struct api_call *call, const struct directory *directory)
{
	const int64_t now_ms = ((struct call_state *)call->handler_data)->query.now_ms;

	call->query_result = ok_json(call, strcmp(call->entry->function, "list_users") == 0
	                                       ? directory_list_users(directory, now_ms)
	                                       : directory_list_keys(directory, now_ms));
}

static void query_user(struct api_call *call, const struct directory *directory)
{
	const struct call_state *state = call->handler_data;
	const char *user = state->user;
	json_t *person = directory_describe(directory, user, state->query.now_ms);
	struct arena *a = &call->arena;
	char text[MESSAGE_MAX];

	if (person != NULL) {
		call->query_result = ok_json(call, person);
		return;
	}
	(void)snprintf(text, sizeof text, DIRECTORY_UNKNOWN, user);
	call->query_result = term_tuple2(
	    a, term_atom(a, "error"),
	    term_tuple2(a, term_atom(a, "not_found"), term_binary(a, text, strlen(text))));
}

static void on_result_found(struct api_call *call, enum status st)
{
	if (st == ST_OK)
		api_reply(call, call->query_result);
	else
		api_reject_status(call, st);
}

/* search sets call->query_result. */
static void reply_with_search(struct api_call *call,
                              void (*search)(struct api_call *, const struct directory *))
{
	struct call_state *state = call->handler_data;

	state->query =
	    (struct directory_query){.call = call, .search = search, .done = on_result_found};
	directory_query_start(&state->query);
}

static void api_auth_show_user(struct api_host *host, struct api_call *call)
{
	(void)host;
	if (keep_user(call, USER_NAME_MAX))
		reply_with_search(call, query_user);
}

static void api_auth_list(struct api_host *host, struct api_call *call)
{
	(void)host;
	if (call_state_new(call) != NULL)
		reply_with_search(call, query_listing);
}

/* clang-format off */
const struct api_entry key_functions[] = {
    {"erlmcp_auth", "create_key", 1, "User", .handler = api_auth_create_key, .is_audited = true,
     .doc = "Creates an API key. Returns {ok, Key}.",
     .details = "Only a hash is stored, so the key cannot be shown again.",
     .example = "erlmcp_auth:create_key(alice)."},
    {"erlmcp_auth", "create_key", 2, "User, Options", .handler = api_auth_create_key, .is_audited = true,
     .doc = "Like create_key/1. Options, all text: groups and scopes (comma-separated), expires (such as 90d)."},
    {"erlmcp_auth", "list_keys", 0, "", .handler = api_auth_list,
     .doc = "Returns {ok, Text} with the API keys as JSON.",
     .details = "Equivalent to `erlmcp-admin key list --json`.",
     .example = "erlmcp_auth:list_keys()."},
    {"erlmcp_auth", "revoke_key", 1, "Key", .handler = api_auth_revoke_key, .is_audited = true,
     .doc = "Revokes an API key, given the key or its ID. Returns {ok, Text}.",
     .details = "Once this returns, no node serves a request with the key.",
     .example = "erlmcp_auth:revoke_key(<<\"3f9c0a51be72\">>)."},
    {"erlmcp_auth", "reinstate_keys", 1, "Except", .handler = suspension_reinstate, .is_audited = true,
     .doc = "Makes all suspended API keys work again, but those of the comma-separated IDs and users. Returns {ok, Text}.",
     .details = "Equivalent to `erlmcp-admin key reinstate`, which also opens a restored cluster to clients. If it fails, repeat it.",
     .example = "erlmcp_auth:reinstate_keys(<<\"3f9c0a51be72,mallory\">>)."},
    {"erlmcp_auth", "suspend_keys", 1, "Except", .handler = suspension_suspend, .is_audited = true,
     .doc = "Suspends all API keys but those with the comma-separated IDs, and ends all logins and browser sessions. Returns {ok, Text}.",
     .details = "Used by `erlmcp-admin cluster resolve` and `cluster readmit`.",
     .example = "erlmcp_auth:suspend_keys(<<\"3f9c0a51be72\">>)."},
    {"erlmcp_auth", "block_user", 1, "User", .handler = api_auth_change_user, .is_audited = true,
     .doc = "Rejects all API keys and OAuth tokens of User. Returns {ok, Text}.",
     .details = "Once this returns, no node serves a request of the user.",
     .example = "erlmcp_auth:block_user(mallory)."},
    {"erlmcp_auth", "block_in_advance", 1, "User", .handler = api_auth_change_user, .is_audited = true,
     .doc = "Like block_user/1, but also accepts a name that matches nobody yet.",
     .details = "Equivalent to `erlmcp-admin user block --in-advance`.",
     .example = "erlmcp_auth:block_in_advance(mallory)."},
    {"erlmcp_auth", "unblock_user", 1, "User", .handler = api_auth_change_user, .is_audited = true,
     .doc = "Undoes block_user/1. Returns {ok, Text}.",
     .details = "The user's keys and sessions work again.",
     .example = "erlmcp_auth:unblock_user(mallory)."},
    {"erlmcp_auth", "list_users", 0, "", .handler = api_auth_list,
     .doc = "Returns {ok, Text} with all users and their last use, as JSON.",
     .details = "Equivalent to `erlmcp-admin user list --json`.",
     .example = "erlmcp_auth:list_users()."},
    {"erlmcp_auth", "show_user", 1, "User", .handler = api_auth_show_user, .is_audited = true,
     .doc = "Returns {ok, Text} with the groups, keys, clients and connections of User, as JSON.",
     .details = "`erlmcp-admin user show --json` also lists the groups of the rules file.",
     .example = "erlmcp_auth:show_user(alice)."},
    {"erlmcp_auth", "remove_user", 1, "User", .handler = api_auth_change_user, .is_audited = true,
     .doc = "Blocks User, deletes their credentials and stops their processes. Returns {ok, Text}.",
     .details = "If it fails, repeat it. show_user/1 lists the revocations that are still pending.",
     .example = "erlmcp_auth:remove_user(mallory)."},
    {"erlmcp_auth", "revoke_connections", 1, "Upstream", .handler = connections_revoke, .is_audited = true,
     .doc = "Deletes all users' connections to Upstream, and has the provider revoke them. Returns {ok, Text}.",
     .details = "If it fails, repeat it. It does not wait for the provider.",
     .example = "erlmcp_auth:revoke_connections(notion)."},
    {"erlmcp_auth", "count_unrevoked", 1, "Upstream", .handler = connections_count_unrevoked,
     .doc = "Returns {ok, Text} with the number of pending revocations at Upstream, as JSON.",
     .details = "`erlmcp-admin connections revoke` waits for it to reach 0.",
     .example = "erlmcp_auth:count_unrevoked(notion)."},
    {0},
};
/* clang-format on */
