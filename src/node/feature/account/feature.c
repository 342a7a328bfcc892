/* The account page (doc/guides/sign-in.md). A request for it collects the user's failures from all
 * nodes, then reads the user's own lists of tools, and is rendered when that read is confirmed. */
#include <stdlib.h>

#include "gateway/catalog/resolve.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "gateway/frontend/browser.h"
#include "lib/base/alloc.h"
#include "lib/web/csrf.h"
#include "lib/web/page.h"
#include "node/feature/account/actions.h"
#include "node/feature/account/failure_search.h"
#include "node/feature/account/view.h"
#include "node/feature/list.h"
#include "node/feature/sign_in/sign_in.h"

enum { FORM_BYTES_MAX = 16 << 10 }; /* fits a secret in which every byte is encoded */

enum { COMPANY_NAME_SIZE = 128 };

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "company_name", .type = CONFIG_STRING, .max = COMPANY_NAME_SIZE, .env = "ERLMCP_COMPANY_NAME",
	  .help = "Name at the top of every web page, so that colleagues recognize it. Default: the host of account_url." },
	{0},
};
/* clang-format on */

/* A GET request that waits for the page's data. */
struct page_load {
	struct frontend_client client;
	struct failure_search failures;
	struct replica_request read;
	uint64_t principal; /* gateway_principal_digest() */
	struct page_result result;
	json_t *result_strings; /* NULL if there is no result */
};

static void free_page_load(struct frontend_client *client)
{
	struct page_load *load = CONTAINER_OF(client, struct page_load, client);

	frontend_cancel_request(client->frontend, &load->read);
	failure_search_close(&load->failures);
	json_decref(load->result_strings);
	free(load);
}

static void send_account_page(const struct page_load *load, const struct browser_session *session,
                              const struct ipc_reply *reply)
{
	struct frontend *f = load->client.frontend;
	char token[CSRF_TOKEN_SIZE];
	struct ipc_session overrides;
	struct account_view view = {.gateway = gateway_of(f),
	                            .caller = &session->caller,
	                            .failures = &load->failures,
	                            .csrf_token = token,
	                            .result = load->result_strings != NULL ? &load->result : NULL};
	struct buf html;
	unsigned status;

	if (reply->outcome == IPC_DONE && ipc_decode_session(reply, &overrides) == ST_OK)
		view.overrides = &overrides;
	csrf_token(session->id, token);
	status = account_render(&html, &view);
	frontend_send_page(f, load->client.connection, status, &html, NULL);
}

/* Signing in by itself could undo a sign-out, or repeat a failure without end. */
static void send_without_session(struct frontend *f, uint64_t connection,
                                 const struct page_result *result)
{
	static const struct page_result signed_out = {
	    .status = 403,
	    .title = "You are not signed in",
	    .message = "This browser has no session. Signing in needs cookies.",
	    .sign_in = "Sign in"};
	/* Chromium's Back button restores the account page from memory, unless more cookies have
	 * changed since than the redirects that led to that page had set. */
	static const struct cookie renewal[] = {{SIGNED_OUT_COOKIE, "1", SIGNED_OUT_COOKIE_S}, {0}};

	if (result->title == NULL)
		result = &signed_out;
	result_send_page(f, connection, result, result->status == 200 ? renewal : NULL);
}

static void on_overrides_read(struct replica_request *read, const struct ipc_reply *reply)
{
	struct page_load *load = CONTAINER_OF(read, struct page_load, read);
	struct frontend *f = load->client.frontend;
	const uint64_t connection = load->client.connection;
	const struct browser_session *session = browser_session_of(f, connection);

	frontend_detach(&load->client);
	if (reply->outcome == IPC_REJECTED && load->result.status >= 400)
		result_send_page(f, connection, &load->result, NULL);
	else if (reply->outcome == IPC_REJECTED)
		frontend_send_error_page(
		    f, connection, 503, "Your account",
		    "This node cannot reach its cluster. Try again in a moment.");
	else if (session == NULL)
		send_without_session(f, connection, &load->result);
	else
		send_account_page(load, session, reply);
	free_page_load(&load->client);
}

static void on_failures_found(struct failure_search *search)
{
	struct page_load *load = CONTAINER_OF(search, struct page_load, failures);
	struct session_id id = {{0}};

	memcpy(id.bytes, &load->principal, sizeof load->principal); /* see gateway_affinity_key() */
	frontend_read_session(load->client.frontend, &load->read, &id, MCP_KEY_LISTS, 0);
}

static void serve_without_session(struct frontend *f, uint64_t connection,
                                  const struct http_head *head)
{
	struct page_result result;
	json_auto_t *strings = result_read(head, &result);

	if (strings != NULL || result_is_requested(head))
		send_without_session(f, connection, &result);
	else
		sign_in_and_return(f, connection, head);
}

static void serve_account(struct frontend *f, uint64_t connection,
                          const struct http_request *request)
{
	const struct browser_session *session = browser_session_of(f, connection);
	struct page_load *load;

	if (request->head.method == HTTP_METHOD_POST) {
		account_run_action(f, connection, request);
		return;
	}
	if (session == NULL) {
		serve_without_session(f, connection, &request->head);
		return;
	}
	load = xcalloc(1, sizeof *load);
	load->client.on_disconnect = free_page_load;
	load->failures.on_done = on_failures_found;
	load->read.on_reply = on_overrides_read;
	load->principal = gateway_principal_digest(gateway_of(f), session->caller.principal);
	load->result_strings = result_read(&request->head, &load->result);
	frontend_attach(f, &load->client, connection);
	failure_search_start(f, &load->failures, session->caller.identity.user);
}

static enum status start_account(struct feature_context *self)
{
	page_configure(self->settings, sign_in_base_url());
	self->service = (struct frontend_service){&failure_search_service, self->state};
	return ST_OK;
}

static const struct route routes[] = {{.path = ACCOUNT_PATH,
                                       .methods = 1U << HTTP_METHOD_GET | 1U << HTTP_METHOD_POST,
                                       .limits = {.body_max = FORM_BYTES_MAX},
                                       .handler = serve_account,
                                       .admit = browser_session_admit},
                                      {0}};

const struct feature account_feature = {.settings = {.keys = keys, .size = COMPANY_NAME_SIZE},
                                        .routes = routes,
                                        .state_size = sizeof(struct failure_searches),
                                        .start = start_account};
