/* MCP over HTTP, as its client: what client.h has to say becomes requests, and what comes back
 * lines again. Streamable HTTP (since 2025-03-26, "Transports"), and the older HTTP with
 * server-sent events (2024-11-05).
 *
 *   line --> POST --> its answer, or an event stream with it
 *            GET ---> what the server says by itself; the rest of a stream that broke
 *
 * A pure state machine: events and the time go in, mcp_http_next() gives what is to be done. It has
 * no sockets, and sees no credentials: who sends its requests adds them. */
#ifndef MCP_CLIENT_HTTP_H
#define MCP_CLIENT_HTTP_H

#include <stdbool.h>
#include <stdint.h>

#include "base/cursor.h"
#include "base/status.h"

struct mcp_http;

enum {
	MCP_HTTP_WHY_MAX = 512,
	MCP_HTTP_HOLD_MS = 3000,    /* a server that cannot be reached may be back within this */
	MCP_HTTP_RESUME_MS = 30000, /* the rest of an answer is asked for, without getting on */
	MCP_HTTP_LINGER_MS = 1000,  /* a stream may stay open behind its answer */
};

enum mcp_http_kind {
	MCP_HTTP_ANY, /* streamable; if there is no such server: with events */
	MCP_HTTP_STREAMABLE,
	MCP_HTTP_EVENTS, /* 2024-11-05 */
};

struct mcp_http_config {
	const char *url;
	enum mcp_http_kind kind;
	uint64_t exchanges; /* the names of its exchanges are those behind this one */
	/* Returns true if the tools/call with this JSON-RPC ID is read-only, and so may be resent
	 * after it reached the server. Called from mcp_http_say(). If NULL, no tool call is. */
	bool (*is_read_only)(void *arg, uint64_t request);
	void *arg;
};

enum mcp_http_action_type {
	MCP_HTTP_SAYS,   /* text, origin: a message of the server */
	MCP_HTTP_LOSES,  /* request, why, undone: no answer will come, unless it did */
	MCP_HTTP_ASKS,   /* an exchange is to begin */
	MCP_HTTP_DROPS,  /* ... to be heard of no more */
	MCP_HTTP_DENIED, /* the server does not take our credentials, and is asked once more */
	MCP_HTTP_ENDS, /* why: nothing can be done with it any more. request: what it certainly did
	                  not do */
};

/* Its texts live until the next call of mcp_http_next(). */
struct mcp_http_action {
	enum mcp_http_action_type type;
	uint64_t origin; /* ID of the request whose HTTP response carried the text; 0: none */
	struct bytes_view text; /* ASKS: the body */
	uint64_t request;       /* its id, as the client gave it; 0: none */
	bool undone;            /* the server has not begun it */
	char why[MCP_HTTP_WHY_MAX];
	uint64_t exchange;
	const char *method;  /* of HTTP */
	const char *url;     /* ... */
	const char *headers; /* "Name: value\n", each */
	bool once;           /* it must not be sent a second time by itself */
};

/* Copies config. ST_INVALID: it is no URL of http or https; ST_NOMEM. */
CHECKED enum status mcp_http_new(const struct mcp_http_config *config, int64_t now_ms,
                                 struct mcp_http **ret);
void mcp_http_free(struct mcp_http *h); /* works on NULL */

/* Whole lines of the client, a message each. */
void mcp_http_say(struct mcp_http *h, int64_t now_ms, const void *lines, size_t len);

/* The head of a response; what it does not have is "". */
struct mcp_http_head {
	unsigned code;
	const char *type;
	const char *session;
	const char *location;
};
void mcp_http_head(struct mcp_http *h, int64_t now_ms, uint64_t exchange,
                   const struct mcp_http_head *head);
void mcp_http_body(struct mcp_http *h, int64_t now_ms, uint64_t exchange, const void *bytes,
                   size_t len);
/* failure: NULL: all of the response came. sent: something of the request may have arrived. */
void mcp_http_over(struct mcp_http *h, int64_t now_ms, uint64_t exchange, const char *failure,
                   bool sent);
/* Time passed: some ten times a second. */
void mcp_http_tick(struct mcp_http *h, int64_t now_ms);

/* What is to be done next. False: nothing now. */
bool mcp_http_next(struct mcp_http *h, struct mcp_http_action *ret);

/* true: no exchange is to begin until it is false. */
void mcp_http_hold(struct mcp_http *h, bool hold);

/* Does the server keep something for this client? */
bool mcp_http_has_session(const struct mcp_http *h);
/* The request that ends its session; nothing else is to be done then. False: it has none. */
bool mcp_http_leave(struct mcp_http *h, struct mcp_http_action *ret);

#endif
