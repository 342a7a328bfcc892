/* Client side of the MCP HTTP transports: Streamable HTTP (2025-03-26 and later, "Transports") and
 * legacy HTTP+SSE (2024-11-05). It turns the JSON-RPC messages produced by client.h into HTTP
 * requests, and extracts the server's messages from the responses.
 *
 *   POST   sends one message; the response is JSON or an SSE stream
 *   GET    opens the stream of server-initiated messages, or resumes a broken stream
 *
 * This state machine performs no I/O. The caller supplies events and monotonic time, executes the
 * actions returned by mcp_http_next_action(), and adds credentials to each request. */
#ifndef MCP_CLIENT_HTTP_H
#define MCP_CLIENT_HTTP_H

#include <stdbool.h>
#include <stdint.h>

#include "base/cursor.h"
#include "base/status.h"
#include "mcp/client/message.h"

struct mcp_http;

/* Error buffer size and timeouts of the MCP client's HTTP transport. */
enum {
	MCP_HTTP_REASON_MAX = 512,
	MCP_HTTP_RETRY_TIMEOUT_MS =
	    3000, /* how long to retry an unreachable or overloaded server */
	MCP_HTTP_RESUME_TIMEOUT_MS = 30000, /* how long to try resuming a stream without success */
	MCP_HTTP_LINGER_MS = 1000,          /* how long a stream may stay open after its response */
};

/* The MCP HTTP transport to use with a server. */
enum mcp_http_kind {
	MCP_HTTP_AUTO, /* try Streamable HTTP, then fall back to HTTP+SSE */
	MCP_HTTP_STREAMABLE,
	MCP_HTTP_LEGACY_SSE, /* HTTP+SSE (MCP 2024-11-05) */
};

/* Settings for an HTTP transport to one MCP server. */
struct mcp_http_config {
	const char *url;
	enum mcp_http_kind kind;
	uint64_t http_id_base; /* HTTP request IDs start at this value plus 1 */
};

/* What the caller of mcp_http_next_action() must do or take note of. Comments refer to the fields
 * of struct mcp_http_action. */
enum mcp_http_action_type {
	/* Deliver `message` to the MCP client. */
	MCP_HTTP_MESSAGE,
	/* Fail request_id if it is still pending; see `reason` and not_executed. */
	MCP_HTTP_REQUEST_FAILED,
	MCP_HTTP_START_REQUEST, /* Start the HTTP request http_id. */
	MCP_HTTP_ABORT_REQUEST, /* Abort the HTTP request http_id and report no more events for it.
	                         */
	MCP_HTTP_UNAUTHORIZED,  /* The server returned 401. The request will be retried once. */
	/* The transport failed permanently; see `reason`. A nonzero request_id identifies a request
	 * that is known not to have been executed. */
	MCP_HTTP_CLOSED,
};

/* An action that the HTTP transport requires of its caller. The pointers are valid until the next
 * call to mcp_http_next_action(). */
struct mcp_http_action {
	enum mcp_http_action_type type;
	struct mcp_incoming message;
	struct bytes_view text; /* HTTP request body */
	uint64_t request_id;    /* from struct mcp_outgoing, or 0 */
	bool not_executed;      /* the server did not start executing the request */
	char reason[MCP_HTTP_REASON_MAX];
	/* Identifies the HTTP request in calls to mcp_http_on_*(). */
	uint64_t http_id;
	const char *method; /* HTTP method */
	const char *url;
	const char *headers; /* one "Name: value\n" line per header */
	bool no_retry;       /* the HTTP client must not resend the request automatically */
};

/* Create an HTTP transport from a copy of `config`. Release it with mcp_http_free(). Returns ST_OK,
 * ST_INVALID if the URL is not a valid http or https URL, or ST_NOMEM. */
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
 * server. */
void mcp_http_on_complete(struct mcp_http *h, int64_t now_ms, uint64_t http_id, const char *failure,
                          bool sent);
/* Advance the transport's clock and close lingering streams. Call about ten times per second. */
void mcp_http_tick(struct mcp_http *h, int64_t now_ms);

/* Store the next action for the caller to execute in *ret. Returns false if none is due. */
bool mcp_http_next_action(struct mcp_http *h, struct mcp_http_action *ret);

/* Pause or resume starting new HTTP requests. Requests in flight are not affected. */
void mcp_http_set_paused(struct mcp_http *h, bool paused);

/* Return true if the server has assigned a session ID or a legacy SSE message endpoint. */
bool mcp_http_has_session(const struct mcp_http *h);
/* Build the DELETE request that terminates the MCP session. This must be the transport's last
 * request. Returns false if there is no session ID or allocation fails. */
bool mcp_http_delete_session(struct mcp_http *h, struct mcp_http_action *ret);

#endif
