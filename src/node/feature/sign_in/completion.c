#include "node/feature/sign_in/completion.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/allow_list.h"
#include "auth/identity/tables.h"
#include "gateway/audit/client.h"
#include "gateway/core/state.h"
#include "gateway/frontend/browser.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/user_name.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/code_limit.h"
#include "node/feature/sign_in/config.h"
#include "node/feature/sign_in/monitor.h"
#include "node/feature/sign_in/provider.h"
#include "node/feature/sign_in/result.h"

enum {
	EXCHANGE_TIMEOUT_MS = 15000, /* nginx gives up on a node after 20 seconds */
	WRITE_ATTEMPTS_MAX = 16,     /* of one row, which the user's other browsers write too */
	RECORD_MAX = 32 << 10,       /* bytes; has room for 256 groups */
	KNOWN_COOKIE_S = 365 * 86400,
};

/* Holds the sealed name of the browser's last user, for code_limit_charge(). It grants no access.
 */
#define KNOWN_COOKIE "erlmcp-known"
#define NAME_IN_USE  "your name is already in use at this gateway"
#define UNCONFIRMED  "the cluster has no quorum or is overloaded"

struct completion;

/* A change of the user's row in a table, by compare-and-set. */
struct row_update {
	const struct table *table;
	int64_t lifetime_ms; /* 0 for unlimited */
	/* Return the new value for the current row, or reject the request and return NULL. */
	json_t *(*compute)(struct completion *completion, const struct table_row *row);
	void (*on_written)(struct completion *completion);
};

struct completion {
	struct frontend_client client;
	struct pending_sign_in pending;
	struct idp_call call;
	struct code_charge charge;
	uint64_t network;
	struct buf known_cookie;
	char key[API_KEY_SIZE];
	char key_id[API_KEY_ID_SIZE];
	struct authentication auth; /* of the user who signs in or out */
	bool signing_out;
	bool has_sent_code; /* to the provider, so the request must not be resent */
	char session_id[BROWSER_SESSION_ID_SIZE];
	struct buf cookie;

	struct replica_request request;
	const struct row_update *update;
	unsigned attempts;
};

const char *const pending_cookies[PENDING_SLOTS] = {"erlmcp-sign-in", "erlmcp-sign-in-1",
                                                    "erlmcp-sign-in-2", "erlmcp-sign-in-3"};

static sign_in_client_cb client_callback;

void sign_in_set_client_callback(sign_in_client_cb on_result)
{
	client_callback = on_result;
}

/* --- Responses ------------------------------------------------------------------------------- */

void sign_in_reject(struct frontend *f, uint64_t connection, const struct user_identity *identity,
                    struct sign_in_failure failure)
{
	const bool is_outage = failure.status == 429 || failure.status >= 500;
	struct browser_event event = {.action = "sign-in", .reason = failure.reason};
	struct page_result result = {.status = failure.status,
	                             .title = "Signing in failed",
	                             .detail = failure.summary != NULL ? failure.reason : NULL,
	                             .sign_in = "Try again"};
	AUTO_BUF message = buf_with_limit(SIZE_MAX);

	if (identity != NULL)
		event.identity = *identity;
	if (is_outage)
		event.outcome = CALL_OUTCOME_UNAVAILABLE;
	else if (event.identity.user != NULL)
		event.outcome = CALL_OUTCOME_FORBIDDEN;
	else
		event.outcome = CALL_OUTCOME_UNAUTHENTICATED;
	browser_record(f, connection, &event);
	idp_monitor_count_sign_in(is_outage ? 503 : failure.status);
	buf_printf(&message, "Signing in failed: %s.",
	           failure.summary != NULL ? failure.summary : failure.reason);
	if (event.identity.user != NULL)
		buf_printf(&message, "\nYour account is %s. An operator of this gateway can help.",
		           event.identity.user);
	buf_printf(&message, "\nIf an MCP client sent you here, you can also start again there.");
	result.message = buf_text(&message);
	if (browser_session_of(f, connection) == NULL) { /* a client signs in despite a session */
		result.claim = CLAIM_SIGNED_OUT;
		result.title = "You are not signed in";
	}
	result_send(f, connection, &result, NULL);
}

/* A pending sign-in would let the Back button finish it at a provider that remembers the user. */
static void send_signed_out(struct frontend *f, uint64_t connection)
{
	struct cookie cookies[3 + PENDING_SLOTS + 1] = {
	    {SIGNED_OUT_COOKIE, "1", SIGNED_OUT_COOKIE_S},
	    {.name = SESSION_COOKIE},
	    {.name = KNOWN_COOKIE}};

	for (unsigned slot = 0; slot < PENDING_SLOTS; slot++)
		cookies[3 + slot].name = pending_cookies[slot];
	result_send(f, connection,
	            &(struct page_result){.status = 200,
	                                  .claim = CLAIM_SIGNED_OUT,
	                                  .title = "You are signed out",
	                                  .message = "Your MCP clients stay connected.",
	                                  .sign_in = "Sign in again"},
	            cookies);
}

/* Hand the result to the authorization server, or return to the page that needed a session. */
static void deliver(struct frontend *f, uint64_t connection, const struct pending_sign_in *pending,
                    struct sign_in_result result)
{
	AUTO_BUF url = buf_with_limit(OAUTH_SETTING_MAX + SIGN_IN_DATA_MAX);

	result.data = (struct bytes_view){pending->data, pending->len};
	if (pending->for_client && client_callback != NULL) {
		client_callback(f, connection, &result);
		return;
	}
	buf_printf(&url, "%s", sign_in_base_url());
	buf_bytes(&url, pending->data, pending->len);
	frontend_redirect(f, connection, buf_text(&url), result.cookies);
}

void sign_in_conclude(struct frontend *f, uint64_t connection,
                      const struct pending_sign_in *pending, const struct caller *caller)
{
	const struct cookie cookies[] = {{.name = pending_cookies[pending->slot]}, {0}};

	if (caller == NULL && !pending->for_client)
		sign_in_reject(f, connection, NULL,
		               (struct sign_in_failure){
		                   .status = 403,
		                   .reason = "it was canceled or denied at the identity provider"});
	else
		deliver(f, connection, pending,
		        (struct sign_in_result){.caller = caller, .cookies = cookies});
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

static void free_completion(struct frontend_client *client)
{
	struct completion *completion = CONTAINER_OF(client, struct completion, client);

	frontend_cancel_request(client->frontend, &completion->request);
	idp_call_close(&completion->call);
	auth_release(&completion->auth);
	buf_close(&completion->cookie);
	buf_close(&completion->known_cookie);
	free(completion);
}

/* pending is NULL for a sign-out. */
static struct completion *new_completion(struct frontend *f, uint64_t connection,
                                         const struct pending_sign_in *pending)
{
	struct completion *completion = xcalloc(1, sizeof *completion);

	if (pending != NULL)
		completion->pending = *pending;
	completion->signing_out = pending == NULL;
	buf_init(&completion->cookie, BROWSER_SESSION_COOKIE_SIZE);
	buf_init(&completion->known_cookie, COOKIE_VALUE_MAX);
	auth_init(&completion->auth, gateway_of(f), connection, NULL);
	completion->client.on_disconnect = free_completion;
	frontend_attach(f, &completion->client, connection);
	return completion;
}

/* Respond with an error and free the completion. Returns NULL. */
static json_t *fail_with(struct completion *completion, struct sign_in_failure failure)
{
	struct frontend *f = completion->client.frontend;
	const uint64_t connection = completion->auth.connection;
	struct user_identity identity = completion->auth.caller.identity;

	if (completion->auth.rejected_key_id[0] != '\0')
		identity.key_id = completion->auth.rejected_key_id;
	if (failure.status == 503 && completion->has_sent_code)
		failure.status = 500;
	frontend_detach(&completion->client);
	if (completion->signing_out)
		frontend_send_error_page(f, connection, failure.status,
		                         "You may still be signed in",
		                         "Signing out failed: " UNCONFIRMED ". Try again shortly.");
	else
		sign_in_reject(f, connection, &identity, failure);
	free_completion(&completion->client);
	return NULL;
}

/* Like fail_with(), for a reason that users understand. */
static json_t *fail(struct completion *completion, unsigned status, const char *reason)
{
	return fail_with(completion, (struct sign_in_failure){.status = status, .reason = reason});
}

/* --- Writing rows ---------------------------------------------------------------------------- */

static void put_row(struct completion *completion, const struct table_row *current)
{
	struct frontend *f = completion->client.frontend;
	const struct row_update *update = completion->update;
	json_t *value = update->compute(completion, current);
	int64_t expires_ms = frontend_agreed_wall_ms(f) + update->lifetime_ms;
	AUTO_BUF text = buf_with_limit(RECORD_MAX);

	if (value == NULL)
		return;
	if (expires_ms < current->expires_ms) /* a clock that is behind must not end sessions */
		expires_ms = current->expires_ms;
	json_write(&text, value);
	if (buf_status(&text) != ST_OK)
		(void)fail(completion, 503, "the user's groups exceed 32 KiB");
	else
		frontend_table_submit(
		    f, &completion->request,
		    table_request_unless_blocked(
		        &(struct table_request){.table = update->table,
		                                .action = TABLE_PUT,
		                                .key = completion->auth.caller.identity.user,
		                                .value = buf_view(&text),
		                                .expires_ms =
		                                    update->lifetime_ms == 0 ? 0 : expires_ms,
		                                .lifetime_ms = update->lifetime_ms,
		                                .conditional = true,
		                                .revision = current->revision},
		        completion->auth.caller.identity.user));
}

/* The first reply is to the read. Every reply follows a confirmed read, so the mirrors of keys and
 * blocks are current. A row that looks expired is returned by the first put, and then updated. */
static void on_row_reply(struct replica_request *request, const struct ipc_reply *reply)
{
	struct completion *completion = CONTAINER_OF(request, struct completion, request);
	const bool was_read = completion->attempts++ == 0;
	struct table_row row;
	const enum status st = frontend_table_result(reply, &row);
	const uint32_t version = frontend_state_version(completion->auth.gateway->frontend);
	char limit[TABLE_FULL_SIZE];

	if (st == ST_OK && !was_read)
		completion->update->on_written(completion);
	else if (st == ST_LIMIT)
		(void)fail(completion, 503,
		           table_describe_full(completion->update->table, version, limit));
	else if ((st != ST_OK && st != ST_NOT_FOUND && st != ST_REFUSED) ||
	         completion->attempts > WRITE_ATTEMPTS_MAX)
		(void)fail(completion, 503, UNCONFIRMED);
	else
		put_row(completion, st == ST_NOT_FOUND ? &(struct table_row){.revision = 0} : &row);
}

static void update_row(struct completion *completion, const struct row_update *update)
{
	completion->update = update;
	completion->attempts = 0;
	completion->request.on_reply = on_row_reply;
	frontend_table_submit(
	    completion->client.frontend, &completion->request,
	    &(struct table_request){.table = update->table,
	                            .key = completion->auth.caller.identity.user});
}

/* Reject a user who is blocked, or whose key or name is no longer valid, and return true. */
static bool reject_lapsed(struct completion *completion)
{
	const enum auth_lapse lapse = auth_find_lapse(&completion->auth);

	if (lapse != LAPSE_NONE)
		(void)fail(completion, lapse == LAPSE_UNVERIFIABLE ? 503 : 403,
		           completion->auth.reason);
	return lapse != LAPSE_NONE;
}

/* --- The session ----------------------------------------------------------------------------- */

static json_t *compute_sessions(struct completion *completion, const struct table_row *row)
{
	json_t *sessions;

	if (!frontend_clocks_agree(completion->client.frontend))
		return fail(completion, 503, "the members have not agreed on the time");
	if (!completion->signing_out && reject_lapsed(completion))
		return NULL;
	sessions = browser_session_update(row->value, completion->session_id,
	                                  completion->signing_out ? NULL : &completion->auth.caller,
	                                  frontend_agreed_wall_ms(completion->client.frontend));
	return sessions != NULL ? sessions : fail(completion, 503, status_text(ST_NOMEM));
}

static void on_sessions_written(struct completion *completion)
{
	struct frontend *f = completion->client.frontend;
	const uint64_t connection = completion->auth.connection;
	const struct cookie cookies[] = {
	    {SESSION_COOKIE, buf_text(&completion->cookie), BROWSER_SESSION_MS / 1000},
	    {.name = pending_cookies[completion->pending.slot]},
	    {KNOWN_COOKIE,
	     completion->known_cookie.len == 0 ? NULL : buf_text(&completion->known_cookie),
	     KNOWN_COOKIE_S},
	    {0}};

	frontend_detach(&completion->client);
	browser_record(
	    f, connection,
	    &(struct browser_event){.action = completion->signing_out ? "sign-out" : "sign-in",
	                            .identity = completion->auth.caller.identity});
	if (completion->signing_out) {
		send_signed_out(f, connection);
	} else {
		idp_monitor_count_sign_in(200);
		auth_note_use(&completion->auth);
		deliver(f, connection, &completion->pending,
		        (struct sign_in_result){.caller = &completion->auth.caller,
		                                .refresh_token =
		                                    completion->call.exchange.refresh_token,
		                                .cookies = cookies});
	}
	free_completion(&completion->client);
}

static const struct row_update sessions_update = {&browser_sessions_table, BROWSER_SESSION_MS,
                                                  compute_sessions, on_sessions_written};

static void start_session(struct completion *completion)
{
	uint64_t random[BROWSER_SESSION_RANDOM_WORDS];
	char user[USER_NAME_MAX];

	for (size_t i = 0; i < BROWSER_SESSION_RANDOM_WORDS; i++)
		random[i] = frontend_random(completion->client.frontend);
	browser_session_format(&completion->cookie, completion->auth.caller.identity.user, random);
	if (buf_text(&completion->cookie) != NULL &&
	    browser_session_parse(buf_text(&completion->cookie), user, completion->session_id))
		update_row(completion, &sessions_update);
	else
		(void)fail(completion, 503, status_text(ST_NOMEM));
}

void sign_out(struct frontend *f, uint64_t connection, const struct browser_session *session)
{
	struct completion *completion;

	if (session == NULL) {
		send_signed_out(f, connection);
		return;
	}
	completion = new_completion(f, connection, NULL);
	auth_set_user(&completion->auth, session->caller.principal, session->caller.encoded);
	memcpy(completion->session_id, session->id, sizeof session->id);
	update_row(completion, &sessions_update);
}

/* --- API keys -------------------------------------------------------------------------------- */

static void on_key_read(struct replica_request *request, const struct ipc_reply *reply)
{
	struct completion *completion = CONTAINER_OF(request, struct completion, request);
	struct table_row row;
	const enum status st = frontend_table_result(reply, &row);
	const struct http_text key = {completion->key, strlen(completion->key)};

	completion->auth.confirmed = true;
	if (st != ST_OK && st != ST_NOT_FOUND)
		(void)fail(completion, 503, UNCONFIRMED);
	else if (auth_verify_api_key(&completion->auth, key, completion->key_id) != AUTH_VALID_USER)
		(void)fail(completion, 403, completion->auth.reason);
	else
		start_session(completion);
}

void sign_in_with_key(struct frontend *f, uint64_t connection,
                      const struct pending_sign_in *pending, const char *key)
{
	struct completion *completion = new_completion(f, connection, pending);
	const char *start = key + strspn(key, " ");

	if (!api_key_parse(start, strcspn(start, " "), completion->key_id)) {
		const bool has_prefix = strncmp(start, API_KEY_PREFIX, strlen(API_KEY_PREFIX)) == 0;

		(void)fail(completion, 403,
		           has_prefix
		               ? "that API key is incomplete or damaged: copy all of it again"
		               : "that is not an API key, which starts with " API_KEY_PREFIX);
		return;
	}
	memcpy(completion->key, start, sizeof completion->key - 1);
	completion->request.on_reply = on_key_read;
	frontend_table_submit(
	    f, &completion->request,
	    &(struct table_request){.table = &api_keys_table, .key = completion->key_id});
}

/* --- The provider ---------------------------------------------------------------------------- */

/* Rules, blocks and stored secrets go by name, so a name belongs to the first account that uses it.
 * A name that an operator has given to API keys also needs proof: it must be the account's verified
 * address, or be listed in oidc_allow. */
static const char *check_new_name(const struct completion *completion)
{
	const struct sign_in_user *user = &completion->call.exchange.user;
	json_auto_t *keys = auth_list_keys(completion->auth.gateway, user->name);
	const bool is_free = json_array_size(keys) == 0;

	if (is_free || user_names_equal(user->name, user->email) ||
	    allow_list_admits(idp_allow_list(completion->auth.gateway), user->name, NULL, NULL))
		return NULL;
	return "this name belongs to an API key's holder: if that is the same person, add "
	       "user:NAME to signIn or oidc_allow";
}

/* Return the principal under which the user gets the name of a stored account, or NULL if they may
 * not. Keeping the alias keeps their logins, but JWTs need the principal of the current issuer. */
static const char *find_principal(const struct completion *completion, const json_t *stored)
{
	const struct sign_in_user *user = &completion->call.exchange.user;
	const struct gateway *gw = completion->auth.gateway;
	const char *owner = json_opt_str(stored, "principal");

	if (owner == NULL)
		return NULL;
	if (strcmp(owner, user->alias) == 0)
		return gw->config.jwt_use == JWT_FOR_EVERYONE ? user->principal : user->alias;
	if (strcmp(owner, user->principal) == 0 ||
	    (sign_in_user_succeeds(sign_in_settings(), idp_allow_list(gw), user, stored) &&
	     !auth_is_former_name(gw, stored)))
		return user->principal;
	return NULL;
}

/* Return a new array with the principals that link an account to its other names. */
static json_t *list_aliases(const json_t *stored, const char *principal, const char *alias)
{
	json_t *aliases = stored == NULL ? json_pack("[s]", alias) : json_array();

	(void)json_array_extend(aliases, json_object_get(stored, "aliases"));
	if (stored != NULL && strcmp(json_opt_str(stored, "principal"), principal) != 0)
		(void)json_array_append(aliases, json_object_get(stored, "principal"));
	return aliases;
}

/* stored is NULL for a new name. */
static json_t *claim_name(struct completion *completion, const json_t *stored)
{
	const struct sign_in_user *user = &completion->call.exchange.user;
	const char *principal =
	    stored == NULL ? user->principal : find_principal(completion, stored);
	const char *owner = stored == NULL ? user->principal : json_opt_str(stored, "principal");
	const char *reason = stored == NULL ? check_new_name(completion) : NULL;
	struct authentication *auth = &completion->auth;
	json_t *account;

	if (principal == NULL)
		return fail_with(completion,
		                 (struct sign_in_failure){
		                     403,
		                     AUTH_NAME_TAKEN
		                     " or, after a change of provider, sets oidc_previous_issuer",
		                     NAME_IN_USE});
	if (auth_is_blocked(auth->gateway, user->principal, "") ||
	    auth_is_blocked(auth->gateway, user->alias, ""))
		return fail(completion, 403, AUTH_USER_BLOCKED);
	if (reason != NULL)
		return fail_with(completion, (struct sign_in_failure){403, reason, NAME_IN_USE});
	/* A block of the current owner also holds for its successor. */
	(void)snprintf(auth->principal, sizeof auth->principal, "%s", owner);
	if (reject_lapsed(completion))
		return NULL;
	(void)snprintf(auth->principal, sizeof auth->principal, "%s", principal);
	account = json_pack("{s:s, s:o, s:s, s:I, s:s, s:O}", "principal", principal, "aliases",
	                    list_aliases(stored, principal, user->alias), "issuer",
	                    sign_in_settings()->issuer, "signed_in_ms",
	                    (json_int_t)frontend_agreed_wall_ms(completion->client.frontend),
	                    "email", user->email, "groups", user->groups);
	return account != NULL ? account : fail(completion, 503, status_text(ST_NOMEM));
}

static json_t *compute_account(struct completion *completion, const struct table_row *row)
{
	json_auto_t *stored = row->revision == 0 ? NULL : identity_row_decode(row);

	return row->revision != 0 && stored == NULL ? fail(completion, 503, status_text(ST_NOMEM))
	                                            : claim_name(completion, stored);
}

/* The provider may serve anyone, so only a user who may sign in becomes known. */
static void on_account_written(struct completion *completion)
{
	const char *user = completion->auth.caller.identity.user;

	code_limit_add_known_network(completion->network);
	if (keyring_seal(secrets_keyring(), KEYRING_BINDING("known"), text_view(user),
	                 &completion->known_cookie) != ST_OK)
		buf_reset(&completion->known_cookie);
	start_session(completion);
}

static const struct row_update account_update = {&provider_users_table, 0, compute_account,
                                                 on_account_written};

/* The reasons about credentials and claims name settings. Returns NULL for the others. */
static const char *summarize_exchange(const struct sign_in_exchange *exchange)
{
	if (exchange->response.outcome == OAUTH_BAD_CLIENT)
		return "the identity provider does not accept this gateway";
	if (exchange->response.outcome == OAUTH_ISSUED && exchange->response.tokens != NULL)
		return "the gateway cannot verify your account with the identity provider";
	return NULL;
}

static void on_exchanged(struct idp_call *call, enum sign_in_step outcome)
{
	struct completion *completion = CONTAINER_OF(call, struct completion, call);
	const struct sign_in_user *user = &call->exchange.user;
	json_auto_t *identity = user_identity_encode(
	    &(struct user_identity){.user = user->name, .groups = user->groups});
	const struct gateway *gw = completion->auth.gateway;
	char reason[FRONTEND_LOG_MAX];
	const char *refusal;

	idp_monitor_record(call, outcome);
	if (call->exchange.response.tokens != NULL)
		code_limit_refund(&completion->charge);
	auth_set_user(&completion->auth, user->principal, identity);
	if (outcome != OIDC_VERIFIED)
		(void)fail_with(completion, (struct sign_in_failure){
		                                outcome == OIDC_UNAVAILABLE ? 503 : 403,
		                                idp_describe(call->exchange.reason,
		                                             call->exchange.error.code, reason),
		                                summarize_exchange(&call->exchange)});
	else if (identity == NULL)
		(void)fail(completion, 503, status_text(ST_NOMEM));
	else if (idp_admit(gw, &completion->auth.caller.identity, user->email, &refusal) != ST_OK)
		(void)fail_with(completion, (struct sign_in_failure){
		                                idp_allow_list(gw) == NULL ? 503 : 403, refusal,
		                                "this gateway does not admit your account"});
	else
		update_row(completion, &account_update);
}

static bool charge_code(struct completion *completion, const struct http_head *head)
{
	char cookie[KEYRING_SEALED_LEN(USER_NAME_MAX) + 1];
	AUTO_BUF user = buf_with_limit(USER_NAME_MAX);
	bool is_known = cookie_value(head, KNOWN_COOKIE, cookie, sizeof cookie) == ST_OK &&
	                keyring_unseal(secrets_keyring(), KEYRING_BINDING("known"),
	                               text_view(cookie), &user) == ST_OK;

	return code_limit_charge(&completion->charge, completion->pending.secrets.state,
	                         completion->network, is_known ? buf_text(&user) : NULL,
	                         frontend_now_us(completion->client.frontend));
}

void sign_in_with_code(struct frontend *f, uint64_t connection, const struct http_head *head,
                       const struct pending_sign_in *pending, const char *code)
{
	struct completion *completion = new_completion(f, connection, pending);

	completion->network = gateway_client_network(gateway_of(f), connection, head);
	sign_in_exchange_init_code(&completion->call.exchange, idp_provider(), &pending->secrets,
	                           code);
	/* Leave the code unused, so that a reload can take it to another node. */
	if (frontend_is_loading(f) || frontend_is_rejecting(f))
		(void)fail(completion, 503, UNCONFIRMED);
	else if (frontend_is_resend(head))
		(void)fail(completion, 500, CALLBACK_RESENT);
	else if (!charge_code(completion, head) ||
	         !idp_call_start(&completion->call, IDP_SIGN_IN, EXCHANGE_TIMEOUT_MS, on_exchanged))
		(void)fail(
		    completion, 429,
		    "there are too many attempts from this address or at this node; try again "
		    "in a moment");
	else
		completion->has_sent_code = true;
}
