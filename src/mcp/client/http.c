/* Every outgoing message stays in h->messages until it has ended, and is sent in one or more
 * *attempts*, each an HTTP request. The standalone GET stream is a message too. The phases are:
 *
 *   QUEUED     To IN_FLIGHT when it is due, and no handshake message is ahead of it. It fails
 *              instead if another attempt is unsafe, or if a cluster stays unavailable.
 *   IN_FLIGHT  To DONE when its JSON-RPC response arrives. If the attempt ends first, the retry
 *              policy returns it to QUEUED, holds it, fails it, or drops it as delivered.
 *   HELD       Its error may mean that the session is lost. A session check (session_check.h)
 *              either closes the transport, or releases the message to finish_attempt().
 *   CANCELING  Cluster only: it was canceled before its response headers arrived. When they do,
 *              the cancellation is sent again, and the message is dropped.
 *   DONE       Dropped when its HTTP request ends, or after MCP_HTTP_LINGER_MS.
 *
 * Canceling drops a sessionless or unsent request at once, and makes any other CANCELING or DONE.
 * drop_message() is the only place that frees a message.
 *
 * Invariant: a mutating call is never sent again if that could run it twice. retry_is_unsafe() is
 * checked before every attempt. A call is reported as not executed only if no attempt can have run.
 *
 * mcp_http_on_complete() chooses one of two retry policies:
 *
 *   upstream_on_complete()  For any MCP server. An attempt is repeated only if it was not sent or
 *                           was refused, for a few seconds or after the delay that the server asks
 *                           for, and a broken stream is resumed. The transport closes if the server
 *                           stays unreachable or loses the session.
 *   cluster_on_complete()   For an erlmcp cluster, which deduplicates calls. An attempt that is
 *                           interrupted, or gets 429 or 502 to 504, is repeated on any node: first
 *                           at once, and then with backoff. A lost session is replaced.
 *
 * h->cluster also affects which retries are safe, the handshake, cancellation and some headers. */
#include "mcp/client/http.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "lib/base/alloc.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/json_text.h"
#include "lib/base/prng.h"
#include "lib/base/queue.h"
#include "mcp/client/client.h"
#include "mcp/client/http_actions.h"
#include "mcp/client/http_errors.h"
#include "mcp/client/http_message.h"
#include "mcp/client/session_check.h"
#include "mcp/effect.h"
#include "mcp/footprint.h"
#include "mcp/headers.h"
#include "mcp/jsonrpc.h"
#include "mcp/server_url.h"
#include "mcp/sse_parser.h"

enum {
	VERSION_MAX = 255,       /* bytes; the MCP client rejects a version that it does not know */
	HEADERS_KEEP_MAX = 8192, /* a larger buffer, as for x-mcp-header, is freed after use */
	REDIRECTS_MAX = 5,       /* limit on consecutive redirects */
	BACKOFF_INITIAL_MS = 100, /* first delay before resending a request; doubles each time */
	STREAM_STABLE_MS = 10000, /* a stream that lasts this long resets the backoff */
	BATCH_MAX = 1024,         /* messages per JSON-RPC batch; each is copied and queued */

	/* A cluster has other nodes to try, so it is retried sooner. */
	CLUSTER_STREAM_STABLE_MS = 2000,
	CLUSTER_RECONNECTED_MS = 1000, /* a stream still open after this long was accepted */
};

/* How far the handshake with an upstream has got. A cluster does not wait for its end. */
enum handshake {
	HANDSHAKE_PENDING,   /* until the POST of notifications/initialized has finished */
	HANDSHAKE_INHERITED, /* another client made it, and no request has succeeded since */
	HANDSHAKE_COMPLETE,
};

/* State of the HTTP transport to one MCP server. */
struct mcp_http {
	enum mcp_http_kind kind;
	bool cluster; /* for these four, see struct mcp_http_config */
	bool renews_token;
	bool anonymous;
	bool retries_initialize;
	struct http_error_redactor redactor;
	size_t message_max;   /* bytes per message from the server */
	uint64_t key_prefix;  /* of idempotency keys */
	uint64_t last_seq;    /* number of requests so far */
	uint64_t sessions;    /* number of sessions so far */
	bool session_expired; /* cluster only: and no initialize request has succeeded since */
	enum handshake handshake;
	bool muted; /* see mcp_http_set_listening() */
	char url[SERVER_URL_MAX];
	char endpoint[SERVER_URL_MAX]; /* POST URL for legacy SSE; empty until announced */
	char *session_id;              /* Mcp-Session-Id, or empty; owned */
	char *version;                 /* protocol version; empty until negotiated; owned */
	uint64_t last_http_id;         /* most recently assigned HTTP request ID */
	struct prng random;
	int64_t now_ms;
	struct queue messages;
	json_t *header_tools; /* tools with x-mcp-header arguments (2026-07-28), by name; owned */
	size_t header_tools_bytes; /* its footprint */
	struct http_actions actions;
	struct buf headers;         /* headers of the most recent request */
	struct http_message *check; /* in `messages`: the request of a session check, or NULL */
	char *check_session_id;     /* of the session that the check created, or empty; owned */
	bool lists_tools;           /* tools/list has succeeded */
	bool had_server_stream;     /* the server has accepted a standalone GET stream */
	char initialize_error[MCP_HTTP_REASON_MAX]; /* the cause of the fallback to SSE */
	bool paused;                                /* do not start new HTTP requests */
	bool closed;
};

/* --- Message state --------------------------------------------------------------------------- */

static void replace_text(char **slot, const char *text)
{
	free(*slot);
	*slot = xstrdup(text);
}

static bool is_server_stream(const struct http_message *m)
{
	return m->kind == MESSAGE_SERVER_STREAM;
}

/* Return a number that identifies the current session, or 0 if there is none. */
static uint64_t current_session(const struct mcp_http *h)
{
	return h->session_id[0] == '\0' ? 0 : h->sessions;
}

/* Whether a cluster will recognize another attempt of `m` as the same call. See
 * doc/internals/protocol/call-journal.md. */
static bool cluster_deduplicates(const struct mcp_http *h, const struct http_message *m)
{
	const bool maybe_expired = h->last_seq - m->seq >= MCP_HTTP_RESEND_WINDOW_CALLS ||
	                           h->now_ms - m->created_ms >= MCP_HTTP_RESEND_WINDOW_MS;

	if (m->journal_lost || (maybe_expired && !http_message_is_resumable(m)))
		return false;
	return m->sessionless || (m->session != 0 && m->session == current_session(h));
}

/* Whether another attempt could execute a mutating call twice. Checked before every attempt. */
static bool retry_is_unsafe(const struct mcp_http *h, const struct http_message *m)
{
	return m->is_mutating && http_message_may_have_run(m) &&
	       !(h->cluster ? cluster_deduplicates(h, m) : http_message_is_resumable(m));
}

/* --- Failure --------------------------------------------------------------------------------- */

/* Fail the transport permanently and queue MCP_HTTP_CLOSED. `m` is the message that the server did
 * not accept, or NULL. Does nothing if the transport is already closed. */
static void mcp_http_fail(struct mcp_http *h, const struct http_message *m, const char *reason)
{
	struct mcp_http_action a = {
	    .type = MCP_HTTP_CLOSED,
	    .request_id = m == NULL || http_message_may_have_run(m) ? 0 : m->request_id,
	    .wait_ms = m == NULL ? 0 : m->retry_after_ms};

	if (h->closed)
		return;
	h->closed = true;
	(void)snprintf(a.reason, sizeof a.reason, "%s", reason);
	if (a.wait_ms > 0)
		http_message_describe_wait(m, a.reason, sizeof a.reason);
	http_actions_push(&h->actions, &a);
}

/* --- Outgoing messages ----------------------------------------------------------------------- */

/* Queue a message with a copy of `text`. The transport owns the result. If allocation fails, fails
 * the transport and returns NULL. */
static struct http_message *queue_message(struct mcp_http *h, const void *text, size_t len)
{
	struct http_message *m = http_message_create(h->now_ms, text, len, h->message_max);

	if (m == NULL) {
		mcp_http_fail(h, NULL, status_text(ST_NOMEM));
		return NULL;
	}
	queue_push(&h->messages, &m->link);
	return m;
}

/* Dequeue and free `m`, aborting its HTTP request if one is in flight. */
static void drop_message(struct mcp_http *h, struct http_message *m)
{
	http_actions_abort(&h->actions, m->http_id);
	if (m->kind == MESSAGE_INITIALIZED && h->handshake == HANDSHAKE_PENDING)
		h->handshake = HANDSHAKE_COMPLETE;
	if (m == h->check)
		h->check = NULL;
	queue_remove(&m->link);
	http_message_destroy(m);
}

/* Queue the GET request for server-initiated messages, replacing that of an earlier session. */
static void mcp_http_open_server_stream(struct mcp_http *h)
{
	struct http_message *m;

	QUEUE_EACH (struct http_message, existing, &h->messages, link) {
		if (is_server_stream(existing))
			drop_message(h, existing);
	}
	m = queue_message(h, NULL, 0);
	if (m != NULL)
		m->kind = MESSAGE_SERVER_STREAM;
}

/* Report that `m` will get no response, and free it. `rejected` means that the server did not
 * execute this attempt. An upstream's transport fails with its initialize request. */
static void fail_message(struct mcp_http *h, struct http_message *m, const char *reason,
                         bool rejected)
{
	struct mcp_http_action a = {.type = MCP_HTTP_REQUEST_FAILED,
	                            .request_id = m->request_id,
	                            .status_code = m->status_code / 100 == 2 ? 0 : m->status_code,
	                            .not_executed = rejected && !http_message_may_have_run(m),
	                            .wait_ms = http_message_requested_wait_ms(m)};

	(void)snprintf(a.reason, sizeof a.reason, "%s", reason);
	if (h->cluster) /* a node's own message gives the delay */
		http_message_quote_node(m, &a);
	else
		http_message_describe_wait(m, a.reason, sizeof a.reason);
	if (m->kind == MESSAGE_INITIALIZE && !h->cluster)
		mcp_http_fail(h, m, reason);
	else if (m->request_id != 0 || h->cluster)
		http_actions_push(&h->actions, &a);
	drop_message(h, m);
}

/* Stop retrying `m`, report it as failed and free it. */
static void give_up_message(struct mcp_http *h, struct http_message *m)
{
	const bool started = http_message_may_have_run(m) || m->http_id != 0;
	char reason[MCP_HTTP_REASON_MAX];

	http_message_describe_giving_up(m, h->cluster, started, reason, sizeof reason);
	m->status_code = 0;
	fail_message(h, m, reason, !started);
}

static struct http_message *find_pending_request(const struct mcp_http *h, const json_t *id)
{
	QUEUE_EACH (struct http_message, m, &h->messages, link) {
		if (!http_message_is_settled(m) && json_equal(m->id, id) == 1)
			return m;
	}
	return NULL;
}

/* Cancel the request with this JSON-RPC ID. Returns true if `notification`, the client's
 * notifications/cancelled, must be sent to the server. In MCP 2026-07-28, closing the stream is the
 * cancellation. In earlier versions, the stream stays open briefly so that the notification arrives
 * first. */
static bool cancel_request(struct mcp_http *h, const json_t *id, struct bytes_view notification)
{
	struct http_message *m = find_pending_request(h, id);

	if (m == NULL)
		return true; /* with legacy SSE, a request outlives its POST */
	if (m->sessionless || (m->http_id == 0 && !http_message_may_have_run(m))) {
		drop_message(h, m);
		return false;
	}
	m->phase = MESSAGE_DONE;
	m->done_ms = h->now_ms;
	/* A node may be holding the request, for example during an election, so the notification
	 * can overtake it. It is sent again when the response headers arrive. */
	if (h->cluster && m->http_id != 0 && m->status_code == 0)
		m->phase = MESSAGE_CANCELING;
	buf_reset(&m->text);
	buf_bytes(&m->text, notification.at, notification.len);
	return true;
}

/* Set the kind, ID and headers of a request or notification. */
static void classify_message(struct mcp_http *h, struct http_message *m,
                             const struct mcp_outgoing *message)
{
	const struct rpc_message *rpc = &message->rpc;

	http_message_classify(m, message);
	m->seq = m->id == NULL ? 0 : ++h->last_seq;
	/* A cluster accepts requests as soon as it has responded to initialize. */
	if (h->cluster && m->kind == MESSAGE_INITIALIZED)
		m->kind = MESSAGE_OTHER;
	if (m->sessionless)
		mcp_header_append_metadata(&m->headers, rpc, h->header_tools);
	if (message->headers != NULL)
		buf_printf(&m->headers, "%s", message->headers);
	if (m->is_mutating && h->cluster)
		buf_printf(&m->headers, "Idempotency-Key: \"%016" PRIx64 "-%" PRIu64 "\"\n",
		           h->key_prefix, m->seq);
	if (buf_status(&m->headers) != ST_OK)
		mcp_http_fail(h, NULL, status_text(ST_NOMEM));
	if (m->kind == MESSAGE_INITIALIZE) {
		/* Move it to the front, so that waiting messages are sent in the new session. */
		queue_remove(&m->link);
		queue_push(h->messages.next, &m->link);
	}
}

void mcp_http_send(struct mcp_http *h, int64_t now_ms, const struct mcp_outgoing *message)
{
	const struct rpc_message *rpc = &message->rpc;
	struct bytes_view text = message->text;
	struct http_message *m;

	h->now_ms = now_ms;
	if (text.len > 0 && text.at[text.len - 1] == '\n')
		text.len--;
	if (h->closed ||
	    (rpc->kind == RPC_NOTIFICATION && strcmp(rpc->method, "notifications/cancelled") == 0 &&
	     !cancel_request(h, json_object_get(rpc->params, "requestId"), text)))
		return;
	m = queue_message(h, text.at, text.len);
	if (m != NULL && rpc->kind != RPC_RESPONSE)
		classify_message(h, m, message);
}

void mcp_http_assume_tool(struct mcp_http *h, json_t *tool)
{
	const size_t known = json_object_size(h->header_tools);

	mcp_header_index_tool(h->header_tools, tool);
	if (json_object_size(h->header_tools) != known)
		h->header_tools_bytes = footprint_of(h->header_tools);
}

/* --- HTTP requests --------------------------------------------------------------------------- */

static void build_headers(struct mcp_http *h, const struct http_message *m, bool is_post)
{
	buf_reset(&h->headers);
	buf_printf(&h->headers, "Accept: %s\n%s",
	           is_post ? "application/json, text/event-stream" : "text/event-stream",
	           is_post ? "Content-Type: application/json\n" : "");
	if (m != NULL && m->is_mutating && h->cluster)
		mcp_header_append(&h->headers, "Erlmcp-Attempt", http_message_attempt_mark(m));
	if (m != NULL)
		buf_bytes(&h->headers, m->headers.base, m->headers.len);
	if (m != NULL &&
	    (m->sessionless || m->kind == MESSAGE_INITIALIZE || http_message_is_foreign(m)))
		return;
	if (h->session_id[0] != '\0')
		mcp_header_append(&h->headers, "Mcp-Session-Id", h->session_id);
	if (h->version[0] != '\0')
		mcp_header_append(&h->headers, "MCP-Protocol-Version", h->version);
	if (m != NULL && http_message_is_resumable(m))
		mcp_header_append(&h->headers, "Last-Event-ID", sse_parser_last_id(&m->sse));
}

static void start_request(struct mcp_http *h, struct http_message *m, struct mcp_http_action *ret)
{
	const char *bodiless_method = m->check == SESSION_CHECK_DELETE ? "DELETE" : "GET";
	bool is_post;

	if (m->session != 0 && m->session != current_session(h))
		sse_parser_forget_id(&m->sse); /* it belongs to an earlier session */
	m->session = m->sessionless || m->kind == MESSAGE_INITIALIZE ? 0 : current_session(h);
	is_post = !is_server_stream(m) && m->check != SESSION_CHECK_DELETE &&
	          !http_message_is_resumable(m);
	m->phase = MESSAGE_IN_FLIGHT;
	m->http_id = ++h->last_http_id;
	m->sent_ms = h->now_ms;
	m->status_code = 0;
	m->retry_after_ms = 0;
	m->is_sse = m->redirected = false;
	buf_close(&m->response_body); /* only its length is charged */
	buf_init(&m->response_body, h->message_max);
	json_decrefp(&m->error_without_id);
	sse_parser_restart(&m->sse);
	build_headers(h, m, is_post);
	*ret = (struct mcp_http_action){
	    .type = MCP_HTTP_START_REQUEST,
	    .request_id = m->request_id,
	    .http_id = m->http_id,
	    .method = is_post ? "POST" : bodiless_method,
	    .url = h->kind == MCP_HTTP_LEGACY_SSE && is_post ? h->endpoint : h->url,
	    .headers = buf_text(&h->headers),
	    .no_retry = is_post && m->is_mutating,
	    .is_handshake = http_message_is_handshake(m),
	    .is_foreign = http_message_is_foreign(m),
	};
	if (is_post)
		ret->text = buf_view(&m->text);
}

/* Return the next message that may be sent now, or NULL. Messages wait for earlier handshake
 * messages and, with legacy SSE, for the server's endpoint event. */
static struct http_message *next_due_message(const struct mcp_http *h)
{
	bool wait = h->kind == MCP_HTTP_LEGACY_SSE && h->endpoint[0] == '\0';

	QUEUE_EACH (struct http_message, m, &h->messages, link) {
		const bool is_due = m->phase == MESSAGE_QUEUED && m->due_ms <= h->now_ms;
		const bool is_withheld = h->paused || (is_server_stream(m) && h->muted);
		const bool opens_session = is_server_stream(m) && h->kind == MCP_HTTP_LEGACY_SSE;

		if (is_due && !is_withheld && (!wait || opens_session))
			return m;
		wait = wait || (m->kind == MESSAGE_INITIALIZE && !http_message_is_settled(m)) ||
		       m->kind == MESSAGE_INITIALIZED;
	}
	return NULL;
}

bool mcp_http_next_action(struct mcp_http *h, struct mcp_http_action *ret)
{
	struct http_message *m;

	http_actions_release(&h->actions);
	if (h->headers.cap > HEADERS_KEEP_MAX) {
		buf_close(&h->headers);
		buf_init(&h->headers, SIZE_MAX);
	}
	m = h->closed || !queue_empty(&h->actions.waiting) ? NULL : next_due_message(h);
	if (m != NULL && retry_is_unsafe(h, m)) {
		give_up_message(h, m);
	} else if (m != NULL) {
		start_request(h, m, ret);
		if (ret->headers != NULL)
			return true;
		mcp_http_fail(h, NULL, status_text(ST_NOMEM));
	}
	return http_actions_pop(&h->actions, ret);
}

void mcp_http_set_paused(struct mcp_http *h, bool paused)
{
	h->paused = paused;
}

void mcp_http_set_listening(struct mcp_http *h, bool listening)
{
	if (!listening && !h->muted && h->handshake == HANDSHAKE_COMPLETE)
		mcp_http_open_server_stream(h); /* aborts the current one */
	h->muted = !listening;
}

void mcp_http_skip_backoff(struct mcp_http *h)
{
	QUEUE_EACH (struct http_message, message, &h->messages, link)
		message->due_ms = message->asked_ms;
}

struct mcp_http_backlog mcp_http_get_backlog(const struct mcp_http *h)
{
	struct mcp_http_backlog backlog = {.stream_due_ms = INT64_MAX,
	                                   .had_stream = h->had_server_stream};

	QUEUE_EACH (const struct http_message, m, &h->messages, link) {
		backlog.bytes += m->text.len;
		backlog.messages++;
		backlog.awaited = backlog.awaited || http_message_is_awaited(m);
		backlog.needs_tick = backlog.needs_tick || m->http_id == 0 || m->missed_events;
		if (is_server_stream(m) && m->phase == MESSAGE_QUEUED && !h->muted)
			backlog.stream_due_ms = m->due_ms;
	}
	return backlog;
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

static void cluster_tick(struct mcp_http *h, struct http_message *m)
{
	/* Without a session there is no GET stream, so its replacement never times out. */
	const bool replaces_session = m->kind == MESSAGE_INITIALIZE && h->session_expired;

	if (m->phase == MESSAGE_QUEUED) {
		if (http_message_is_awaited(m) && !replaces_session &&
		    MAX(h->now_ms, m->asked_ms) - m->served_ms >= MCP_HTTP_CLUSTER_TIMEOUT_MS)
			give_up_message(h, m);
	} else if (m->missed_events && m->is_sse &&
	           h->now_ms - m->sent_ms >= CLUSTER_RECONNECTED_MS) {
		m->missed_events = false;
		http_actions_push(&h->actions,
		                  &(struct mcp_http_action){.type = MCP_HTTP_RECONNECTED,
		                                            .request_id = m->request_id});
	}
}

void mcp_http_shut_down(struct mcp_http *h)
{
	h->closed = true;
	QUEUE_EACH (struct http_message, m, &h->messages, link) {
		if (http_message_is_awaited(m) && !http_message_is_settled(m))
			give_up_message(h, m);
		else
			drop_message(h, m);
	}
}

bool mcp_http_has_session(const struct mcp_http *h)
{
	return h->session_id[0] != '\0' || h->endpoint[0] != '\0';
}

struct mcp_http_session mcp_http_get_session(const struct mcp_http *h)
{
	if (h->session_id[0] == '\0' || h->version[0] == '\0' || h->kind == MCP_HTTP_LEGACY_SSE)
		return (struct mcp_http_session){.id = NULL};
	return (struct mcp_http_session){
	    .id = h->session_id, .version = h->handshake == HANDSHAKE_PENDING ? NULL : h->version};
}

bool mcp_http_is_retrying(const struct mcp_http *h)
{
	QUEUE_EACH (const struct http_message, m, &h->messages, link) {
		if (m->id != NULL && m->failed_attempts > 0)
			return true;
	}
	return false;
}

void mcp_http_forget_session(struct mcp_http *h)
{
	h->session_id[0] = '\0';
}

bool mcp_http_delete_session(struct mcp_http *h, struct mcp_http_action *ret)
{
	if (h->session_id[0] == '\0')
		return false;
	build_headers(h, NULL, false);
	*ret = (struct mcp_http_action){
	    .type = MCP_HTTP_START_REQUEST,
	    .http_id = ++h->last_http_id,
	    .method = "DELETE",
	    .url = h->url,
	    .headers = buf_text(&h->headers),
	};
	return ret->headers != NULL;
}

enum status mcp_http_new(const struct mcp_http_config *config, int64_t now_ms,
                         struct mcp_http **ret)
{
	struct mcp_http *h = xcalloc(1, sizeof *h);

	if (url_origin_length(config->url) == 0) {
		free(h);
		return ST_INVALID;
	}
	memcpy(h->url, config->url, strlen(config->url));
	h->kind = config->kind;
	h->last_http_id = config->http_id_base;
	h->cluster = config->cluster;
	h->renews_token = config->renews_token;
	h->anonymous = config->anonymous;
	h->retries_initialize = config->retries_initialize;
	h->redactor = (struct http_error_redactor){config->redact, config->redact_arg};
	h->message_max = config->cluster ? SSE_DATA_MAX : MCP_CLIENT_LINE_MAX;
	h->random.state = config->http_id_base ^ config->seed;
	h->key_prefix = prng_next(&h->random);
	h->now_ms = now_ms;
	h->header_tools = json_object();
	queue_init(&h->messages);
	queue_init(&h->actions.waiting);
	buf_init(&h->headers, SIZE_MAX);
	h->session_id = xstrdup(config->session.id != NULL ? config->session.id : "");
	h->version = xstrdup(config->session.id != NULL ? config->session.version : "");
	h->check_session_id = xstrdup("");
	if (config->session.id != NULL) {
		h->sessions = 1;
		h->handshake = HANDSHAKE_INHERITED;
	} else if (h->kind == MCP_HTTP_LEGACY_SSE) {
		mcp_http_open_server_stream(h);
	}
	*ret = h;
	return ST_OK;
}

void mcp_http_free(struct mcp_http *h)
{
	struct http_message *front;

	if (h == NULL)
		return;
	while ((front = QUEUE_FIRST(struct http_message, &h->messages, link)) != NULL)
		drop_message(h, front);
	http_actions_close(&h->actions);
	buf_close(&h->headers);
	json_decref(h->header_tools);
	free(h->session_id);
	free(h->version);
	free(h->check_session_id);
	free(h);
}

/* Send the request of a session check. Its response is not delivered to the MCP client. */
static void start_check(struct mcp_http *h, enum session_check_step step)
{
	json_auto_t *request =
	    session_check_request(step, prng_next(&h->random), h->version, h->lists_tools);
	struct http_message *m = queue_message(h, NULL, 0);

	h->check = m;
	if (m != NULL) {
		m->check = step;
		m->id = json_incref(json_object_get(request, "id"));
		if (request != NULL)
			rpc_put_value(&m->text, request);
		if (step == SESSION_CHECK_DELETE)
			mcp_header_append(&m->headers, "Mcp-Session-Id", h->check_session_id);
		if (buf_status(&m->text) != ST_OK || buf_status(&m->headers) != ST_OK ||
		    (request == NULL && step != SESSION_CHECK_DELETE))
			mcp_http_fail(h, NULL, status_text(ST_NOMEM));
	}
}

/* Whether `m` was sent in an established session with an upstream. */
static bool can_check_session(const struct mcp_http *h, const struct http_message *m)
{
	return !h->cluster && !m->sessionless && h->handshake != HANDSHAKE_PENDING &&
	       mcp_http_has_session(h);
}

/* --- Server messages ------------------------------------------------------------------------- */

/* Save the negotiated protocol version, which every later request must send as a header. */
static void save_protocol_version(struct mcp_http *h, const json_t *result)
{
	json_auto_t *member = payload_member(result, "protocolVersion");
	const char *version = json_string_value(member);

	if (version != NULL && strlen(version) <= VERSION_MAX && mcp_header_value_is_safe(version))
		replace_text(&h->version, version);
}

/* If `value` is the response to `m`, mark `m` as done and return true. */
static bool match_response(struct mcp_http *h, struct http_message *m, json_t *value)
{
	struct rpc_message rpc;
	const char *rule;

	if (http_message_is_settled(m) || rpc_decode(value, &rpc, &rule) != ST_OK ||
	    rpc.kind != RPC_RESPONSE || !mcp_client_id_answers(rpc.id, m->id))
		return false;
	m->phase = MESSAGE_DONE;
	m->done_ms = h->now_ms;
	if (m->kind == MESSAGE_INITIALIZE)
		save_protocol_version(h, rpc.result);
	if (m->kind == MESSAGE_INITIALIZE && h->cluster && rpc.result != NULL &&
	    current_session(h) != 0)
		mcp_http_open_server_stream(h);
	h->lists_tools = h->lists_tools ||
	                 (m->kind == MESSAGE_TOOLS_LIST && !m->sessionless && rpc.result != NULL);
	if (m->kind == MESSAGE_TOOLS_LIST && (m->sessionless || h->cluster)) {
		mcp_header_index_tools(h->header_tools, rpc.result);
		h->header_tools_bytes = footprint_of(h->header_tools);
	}
	return true;
}

/* Deliver a message from the response to `m`. `value` is its parsed form, or NULL if it is invalid.
 * The caller reports an invalid message, but its envelope may still show that `m` is done. */
static void deliver_message(struct mcp_http *h, struct http_message *m, struct bytes_view text,
                            json_t *value)
{
	json_auto_t *envelope =
	    value != NULL ? json_incref(value) : rpc_parse_envelope(text.at, text.len);
	const struct mcp_http_action a = {
	    .type = MCP_HTTP_MESSAGE,
	    .message = {.text = text, .value = value, .origin_id = m->request_id},
	    .is_response = match_response(h, m, envelope)};

	http_message_keep_error(m, value);
	if (m->check != 0 && a.is_response)
		buf_bytes(&m->response_body, text.at, text.len);
	else if (!http_message_is_foreign(m))
		http_actions_push(&h->actions, &a);
}

static json_t *parse_body(const struct mcp_http *h, struct bytes_view text)
{
	char reason[RPC_REASON_MAX];

	return h->cluster ? rpc_parse_trusted(text.at, text.len, reason)
	                  : rpc_parse_from_server(text.at, text.len, reason);
}

/* Deliver the JSON-RPC message in `text`, or each element if it is a batch (MCP 2025-03-26,
 * "Batching"). */
static void handle_payload(struct mcp_http *h, struct http_message *m, struct bytes_view text)
{
	json_auto_t *root = parse_body(h, text);
	struct buf element;
	json_t *value;
	size_t i;

	if (json_array_size(root) > BATCH_MAX) {
		json_decref(root);
		root = NULL;
	}
	if (!json_is_array(root))
		deliver_message(h, m, text, root);
	json_array_foreach (root, i, value) {
		buf_init(&element, SIZE_MAX);
		rpc_put_value(&element, value);
		deliver_message(h, m, buf_view(&element), value);
		buf_close(&element);
	}
}

/* Handle the first event of a legacy SSE stream, which holds the URL to POST messages to (MCP
 * 2024-11-05: "the server MUST send an endpoint event"). */
static void handle_endpoint_event(struct mcp_http *h, struct bytes_view text)
{
	AUTO_BUF reason = buf_with_limit(SIZE_MAX);
	char url[SERVER_URL_MAX] = "";

	if (text.len >= sizeof url) {
		mcp_http_fail(h, NULL, "the URL in the SSE endpoint event exceeds 4095 bytes");
		return;
	}
	memcpy(url, text.at, text.len);
	if (url_resolve_same_origin(h->url, url, h->endpoint))
		return;
	http_error_describe_endpoint(url, h->url, &reason);
	mcp_http_fail(h, NULL, buf_text(&reason) == NULL ? "out of memory" : buf_text(&reason));
}

/* An error that calls for a session check becomes the response body of `m`, and clears is_sse. */
static void handle_sse_data(struct mcp_http *h, struct http_message *m, const void *bytes,
                            size_t len)
{
	struct cursor from = cursor_of(bytes, len);
	struct bytes_view data;

	while (!h->closed && m->is_sse && sse_parser_next(&m->sse, &from, &data)) {
		if (h->cluster) {
			m->failed_attempts = 0;
			m->served_ms = h->now_ms;
		}
		if (h->kind == MCP_HTTP_LEGACY_SSE && h->endpoint[0] == '\0') {
			handle_endpoint_event(h, data);
		} else if (m->id != NULL && !http_message_is_settled(m) &&
		           can_check_session(h, m) &&
		           session_check_is_needed(m->status_code, data)) {
			buf_bytes(&m->response_body, data.at, data.len);
			m->is_sse = false;
		} else {
			handle_payload(h, m, data);
		}
	}
}

/* --- Retries --------------------------------------------------------------------------------- */

static bool retries_exhausted(const struct mcp_http *h, const struct http_message *m,
                              int64_t timeout_ms)
{
	return (m->kind == MESSAGE_INITIALIZE && !h->retries_initialize) ||
	       (m->failed_attempts > 0 && h->now_ms - m->first_failure_ms >= timeout_ms);
}

/* Whether to repeat a request that an overloaded server or its proxy has refused. */
static bool may_repeat_refused(const struct mcp_http *h, const struct http_message *m)
{
	if (http_message_repeats_mutation(m) || !http_message_can_wait(m, h->now_ms))
		return false;
	if (m->kind == MESSAGE_INITIALIZE && !h->retries_initialize)
		return false;
	return m->retry_after_ms > 0 || !retries_exhausted(h, m, MCP_HTTP_RETRY_TIMEOUT_MS);
}

/* Handle a missing or incomplete response: resume the stream, retry an unsent request, or fail. */
static void handle_interruption(struct mcp_http *h, struct http_message *m, const char *failure,
                                bool sent)
{
	const bool may_wait = http_message_can_wait(m, h->now_ms);
	char reason[MCP_HTTP_REASON_MAX];

	(void)snprintf(reason, sizeof reason, "%s%s%s", sent ? "response interrupted: " : "",
	               failure,
	               sse_parser_last_id(&m->sse) == NULL
	                   ? "; it cannot be resumed, because its event ID exceeds 16 KiB"
	                   : "");
	if (http_message_is_resumable(m) && may_wait &&
	    !retries_exhausted(h, m, MCP_HTTP_RESUME_TIMEOUT_MS)) {
		http_message_back_off(m, &h->random, h->now_ms, http_message_sse_retry_ms(m));
	} else if (sent || m->kind == MESSAGE_INITIALIZE) {
		fail_message(h, m, reason, !sent);
	} else if (!retries_exhausted(h, m, MCP_HTTP_RETRY_TIMEOUT_MS)) {
		http_message_back_off(m, &h->random, h->now_ms, BACKOFF_INITIAL_MS);
	} else {
		mcp_http_fail(h, m, reason);
	}
}

/* --- Cluster failover ------------------------------------------------------------------------ */

/* Schedule the next attempt, or fail `m` if that is unsafe. */
static void cluster_retry(struct mcp_http *h, struct http_message *m)
{
	m->missed_events =
	    m->missed_events || (m->is_sse && (is_server_stream(m) || m->kind == MESSAGE_LISTEN));
	if (m->status_code == 200 && h->now_ms - m->sent_ms >= CLUSTER_STREAM_STABLE_MS) {
		m->failed_attempts = 0;
		m->served_ms = h->now_ms;
	}
	http_message_schedule_failover(m, &h->random, h->now_ms);
	if (retry_is_unsafe(h, m))
		give_up_message(h, m);
}

/* Handle a 404 for the session of `m`. Only requests are repeated in the next session. */
static void cluster_handle_unknown_session(struct mcp_http *h, struct http_message *m)
{
	if (m->session == current_session(h)) {
		h->session_id[0] = '\0';
		h->session_expired = true;
		http_actions_push(&h->actions,
		                  &(struct mcp_http_action){.type = MCP_HTTP_SESSION_EXPIRED});
	}
	/* A proxy may have delivered an earlier attempt before the session ended. */
	m->maybe_started = true;
	if (m->id != NULL)
		cluster_retry(h, m);
	else
		drop_message(h, m);
}

/* Handle a complete response whose status another attempt could change. Returns false, leaving `m`
 * pending, for any other response. */
static bool cluster_handle_status(struct mcp_http *h, struct http_message *m)
{
	const enum call_effect effect = http_message_stated_effect(m);
	const unsigned code = m->status_code;

	if (effect == EFFECT_UNKNOWN || effect == EFFECT_UNPROVEN) /* a proxy may have resent it */
		m->maybe_started = true;
	if (code == 404 && m->session != 0) {
		cluster_handle_unknown_session(h, m);
		return true;
	}
	if (code == 502 || code == 503 || code == 504) {
		/* A proxy, or a node that is fenced in mid-call, returns these after dispatch. */
		m->maybe_started |= effect != EFFECT_NONE;
	} else if (code / 100 != 2 && code != 429 && m->id != NULL &&
	           http_message_has_event_id(m)) {
		/* The remaining events no longer exist, so the stream cannot be resumed. */
		sse_parser_forget_id(&m->sse);
		m->maybe_started = m->journal_lost = true;
	} else if (code != 429 && (code < 500 || !is_server_stream(m))) {
		return false;
	}
	cluster_retry(h, m);
	return true;
}

/* --- Error responses ------------------------------------------------------------------------- */

/* Whether the error response to `m`, with this JSON-RPC error message or NULL, indicates that an
 * upstream's session has expired. Servers reject a session that they do not know with almost any
 * status, including 401 and 500. */
static bool is_session_expired(const struct mcp_http *h, const struct http_message *m,
                               const char *message)
{
	if (h->cluster || m->sessionless || h->session_id[0] == '\0')
		return false;
	/* A 404 for an optional method may concern only the method, so a session check decides. */
	if (http_error_suggests_expiry(m->status_code, message) &&
	    (!http_message_is_optional(m) || http_error_names_session(message)))
		return true;
	return h->handshake == HANDSHAKE_INHERITED && !m->is_mutating &&
	       !http_error_is_outage(m->status_code);
}

static void describe_response(const struct mcp_http *h, const struct http_message *m,
                              char ret[MCP_HTTP_REASON_MAX])
{
	const struct http_error error = {m->status_code, buf_view(&m->response_body), h->anonymous,
	                                 m->names_login, http_message_is_optional(m)};

	http_error_describe(&h->redactor, &error, ret);
}

static void fail_expired(struct mcp_http *h, const struct http_message *rejected)
{
	mcp_http_forget_session(h);
	mcp_http_fail(h, rejected, "the upstream session has expired");
}

/* Deliver the JSON-RPC error in an HTTP error body as the response to `m`, and free `m`. */
static void deliver_rpc_error(struct mcp_http *h, struct http_message *m, json_t *error)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	json_auto_t *copy = json_copy(error);
	const char *message = json_opt_str(error, "message");
	char wait[MCP_HTTP_REASON_MAX] = "";

	if (!h->cluster && m->retry_after_ms > 0 && message != NULL) {
		http_message_describe_wait(m, wait, sizeof wait);
		(void)json_object_set_new(copy, "message", json_sprintf("%s%s", message, wait));
	}
	rpc_put_error_object(&text, m->id, copy);
	handle_payload(h, m, buf_view(&text));
	drop_message(h, m);
}

/* As a response, an overloaded server's error would say that it lacks the feature, and the MCP
 * client would not learn how long to wait. */
static bool must_ask_again(const struct mcp_http *h, const struct http_message *m)
{
	if (h->cluster || m->kind == MESSAGE_TOOL_CALL || !http_error_is_outage(m->status_code))
		return false;
	return m->kind == MESSAGE_DISCOVER || m->kind == MESSAGE_SUBSCRIBE || m->retry_after_ms > 0;
}

/* Fail `m`, or complete it with the JSON-RPC error in `body`, after a final HTTP error. */
static void report_http_error(struct mcp_http *h, struct http_message *m, const json_t *body)
{
	json_t *error = json_object_get(body, "error");
	const char *message = payload_text(json_object_get(error, "message"));
	const bool unknown =
	    m->is_mutating &&
	    http_error_leaves_outcome_unknown(m->status_code, body, http_message_response_has_id(m),
	                                      http_message_may_have_run(m));
	const bool has_message =
	    message != NULL && (m->status_code != 401 || http_message_response_has_id(m));
	char reason[MCP_HTTP_REASON_MAX];

	if (!unknown && has_message && m->id != NULL && !must_ask_again(h, m)) {
		deliver_rpc_error(h, m, error);
		return;
	}
	if (has_message)
		http_error_quote(&h->redactor, m->status_code, message, reason);
	else if (h->cluster && m->status_code != 409) /* the bridge adds its own hints */
		(void)snprintf(reason, sizeof reason, "HTTP %u", m->status_code);
	else
		describe_response(h, m, reason);
	fail_message(h, m, reason, !unknown && (m->status_code < 500 || m->status_code == 503));
}

static void handle_error_response(struct mcp_http *h, struct http_message *m)
{
	json_auto_t *root = parse_body(h, buf_view(&m->response_body));
	const json_t *error = json_object_get(root, "error");
	const char *message = payload_text(json_object_get(error, "message"));
	const bool suggests_legacy_sse =
	    m->kind == MESSAGE_INITIALIZE &&
	    http_error_suggests_legacy_sse(m->status_code, json_get_int(error, "code"));
	char reason[MCP_HTTP_REASON_MAX];

	if (is_session_expired(h, m, message)) {
		const bool rejected = http_error_is_unknown_session(m->status_code, message) &&
		                      !(m->is_mutating && http_message_response_has_id(m));

		fail_expired(h, rejected ? m : NULL);
	} else if (suggests_legacy_sse && h->kind == MCP_HTTP_AUTO) {
		http_error_quote(&h->redactor, m->status_code,
		                 message == NULL ? "there is no MCP server at this URL" : message,
		                 h->initialize_error);
		h->kind = MCP_HTTP_LEGACY_SSE;
		mcp_http_open_server_stream(h);
	} else if (suggests_legacy_sse && h->kind == MCP_HTTP_STREAMABLE && !h->cluster &&
	           m->status_code != 400) {
		http_error_suggest_transport(&h->redactor, m->status_code, message, h->kind,
		                             reason);
		fail_message(h, m, reason, true);
	} else if (http_error_is_outage(m->status_code) && may_repeat_refused(h, m)) {
		http_message_back_off(m, &h->random, h->now_ms, BACKOFF_INITIAL_MS);
	} else {
		report_http_error(h, m, root);
	}
}

/* --- Request completion ---------------------------------------------------------------------- */

/* Handle a complete 2xx response that is not an SSE stream, and free `m`. */
static void handle_success_response(struct mcp_http *h, struct http_message *m)
{
	if (m->kind == MESSAGE_INITIALIZED && h->kind != MCP_HTTP_LEGACY_SSE)
		mcp_http_open_server_stream(h);
	if (h->kind != MCP_HTTP_LEGACY_SSE && m->request_id != 0) {
		handle_payload(h, m, buf_view(&m->response_body));
		if (!http_message_is_settled(m)) {
			if (m->error_without_id != NULL)
				report_http_error(h, m, m->error_without_id);
			else
				fail_message(h, m, "invalid JSON-RPC response", false);
			return;
		}
	}
	drop_message(h, m);
}

/* Whether the status of the standalone GET says that the server does not offer this stream. The
 * specification asks for 405, but many servers respond as if the URL or the request were wrong. */
static bool offers_no_stream(const struct mcp_http *h, unsigned code)
{
	const bool may_pass = code == 401 || code == 403 || http_error_is_outage(code);

	return code == 405 || (code / 100 == 4 && !may_pass && !h->had_server_stream);
}

/* With legacy SSE, the end of the GET stream is the end of the session. */
static void handle_legacy_stream_end(struct mcp_http *h, const struct http_message *m,
                                     const char *failure)
{
	const unsigned code = m->status_code;
	char reason[MCP_HTTP_REASON_MAX];

	if (h->initialize_error[0] != '\0' && !h->had_server_stream && m->retry_after_ms == 0)
		failure = h->initialize_error;
	else if (failure == NULL && code == 200)
		failure = "the upstream closed its SSE stream, ending the session";
	/* Streamable HTTP servers answer a GET without a session in these ways. */
	if (code == 400 || code == 405)
		http_error_suggest_transport(&h->redactor, code, NULL, h->kind, reason);
	else
		describe_response(h, m, reason);
	mcp_http_fail(h, m, failure != NULL ? failure : reason);
}

/* Handle the end of the standalone GET stream: reconnect, unless the server has no such stream. */
static void handle_server_stream_end(struct mcp_http *h, struct http_message *m,
                                     const char *failure)
{
	const bool rejected = failure == NULL && m->status_code >= 400 && m->status_code < 500 &&
	                      m->status_code != 429;

	if (h->kind == MCP_HTTP_LEGACY_SSE) {
		handle_legacy_stream_end(h, m, failure);
	} else if (rejected && h->had_server_stream && is_session_expired(h, m, NULL)) {
		fail_expired(h, NULL);
	} else if (m->status_code == 409) {
		/* A former client of the session still has the stream. The delay must not grow. */
		m->failed_attempts = MIN(m->failed_attempts, 1);
		http_message_back_off(m, &h->random, h->now_ms, SSE_RETRY_DEFAULT_MS);
	} else if (rejected && offers_no_stream(h, m->status_code)) {
		drop_message(h, m);
	} else {
		if (m->status_code == 200 &&
		    (m->sse.retry_ms >= 0 || h->now_ms - m->sent_ms >= STREAM_STABLE_MS))
			m->failed_attempts = 0;
		http_message_back_off(m, &h->random, h->now_ms, http_message_sse_retry_ms(m));
	}
}

/* --- Session checks -------------------------------------------------------------------------- */

/* Handle the end of an attempt that is not repeated for a redirect or a new token. */
static void finish_attempt(struct mcp_http *h, struct http_message *m, const char *failure,
                           bool sent)
{
	if (is_server_stream(m))
		handle_server_stream_end(h, m, failure);
	else if (failure == NULL && m->is_sse && m->error_without_id != NULL &&
	         !http_message_is_resumable(m))
		report_http_error(h, m, m->error_without_id);
	else if (failure != NULL || m->is_sse)
		handle_interruption(h, m, failure != NULL ? failure : "the stream ended", sent);
	else if (m->status_code / 100 == 2)
		handle_success_response(h, m);
	else
		handle_error_response(h, m);
}

/* Whether the complete response to `m` leaves it open whether the session still exists. */
static bool needs_check(const struct mcp_http *h, const struct http_message *m)
{
	json_auto_t *root = NULL;
	bool expired;

	if (m->is_sse || !can_check_session(h, m))
		return false;
	if (is_server_stream(m) && (!h->had_server_stream || m->status_code == 409))
		return false;
	if (!session_check_is_needed(m->status_code, buf_view(&m->response_body)))
		return false;
	root = is_server_stream(m) ? NULL : parse_body(h, buf_view(&m->response_body));
	expired = is_session_expired(h, m, json_opt_str(json_object_get(root, "error"), "message"));
	return !expired;
}

static void finish_or_hold(struct mcp_http *h, struct http_message *m, const char *failure,
                           bool sent)
{
	if (failure != NULL || !needs_check(h, m)) {
		finish_attempt(h, m, failure, sent);
		return;
	}
	m->phase = MESSAGE_HELD;
	if (h->check == NULL)
		start_check(h, SESSION_CHECK_PING);
}

static void release_held_messages(struct mcp_http *h)
{
	struct queue *pos = h->messages.next;

	while (pos != &h->messages && !h->closed) {
		struct http_message *m = CONTAINER_OF(pos, struct http_message, link);

		pos = pos->next;
		if (m->phase == MESSAGE_HELD) {
			m->phase = MESSAGE_QUEUED;
			finish_attempt(h, m, NULL, true);
			pos = h->messages.next; /* that may have freed other messages */
		}
	}
}

/* Handle the response to h->check, whose status is `code`, or 0 if it failed. The loss of a session
 * does not show when it was lost, so the held calls may have run. */
static void advance_check(struct mcp_http *h, unsigned code)
{
	const struct bytes_view body = buf_view(&h->check->response_body);
	enum session_check_step next =
	    session_check_next(h->check->check, code, body, h->kind == MCP_HTTP_LEGACY_SSE);
	char reason[MCP_HTTP_REASON_MAX];

	if (next == SESSION_CHECK_LOST) {
		http_error_describe_expiry(&h->redactor, code, body, reason);
		mcp_http_forget_session(h);
		mcp_http_fail(h, NULL, reason);
	}
	drop_message(h, h->check);
	if (next == SESSION_CHECK_DELETE &&
	    (h->check_session_id[0] == '\0' || strcmp(h->check_session_id, h->session_id) == 0))
		next = SESSION_CHECK_CONFIRM;
	if (next == SESSION_CHECK_KEEP)
		release_held_messages(h);
	else if (next != SESSION_CHECK_LOST)
		start_check(h, next);
}

/* --- HTTP events ----------------------------------------------------------------------------- */

static struct http_message *find_by_http_id(const struct mcp_http *h, uint64_t http_id)
{
	QUEUE_EACH (struct http_message, m, &h->messages, link) {
		if (m->http_id == http_id && http_id != 0)
			return m;
	}
	return NULL;
}

/* Prepare to follow a redirect, or forget the earlier failures of an accepted message. The GET
 * stream must first prove stable; see handle_server_stream_end(). */
static void upstream_on_headers(struct mcp_http *h, struct http_message *m, const char *location)
{
	m->redirected =
	    m->status_code / 100 == 3 && m->redirects < REDIRECTS_MAX &&
	    (http_error_redirects_request(m->status_code) || !http_message_repeats_mutation(m)) &&
	    url_resolve_same_origin(h->url, location, h->url);
	if (m->status_code != 200)
		return;
	if (!is_server_stream(m))
		m->failed_attempts = 0;
	m->redirects = 0;
	m->auth_retried = false;
}

/* Keep the session ID in a response to initialize. Returns false if it is too long. */
static bool save_session_id(struct mcp_http *h, const struct http_message *m, const char *id)
{
	const bool fits = strlen(id) <= MCP_HTTP_SESSION_ID_MAX;
	const bool is_usable = fits && mcp_header_value_is_safe(id);

	if (m->check == SESSION_CHECK_INITIALIZE)
		replace_text(&h->check_session_id, is_usable ? id : "");
	if (m->kind != MESSAGE_INITIALIZE)
		return true;
	if (is_usable) {
		replace_text(&h->session_id, id);
		h->sessions++;
		h->session_expired = h->session_expired && m->status_code != 200;
	}
	return fits;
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
	m->names_login = headers->names_login;
	m->has_effect = headers->effect != NULL && headers->effect[0] != '\0';
	if (m->has_effect)
		m->effect = effect_parse(headers->effect);
	m->retry_after_ms = m->status_code >= 400 ? headers->retry_after_ms : 0;
	m->is_sse = m->status_code == 200 &&
	            strncasecmp(headers->content_type, events, sizeof events - 1) == 0;
	h->had_server_stream = h->had_server_stream || (is_server_stream(m) && m->is_sse);
	if (!h->cluster)
		upstream_on_headers(h, m, headers->location);
	if (h->handshake == HANDSHAKE_INHERITED && m->status_code / 100 == 2) {
		h->handshake = HANDSHAKE_COMPLETE;
		mcp_http_open_server_stream(h);
	}
	if (!save_session_id(h, m, headers->session_id)) {
		fail_message(h, m, "the server's session ID exceeds 16 KiB", false);
	} else if (m->phase == MESSAGE_CANCELING) {
		(void)queue_message(h, m->text.base, m->text.len);
		drop_message(h, m);
	}
}

void mcp_http_on_body(struct mcp_http *h, int64_t now_ms, uint64_t http_id, const void *bytes,
                      size_t len)
{
	struct http_message *m = find_by_http_id(h, http_id);

	h->now_ms = now_ms;
	if (m == NULL || h->closed)
		return;
	if (m->is_sse) {
		handle_sse_data(h, m, bytes, len);
		if (!m->is_sse) { /* the server need not close the stream */
			http_actions_abort(&h->actions, http_id);
			(void)mcp_http_on_complete(h, now_ms, http_id, NULL, true);
			return;
		}
	} else {
		buf_bytes(&m->response_body, bytes, len);
	}
	if (m == h->check && http_message_is_settled(m)) {
		advance_check(h, m->status_code);
		return;
	}
	if (buf_status(&m->response_body) == ST_OK && sse_parser_status(&m->sse) == ST_OK)
		return;
	if (h->cluster)
		fail_message(h, m, "the node's response exceeds 64 MiB", false);
	else if (is_server_stream(m))
		mcp_http_fail(h, NULL, "upstream message exceeds 12 MiB");
	else
		fail_message(h, m, "upstream response exceeds 12 MiB", false);
}

void mcp_http_review_requests(struct mcp_http *h, struct mcp_client *client, int64_t now_ms)
{
	QUEUE_EACH (struct http_message, message, &h->messages, link)
		http_message_review(message, client, now_ms);
}

size_t mcp_http_buffered(const struct mcp_http *h)
{
	size_t bytes = 0;

	QUEUE_EACH (struct http_message, message, &h->messages, link)
		bytes += http_message_buffered(message);
	return bytes;
}

size_t mcp_http_kept_bytes(const struct mcp_http *h)
{
	size_t bytes = h->header_tools_bytes;

	QUEUE_EACH (struct http_message, message, &h->messages, link) {
		if (message->id == NULL && !is_server_stream(message))
			bytes += sizeof *message + message->text.len;
	}
	return bytes;
}

void mcp_http_shed(struct mcp_http *h, const char *reason)
{
	const size_t target = mcp_http_buffered(h) / 2;
	size_t left = mcp_http_buffered(h);

	for (size_t at_least = left; at_least > 0 && left > target; at_least /= 2) {
		QUEUE_EACH (struct http_message, m, &h->messages, link) {
			if (left <= target || http_message_buffered(m) < at_least)
				continue;
			left -= http_message_buffered(m);
			if (is_server_stream(m))
				mcp_http_fail(h, NULL, reason);
			if (http_message_is_settled(m))
				drop_message(h, m);
			else
				fail_message(h, m, reason, false);
		}
	}
}

/* The retry policy for an upstream. `m` is QUEUED again, and stays so unless this ends it. */
static void upstream_on_complete(struct mcp_http *h, struct http_message *m, const char *failure,
                                 bool sent)
{
	if (m->redirected && !(m->is_mutating && http_message_response_has_id(m))) {
		m->redirects++;
	} else if (m == h->check) {
		advance_check(h, failure != NULL || m->is_sse ? 0 : m->status_code);
	} else if (failure == NULL && m->status_code == 401 && h->renews_token &&
	           !m->auth_retried) {
		m->auth_retried = true;
		/* It may have run, so only later requests use the new token. */
		if (http_message_response_has_id(m))
			finish_or_hold(h, m, NULL, sent);
		http_actions_push(&h->actions,
		                  &(struct mcp_http_action){.type = MCP_HTTP_UNAUTHORIZED});
	} else {
		finish_or_hold(h, m, failure, sent);
	}
}

/* Likewise for a cluster. `interrupted` means that there was no complete response. */
static void cluster_on_complete(struct mcp_http *h, struct http_message *m, bool interrupted,
                                bool sent)
{
	if (interrupted) {
		m->maybe_started = m->maybe_started || sent;
		cluster_retry(h, m);
	} else if (m->status_code / 100 == 2) {
		handle_success_response(h, m);
	} else if (is_server_stream(m) && m->status_code == 405) {
		drop_message(h, m); /* the server offers no GET stream */
	} else if (!cluster_handle_status(h, m)) {
		handle_error_response(h, m);
	}
}

bool mcp_http_on_complete(struct mcp_http *h, int64_t now_ms, uint64_t http_id, const char *failure,
                          bool sent)
{
	struct http_message *m = find_by_http_id(h, http_id);
	bool interrupted;
	bool unavailable;

	h->now_ms = now_ms;
	if (m == NULL)
		return false;
	m->http_id = 0; /* also when closed, or dropping `m` would abort a finished request */
	if (m->phase == MESSAGE_IN_FLIGHT)
		m->phase = MESSAGE_QUEUED;
	if (h->closed)
		return false;
	if (http_message_is_settled(m)) {
		drop_message(h, m);
		return false;
	}
	interrupted = failure != NULL || m->is_sse; /* a stream has ended before its response */
	unavailable = interrupted || m->status_code == 429 || m->status_code == 503;
	if (h->cluster)
		cluster_on_complete(h, m, interrupted, sent);
	else
		upstream_on_complete(h, m, failure, sent);
	return unavailable;
}

void mcp_http_tick(struct mcp_http *h, int64_t now_ms)
{
	h->now_ms = now_ms;
	QUEUE_EACH (struct http_message, m, &h->messages, link) {
		if (h->cluster && !http_message_is_settled(m))
			cluster_tick(h, m);
		else if (m->phase == MESSAGE_DONE && now_ms - m->done_ms >= MCP_HTTP_LINGER_MS)
			drop_message(h, m);
	}
	if (h->check != NULL && now_ms - h->check->created_ms >= SESSION_CHECK_TIMEOUT_MS)
		advance_check(h, 0);
	else if (h->check == NULL) /* it may have been dropped for the size of its response */
		release_held_messages(h);
}
