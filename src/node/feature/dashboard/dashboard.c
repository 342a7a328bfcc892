/* Web dashboard. GET / shows this node's view of the cluster, updated through server-sent events.
 *
 * One status query serves all connected viewers, so a hundred open pages put no more load on the
 * node than one. Viewers are authenticated as for /mcp or by a browser session, and need the
 * operator role. A node that cannot check that, because it has no quorum, serves only the static
 * files. The page then reads /health, which is public (limited.js). */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/access/access.h"
#include "gateway/audit/client.h"
#include "gateway/auth/auth.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/state.h"
#include "gateway/frontend/browser.h"
#include "gateway/frontend/probes.h"
#include "gateway/revision/store.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/url.h"
#include "lib/web/page.h"
#include "node/feature/dashboard/web.h"
#include "node/feature/list.h"
#include "node/feature/sign_in/result.h"
#include "node/feature/sign_in/sign_in.h"

#define DASHBOARD_PREFIX "/page/"

enum {
	DASHBOARD_REFRESH_MS = 1000, /* full status refresh interval; events are sent sooner */
	DASHBOARD_VIEWERS_MAX = 500,
	RESPONSE_MAX = 4 << 20, /* bytes; fits any status page of the node */
};

/* A browser connected to the dashboard's event stream. */
struct viewer {
	struct frontend_client client;
	struct queue link;  /* entry in dashboard.viewers */
	uint64_t cursor;    /* next flight recorder line to send; 0 before the first update */
	bool write_blocked; /* earlier output has not drained yet */
};

struct dashboard {
	struct frontend *frontend;
	struct queue viewers;
	unsigned n_viewers;
	struct replica_request query;
	uint64_t query_cursor;   /* viewer cursor that the current query was made for */
	int64_t last_refresh_us; /* time of the last periodic full status query */
};

/* --- Access control -------------------------------------------------------------------------- */

/* Response headers that forbid cross-origin resources, inline scripts and styles, and framing. */
static const struct http_field security_headers[] = {
    {"Content-Security-Policy",
     "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; "
     "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"},
    {"Cross-Origin-Resource-Policy", "same-origin"},
    {"X-Content-Type-Options", "nosniff"},
    {"Referrer-Policy", "no-referrer"},
    {"X-Accel-Buffering", "no"},
    {NULL, NULL},
};

/* A request for a page, from the arrival of its headers until its response is complete. */
struct page_request {
	struct frontend_client observer;
	struct authentication auth;
	char address[ADDRESS_TEXT_MAX]; /* of the client */
	bool wants_page;                /* errors are sent as HTML */
	bool lapsed;              /* the credential has lapsed since the headers were checked */
	char id[REQUEST_ID_SIZE]; /* of the audit record, if the request is denied */
	char session_id[BROWSER_SESSION_ID_SIZE]; /* of the browser session; empty without one */
};

static struct page_request *find_page_request(struct frontend *f, uint64_t connection)
{
	struct frontend_client *c = frontend_find_observer(f, connection);

	return c == NULL ? NULL : CONTAINER_OF(c, struct page_request, observer);
}

static void send_error(struct frontend *f, uint64_t connection, unsigned code, const char *text)
{
	static const struct http_field basic[] = {
	    {"WWW-Authenticate",
	     "Basic realm=\"erlmcp (enter any username, and the token as the password)\""},
	    {NULL, NULL}};
	struct http_response response = {.code = code,
	                                 .content_type = "text/plain; charset=utf-8",
	                                 .headers = code == 401 ? basic : security_headers,
	                                 .body = text,
	                                 .len = strlen(text)};
	const struct page_request *p = find_page_request(f, connection);

	if (p != NULL && p->wants_page)
		frontend_send_http_error(f, connection, code, code == 401 ? basic : NULL, text);
	else
		frontend_respond(f, connection, &response);
}

/* Send text and close it. */
static void send_buffer(struct frontend *f, uint64_t connection, const char *type, struct buf *text)
{
	struct http_response response = {
	    .code = 200, .content_type = type, .headers = security_headers};

	response.body = text->base;
	response.len = text->len;
	if (buf_status(text) == ST_OK)
		frontend_respond(f, connection, &response);
	else
		send_error(f, connection, 503, "Cannot serve the page: out of memory.\n");
	buf_close(text);
}

/* Record a denial, and send text with the ID of the record. This frees p. */
static void send_recorded_error(struct page_request *p, bool forbidden, unsigned code,
                                const char *text)
{
	char body[1024];

	gateway_record_page_denial(&p->auth, p->address, forbidden, p->id);
	p->observer.request_id = p->id;
	(void)snprintf(body, sizeof body, "%s(request ID: %s)\n", text, p->id);
	send_error(p->observer.frontend, p->auth.connection, code, body);
}

static void send_denial(struct page_request *p, struct frontend *f, enum auth_result result)
{
	static const struct {
		unsigned code;
		const char *text;
	} errors[] = {
	    [AUTH_BAD_TOKEN] = {401, "Authentication required: use an API key or the mcp_token "
	                             "value as the password.\n"},
	    [AUTH_BLOCKED] = {403, "This user has been blocked by an operator.\n"},
	    [AUTH_INSUFFICIENT_SCOPE] = {403, "The access token lacks a required scope.\n"},
	    [AUTH_UNAVAILABLE] = {503, "This node cannot verify your access, which requires a "
	                               "quorum. Use another node, or `erlmcp-admin status`.\n"},
	    [AUTH_REMOTE_DENIED] =
	        {403, "Remote access to the dashboard is disabled unless mcp_token is set or "
	              "mcp_allow_anonymous is true. Alternatively, use an SSH tunnel:\n\n"
	              "    ssh -L 8080:127.0.0.1:8080 HOST    then open http://localhost:8080/\n\n"
	              "The tunnel requires HTTP on localhost: http_interface must not be set to "
	              "another address.\n"},
	    [AUTH_BAD_HOST_OR_ORIGIN] = {403, "Host or origin not allowed: use http://localhost, "
	                                      "or add the name to mcp_allowed_hosts.\n"},
	};

	assert(result > AUTH_PENDING && errors[result].text != NULL);
	if (p->auth.gateway != NULL && result != AUTH_UNAVAILABLE)
		send_recorded_error(p, result == AUTH_BLOCKED || result == AUTH_INSUFFICIENT_SCOPE,
		                    errors[result].code, errors[result].text);
	else if (p->auth.gateway != NULL && auth_is_closed(p->auth.gateway))
		send_error(f, p->auth.connection, 503, "Unavailable: " AUTH_CLOSED ".\n");
	else
		send_error(f, p->auth.connection, errors[result].code, errors[result].text);
}

static void free_page_request(struct frontend_client *c)
{
	struct page_request *p = CONTAINER_OF(c, struct page_request, observer);

	auth_release(&p->auth);
	free(p);
}

static void on_page_complete(struct frontend_client *c, unsigned http_status)
{
	(void)http_status;
	free_page_request(c);
}

static void close_page_request(struct page_request *p)
{
	struct frontend *f = p->observer.frontend;
	const uint64_t connection = p->auth.connection;

	p->lapsed = true;
	if (!p->observer.streaming)
		return;
	frontend_abandon_response(f, connection);
	frontend_end_stream(f, connection);
}

static void on_page_lapse(struct authentication *a, enum auth_lapse lapse)
{
	(void)lapse;
	close_page_request(CONTAINER_OF(a, struct page_request, auth));
}

/* The cookie reaches only the host of account_url. At a node's own address, which operators need
 * when there is no quorum, the browser still prompts for a password. */
static bool is_at_account_url(const struct http_head *head)
{
	const struct http_text *host = http_header(head, "host");
	const char *url = sign_in_base_url();

	return host != NULL &&
	       url_span_iequals(url_split(url, strlen(url)).host_and_port, host->at, host->len);
}

/* Return the file for the path of a route, or NULL. */
static const struct web_file *find_file(const struct http_text *path)
{
	const size_t prefix_len = sizeof DASHBOARD_PREFIX - 1;

	if (path->len <= prefix_len)
		return web_file_find("live.html", sizeof "live.html" - 1);
	return web_file_find(path->at + prefix_len, path->len - prefix_len);
}

/* Return whether this node could not admit the viewer even if it asked for a credential. Only the
 * shared token of a cluster without rules can be checked without a quorum. */
static bool is_unverifiable(const struct page_request *p, const struct http_head *head,
                            enum auth_result result)
{
	const struct gateway *gateway = p->auth.gateway;

	if (result != AUTH_BAD_TOKEN)
		return result == AUTH_UNAVAILABLE;
	if (frontend_is_serving(gateway->frontend) || http_header(head, "authorization") != NULL)
		return false;
	return gateway->config.token[0] == '\0' || access_has_rules(gateway) ||
	       (sign_in_base_url() != NULL && is_at_account_url(head));
}

/* Send an unverified viewer a file exactly as it was compiled in, and nothing else. */
static void serve_unverified(struct page_request *p, struct frontend *f,
                             const struct http_head *head)
{
	const struct web_file *file = find_file(&head->path);
	struct buf text = buf_with_limit(RESPONSE_MAX);

	if (file == NULL) {
		send_denial(p, f, AUTH_UNAVAILABLE);
		return;
	}
	buf_bytes(&text, file->text, file->len);
	send_buffer(f, p->auth.connection, file->content_type, &text);
}

/* Colleagues of a gateway with a provider have no password, so a prompt would only confuse them. */
static bool is_misdirected(const struct page_request *p, const struct http_head *head)
{
	return sign_in_has_provider() && p->wants_page && !is_at_account_url(head) &&
	       http_text_equals(&head->path, "/") &&
	       !http_text_equals(&head->query, SIGN_IN_KEY_QUERY);
}

/* Admit a request without credentials by its browser session, or respond. */
static bool admit_browser(struct page_request *p, struct frontend *f, const struct http_head *head)
{
	const enum auth_result result = browser_session_check(&p->auth, head, p->session_id);

	if (result == AUTH_VALID_USER)
		auth_monitor(&p->auth);
	if (result <= AUTH_PENDING)
		return result != AUTH_PENDING;
	if (is_unverifiable(p, head, result))
		serve_unverified(p, f, head);
	else if (result == AUTH_BAD_TOKEN && is_misdirected(p, head))
		sign_in_elsewhere(f, p->auth.connection);
	else if (result != AUTH_BAD_TOKEN || !is_at_account_url(head))
		send_denial(p, f, result);
	else if (http_text_equals(&head->path, "/"))
		sign_in_and_return(f, p->auth.connection, head);
	else
		send_recorded_error(p, false, 403, "You are not signed in: reload the page.\n");
	return false;
}

/* Rules can also withdraw the operator role of the shared token. Where there are none, the page
 * stays available on a node that has no quorum. */
static bool must_confirm_rules(const struct authentication *a)
{
	return !a->confirmed && revision_is_enabled(a->gateway) &&
	       (access_has_rules(a->gateway) ||
	        (a->read_error == ST_OK && frontend_is_serving(a->gateway->frontend)));
}

static bool dashboard_admit(struct frontend *f, uint64_t connection, const struct http_head *head)
{
	struct gateway *gateway = gateway_of(f);
	struct page_request *p = find_page_request(f, connection);
	enum auth_result result;

	if (p == NULL) {
		p = xcalloc(1, sizeof *p);
		auth_init(&p->auth, gateway, connection, on_page_lapse);
		p->auth.is_page = true;
		p->wants_page = frontend_wants_page(head);
		if (gateway != NULL)
			gateway_client_address(gateway, connection, head, p->address);
		p->observer.on_disconnect = free_page_request;
		p->observer.on_complete = on_page_complete;
		frontend_attach(f, &p->observer, connection);
	}
	result = gateway == NULL ? AUTH_REMOTE_DENIED : auth_check(&p->auth, head);
	if (result == AUTH_BAD_TOKEN && sign_in_base_url() != NULL &&
	    http_header(head, "authorization") == NULL)
		return admit_browser(p, f, head);
	if (result < AUTH_PENDING && must_confirm_rules(&p->auth))
		result = auth_wait_for_table(&p->auth);
	if (result <= AUTH_PENDING)
		return result != AUTH_PENDING;
	if (is_unverifiable(p, head, result))
		serve_unverified(p, f, head);
	else
		send_denial(p, f, result);
	return false;
}

static bool is_operator(struct page_request *p)
{
	if (p->session_id[0] != '\0' && !browser_session_is_live(&p->auth, p->session_id))
		return false;
	return access_is_operator(p->auth.gateway, &p->auth.caller);
}

/* A client can delay the end of its request, with a chunked body, until after a revocation. */
static bool check_access(struct frontend *f, uint64_t connection)
{
	struct page_request *p = find_page_request(f, connection);

	if (p->lapsed) {
		send_denial(p, f, AUTH_BAD_TOKEN);
		return false;
	}
	if (is_operator(p))
		return true;
	send_recorded_error(
	    p, true, 403,
	    "The status page needs the operator role. Ask an operator, who can grant it with "
	    "\"operator\": true in an access rule. /health shows whether this node is serving.\n");
	return false;
}

/* --- Static files ---------------------------------------------------------------------------- */

/* Respond with the MCP catalog as JSON. It rarely changes, so the page fetches it instead of
 * receiving it on the event stream. */
static void serve_catalog(struct frontend *f, uint64_t connection)
{
	struct buf text = buf_with_limit(RESPONSE_MAX);

	json_write(&text, gateway_catalog_names(gateway_of(f)));
	send_buffer(f, connection, "application/json", &text);
}

/* Send a file. A page gets the company's name at its marker. */
static void send_file(struct frontend *f, uint64_t connection, const struct web_file *file)
{
	static const char marker[] = "<!--brand-->";
	const char *start = (const char *)file->text;
	const char *at = memmem(start, file->len, marker, sizeof marker - 1);
	const size_t before = at == NULL ? 0 : (size_t)(at - start);
	struct buf text = buf_with_limit(RESPONSE_MAX);

	buf_bytes(&text, start, before);
	if (at != NULL)
		page_put_brand(&text);
	buf_bytes(&text, start + before, file->len - before);
	send_buffer(f, connection, file->content_type, &text);
}

static void dashboard_serve_file(struct frontend *f, uint64_t connection,
                                 const struct http_request *request)
{
	static const struct page_result not_operator = {
	    .status = 200,
	    .claim = CLAIM_NOT_OPERATOR,
	    .message =
	        "The status page is only for operators, so this is your account page. Ask an "
	        "operator if you need access.",
	    .is_warning = true};
	const struct http_text *path = &request->head.path;
	const struct web_file *file = find_file(path);
	struct page_request *p = find_page_request(f, connection);

	if (http_text_equals(path, "/") && p->session_id[0] != '\0' &&
	    (p->lapsed || !is_operator(p))) {
		result_send(f, connection, &not_operator, NULL);
		return;
	}
	if (!check_access(f, connection))
		return;
	if (http_text_equals(path, DASHBOARD_PREFIX "offers")) {
		serve_catalog(f, connection);
		return;
	}
	if (file == NULL)
		send_error(f, connection, 404, "File not found.\n");
	else
		send_file(f, connection, file);
}

/* --- Event stream ---------------------------------------------------------------------------- */

/* Send lines, each a JSON document, as one SSE event to all writable viewers at d->query_cursor,
 * and advance their cursors to next. */
static void broadcast_event(struct dashboard *d, const char *lines, size_t len, uint64_t next)
{
	AUTO_BUF text = buf_with_limit(2 * (size_t)RESPONSE_MAX);

	while (len > 0) {
		const char *end = memchr(lines, '\n', len);
		const size_t line = end == NULL ? len : (size_t)(end - lines) + 1;

		buf_printf(&text, "data: ");
		buf_bytes(&text, lines, line);
		lines += line;
		len -= line;
	}
	buf_u8(&text, '\n');
	QUEUE_EACH (struct viewer, v, &d->viewers, link) {
		if (v->write_blocked || v->cursor != d->query_cursor || buf_status(&text) != ST_OK)
			continue;
		v->cursor = next;
		v->write_blocked =
		    !frontend_write(d->frontend, v->client.connection, text.base, text.len);
	}
}

/* Send viewers only the health status. Used when the node's main loop cannot reply to status
 * queries. */
static void broadcast_health_only(struct dashboard *d)
{
	AUTO_BUF text = buf_with_limit(RESPONSE_MAX);

	buf_printf(&text, "{\"health\":");
	(void)frontend_render_fallback_page(d->frontend, TO_NODE_HEALTH, &text);
	if (buf_status(&text) == ST_OK && text.len > 0)
		text.base[text.len - 1] = '}'; /* overwrite the trailing newline */
	buf_u8(&text, '\n');
	if (buf_status(&text) == ST_OK)
		broadcast_event(d, (const char *)text.base, text.len, d->query_cursor);
}

/* Return the writable viewer with the lowest cursor, or NULL. Serving it first makes the cursors
 * converge, so that one query serves all viewers. */
static const struct viewer *next_viewer(struct dashboard *d)
{
	const struct viewer *lowest = NULL;

	QUEUE_EACH (const struct viewer, v, &d->viewers, link) {
		if (!v->write_blocked && (lowest == NULL || v->cursor < lowest->cursor))
			lowest = v;
	}
	return lowest;
}

static void on_status_reply(struct replica_request *query, const struct ipc_reply *reply)
{
	struct dashboard *d = CONTAINER_OF(query, struct dashboard, query);

	if (reply->st == ST_CLOSED)
		return; /* the HTTP thread is shutting down */
	if (reply->outcome != IPC_DONE)
		broadcast_health_only(d);
	else if (reply->len > 0)
		broadcast_event(d, (const char *)reply->bytes, reply->len, reply->query_code);
}

static void poll_status(struct dashboard *d)
{
	struct frontend *f = d->frontend;
	const int64_t now_us = frontend_now_us(f);
	const bool due = now_us - d->last_refresh_us >= (int64_t)DASHBOARD_REFRESH_MS * 1000;
	const bool node_responsive = !frontend_is_loading(f) && frontend_replica_stall_us(f) == 0;
	const struct viewer *v = d->query.id != 0 ? NULL : next_viewer(d);

	if (v == NULL)
		return;
	d->query_cursor = v->cursor;
	if (due)
		d->last_refresh_us = now_us;
	if (node_responsive)
		frontend_query_node(f, &d->query,
		                    due || v->cursor == 0 ? TO_NODE_DASHBOARD
		                                          : TO_NODE_DASHBOARD_UPDATE,
		                    &v->cursor, sizeof v->cursor);
	else if (due)
		broadcast_health_only(d);
}

static enum status dashboard_open(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	struct dashboard *d = arg;

	(void)loop;
	d->frontend = f;
	return ST_OK;
}

/* Close the streams of viewers that have lost the operator role in a change of the rules, or whose
 * browser session has ended. */
static void close_former_operators(struct dashboard *d)
{
	QUEUE_EACH (struct viewer, viewer, &d->viewers, link) {
		struct page_request *p = find_page_request(d->frontend, viewer->client.connection);

		if (p != NULL && !is_operator(p))
			close_page_request(p);
	}
}

static void dashboard_tick(void *arg)
{
	struct dashboard *d = arg;

	close_former_operators(d);
	poll_status(d);
}

static const struct frontend_service_ops dashboard_service = {
    .name = "dashboard", .open = dashboard_open, .tick = dashboard_tick};

static void on_viewer_disconnected(struct frontend_client *c)
{
	struct viewer *v = CONTAINER_OF(c, struct viewer, client);

	struct dashboard *d = frontend_service_arg(c->frontend, dashboard_service.name);

	d->n_viewers--;
	queue_remove(&v->link);
	free(v);
}

static void on_viewer_drained(struct frontend_client *c)
{
	CONTAINER_OF(c, struct viewer, client)->write_blocked = false;
}

static void dashboard_serve_events(struct frontend *f, uint64_t connection,
                                   const struct http_request *request)
{
	static const char retry_field[] = "retry: 1000\n\n";
	struct dashboard *d = frontend_service_arg(f, dashboard_service.name);
	struct http_response response = {.code = 200,
	                                 .headers = security_headers,
	                                 .body = retry_field,
	                                 .len = sizeof retry_field - 1};
	struct viewer *v;

	(void)request;
	if (!check_access(f, connection))
		return;
	v = d->n_viewers < DASHBOARD_VIEWERS_MAX ? xcalloc(1, sizeof *v) : NULL;
	if (v == NULL) {
		send_error(f, connection, 503,
		           "Too many dashboard connections on this node: use another node.\n");
		return;
	}
	d->n_viewers++;
	d->query.on_reply = on_status_reply;
	v->client.on_disconnect = on_viewer_disconnected;
	v->client.on_drain = on_viewer_drained;
	v->client.listening = v->client.standalone = true;
	queue_push(&d->viewers, &v->link);
	frontend_attach(f, &v->client, connection);
	frontend_begin_stream(f, connection, &response);
	poll_status(d);
}

/* --- Registration ---------------------------------------------------------------------------- */

static enum status start_dashboard(struct feature_context *self)
{
	struct dashboard *d = self->state;

	queue_init(&d->viewers);
	self->service = (struct frontend_service){&dashboard_service, d};
	return ST_OK;
}

/* clang-format off */
static const struct route routes[] = {
	{"/", "cluster dashboard for web browsers", PROBE_METHODS, {0},
	 dashboard_serve_file, dashboard_admit},
	{DASHBOARD_PREFIX "events", NULL, 1U << HTTP_METHOD_GET, {.long_running = true},
	 dashboard_serve_events, dashboard_admit},
	{DASHBOARD_PREFIX, NULL, PROBE_METHODS, {0}, dashboard_serve_file, dashboard_admit},
	{0},
};
/* clang-format on */

const struct feature dashboard_feature = {
    .routes = routes,
    .state_size = sizeof(struct dashboard),
    .start = start_dashboard,
};
