#include "node/feature/sign_in/sign_in.h"

#include <string.h>

#include <openssl/crypto.h>

#include "gateway/frontend/browser.h"
#include "gateway/frontend/tables.h"
#include "lib/web/csrf.h"
#include "lib/web/form.h"
#include "lib/web/html.h"
#include "lib/web/page.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/monitor.h"
#include "node/feature/sign_in/provider.h"
#include "node/feature/sign_in/result.h"

#define SIGN_IN_PATH "/sign-in"

enum {
	FORM_MAX = 1024,            /* bytes */
	EARLIER_COOKIE_SIZE = 1400, /* all cookies must fit in the 8 KiB that proxies allow */
};

/* Why a sign-in begins. */
enum occasion {
	NEEDS_SESSION, /* the browser has asked for a page */
	AT_SIGN_IN,    /* the user has opened SIGN_IN_PATH */
	FOR_CLIENT,    /* the user has consented */
};

static const struct sign_in_failure no_key = {
    503, "this node cannot use secrets_key_file, which an operator must restore",
    "this node lacks its encryption key"};

static void reject(struct frontend *f, uint64_t connection, unsigned status, const char *reason)
{
	sign_in_reject(f, connection, NULL,
	               (struct sign_in_failure){.status = status, .reason = reason});
}

static bool is_from_other_site(const struct http_head *head)
{
	const struct http_text *site = http_header(head, "Sec-Fetch-Site");

	return site != NULL && !http_text_equals(site, "same-origin") &&
	       !http_text_equals(site, "none");
}

/* --- Starting -------------------------------------------------------------------------------- */

static void send_key_form(struct frontend *f, uint64_t connection,
                          const struct pending_sign_in *pending, const struct cookie *cookies)
{
	char token[CSRF_TOKEN_SIZE];
	struct buf html;

	csrf_token(pending->secrets.state, token);
	page_begin(&html, "Sign in");
	html_printf(&html, "<section>");
	html_begin_form(&html, "." SIGN_IN_PATH, token);
	html_printf(&html, "<p><label for=\"key\">Your API key</label></p>"
	                   "<p><input id=\"key\" name=\"key\" type=\"password\" required autofocus "
	                   "autocomplete=\"current-password\"></p>"
	                   "<button class=\"primary\">Sign in</button></form>"
	                   "<p class=\"muted\">An operator of this gateway can create a key for "
	                   "you.</p></section>");
	frontend_send_page(f, connection, 200, &html, cookies);
}

/* Return a cookie that keeps the browser's pending sign-in, which another tab may still finish, or
 * a zero one. The cookie points to value. */
static struct cookie keep_earlier(const struct http_head *head, char value[EARLIER_COOKIE_SIZE])
{
	unsigned slot = 1;

	while (slot < PENDING_SLOTS - 1 &&
	       cookie_value(head, pending_cookies[slot], value, EARLIER_COOKIE_SIZE) == ST_OK)
		slot++;
	if (cookie_value(head, pending_cookies[0], value, EARLIER_COOKIE_SIZE) != ST_OK)
		return (struct cookie){0};
	return (struct cookie){pending_cookies[slot], value, PENDING_LIFETIME_MS / 1000};
}

static bool has_signed_out(const struct http_head *head)
{
	char value[2];

	return cookie_value(head, SIGNED_OUT_COOKIE, value, sizeof value) == ST_OK;
}

/* A provider that remembers the user asks nothing, so going there unasked would undo a sign-out. */
static bool is_users_choice(const struct http_head *head, enum occasion occasion)
{
	return occasion == FOR_CLIENT || (occasion == AT_SIGN_IN && !is_from_other_site(head));
}

/* Set the cookie, and send the browser to the provider or the form. If the request is for the form
 * already, a redirect would loop in a browser that rejects cookies. */
static void begin(struct frontend *f, uint64_t connection, const struct http_head *head,
                  struct pending_sign_in *pending, enum occasion occasion)
{
	char earlier[EARLIER_COOKIE_SIZE];
	struct cookie cookies[] = {{pending_cookies[0], NULL, PENDING_LIFETIME_MS / 1000},
	                           keep_earlier(head, earlier),
	                           {0},
	                           {0}};
	AUTO_BUF sealed = buf_with_limit(COOKIE_VALUE_MAX);
	AUTO_BUF url = buf_with_limit(4 * (size_t)SERVER_URL_MAX);

	if (has_signed_out(head) && is_users_choice(head, occasion))
		cookies[cookies[1].name != NULL ? 2 : 1].name = SIGNED_OUT_COOKIE;
	if (pending_sign_in_seal(pending, secrets_keyring(), frontend_agreed_wall_ms(f), &sealed) ==
	    ST_OK)
		cookies[0].value = buf_text(&sealed);
	if (cookies[0].value == NULL) {
		sign_in_reject(f, connection, NULL, no_key);
	} else if (!sign_in_has_provider() && occasion == AT_SIGN_IN) {
		send_key_form(f, connection, pending, cookies);
	} else if (!sign_in_has_provider()) {
		buf_printf(&url, "%s" SIGN_IN_PATH, sign_in_base_url());
		frontend_redirect(f, connection, buf_text(&url), cookies);
	} else if (has_signed_out(head) && !is_users_choice(head, occasion)) {
		result_send_page(f, connection,
		                 &(struct page_result){.status = 200,
		                                       .title = "You are signed out",
		                                       .message = "Sign in to open this page.",
		                                       .sign_in = "Sign in again"},
		                 cookies);
	} else if (oidc_append_authorization_url(&url, idp_provider(), &pending->secrets,
	                                         pending->for_client)) {
		frontend_redirect(f, connection, buf_text(&url), cookies);
	} else {
		key_refresh_demand(&idp_provider()->discovery);
		reject(f, connection, 503,
		       "the identity provider's metadata is unavailable or unusable, as the "
		       "node's log explains");
	}
}

static void append_data(struct pending_sign_in *pending, const void *bytes, size_t len)
{
	if (len > 0)
		memcpy(pending->data + pending->len, bytes, len);
	pending->len += len;
}

/* The path is appended to account_url, so it cannot lead to another site. */
void sign_in_and_return(struct frontend *f, uint64_t connection, const struct http_head *head)
{
	struct pending_sign_in pending = {.len = 0};

	if (head->path.len + 1 + head->query.len > sizeof pending.data) {
		reject(f, connection, 414, "the link is too long");
		return;
	}
	append_data(&pending, head->path.at, head->path.len);
	append_data(&pending, "?", head->query.len > 0);
	append_data(&pending, head->query.at, head->query.len);
	begin(f, connection, head, &pending, NEEDS_SESSION);
}

void sign_in_elsewhere(struct frontend *f, uint64_t connection)
{
	struct buf html;

	page_begin(&html, "Sign in at the gateway's address");
	html_printf(&html,
	            "<p>This is the address of a single node, where you cannot sign in.</p>"
	            "<p><a class=\"button primary\" href=\"%s/\">Go to the gateway</a></p>"
	            "<p class=\"muted\">Operators can also <a href=\"?" SIGN_IN_KEY_QUERY
	            "\">use an API key or the shared token</a> here.</p>",
	            sign_in_base_url());
	frontend_send_page(f, connection, 403, &html, NULL);
}

static void reject_ended_session(struct frontend *f, uint64_t connection, const char *consequence)
{
	AUTO_BUF message = buf_with_limit(SIZE_MAX);

	browser_record(f, connection,
	               &(struct browser_event){.action = "sign-in",
	                                       .outcome = CALL_OUTCOME_UNAUTHENTICATED,
	                                       .reason = "your session has ended"});
	buf_printf(&message, "Your session has ended. %s", consequence);
	result_send(f, connection,
	            &(struct page_result){.status = 403,
	                                  .claim = CLAIM_SIGNED_OUT,
	                                  .title = "You are not signed in",
	                                  .message = buf_text(&message),
	                                  .sign_in = "Sign in again"},
	            NULL);
}

const struct browser_session *sign_in_require(struct frontend *f, uint64_t connection,
                                              const struct http_request *request,
                                              const char *consequence)
{
	const struct browser_session *session = browser_session_of(f, connection);

	if (session == NULL && request->head.method == HTTP_METHOD_GET)
		sign_in_and_return(f, connection, &request->head);
	else if (session == NULL)
		reject_ended_session(f, connection, consequence);
	return session;
}

void sign_in_for_client(struct frontend *f, uint64_t connection, const struct http_head *head,
                        struct bytes_view data)
{
	struct pending_sign_in pending = {.for_client = true};

	if (data.len > sizeof pending.data) {
		reject(f, connection, 400, "the client's request is too long");
		return;
	}
	append_data(&pending, data.at, data.len);
	begin(f, connection, head, &pending, FOR_CLIENT);
}

/* --- Routes ---------------------------------------------------------------------------------- */

static enum status find_pending(struct frontend *f, const struct http_head *head, unsigned slot,
                                struct pending_sign_in *ret)
{
	char cookie[COOKIE_VALUE_MAX + 1];
	const enum status st = cookie_value(head, pending_cookies[slot], cookie, sizeof cookie);

	ret->slot = slot;
	return st != ST_OK ? st
	                   : pending_sign_in_open(cookie, secrets_keyring(),
	                                          frontend_agreed_wall_ms(f), ret);
}

/* Respond to a form or callback that belongs to no pending sign-in. Its key or code is ignored. A
 * browser with a session may have finished it earlier, and sees on the account page who it is. */
static void serve_stale(struct frontend *f, uint64_t connection)
{
	static const struct page_result signed_in = {
	    .status = 200,
	    .message =
	        "You are already signed in. If an MCP client is still waiting for you, start "
	        "again there."};

	if (secrets_keyring() == NULL)
		sign_in_reject(f, connection, NULL, no_key);
	else if (browser_session_of(f, connection) != NULL)
		result_send(f, connection, &signed_in, NULL);
	else
		reject(f, connection, 403,
		       "it was not started in this browser, or took more than ten minutes, or "
		       "a later one has replaced it");
}

/* Find the sign-in to which a form with an API key belongs. Each tab may have begun its own. */
static bool find_by_form(struct frontend *f, const struct http_request *request,
                         struct pending_sign_in *ret)
{
	char token[CSRF_TOKEN_SIZE];

	for (unsigned slot = 0; slot < PENDING_SLOTS; slot++) {
		if (find_pending(f, &request->head, slot, ret) != ST_OK)
			continue;
		csrf_token(ret->secrets.state, token);
		if (csrf_accepts(request, token))
			return true;
	}
	return false;
}

static void serve_key(struct frontend *f, uint64_t connection, const struct http_request *request)
{
	struct pending_sign_in pending;
	char key[FORM_MAX];

	if (sign_in_has_provider())
		reject(f, connection, 403, "this gateway uses an identity provider, not API keys");
	else if (!find_by_form(f, request, &pending))
		serve_stale(f, connection);
	else
		sign_in_with_key(
		    f, connection, &pending,
		    form_field(form_of_body(request), "key", key, sizeof key) == ST_OK ? key : "");
}

/* Continues the browser's sign-in, if it has one, so that a failed attempt can be repeated. */
static void serve_sign_in(struct frontend *f, uint64_t connection,
                          const struct http_request *request)
{
	const struct browser_session *session = browser_session_of(f, connection);
	struct pending_sign_in pending;
	bool started;

	if (request->head.method == HTTP_METHOD_POST) {
		serve_key(f, connection, request);
		return;
	}
	started = find_pending(f, &request->head, 0, &pending) == ST_OK;
	if (!started) {
		pending = (struct pending_sign_in){.len = 0};
		append_data(&pending, ACCOUNT_PATH, strlen(ACCOUNT_PATH));
	}
	if (session != NULL && !(pending.for_client && sign_in_has_provider()))
		sign_in_conclude(f, connection, &pending, &session->caller);
	else if (started && !sign_in_has_provider())
		send_key_form(f, connection, &pending, NULL);
	else
		begin(f, connection, &request->head, &pending, AT_SIGN_IN);
}

static bool find_by_state(struct frontend *f, const struct http_head *head,
                          struct pending_sign_in *ret)
{
	char state[OIDC_SECRET_SIZE] = "";

	if (form_field(form_of_query(head), "state", state, sizeof state) != ST_OK)
		return false;
	for (unsigned slot = 0; slot < PENDING_SLOTS; slot++) {
		if (find_pending(f, head, slot, ret) == ST_OK &&
		    CRYPTO_memcmp(state, ret->secrets.state, sizeof state) == 0)
			return true;
	}
	return false;
}

static void serve_callback(struct frontend *f, uint64_t connection,
                           const struct http_request *request)
{
	const struct http_text query = form_of_query(&request->head);
	struct pending_sign_in pending;
	char code[OIDC_TOKEN_SIZE];
	struct oauth_error error;

	if (!sign_in_has_provider() || !find_by_state(f, &request->head, &pending)) {
		serve_stale(f, connection);
	} else if (oidc_read_callback(idp_provider(), query, code, &error)) {
		sign_in_with_code(f, connection, &request->head, &pending, code);
	} else {
		idp_monitor_log_callback(&error);
		if (strcmp(error.code, "access_denied") == 0)
			sign_in_conclude(f, connection, &pending, NULL);
		else
			reject(f, connection, error.code[0] == '\0' ? 403 : 500, error.summary);
	}
}

/* Older browsers send no Sec-Fetch-Site. They too withhold our cookies from another site's form. */
static bool is_from_own_site(const struct http_head *head)
{
	char value[COOKIE_VALUE_MAX + 1];

	if (http_header(head, "Sec-Fetch-Site") != NULL)
		return !is_from_other_site(head);
	return has_signed_out(head) ||
	       cookie_value(head, SESSION_COOKIE, value, sizeof value) == ST_OK;
}

/* The second of two clicks has no session. Another site's form has none either, because the browser
 * withholds the cookie, and it must not delete that cookie. */
static void serve_sign_out(struct frontend *f, uint64_t connection,
                           const struct http_request *request)
{
	static const struct page_result stale = {
	    .status = 403,
	    .title = "Signing out failed",
	    .message =
	        "That form was out of date or came from another site, so it signed nobody out."};
	const struct browser_session *session = browser_session_of(f, connection);
	struct browser_event denial = {.action = "sign-out",
	                               .outcome = CALL_OUTCOME_FORBIDDEN,
	                               .reason = "the CSRF token is wrong"};
	char token[CSRF_TOKEN_SIZE];
	bool is_genuine = is_from_own_site(&request->head);

	if (session != NULL) {
		csrf_token(session->id, token);
		is_genuine = csrf_accepts(request, token);
		denial.identity = session->caller.identity;
	}
	if (is_genuine) {
		sign_out(f, connection, session);
		return;
	}
	browser_record(f, connection, &denial);
	result_send(f, connection, &stale, NULL);
}

enum { GET = 1U << HTTP_METHOD_GET, POST = 1U << HTTP_METHOD_POST };

/* clang-format off */
const struct route sign_in_routes[] = {
	{SIGN_IN_PATH, NULL, GET | POST, {.body_max = FORM_MAX}, serve_sign_in, browser_session_admit},
	{OIDC_CALLBACK_PATH, NULL, GET, {.long_running = true}, serve_callback, browser_session_admit},
	{SIGN_OUT_PATH, NULL, POST, {.body_max = FORM_MAX}, serve_sign_out, browser_session_admit},
	{0},
};
/* clang-format on */
