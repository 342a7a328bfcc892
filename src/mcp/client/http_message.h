/* One message of the MCP client's HTTP transport: its text, the response to its current attempt,
 * and what its earlier attempts imply for the next. mcp/client/http.c queues and sends it. */
#ifndef MCP_CLIENT_HTTP_MESSAGE_H
#define MCP_CLIENT_HTTP_MESSAGE_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/prng.h"
#include "lib/base/queue.h"
#include "mcp/client/message.h"
#include "mcp/client/session_check.h"
#include "mcp/effect.h"
#include "mcp/sse_parser.h"

struct mcp_client;
struct mcp_http_action;

enum {
	SSE_RETRY_DEFAULT_MS = 1000, /* reconnect delay if the stream has no SSE retry field */
	SSE_RETRY_MIN_MS = 50,       /* lower bound on the server's SSE retry value */
};

/* The messages that the transport treats in a special way. */
enum http_message_kind {
	MESSAGE_OTHER,
	MESSAGE_SERVER_STREAM, /* no message, but the standalone GET stream */
	MESSAGE_INITIALIZE,    /* later messages wait for its response */
	MESSAGE_INITIALIZED,   /* notifications/initialized; later messages wait for its POST */
	MESSAGE_TOOLS_LIST,
	MESSAGE_TOOL_CALL,
	MESSAGE_PING,
	MESSAGE_DISCOVER,  /* server/discover */
	MESSAGE_SUBSCRIBE, /* resources/subscribe */
	MESSAGE_LISTEN,    /* subscriptions/listen, which never completes */
};

/* How far a message has got. http.c describes the transitions. */
enum http_message_phase {
	MESSAGE_QUEUED,    /* waits for its next attempt */
	MESSAGE_IN_FLIGHT, /* an attempt is running as the HTTP request http_id */
	MESSAGE_HELD,      /* its error response waits for the result of a session check */
	MESSAGE_CANCELING, /* canceled, and `text` now holds the cancellation, to be sent again */
	MESSAGE_DONE,      /* answered or canceled; its HTTP request may still be open */
};

/* An outgoing JSON-RPC message and its delivery state. Also represents the standalone GET stream
 * that carries server-initiated messages. */
struct http_message {
	struct queue link;
	struct buf text;
	struct buf headers;  /* headers specific to this message */
	uint64_t request_id; /* see struct mcp_outgoing */
	json_t *id;          /* JSON-RPC ID, or NULL if the message is not a request; owned */
	uint64_t seq;        /* position among all requests */
	int64_t created_ms;
	int64_t deadline_ms; /* no delay that the server asks for may last beyond it */
	enum http_message_kind kind;
	enum http_message_phase phase;
	enum session_check_step check; /* the step that this request is, or 0 */
	bool is_mutating;              /* it may have side effects, so it must not run twice */
	bool sessionless;              /* MCP 2026-07-28: ends with its HTTP request */

	/* Memory accounting. */
	size_t request_bytes; /* of a request's body; 0 for other messages */
	bool has_no_call;     /* the budget for clients' requests does not cover it */
	int64_t review_ms;    /* when http_message_review() is due */

	/* State of the current attempt. */
	uint64_t http_id; /* ID of the HTTP request in flight, or 0 */
	int64_t sent_ms;
	uint64_t session; /* number of the session in which it was sent, or 0 */
	struct sse_parser sse;
	struct buf response_body; /* used if the response is not an SSE stream */
	json_t *error_without_id; /* see http_message_keep_error(); owned; may be NULL */
	int64_t done_ms;          /* when it was answered or canceled */
	int64_t retry_after_ms;   /* Retry-After of an error response, or 0 */
	unsigned status_code;     /* 0 until the response headers arrive */
	enum call_effect effect;  /* from the response headers, if has_effect is set */
	bool has_effect;
	bool is_sse;
	bool names_login; /* see struct mcp_http_headers */
	bool redirected;  /* the request must be repeated at the new URL */

	/* Retry state. */
	int64_t first_failure_ms;
	int64_t due_ms;    /* earliest time of the next attempt */
	int64_t asked_ms;  /* the part of due_ms that the server has asked for */
	int64_t served_ms; /* when a cluster node last served this message */
	unsigned failed_attempts;
	unsigned redirects; /* consecutive redirects */
	bool auth_retried;  /* already retried after a 401 */
	bool maybe_started; /* an attempt failed after a cluster node may have dispatched it */
	bool journal_lost;  /* the cluster no longer has the call's journal */
	bool missed_events; /* a cluster stream was interrupted */
};

/* Create a message from a copy of `text`, due at now_ms. Its response, or each of its events, may
 * have response_max bytes. Returns NULL if out of memory. */
struct http_message *http_message_create(int64_t now_ms, const void *text, size_t len,
                                         size_t response_max);

/* Free a message that is in no queue. */
void http_message_destroy(struct http_message *m);

/* Set the IDs of a request or notification, and what follows from its method. */
void http_message_classify(struct http_message *m, const struct mcp_outgoing *message);

/* Whether `m` has been answered or canceled, so that nobody waits for its response. */
bool http_message_is_settled(const struct http_message *m);

/* Whether `m` sets up the connection. The GET stream does, since HTTP+SSE starts with it. */
bool http_message_is_handshake(const struct http_message *m);

/* Whether `m` belongs to the temporary session of a session check. */
bool http_message_is_foreign(const struct http_message *m);

/* Whether `m` is a request that a server with tools need not implement. */
bool http_message_is_optional(const struct http_message *m);

/* Whether the stream of `m` has carried an SSE event ID. */
bool http_message_has_event_id(const struct http_message *m);

/* Whether an earlier attempt may have been executed. An event ID proves that it was received. */
bool http_message_may_have_run(const struct http_message *m);

/* Return the Erlmcp-Attempt of the next attempt. See doc/guides/load-balancers.md. */
const char *http_message_attempt_mark(const struct http_message *m);

/* Return the effect that a cluster's latest error response to `m` states. */
enum call_effect http_message_stated_effect(struct http_message *m);

/* If that response has a node's message which states whether the call has run, make it the reason
 * of `failure`. */
void http_message_quote_node(struct http_message *m, struct mcp_http_action *failure);

/* Store in ret, which has `size` bytes, why no further attempt is made. `started` says whether one
 * may have run. If a cluster's last response gives a cause, that is used. */
void http_message_describe_giving_up(const struct http_message *m, bool cluster, bool started,
                                     char *ret, size_t size);

/* Whether the next attempt is a GET with Last-Event-ID. Otherwise it would repeat the POST. */
bool http_message_is_resumable(const struct http_message *m);

/* Whether the body of the current response carries the ID of `m`, which may then have run. */
bool http_message_response_has_id(const struct http_message *m);

/* Keep a reference to a message from the response to the request `m`, if it is an error with a text
 * but without an ID. It stands in for the JSON-RPC response if none follows. Accepts NULL. */
void http_message_keep_error(struct http_message *m, json_t *message);

/* Whether someone is waiting for `m` to finish. */
bool http_message_is_awaited(const struct http_message *m);

/* Whether another attempt would send a mutating call again, as opposed to resuming its stream. */
bool http_message_repeats_mutation(const struct http_message *m);

/* Apply mcp_http_review_requests() to `m`. */
void http_message_review(struct http_message *m, struct mcp_client *client, int64_t now_ms);

/* Return the bytes buffered for the incomplete response or event of `m`, and for the request
 * itself if no call waits for it. */
size_t http_message_buffered(const struct http_message *m);

/* Return the delay before the stream of `m` is first reopened. */
int64_t http_message_sse_retry_ms(const struct http_message *m);

/* Return the delay that the server has asked for before the next attempt, with Retry-After or with
 * the retry field of a stream that would be reopened; or 0. */
int64_t http_message_requested_wait_ms(const struct http_message *m);

/* Whether that delay leaves time for a response before the deadline of `m`. */
bool http_message_can_wait(const struct http_message *m, int64_t now_ms);

/* Append the sentence that tells that delay, unless it is 0, to `reason`, which has `size` bytes.
 */
void http_message_describe_wait(const struct http_message *m, char *reason, size_t size);

/* Schedule the next attempt with exponential backoff from initial_ms, but no earlier than the
 * server has asked. Jitter keeps clients from all reconnecting to a recovered server at once. */
void http_message_back_off(struct http_message *m, struct prng *random, int64_t now_ms,
                           int64_t initial_ms);

/* Schedule the next attempt at a cluster. The first retry is immediate, since other nodes are
 * available. Later ones use exponential backoff with full jitter. Retry-After applies only to 429,
 * since a 503 concerns one node. */
void http_message_schedule_failover(struct http_message *m, struct prng *random, int64_t now_ms);

#endif
