/* The token and revocation endpoints (doc/internals/sign-in.md). This file adds I/O to
 * auth/authorization_server/exchange.h, and gateway/auth accepts the access tokens. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/authorization_server/token_form.h"
#include "gateway/audit/audit.h"
#include "gateway/audit/client.h"
#include "gateway/auth/auth.h"
#include "gateway/core/state.h"
#include "gateway/frontend/browser.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/web/form.h"
#include "node/feature/authorization_server/logins.h"
#include "node/feature/list.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/code_limit.h"
#include "node/feature/sign_in/recheck.h"

enum { CALLS_MAX = 1024, RESEAL_SCAN_US = 1000000, RESEAL_SCAN_ROWS = 1024 };

static_assert((int)RECHECK_TIMEOUT_MS <= (int)EXCHANGE_OVERDUE_MS, "a claim outlasts a recheck");

struct logins {
	struct frontend *frontend;
	struct queue calls;
	size_t n_calls;
	struct replica_request reseal;
	int64_t reseal_scan_us; /* when to look for the next login to reseal */
	size_t reseal_row;      /* where in the mirror */
};

/* A request to one of the endpoints. It may outlive its response. */
struct token_call {
	struct queue link;
	struct gateway *gateway;
	struct frontend_client client;
	bool connected; /* the client is waiting for the response */
	bool reported;  /* the outcome has been sent and audited */
	int64_t received_us;
	char address[ADDRESS_TEXT_MAX];
	uint64_t network;
	struct token_form form;
	struct exchange exchange;
	enum exchange_action action;
	struct replica_request table;
	struct sign_in_recheck *recheck; /* in progress, or NULL */
	int64_t overdue_us;              /* when it is overdue; 0 until it has started */
	/* A call that waits for the recheck of a newer login, and the call without a client that
	 * runs it, point to each other. */
	struct token_call *partner;
};

static struct logins *logins_state(void)
{
	return feature_context(&logins_feature)->state;
}

/* --- Responses ------------------------------------------------------------------------------- */

/* Takes ownership of body, which is NULL if memory has run out. A 503 asks the client to wait for
 * wait_ms, and at least a second. */
static void send_json(struct frontend *f, uint64_t connection, unsigned status, json_t *body,
                      int64_t wait_ms)
{
	char seconds[sizeof "-9223372036854775808"];
	char *text = json_dumps(body, JSON_COMPACT);
	const struct http_field fields[] = {{"Access-Control-Allow-Origin", "*"},
	                                    {"Access-Control-Allow-Headers", "*"},
	                                    {"Pragma", "no-cache"},
	                                    {status == 503 ? "Retry-After" : NULL, seconds},
	                                    {NULL, NULL}};

	(void)snprintf(seconds, sizeof seconds, "%" PRId64,
	               wait_ms > 0 ? (wait_ms + 999) / 1000 : 1);
	frontend_respond(f, connection,
	                 &(struct http_response){.code = text != NULL ? status : 503,
	                                         .content_type = "application/json",
	                                         .headers = fields,
	                                         .body = text,
	                                         .len = text != NULL ? strlen(text) : 0});
	free(text);
	json_decref(body);
}

static void audit_outcome(const struct token_call *call, struct token_error error)
{
	const struct token_request *request = &call->form.request;
	const char *grant = request->token.kind == LOGIN_CODE ? "redeem" : "refresh";
	char action[sizeof "refresh " + LOGIN_ID_SIZE];
	struct call_record record =
	    gateway_describe_call(call->gateway, NULL, NULL, call->received_us);

	record.method = RECORD_METHOD_TOKEN;
	record.address = call->address;
	if (call->exchange.user[0] != '\0') {
		(void)snprintf(action, sizeof action, "%s %s", request->revoke ? "revoke" : grant,
		               request->token.id);
		record.user = call->exchange.user;
		record.tool = action;
	}
	if (error.code != NULL) {
		record.reason = error.description;
		record.outcome = token_response_status(error, false) == 503
		                     ? CALL_OUTCOME_UNAVAILABLE
		                     : CALL_OUTCOME_UNAUTHENTICATED;
	}
	(void)audit_log_record(call->gateway->audit, &record);
}

static void report_outcome(struct token_call *call, struct token_error error)
{
	struct frontend *f = call->gateway->frontend;
	const bool revoke = call->form.request.revoke;

	call->reported = true;
	audit_outcome(call, error);
	if (error.code == NULL)
		code_limit_add_known_network(call->network);
	if (!call->connected)
		return;
	call->connected = false;
	frontend_detach(&call->client);
	send_json(f, call->client.connection, token_response_status(error, revoke),
	          token_response_body(error, revoke, &call->exchange, frontend_agreed_wall_ms(f)),
	          sign_in_recheck_wait_ms(f, call->exchange.user));
}

static void free_call(struct token_call *call)
{
	if (call->partner != NULL)
		call->partner->partner = NULL;
	if (call->connected)
		frontend_detach(&call->client);
	if (call->recheck != NULL)
		sign_in_recheck_cancel(call->recheck);
	frontend_cancel_request(call->gateway->frontend, &call->table);
	exchange_close(&call->exchange);
	queue_remove(&call->link);
	logins_state()->n_calls--;
	free(call);
}

/* --- Running an exchange --------------------------------------------------------------------- */

/* Perform any action except EXCHANGE_RECHECK. May free the call. */
static void perform(struct token_call *call, enum exchange_action action)
{
	call->action = action;
	if (call->exchange.outcome != OUTCOME_UNDECIDED && !call->reported)
		report_outcome(call, token_error_of(&call->exchange));
	if (action == EXCHANGE_SUBMIT)
		frontend_table_submit(call->gateway->frontend, &call->table,
		                      &call->exchange.submit);
	else if (action == EXCHANGE_DONE)
		free_call(call);
}

static void deliver_verdict(struct token_call *call, const struct provider_verdict *verdict)
{
	frontend_cancel_request(call->gateway->frontend, &call->table);
	perform(call, exchange_on_recheck(&call->exchange, verdict));
}

static void on_row(struct replica_request *table, const struct ipc_reply *reply);

/* Returns NULL if the node has too many calls. */
static struct token_call *new_call(struct frontend *f)
{
	struct logins *logins = logins_state();
	struct token_call *call = logins->n_calls < CALLS_MAX ? xcalloc(1, sizeof *call) : NULL;

	if (call == NULL)
		return NULL;
	call->gateway = gateway_of(f);
	call->received_us = frontend_now_us(f);
	call->table.on_reply = on_row;
	queue_push(&logins->calls, &call->link);
	logins->n_calls++;
	return call;
}

static void start_exchange(struct token_call *call)
{
	struct frontend *f = call->gateway->frontend;
	uint64_t random[EXCHANGE_RANDOM_WORDS];

	for (size_t i = 0; i < EXCHANGE_RANDOM_WORDS; i++)
		random[i] = frontend_random(f);
	exchange_init(&call->exchange, &call->form.request, random, frontend_agreed_wall_ms(f));
	perform(call, exchange_read(&call->exchange));
}

/* Some providers, such as Dex, keep only a user's newest refresh token. Start a recheck with that
 * one, under the claim of the login that has it. Returns false if there is none. */
static bool recheck_newest_login(struct token_call *call)
{
	struct token_request request = {.client_id = "",
	                                .redirect_uri = "",
	                                .code_verifier = "",
	                                .resource = "",
	                                .on_behalf = true};

	if (call->form.request.on_behalf ||
	    !logins_find_newer(call->gateway, call->form.request.token.id, request.token.id))
		return false;
	call->partner = new_call(call->gateway->frontend);
	if (call->partner != NULL) {
		call->partner->partner = call;
		call->partner->reported = true;
		call->partner->form.request = request;
		start_exchange(call->partner);
	}
	return true;
}

static void on_rechecked(void *arg, const struct recheck_result *result)
{
	struct token_call *call = arg;
	struct provider_verdict verdict = {
	    .st = result->st, .reason = result->reason, .identity = result->identity};
	AUTO_BUF sealed = buf_with_limit(LOGIN_RECORD_MAX);

	call->recheck = NULL;
	if (result->may_be_replaced && recheck_newest_login(call))
		return;
	if (call->partner != NULL)
		deliver_verdict(call->partner, &verdict);
	if (result->refresh_token != NULL &&
	    login_seal(secrets_keyring(), call->form.request.token.id, call->exchange.user,
	               result->refresh_token, &sealed) == ST_OK)
		verdict.provider_token = buf_view(&sealed);
	deliver_verdict(call, &verdict);
}

static void start_recheck(struct token_call *call)
{
	const struct login *login = &call->exchange.login;
	const struct keyring *keyring = secrets_keyring();
	json_auto_t *identity = json_loads(login->identity, 0, NULL);
	const bool is_current = auth_update_groups(call->gateway, login, identity);
	const struct caller caller = caller_of(login->principal, identity);
	const enum status issuer_st = sign_in_check_issuer(call->gateway->frontend, login->user);
	struct provider_verdict failure = {
	    .st = ST_AGAIN, .reason = "this node cannot ask the identity provider at present"};
	AUTO_BUF token = buf_with_limit(LOGIN_RECORD_MAX);

	call->action = EXCHANGE_RECHECK;
	call->overdue_us = frontend_now_us(call->gateway->frontend) + EXCHANGE_RECHECK_MS * 1000LL;
	if (keyring != NULL && keyring_is_lost(keyring, login->provider_token))
		failure = (struct provider_verdict){
		    .st = ST_REFUSED,
		    .reason = "the key of the login has been lost: sign in again"};
	else if (issuer_st != ST_OK)
		failure = (struct provider_verdict){
		    .st = issuer_st, .reason = "the identity provider has changed: sign in again"};
	else if (login_unseal(keyring, call->form.request.token.id, login, &token) != ST_OK)
		failure.reason = "this node lacks the key of the login: check secrets_key_file";
	else if (identity != NULL && is_current)
		call->recheck = sign_in_recheck_start(call->gateway->frontend, &caller,
		                                      buf_text(&token), on_rechecked, call);
	if (call->recheck == NULL)
		perform(call, exchange_on_recheck(&call->exchange, &failure));
}

/* Set *ret_reason if the user of a login is blocked or may no longer sign in, or its API key is
 * invalid. Returns false if this node cannot tell. The mirrors are at least as recent as the row.
 */
static bool find_denial(struct gateway *gw, const char *id, const struct table_row *row,
                        const char **ret_reason)
{
	struct authentication auth;
	struct login login;
	json_auto_t *identity = NULL;
	bool known;

	if (!login_decode(row->value, &login))
		return true;
	identity = json_loads(login.identity, 0, NULL);
	known = auth_update_groups(gw, &login, identity);
	auth_init(&auth, gw, 0, NULL);
	auth_set_user(&auth, login.principal, identity);
	auth.caller.identity.login_id = id;
	known = known && auth.caller.identity.user != NULL &&
	        auth_find_lapse(&auth) != LAPSE_UNVERIFIABLE;
	*ret_reason = gw->config.jwt_use == JWT_FOR_EVERYONE ? "clients now log in at oauth_issuer"
	                                                     : auth.reason;
	auth_release(&auth);
	return known;
}

static void on_row(struct replica_request *table, const struct ipc_reply *reply)
{
	struct token_call *call = CONTAINER_OF(table, struct token_call, table);
	struct gateway *gw = call->gateway;
	const char *denial = NULL;
	struct table_row row;
	enum status st = frontend_table_result(reply, &row);
	enum exchange_action action;

	if (!find_denial(gw, call->form.request.token.id, &row, &denial))
		st = ST_NOMEM;
	action = exchange_on_row(&call->exchange, st, &row, denial,
	                         frontend_agreed_wall_ms(gw->frontend));
	if (call->exchange.outcome == OUTCOME_ISSUED && call->form.request.token.kind == LOGIN_CODE)
		logins_revoke_excess(gw, call->exchange.user);
	if (action == EXCHANGE_RECHECK)
		start_recheck(call);
	else
		perform(call, action);
}

static void on_disconnect(struct frontend_client *client)
{
	struct token_call *call = CONTAINER_OF(client, struct token_call, client);

	call->connected = false;
	exchange_abandon(&call->exchange);
}

static void start_call(struct token_call *call, const struct http_request *request, bool revoke)
{
	const struct token_error error = token_form_parse(
	    form_of_body(request), revoke, call->gateway->config.account_url, &call->form);

	call->form.request.is_resend = frontend_is_resend(&request->head);
	if (error.code != NULL) {
		report_outcome(call, error);
		free_call(call);
	} else {
		start_exchange(call);
	}
}

/* No cookie is read, so any origin may call the endpoints. */
static void serve_endpoint(struct frontend *f, uint64_t connection,
                           const struct http_request *request, bool revoke)
{
	static const struct token_error busy = {
	    TOKEN_UNAVAILABLE, "this node is starting, busy or unsure of the time"};
	static const struct token_error off = {"invalid_request",
	                                       "sign-in is off, because account_url is not set"};
	static const struct token_error closed = {TOKEN_UNAVAILABLE, AUTH_CLOSED};
	struct logins *logins = logins_state();
	struct token_call *call = NULL;

	if (logins->frontend == NULL) {
		send_json(f, connection, 404, token_response_body(off, false, NULL, 0), 0);
		return;
	}
	if (request->head.method == HTTP_METHOD_OPTIONS) {
		send_json(f, connection, 200, json_object(), 0);
		return;
	}
	/* invalid_grant would make the client start a sign-in, which cannot succeed yet. */
	if (!revoke && auth_is_closed(gateway_of(f))) {
		send_json(f, connection, 503, token_response_body(closed, false, NULL, 0), 0);
		return;
	}
	if (!frontend_is_loading(f) && frontend_clocks_agree(f))
		call = new_call(f);
	if (call == NULL) {
		send_json(f, connection, 503, token_response_body(busy, false, NULL, 0), 0);
		return;
	}
	call->client.on_disconnect = on_disconnect;
	call->connected = true;
	frontend_attach(f, &call->client, connection);
	gateway_client_address(call->gateway, connection, &request->head, call->address);
	call->network = gateway_client_network(call->gateway, connection, &request->head);
	start_call(call, request, revoke);
}

static void serve_token(struct frontend *f, uint64_t connection, const struct http_request *request)
{
	serve_endpoint(f, connection, request, false);
}

static void serve_revocation(struct frontend *f, uint64_t connection,
                             const struct http_request *request)
{
	serve_endpoint(f, connection, request, true);
}

/* --- Key rotation ---------------------------------------------------------------------------- */

static void reseal_next_login(struct logins *logins)
{
	const struct table_mirror *mirror = auth_logins(gateway_of(logins->frontend));
	const int64_t now_ms = frontend_agreed_wall_ms(logins->frontend);
	const struct keyring *keyring = secrets_keyring();
	char id[LOGIN_ID_SIZE];
	AUTO_BUF value = buf_with_limit(SIZE_MAX);

	logins->reseal_scan_us = frontend_now_us(logins->frontend) + RESEAL_SCAN_US;
	if (keyring == NULL || keyring->sealing == 0)
		return;
	for (size_t i = 0; i < mirror->n_rows && i < RESEAL_SCAN_ROWS && logins->reseal.id == 0;
	     i++) {
		const struct table_row *row = &mirror->rows[logins->reseal_row++ % mirror->n_rows];

		buf_reset(&value);
		if (table_row_is_live(row, now_ms) && login_reseal(keyring, row, id, &value))
			frontend_table_submit(logins->frontend, &logins->reseal,
			                      &(struct table_request){.table = &logins_table,
			                                              .action = TABLE_PUT,
			                                              .key = id,
			                                              .value = buf_view(&value),
			                                              .expires_ms = row->expires_ms,
			                                              .conditional = true,
			                                              .revision = row->revision});
	}
}

static void on_resealed(struct replica_request *reseal, const struct ipc_reply *reply)
{
	if (reply->st == ST_OK)
		reseal_next_login(CONTAINER_OF(reseal, struct logins, reseal));
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

static enum status open_service(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	struct logins *logins = arg;

	(void)loop;
	logins->frontend = f;
	logins->reseal.on_reply = on_resealed;
	queue_init(&logins->calls);
	return ST_OK;
}

static void tick_service(void *arg)
{
	static const struct provider_verdict no_verdict = {
	    .st = ST_AGAIN, .reason = "the user's newest login cannot be rechecked at present"};
	struct logins *logins = arg;

	QUEUE_EACH (struct token_call, call, &logins->calls, link) {
		if (call->action == EXCHANGE_WAIT)
			perform(call, exchange_read(&call->exchange));
		else if (call->action != EXCHANGE_SUBMIT && call->recheck == NULL &&
		         call->partner == NULL)
			deliver_verdict(call, &no_verdict);
		else if (call->action == EXCHANGE_RECHECK &&
		         frontend_now_us(logins->frontend) >= call->overdue_us)
			perform(call, exchange_on_overdue(&call->exchange));
	}
	if (frontend_now_us(logins->frontend) >= logins->reseal_scan_us &&
	    frontend_is_serving(logins->frontend))
		reseal_next_login(logins);
}

/* A node that stops during a recheck loses the provider's new token. */
static void count_rechecks(void *arg, struct drain_status *status)
{
	const struct queue *calls = &((struct logins *)arg)->calls;

	for (struct queue *pos = calls->next; pos != calls && status->calls == 0; pos = pos->next)
		status->calls = CONTAINER_OF(pos, struct token_call, link)->overdue_us != 0;
}

static void close_service(void *arg)
{
	struct logins *logins = arg;

	QUEUE_EACH (struct token_call, call, &logins->calls, link)
		free_call(call);
}

static enum status start_logins(struct feature_context *self)
{
	static const struct frontend_service_ops ops = {.name = "logins",
	                                                .open = open_service,
	                                                .tick = tick_service,
	                                                .count_work = count_rechecks,
	                                                .close = close_service};

	if (self->host->gateway_config.account_url != NULL)
		self->service = (struct frontend_service){&ops, self->state};
	return ST_OK;
}

#define ENDPOINT(endpoint_path, endpoint_handler)                                                \
	{                                                                                        \
		.path = (endpoint_path),                                                         \
		.methods = 1U << HTTP_METHOD_POST | 1U << HTTP_METHOD_OPTIONS,                   \
		.limits = {.body_max = TOKEN_FORM_MAX, .long_running = true, .transient = true}, \
		.handler = (endpoint_handler)                                                    \
	}

static const struct route routes[] = {ENDPOINT(LOGINS_TOKEN_PATH, serve_token),
                                      ENDPOINT(LOGINS_REVOCATION_PATH, serve_revocation),
                                      {0}};

const struct feature logins_feature = {
    .routes = routes, .state_size = sizeof(struct logins), .start = start_logins};
