#include "node/feature/keys/offboarding.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/authorization_server/login.h"
#include "auth/identity/tables.h"
#include "auth/identity/user.h"
#include "auth/upstream_oauth/grant.h"
#include "auth/vault/personal_secret.h"
#include "node/api/api_state.h"
#include "node/api/host.h"

enum { MESSAGE_MAX = 512, ROW_KEY_MAX = 256 };

/* --- A user's rows --------------------------------------------------------------------------- */

static json_t *describe_key(const struct table_row *row, const char *user)
{
	json_t *record = json_loadb((const char *)row->value.at, row->value.len, 0, NULL);
	const struct user_identity key = user_identity_decode(record);
	json_t *result = NULL;

	if (key.user != NULL && strcmp(key.user, user) == 0)
		result = json_pack("{s:s, s:O*, s:O*, s:O*, s:I}", "id", key.key_id, "groups",
		                   key.groups, "scopes", key.scopes, "created_ms",
		                   json_object_get(record, "created_ms"), "expires_ms",
		                   (json_int_t)key.expires_ms);
	json_decref(record);
	return result;
}

static json_t *describe_grant(const struct table_row *row, const char *user)
{
	char prefix[GRANT_KEY_SIZE];
	const size_t skip = grant_key(user, "", prefix) ? strlen(prefix) : SIZE_MAX;
	struct grant_row grant = {0};

	if (row->key.len < skip || memcmp(row->key.at, prefix, skip) != 0)
		return NULL;
	(void)grant_row_decode(row->value, &grant); /* a damaged row must still be deleted */
	return json_pack("{s:s%, s:I}", "upstream", row->key.at + skip, row->key.len - skip,
	                 "created_ms", (json_int_t)grant.created_ms);
}

static json_t *describe_secret(const struct table_row *row, const char *user)
{
	char prefix[PERSONAL_SECRET_KEY_SIZE];
	json_t *record;
	json_t *result;

	personal_secret_key(user, "", prefix);
	if (row->key.len < strlen(prefix) || memcmp(row->key.at, prefix, strlen(prefix)) != 0)
		return NULL;
	record = personal_secret_parse(row->value);
	result = json_pack("{s:O*, s:O*}", "upstream", json_object_get(record, "upstream"),
	                   "created_ms", json_object_get(record, "updated_ms"));
	json_decref(record);
	return result;
}

/* For tables whose key is the user's name. */
static json_t *describe_own_row(const struct table_row *row, const char *user)
{
	json_t *record;
	json_t *result;

	if (row->key.len != strlen(user) || memcmp(row->key.at, user, row->key.len) != 0)
		return NULL;
	record = json_loadb((const char *)row->value.at, row->value.len, 0, NULL);
	result = json_pack("{s:O*, s:O*}", "groups", json_object_get(record, "groups"), "principal",
	                   json_object_get(record, "principal"));
	json_decref(record);
	return result;
}

/* The tables that have rows for users, in the order of deletion. */
static const struct user_table {
	const struct table *table;
	const char *section; /* of the description, or NULL */
	/* Return a new object if the row is the user's, and otherwise NULL. */
	json_t *(*describe)(const struct table_row *row, const char *user);
} user_tables[] = {
    {&api_keys_table, "keys", describe_key},
    {&logins_table, "clients", login_describe},
    {&grants_table, "connections", describe_grant},
    {&personal_secrets_table, "secrets", describe_secret},
    {&browser_sessions_table, NULL, describe_own_row},
    {&provider_users_table, NULL, describe_own_row},
};

enum { USER_TABLES = sizeof user_tables / sizeof user_tables[0] };

static const struct user_table blocks = {&blocked_users_table, NULL, describe_own_row};

struct search {
	const struct user_table *table;
	const char *user;
	json_t *rows;
};

static void collect_row(void *arg, const struct table_row *row)
{
	const struct search *search = arg;
	json_t *description = search->table->describe(row, search->user);

	if (description != NULL)
		(void)json_object_setn_new_nocheck(search->rows, (const char *)row->key.at,
		                                   row->key.len, description);
}

/* Return a new object with the descriptions of a user's rows by key. */
static json_t *find_rows(const struct store *store, const struct user_table *table,
                         const char *user, int64_t now_ms)
{
	struct search search = {table, user, json_object()};

	table_foreach(store, table->table, now_ms, collect_row, &search);
	return search.rows;
}

/* Sign-in converts addresses to lowercase. Return whether user is an address that it would change,
 * and if so, store the result in ret. */
static bool lowercase_address(const char *user, char ret[USER_NAME_MAX])
{
	(void)snprintf(ret, USER_NAME_MAX, "%s", user);
	for (char *at = ret; *at != '\0'; at++)
		*at = (char)tolower((unsigned char)*at);
	return strchr(user, '@') != NULL && strcmp(user, ret) != 0;
}

static bool has_rows(const struct store *store, const char *user, int64_t now_ms)
{
	bool found = false;

	for (size_t i = 0; i < USER_TABLES && !found; i++) {
		json_t *rows = find_rows(store, &user_tables[i], user, now_ms);

		found = json_object_size(rows) > 0;
		json_decref(rows);
	}
	return found;
}

/* --- Describing ------------------------------------------------------------------------------ */

void offboarding_add_groups(json_t *groups, const json_t *more)
{
	json_t *group;
	size_t i;

	json_array_foreach (more, i, group) {
		size_t k = 0;

		while (k < json_array_size(groups) && !json_equal(json_array_get(groups, k), group))
			k++;
		if (k == json_array_size(groups))
			(void)json_array_append(groups, group);
	}
}

static json_t *describe_user(const struct store *store, const char *user, int64_t now_ms)
{
	json_t *rows = find_rows(store, &blocks, user, now_ms);
	json_t *result = json_pack("{s:s, s:b, s:[]}", "user", user, "blocked",
	                           json_object_size(rows) > 0, "groups");

	json_decref(rows);
	for (size_t i = 0; i < USER_TABLES; i++) {
		json_t *section = json_array();
		const char *key;
		json_t *row;

		rows = find_rows(store, &user_tables[i], user, now_ms);
		json_object_foreach (rows, key, row) {
			offboarding_add_groups(json_object_get(result, "groups"),
			                       json_object_get(row, "groups"));
			(void)json_array_append(section, row);
		}
		if (user_tables[i].section != NULL)
			(void)json_object_set(result, user_tables[i].section, section);
		json_decref(section);
		json_decref(rows);
	}
	return result;
}

json_t *offboarding_describe(const struct store *store, const char *user, int64_t now_ms)
{
	char address[USER_NAME_MAX];
	const bool use_address = lowercase_address(user, address) && !has_rows(store, user, now_ms);

	return describe_user(store, use_address ? address : user, now_ms);
}

/* --- Removing -------------------------------------------------------------------------------- */

/* Allocated in the call's arena. The tables are searched again after every round of deletions, in
 * case a request that was admitted before the block has added a row since. */
struct removal {
	struct api_call *call;
	const char *user; /* the name as given, and then `address` if that differs */
	const char *given;
	char address[USER_NAME_MAX];
	bool blocked;                        /* the block of `user` has been submitted */
	char principal[IDENTITY_RECORD_MAX]; /* that owns or owned the name, or "" */
	struct state_query search;
	json_t *rows[USER_TABLES]; /* from find_rows(): those still to be deleted; owned */
	size_t table;              /* index of the table of the deletion in flight */
	size_t deleted[USER_TABLES];
	char summary[MESSAGE_MAX];
};

static void finish_removal(struct removal *removal, enum status st)
{
	struct api_call *call = removal->call;
	char text[3 * MESSAGE_MAX];
	size_t len = 0;
	bool found = false;
	const bool both = removal->user != removal->given;

	for (size_t i = 0; i < USER_TABLES; i++) {
		json_decref(removal->rows[i]);
		found = found || removal->deleted[i] > 0;
		if (user_tables[i].section != NULL)
			len += (size_t)snprintf(removal->summary + len, MESSAGE_MAX - len,
			                        "%s%s %zu", len == 0 ? "" : ", ",
			                        user_tables[i].section, removal->deleted[i]);
	}
	call->subject = removal->summary;
	if (st != ST_OK) {
		(void)snprintf(text, sizeof text,
		               "the removal of user %s is incomplete (%s): repeat it on a serving "
		               "node",
		               removal->given, status_text(st));
		api_reject(call, "unknown", text);
		return;
	}
	len = (size_t)snprintf(
	    text, sizeof text, "blocked user %s%s%s and deleted: %s%s", removal->given,
	    both ? " as well as " : "", both ? removal->user : "", removal->summary,
	    found ? "" : ". Nothing was stored under this name: check its spelling and case");
	api_reply(call, api_ok_term(&call->arena, term_binary(&call->arena, text, len)));
}

static int64_t wall_ms(const struct removal *removal)
{
	return removal->call->host->ops->wall_ms(removal->call->host->arg);
}

static bool delete_next_row(struct removal *removal);

static void on_written(void *arg, enum status st, const struct table_row *row)
{
	struct removal *removal = arg;

	(void)row;
	if (st == ST_OK && removal->table < USER_TABLES)
		removal->deleted[removal->table]++;
	if (st != ST_OK && st != ST_NOT_FOUND)
		finish_removal(removal, st);
	else if (removal->table == USER_TABLES || !delete_next_row(removal))
		state_read(removal->call->host->state, &removal->search);
}

/* Returns false if none is left. */
static bool delete_next_row(struct removal *removal)
{
	for (size_t i = 0; i < USER_TABLES; i++) {
		char key[ROW_KEY_MAX];

		if (json_object_size(removal->rows[i]) == 0)
			continue;
		(void)snprintf(key, sizeof key, "%s",
		               json_object_iter_key(json_object_iter(removal->rows[i])));
		(void)json_object_del(removal->rows[i], key);
		removal->table = i;
		table_submit(removal->call->host->tables,
		             &(struct table_request){
		                 .table = user_tables[i].table, .action = TABLE_DELETE, .key = key},
		             wall_ms(removal), on_written, removal);
		return true;
	}
	return false;
}

static void find_principal(struct removal *removal, const struct store *store,
                           const struct user_table *table)
{
	json_t *rows = find_rows(store, table, removal->user, wall_ms(removal));
	const char *principal =
	    json_string_value(json_object_get(json_object_get(rows, removal->user), "principal"));

	if (principal != NULL)
		(void)snprintf(removal->principal, sizeof removal->principal, "%s", principal);
	json_decref(rows);
}

static void search_tables(struct state_query *search, const struct store *store)
{
	static const struct user_table owners = {&provider_users_table, NULL, describe_own_row};
	struct removal *removal = CONTAINER_OF(search, struct removal, search);

	removal->principal[0] = '\0';
	find_principal(removal, store, &blocks);
	find_principal(removal, store, &owners);
	for (size_t i = 0; i < USER_TABLES; i++) {
		json_decref(removal->rows[i]);
		/* Rows that have expired by this node's clock may be live on the others. */
		removal->rows[i] = find_rows(store, &user_tables[i], removal->user, INT64_MIN);
	}
}

/* The block names the account, so that it still holds if the account is renamed. */
static void submit_block(struct removal *removal)
{
	json_t *record =
	    json_pack("{s:I, s:b, s:s*}", "created_ms", (json_int_t)wall_ms(removal), "removed",
	              true, "principal", removal->principal[0] == '\0' ? NULL : removal->principal);
	char *text = json_dumps(record, JSON_COMPACT);

	json_decref(record);
	removal->blocked = true;
	removal->table = USER_TABLES;
	if (text == NULL)
		finish_removal(removal, ST_NOMEM);
	else
		table_submit(
		    removal->call->host->tables,
		    &(struct table_request){.table = &blocked_users_table,
		                            .action = TABLE_PUT,
		                            .key = removal->user,
		                            .value = {(const uint8_t *)text, strlen(text)}},
		    wall_ms(removal), on_written, removal);
	free(text);
}

static void on_searched(struct state_query *search, enum status st)
{
	struct removal *removal = CONTAINER_OF(search, struct removal, search);

	if (st == ST_OK && !removal->blocked) {
		submit_block(removal);
		return;
	}
	if (st == ST_OK && delete_next_row(removal))
		return;
	if (st == ST_OK && removal->user == removal->given &&
	    lowercase_address(removal->given, removal->address)) {
		removal->user = removal->address;
		removal->blocked = false;
		state_read(removal->call->host->state, search);
	} else {
		finish_removal(removal, st);
	}
}

void offboarding_remove(struct api_call *call, const char *user)
{
	struct removal *removal = arena_alloc(&call->arena, sizeof *removal);

	if (removal == NULL) {
		api_raise(call, NULL);
		return;
	}
	*removal = (struct removal){.call = call,
	                            .user = user,
	                            .given = user,
	                            .search = {.on_read = search_tables, .done = on_searched}};
	state_read(call->host->state, &removal->search);
}
