#include "node/feature/authorization_server/logins.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/tables.h"
#include "gateway/audit/audit.h"
#include "gateway/auth/auth.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/monitor.h"
#include "node/feature/sign_in/sign_in.h"

/* More than a user can have, even with logins in flight on every node. */
enum { USER_ROWS_MAX = 512 };

/* A write to logins_table in progress. */
struct login_change {
	struct replica_request write;
	struct gateway *gateway;
	logins_done_cb done; /* NULL if the login is revoked as an excess one */
	void *arg;
	char id[LOGIN_ID_SIZE];
	char code[LOGIN_TOKEN_SIZE]; /* empty for a revocation */
};

static void audit_eviction(struct gateway *gw, const char *user, const char *id)
{
	char action[sizeof "revoke " + LOGIN_ID_SIZE];
	struct call_record record =
	    gateway_describe_call(gw, NULL, NULL, frontend_now_us(gw->frontend));

	(void)snprintf(action, sizeof action, "revoke %s", id);
	record.method = RECORD_METHOD_TOKEN;
	record.user = user;
	record.tool = action;
	record.reason = "the user has too many logins";
	(void)audit_log_record(gw->audit, &record);
}

static void on_changed(struct replica_request *write, const struct ipc_reply *reply)
{
	struct login_change *change = CONTAINER_OF(write, struct login_change, write);
	struct table_row row;
	const enum status st = frontend_table_result(reply, &row);
	const bool issued = st == ST_OK && change->code[0] != '\0';
	struct login login;

	if (st == ST_OK && login_decode(row.value, &login)) {
		if (issued)
			logins_revoke_excess(change->gateway, login.user);
		else if (change->done == NULL)
			audit_eviction(change->gateway, login.user, change->id);
	}
	if (change->done != NULL)
		change->done(change->arg, st, issued ? change->code : NULL);
	free(change);
}

/* code and done may be NULL. */
static void submit_change(struct gateway *gw, const struct table_request *request,
                          const struct login_token *code, logins_done_cb done, void *arg)
{
	struct login_change *change = xmalloc(sizeof *change);

	*change = (struct login_change){
	    .write.on_reply = on_changed, .gateway = gw, .done = done, .arg = arg};
	(void)snprintf(change->id, sizeof change->id, "%s", request->key);
	if (code != NULL)
		login_token_format(code, change->code);
	frontend_table_submit(gw->frontend, &change->write, request);
}

void logins_issue_code(struct gateway *gw, const struct login_grant *grant, logins_done_cb done,
                       void *arg)
{
	const int64_t now_ms = frontend_agreed_wall_ms(gw->frontend);
	uint64_t random[LOGIN_CODE_RANDOM_WORDS];
	enum status st = ST_OK;
	struct login_token code;
	AUTO_BUF sealed = buf_with_limit(LOGIN_RECORD_MAX);
	AUTO_BUF value = buf_with_limit(LOGIN_RECORD_MAX);

	for (size_t i = 0; i < LOGIN_CODE_RANDOM_WORDS; i++)
		random[i] = frontend_random(gw->frontend);
	code = login_code_new(random);
	if (grant->provider_token != NULL)
		st = login_seal(secrets_keyring(), code.id, grant->caller->identity.user,
		                grant->provider_token, &sealed);
	else if (grant->caller->identity.key_id == NULL)
		idp_monitor_log_missing_refresh_token();
	if (st == ST_OK)
		st = login_create(grant, &code, buf_view(&sealed), now_ms,
		                  sign_in_login_max_age_ms(), &value);
	if (st == ST_OK)
		submit_change(
		    gw,
		    table_request_unless_blocked(
		        &(struct table_request){.table = &logins_table,
		                                .action = TABLE_PUT,
		                                .key = code.id,
		                                .value = buf_view(&value),
		                                .expires_ms = now_ms + LOGIN_CODE_LIFETIME_MS,
		                                .lifetime_ms = LOGIN_CODE_LIFETIME_MS,
		                                .conditional = true},
		        grant->caller->identity.user),
		    &code, done, arg);
	else
		done(arg, st == ST_LIMIT ? ST_MALFORMED : st, NULL);
}

static bool has_revoked_key(struct gateway *gw, const struct table_row *row)
{
	const struct known_key *key = NULL;
	json_auto_t *identity = NULL;
	struct login login;
	const char *key_id;

	if (login_decode(row->value, &login))
		identity = json_loads(login.identity, 0, NULL);
	key_id = user_identity_decode(identity).key_id;
	return key_id != NULL && auth_find_key(gw, key_id, &key) == ST_OK && key == NULL;
}

json_t *logins_list(struct gateway *gw, const char *user)
{
	const struct table_row *rows[USER_ROWS_MAX];
	const size_t n_rows = auth_find_logins(gw, user, rows, USER_ROWS_MAX);
	const int64_t now_ms = frontend_agreed_wall_ms(gw->frontend);
	json_t *list = auth_logins(gw)->lost ? NULL : json_array();

	for (size_t i = 0; i < n_rows; i++) {
		const struct table_row *row = rows[i];
		json_auto_t *login =
		    table_row_is_live(row, now_ms) ? login_describe(row, user) : NULL;

		if (json_is_false(json_object_get(login, "pending")) && !has_revoked_key(gw, row))
			(void)json_array_append(list, login);
	}
	return list;
}

bool logins_find_newer(struct gateway *gw, const char *id, char ret[LOGIN_ID_SIZE])
{
	const int64_t now_ms = frontend_agreed_wall_ms(gw->frontend);
	const struct table_row *own = table_mirror_find(auth_logins(gw), id, now_ms);
	const struct table_row *rows[USER_ROWS_MAX];
	struct login newest;
	struct login login;

	ret[0] = '\0';
	if (own == NULL || !login_decode(own->value, &newest))
		return false;
	for (size_t i = auth_find_logins(gw, newest.user, rows, USER_ROWS_MAX); i-- > 0;) {
		if (table_row_is_live(rows[i], now_ms) && login_decode(rows[i]->value, &login) &&
		    login.created_ms > newest.created_ms && login.n_generations > 0 &&
		    login.provider_token.len > 0 &&
		    strcmp(login.principal, newest.principal) == 0) {
			newest = login;
			(void)snprintf(ret, LOGIN_ID_SIZE, "%.*s", (int)rows[i]->key.len,
			               (const char *)rows[i]->key.at);
		}
	}
	return ret[0] != '\0';
}

void logins_revoke(struct gateway *gw, const char *user, const char *id, logins_done_cb done,
                   void *arg)
{
	const struct table_mirror *mirror = auth_logins(gw);
	const struct table_row *row =
	    table_mirror_find(mirror, id, frontend_agreed_wall_ms(gw->frontend));
	const struct table_request request = {
	    .table = &logins_table, .action = TABLE_DELETE, .key = id};
	struct login login;

	if (row != NULL && login_decode(row->value, &login) && strcmp(login.user, user) == 0)
		submit_change(gw, &request, NULL, done, arg);
	else
		done(arg, mirror->lost ? ST_NOMEM : ST_NOT_FOUND, NULL);
}

static void revoke_if_unchanged(void *gw, const struct table_row *row)
{
	char id[LOGIN_ID_SIZE];
	const struct table_request request = {.table = &logins_table,
	                                      .action = TABLE_DELETE,
	                                      .key = id,
	                                      .conditional = true,
	                                      .revision = row->revision};

	(void)snprintf(id, sizeof id, "%.*s", (int)row->key.len, (const char *)row->key.at);
	submit_change(gw, &request, NULL, NULL, NULL);
}

void logins_revoke_excess(struct gateway *gw, const char *user)
{
	const struct table_row *rows[USER_ROWS_MAX];

	logins_foreach_excess(rows, auth_find_logins(gw, user, rows, USER_ROWS_MAX),
	                      revoke_if_unchanged, gw);
}
