#include "node/feature/keys/directory.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "auth/authorization_server/login.h"
#include "auth/identity/api_key.h"
#include "auth/identity/tables.h"
#include "auth/upstream_oauth/revocation.h"
#include "auth/vault/personal_secret.h"
#include "lib/base/json_text.h"
#include "lib/base/user_name.h"
#include "upstream/homes.h"

const struct user_table user_tables[USER_TABLES] = {
    [USER_ACCOUNTS] = {&provider_users_table, NULL, "signed_in_ms"},
    [USER_KEYS] = {&api_keys_table, "keys", NULL},
    [USER_LOGINS] = {&logins_table, "clients", NULL},
    [USER_SECRETS] = {&personal_secrets_table, "secrets", "updated_ms"},
    [USER_SESSIONS] = {&browser_sessions_table, NULL, NULL},
    [USER_LAST_USE] = {&last_use_table, NULL, "used_ms"},
    [USER_BLOCKS] = {&blocked_users_table, NULL, NULL},
    [USER_GRANTS] = {&grants_table, "connections", NULL},
    [USER_REVOCATIONS] = {&revocations_table, "revocations", NULL},
};

/* --- Rows ------------------------------------------------------------------------------------ */

static void copy_row(void *arg, const struct table_row *row)
{
	table_row_encode(arg, row);
}

static bool copy_table(const struct store *store, const struct table *table, struct buf *ret)
{
	buf_init(ret, SIZE_MAX);
	table_foreach(store, table, INT64_MIN, copy_row, ret);
	return buf_status(ret) == ST_OK;
}

enum status directory_open(struct directory *directory, const struct store *store)
{
	*directory = (struct directory){0};
	for (enum user_table_id id = 0; id < USER_TABLES; id++) {
		if (!copy_table(store, user_tables[id].table, &directory->rows[id]))
			return ST_NOMEM;
	}
	if (!copy_table(store, &removals_table, &directory->removals))
		return ST_NOMEM;
	return copy_table(store, &key_uses_table, &directory->key_uses) ? ST_OK : ST_NOMEM;
}

struct address_filter {
	const char *address;
	struct buf *rows;
};

static bool mentions_address(struct bytes_view text, const char *address)
{
	const size_t offset = (size_t)(strchr(address, '@') - address);
	const size_t len = strlen(address);

	for (size_t start = 0; start + len <= text.len; start++) {
		const uint8_t *sign =
		    memchr(text.at + start + offset, '@', text.len - len - start + 1);

		if (sign == NULL)
			break;
		start = (size_t)(sign - text.at) - offset;
		if (strncasecmp((const char *)text.at + start, address, len) == 0)
			return true;
	}
	return false;
}

static void copy_row_with_address(void *arg, const struct table_row *row)
{
	const struct address_filter *filter = arg;

	if (mentions_address(row->key, filter->address) ||
	    mentions_address(row->value, filter->address))
		table_row_encode(filter->rows, row);
}

/* A search finds a name only if JSON spells it without escapes. From USER_GRANTS on, rows have only
 * its digest. */
enum status directory_open_for(struct directory *directory, const struct store *store,
                               const char *user)
{
	if (!user_name_is_address(user) || strpbrk(user, "\"\\") != NULL)
		return directory_open(directory, store);
	*directory = (struct directory){0};
	for (enum user_table_id id = 0; id < USER_TABLES; id++) {
		struct buf *rows = &directory->rows[id];

		buf_init(rows, SIZE_MAX);
		if (id < USER_GRANTS)
			table_foreach(store, user_tables[id].table, INT64_MIN,
			              copy_row_with_address, &(struct address_filter){user, rows});
		else
			table_foreach(store, user_tables[id].table, INT64_MIN, copy_row, rows);
		if (buf_status(rows) != ST_OK)
			return ST_NOMEM;
	}
	return ST_OK;
}

enum status directory_open_keys(struct directory *directory, const struct store *store)
{
	*directory = (struct directory){0};
	if (!copy_table(store, &key_uses_table, &directory->key_uses))
		return ST_NOMEM;
	if (directory->key_uses.len == 0)
		return ST_OK;
	if (!copy_table(store, &api_keys_table, &directory->rows[USER_KEYS]) ||
	    !copy_table(store, &blocked_users_table, &directory->rows[USER_BLOCKS]))
		return ST_NOMEM;
	return ST_OK;
}

void directory_close(struct directory *directory)
{
	for (enum user_table_id id = 0; id < USER_TABLES; id++)
		buf_close(&directory->rows[id]);
	buf_close(&directory->key_uses);
	buf_close(&directory->removals);
}

/* Like table_foreach(), for the result of copy_table(). */
static void visit_table(const struct buf *rows, int64_t now_ms, table_row_cb cb, void *arg)
{
	struct cursor in = {rows->base, rows->len};
	struct table_row row;

	while (table_row_decode(&in, &row)) {
		if (table_row_is_live(&row, now_ms))
			cb(arg, &row);
	}
}

/* Return a new reference to a member of a row that is a flat JSON object, or NULL. Parsing all of
 * everyone's rows, with their groups, would take seconds. */
static json_t *read_member(const struct table_row *row, const char *name)
{
	char label[32];
	const size_t len = (size_t)snprintf(label, sizeof label, "\"%s\":", name);
	const uint8_t *at = memmem(row->value.at, row->value.len, label, len);

	if (at == NULL)
		return NULL;
	return json_loadb((const char *)at + len,
	                  row->value.len - (size_t)(at - row->value.at) - len,
	                  JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, NULL);
}

struct scan {
	json_t *known;   /* its keys are the names that are wanted, or have been seen */
	bool adds_names; /* all rows are wanted */
	json_t *digests; /* those names by their digests */
	enum user_table_id id;
	user_row_cb cb;
	void *arg;
};

/* A digest stands in for a name that no other row has. */
static void visit_row(void *arg, const struct table_row *row)
{
	const struct scan *scan = arg;
	const char *key = (const char *)row->key.at;
	struct login login;
	json_auto_t *name = NULL;

	if (scan->id == USER_KEYS || scan->id == USER_SECRETS) {
		name = read_member(row, "user");
	} else if (scan->id == USER_LOGINS) {
		name = login_decode(row->value, &login) ? json_string(login.user) : NULL;
	} else if (scan->id < USER_GRANTS) {
		name = json_stringn(key, row->key.len);
	} else if (row->key.len >= GRANT_DIGEST_SIZE) {
		name = json_incref(json_object_getn(scan->digests, key, GRANT_DIGEST_SIZE - 1));
		name = name != NULL ? name : json_stringn(key, GRANT_DIGEST_SIZE - 1);
	}
	if (json_object_get(scan->known, json_string_value(name)) != NULL ||
	    (scan->adds_names &&
	     json_object_set_new(scan->known, json_string_value(name), json_null()) == 0))
		scan->cb(scan->arg, scan->id, row, json_string_value(name));
}

/* Takes ownership of scan.known. */
static void scan_tables(const struct directory *directory, int64_t now_ms, struct scan scan)
{
	char digest[GRANT_DIGEST_SIZE];
	const char *name;
	json_t *unused;

	for (scan.id = 0; scan.id < USER_GRANTS; scan.id++)
		visit_table(&directory->rows[scan.id], now_ms, visit_row, &scan);
	scan.digests = json_object();
	json_object_foreach (scan.known, name, unused) {
		grant_digest(name, digest);
		(void)json_object_set_new(scan.digests, digest, json_string(name));
	}
	for (; scan.id < USER_TABLES; scan.id++)
		visit_table(&directory->rows[scan.id], now_ms, visit_row, &scan);
	json_decref(scan.digests);
	json_decref(scan.known);
}

void directory_foreach(const struct directory *directory, json_t *names, int64_t now_ms,
                       user_row_cb cb, void *arg)
{
	scan_tables(directory, now_ms,
	            (struct scan){.known = names == NULL ? json_object() : json_incref(names),
	                          .adds_names = names == NULL,
	                          .cb = cb,
	                          .arg = arg});
}

/* Visit all rows, and recognize the digest of this user's name even if no other row has it. */
static void search_for(const struct directory *directory, const char *user, user_row_cb cb,
                       void *arg)
{
	char folded[USER_NAME_MAX];
	json_t *known = json_pack("{s:n, s:n}", user, user_name_fold(user, folded, sizeof folded));

	scan_tables(directory, INT64_MIN,
	            (struct scan){.known = known, .adds_names = true, .cb = cb, .arg = arg});
}

/* --- Removals -------------------------------------------------------------------------------- */

struct removal_search {
	const json_t *principal;
	char owner[HOME_OWNER_SIZE]; /* of its homes */
	int64_t latest_ms;
};

static void note_removal(struct removal_search *search, const struct table_row *row)
{
	json_auto_t *created_ms = read_member(row, "created_ms");

	search->latest_ms = MAX(search->latest_ms, json_integer_value(created_ms));
}

static void check_block(void *arg, const struct table_row *row)
{
	struct removal_search *search = arg;
	json_auto_t *principals = block_removed_principals(row);

	for (size_t i = 0; i < json_array_size(principals); i++) {
		if (json_equal(json_array_get(principals, i), search->principal))
			note_removal(search, row);
	}
}

static void check_lifted_block(void *arg, const struct table_row *row)
{
	struct removal_search *search = arg;
	const size_t len = strlen(search->owner);

	if (row->key.len >= len && memcmp(row->key.at, search->owner, len) == 0)
		note_removal(search, row);
}

int64_t directory_find_removal(const struct directory *directory, const json_t *principals)
{
	struct removal_search search = {0};

	for (size_t i = 0; i < json_array_size(principals); i++) {
		search.principal = json_array_get(principals, i);
		upstream_home_owner(json_string_value(search.principal), search.owner);
		visit_table(&directory->rows[USER_BLOCKS], INT64_MIN, check_block, &search);
		visit_table(&directory->removals, INT64_MIN, check_lifted_block, &search);
	}
	return search.latest_ms;
}

/* --- Names ----------------------------------------------------------------------------------- */

static void collect_jwt_principal(json_t *account, const struct table_row *row)
{
	json_t *principal = read_member(row, "jwt_principal");

	if (principal != NULL)
		(void)json_object_update_missing_new(
		    account, json_pack("{s:o, s:o*}", "jwt_principal", principal, "used_ms",
		                       read_member(row, "used_ms")));
}

static void collect_principals(void *arg, enum user_table_id id, const struct table_row *row,
                               const char *user)
{
	if (json_object_get(arg, user) == NULL)
		(void)json_object_set_new(arg, user, json_object());
	if (id == USER_ACCOUNTS || id == USER_BLOCKS)
		(void)json_object_update_missing_new(
		    json_object_get(arg, user),
		    json_pack("{s:o*, s:o*}", "principal", read_member(row, "principal"), "aliases",
		              read_member(row, "aliases")));
	if (id == USER_LAST_USE || id == USER_BLOCKS)
		collect_jwt_principal(json_object_get(arg, user), row);
}

/* A provider can rename a user, whose files go with the removal of the current name only. That is
 * the name with which they sign in, or else the one that was used last. */
static void drop_jwt_principal_if_renamed(json_t *account, json_t *names, json_t *everyone)
{
	json_t *principal = json_object_get(account, "jwt_principal");
	json_auto_t *holder = json_pack("{s:O*}", "principal", principal);
	const char *name;
	json_t *other;

	json_object_foreach (everyone, name, other) {
		const bool is_used_later =
		    json_equal(principal, json_object_get(other, "jwt_principal")) == 1 &&
		    json_get_int(other, "used_ms") >= json_get_int(account, "used_ms");

		if (json_object_get(names, name) == NULL &&
		    (is_used_later || accounts_are_linked(other, holder))) {
			(void)json_object_del(account, "jwt_principal");
			return;
		}
	}
}

static bool belongs_to(json_t *names, const char *candidate, const json_t *account)
{
	const char *name;
	json_t *other;

	json_object_foreach (names, name, other) {
		if (user_names_equal(name, candidate) || accounts_are_linked(account, other))
			return true;
	}
	return false;
}

json_t *directory_find_names(const struct directory *directory, const char *user)
{
	json_auto_t *everyone = json_object();
	json_t *names = json_object();
	const char *name;
	json_t *account;

	search_for(directory, user, collect_principals, everyone);
	for (size_t before = SIZE_MAX; before != json_object_size(names);) {
		before = json_object_size(names);
		json_object_foreach (everyone, name, account) {
			if (user_names_equal(name, user) || belongs_to(names, name, account))
				(void)json_object_set(names, name, account);
		}
	}
	json_object_foreach (names, name, account)
		drop_jwt_principal_if_renamed(account, names, everyone);
	return names;
}

struct block_search {
	const char *user;
	bool is_found;
};

static void match_block(void *arg, const struct table_row *row)
{
	struct block_search *search = arg;
	char user[USER_NAME_MAX];

	(void)snprintf(user, sizeof user, "%.*s", (int)row->key.len, row->key.at);
	if (user_names_equal(user, search->user))
		search->is_found = true;
}

bool directory_is_blocked(const struct store *store, const char *user)
{
	struct block_search search = {.user = user};

	table_foreach(store, &blocked_users_table, INT64_MIN, match_block, &search);
	return search.is_found;
}

struct spelling {
	const char *given;
	char *best;
	int rank;
};

static void rank_spelling(void *arg, enum user_table_id id, const struct table_row *row,
                          const char *user)
{
	struct spelling *spelling = arg;
	const int rank = (id == USER_SECRETS || id == USER_GRANTS ? 3 : 1) +
	                 (strcmp(user, spelling->given) == 0);

	(void)row;
	if (id != USER_BLOCKS && rank > spelling->rank && user_names_equal(user, spelling->given)) {
		spelling->rank = rank;
		(void)snprintf(spelling->best, USER_NAME_MAX, "%s", user);
	}
}

void directory_find_spelling(const struct directory *directory, const char *user,
                             char ret[USER_NAME_MAX])
{
	if (user_name_fold(user, ret, USER_NAME_MAX) == ret)
		search_for(directory, user, rank_spelling, &(struct spelling){user, ret, 0});
	else
		(void)snprintf(ret, USER_NAME_MAX, "%s", user);
}

/* --- Describing ------------------------------------------------------------------------------ */

void directory_add_groups(json_t *groups, const json_t *more)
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

bool directory_key_is_suspended(const struct table_row *row)
{
	json_auto_t *hash = read_member(row, "sha256");

	return api_key_is_suspended(json_string_value(hash));
}

static json_t *describe_key(const struct table_row *row, const char *user)
{
	return json_pack("{s:s%, s:s, s:o*, s:o*, s:o*, s:o*, s:o*}", "id", row->key.at,
	                 row->key.len, "user", user, "groups", read_member(row, "groups"), "scopes",
	                 read_member(row, "scopes"), "created_ms", read_member(row, "created_ms"),
	                 "expires_ms", read_member(row, "expires_ms"), "suspended",
	                 directory_key_is_suspended(row) ? json_true() : NULL);
}

static json_t *describe_row(enum user_table_id id, const struct table_row *row, const char *user)
{
	const size_t skip =
	    GRANT_DIGEST_SIZE + (id == USER_REVOCATIONS ? REVOCATION_SUFFIX_LEN : 0);
	struct grant_row grant = {0};

	if (id == USER_KEYS)
		return describe_key(row, user);
	if (id == USER_LOGINS)
		return login_describe(row, user);
	if (id == USER_SECRETS)
		return json_pack("{s:o*, s:o*}", "upstream", read_member(row, "upstream"),
		                 "created_ms", read_member(row, "updated_ms"));
	if (id < USER_GRANTS || row->key.len < skip)
		return json_object();
	(void)grant_row_decode(row->value, &grant);
	return json_pack("{s:s%, s:s*, s:I}", "upstream", row->key.at + GRANT_DIGEST_SIZE,
	                 row->key.len - skip, "issuer", grant.issuer, "created_ms",
	                 (json_int_t)grant.created_ms);
}

/* Set "blocked" and "last_used_ms" according to a row. */
static void update_status(json_t *person, enum user_table_id id, const struct table_row *row)
{
	json_auto_t *used_ms = NULL;
	struct login login;

	if (id == USER_BLOCKS)
		(void)json_object_set_new(person, "blocked", json_true());
	else if (id == USER_LOGINS && login_decode(row->value, &login))
		used_ms = json_integer(login_refreshed_ms(&login));
	else if (user_tables[id].time_member != NULL)
		used_ms = read_member(row, user_tables[id].time_member);
	if (json_integer_value(used_ms) > json_get_int(person, "last_used_ms"))
		(void)json_object_set(person, "last_used_ms", used_ms);
}

/* Append item, which this takes ownership of, to an array that is created on first use. */
static void append_to(json_t *object, const char *member, json_t *item)
{
	if (json_object_get(object, member) == NULL)
		(void)json_object_set_new(object, member, json_array());
	(void)json_array_append_new(json_object_get(object, member), item);
}

/* The groups that the identity provider reported most recently. */
struct provider_groups {
	json_t *groups; /* owned, or NULL */
	int64_t updated_ms;
};

/* A sign-in stores the groups in the account, but a refresh stores them only in its login. */
static void keep_newest_groups(void *arg, enum user_table_id id, const struct table_row *row,
                               const char *user)
{
	struct provider_groups *newest = arg;
	json_auto_t *record = NULL;
	struct login login;
	int64_t updated_ms;

	(void)user;
	if (id == USER_ACCOUNTS) {
		record = identity_row_decode(row);
		updated_ms = json_get_int(record, "signed_in_ms");
	} else if (id == USER_LOGINS && login_decode(row->value, &login)) {
		record = json_loads(login.identity, 0, NULL);
		updated_ms = login_groups_updated_ms(&login);
		if (user_identity_decode(record).key_id != NULL)
			return;
	} else {
		return;
	}
	if (updated_ms < newest->updated_ms)
		return;
	json_decref(newest->groups);
	newest->groups = json_incref(json_object_get(record, "groups"));
	newest->updated_ms = updated_ms;
}

struct client_groups {
	json_t *accounts; /* the rows of USER_ACCOUNTS, which are visited first, by name */
	json_t *groups;
};

/* Add the groups that a client's calls get, as in auth_update_groups(). A client keeps them until
 * its own refresh or a sign-in, whatever the provider has told another client. */
static void add_client_groups(void *arg, enum user_table_id id, const struct table_row *row,
                              const char *user)
{
	const struct client_groups *found = arg;
	json_auto_t *identity = NULL;
	const json_t *account;
	struct login login;
	bool is_superseded;

	if (id == USER_ACCOUNTS)
		(void)json_object_set_new(found->accounts, user, identity_row_decode(row));
	if (id != USER_LOGINS || !login_decode(row->value, &login))
		return;
	identity = json_loads(login.identity, 0, NULL);
	if (user_identity_decode(identity).key_id != NULL)
		return;
	account = json_object_get(found->accounts, user);
	is_superseded = strcmp(json_get_str(account, "principal"), login.principal) == 0 &&
	                json_get_int(account, "signed_in_ms") > login_groups_updated_ms(&login);
	directory_add_groups(found->groups,
	                     json_object_get(is_superseded ? account : identity, "groups"));
}

static void add_to_description(void *arg, enum user_table_id id, const struct table_row *row,
                               const char *user)
{
	json_auto_t *item = describe_row(id, row, user);

	update_status(arg, id, row);
	directory_add_groups(json_object_get(arg, "groups"), json_object_get(item, "groups"));
	if (user_tables[id].section != NULL)
		append_to(arg, user_tables[id].section, json_incref(item));
}

json_t *directory_describe(const struct directory *directory, const char *user, int64_t now_ms)
{
	char folded[USER_NAME_MAX];
	json_auto_t *names = directory_find_names(directory, user);
	json_t *person = NULL;
	const char *name;
	json_t *unused;

	if (json_object_size(names) > 0) {
		struct provider_groups newest = {0};
		json_auto_t *accounts = json_object();

		person = json_pack("{s:s, s:b, s:[], s:[], s:[], s:[], s:[]}", "user",
		                   user_name_fold(user, folded, sizeof folded), "blocked", false,
		                   "groups", "keys", "clients", "connections", "secrets");
		directory_foreach(directory, names, now_ms, keep_newest_groups, &newest);
		directory_add_groups(json_object_get(person, "groups"), newest.groups);
		json_decref(newest.groups);
		directory_foreach(
		    directory, names, now_ms, add_client_groups,
		    &(struct client_groups){accounts, json_object_get(person, "groups")});
		directory_foreach(directory, names, now_ms, add_to_description, person);
	}
	json_object_foreach (names, name, unused) {
		if (!user_names_equal(name, user))
			append_to(person, "other_names", json_string(name));
	}
	return person;
}

/* --- Expiring keys --------------------------------------------------------------------------- */

/* A key that has a successor counts as replaced after this long without use. Allows for weekly
 * jobs. */
#define REPLACED_AFTER_MS (8 * 86400000LL)

struct expiry_scan {
	int64_t now_ms;
	json_t *uses;       /* the times in key_uses_table, by key ID */
	json_t *candidates; /* the folded "user" and "created_ms" of those keys, unless expired */
	json_t *newest;     /* by folded name, when the newest key that is not about to expire was
	                       created */
	json_t *blocked;    /* its keys are folded names */
};

static int64_t read_time(const struct table_row *row, const char *name)
{
	json_auto_t *value = read_member(row, name);

	return json_integer_value(value);
}

static void collect_key_use(void *arg, const struct table_row *row)
{
	(void)json_object_setn_new(arg, (const char *)row->key.at, row->key.len,
	                           read_member(row, "used_ms"));
}

static void collect_blocked_user(void *arg, const struct table_row *row)
{
	char user[USER_NAME_MAX];
	char folded[USER_NAME_MAX];

	(void)snprintf(user, sizeof user, "%.*s", (int)row->key.len, row->key.at);
	(void)json_object_set_new(arg, user_name_fold(user, folded, sizeof folded), json_null());
}

static void classify_key(void *arg, const struct table_row *row)
{
	const struct expiry_scan *scan = arg;
	const char *id = (const char *)row->key.at;
	const int64_t expires_ms = read_time(row, "expires_ms");
	const json_int_t created_ms = read_time(row, "created_ms");
	json_auto_t *user = read_member(row, "user");
	char folded[USER_NAME_MAX];
	const char *name;

	if (!json_is_string(user))
		return;
	name = user_name_fold(json_string_value(user), folded, sizeof folded);
	if (expires_ms == 0 || expires_ms > scan->now_ms + API_KEY_NOTICE_MS) {
		if (created_ms > json_get_int(scan->newest, name))
			(void)json_object_set_new(scan->newest, name, json_integer(created_ms));
	} else if (expires_ms > scan->now_ms &&
	           json_integer_value(json_object_getn(scan->uses, id, row->key.len)) >=
	               api_key_warning_ms((struct validity){created_ms, expires_ms})) {
		(void)json_object_setn_new(
		    scan->candidates, id, row->key.len,
		    json_pack("{s:s, s:I}", "user", name, "created_ms", created_ms));
	}
}

static bool is_key_in_use(const struct expiry_scan *scan, const char *id, const json_t *key)
{
	const char *user = json_get_str(key, "user");
	const int64_t used_ms = json_get_int(scan->uses, id);
	const int64_t newest_ms = json_get_int(scan->newest, user);
	const bool has_successor = newest_ms > json_get_int(key, "created_ms");

	if (json_object_get(scan->blocked, user) != NULL)
		return false;
	if (!has_successor)
		return true;
	return used_ms >= newest_ms && used_ms > scan->now_ms - REPLACED_AFTER_MS;
}

json_t *directory_find_expiring_keys(const struct directory *directory, int64_t now_ms)
{
	json_auto_t *uses = json_object();
	json_auto_t *candidates = json_object();
	json_auto_t *newest = json_object();
	json_auto_t *blocked = json_object();
	struct expiry_scan scan = {now_ms, uses, candidates, newest, blocked};
	json_t *expiring = json_object();
	const char *id;
	json_t *key;

	visit_table(&directory->key_uses, now_ms, collect_key_use, uses);
	if (json_object_size(uses) == 0)
		return expiring;
	visit_table(&directory->rows[USER_KEYS], now_ms, classify_key, &scan);
	visit_table(&directory->rows[USER_BLOCKS], now_ms, collect_blocked_user, blocked);
	json_object_foreach (candidates, id, key) {
		if (is_key_in_use(&scan, id, key))
			(void)json_object_set_new(expiring, id, json_null());
	}
	return expiring;
}

/* --- Listing --------------------------------------------------------------------------------- */

struct listing {
	json_t *users; /* by folded name */
	json_t *keys;  /* an array, or NULL if they are not wanted */
};

static void add_to_listing(void *arg, enum user_table_id id, const struct table_row *row,
                           const char *user)
{
	const struct listing *listing = arg;
	char folded[USER_NAME_MAX];
	const char *name = user_name_fold(user, folded, sizeof folded);
	json_t *person;
	json_t *section;

	if (json_object_get(listing->users, name) == NULL)
		(void)json_object_set_new(listing->users, name,
		                          json_pack("{s:s, s:b, s:[], s:i, s:i, s:i, s:i, s:n}",
		                                    "user", name, "blocked", false, "keys",
		                                    "clients", 0, "connections", 0, "secrets", 0,
		                                    "revocations", 0, "last_used_ms"));
	person = json_object_get(listing->users, name);
	section = json_object_get(person, user_tables[id].section);
	update_status(person, id, row);
	if (id != USER_KEYS)
		(void)json_integer_set(section, json_integer_value(section) + 1);
	else if (listing->keys == NULL)
		(void)json_array_append_new(section,
		                            json_stringn((const char *)row->key.at, row->key.len));
	else
		(void)json_array_append_new(listing->keys, describe_row(id, row, name));
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

json_t *directory_list_users(const struct directory *directory, int64_t now_ms)
{
	struct listing listing = {json_object(), NULL};
	json_t *sorted = NULL;
	const char **names;
	json_t *unused;
	size_t n = 0;

	directory_foreach(directory, NULL, now_ms, add_to_listing, &listing);
	names = (const char **)calloc(json_object_size(listing.users) + 1, sizeof *names);
	if (names != NULL) {
		const char *name;

		json_object_foreach (listing.users, name, unused)
			names[n++] = name;
		qsort((void *)names, n, sizeof *names, compare_names);
		sorted = json_array();
	}
	for (size_t i = 0; i < n; i++)
		(void)json_array_append(sorted, json_object_get(listing.users, names[i]));
	free((void *)names);
	json_decref(listing.users);
	return sorted;
}

json_t *directory_list_keys(const struct directory *directory, int64_t now_ms)
{
	struct listing listing = {json_object(), json_array()};
	json_auto_t *expiring = directory_find_expiring_keys(directory, now_ms);
	json_t *key;
	size_t i;

	directory_foreach(directory, NULL, now_ms, add_to_listing, &listing);
	json_array_foreach (listing.keys, i, key) {
		const json_t *person = json_object_get(listing.users, json_get_str(key, "user"));

		(void)json_object_set(key, "blocked", json_object_get(person, "blocked"));
		if (json_object_get(expiring, json_get_str(key, "id")) != NULL)
			(void)json_object_set_new(key, "expiring", json_true());
	}
	json_decref(listing.users);
	return listing.keys;
}
