#include "node/feature/upstream_oauth/attempt.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/rand.h>

#include "auth/upstream_oauth/authorization.h"
#include "auth/upstream_oauth/discovery.h"
#include "auth/upstream_oauth/registration.h"
#include "gateway/audit/audit.h"
#include "gateway/audit/client.h"
#include "gateway/frontend/browser.h"
#include "gateway/frontend/tables.h"
#include "lib/http/io/fetch.h"
#include "lib/web/form.h"
#include "lib/web/html.h"
#include "lib/web/page.h"
#include "mcp/jsonrpc.h"
#include "node/feature/fetch/guard.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/sign_in.h"
#include "node/feature/upstream_oauth/grants.h"
#include "node/feature/upstream_oauth/link.h"
#include "upstream/login.h"

#define COOKIE_NAME "erlmcp-connect"
/* The cookie works only in its browser session, and only while the upstream keeps its URL. */
#define COOKIE_BINDING(session, attempt) \
	KEYRING_BINDING("connect", (session)->id, (attempt)->upstream, (attempt)->url)

enum { ATTEMPTS_MAX = 256, USER_ATTEMPTS_MAX = 4, CAUSE_SIZE = 512 };

/* One request. It outlives its connection, and is freed when it responds. */
struct attempt {
	struct queue link;
	struct connect_attempts *attempts;
	uint64_t connection;
	char address[ADDRESS_TEXT_MAX];
	char user[USER_NAME_MAX];
	char *upstream; /* its name; owned, like all that follows */
	char *url;
	struct http_fetch fetch;

	/* For the link. */
	char further_scope[CONNECT_SCOPE_SIZE];
	struct discovery discovery;
	struct buf scope;
	struct buf redirect_uri;

	json_t *pending; /* see auth/upstream_oauth/authorization.h */
	json_t *tokens;  /* the token response */
};

/* --- Outcomes --------------------------------------------------------------------------------- */

static void send_rejection(struct frontend *f, uint64_t connection, struct call_record record,
                           unsigned code)
{
	struct gateway *gw = gateway_of(f);
	char id[REQUEST_ID_SIZE];
	struct buf html;

	gateway_next_request_id(gw, id);
	record.request_id = id;
	record.method = "(PAGE)";
	record.tool = "connect";
	record.outcome = code == 403  ? CALL_OUTCOME_FORBIDDEN
	                 : code < 500 ? CALL_OUTCOME_INVALID
	                              : CALL_OUTCOME_UNAVAILABLE;
	(void)audit_log_record(gw->audit, &record);
	page_begin(&html, "Not connected");
	html_printf(&html,
	            "<p class=\"error\" role=\"alert\">Cannot connect %s: %s.</p>"
	            "<p>Start again from <a href=\"%s/account\">your account</a>. If that does not "
	            "help, give an operator this request ID: %s</p>",
	            record.upstream != NULL ? record.upstream : "the server", record.reason,
	            sign_in_base_url(), id);
	frontend_send_page(f, connection, code, &html, NULL);
}

void connect_reject(struct frontend *f, const struct connect_request *request, unsigned code,
                    const char *cause)
{
	struct call_record record =
	    gateway_describe_call(gateway_of(f), NULL, NULL, frontend_now_us(f));
	char address[ADDRESS_TEXT_MAX];

	gateway_client_address(gateway_of(f), request->connection, request->head, address);
	record.address = address;
	record.user = request->session != NULL ? request->session->caller.identity.user : NULL;
	record.upstream = request->login != NULL ? request->login->name : NULL;
	record.reason = cause;
	send_rejection(f, request->connection, record, code);
}

static void attempt_free(struct attempt *attempt)
{
	queue_remove(&attempt->link);
	http_fetch_close(&attempt->fetch);
	discovery_close(&attempt->discovery);
	buf_close(&attempt->scope);
	buf_close(&attempt->redirect_uri);
	json_decref(attempt->pending);
	json_decref(attempt->tokens);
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
	send_rejection(f, attempt->connection, record, code);
	attempt_free(attempt);
}

/* Fail with the outcome of the latest fetch. A response's body is not shown: it may be a secret. */
static void attempt_fail_fetch(struct attempt *attempt, const char *what)
{
	const struct http_fetch *fetch = &attempt->fetch;
	char cause[CAUSE_SIZE];

	if (fetch->failure[0] != '\0')
		(void)snprintf(cause, sizeof cause, "%s failed: %s", what, fetch->failure);
	else
		(void)snprintf(cause, sizeof cause, "%s failed with HTTP status %u", what,
		               fetch->code);
	attempt_fail(attempt, fetch->failure[0] != '\0' || fetch->code >= 500 ? 503 : 502, cause);
}

static bool has_room(const struct connect_attempts *attempts, const char *user)
{
	unsigned all = 0;
	unsigned own = 0;

	for (struct queue *pos = attempts->running.next; pos != &attempts->running;
	     pos = pos->next) {
		all++;
		own += strcmp(CONTAINER_OF(pos, struct attempt, link)->user, user) == 0;
	}
	return all < ATTEMPTS_MAX && own < USER_ATTEMPTS_MAX;
}

/* Returns NULL after responding. */
static struct attempt *attempt_new(struct connect_attempts *attempts,
                                   const struct connect_request *request)
{
	const char *user = request->session->caller.identity.user;
	struct attempt *attempt = has_room(attempts, user) ? calloc(1, sizeof *attempt) : NULL;

	if (attempt != NULL) {
		queue_push(&attempts->running, &attempt->link);
		attempt->attempts = attempts;
		attempt->connection = request->connection;
		gateway_client_address(gateway_of(attempts->frontend), request->connection,
		                       request->head, attempt->address);
		(void)snprintf(attempt->user, sizeof attempt->user, "%s", user);
		attempt->upstream = strdup(request->login->name);
		attempt->url = strdup(request->login->url);
		buf_init(&attempt->scope, (size_t)2 * DISCOVERY_SCOPE_SIZE);
		buf_init(&attempt->redirect_uri, SIZE_MAX);
		connect_write_url(CONNECT_CALLBACK_PATH, request->login->name,
		                  &attempt->redirect_uri);
		if (attempt->upstream != NULL && attempt->url != NULL &&
		    buf_text(&attempt->redirect_uri) != NULL)
			return attempt;
		attempt_free(attempt);
	}
	connect_reject(attempts->frontend, request, 503, "too many attempts are in progress");
	return NULL;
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

	if (http_fetch_start(&attempt->fetch, attempt->attempts->pool, &request,
	                     DISCOVERY_DOCUMENT_MAX, on_done) != ST_OK)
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
	if (!upstream_set_find_login(gateway_of(f)->config.upstreams, attempt->upstream,
	                             ret_login) ||
	    strcmp(ret_login->url, attempt->url) != 0) {
		attempt_fail(attempt, 503, "its configuration has changed");
		return NULL;
	}
	return session;
}

void connect_cancel_all(struct connect_attempts *attempts)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &attempts->running)
		attempt_free(CONTAINER_OF(pos, struct attempt, link));
}

/* --- The link --------------------------------------------------------------------------------- */

static const char *requested_scope(struct attempt *attempt)
{
	return attempt->scope.len == 0 ? NULL : buf_text(&attempt->scope);
}

static enum status seal_pending(const struct attempt *attempt,
                                const struct browser_session *session, struct buf *sealed)
{
	struct buf plain;
	enum status st;

	buf_init(&plain, SIZE_MAX);
	rpc_put_value(&plain, attempt->pending);
	st = buf_status(&plain);
	if (st == ST_OK)
		st = keyring_seal(secrets_keyring(), COOKIE_BINDING(session, attempt),
		                  buf_view(&plain), sealed);
	buf_close(&plain);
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
	                                              .scope = requested_scope(attempt),
	                                              .random = random,
	                                              .now_ms = frontend_agreed_wall_ms(f)};
	struct buf sealed;
	struct buf url;
	enum status st;

	buf_init(&sealed, COOKIE_VALUE_MAX);
	buf_init(&url, SIZE_MAX);
	if (RAND_bytes(random, sizeof random) == 1)
		attempt->pending = authorization_begin(&request, &url);
	st = attempt->pending == NULL ? ST_NOMEM : seal_pending(attempt, session, &sealed);
	if (st == ST_OK && buf_text(&sealed) != NULL) {
		frontend_redirect(
		    f, attempt->connection, buf_text(&url),
		    (const struct cookie[]){
		        {COOKIE_NAME, buf_text(&sealed), AUTHORIZATION_LIFETIME_S}, {0}});
		attempt_free(attempt);
	} else if (st == ST_OK || st == ST_LIMIT) {
		attempt_fail(attempt, 502, "its URLs and client ID are too long for a cookie");
	} else {
		attempt_fail(attempt, 503, "the request cannot be encrypted");
	}
	buf_close(&sealed);
	buf_close(&url);
	json_decref(client);
}

static bool accepts_document(const struct attempt *attempt)
{
	return strncmp(sign_in_base_url(), "https:", strlen("https:")) == 0 &&
	       json_is_true(json_object_get(attempt->discovery.server,
	                                    "client_id_metadata_document_supported"));
}

static void redirect_with_document(struct attempt *attempt, const struct browser_session *session)
{
	struct buf id;

	buf_init(&id, SIZE_MAX);
	connect_write_url(CONNECT_CLIENT_PATH, attempt->upstream, &id);
	redirect_to_server(attempt, session,
	                   registration_known_client(&attempt->discovery, buf_text(&id), NULL));
	buf_close(&id);
}

static void on_registered(struct http_fetch *fetch)
{
	struct attempt *attempt = CONTAINER_OF(fetch, struct attempt, fetch);
	struct upstream_login login;
	const struct browser_session *session = attempt_resume(attempt, &login);
	json_t *client = NULL;

	if (session == NULL)
		return;
	if (fetch->failure[0] == '\0')
		client = registration_read_response(&attempt->discovery, fetch->code,
		                                    buf_view(&fetch->body));
	if (client != NULL)
		redirect_to_server(attempt, session, client);
	else if (accepts_document(attempt))
		redirect_with_document(attempt, session);
	else
		attempt_fail_fetch(attempt, "registering with its authorization server");
}

static void register_client(struct attempt *attempt, const char *endpoint)
{
	json_t *request = registration_request(
	    &attempt->discovery, buf_text(&attempt->redirect_uri), requested_scope(attempt));
	struct buf body;

	buf_init(&body, SIZE_MAX);
	if (request != NULL)
		rpc_put_value(&body, request);
	if (request != NULL && buf_status(&body) == ST_OK)
		attempt_fetch(attempt, endpoint,
		              "Content-Type: application/json\nAccept: application/json\n",
		              buf_view(&body), on_registered);
	else
		attempt_fail(attempt, 502, "its scopes are invalid");
	buf_close(&body);
	json_decref(request);
}

/* MCP recommends the metadata document before dynamic registration. But the server must fetch that
 * document, and it cannot reach a gateway on a private network. */
static void choose_client(struct attempt *attempt)
{
	const struct discovery *discovery = &attempt->discovery;
	const char *endpoint = discovery_server_text(discovery, "registration_endpoint");
	struct upstream_login login;
	const struct browser_session *session = attempt_resume(attempt, &login);

	if (session == NULL)
		return;
	authorization_select_scope(discovery, login.scope, attempt->further_scope, &attempt->scope);
	if (buf_text(&attempt->scope) == NULL)
		attempt_fail(attempt, 502, "it asks for too many scopes");
	else if (login.issuer != NULL &&
	         strcmp(login.issuer, discovery_server_text(discovery, "issuer")) != 0)
		attempt_fail(attempt, 503, "its configuration has changed");
	else if (login.client_id != NULL)
		redirect_to_server(
		    attempt, session,
		    registration_known_client(discovery, login.client_id, login.client_secret));
	else if (endpoint != NULL)
		register_client(attempt, endpoint);
	else if (accepts_document(attempt))
		redirect_with_document(attempt, session);
	else
		attempt_fail(
		    attempt, 502,
		    "its authorization server needs a preregistered client. An operator must "
		    "set \"issuer\" and \"clientId\" in \"oauth\"");
}

static void on_metadata(struct http_fetch *fetch);

static void continue_discovery(struct attempt *attempt)
{
	const char *url = discovery_next_url(&attempt->discovery);

	if (url != NULL)
		attempt_fetch(attempt, url, "Accept: application/json\n",
		              (struct bytes_view){NULL, 0}, on_metadata);
	else if (attempt->discovery.server != NULL)
		choose_client(attempt);
	else
		attempt_fail(attempt, attempt->fetch.code >= 500 ? 503 : 502,
		             attempt->discovery.error);
}

static void on_metadata(struct http_fetch *fetch)
{
	struct attempt *attempt = CONTAINER_OF(fetch, struct attempt, fetch);

	/* An error page may exceed the limit on the body. */
	if (fetch->failure[0] != '\0' && fetch->code < 300) {
		attempt_fail_fetch(attempt, "fetching its OAuth metadata");
		return;
	}
	discovery_on_response(&attempt->discovery, fetch->code, buf_view(&fetch->body));
	continue_discovery(attempt);
}

void connect_begin(struct connect_attempts *attempts, const struct connect_request *request,
                   const char *further_scope)
{
	const struct upstream_login *login = request->login;
	struct attempt *attempt = attempt_new(attempts, request);

	if (attempt == NULL)
		return;
	(void)snprintf(attempt->further_scope, sizeof attempt->further_scope, "%s", further_scope);
	discovery_start(&attempt->discovery, login->url, login->challenge, login->issuer);
	continue_discovery(attempt);
}

/* --- The callback ----------------------------------------------------------------------------- */

static void send_success(const struct attempt *attempt)
{
	struct frontend *f = attempt->attempts->frontend;
	struct upstream_login login;
	struct buf html;

	if (upstream_set_find_login(gateway_of(f)->config.upstreams, attempt->upstream, &login) &&
	    strcmp(login.url, attempt->url) == 0)
		upstream_on_connected(login.provider, json_string_value(json_object_get(
		                                          attempt->tokens, "access_token")));
	page_begin(&html, "Connected");
	html_printf(
	    &html,
	    "<p class=\"notice\" role=\"status\">%s is connected for %s. Return to your "
	    "client and retry.</p><p><a class=\"button\" href=\"%s/account\">Your account</a></p>",
	    attempt->upstream, attempt->user, sign_in_base_url());
	frontend_send_page(f, attempt->connection, 200, &html,
	                   (const struct cookie[]){{.name = COOKIE_NAME}, {0}});
}

static void on_stored(void *arg, enum status st)
{
	struct attempt *attempt = arg;

	if (st == ST_OK)
		send_success(attempt);
	if (st == ST_OK || st == ST_CLOSED)
		attempt_free(attempt);
	else if (st == ST_MALFORMED)
		attempt_fail(attempt, 502, "its authorization server issued no bearer token");
	else if (st == ST_LIMIT)
		attempt_fail(attempt, 503, "the gateway has no room for more accounts");
	else
		attempt_fail(attempt, 503,
		             "the cluster did not confirm that the account was stored");
}

static void on_token(struct http_fetch *fetch)
{
	struct attempt *attempt = CONTAINER_OF(fetch, struct attempt, fetch);
	const struct grant_origin origin = authorization_get_origin(attempt->pending);
	const struct grant_name name = {attempt->user, attempt->upstream, attempt->url};
	struct upstream_login login;
	struct buf response;

	if (fetch->failure[0] != '\0' || fetch->code != 200) {
		attempt_fail_fetch(attempt, "redeeming the code");
		return;
	}
	if (attempt_resume(attempt, &login) == NULL)
		return;
	/* The write cannot be canceled, so the attempt must not depend on the pool any longer. */
	response = fetch->body;
	attempt->tokens = json_loadb((const char *)response.base, response.len, 0, NULL);
	buf_init(&fetch->body, 0);
	http_fetch_close(fetch);
	queue_remove(&attempt->link);
	grants_store(gateway_of(attempt->attempts->frontend), &name, &origin, buf_view(&response),
	             on_stored, attempt);
	buf_close(&response);
}

static json_t *unseal_pending(const struct attempt *attempt, const struct connect_request *request)
{
	char sealed[COOKIE_VALUE_MAX + 1];
	json_t *pending = NULL;
	struct buf plain;

	buf_init(&plain, SIZE_MAX);
	if (cookie_value(request->head, COOKIE_NAME, sealed, sizeof sealed) == ST_OK &&
	    keyring_unseal(secrets_keyring(), COOKIE_BINDING(request->session, attempt),
	                   (struct bytes_view){(const uint8_t *)sealed, strlen(sealed)},
	                   &plain) == ST_OK)
		pending = json_loadb((const char *)plain.base, plain.len, 0, NULL);
	buf_close(&plain);
	return pending;
}

void connect_complete(struct connect_attempts *attempts, const struct connect_request *request)
{
	struct attempt *attempt = attempt_new(attempts, request);
	char code[AUTHORIZATION_CODE_SIZE];
	const char *problem;
	struct buf headers;
	struct buf form;

	if (attempt == NULL)
		return;
	attempt->pending = unseal_pending(attempt, request);
	problem = authorization_read_response(attempt->pending, form_of_query(request->head),
	                                      frontend_agreed_wall_ms(attempts->frontend), code);
	if (problem != NULL) {
		attempt_fail(attempt, 403, problem);
		return;
	}
	buf_init(&headers, SIZE_MAX);
	buf_init(&form, SIZE_MAX);
	if (authorization_encode_token_request(attempt->pending, code, &headers, &form))
		attempt_fetch(attempt, authorization_get_origin(attempt->pending).token_endpoint,
		              buf_text(&headers), buf_view(&form), on_token);
	else
		attempt_fail(attempt, 503, status_text(ST_NOMEM));
	buf_close(&headers);
	buf_close(&form);
}
