/* Requests that wait to be authenticated, and revocation of open requests. See auth.h. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/authorization_server/login.h"
#include "auth/identity/tables.h"
#include "gateway/auth/auth.h"
#include "gateway/auth/last_use.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/user_name.h"
#include "replication/store/store.h"

enum {
	RECHECK_INTERVAL_MS = 1000,
	EXPIRY_HORIZON_MS = 300000, /* see auth_state.expiring */
	/* How long streams stay open on a node that has no quorum. Outlasts an election. */
	UNVERIFIABLE_AFTER_US = 3000000,
	REVOKED_KEYS_MAX = 10000, /* that are remembered */
};

struct auth_state {
	struct gateway *gateway;
	struct table_mirror keys;
	struct table_mirror blocks;
	struct table_mirror logins;
	struct table_mirror provider_users;
	struct table_mirror last_uses;
	struct table_mirror last_key_uses;
	struct table_mirror restored;
	json_t *keys_by_user;          /* see index_row() */
	json_t *logins_by_user;        /* likewise */
	json_t *blocks_by_user;        /* likewise */
	json_t *accounts_by_user;      /* likewise, for provider_users */
	json_t *accounts_by_principal; /* the same rows, by their owner */
	json_t *blocked_accounts;      /* see find_blocked_accounts(); NULL if it is out of date */
	bool must_recheck;             /* the update in progress may end an open request */
	json_t *issued;      /* the records of all keys that `keys` has held, as strings by ID */
	bool blocks_changed; /* see auth_take_block_change() */
	/* Authenticated requests that have an identity. Those in `expiring` expire before
	 * horizon_ms, so that frequent expirations do not cause checks of all the others. */
	struct queue open;
	struct queue expiring;
	int64_t horizon_ms;
	int64_t open_expires_ms;     /* no request in `open` expires earlier */
	int64_t recheck_ms;          /* Unix time at which one of them may have lapsed */
	int64_t serving_us;          /* when the node last accepted requests */
	struct replica_request read; /* confirms the tables for the requests in `confirming` */
	struct queue confirming;
	struct queue next_read; /* requests that arrived after that read began */
	struct last_use uses;
	struct last_use key_uses;
};

void auth_init(struct authentication *a, struct gateway *gw, uint64_t connection,
               auth_lapse_cb on_lapse)
{
	*a = (struct authentication){.gateway = gw, .connection = connection, .on_lapse = on_lapse};
	a->caller.principal = a->principal;
	queue_init(&a->link);
}

static json_t *find_rows(const json_t *index, const char *user)
{
	char folded[USER_NAME_MAX];

	return json_object_get(index, user_name_fold(user, folded, sizeof folded));
}

/* Secrets are sealed for one spelling of an address, and a stored one is not always in
 * lowercase. A user therefore keeps that of their account, or else that of their API keys. */
static const char *find_spelling(const struct auth_state *s, const char *user,
                                 char buffer[USER_NAME_MAX])
{
	const char *best = user_name_fold(user, buffer, USER_NAME_MAX);
	json_t *rows = json_object_get(s->accounts_by_user, best);
	const char *found = NULL;
	const char *key;
	json_t *name;

	if (rows == NULL)
		rows = json_object_get(s->keys_by_user, best);
	json_object_foreach (rows, key, name) {
		if (strcmp(json_string_value(name), user) == 0)
			return user;
		if (found == NULL ||
		    strcmp(json_string_value(name), found) < 0) /* as on every node */
			found = json_string_value(name);
	}
	return found != NULL ? found : best;
}

void auth_set_user(struct authentication *a, const char *principal, json_t *identity)
{
	char buffer[USER_NAME_MAX];
	struct user_identity respelled;
	json_t *encoded;

	(void)snprintf(a->principal, sizeof a->principal, "%s", principal);
	a->caller = caller_of(a->principal, json_incref(identity));
	respelled = a->caller.identity;
	if (respelled.user == NULL || !user_name_is_address(respelled.user))
		return;
	respelled.user = find_spelling(a->gateway->auth, respelled.user, buffer);
	encoded = strcmp(respelled.user, a->caller.identity.user) == 0
	              ? NULL
	              : user_identity_encode(&respelled);
	if (encoded != NULL) {
		json_decref(a->caller.encoded);
		a->caller = caller_of(a->principal, encoded);
	}
}

static bool is_from_jwt(const struct user_identity *identity)
{
	return identity->key_id == NULL && identity->login_id == NULL && identity->expires_ms != 0;
}

bool auth_is_program(const struct gateway *gw, const struct user_identity *identity)
{
	return gw->config.jwt_use != JWT_FOR_EVERYONE && is_from_jwt(identity);
}

const struct table_mirror *auth_last_uses(const struct gateway *gw)
{
	return &gw->auth->last_uses;
}

/* The account page shows every key's last use. To earlier releases, a row means that a key is used
 * while it is about to expire. */
static bool must_note_key_use(struct gateway *gw, const struct user_identity *identity)
{
	const struct known_key *key = NULL;

	if (identity->key_id == NULL)
		return false;
	if (gw->config.account_url != NULL &&
	    frontend_state_version(gw->frontend) >= STATE_VERSION_0_12)
		return true;
	if (identity->expires_ms == 0)
		return false;
	if (auth_find_key(gw, identity->key_id, &key) != ST_OK || key == NULL)
		return false;
	return frontend_agreed_wall_ms(gw->frontend) >= key->warning_ms;
}

void auth_note_use(const struct authentication *a)
{
	const struct user_identity *identity = &a->caller.identity;
	struct auth_state *s = a->gateway->auth;

	last_use_note(&s->uses, identity->user, is_from_jwt(identity) ? &a->caller : NULL);
	if (must_note_key_use(a->gateway, identity))
		last_use_note(&s->key_uses, identity->key_id, NULL);
}

void auth_inherit(struct authentication *a, const struct authentication *parent)
{
	auth_set_user(a, parent->principal, parent->caller.encoded);
	a->cluster_wait.spent_us = parent->cluster_wait.spent_us;
	a->confirmed = parent->confirmed;
	if (caller_is_user(&a->caller))
		auth_monitor(a);
}

void auth_release(struct authentication *a)
{
	queue_remove(&a->link);
	json_decref(a->caller.encoded);
	a->caller = caller_of(a->principal, NULL);
}

/* --- Waiting --------------------------------------------------------------------------------- */

enum auth_result auth_wait(struct authentication *a, struct queue *queue)
{
	queue_push(queue, &a->link);
	frontend_defer_admission(a->gateway->frontend, a->connection);
	return AUTH_PENDING;
}

enum auth_result auth_wait_for_cluster(struct authentication *a, struct queue *queue)
{
	cluster_wait_begin(&a->cluster_wait, frontend_now_us(a->gateway->frontend));
	return auth_wait(a, queue);
}

static void resume(struct authentication *a)
{
	cluster_wait_end(&a->cluster_wait, frontend_now_us(a->gateway->frontend));
	queue_remove(&a->link);
	frontend_resume_admission(a->gateway->frontend, a->connection);
}

void auth_resume_all(struct queue *queue)
{
	struct authentication *a;

	while ((a = QUEUE_FIRST(struct authentication, queue, link)) != NULL)
		resume(a);
}

/* The reply needs no rows, because any change of a mirrored table precedes it. */
static void start_table_read(struct gateway *gw)
{
	if (gw->auth->read.id != 0 || queue_empty(&gw->auth->next_read))
		return;
	queue_move_all(&gw->auth->next_read, &gw->auth->confirming);
	frontend_confirm(gw->frontend, &gw->auth->read);
}

static void on_table_read(struct replica_request *read, const struct ipc_reply *reply)
{
	struct gateway *gw = CONTAINER_OF(read, struct auth_state, read)->gateway;

	QUEUE_EACH (struct authentication, a, &gw->auth->confirming, link) {
		a->confirmed = reply->outcome != IPC_REJECTED;
		a->read_error = reply->st;
	}
	auth_resume_all(&gw->auth->confirming);
	start_table_read(gw);
}

enum auth_result auth_wait_for_table(struct authentication *a)
{
	if (a->read_error != ST_OK) {
		a->reason = status_text(a->read_error);
		return AUTH_UNAVAILABLE;
	}
	(void)auth_wait_for_cluster(a, &a->gateway->auth->next_read);
	start_table_read(a->gateway);
	return AUTH_PENDING;
}

/* A request first waits for the read in progress to end, so the timeout of its own read comes too
 * late. */
void auth_expire_waits(struct queue *queue, int64_t now_us)
{
	QUEUE_EACH (struct authentication, a, queue, link) {
		if (!cluster_wait_is_overdue(&a->cluster_wait, now_us,
		                             a->gateway->config.request_timeout_ms))
			continue;
		a->read_error = ST_NO_LEADER;
		resume(a);
	}
}

/* --- Revocation ------------------------------------------------------------------------------ */

const json_t *auth_find_provider_user(const struct gateway *gw, const char *user)
{
	struct table_mirror *users = &gw->auth->provider_users;

	return table_mirror_decoded(
	    users, table_mirror_find(users, user, frontend_agreed_wall_ms(gw->frontend)));
}

bool auth_is_former_name(const struct gateway *gw, const json_t *account)
{
	struct table_mirror *users = &gw->auth->provider_users;

	for (size_t i = 0; i < users->n_rows; i++) {
		const json_t *other = table_mirror_decoded(users, &users->rows[i]);

		if (accounts_are_linked(account, other) &&
		    json_get_int(other, "signed_in_ms") > json_get_int(account, "signed_in_ms"))
			return true;
	}
	return false;
}

/* Stored secrets go by name, so a token from another issuer or for another subject must not carry
 * the name of a user who has signed in. An API key may: an operator has chosen its name. */
static bool is_name_taken(const struct authentication *a)
{
	const struct gateway *gw = a->gateway;
	const char *user = a->caller.identity.user;
	const char *owner;

	if (a->caller.identity.key_id != NULL || gw->config.oauth_shares_names ||
	    find_rows(gw->auth->accounts_by_user, user) == NULL)
		return false;
	owner = json_opt_str(auth_find_provider_user(gw, user), "principal");
	return owner == NULL || strcmp(owner, a->caller.principal) != 0;
}

/* A key holder may have stored secrets before there was a provider, so a JWT gets their name only
 * once an account has proved its right to it by signing in. */
static bool is_name_of_key_holder(const struct authentication *a)
{
	const struct user_identity *caller = &a->caller.identity;

	return is_from_jwt(caller) && a->gateway->config.account_url != NULL &&
	       find_rows(a->gateway->auth->keys_by_user, caller->user) != NULL &&
	       auth_find_provider_user(a->gateway, caller->user) == NULL;
}

/* Return why a program's JWT could be mistaken for someone else, or NULL. A provider may let a
 * client's ID equal a person's name or subject (RFC 9068, 5). The name would give the program that
 * person's rules and secrets, and the subject their sessions and instances. */
static const char *find_program_conflict(const struct authentication *a)
{
	const struct gateway *gw = a->gateway;
	const char *name = a->caller.identity.user;
	const char *ignored;

	if (gw->config.jwt_use != JWT_FOR_PROGRAMS || !is_from_jwt(&a->caller.identity))
		return NULL;
	if (find_rows(gw->auth->accounts_by_user, name) != NULL ||
	    find_rows(gw->auth->accounts_by_principal, a->caller.principal) != NULL)
		return "the token has the name or subject of a person: people must sign in, and a "
		       "program needs a client of its own at the provider";
	if (gw->config.admit(gw, &(struct user_identity){.user = name}, name, &ignored) == ST_OK)
		return "the token has a name that signIn or oidc_allow reserves for a person: "
		       "rename the program, or take it out of the groups that may sign in";
	if (find_rows(gw->auth->keys_by_user, name) != NULL)
		return "the token has the name of an API key's holder: revoke those keys, or "
		       "rename the program";
	return NULL;
}

static void add_principal(json_t *set, const json_t *principal)
{
	if (json_is_string(principal))
		(void)json_object_set_new_nocheck(set, json_string_value(principal), json_true());
}

/* record is an account, a block or NULL. */
static void add_principals(json_t *set, const json_t *record)
{
	const json_t *aliases = json_object_get(record, "aliases");

	add_principal(set, json_object_get(record, "principal"));
	for (size_t i = 0; i < json_array_size(aliases); i++)
		add_principal(set, json_array_get(aliases, i));
}

/* Return a new object whose keys are the blocked principals. A removal deletes the account, so its
 * block must cover every principal that index_principals() has kept from passing as a program. */
static json_t *find_blocked_accounts(const struct gateway *gw)
{
	struct table_mirror *blocks = &gw->auth->blocks;
	json_t *accounts = json_object();

	for (size_t i = 0; i < blocks->n_rows; i++) {
		const struct table_row *row = &blocks->rows[i];
		char name[USER_NAME_MAX];
		char buffer[USER_NAME_MAX];

		(void)snprintf(name, sizeof name, "%.*s", (int)row->key.len, row->key.at);
		add_principals(accounts,
		               auth_find_provider_user(gw, find_spelling(gw->auth, name, buffer)));
		add_principals(accounts, table_mirror_decoded(blocks, row));
	}
	return accounts;
}

/* An account at the provider is blocked under any name that it has had. */
static bool is_blocked(const struct gateway *gw, const char *principal, const char *user)
{
	struct auth_state *s = gw->auth;

	if (s->blocks.n_rows == 0)
		return false;
	if (s->blocked_accounts == NULL)
		s->blocked_accounts = find_blocked_accounts(gw);
	return find_rows(s->blocks_by_user, user) != NULL ||
	       json_object_get(s->blocked_accounts, principal) != NULL;
}

/* A login is kept while its user may not sign in, so that reverting a mistake restores it. */
static enum auth_lapse check_admission(struct authentication *a)
{
	const struct user_identity *caller = &a->caller.identity;
	const struct gateway *gw = a->gateway;
	const json_t *email;
	enum status st;

	if (gw->config.admit == NULL || caller->login_id == NULL || caller->key_id != NULL)
		return LAPSE_NONE;
	email = json_object_get(auth_find_provider_user(gw, caller->user), "email");
	st = gw->config.admit(gw, caller, json_string_value(email), &a->reason);
	if (st == ST_OK)
		return LAPSE_NONE;
	return st == ST_REFUSED ? LAPSE_REVOKED : LAPSE_UNVERIFIABLE;
}

/* This also covers the logins and browser sessions that were made with the key. */
static bool has_suspended_key(const struct authentication *a)
{
	const char *id = a->caller.identity.key_id;
	const struct known_key *key = NULL;

	if (id == NULL || auth_find_key(a->gateway, id, &key) != ST_OK || key == NULL)
		return false;
	return api_key_is_suspended(key->hash);
}

/* The row is in the cluster's first snapshot, so the mirror can lack it only while the node has no
 * data. An MCP request then waits for the digest key, and is checked again. */
bool auth_is_closed(const struct gateway *gw)
{
	return gw->auth->restored.n_rows > 0 || gw->auth->restored.lost;
}

enum auth_result auth_reject_closed(struct authentication *a)
{
	if (!a->confirmed && auth_wait_for_table(a) == AUTH_PENDING)
		return AUTH_PENDING; /* it may have just been opened on another node */
	a->reason = AUTH_CLOSED;
	return AUTH_UNAVAILABLE;
}

/* Return why this node cannot tell whether a user's credential is still valid, or NULL. */
static const char *find_obstacle(const struct authentication *a)
{
	const struct auth_state *s = a->gateway->auth;
	const struct user_identity *caller = &a->caller.identity;
	const bool needs_lost_logins = caller->login_id != NULL && s->logins.lost;

	if (s->keys.lost || s->blocks.lost || s->provider_users.lost || needs_lost_logins)
		return status_text(ST_NOMEM);
	if (auth_is_closed(a->gateway))
		return AUTH_CLOSED;
	if (caller->expires_ms != 0 && !frontend_clocks_agree(a->gateway->frontend))
		return "the members have not agreed on the time yet; if this persists, check their "
		       "clocks";
	return NULL;
}

enum auth_lapse auth_find_lapse(struct authentication *a)
{
	const struct auth_state *s = a->gateway->auth;
	const struct user_identity caller = a->caller.identity;
	const int64_t now_ms = frontend_agreed_wall_ms(a->gateway->frontend);
	const char *obstacle = find_obstacle(a);
	const char *conflict;
	enum auth_lapse lapse;

	if (obstacle != NULL) {
		a->reason = obstacle;
		return LAPSE_UNVERIFIABLE;
	}
	if (caller.key_id != NULL && table_mirror_find(&s->keys, caller.key_id, now_ms) == NULL) {
		a->reason = "the API key has been revoked";
		return LAPSE_REVOKED;
	}
	if (has_suspended_key(a)) {
		a->reason = API_KEY_SUSPENDED_REASON;
		return LAPSE_REVOKED;
	}
	if (caller.login_id != NULL &&
	    table_mirror_find(&s->logins, caller.login_id, now_ms) == NULL) {
		a->reason = "the login has been revoked or has ended";
		return LAPSE_REVOKED;
	}
	conflict = find_program_conflict(a);
	if (conflict != NULL) {
		a->reason = conflict;
		return LAPSE_REVOKED;
	}
	if (is_name_taken(a)) {
		a->reason = AUTH_NAME_TAKEN;
		return LAPSE_REVOKED;
	}
	if (is_name_of_key_holder(a)) {
		a->reason = "this name belongs to an API key's holder: if that is you, sign "
		            "in on the account page first";
		return LAPSE_REVOKED;
	}
	if (is_blocked(a->gateway, a->caller.principal, caller.user)) {
		a->reason = AUTH_USER_BLOCKED;
		return LAPSE_BLOCKED;
	}
	lapse = check_admission(a);
	if (lapse == LAPSE_NONE && caller.expires_ms != 0 && caller.expires_ms <= now_ms) {
		a->reason = caller.key_id != NULL && caller.login_id == NULL
		                ? "the API key has expired"
		                : "the token has expired";
		return LAPSE_EXPIRED;
	}
	return lapse;
}

void auth_monitor(struct authentication *a)
{
	struct auth_state *s = a->gateway->auth;
	const int64_t expires_ms = a->caller.identity.expires_ms;
	const bool is_expiring = expires_ms != 0 && expires_ms < s->horizon_ms;

	queue_push(is_expiring ? &s->expiring : &s->open, &a->link);
	if (expires_ms != 0 && !is_expiring && expires_ms < s->open_expires_ms)
		s->open_expires_ms = expires_ms;
	if (expires_ms != 0 && expires_ms < s->recheck_ms)
		s->recheck_ms = expires_ms;
}

static bool is_unverifiable(const struct gateway *gw)
{
	return frontend_now_us(gw->frontend) - gw->auth->serving_us >= UNVERIFIABLE_AFTER_US &&
	       !frontend_is_serving(gw->frontend);
}

/* Ending one request may end others, so the list is consumed rather than traversed. */
static void recheck_expiring_requests(struct gateway *gw)
{
	const int64_t earliest_ms = frontend_agreed_wall_ms(gw->frontend) + RECHECK_INTERVAL_MS;
	const bool unverifiable = is_unverifiable(gw);
	struct auth_state *s = gw->auth;
	struct queue unchecked;
	struct authentication *a;

	queue_init(&unchecked);
	queue_move_all(&s->expiring, &unchecked);
	s->recheck_ms = s->open_expires_ms;
	while ((a = QUEUE_FIRST(struct authentication, &unchecked, link)) != NULL) {
		enum auth_lapse lapse = auth_find_lapse(a);

		queue_remove(&a->link);
		auth_monitor(a);
		if (unverifiable && (lapse == LAPSE_NONE || lapse == LAPSE_EXPIRED)) {
			a->reason = "this node cannot reach a quorum";
			lapse = LAPSE_UNVERIFIABLE;
		}
		if (lapse != LAPSE_NONE)
			a->on_lapse(a, lapse);
	}
	if (s->recheck_ms < earliest_ms)
		s->recheck_ms = earliest_ms;
}

static void recheck_open_requests(struct gateway *gw)
{
	gw->auth->horizon_ms = frontend_agreed_wall_ms(gw->frontend) + EXPIRY_HORIZON_MS;
	gw->auth->open_expires_ms = INT64_MAX;
	queue_move_all(&gw->auth->open, &gw->auth->expiring);
	recheck_expiring_requests(gw);
}

/* --- Mirrors --------------------------------------------------------------------------------- */

static void free_key(void *decoded)
{
	struct known_key *key = decoded;

	json_decref(key->identity);
	free(key);
}

static void *decode_key(const struct table_row *row)
{
	json_auto_t *record = json_parse(row->value);
	struct known_key *key = xmalloc(sizeof *key);

	key->created_ms = json_get_int(record, "created_ms");
	key->warning_ms = api_key_warning_ms(
	    (struct validity){key->created_ms, json_get_int(record, "expires_ms")});
	key->identity = api_key_record_parse(row->value, key->hash);
	if (key->identity != NULL)
		return key;
	free(key);
	return NULL;
}

enum status auth_find_key(struct gateway *gw, const char *id, const struct known_key **ret)
{
	struct table_mirror *keys = &gw->auth->keys;

	if (keys->lost)
		return ST_NOMEM;
	*ret = table_mirror_decoded(
	    keys, table_mirror_find(keys, id, frontend_agreed_wall_ms(gw->frontend)));
	return ST_OK;
}

static json_t *describe_key(struct gateway *gw, const char *id, const struct known_key *key)
{
	const struct table_row *row =
	    table_mirror_find(&gw->auth->last_key_uses, id, frontend_agreed_wall_ms(gw->frontend));
	json_auto_t *use = row != NULL ? json_parse(row->value) : NULL;
	json_t *description = json_copy(key->identity);

	(void)json_object_set_new(description, "created_ms", json_integer(key->created_ms));
	(void)json_object_set_new(description, "used_ms",
	                          json_integer(json_get_int(use, "used_ms")));
	return description;
}

json_t *auth_list_keys(struct gateway *gw, const char *user)
{
	struct table_mirror *keys = &gw->auth->keys;
	json_t *list = json_array();
	const char *id;
	json_t *unused;

	json_object_foreach (find_rows(gw->auth->keys_by_user, user), id, unused) {
		const struct known_key *key =
		    table_mirror_decoded(keys, table_mirror_find(keys, id, 0));

		if (key != NULL)
			(void)json_array_append_new(list, describe_key(gw, id, key));
	}
	return list;
}

static void add_key_holder(json_t *set, struct bytes_view user)
{
	json_auto_t *principal = json_sprintf("user:%.*s", (int)user.len, (const char *)user.at);

	add_principal(set, principal);
}

json_t *auth_list_principals(struct gateway *gw)
{
	struct auth_state *s = gw->auth;
	json_t *set = json_pack("{s:b, s:b}", "token", true, MCP_PRINCIPAL_ANONYMOUS, true);

	for (size_t i = 0; i < s->keys.n_rows; i++) {
		const struct known_key *key = table_mirror_decoded(&s->keys, &s->keys.rows[i]);

		if (key != NULL)
			add_key_holder(set, text_view(user_identity_decode(key->identity).user));
	}
	for (size_t i = 0; i < s->provider_users.n_rows; i++)
		add_principals(
		    set, table_mirror_decoded(&s->provider_users, &s->provider_users.rows[i]));
	for (size_t i = 0; i < s->last_uses.n_rows; i++) {
		json_auto_t *use = json_parse(s->last_uses.rows[i].value);

		add_key_holder(set, s->last_uses.rows[i].key);
		add_principal(set, json_object_get(use, "jwt_principal"));
	}
	return set;
}

bool auth_was_issued(const struct gateway *gw, struct http_text key, const char *id)
{
	const json_t *record = json_object_get(gw->auth->issued, id);
	char hash[API_KEY_HASH_SIZE];
	json_auto_t *identity = NULL;

	if (record == NULL)
		return false;
	identity =
	    api_key_record_parse((struct bytes_view){(const uint8_t *)json_string_value(record),
	                                             json_string_length(record)},
	                         hash);
	if (identity == NULL)
		return false;
	return api_key_matches(key.at, key.len, hash);
}

/* An index maps the folded name of each user who has rows in a table to an object, which maps their
 * keys to the name as it is spelled there. */
static void index_row(json_t *index, const char *user, const struct table_row *row, bool add)
{
	char folded[USER_NAME_MAX];
	const char *name = user_name_fold(user, folded, sizeof folded);
	json_t *ids = json_object_get(index, name);

	if (!add) {
		(void)json_object_deln(ids, (const char *)row->key.at, row->key.len);
		if (json_object_size(ids) == 0)
			(void)json_object_del(index, name);
		return;
	}
	if (ids == NULL)
		(void)json_object_set_new_nocheck(index, name, json_object());
	(void)json_object_setn_new_nocheck(json_object_get(index, name), (const char *)row->key.at,
	                                   row->key.len, json_string_nocheck(user));
}

/* For tables whose key is the user's name. */
static void index_name(json_t *index, const struct table_row *old, const struct table_row *row)
{
	const struct table_row *either = row != NULL ? row : old;
	char name[USER_NAME_MAX];

	assert(either != NULL);
	(void)snprintf(name, sizeof name, "%.*s", (int)either->key.len, either->key.at);
	index_row(index, name, either, row != NULL);
}

static void index_key(struct auth_state *s, const struct table_row *row, bool add)
{
	char hash[API_KEY_HASH_SIZE];
	json_auto_t *identity = row == NULL ? NULL : api_key_record_parse(row->value, hash);

	if (identity != NULL)
		index_row(s->keys_by_user, user_identity_decode(identity).user, row, add);
}

/* A key is remembered again when it is revoked, in case it has been forgotten. */
static void remember_key(struct auth_state *s, const struct table_row *row)
{
	if (json_object_size(s->issued) > api_keys_table.rows_max + REVOKED_KEYS_MAX)
		(void)json_object_clear(s->issued);
	(void)json_object_setn_new(s->issued, (const char *)row->key.at, row->key.len,
	                           json_stringn((const char *)row->value.at, row->value.len));
}

static bool on_key_row(struct table_mirror *keys, const struct table_row *old,
                       const struct table_row *row)
{
	struct auth_state *s = CONTAINER_OF(keys, struct auth_state, keys);

	remember_key(s, row != NULL ? row : old);
	index_key(s, old, false);
	index_key(s, row, true);
	return true;
}

static void on_keys_changed(struct table_mirror *keys)
{
	recheck_open_requests(CONTAINER_OF(keys, struct auth_state, keys)->gateway);
}

bool auth_is_blocked(const struct gateway *gw, const char *principal, const char *user)
{
	const bool has_key = strncmp(principal, "user:", 5) == 0;

	return is_blocked(gw, principal, has_key ? principal + 5 : user);
}

bool auth_take_block_change(struct gateway *gw)
{
	const bool changed = gw->auth->blocks_changed;

	gw->auth->blocks_changed = false;
	return changed;
}

static void recheck_blocks(struct auth_state *s)
{
	json_decref(s->blocked_accounts);
	s->blocked_accounts = NULL;
	s->blocks_changed = true;
	recheck_open_requests(s->gateway);
}

static bool on_block_row(struct table_mirror *blocks, const struct table_row *old,
                         const struct table_row *row)
{
	struct auth_state *s = CONTAINER_OF(blocks, struct auth_state, blocks);

	if (row == NULL) /* a removal may have deleted the last use */
		(void)json_object_clear(s->uses.noted);
	index_name(s->blocks_by_user, old, row);
	return true;
}

static void on_blocks_changed(struct table_mirror *blocks)
{
	recheck_blocks(CONTAINER_OF(blocks, struct auth_state, blocks));
}

static void index_login(struct auth_state *s, const struct table_row *row, bool add)
{
	struct login login;

	if (row != NULL && login_decode(row->value, &login))
		index_row(s->logins_by_user, login.user, row, add);
}

/* A refresh ends no request, so it does not cost a check of everyone's. */
static bool on_login_row(struct table_mirror *logins, const struct table_row *old,
                         const struct table_row *row)
{
	struct auth_state *s = CONTAINER_OF(logins, struct auth_state, logins);

	s->must_recheck |= row == NULL;
	index_login(s, old, false);
	index_login(s, row, true);
	return true;
}

static void on_logins_changed(struct table_mirror *logins)
{
	struct auth_state *s = CONTAINER_OF(logins, struct auth_state, logins);

	if (s->must_recheck || logins->lost)
		recheck_open_requests(s->gateway);
	s->must_recheck = false;
}

const struct table_mirror *auth_logins(const struct gateway *gw)
{
	return &gw->auth->logins;
}

size_t auth_find_logins(const struct gateway *gw, const char *user, const struct table_row **ret,
                        size_t max)
{
	const char *id;
	json_t *name;
	size_t n = 0;

	json_object_foreach (find_rows(gw->auth->logins_by_user, user), id, name) {
		const struct table_row *row = table_mirror_find(&gw->auth->logins, id, INT64_MIN);

		if (row != NULL && n < max && strcmp(json_string_value(name), user) == 0)
			ret[n++] = row;
	}
	return n;
}

/* An alias is the same subject under another form of the issuer. */
static void index_principals(json_t *index, const json_t *account, const struct table_row *row,
                             bool add)
{
	const json_t *aliases = json_object_get(account, "aliases");

	index_row(index, json_get_str(account, "principal"), row, add);
	for (size_t i = 0; i < json_array_size(aliases); i++) {
		if (json_is_string(json_array_get(aliases, i)))
			index_row(index, json_string_value(json_array_get(aliases, i)), row, add);
	}
}

/* Only the owner of a name matters to open requests, and another sign-in does not change it. */
static bool on_provider_user_row(struct table_mirror *users, const struct table_row *old,
                                 const struct table_row *row)
{
	struct auth_state *s = CONTAINER_OF(users, struct auth_state, provider_users);
	json_auto_t *before = old == NULL ? NULL : identity_row_decode(old);
	json_auto_t *after = row == NULL ? NULL : identity_row_decode(row);

	if (!json_equal(json_object_get(before, "principal"), json_object_get(after, "principal")))
		s->must_recheck = true;
	index_name(s->accounts_by_user, old, row);
	if (old != NULL)
		index_principals(s->accounts_by_principal, before, old, false);
	if (row != NULL)
		index_principals(s->accounts_by_principal, after, row, true);
	return true;
}

static void on_provider_users_changed(struct table_mirror *users)
{
	struct auth_state *s = CONTAINER_OF(users, struct auth_state, provider_users);

	if (s->must_recheck || users->lost)
		recheck_blocks(s);
	s->must_recheck = false;
}

void auth_state_open(struct gateway *gw)
{
	struct auth_state *s = xcalloc(1, sizeof *s);

	gw->auth = s;
	s->gateway = gw;
	s->issued = json_object();
	s->keys_by_user = json_object();
	s->logins_by_user = json_object();
	s->blocks_by_user = json_object();
	s->accounts_by_user = json_object();
	s->accounts_by_principal = json_object();
	last_use_init(&s->uses, gw->frontend, &last_use_table);
	last_use_init(&s->key_uses, gw->frontend, &key_uses_table);
	queue_init(&s->open);
	queue_init(&s->expiring);
	queue_init(&s->confirming);
	queue_init(&s->next_read);
	s->recheck_ms = s->open_expires_ms = INT64_MAX;
	s->read.on_reply = on_table_read;
	s->keys = (struct table_mirror){.table = &api_keys_table,
	                                .on_row = on_key_row,
	                                .on_change = on_keys_changed,
	                                .decode = decode_key,
	                                .free_decoded = free_key};
	s->blocks = (struct table_mirror){.table = &blocked_users_table,
	                                  .on_row = on_block_row,
	                                  .on_change = on_blocks_changed,
	                                  .decode = identity_row_decode,
	                                  .free_decoded = identity_row_free};
	frontend_mirror_table(gw->frontend, &s->keys);
	frontend_mirror_table(gw->frontend, &s->blocks);
	s->logins = (struct table_mirror){
	    .table = &logins_table, .on_row = on_login_row, .on_change = on_logins_changed};
	s->provider_users = (struct table_mirror){.table = &provider_users_table,
	                                          .on_row = on_provider_user_row,
	                                          .on_change = on_provider_users_changed,
	                                          .decode = identity_row_decode,
	                                          .free_decoded = identity_row_free};
	s->last_uses.table = &last_use_table;
	frontend_mirror_table(gw->frontend, &s->last_uses);
	s->restored.table = &restored_table;
	frontend_mirror_table(gw->frontend, &s->restored);
	if (gw->config.account_url != NULL) {
		frontend_mirror_table(gw->frontend, &s->logins);
		frontend_mirror_table(gw->frontend, &s->provider_users);
		s->last_key_uses.table = &key_uses_table;
		frontend_mirror_table(gw->frontend, &s->last_key_uses);
	}
}

void auth_state_free(struct auth_state *s)
{
	if (s == NULL)
		return;
	table_mirror_close(&s->keys);
	table_mirror_close(&s->blocks);
	table_mirror_close(&s->logins);
	table_mirror_close(&s->provider_users);
	table_mirror_close(&s->last_uses);
	table_mirror_close(&s->last_key_uses);
	table_mirror_close(&s->restored);
	json_decref(s->issued);
	json_decref(s->keys_by_user);
	json_decref(s->logins_by_user);
	json_decref(s->blocks_by_user);
	json_decref(s->accounts_by_user);
	json_decref(s->accounts_by_principal);
	last_use_close(&s->uses);
	last_use_close(&s->key_uses);
	json_decref(s->blocked_accounts);
	free(s);
}

static void recheck_if_due(struct gateway *gw)
{
	const int64_t now_ms = frontend_agreed_wall_ms(gw->frontend);

	if (is_unverifiable(gw) ||
	    (now_ms >= gw->auth->recheck_ms && now_ms >= gw->auth->horizon_ms))
		recheck_open_requests(gw);
	else if (now_ms >= gw->auth->recheck_ms)
		recheck_expiring_requests(gw);
}

static void update_restored_alarm(struct gateway *gw)
{
	static const char detail[] =
	    "every MCP request and sign-in gets 503, because the backup lacks any later blocks and "
	    "rules. Repeat those, and then run `erlmcp-admin key reinstate`";

	frontend_set_alarm(gw->frontend, ALARM_RESTORED,
	                   gw->auth->restored.n_rows > 0 ? detail : NULL);
}

void auth_state_tick(struct gateway *gw)
{
	auth_expire_waits(&gw->auth->confirming, frontend_now_us(gw->frontend));
	auth_expire_waits(&gw->auth->next_read, frontend_now_us(gw->frontend));
	last_use_tick(&gw->auth->uses);
	last_use_tick(&gw->auth->key_uses);
	update_restored_alarm(gw);
	if (frontend_is_serving(gw->frontend))
		gw->auth->serving_us = frontend_now_us(gw->frontend);
	if (!queue_empty(&gw->auth->open) || !queue_empty(&gw->auth->expiring))
		recheck_if_due(gw);
}

void auth_schedule_recheck(struct gateway *gw)
{
	gw->auth->recheck_ms = gw->auth->horizon_ms = INT64_MIN;
}
