/* A mutating call keeps a silent connection open for up to 50 s, in case the network recovers.
 * Lists and handshakes are not repeated earlier than Retry-After asks, but a handshake waits for
 * an hour at most. */
#include "mcp/client/http_message.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/base/alloc.h"
#include "lib/base/backoff.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "mcp/client/client.h"
#include "mcp/client/http.h"
#include "mcp/client/http_errors.h"
#include "mcp/footprint.h"
#include "mcp/headers.h"
#include "mcp/jsonrpc.h"
#include "mcp/protocol.h"

enum {
	CLUSTER_BACKOFF_INITIAL_MS = 50,
	CLUSTER_BACKOFF_MAX_MS = 2000,
	KEPT_ERROR_BYTES_MAX = 16 << 10, /* no budget covers error_without_id */
};

enum {
	BACKOFF_MAX_MS = 60000,  /* upper bound on the exponential backoff */
	RESPONSE_TIME_MS = 1000, /* must remain after a delay that the server asks for */
};

struct http_message *http_message_create(int64_t now_ms, const void *text, size_t len,
                                         size_t response_max)
{
	struct http_message *m = xcalloc(1, sizeof *m);

	m->created_ms = m->due_ms = m->served_ms = now_ms;
	m->deadline_ms = now_ms + MCP_HTTP_RESUME_TIMEOUT_MS;
	buf_init(&m->text, SIZE_MAX);
	buf_init(&m->headers, SIZE_MAX);
	buf_init(&m->response_body, response_max);
	sse_parser_init(&m->sse, response_max);
	buf_bytes(&m->text, text, len);
	if (buf_status(&m->text) == ST_OK)
		return m;
	http_message_destroy(m);
	return NULL;
}

void http_message_destroy(struct http_message *m)
{
	json_decref(m->id);
	json_decref(m->error_without_id);
	buf_close(&m->text);
	buf_close(&m->headers);
	buf_close(&m->response_body);
	sse_parser_close(&m->sse);
	free(m);
}

/* m->id and m->sessionless must be set. */
static enum http_message_kind kind_of_method(const struct http_message *m, const char *method)
{
	if (strcmp(method, "initialize") == 0 && m->id != NULL && !m->sessionless)
		return MESSAGE_INITIALIZE;
	if (strcmp(method, "notifications/initialized") == 0)
		return MESSAGE_INITIALIZED;
	if (strcmp(method, "tools/list") == 0)
		return MESSAGE_TOOLS_LIST;
	if (strcmp(method, "tools/call") == 0)
		return MESSAGE_TOOL_CALL;
	if (strcmp(method, "ping") == 0)
		return MESSAGE_PING;
	if (strcmp(method, "server/discover") == 0)
		return MESSAGE_DISCOVER;
	if (strcmp(method, "resources/subscribe") == 0)
		return MESSAGE_SUBSCRIBE;
	if (strcmp(method, "subscriptions/listen") == 0 && m->sessionless)
		return MESSAGE_LISTEN;
	return MESSAGE_OTHER;
}

void http_message_classify(struct http_message *m, const struct mcp_outgoing *message)
{
	const struct rpc_message *rpc = &message->rpc;
	const json_t *meta = json_object_get(rpc->params, "_meta");

	m->request_id = message->request_id;
	m->id = json_incref(rpc->id);
	m->request_bytes = m->id == NULL ? 0 : m->text.len;
	m->sessionless = json_object_get(meta, MCP_META("protocolVersion")) != NULL;
	m->kind = kind_of_method(m, rpc->method);
	m->is_mutating =
	    (m->kind == MESSAGE_TOOL_CALL || message->is_extension) && !message->read_only;
	if (message->deadline_ms != 0)
		m->deadline_ms = message->deadline_ms;
}

bool http_message_is_settled(const struct http_message *m)
{
	return m->phase == MESSAGE_CANCELING || m->phase == MESSAGE_DONE;
}

bool http_message_is_handshake(const struct http_message *m)
{
	return m->kind == MESSAGE_INITIALIZE || m->kind == MESSAGE_INITIALIZED ||
	       m->kind == MESSAGE_DISCOVER || m->kind == MESSAGE_SERVER_STREAM;
}

bool http_message_is_foreign(const struct http_message *m)
{
	return m->check == SESSION_CHECK_INITIALIZE || m->check == SESSION_CHECK_DELETE;
}

bool http_message_is_optional(const struct http_message *m)
{
	return m->id != NULL && (m->kind == MESSAGE_OTHER || m->kind == MESSAGE_SUBSCRIBE) &&
	       !m->is_mutating;
}

bool http_message_has_event_id(const struct http_message *m)
{
	const char *id = sse_parser_last_id(&m->sse);

	return id == NULL || id[0] != '\0';
}

bool http_message_may_have_run(const struct http_message *m)
{
	return m->maybe_started || http_message_has_event_id(m);
}

const char *http_message_attempt_mark(const struct http_message *m)
{
	return http_message_may_have_run(m) ? "again" : "direct";
}

enum call_effect http_message_stated_effect(struct http_message *m)
{
	if (m->has_effect)
		return m->effect;
	/* A node of 0.11.0 sends no header if it is the call's owner that has reached a limit. */
	if (m->status_code == 429 &&
	    text_find(buf_view(&m->response_body), "may have taken effect") != NULL)
		return EFFECT_UNPROVEN;
	return EFFECT_UNSTATED;
}

void http_message_quote_node(struct http_message *m, struct mcp_http_action *failure)
{
	const enum call_effect effect = http_message_stated_effect(m);
	json_auto_t *body = NULL;
	const char *text;

	if (m->response_body.len == 0 || (effect != EFFECT_NONE && effect != EFFECT_UNKNOWN))
		return;
	body = rpc_parse_trusted(m->response_body.base, m->response_body.len, NULL);
	text = json_opt_str(json_object_get(body, "error"), "message");
	if (body == NULL && m->status_code == 409) /* the node could not read the request's ID */
		text = buf_text(&m->response_body);
	if (text == NULL)
		return;
	(void)snprintf(failure->reason, sizeof failure->reason, "%.*s", (int)strcspn(text, "\n"),
	               text);
	failure->quotes_node = true;
	failure->node_effect = effect;
}

void http_message_describe_giving_up(const struct http_message *m, bool cluster, bool started,
                                     char *ret, size_t size)
{
	json_auto_t *body = NULL;
	const char *cause;

	if (cluster && m->response_body.len > 0)
		body = rpc_parse_trusted(m->response_body.base, m->response_body.len, NULL);
	cause = json_opt_str(json_object_get(body, "error"), "message");
	if (cause != NULL)
		(void)snprintf(ret, size, "%s", cause);
	else if (!started)
		(void)snprintf(ret, size, "no cluster node is available");
	else if (m->is_mutating)
		(void)snprintf(ret, size, "the node handling this call did not respond");
	else
		(void)snprintf(ret, size, "no cluster node returned a response");
}

bool http_message_is_resumable(const struct http_message *m)
{
	const char *id = sse_parser_last_id(&m->sse);

	if (m->sessionless || m->kind == MESSAGE_INITIALIZE)
		return false;
	return id != NULL && id[0] != '\0' && mcp_header_value_is_safe(id);
}

bool http_message_response_has_id(const struct http_message *m)
{
	return http_error_has_id(buf_view(&m->response_body), m->id);
}

void http_message_keep_error(struct http_message *m, json_t *message)
{
	const json_t *text = json_object_get(json_object_get(message, "error"), "message");
	const bool has_id = payload_type(json_object_get(message, "id")) != JSON_NULL;

	if (m->request_id == 0 || m->error_without_id != NULL || has_id || !json_is_string(text))
		return;
	if (footprint_of(message) <= KEPT_ERROR_BYTES_MAX)
		m->error_without_id = json_incref(message);
}

bool http_message_is_awaited(const struct http_message *m)
{
	return m->kind != MESSAGE_SERVER_STREAM && m->kind != MESSAGE_LISTEN &&
	       m->phase != MESSAGE_DONE;
}

bool http_message_repeats_mutation(const struct http_message *m)
{
	return m->is_mutating && !http_message_is_resumable(m);
}

void http_message_review(struct http_message *m, struct mcp_client *client, int64_t now_ms)
{
	/* Each review searches the client's requests, so small ones are reviewed less often. */
	enum { SMALL_BYTES_MAX = 16 << 10, SMALL_INTERVAL_MS = 2000 };
	enum mcp_request_waiter waiter;

	if (m->request_id == 0 || http_message_is_settled(m) || m->kind == MESSAGE_INITIALIZE ||
	    now_ms < m->review_ms)
		return;
	if (m->request_bytes <= SMALL_BYTES_MAX)
		m->review_ms = now_ms + SMALL_INTERVAL_MS;
	waiter = mcp_client_request_waiter(client, m->request_id, &m->deadline_ms);
	m->has_no_call = waiter != MCP_WAITER_CALL;
	if (waiter == MCP_WAITER_NONE) {
		m->phase = MESSAGE_DONE;
		m->done_ms = now_ms;
	}
}

size_t http_message_buffered(const struct http_message *m)
{
	/* The HTTP client has a second copy. */
	const size_t request = http_message_is_settled(m) || m->has_no_call
	                           ? 2 * (m->request_bytes + m->headers.len)
	                           : 0;

	return request + m->response_body.len + m->sse.line.len + m->sse.data.len;
}

int64_t http_message_sse_retry_ms(const struct http_message *m)
{
	const int64_t server_ms = m->sse.retry_ms;

	if (server_ms < 0)
		return SSE_RETRY_DEFAULT_MS;
	return server_ms < SSE_RETRY_MIN_MS ? SSE_RETRY_MIN_MS : server_ms;
}

int64_t http_message_requested_wait_ms(const struct http_message *m)
{
	const bool reopens_stream = m->kind == MESSAGE_SERVER_STREAM || m->kind == MESSAGE_LISTEN ||
	                            http_message_is_resumable(m);

	return reopens_stream ? MAX(m->retry_after_ms, m->sse.retry_ms) : m->retry_after_ms;
}

bool http_message_can_wait(const struct http_message *m, int64_t now_ms)
{
	const int64_t wait_ms = http_message_requested_wait_ms(m);

	return wait_ms == 0 || now_ms + wait_ms + RESPONSE_TIME_MS <= m->deadline_ms;
}

void http_message_describe_wait(const struct http_message *m, char *reason, size_t size)
{
	const int64_t seconds = (http_message_requested_wait_ms(m) + 999) / 1000;
	const size_t len = strlen(reason);

	if (seconds > 0)
		(void)snprintf(reason + len, size - len,
		               "; the server asks to wait %" PRId64 " s before the next attempt",
		               seconds);
}

void http_message_back_off(struct http_message *m, struct prng *random, int64_t now_ms,
                           int64_t initial_ms)
{
	const int64_t max_ms = initial_ms > BACKOFF_MAX_MS ? initial_ms : BACKOFF_MAX_MS;
	const unsigned doublings = m->failed_attempts < 10 ? m->failed_attempts : 10;
	const int64_t delay_ms = backoff_delay(initial_ms, doublings, max_ms);

	if (m->failed_attempts++ == 0)
		m->first_failure_ms = now_ms;
	m->asked_ms = now_ms + http_message_requested_wait_ms(m);
	m->due_ms = now_ms + prng_range(random, delay_ms - delay_ms / 4, delay_ms);
	m->due_ms = MAX(m->due_ms, m->asked_ms);
}

void http_message_schedule_failover(struct http_message *m, struct prng *random, int64_t now_ms)
{
	const int64_t max_ms =
	    backoff_delay(CLUSTER_BACKOFF_INITIAL_MS, m->failed_attempts, CLUSTER_BACKOFF_MAX_MS);

	m->due_ms = now_ms;
	if (m->failed_attempts > 0)
		m->due_ms += prng_range(random, 0, max_ms);
	m->asked_ms = m->status_code == 429 ? now_ms + m->retry_after_ms : 0;
	m->due_ms = MAX(m->due_ms, m->asked_ms);
	m->failed_attempts++;
}
