#include "node/feature/upstream_oauth/attempt.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/rand.h>

#include "auth/oauth_client/code_flow.h"
#include "auth/upstream_oauth/authorization.h"
#include "auth/upstream_oauth/discovery.h"
#include "auth/upstream_oauth/registration.h"
#include "gateway/audit/audit.h"
#include "gateway/audit/client.h"
#include "gateway/core/digest.h"
#include "gateway/frontend/browser.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/http/io/fetch.h"
#include "lib/web/form.h"
#include "mcp/jsonrpc.h"
#include "node/feature/fetch/guard.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/result.h"
#include "node/feature/sign_in/sign_in.h"
#include "node/feature/upstream_oauth/clients.h"
#include "node/feature/upstream_oauth/grants.h"
#include "node/feature/upstream_oauth/link.h"
#include "replication/store/store.h"
#include "upstream/auth/token_response.h"
#include "upstream/catalog.h"
#include "upstream/login.h"

#define COOKIE_NAME "erlmcp-connect"
/* The cookie works only in its browser session, and only while the upstream keeps its URL. */
#define COOKIE_BINDING(session, attempt) \
	KEYRING_BINDING("connect", (session)->id, (attempt)->upstream, (attempt)->url)

enum {
	ATTEMPTS_MAX = 256,
	USER_ATTEMPTS_MAX = 4,
	USER_FAILURES_MAX = 6, /* per upstream, node and window */
	FAILURE_WINDOW_MS = 15 * 60 * 1000,
	CHECK_INTERVAL_MS = 3600 * 1000,
	CHECK_RETRY_MS = 60 * 1000,
	COOKIE_NAME_SIZE = sizeof COOKIE_NAME + 1 + 12,
	COOKIE_BYTES_ROOMY = 4096, /* all cookies must fit in the 8 KiB that proxies allow */
};

/* One request. It outlives its connection, and is freed when it responds. A periodic check is
 * an attempt without a user or a connection, which ends after discovery. */
struct attempt {
	struct queue link;
	struct connect_attempts *attempts;
	uint64_t connection;
	char address[ADDRESS_TEXT_MAX];
	char user[USER_NAME_MAX];
	char *upstream; /* its name; owned, like all that follows */
	char *url;
	struct http_fetch fetch;
	char cookie_name[COOKIE_NAME_SIZE];
	int64_t began_ms;    /* Unix time at which the user opened the link */
	bool has_sent;       /* a request to another server, so the browser's must not be resent */
	const char *summary; /* of a failure; see connect_reject() */

	/* For the link. */
	char further_scope[CONNECT_SCOPE_SIZE];
	struct discovery discovery;
	struct buf scope;
	struct buf redirect_uri;
	struct client_lookup client;
	json_t *abandoned; /* the `pending` of the browser's previous attempt, or NULL */

	json_t *pending; /* see auth/upstream_oauth/authorization.h */
	json_t *grant;
	struct oauth_request request;
};

/* --- Outcomes --------------------------------------------------------------------------------- */

static void audit_attempt(struct gateway *gw, struct call_record record,
                          char ret_id[REQUEST_ID_SIZE])
{
	gateway_next_request_id(gw, ret_id);
	record.request_id = ret_id;
	record.method = "(PAGE)";
	record.tool = "connect";
	(void)audit_log_record(gw->audit, &record);
}

/* result has the status, and the time of its claim. */
static void send_rejection(struct frontend *f, uint64_t connection, struct call_record record,
                           struct page_result result, const char *summary)
{
	struct gateway *gw = gateway_of(f);
	char id[REQUEST_ID_SIZE];
	AUTO_BUF message = buf_with_limit(SIZE_MAX);

	if (result.status == 403)
		record.outcome = CALL_OUTCOME_FORBIDDEN;
	else
		record.outcome =
		    result.status < 500 ? CALL_OUTCOME_INVALID : CALL_OUTCOME_UNAVAILABLE;
	audit_attempt(gw, record, id);
	buf_printf(&message,
	           "Cannot connect %s: %s.\nTry again. If that does not "
	           "help, give an operator this request ID: %s",
	           record.upstream != NULL ? record.upstream : "the server",
	           summary != NULL ? summary : record.reason, id);
	result.claim = record.upstream != NULL ? CLAIM_NOT_CONNECTED : CLAIM_NOTHING;
	result.upstream = record.upstream;
	result.title = "Connecting failed";
	result.message = buf_text(&message);
	result.detail = summary != NULL ? record.reason : NULL;
	result_send(f, connection, &result, NULL);
}

void connect_reject(struct frontend *f, const struct connect_request *request, unsigned code,
                    const char *cause, const char *summary)
{
	struct call_record record =
	    gateway_describe_call(gateway_of(f), NULL, NULL, frontend_now_us(f));
	char address[ADDRESS_TEXT_MAX];

	gateway_client_address(gateway_of(f), request->connection, request->head, address);
	record.address = address;
	record.user = request->session != NULL ? request->session->caller.identity.user : NULL;
	record.upstream = request->login != NULL ? request->login->name : NULL;
	record.reason = cause;
	send_rejection(f, request->connection, record,
	               (struct page_result){.status = code, .since_ms = frontend_agreed_wall_ms(f)},
	               summary);
}

static void attempt_free(struct attempt *attempt)
{
	queue_remove(&attempt->link);
	http_fetch_close(&attempt->fetch);
	client_lookup_close(&attempt->client);
	discovery_close(&attempt->discovery);
	buf_close(&attempt->scope);
	buf_close(&attempt->redirect_uri);
	json_decref(attempt->pending);
	json_decref(attempt->abandoned);
	json_decref(attempt->grant);
	oauth_request_close(&attempt->request);
	free(attempt->upstream);
	free(attempt->url);
	free(attempt);
}

static void attempt_fail(struct attempt *attempt, unsigned code, const char *cause)
{
	struct frontend *f = attempt->attempts->frontend;
	struct call_record record =
	    gateway_describe_call(gateway_of(f), NULL, NULL, frontend_now_us(f));

	record.address = attempt->address;
	record.user = attempt->user;
	record.upstream = attempt->upstream;
	record.reason = cause;
	if (code > 500 && attempt->has_sent)
		code = 500;
	if (attempt->user[0] != '\0')
		send_rejection(f, attempt->connection, record,
		               (struct page_result){.status = code, .since_ms = attempt->began_ms},
		               attempt->summary);
	attempt_free(attempt);
}

static bool find_login(const struct attempt *attempt, struct upstream_login *ret)
{
	return upstream_set_find_login(gateway_of(attempt->attempts->frontend)->config.upstreams,
	                               attempt->upstream, ret) &&
	       strcmp(ret->url, attempt->url) == 0;
}

static const char *advice_for(const char *code)
{
	static const char *const advice[][2] = {
	    {"invalid_scope", ". An operator can set \"scope\" in \"oauth\""},
	    {"invalid_target", ". An operator can set \"resource\": false in \"oauth\""},
	    {"invalid_client",
	     ". An operator must check \"clientSecret\" and \"authMethod\" in \"oauth\""}};

	for (size_t i = 0; i < ARRAY_LEN(advice); i++) {
		if (strcmp(code, advice[i][0]) == 0)
			return advice[i][1];
	}
	return "";
}

/* Only operators see the provider's description. With status 403, the error is about this user, or
 * the user may have made it up, so it does not count against the upstream. */
static void attempt_fail_at_provider(struct attempt *attempt, unsigned code, const char *step,
                                     const struct oauth_error *error)
{
	char text[OAUTH_PROBLEM_SIZE];
	char summary[OAUTH_PROBLEM_SIZE];
	struct upstream_login login;

	(void)snprintf(text, sizeof text, "%s%s%s", step, error->detail, advice_for(error->code));
	if (find_login(attempt, &login)) {
		upstream_login_log(&login, attempt->user, text);
		if (code != 403)
			memcpy(login.health->request_problem, text, sizeof text);
	}
	(void)snprintf(text, sizeof text, "%s%s%s", step, error->summary, advice_for(error->code));
	(void)snprintf(summary, sizeof summary, "%s%s", step, error->summary);
	if (advice_for(error->code)[0] != '\0')
		attempt->summary = summary;
	attempt_fail(attempt, code, text);
}

static bool has_room(const struct connect_attempts *attempts, const char *user)
{
	unsigned all = 0;
	unsigned own = 0;

	QUEUE_EACH (struct attempt, attempt, &attempts->running, link) {
		all++;
		own += strcmp(attempt->user, user) == 0;
	}
	return all < ATTEMPTS_MAX && own < USER_ATTEMPTS_MAX;
}

/* All users share the rate limit of a token endpoint, so each request counts against its user until
 * it succeeds. Adds change to the count, unless that would exceed limit. */
static bool count_failure(const struct attempt *attempt, int change, int limit)
{
	struct connect_attempts *attempts = attempt->attempts;
	const int64_t now_ms = frontend_now_us(attempts->frontend) / 1000;
	json_t *users;
	json_int_t count;

	if (attempts->failures == NULL ||
	    now_ms - attempts->failures_since_ms >= FAILURE_WINDOW_MS) {
		json_decref(attempts->failures);
		attempts->failures = json_object();
		attempts->failures_since_ms = now_ms;
	}
	if (json_object_get(attempts->failures, attempt->upstream) == NULL)
		(void)json_object_set_new(attempts->failures, attempt->upstream, json_object());
	users = json_object_get(attempts->failures, attempt->upstream);
	count = json_get_int(users, attempt->user) + change;
	return count <= limit &&
	       json_object_set_new(users, attempt->user, json_integer(count)) == 0;
}

static struct attempt *attempt_new(struct connect_attempts *attempts,
                                   const struct upstream_login *login)
{
	struct attempt *attempt = xcalloc(1, sizeof *attempt);

	queue_push(&attempts->running, &attempt->link);
	attempt->attempts = attempts;
	attempt->upstream = xstrdup(login->name);
	attempt->url = xstrdup(login->url);
	buf_init(&attempt->scope, (size_t)2 * DISCOVERY_SCOPE_SIZE);
	buf_init(&attempt->redirect_uri, SIZE_MAX);
	connect_write_url(CONNECT_CALLBACK_PATH, login->name, &attempt->redirect_uri);
	if (buf_text(&attempt->redirect_uri) != NULL)
		return attempt;
	attempt_free(attempt);
	return NULL;
}

/* Each upstream has its own cookie, so that several tabs can connect at once. They share one while
 * a node of an earlier release may get the callback, or if the browser has too many cookies. */
static void choose_cookie(struct attempt *attempt, const struct http_head *head)
{
	char digest[GRANT_DIGEST_SIZE];
	char value[COOKIE_VALUE_MAX + 1];
	size_t cookie_bytes = 0;

	grant_digest(attempt->upstream, digest);
	(void)snprintf(attempt->cookie_name, COOKIE_NAME_SIZE, COOKIE_NAME "-%.12s", digest);
	if (cookie_value(head, attempt->cookie_name, value, sizeof value) == ST_OK)
		return;
	for (size_t i = 0; i < head->n_headers; i++) {
		if (http_text_iequals(&head->headers[i].name, "Cookie"))
			cookie_bytes += head->headers[i].value.len;
	}
	if (cookie_bytes > COOKIE_BYTES_ROOMY ||
	    frontend_state_version(attempt->attempts->frontend) < STATE_VERSION_0_12)
		(void)snprintf(attempt->cookie_name, COOKIE_NAME_SIZE, COOKIE_NAME);
}

/* Returns NULL after responding. */
static struct attempt *attempt_admit(struct connect_attempts *attempts,
                                     const struct connect_request *request)
{
	const char *user = request->session->caller.identity.user;
	struct attempt *attempt =
	    has_room(attempts, user) ? attempt_new(attempts, request->login) : NULL;

	if (attempt == NULL) {
		connect_reject(attempts->frontend, request, 503,
		               "too many attempts are in progress", NULL);
		return NULL;
	}
	attempt->connection = request->connection;
	attempt->began_ms = frontend_agreed_wall_ms(attempts->frontend);
	choose_cookie(attempt, request->head);
	gateway_client_address(gateway_of(attempts->frontend), request->connection, request->head,
	                       attempt->address);
	(void)snprintf(attempt->user, sizeof attempt->user, "%s", user);
	return attempt;
}

/* Send a request to a URL from metadata. It is a POST if it has a body. */
static void attempt_fetch(struct attempt *attempt, const char *url, const char *headers,
                          struct bytes_view body, void (*on_done)(struct http_fetch *fetch))
{
	const struct http_client_request request = {.method = body.len > 0 ? "POST" : "GET",
	                                            .url = url,
	                                            .headers = headers,
	                                            .body = body,
	                                            .at_most_once = body.len > 0,
	                                            .guard = fetch_guard()};

	attempt->has_sent = true;
	if (http_fetch_start(&attempt->fetch, attempt->attempts->pool, &request, OAUTH_DOCUMENT_MAX,
	                     on_done) != ST_OK)
		attempt_fail(attempt, 503, status_text(ST_NOMEM));
}

/* While another server responded, the session may have ended or the upstream may have changed.
 * Returns NULL after failing the attempt. */
static const struct browser_session *attempt_resume(struct attempt *attempt,
                                                    struct upstream_login *ret_login)
{
	struct frontend *f = attempt->attempts->frontend;
	const struct browser_session *session = browser_session_of(f, attempt->connection);

	if (session == NULL) {
		attempt_fail(attempt, 403,
		             "the browser has disconnected, or its session has ended");
		return NULL;
	}
	if (!find_login(attempt, ret_login) || (attempt->discovery.server != NULL &&
	                                        attempt->discovery.options != ret_login->options)) {
		attempt_fail(attempt, 503, "its configuration has changed");
		return NULL;
	}
	return session;
}

void connect_cancel_all(struct connect_attempts *attempts)
{
	QUEUE_EACH (struct attempt, attempt, &attempts->running, link)
		attempt_free(attempt);
	json_decref(attempts->failures);
	attempts->failures = NULL;
}

/* --- The link --------------------------------------------------------------------------------- */

static json_t *unseal_pending(const struct attempt *attempt, const struct connect_request *request)
{
	char sealed[COOKIE_VALUE_MAX + 1];
	json_t *pending = NULL;
	AUTO_BUF plain = buf_with_limit(SIZE_MAX);

	if ((cookie_value(request->head, attempt->cookie_name, sealed, sizeof sealed) == ST_OK ||
	     cookie_value(request->head, COOKIE_NAME, sealed, sizeof sealed) == ST_OK) &&
	    keyring_unseal(secrets_keyring(), COOKIE_BINDING(request->session, attempt),
	                   text_view(sealed), &plain) == ST_OK)
		pending = json_parse(buf_view(&plain));
	return pending;
}

static enum status seal_pending(const struct attempt *attempt,
                                const struct browser_session *session, struct buf *sealed)
{
	AUTO_BUF plain = buf_with_limit(SIZE_MAX);
	enum status st;

	rpc_put_value(&plain, attempt->pending);
	st = buf_status(&plain);
	if (st == ST_OK)
		st = keyring_seal(secrets_keyring(), COOKIE_BINDING(session, attempt),
		                  buf_view(&plain), sealed);
	return st;
}

/* Takes ownership of client, which may be NULL. */
static void redirect_to_server(struct attempt *attempt, const struct browser_session *session,
                               json_t *client)
{
	struct frontend *f = attempt->attempts->frontend;
	uint8_t random[AUTHORIZATION_RANDOM_SIZE];
	const struct authorization_request request = {.discovery = &attempt->discovery,
	                                              .client = client,
	                                              .redirect_uri =
	                                                  buf_text(&attempt->redirect_uri),
	                                              .scope = buf_text(&attempt->scope),
	                                              .random = random,
	                                              .now_ms = frontend_agreed_wall_ms(f)};
	AUTO_BUF sealed = buf_with_limit(COOKIE_VALUE_MAX);
	AUTO_BUF url = buf_with_limit(SIZE_MAX);
	enum status st;

	if (RAND_bytes(random, sizeof random) == 1)
		attempt->pending = authorization_begin(&request, &url);
	st = attempt->pending == NULL ? ST_NOMEM : seal_pending(attempt, session, &sealed);
	if (st == ST_OK && buf_text(&sealed) != NULL) {
		frontend_redirect(
		    f, attempt->connection, buf_text(&url),
		    (const struct cookie[]){
		        {attempt->cookie_name, buf_text(&sealed), AUTHORIZATION_LIFETIME_S}, {0}});
		attempt_free(attempt);
	} else if (st == ST_OK || st == ST_LIMIT) {
		attempt_fail(attempt, 500,
		             "its URLs and client credentials exceed the 4000 bytes of a cookie");
	} else {
		attempt_fail(attempt, 503, "the request cannot be encrypted");
	}
	json_decref(client);
}

static bool accepts_document(const struct attempt *attempt)
{
	return strncmp(sign_in_base_url(), "https:", strlen("https:")) == 0 &&
	       json_get_bool(attempt->discovery.server, "client_id_metadata_document_supported");
}

static void redirect_with_document(struct attempt *attempt, const struct browser_session *session)
{
	AUTO_BUF id = buf_with_limit(SIZE_MAX);

	connect_write_url(CONNECT_CLIENT_PATH, attempt->upstream, &id);
	redirect_to_server(attempt, session,
	                   registration_known_client(&attempt->discovery, buf_text(&id), NULL));
}

static void on_client(struct client_lookup *lookup, json_t *client)
{
	struct attempt *attempt = CONTAINER_OF(lookup, struct attempt, client);
	struct upstream_login login;
	const struct browser_session *session = attempt_resume(attempt, &login);

	if (session == NULL)
		return;
	if (client != NULL)
		redirect_to_server(attempt, session, json_incref(client));
	else if (accepts_document(attempt))
		redirect_with_document(attempt, session);
	else
		attempt_fail_at_provider(
		    attempt, 500,
		    "registering with its authorization server failed: ", &lookup->error);
}

/* MCP recommends the metadata document before dynamic registration. But the server must fetch that
 * document, and it cannot reach a gateway on a private network. */
static void choose_client(struct attempt *attempt)
{
	const struct discovery *discovery = &attempt->discovery;
	const char *client_id = json_opt_str(discovery->options, "clientId");
	struct upstream_login login;
	const struct browser_session *session = attempt_resume(attempt, &login);

	if (session == NULL)
		return;
	authorization_select_scope(discovery, attempt->further_scope, &attempt->scope);
	attempt->client =
	    (struct client_lookup){.upstream = attempt->upstream,
	                           .discovery = discovery,
	                           .redirect_uri = buf_text(&attempt->redirect_uri),
	                           .scope = buf_text(&attempt->scope),
	                           .abandoned_id = json_opt_str(
	                               json_object_get(attempt->abandoned, "client"), "client_id"),
	                           .done = on_client};
	if (attempt->abandoned != NULL && !count_failure(attempt, 1, USER_FAILURES_MAX / 2))
		attempt->client.abandoned_id = NULL;
	if (attempt->client.scope == NULL)
		attempt_fail(attempt, 500, "the scopes that it asks for exceed 16 KiB");
	else if (client_id != NULL)
		redirect_to_server(
		    attempt, session,
		    registration_known_client(discovery, client_id,
		                              json_opt_str(login.options, "clientSecret")));
	else if (json_opt_str(discovery->server, "registration_endpoint") != NULL)
		client_lookup_start(&attempt->client);
	else
		redirect_with_document(attempt, session);
}

/* problem is a buffer of OAUTH_PROBLEM_SIZE bytes, which is empty after a success. */
static void finish_discovery(struct attempt *attempt, char *problem)
{
	const int64_t wait_ms = oauth_wait_ms(attempt->fetch.code, attempt->fetch.retry_after_ms);
	const int64_t retry_ms = wait_ms > CHECK_RETRY_MS ? wait_ms : CHECK_RETRY_MS;
	struct upstream_login login;

	if (!find_login(attempt, &login) || login.options != attempt->discovery.options) {
		attempt_fail(attempt, 503, "its configuration has changed");
		return;
	}
	upstream_login_redact(&login, problem, OAUTH_PROBLEM_SIZE);
	if (problem[0] != '\0' && strcmp(problem, login.health->discovery_problem) != 0)
		upstream_login_log(&login, "", problem);
	(void)snprintf(login.health->discovery_problem, OAUTH_PROBLEM_SIZE, "%s", problem);
	login.health->next_discovery_ms = frontend_now_us(attempt->attempts->frontend) / 1000 +
	                                  (problem[0] != '\0' ? retry_ms : CHECK_INTERVAL_MS);
	if (problem[0] != '\0') {
		attempt->summary =
		    "its login service is unavailable, or is not set up for this gateway";
		attempt_fail(attempt, 500, problem);
	} else if (attempt->user[0] != '\0') {
		choose_client(attempt);
	} else {
		attempt_free(attempt);
	}
}

static void on_metadata(struct http_fetch *fetch);

static void continue_discovery(struct attempt *attempt)
{
	const struct discovery *discovery = &attempt->discovery;
	const char *url = discovery_next_url(discovery);
	char problem[OAUTH_PROBLEM_SIZE];

	if (url != NULL) {
		attempt_fetch(attempt, url, "Accept: application/json\n",
		              (struct bytes_view){NULL, 0}, on_metadata);
		return;
	}
	(void)snprintf(problem, sizeof problem, "%s", discovery->error);
	if (discovery->server != NULL && json_opt_str(discovery->options, "clientId") == NULL &&
	    json_opt_str(discovery->server, "registration_endpoint") == NULL &&
	    !accepts_document(attempt))
		(void)snprintf(
		    problem, sizeof problem,
		    "its authorization server needs a preregistered client. An operator must "
		    "register the redirect URI %.250s, and set \"issuer\": \"%.250s\", "
		    "\"clientId\" and \"clientSecret\" in \"oauth\"",
		    buf_text(&attempt->redirect_uri), json_string_value(discovery->issuer));
	finish_discovery(attempt, problem);
}

static void on_metadata(struct http_fetch *fetch)
{
	struct attempt *attempt = CONTAINER_OF(fetch, struct attempt, fetch);
	char problem[OAUTH_PROBLEM_SIZE];

	/* An error page may exceed the limit on the body. */
	if (fetch->failure[0] != '\0' && fetch->code < 300) {
		(void)snprintf(problem, sizeof problem, "fetching its OAuth metadata failed: %s",
		               fetch->failure);
		oauth_sanitize(problem);
		finish_discovery(attempt, problem);
		return;
	}
	if (!discovery_follow_redirect(&attempt->discovery, fetch->code, fetch->location))
		discovery_on_response(&attempt->discovery, fetch->code, buf_view(&fetch->body));
	continue_discovery(attempt);
}

void connect_begin(struct connect_attempts *attempts, const struct connect_request *request,
                   const char *further_scope)
{
	const struct upstream_login *login = request->login;
	const char *ceiling = discovery_scope_ceiling(login->options);
	struct attempt *attempt = attempt_admit(attempts, request);
	char problem[OAUTH_PROBLEM_SIZE];

	if (attempt == NULL)
		return;
	if (ceiling != NULL && !oauth_scope_covers(ceiling, further_scope)) {
		(void)snprintf(
		    problem, sizeof problem,
		    "it asks for the scopes \"%.300s\", but the operator has set \"scope\": "
		    "\"%.300s\" in \"oauth\"",
		    further_scope, ceiling);
		oauth_sanitize(problem);
		attempt->summary = "it asks for more permissions than an operator has allowed";
		attempt_fail(attempt, 403, problem);
		return;
	}
	(void)snprintf(attempt->further_scope, sizeof attempt->further_scope, "%s", further_scope);
	attempt->abandoned = unseal_pending(attempt, request);
	discovery_start(&attempt->discovery, login->url, login->challenge, login->options);
	continue_discovery(attempt);
}

void connect_check_upstreams(struct connect_attempts *attempts)
{
	const struct upstream_set *upstreams = gateway_of(attempts->frontend)->config.upstreams;
	const int64_t now_ms = frontend_now_us(attempts->frontend) / 1000;
	struct upstream_login login;

	for (size_t i = 0; upstream_set_login_at(upstreams, i, &login) && has_room(attempts, "");
	     i++) {
		struct attempt *check;

		if (now_ms < login.health->next_discovery_ms &&
		    strlen(login.challenge) == login.health->challenge_len)
			continue;
		login.health->next_discovery_ms = now_ms + CHECK_RETRY_MS;
		login.health->challenge_len = strlen(login.challenge);
		check = attempt_new(attempts, &login);
		if (check == NULL)
			return;
		discovery_start(&check->discovery, login.url, login.challenge, login.options);
		continue_discovery(check);
	}
}

/* --- The callback ----------------------------------------------------------------------------- */

static void send_connected(const struct attempt *attempt, const char *remark,
                           const struct cookie *cookies)
{
	struct frontend *f = attempt->attempts->frontend;
	AUTO_BUF message = buf_with_limit(SIZE_MAX);

	buf_printf(&message, "%s is connected for %s. %s",
	           upstream_set_title(gateway_of(f)->config.upstreams, attempt->upstream,
	                              attempt->upstream),
	           attempt->user, remark);
	result_send(f, attempt->connection,
	            &(struct page_result){.status = 200,
	                                  .claim = CLAIM_CONNECTED,
	                                  .upstream = attempt->upstream,
	                                  .message = buf_text(&message)},
	            cookies);
}

static void send_success(const struct attempt *attempt)
{
	struct frontend *f = attempt->attempts->frontend;
	const struct browser_session *session = browser_session_of(f, attempt->connection);
	struct upstream_login login;

	if (session != NULL && find_login(attempt, &login))
		upstream_load_tools(
		    login.provider,
		    gateway_principal_digest(gateway_of(f), session->caller.principal),
		    attempt->user, true);
	send_connected(attempt, "Return to your client and retry.",
	               (const struct cookie[]){{.name = attempt->cookie_name}, {0}});
}

static void on_stored(void *arg, enum status st)
{
	struct attempt *attempt = arg;
	const uint32_t version = frontend_state_version(attempt->attempts->frontend);
	char limit[TABLE_FULL_SIZE];

	if (st == ST_OK)
		send_success(attempt);
	if (st == ST_OK || st == ST_CLOSED)
		attempt_free(attempt);
	else if (st == ST_MALFORMED)
		attempt_fail(attempt, 500, OAUTH_TOKEN_TOO_LONG);
	else if (st == ST_LIMIT)
		attempt_fail(attempt, 503, table_describe_full(&grants_table, version, limit));
	else
		attempt_fail(attempt, 503,
		             "the cluster did not confirm that the account was stored");
}

static void on_token(struct http_fetch *fetch);

static void request_token(struct attempt *attempt)
{
	attempt_fetch(attempt, json_opt_str(attempt->grant, "token_endpoint"),
	              buf_text(&attempt->request.headers), buf_view(&attempt->request.body),
	              on_token);
}

static void on_token(struct http_fetch *fetch)
{
	struct attempt *attempt = CONTAINER_OF(fetch, struct attempt, fetch);
	const struct grant_name name = {attempt->user, attempt->upstream, attempt->url};
	struct oauth_response response = oauth_response_of_fetch(&attempt->request, fetch);
	struct upstream_login login;

	if (oauth_request_retry(&attempt->request, &response)) {
		request_token(attempt);
		return;
	}
	if (response.outcome == OAUTH_BAD_CLIENT)
		registered_client_discard(attempt->upstream,
		                          json_opt_str(attempt->grant, "client_id"));
	if (response.outcome != OAUTH_ISSUED) {
		attempt_fail_at_provider(attempt, response.outcome == OAUTH_REFUSED ? 403 : 500,
		                         "redeeming the code failed: ", &response.error);
	} else if (attempt_resume(attempt, &login) != NULL) {
		login.health->request_problem[0] = '\0';
		(void)count_failure(attempt, -1, USER_FAILURES_MAX);
		/* The write cannot be canceled, so the attempt must not depend on the pool any
		 * longer. */
		http_fetch_close(fetch);
		queue_remove(&attempt->link);
		grant_remember_method(attempt->grant, &attempt->request);
		grants_store(&name, authorization_issuer(attempt->pending), attempt->grant,
		             &response, on_stored, attempt);
	}
	json_decref(response.tokens);
}

/* Without a cookie, a repeated callback cannot be told from one with a wrong state. */
static void ignore_callback(const struct attempt *attempt)
{
	struct frontend *f = attempt->attempts->frontend;
	struct call_record record =
	    gateway_describe_call(gateway_of(f), NULL, NULL, frontend_now_us(f));
	char id[REQUEST_ID_SIZE];

	record.address = attempt->address;
	record.user = attempt->user;
	record.upstream = attempt->upstream;
	record.outcome = CALL_OUTCOME_INVALID;
	record.reason = "the browser has no pending attempt; the existing connection is unchanged";
	audit_attempt(gateway_of(f), record, id);
	send_connected(attempt, "This link changed nothing.", NULL);
}

void connect_complete(struct connect_attempts *attempts, const struct connect_request *request)
{
	struct attempt *attempt = attempt_admit(attempts, request);
	char code[AUTHORIZATION_CODE_SIZE];
	struct oauth_error error;

	if (attempt == NULL)
		return;
	attempt->pending = unseal_pending(attempt, request);
	attempt->began_ms = authorization_began_ms(attempt->pending, form_of_query(request->head));
	/* The callback may be repeated after it has succeeded, which deletes its cookie. */
	if (attempt->pending == NULL &&
	    grants_exists(&(struct grant_name){attempt->user, attempt->upstream, attempt->url})) {
		ignore_callback(attempt);
		attempt_free(attempt);
		return;
	}
	if (attempt->began_ms == 0) /* an older grant must not hide the failure */
		attempt->began_ms = frontend_agreed_wall_ms(attempts->frontend);
	if (!authorization_read_response(attempt->pending, form_of_query(request->head),
	                                 frontend_agreed_wall_ms(attempts->frontend), code,
	                                 &error)) {
		attempt_fail_at_provider(attempt, 403, "", &error);
		return;
	}
	if (!authorization_is_current(attempt->pending, request->login->options)) {
		attempt_fail(attempt, 503, "its configuration has changed");
		return;
	}
	if (frontend_is_resend(request->head)) {
		attempt_fail(attempt, 500, CALLBACK_RESENT);
		return;
	}
	if (!count_failure(attempt, 1, USER_FAILURES_MAX)) {
		attempt_fail(attempt, 429,
		             "too many of your attempts have failed; wait 15 minutes");
		return;
	}
	attempt->grant = authorization_redeem(attempt->pending, request->login->options, code,
	                                      &attempt->request);
	if (attempt->grant != NULL)
		request_token(attempt);
	else
		attempt_fail(attempt, 503, status_text(ST_NOMEM));
}
