/* Client side of the MCP HTTP transports: Streamable HTTP (2025-03-26 and later, "Transports") and
 * legacy HTTP+SSE (2024-11-05). It turns JSON-RPC messages into HTTP requests, and extracts the
 * server's messages from the responses. Upstream connections and the stdio bridge both use it.
 *
 *   POST   sends one message; the response is JSON or an SSE stream
 *   GET    opens the stream of server-initiated messages, or resumes a broken stream
 *
 * A mutating call is sent again only if the server is known not to have started it, or if the
 * server is an erlmcp cluster that is certain to deduplicate it.
 *
 * No attempt is made earlier than the server asks with Retry-After or a stream's retry field. If
 * the request's deadline does not allow that, it fails at once with a reason that gives the delay.
 *
 * An error that may mean that an upstream has lost the session is reported only after a check
 * (mcp/client/session_check.h). If it has, the transport closes.
 *
 * This state machine performs no I/O. The caller supplies events and monotonic time, executes the
 * actions returned by mcp_http_next_action(), and adds credentials to each request. */
#ifndef MCP_CLIENT_HTTP_H
#define MCP_CLIENT_HTTP_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/status.h"
#include "mcp/client/message.h"
#include "mcp/effect.h"
#include "telemetry/audit/redact.h"

struct mcp_http;

/* Error buffer size and timeouts of the MCP client's HTTP transport. */
enum {
	MCP_HTTP_REASON_MAX = 512,
	MCP_HTTP_SESSION_ID_MAX = 16 << 10, /* bytes; a longer ID fails the handshake */
	MCP_HTTP_RETRY_TIMEOUT_MS =
	    3000, /* how long to retry an unreachable or overloaded server */
	MCP_HTTP_RESUME_TIMEOUT_MS = 30000, /* how long to try resuming a stream without success */
	MCP_HTTP_LINGER_MS = 1000,          /* how long a stream may stay open after its response */
};

/* Limits that apply if mcp_http_config.cluster is set. */
enum {
	/* how long to retry while no node responds; official clients wait 60 s */
	MCP_HTTP_CLUSTER_TIMEOUT_MS = 30000,
	/* A call that may have started is resent only while the cluster is certain to deduplicate
	 * it. Journals are deleted five minutes after the call ends, or when a session has 192 of
	 * them. */
	MCP_HTTP_RESEND_WINDOW_CALLS = 128,
	MCP_HTTP_RESEND_WINDOW_MS = 240000, /* counted from mcp_http_send() */
};

/* The MCP HTTP transport to use with a server. */
enum mcp_http_kind {
	MCP_HTTP_AUTO, /* try Streamable HTTP, then fall back to HTTP+SSE */
	MCP_HTTP_STREAMABLE,
	MCP_HTTP_LEGACY_SSE, /* HTTP+SSE (MCP 2024-11-05) */
};

/* What identifies a Streamable HTTP session in each of its requests. The strings are borrowed. */
struct mcp_http_session {
	const char *id;      /* Mcp-Session-Id; NULL if there is no session */
	const char *version; /* negotiated protocol version */
	json_t *cookies;     /* its jar (lib/http/io/cookies.h) or NULL; only the caller uses it */
};

/* Settings for an HTTP transport to one MCP server. */
struct mcp_http_config {
	const char *url;
	enum mcp_http_kind kind;
	/* An initialized session to continue, if it has an ID. Until the server has accepted a
	 * request in it, any error that does not indicate an outage counts as its expiry. */
	struct mcp_http_session session;
	uint64_t http_id_base; /* HTTP request IDs start at this value plus 1 */
	/* The server is an erlmcp cluster, whose nodes share sessions and deduplicate calls. The
	 * caller may send each HTTP request to any node. Failed attempts are repeated at once, and
	 * neither an outage nor an expired session closes the transport. Redirects are not
	 * followed. */
	bool cluster;
	bool renews_token; /* the caller can obtain another token after MCP_HTTP_UNAUTHORIZED */
	bool anonymous;    /* the caller adds no credentials; this only affects error messages */
	bool retries_initialize; /* after a proxy's transient error, like a read-only request */
	uint64_t seed; /* for a cluster, a random number that makes idempotency keys unique */
	/* Removes secrets from the server's text before it is quoted in a reason; or NULL. */
	redact_cb redact;
	const void *redact_arg; /* borrowed for the lifetime of the transport */
};

/* What the caller of mcp_http_next_action() must do or take note of. Comments refer to the fields
 * of struct mcp_http_action. */
enum mcp_http_action_type {
	/* Deliver `message` to the MCP client. */
	MCP_HTTP_MESSAGE,
	/* Fail request_id if it is still pending; see `reason`, not_executed and status_code. For
	 * a cluster, request_id 0 reports the loss of a notification, response or GET stream. */
	MCP_HTTP_REQUEST_FAILED,
	MCP_HTTP_START_REQUEST, /* Start the HTTP request http_id. */
	MCP_HTTP_ABORT_REQUEST, /* Abort the HTTP request http_id and report no more events for it.
	                         */
	/* Only with renews_token: the server returned 401, so renew the token. The request is
	 * retried once, unless the response carried its ID. */
	MCP_HTTP_UNAUTHORIZED,
	/* Cluster only: the session has expired. Send initialize before taking the next action.
	 * Pending requests then continue in the new session where that is safe. */
	MCP_HTTP_SESSION_EXPIRED,
	/* Cluster only: the subscriptions/listen request request_id, or the GET stream if it is 0,
	 * has reconnected. Notifications may have been lost in the meantime. */
	MCP_HTTP_RECONNECTED,
	/* The transport failed permanently; see `reason`. A nonzero request_id identifies a request
	 * that is known not to have been executed. */
	MCP_HTTP_CLOSED,
};

/* An action that the HTTP transport requires of its caller. The pointers are valid until the next
 * call to mcp_http_next_action(). */
struct mcp_http_action {
	enum mcp_http_action_type type;
	struct mcp_incoming message;
	bool is_response;       /* `message` completes the request message.origin_id */
	unsigned status_code;   /* HTTP status that caused a failure, or 0 */
	struct bytes_view text; /* HTTP request body */
	uint64_t request_id;    /* from struct mcp_outgoing, or 0 */
	bool not_executed;      /* the server did not start executing the request */
	int64_t wait_ms;        /* with a failure: the delay that the server asks for, or 0 */
	char reason[MCP_HTTP_REASON_MAX];
	/* The reason is a node's own message, and ends with what the node knows of its attempt:
	 * node_effect, which is EFFECT_NONE or EFFECT_UNKNOWN. */
	bool quotes_node;
	enum call_effect node_effect;
	/* Identifies the HTTP request in calls to mcp_http_on_*(). */
	uint64_t http_id;
	const char *method; /* HTTP method */
	const char *url;
	const char *headers; /* one "Name: value\n" line per header */
	bool no_retry;       /* the HTTP client must not resend the request automatically */
	bool is_handshake;   /* the request sets up the connection, on behalf of no client */
	bool
	    is_foreign; /* the request belongs to another session, as do the cookies that it gets */
};

/* Create an HTTP transport from a copy of `config`. Release it with mcp_http_free(). Returns ST_OK,
 * or ST_INVALID if the URL is not a valid http or https URL. The strings of the session must
 * satisfy mcp_header_value_is_safe(). */
CHECKED enum status mcp_http_new(const struct mcp_http_config *config, int64_t now_ms,
                                 struct mcp_http **ret);
/* Free an MCP client's HTTP transport without sending anything to the server. Accepts NULL. */
void mcp_http_free(struct mcp_http *h);

/* Queue a copy of one JSON-RPC message for the server. */
void mcp_http_send(struct mcp_http *h, int64_t now_ms, const struct mcp_outgoing *message);

/* The status code and relevant headers of an HTTP response. Missing headers are empty strings. */
struct mcp_http_headers {
	unsigned status_code;
	const char *content_type;
	const char *session_id;
	const char *location;
	const char *effect;     /* EFFECT_HEADER of a cluster node; may be NULL */
	bool names_login;       /* WWW-Authenticate has resource_metadata (RFC 9728, 5.1) */
	int64_t retry_after_ms; /* the delay in Retry-After, or 0 */
};

/* Process the response status and headers of the HTTP request http_id. Unknown IDs are ignored. */
void mcp_http_on_headers(struct mcp_http *h, int64_t now_ms, uint64_t http_id,
                         const struct mcp_http_headers *headers);

/* Process the next part of the response body of the HTTP request http_id. Unknown IDs are
 * ignored. */
void mcp_http_on_body(struct mcp_http *h, int64_t now_ms, uint64_t http_id, const void *bytes,
                      size_t len);
/* Report that the HTTP request http_id has finished. `failure` describes the error, or is NULL if
 * the whole response arrived. `sent` is true if any part of the request may have reached the
 * server. Returns true if the server was unavailable: it dropped the request, or responded with 429
 * or 503. */
bool mcp_http_on_complete(struct mcp_http *h, int64_t now_ms, uint64_t http_id, const char *failure,
                          bool sent);
/* Advance the transport's clock, close lingering streams and expire retries. Call about ten times
 * per second. */
void mcp_http_tick(struct mcp_http *h, int64_t now_ms);

/* Store the next action for the caller to execute in *ret. Returns false if none is due. */
bool mcp_http_next_action(struct mcp_http *h, struct mcp_http_action *ret);

/* Pause or resume starting new HTTP requests. Requests in flight are not affected. */
void mcp_http_set_paused(struct mcp_http *h, bool paused);

/* Close the GET stream of a Streamable HTTP session, or allow it again. A server accepts only one
 * per session, so this lets another client of the same session open it. */
void mcp_http_set_listening(struct mcp_http *h, bool listening);

/* Make all messages that are waiting to be retried due now, because a server has recovered. Delays
 * that the server has asked for remain. */
void mcp_http_skip_backoff(struct mcp_http *h);

/* The unfinished work of an HTTP transport. */
struct mcp_http_backlog {
	size_t bytes;      /* total size of the messages */
	unsigned messages; /* including streams; each needs its own connection */
	bool awaited;      /* some message is expected to finish, unlike a notification stream */
	bool needs_tick;   /* some message is waiting for a timer */
	bool had_stream;   /* the server has accepted a GET stream */
	int64_t stream_due_ms; /* when the GET stream is to be opened, or INT64_MAX */
};

/* Summarize the messages that have not finished. Takes time linear in their number. */
struct mcp_http_backlog mcp_http_get_backlog(const struct mcp_http *h);

/* Abort all HTTP requests, report each unfinished message as failed, and ignore all further input.
 * The resulting actions remain available from mcp_http_next_action(). */
void mcp_http_shut_down(struct mcp_http *h);

struct mcp_client;
/* Find out which requests `client`, their sender, still waits for. The others are closed after
 * MCP_HTTP_LINGER_MS: a server could keep them open forever by responding on another stream, or not
 * at all. Call this on each tick, after the client's events have been drained. */
void mcp_http_review_requests(struct mcp_http *h, struct mcp_client *client, int64_t now_ms);

/* Return the bytes buffered for responses and events that have not arrived completely, and for open
 * requests that no call waits for. */
size_t mcp_http_buffered(const struct mcp_http *h);
/* Return the other heap bytes that the server makes the transport keep: its tools that have header
 * arguments, and the responses and notifications that it has not accepted yet. */
size_t mcp_http_kept_bytes(const struct mcp_http *h);
/* Free at least half of those bytes by failing the requests with the largest incomplete responses,
 * with the given reason. If that includes the GET stream, the transport fails. */
void mcp_http_shed(struct mcp_http *h, const char *reason);

/* Return true if the server has assigned a session ID or a legacy SSE message endpoint. */
bool mcp_http_has_session(const struct mcp_http *h);
/* Return the Streamable HTTP session, valid until the next event. It has no ID once the server has
 * reported its expiry, and no version until the server has accepted the whole handshake. */
struct mcp_http_session mcp_http_get_session(const struct mcp_http *h);
/* Return true if a pending request has had to be retried, as when the server is unreachable. */
bool mcp_http_is_retrying(const struct mcp_http *h);
/* Leave the session to another client, so that mcp_http_delete_session() returns false. */
void mcp_http_forget_session(struct mcp_http *h);
/* Build the DELETE request that terminates the MCP session. Only another DELETE may follow
 * it. Returns false if there is no session ID or allocation fails. */
bool mcp_http_delete_session(struct mcp_http *h, struct mcp_http_action *ret);

/* Use a borrowed tool definition for Mcp-Param headers, unless the server has listed its own. */
void mcp_http_assume_tool(struct mcp_http *h, json_t *tool);

#endif
