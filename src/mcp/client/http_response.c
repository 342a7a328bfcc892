/* MCP HTTP client transport: response handling and retries. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "mcp/client/http_internal.h"
#include "mcp/headers.h"
#include "mcp/jsonrpc.h"

enum {
	SSE_RETRY_DEFAULT_MS = 1000, /* reconnect delay if the stream has no SSE retry field */
	SSE_RETRY_MIN_MS = 50,       /* lower bound on the server's SSE retry value */
	BACKOFF_INITIAL_MS = 100,    /* first delay before resending a request; doubles each time */
	BACKOFF_MAX_MS = 60000,      /* upper bound on the exponential backoff */
	STREAM_STABLE_MS = 10000,    /* a stream that lasts this long resets the backoff */
	BATCH_MAX = 1024,            /* messages per JSON-RPC batch; each is copied and queued */
};

/* --- Server messages ------------------------------------------------------------------------- */

static void deliver_message(struct mcp_http *h, const struct http_message *m,
                            struct bytes_view text)
{
	mcp_http_queue_action(h, &(struct mcp_http_action){.type = MCP_HTTP_MESSAGE,
	                                                   .origin_id = m->request_id,
	                                                   .text = text});
}

/* Save the negotiated protocol version, which every later request must send as a header. */
static void save_protocol_version(struct mcp_http *h, const json_t *result)
{
	const char *version = json_string_value(json_object_get(result, "protocolVersion"));

	if (version != NULL && mcp_header_value_is_safe(version))
		(void)snprintf(h->version, sizeof h->version, "%s", version);
}

/* Remember the tools with x-mcp-header arguments, which calls must also send as HTTP headers. */
static void save_header_tools(struct mcp_http *h, const json_t *tools)
{
	const char *name;
	json_t *tool;
	json_t *property;
	size_t i;

	json_array_foreach (tools, i, tool) {
		json_t *input = json_object_get(tool, "inputSchema");

		json_object_foreach (json_object_get(input, "properties"), name, property) {
			if (json_object_get(property, "x-mcp-header") != NULL)
				(void)json_object_set(
				    h->header_tools,
				    json_string_value(json_object_get(tool, "name")), tool);
		}
	}
}

static void match_response(struct mcp_http *h, struct http_message *m, json_t *value)
{
	struct rpc_message rpc;
	const char *rule;

	if (rpc_decode(value, &rpc, &rule) != ST_OK || rpc.kind != RPC_RESPONSE ||
	    m->request_id == 0 || !json_is_integer(rpc.id) ||
	    (uint64_t)json_integer_value(rpc.id) != m->request_id)
		return;
	m->done = true;
	m->done_ms = h->now_ms;
	if (m->is_initialize)
		save_protocol_version(h, rpc.result);
	if (m->is_tools_list && m->modern)
		save_header_tools(h, json_object_get(rpc.result, "tools"));
}

/* Deliver the JSON-RPC message in `text`, or each element if it is a batch (MCP 2025-03-26,
 * "Batching"). */
static void handle_payload(struct mcp_http *h, struct http_message *m, struct bytes_view text)
{
	char reason[RPC_REASON_MAX];
	json_t *root = rpc_parse(text.at, text.len, reason);
	struct buf element;
	json_t *value;
	size_t i;

	/* The MCP client reports the invalid message. Parse its envelope only to finish the HTTP
	 * request. */
	if (root == NULL || json_array_size(root) > BATCH_MAX) {
		json_decref(root);
		root = rpc_parse_envelope(text.at, text.len);
		match_response(h, m, root);
		json_decref(root);
		deliver_message(h, m, text);
		return;
	}
	if (!json_is_array(root)) {
		match_response(h, m, root);
		deliver_message(h, m, text);
	}
	json_array_foreach (root, i, value) {
		match_response(h, m, value);
		buf_init(&element, SIZE_MAX);
		rpc_put_value(&element, value);
		deliver_message(h, m, buf_view(&element));
		buf_close(&element);
	}
	json_decref(root);
}

/* Handle the first event of a legacy SSE stream, which holds the URL to POST messages to (MCP
 * 2024-11-05: "the server MUST send an endpoint event"). */
static void handle_endpoint_event(struct mcp_http *h, struct bytes_view text)
{
	char url[SERVER_URL_MAX] = "";

	if (text.len < sizeof url)
		memcpy(url, text.at, text.len);
	if (!url_resolve_same_origin(h->url, url, h->endpoint))
		mcp_http_fail(h, NULL,
		              "SSE endpoint event is invalid or points to a different origin");
}

static void handle_sse_data(struct mcp_http *h, struct http_message *m, const void *bytes,
                            size_t len)
{
	struct cursor from = cursor_of(bytes, len);
	struct bytes_view data;

	while (!h->closed && sse_parser_next(&m->sse, &from, &data)) {
		if (h->kind == MCP_HTTP_LEGACY_SSE && h->endpoint[0] == '\0')
			handle_endpoint_event(h, data);
		else
			handle_payload(h, m, data);
	}
}

/* --- Retries --------------------------------------------------------------------------------- */

/* Schedule the next attempt with exponential backoff. Jitter keeps clients from all reconnecting to
 * a recovered server at once. */
static void schedule_retry(struct mcp_http *h, struct http_message *m, int64_t initial_ms)
{
	const int64_t max_ms = initial_ms > BACKOFF_MAX_MS ? initial_ms : BACKOFF_MAX_MS;
	int64_t delay_ms = initial_ms << (m->failed_attempts < 10 ? m->failed_attempts : 10);

	if (delay_ms > max_ms)
		delay_ms = max_ms;
	if (m->failed_attempts++ == 0)
		m->first_failure_ms = h->now_ms;
	m->due_ms = h->now_ms + prng_range(&h->random, delay_ms - delay_ms / 4, delay_ms);
}

static bool retries_exhausted(const struct mcp_http *h, const struct http_message *m,
                              int64_t timeout_ms)
{
	return m->is_initialize ||
	       (m->failed_attempts > 0 && h->now_ms - m->first_failure_ms >= timeout_ms);
}

static int64_t sse_retry_ms(const struct http_message *m)
{
	const int64_t server_ms = m->sse.retry_ms;

	return server_ms < 0                  ? SSE_RETRY_DEFAULT_MS
	       : server_ms < SSE_RETRY_MIN_MS ? SSE_RETRY_MIN_MS
	                                      : server_ms;
}

/* Whether another attempt would send a mutating call again, as opposed to resuming its stream. */
static bool retry_repeats_mutation(const struct http_message *m)
{
	return m->is_mutating && !http_message_is_resumable(m);
}

/* Only 307 and 308 ask for the same POST at another URL. 301, 302 and 303 are also sent after a
 * POST was processed (RFC 9110, 15.4). */
static bool redirects_request(unsigned code)
{
	return code == 307 || code == 308;
}

/* Handle a missing or incomplete response: resume the stream, retry an unsent request, or fail. */
static void handle_interruption(struct mcp_http *h, struct http_message *m, const char *failure,
                                bool sent)
{
	char reason[MCP_HTTP_REASON_MAX];

	(void)snprintf(reason, sizeof reason, "%s%s", sent ? "response interrupted: " : "",
	               failure);
	if (http_message_is_resumable(m) && !retries_exhausted(h, m, MCP_HTTP_RESUME_TIMEOUT_MS)) {
		schedule_retry(h, m, sse_retry_ms(m));
	} else if (sent || m->is_initialize) {
		http_message_fail(h, m, reason, !sent);
	} else if (!retries_exhausted(h, m, MCP_HTTP_RETRY_TIMEOUT_MS)) {
		schedule_retry(h, m, BACKOFF_INITIAL_MS);
	} else {
		mcp_http_fail(h, m, reason);
	}
}

/* --- Error responses ------------------------------------------------------------------------- */

static void format_http_error(unsigned code, char ret[MCP_HTTP_REASON_MAX])
{
	const char *hint = code == 401   ? ": the upstream rejected the configured credentials"
	                   : code == 403 ? ": the configured credentials do not permit this request"
	                   : code == 404 ? ": there is no MCP server at this URL"
	                   : code / 100 == 3 ? ": redirect not followed; configure the final URL"
	                                     : "";

	(void)snprintf(ret, MCP_HTTP_REASON_MAX, "HTTP %u%s", code, hint);
}

/* Whether an error response indicates that the session has expired. Many servers return 400 instead
 * of the specified 404. */
static bool is_session_expired(const struct mcp_http *h, unsigned code, const char *message)
{
	return h->session_id[0] != '\0' &&
	       (code == 404 || (code == 400 && message != NULL &&
	                        (strcasestr(message, "session") != NULL ||
	                         strcasestr(message, "initialized") != NULL)));
}

/* Whether the transport rejected the request before dispatching it. Only the 404 of the
 * specification and the exact wording of the SDKs show that. A response that carries the ID of a
 * mutating call may come from the tool, whatever its status and text. */
static bool is_session_rejection(const struct http_message *m, const json_t *body,
                                 const char *message)
{
	static const char prefix[] = "Bad Request: ";

	if (m->is_mutating &&
	    (uint64_t)json_integer_value(json_object_get(body, "id")) == m->request_id)
		return false;
	if (m->status_code == 404)
		return true;
	if (message == NULL)
		return false;
	if (strncasecmp(message, prefix, sizeof prefix - 1) == 0)
		message += sizeof prefix - 1;
	return strcasecmp(message, "No valid session ID provided") == 0 ||
	       strcasecmp(message, "Invalid or missing session ID") == 0 ||
	       strcasecmp(message, "Server not initialized") == 0;
}

/* Whether a mutating call may have run although its HTTP status is not 2xx. This includes 503,
 * which proxies such as Envoy return when the backend connection drops in mid-request. */
static bool is_outcome_unknown(const struct http_message *m, const json_t *body)
{
	const bool is_server_response =
	    m->status_code == 500 &&
	    json_is_string(json_object_get(json_object_get(body, "error"), "message")) &&
	    (uint64_t)json_integer_value(json_object_get(body, "id")) == m->request_id;

	if (!m->is_mutating || is_server_response)
		return false;
	return http_message_has_event_id(m) ||
	       (m->status_code / 100 != 4 && !redirects_request(m->status_code));
}

/* Whether a failed initialize should fall back to legacy SSE. After 400, 404 or 405, the client
 * issues a GET request and expects an SSE stream (MCP 2025-11-25, "Backwards Compatibility"). */
static bool should_try_legacy_sse(const struct mcp_http *h, const struct http_message *m,
                                  json_int_t error)
{
	/* An MCP 2026-07-28 server has no handshake and rejects initialize with one of these
	 * errors. */
	const bool modern = error == RPC_METHOD_NOT_FOUND || error == RPC_INVALID_PARAMS ||
	                    error == RPC_HEADER_MISMATCH || error == RPC_UNSUPPORTED_VERSION;

	return m->is_initialize && h->kind == MCP_HTTP_AUTO && !modern &&
	       (m->status_code == 400 || m->status_code == 404 || m->status_code == 405);
}

/* Deliver the JSON-RPC error in an HTTP error body as the response to `m`, and free `m`. */
static void deliver_rpc_error(struct mcp_http *h, struct http_message *m, const json_t *error)
{
	json_t *id = json_integer((json_int_t)m->request_id);
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, id, (int)json_integer_value(json_object_get(error, "code")),
	              json_string_value(json_object_get(error, "message")),
	              json_incref(json_object_get(error, "data")));
	deliver_message(h, m, buf_view(&text));
	buf_close(&text);
	json_decref(id);
	http_message_free(h, m);
}

static void handle_error_response(struct mcp_http *h, struct http_message *m)
{
	char reason[MCP_HTTP_REASON_MAX];
	json_t *root = rpc_parse(m->response_body.base, m->response_body.len, reason);
	const json_t *error = json_object_get(root, "error");
	const char *message = json_string_value(json_object_get(error, "message"));

	format_http_error(m->status_code, reason);
	if (is_session_expired(h, m->status_code, message)) {
		mcp_http_fail(h, is_session_rejection(m, root, message) ? m : NULL,
		              "the upstream session has expired");
	} else if (should_try_legacy_sse(h, m,
	                                 json_integer_value(json_object_get(error, "code")))) {
		(void)snprintf(h->initialize_error, sizeof h->initialize_error, "HTTP %u: %.400s",
		               m->status_code,
		               message == NULL ? "there is no MCP server at this URL" : message);
		h->kind = MCP_HTTP_LEGACY_SSE;
		mcp_http_open_server_stream(h);
	} else if ((m->status_code == 429 || m->status_code == 503) && !retry_repeats_mutation(m) &&
	           !retries_exhausted(h, m, MCP_HTTP_RETRY_TIMEOUT_MS)) {
		schedule_retry(h, m, BACKOFF_INITIAL_MS);
	} else if (is_outcome_unknown(m, root)) {
		if (message != NULL)
			(void)snprintf(reason, sizeof reason, "HTTP %u: %.400s", m->status_code,
			               message);
		http_message_fail(h, m, reason, false);
	} else if (message != NULL && m->request_id != 0 && m->status_code != 401) {
		deliver_rpc_error(h, m, error);
	} else {
		http_message_fail(h, m, reason, m->status_code < 500 || m->status_code == 503);
	}
	json_decref(root);
}

/* --- Request completion ---------------------------------------------------------------------- */

/* Handle a complete 2xx response that is not an SSE stream, and free `m`. */
static void handle_success_response(struct mcp_http *h, struct http_message *m)
{
	if (m->ends_handshake && h->kind != MCP_HTTP_LEGACY_SSE)
		mcp_http_open_server_stream(h);
	if (h->kind != MCP_HTTP_LEGACY_SSE && m->request_id != 0) {
		handle_payload(h, m, buf_view(&m->response_body));
		if (!m->done) {
			http_message_fail(h, m, "invalid JSON-RPC response", false);
			return;
		}
	}
	http_message_free(h, m);
}

/* Handle the end of the standalone GET stream. With legacy SSE, this ends the session. Otherwise
 * reconnect, unless the server rejected the GET: many servers do not offer this stream. */
static void handle_server_stream_end(struct mcp_http *h, struct http_message *m,
                                     const char *failure)
{
	const bool rejected = failure == NULL && m->status_code >= 400 && m->status_code < 500 &&
	                      m->status_code != 429;
	char reason[MCP_HTTP_REASON_MAX];

	format_http_error(m->status_code, reason);
	if (h->kind == MCP_HTTP_LEGACY_SSE) {
		mcp_http_fail(h, NULL,
		              h->initialize_error[0] != '\0' && !h->had_server_stream
		                  ? h->initialize_error
		              : failure != NULL ? failure
		              : m->status_code == 200
		                  ? "the upstream closed its SSE stream, ending the session"
		                  : reason);
	} else if (rejected && h->had_server_stream &&
	           is_session_expired(h, m->status_code, NULL)) {
		mcp_http_fail(h, NULL, "the upstream session has expired");
	} else if (rejected) {
		http_message_free(h, m);
	} else {
		if (m->status_code == 200 &&
		    (m->sse.retry_ms >= 0 || h->now_ms - m->sent_ms >= STREAM_STABLE_MS))
			m->failed_attempts = 0;
		schedule_retry(h, m, sse_retry_ms(m));
	}
}

/* --- HTTP events ----------------------------------------------------------------------------- */

static struct http_message *find_by_http_id(const struct mcp_http *h, uint64_t http_id)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &h->messages) {
		struct http_message *m = CONTAINER_OF(pos, struct http_message, link);

		if (m->http_id == http_id)
			return m;
	}
	return NULL;
}

void mcp_http_on_headers(struct mcp_http *h, int64_t now_ms, uint64_t http_id,
                         const struct mcp_http_headers *headers)
{
	static const char events[] = "text/event-stream";
	struct http_message *m = find_by_http_id(h, http_id);

	h->now_ms = now_ms;
	if (m == NULL || h->closed)
		return;
	m->status_code = headers->status_code;
	m->is_sse = m->status_code == 200 &&
	            strncasecmp(headers->content_type, events, sizeof events - 1) == 0;
	m->redirected = m->status_code / 100 == 3 && m->redirects < MCP_HTTP_REDIRECTS_MAX &&
	                (redirects_request(m->status_code) || !retry_repeats_mutation(m)) &&
	                url_resolve_same_origin(h->url, headers->location, h->url);
	h->had_server_stream = h->had_server_stream || (m->is_server_stream && m->is_sse);
	if (m->status_code == 200) {
		m->failed_attempts = m->is_server_stream ? m->failed_attempts : 0;
		m->redirects = 0;
		m->auth_retried = false;
	}
	if (m->is_initialize && mcp_header_value_is_safe(headers->session_id))
		(void)snprintf(h->session_id, sizeof h->session_id, "%s", headers->session_id);
}

void mcp_http_on_body(struct mcp_http *h, int64_t now_ms, uint64_t http_id, const void *bytes,
                      size_t len)
{
	struct http_message *m = find_by_http_id(h, http_id);

	h->now_ms = now_ms;
	if (m == NULL || h->closed)
		return;
	if (m->is_sse)
		handle_sse_data(h, m, bytes, len);
	else
		buf_bytes(&m->response_body, bytes, len);
	if (buf_status(&m->response_body) == ST_OK && sse_parser_status(&m->sse) == ST_OK)
		return;
	if (m->is_server_stream)
		mcp_http_fail(h, NULL, "upstream message exceeds 12 MiB");
	else
		http_message_fail(h, m, "upstream response exceeds 12 MiB", false);
}

void mcp_http_on_complete(struct mcp_http *h, int64_t now_ms, uint64_t http_id, const char *failure,
                          bool sent)
{
	struct http_message *m = find_by_http_id(h, http_id);

	h->now_ms = now_ms;
	if (m == NULL || h->closed)
		return;
	m->http_id = 0;
	if (m->done) {
		http_message_free(h, m);
	} else if (m->redirected) {
		m->redirects++;
	} else if (failure == NULL && m->status_code == 401 && !m->auth_retried) {
		m->auth_retried = true;
		mcp_http_queue_action(h, &(struct mcp_http_action){.type = MCP_HTTP_UNAUTHORIZED});
	} else if (m->is_server_stream) {
		handle_server_stream_end(h, m, failure);
	} else if (failure != NULL || m->is_sse) {
		handle_interruption(h, m, failure != NULL ? failure : "the stream ended", sent);
	} else if (m->status_code / 100 == 2) {
		handle_success_response(h, m);
	} else {
		handle_error_response(h, m);
	}
}
