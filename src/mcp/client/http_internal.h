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

enum { MCP_HTTP_MOVES_MAX = 5 /* limit on consecutive redirects */ };

/* An outgoing JSON-RPC message and its delivery state. Also represents the standalone GET stream
 * that carries server-initiated messages. */
struct http_message {
	struct queue link;
	bool feeds; /* this is the standalone GET stream */
	struct buf text;
	uint64_t request; /* JSON-RPC ID, or 0 if the message is not a request */
	bool begins;      /* initialize request; blocks later messages */
	bool greets;      /* notifications/initialized; blocks later messages */
	bool changes;     /* a mutating tool call */
	bool lists;
	bool modern;      /* MCP 2026-07-28: sessionless, and ends with its HTTP request */
	struct buf names; /* headers derived from the message, if `modern` */

	/* State of the current attempt. */
	uint64_t exchange; /* ID of the HTTP request in flight, or 0 */
	int64_t asked_ms;
	unsigned code; /* 0 until the response headers arrive */
	bool streams;
	bool moved; /* the request must be repeated at the new URL */
	struct event_reader events;
	struct buf answer;   /* used if the response is not an SSE stream */
	bool answered;       /* the response arrived or the request was canceled */
	int64_t answered_ms; /* when `done` was set */

	/* Retry state. */
	bool denied;        /* already retried after a 401 */
	unsigned tries;
	unsigned moves;     /* consecutive redirects */
	int64_t trouble_ms;
	int64_t due_ms;     /* earliest time of the next attempt */
};

/* An action waiting to be returned by mcp_http_next_action(). It owns the action's text. */
struct http_news {
	struct queue link;
	struct mcp_http_action action;
	struct buf text;
};

/* State of the HTTP transport to one MCP server. */
struct mcp_http {
	enum mcp_http_kind kind;
	char url[SERVER_URL_MAX];
	char endpoint[SERVER_URL_MAX]; /* POST URL for legacy SSE; empty until announced */
	char session[EVENT_LAST_MAX];  /* Mcp-Session-Id, or empty */
	char version[EVENT_LAST_MAX];  /* protocol version; empty until negotiated */
	uint64_t exchanges;            /* most recently assigned HTTP request ID */
	bool (*is_read_only)(void *arg, uint64_t request); /* see mcp_http_config */
	void *arg;
	struct prng random;
	int64_t now_ms;
	struct queue messages;
	json_t *tools; /* tools with x-mcp-header arguments (2026-07-28), by name; owned */
	struct queue news;
	struct http_news *told;         /* action last returned to the caller; owned */
	struct buf head;                /* headers of the most recent request */
	bool fed;                       /* the server has accepted a standalone GET stream */
	char refusal[MCP_HTTP_WHY_MAX]; /* why initialize failed before the SSE fallback */
	bool holds;                     /* do not start new HTTP requests */
	bool ended;
};


/* Queue a message with a copy of `text`. The transport owns the result. If allocation fails, fails
 * the transport and returns NULL. */
struct http_message *message_new(struct mcp_http *h, const void *text, size_t len);
/* Return true if an SSE event ID has arrived for `m`, which proves that the server received it. */
static inline bool message_is_begun(const struct http_message *m)
{
	return m->events.last[0] != '\0';
}
/* Whether the next attempt is a GET with Last-Event-ID. Otherwise it would repeat the POST. */
bool message_is_resumable(const struct http_message *m);
/* Dequeue and free `m`, aborting its HTTP request if one is in flight. */
void message_free(struct mcp_http *h, struct http_message *m);
/* Queue the GET request that opens the SSE stream for server-initiated messages. */
void feed_open(struct mcp_http *h);
/* Queue a copy of the action, including its text, for mcp_http_next_action() to return. */
void news_add(struct mcp_http *h, const struct mcp_http_action *a);
/* Fail the transport permanently and queue MCP_HTTP_CLOSED. `m` is the message that the server did
 * not accept, or NULL. Does nothing if the transport is already closed. */
void http_end(struct mcp_http *h, const struct http_message *m, const char *why);
/* Report that `m` will get no response, and free it. `rejected` means that the server did not
 * execute this attempt. A failed initialize request fails the whole transport. */
void message_lose(struct mcp_http *h, struct http_message *m, const char *why, bool refused);

#endif
