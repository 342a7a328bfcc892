#include "node/feature/sign_in/session.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/tables.h"
#include "gateway/audit/audit.h"
#include "gateway/audit/client.h"
#include "gateway/frontend/browser.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/quarantine.h"
#include "node/feature/sign_in/config.h"
#include "node/feature/sign_in/provider.h"
#include "node/feature/sign_in/result.h"

#define UNAVAILABLE                                                                                \
	"The gateway cannot confirm your session, because this node has no quorum, is overloaded " \
	"or is unsure of the time. Try again shortly."

/* A request for a page, from the arrival of its headers until its response is complete. */
struct browser_request {
	struct frontend_client observer;
	struct authentication auth;
	struct browser_session session;
	char address[ADDRESS_TEXT_MAX]; /* of the client */
};

static struct table_mirror sessions;

/* --- The table ------------------------------------------------------------------------------- */

void browser_sessions_open(struct frontend *f)
{
	sessions = (struct table_mirror){.table = &browser_sessions_table,
	                                 .decode = identity_row_decode,
	                                 .free_decoded = identity_row_free};
	frontend_mirror_table(f, &sessions);
}

void browser_sessions_free(void)
{
	table_mirror_close(&sessions);
}

static const json_t *find_session(const struct gateway *gw, const char *user, const char *id)
{
	const int64_t now_ms = frontend_agreed_wall_ms(gw->frontend);

	return browser_session_find(
	    table_mirror_decoded(&sessions, table_mirror_find(&sessions, user, now_ms)), id,
	    now_ms);
}

/* --- Authentication -------------------------------------------------------------------------- */

static void set_key_user(struct authentication *a, const char *user, const char *key_id)
{
	const struct known_key *key;
	char principal[MCP_PRINCIPAL_MAX];

	if (auth_find_key(a->gateway, key_id, &key) != ST_OK || key == NULL)
		return;
	(void)snprintf(principal, sizeof principal, "user:%.*s", API_KEY_USER_MAX - 1, user);
	auth_set_user(a, principal, key->identity);
}

/* The name may have passed to another account, or its user may no longer sign in. */
static void set_provider_user(struct authentication *a, const char *user, const char *principal)
{
	const json_t *account = auth_find_provider_user(a->gateway, user);
	const char *owner = json_opt_str(account, "principal");
	const char *email = json_opt_str(account, "email");
	const struct user_identity identity = {.user = user,
	                                       .groups = json_object_get(account, "groups")};
	json_auto_t *encoded = NULL;

	if (owner == NULL || email == NULL || strcmp(owner, principal) != 0 ||
	    idp_admit(a->gateway, &identity, email, &a->reason) != ST_OK)
		return;
	encoded = user_identity_encode(&identity);
	auth_set_user(a, principal, encoded);
}

bool browser_session_is_live(struct authentication *a, const char *id)
{
	return caller_is_user(&a->caller) && auth_find_lapse(a) == LAPSE_NONE &&
	       find_session(a->gateway, a->caller.identity.user, id) != NULL;
}

enum auth_result browser_session_check(struct authentication *a, const struct http_head *head,
                                       char ret_id[BROWSER_SESSION_ID_SIZE])
{
	char cookie[BROWSER_SESSION_COOKIE_SIZE];
	char user[USER_NAME_MAX];
	const json_t *session;
	const char *credential;

	if (cookie_value(head, SESSION_COOKIE, cookie, sizeof cookie) != ST_OK ||
	    !browser_session_parse(cookie, user, ret_id))
		return AUTH_BAD_TOKEN;
	if (!a->confirmed)
		return auth_wait_for_table(a);
	if (sessions.lost || !frontend_clocks_agree(a->gateway->frontend) ||
	    (sign_in_has_provider() && idp_allow_list(a->gateway) == NULL))
		return AUTH_UNAVAILABLE;
	session = find_session(a->gateway, user, ret_id);
	credential = json_opt_str(session, sign_in_has_provider() ? "principal" : "key_id");
	if (credential != NULL && sign_in_has_provider())
		set_provider_user(a, user, credential);
	else if (credential != NULL)
		set_key_user(a, user, credential);
	if (browser_session_is_live(a, ret_id))
		return AUTH_VALID_USER;
	auth_release(a);
	a->reason = "the browser session has ended";
	return AUTH_BAD_TOKEN;
}

bool browser_session_lost_key(struct frontend *f, const struct http_head *head, const char *key_id)
{
	char cookie[BROWSER_SESSION_COOKIE_SIZE];
	char id[BROWSER_SESSION_ID_SIZE];
	char user[USER_NAME_MAX];
	const struct known_key *key = NULL;
	const char *own_id;

	if (cookie_value(head, SESSION_COOKIE, cookie, sizeof cookie) != ST_OK ||
	    !browser_session_parse(cookie, user, id))
		return false;
	own_id = json_opt_str(find_session(gateway_of(f), user, id), "key_id");
	return own_id != NULL && strcmp(own_id, key_id) == 0 &&
	       auth_find_key(gateway_of(f), key_id, &key) == ST_OK && key == NULL;
}

/* --- Requests -------------------------------------------------------------------------------- */

static void free_request(struct frontend_client *observer)
{
	struct browser_request *request = CONTAINER_OF(observer, struct browser_request, observer);

	auth_release(&request->auth);
	free(request);
}

static void on_request_complete(struct frontend_client *observer, unsigned http_status)
{
	(void)http_status;
	free_request(observer);
}

/* Returns NULL if the route has another admit callback, which may have attached its own observer.
 */
static struct browser_request *find_request(struct frontend *f, uint64_t connection)
{
	struct frontend_client *observer = frontend_find_observer(f, connection);

	if (observer == NULL || observer->on_complete != on_request_complete)
		return NULL;
	return CONTAINER_OF(observer, struct browser_request, observer);
}

static struct browser_request *attach_request(struct frontend *f, uint64_t connection,
                                              const struct http_head *head)
{
	struct browser_request *request = xcalloc(1, sizeof *request);

	auth_init(&request->auth, gateway_of(f), connection, NULL);
	gateway_client_address(gateway_of(f), connection, head, request->address);
	request->observer.on_disconnect = free_request;
	request->observer.on_complete = on_request_complete;
	frontend_attach(f, &request->observer, connection);
	return request;
}

static bool admit_unless_quarantined(struct frontend *f, uint64_t connection, const char *user)
{
	if (quarantine_check_user(gateway_of(f)->config.quarantine, user) == NULL)
		return true;
	frontend_send_error_page(
	    f, connection, 429, "Temporarily refused",
	    "Your account is in quarantine for up to 10 minutes, because the gateway crashed twice "
	    "while handling its requests. Try again later, or ask an operator.");
	return false;
}

/* The cause of a failure must reach the user even if the state cannot be read. */
static void send_unavailable(struct frontend *f, uint64_t connection, const struct http_head *head)
{
	struct page_result result;
	json_auto_t *strings = result_read(head, &result);

	if (head->method == HTTP_METHOD_POST)
		frontend_send_error_page(
		    f, connection, 503, "Temporarily unavailable",
		    "This request was not carried out, and what you entered was "
		    "not saved. " UNAVAILABLE);
	else if (strings != NULL && result.status >= 400)
		result_send_page(f, connection, &result, NULL);
	else
		frontend_send_error_page(f, connection, 503, "Temporarily unavailable",
		                         UNAVAILABLE);
}

bool browser_session_admit(struct frontend *f, uint64_t connection, const struct http_head *head)
{
	struct browser_request *request = find_request(f, connection);
	enum auth_result result;

	if (sign_in_base_url() == NULL || gateway_of(f) == NULL) {
		frontend_send_error_page(
		    f, connection, 404, "Sign-in is off",
		    "This gateway has no account page. An operator can turn it on.");
		return false;
	}
	if (request == NULL)
		request = attach_request(f, connection, head);
	if (auth_is_closed(gateway_of(f))) {
		if (auth_reject_closed(&request->auth) == AUTH_UNAVAILABLE)
			frontend_send_error_page(f, connection, 503, "Temporarily unavailable",
			                         "You cannot sign in yet: " AUTH_CLOSED ".");
		return false;
	}
	result = browser_session_check(&request->auth, head, request->session.id);
	if (result == AUTH_UNAVAILABLE)
		send_unavailable(f, connection, head);
	if (result == AUTH_VALID_USER)
		return admit_unless_quarantined(f, connection, request->auth.caller.identity.user);
	return result != AUTH_UNAVAILABLE && result != AUTH_PENDING;
}

const struct browser_session *browser_session_of(struct frontend *f, uint64_t connection)
{
	struct browser_request *request = find_request(f, connection);

	if (request == NULL || !browser_session_is_live(&request->auth, request->session.id))
		return NULL;
	request->session.caller = request->auth.caller;
	input_scope_set_user(request->auth.caller.identity.user);
	return &request->session;
}

void browser_record(struct frontend *f, uint64_t connection, const struct browser_event *event)
{
	const struct browser_request *request = find_request(f, connection);
	struct gateway *gw = gateway_of(f);
	struct call_record record = gateway_describe_call(gw, NULL, NULL, frontend_now_us(f));
	char id[REQUEST_ID_SIZE];

	gateway_next_request_id(gw, id);
	record.request_id = id;
	record.address = request == NULL ? NULL : request->address;
	record.method = "(PAGE)";
	record.tool = event->action;
	record.user = event->identity.user;
	record.groups = event->identity.groups;
	record.key_id = event->identity.key_id;
	record.outcome = event->outcome;
	record.reason = event->reason;
	if (call_outcome_is_denial(event->outcome))
		(void)gateway_record_call(gw, &record);
	else
		(void)audit_log_record(gw->audit, &record);
}
