/* Private declarations of the MCP HTTP client transport, shared by http.c (requests) and
 * http_response.c (responses and retries). */
#ifndef MCP_CLIENT_HTTP_INTERNAL_H
#define MCP_CLIENT_HTTP_INTERNAL_H

#include <jansson.h>

#include "base/buf.h"
#include "base/prng.h"
#include "base/queue.h"
#include "mcp/client/http.h"
#include "mcp/server_url.h"
#include "mcp/sse_parser.h"

enum { MCP_HTTP_REDIRECTS_MAX = 5 /* limit on consecutive redirects */ };

/* An outgoing JSON-RPC message and its delivery state. Also represents the standalone GET stream
 * that carries server-initiated messages. */
struct http_message {
	struct queue link;
	bool is_server_stream; /* this is the standalone GET stream */
	struct buf text;
	uint64_t request_id; /* JSON-RPC ID, or 0 if the message is not a request */
	bool is_initialize;  /* initialize request; blocks later messages */
	bool ends_handshake; /* notifications/initialized; blocks later messages */
	bool is_mutating;    /* a mutating tool call */
	bool is_tools_list;
	bool modern;            /* MCP 2026-07-28: sessionless, and ends with its HTTP request */
	struct buf mcp_headers; /* headers derived from the message, if `modern` */

	/* State of the current attempt. */
	uint64_t http_id; /* ID of the HTTP request in flight, or 0 */
	int64_t sent_ms;
	unsigned status_code; /* 0 until the response headers arrive */
	bool is_sse;
	bool redirected; /* the request must be repeated at the new URL */
	struct sse_parser sse;
	struct buf response_body; /* used if the response is not an SSE stream */
	bool done;                /* the response arrived or the request was canceled */
	int64_t done_ms;          /* when `done` was set */

	/* Retry state. */
	bool auth_retried; /* already retried after a 401 */
	unsigned failed_attempts;
	unsigned redirects; /* consecutive redirects */
	int64_t first_failure_ms;
	int64_t due_ms; /* earliest time of the next attempt */
};

/* An action waiting to be returned by mcp_http_next_action(). It owns the action's text. */
struct queued_action {
	struct queue link;
	struct mcp_http_action action;
	struct buf text;
};

/* State of the HTTP transport to one MCP server. */
struct mcp_http {
	enum mcp_http_kind kind;
	char url[SERVER_URL_MAX];
	char endpoint[SERVER_URL_MAX];      /* POST URL for legacy SSE; empty until announced */
	char session_id[SSE_PARSER_ID_MAX]; /* Mcp-Session-Id, or empty */
	char version[SSE_PARSER_ID_MAX];    /* protocol version; empty until negotiated */
	uint64_t last_http_id;              /* most recently assigned HTTP request ID */
	bool (*is_read_only)(void *arg, uint64_t request); /* see mcp_http_config */
	void *arg;
	struct prng random;
	int64_t now_ms;
	struct queue messages;
	json_t *header_tools; /* tools with x-mcp-header arguments (2026-07-28), by name; owned */
	struct queue actions;
	struct queued_action *current_action; /* action last returned to the caller; owned */
	struct buf headers;                   /* headers of the most recent request */
	bool had_server_stream;               /* the server has accepted a standalone GET stream */
	char initialize_error[MCP_HTTP_REASON_MAX]; /* why initialize failed before the SSE fallback
	                                             */
	bool paused;                                /* do not start new HTTP requests */
	bool closed;
};

/* Queue a message with a copy of `text`. The transport owns the result. If allocation fails, fails
 * the transport and returns NULL. */
struct http_message *http_message_new(struct mcp_http *h, const void *text, size_t len);
/* Return true if an SSE event ID has arrived for `m`, which proves that the server received it. */
static inline bool http_message_has_event_id(const struct http_message *m)
{
	return m->sse.last_id[0] != '\0';
}
/* Whether the next attempt is a GET with Last-Event-ID. Otherwise it would repeat the POST. */
bool http_message_is_resumable(const struct http_message *m);
/* Dequeue and free `m`, aborting its HTTP request if one is in flight. */
void http_message_free(struct mcp_http *h, struct http_message *m);
/* Queue the GET request that opens the SSE stream for server-initiated messages. */
void mcp_http_open_server_stream(struct mcp_http *h);
/* Queue a copy of the action, including its text, for mcp_http_next_action() to return. */
void mcp_http_queue_action(struct mcp_http *h, const struct mcp_http_action *a);
/* Fail the transport permanently and queue MCP_HTTP_CLOSED. `m` is the message that the server did
 * not accept, or NULL. Does nothing if the transport is already closed. */
void mcp_http_fail(struct mcp_http *h, const struct http_message *m, const char *reason);
/* Report that `m` will get no response, and free it. `rejected` means that the server did not
 * execute this attempt. A failed initialize request fails the whole transport. */
void http_message_fail(struct mcp_http *h, struct http_message *m, const char *reason,
                       bool rejected);

#endif
