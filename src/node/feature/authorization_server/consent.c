#include "node/feature/authorization_server/consent.h"

#include <inttypes.h>
#include <stdio.h>

#include <openssl/crypto.h>

#include "auth/authorization_server/authorize.h"
#include "gateway/core/state.h"
#include "gateway/frontend/browser.h"
#include "gateway/frontend/tables.h"
#include "lib/web/csrf.h"
#include "lib/web/form.h"
#include "lib/web/html.h"
#include "lib/web/page.h"
#include "mcp/server_url.h"
#include "node/feature/authorization_server/logins.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/result.h"

enum {
	CONSENT_LIFETIME_S = 1800,
	NONCE_SIZE = 33,
	PLAIN_MAX = sizeof(uint64_t) + SIGN_IN_DATA_MAX, /* the expiry time and the request */
	SEALED_SIZE = KEYRING_SEALED_LEN(PLAIN_MAX) + 1,
};

static const char cookie_name[] = "erlmcp-consent";
static const char no_key[] = "this server's secrets_key_file is missing or wrong";
static const char title[] = "Cannot connect the client";

static void audit_rejection(struct frontend *f, uint64_t connection, enum call_outcome outcome,
                            const char *cause)
{
	browser_record(
	    f, connection,
	    &(struct browser_event){.action = "authorize", .outcome = outcome, .reason = cause});
}

static enum call_outcome outcome_of(unsigned http_status)
{
	return http_status >= 500 ? CALL_OUTCOME_UNAVAILABLE : CALL_OUTCOME_UNAUTHENTICATED;
}

/* Reject a request that has done nothing, for a cause that is meant for operators or for the
 * client's authors. */
static void reject_request(struct frontend *f, uint64_t connection, unsigned http_status,
                           const char *cause)
{
	const bool is_temporary = http_status == 429 || http_status == 503;

	audit_rejection(f, connection, outcome_of(http_status), cause);
	result_send_page(
	    f, connection,
	    &(struct page_result){
	        .status = http_status,
	        .title = title,
	        .message = is_temporary
	                       ? "The gateway cannot check this client now. Try again shortly."
	                       : "The gateway does not accept this client's request. Start again "
	                         "from the client, and ask an operator if that does not help.",
	        .detail = cause},
	    NULL);
}

/* Report that the user's decision cannot be carried out. */
static void reject(struct frontend *f, uint64_t connection, unsigned http_status, const char *cause)
{
	char message[512];

	audit_rejection(f, connection, outcome_of(http_status), cause);
	(void)snprintf(message, sizeof message, "The client was not signed in: %s.", cause);
	result_send(
	    f, connection,
	    &(struct page_result){.status = http_status, .title = title, .message = message}, NULL);
}

static void return_to_client(struct frontend *f, uint64_t connection,
                             const struct authorization *authorization, const char *code,
                             struct authorization_error error, const struct cookie *cookies)
{
	AUTO_BUF url = buf_with_limit(HTTP_HEAD_MAX);

	authorization_append_response(&url, authorization, sign_in_base_url(), code, error);
	frontend_redirect(f, connection, buf_text(&url), cookies);
}

/* --- The consent page ------------------------------------------------------------------------ */

static void describe_request(struct buf *html, const struct authorization *authorization)
{
	const char *uri = authorization->redirect_uri;
	char origin[CLIENT_URL_SIZE];

	html_printf(html,
	            "<section><p>An application that calls itself <strong><bdi>%s</bdi></strong> "
	            "asks to use the tools at <code>%s%s</code> in your name, with your connected "
	            "accounts, until you revoke it on your account page.</p>",
	            authorization->client_name, sign_in_base_url(), authorization->resource);
	if (url_origin_length(authorization->client_id) > 0)
		html_printf(html, "<p>It is described at <code>%s</code>.</p>",
		            authorization->client_id);
	(void)snprintf(origin, sizeof origin, "%.*s", (int)url_origin_length(uri), uri);
	html_printf(
	    html,
	    "<p>Access goes to <strong>%s</strong>: <code>%s</code></p>"
	    "<p class=\"warning\">Anyone can choose that name. Continue only if you have just "
	    "started to connect this application yourself.</p>",
	    strncmp(uri, "https:", 6) == 0 ? origin : "a program on this computer", uri);
}

static enum status seal_request(const struct authorization *authorization, const char *nonce,
                                int64_t expires_ms, struct buf *out)
{
	AUTO_BUF plain = buf_with_limit(PLAIN_MAX);
	enum status st;

	buf_u64(&plain, (uint64_t)expires_ms);
	authorization_encode(&plain, authorization);
	st = buf_status(&plain);
	if (st == ST_OK)
		st = keyring_seal(secrets_keyring(), KEYRING_BINDING("consent", nonce),
		                  buf_view(&plain), out);
	return st;
}

static void send_consent_page(struct frontend *f, uint64_t connection, const struct http_head *head,
                              const struct authorization *authorization)
{
	char nonce[NONCE_SIZE];
	const struct cookie cookies[] = {{cookie_name, nonce, CONSENT_LIFETIME_S}, {0}};
	char token[CSRF_TOKEN_SIZE];
	AUTO_BUF sealed = buf_with_limit(SEALED_SIZE);
	struct buf html;
	enum status st;

	/* An existing cookie is kept, since other tabs may depend on it. */
	if (cookie_value(head, cookie_name, nonce, sizeof nonce) != ST_OK)
		(void)snprintf(nonce, sizeof nonce, "%016" PRIx64 "%016" PRIx64, frontend_random(f),
		               frontend_random(f));
	st = seal_request(authorization, nonce,
	                  frontend_agreed_wall_ms(f) + (int64_t)CONSENT_LIFETIME_S * 1000, &sealed);
	if (st == ST_OK) {
		csrf_token(nonce, token);
		page_begin(&html, "Allow access?");
		describe_request(&html, authorization);
		html_begin_form(&html, "authorize", token);
		html_hidden_field(&html, "request", buf_text(&sealed));
		html_printf(&html,
		            "<button name=\"decision\" value=\"deny\">Deny</button> "
		            "<button class=\"primary\" name=\"decision\" value=\"allow\">Allow"
		            "</button></form></section>");
		frontend_send_page(f, connection, 200, &html, cookies);
	} else if (st == ST_LIMIT) {
		reject_request(
		    f, connection, 400,
		    "client_id, redirect_uri and state together exceed about 2500 bytes");
	} else {
		reject_request(f, connection, 503, st == ST_UNSUPPORTED ? no_key : status_text(st));
	}
}

void consent_show(struct frontend *f, uint64_t connection, const struct http_request *request,
                  const struct client_result *result)
{
	const struct http_head *head = &request->head;
	struct authorization authorization;
	struct authorization_error error;

	if (result->client == NULL) {
		reject_request(f, connection, result->http_status, result->cause);
		return;
	}
	error =
	    authorization_parse(head->query, result->client, sign_in_base_url(), &authorization);
	if (error.code == NULL) {
		send_consent_page(f, connection, head, &authorization);
	} else if (redirect_is_loopback(authorization.redirect_uri)) {
		audit_rejection(f, connection, CALL_OUTCOME_UNAUTHENTICATED, error.description);
		return_to_client(f, connection, &authorization, NULL, error, NULL);
	} else {
		/* Anyone can register, so this would be an open redirector (RFC 9700, 4.11.2). */
		reject_request(f, connection, 400, error.description);
	}
}

/* --- The user's decision --------------------------------------------------------------------- */

static enum status unseal_request(const struct http_request *request, struct buf *plain)
{
	char token[CSRF_TOKEN_SIZE];
	char sealed[SEALED_SIZE];
	char nonce[NONCE_SIZE];

	if (cookie_value(&request->head, cookie_name, nonce, sizeof nonce) != ST_OK ||
	    form_field(form_of_body(request), "request", sealed, sizeof sealed) != ST_OK)
		return ST_MALFORMED;
	csrf_token(nonce, token);
	if (!csrf_accepts(request, token))
		return ST_MALFORMED;
	return keyring_unseal(secrets_keyring(), KEYRING_BINDING("consent", nonce),
	                      text_view(sealed), plain);
}

void consent_submit(struct frontend *f, uint64_t connection, const struct http_request *request)
{
	static const struct authorization_error denied = {"access_denied",
	                                                  "the user denied access"};
	struct authorization authorization;
	struct bytes_view encoded = {0};
	uint64_t expires_ms = 0;
	char decision[8];
	AUTO_BUF plain = buf_with_limit(PLAIN_MAX);
	enum status st = unseal_request(request, &plain);

	if (st == ST_OK && plain.len > sizeof expires_ms) {
		memcpy(&expires_ms, plain.base, sizeof expires_ms);
		encoded = (struct bytes_view){plain.base + sizeof expires_ms,
		                              plain.len - sizeof expires_ms};
	}
	if (st == ST_UNSUPPORTED && secrets_keyring() == NULL) {
		reject_request(f, connection, 503, no_key);
	} else if ((int64_t)be64toh(expires_ms) < frontend_agreed_wall_ms(f) ||
	           !authorization_decode(encoded, &authorization)) {
		reject(f, connection, 403,
		       "the consent form has expired or belongs to another browser; start again "
		       "from the client");
	} else if (form_field(form_of_body(request), "decision", decision, sizeof decision) ==
	               ST_OK &&
	           strcmp(decision, "allow") == 0) {
		sign_in_for_client(f, connection, &request->head, encoded);
	} else {
		audit_rejection(f, connection, CALL_OUTCOME_UNAUTHENTICATED, denied.description);
		return_to_client(f, connection, &authorization, NULL, denied, NULL);
	}
}

/* --- Issuing the code ------------------------------------------------------------------------ */

/* A response that waits for the login to be committed. */
struct pending_code {
	struct frontend *frontend;
	uint64_t connection;
	struct authorization authorization;
	struct cookie cookies[BROWSER_COOKIES_MAX + 1];
	char values[BROWSER_COOKIES_MAX][COOKIE_VALUE_MAX + 1];
};

static void on_code(void *arg, enum status st, const char *code)
{
	struct pending_code *pending = arg;
	char limit[TABLE_FULL_SIZE];

	if (st == ST_OK)
		return_to_client(pending->frontend, pending->connection, &pending->authorization,
		                 code, (struct authorization_error){0}, pending->cookies);
	else if (st == ST_LIMIT)
		reject(pending->frontend, pending->connection, 500,
		       table_describe_full(&logins_table, frontend_state_version(pending->frontend),
		                           limit));
	else if (st == ST_MALFORMED)
		reject(pending->frontend, pending->connection, 500,
		       "your groups and the identity provider's token together exceed 48 KiB");
	else if (st != ST_CLOSED)
		reject(pending->frontend, pending->connection, 500,
		       "the cluster cannot store the login now; start again from the client");
	OPENSSL_clear_free(pending, sizeof *pending);
}

/* Takes ownership of pending. The names of the cookies are static. */
static void issue_code(struct pending_code *pending, const struct sign_in_result *result)
{
	const struct authorization *authorization = &pending->authorization;

	for (size_t i = 0; i < BROWSER_COOKIES_MAX && result->cookies[i].name != NULL; i++) {
		pending->cookies[i] = result->cookies[i];
		if (result->cookies[i].value == NULL)
			continue;
		(void)snprintf(pending->values[i], sizeof pending->values[i], "%s",
		               result->cookies[i].value);
		pending->cookies[i].value = pending->values[i];
	}
	browser_record(
	    pending->frontend, pending->connection,
	    &(struct browser_event){.action = "authorize", .identity = result->caller->identity});
	logins_issue_code(gateway_of(pending->frontend),
	                  &(struct login_grant){.caller = result->caller,
	                                        .client_id = authorization->client_id,
	                                        .client_name = authorization->client_name,
	                                        .redirect_uri = authorization->redirect_uri,
	                                        .code_challenge = authorization->code_challenge,
	                                        .resource = authorization->resource,
	                                        .provider_token = result->refresh_token},
	                  on_code, pending);
}

void consent_finish(struct frontend *f, uint64_t connection, const struct sign_in_result *result)
{
	static const struct authorization_error canceled = {"access_denied",
	                                                    "the user did not sign in"};
	struct pending_code *pending = OPENSSL_zalloc(sizeof *pending);

	if (pending == NULL || !authorization_decode(result->data, &pending->authorization)) {
		reject(f, connection, 500, "cannot resume the login; start again from the client");
	} else if (result->caller == NULL) {
		audit_rejection(f, connection, CALL_OUTCOME_UNAUTHENTICATED, canceled.description);
		return_to_client(f, connection, &pending->authorization, NULL, canceled,
		                 result->cookies);
	} else {
		pending->frontend = f;
		pending->connection = connection;
		issue_code(pending, result);
		return;
	}
	OPENSSL_free(pending);
}
