/* An MCP client on standard input and output, and a cluster behind HTTP: which message is asked
 * where, what is asked again when a node is lost, and what is told when nobody can know.
 *
 *   line of the client --> operation --> HTTP exchange with a node --> line for the client
 *                              ^                  |
 *                              +---- it broke ----+
 *
 * A step function: events and the time go in, bridge_next() gives what is to be done. No sockets,
 * no clock. Rules: doc/reference/stdio.md. Transports of MCP 2025-11-25 and 2026-07-28: "stdio",
 * "Streamable HTTP". */
#ifndef BRIDGE_BRIDGE_H
#define BRIDGE_BRIDGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cursor.h"
#include "base/status.h"

struct bridge;

enum {
	BRIDGE_NODES_MAX = 16,          /* as many as a cluster has members */
	BRIDGE_LINE_MAX = 64 << 20,     /* bytes of a message; /mcp accepts only 16 MiB */
	BRIDGE_WAITING_MAX = 128 << 20, /* ... of all that are under way, before no more are read */
	BRIDGE_OPERATIONS_MAX = 1024,   /* ... and so many of them: each has a connection */
	BRIDGE_PROBE_MS = 2000,       /* a node that does not answer /readyz for so long is lost */
	BRIDGE_PATIENCE_BYTES = 1024, /* ... and a millisecond longer for so much that it is sent */
	BRIDGE_WATCH_MS = 500,        /* between probes while something is under way, */
	BRIDGE_IDLE_MS = 10000,       /* ... and else */
	BRIDGE_GIVE_UP_MS = 30000,    /* without any node; official clients wait for 60 s */
	BRIDGE_LINGER_MS =
	    10000,              /* for answers, after the client has said all that it has to say */
	BRIDGE_LEAVE_MS = 1000, /* for the end of the session: it ends by itself, too */
	/* A call that may have begun is asked again only while the cluster must know it: records go
	 * five minutes after their end, or when a session has 192. */
	BRIDGE_CALLS_SINCE = 128,
	BRIDGE_RESEND_MS = 240000, /* counted from when the client made the call */
};

struct bridge_config {
	const char *const *urls; /* of the MCP endpoint at each node */
	size_t n_urls;           /* 1 to BRIDGE_NODES_MAX */
	const char *token;       /* shown to them; "": none */
	uint64_t seed;           /* random: tells calls of this process from those of others */
};

/* Copies config. ST_NOMEM; ST_INVALID: a URL or the token has a place in no request. */
CHECKED enum status bridge_new(const struct bridge_config *config, int64_t now_ms,
                               struct bridge **ret);
void bridge_free(struct bridge *b); /* NULL: none */
/* http or https, a host, and nothing that has no place in a request. */
bool bridge_knows_url(const char *url);

/* --- What happened. The time is any clock's that does not go back ----------------------------- */

/* The client said this: lines of JSON-RPC, cut anywhere. */
void bridge_input(struct bridge *b, int64_t now_ms, const void *bytes, size_t len);
/* ... and will say no more. patient: answers that are under way are waited for. */
void bridge_input_ended(struct bridge *b, int64_t now_ms, bool patient);

/* The head of a response. */
struct bridge_head {
	unsigned code;
	bool streams;        /* its type is text/event-stream */
	const char *session; /* Mcp-Session-Id; "": none */
};
void bridge_head(struct bridge *b, int64_t now_ms, uint64_t exchange, const struct bridge_head *h);
void bridge_body(struct bridge *b, int64_t now_ms, uint64_t exchange, const void *bytes,
                 size_t len);
/* The exchange is over. failure: NULL: all of the response came. sent: something of the request may
 * have arrived. */
void bridge_over(struct bridge *b, int64_t now_ms, uint64_t exchange, const char *failure,
                 bool sent);
/* To be called every bridge_tick_ms(). */
void bridge_tick(struct bridge *b, int64_t now_ms);
int64_t bridge_tick_ms(const struct bridge *b);

/* --- What is to be done ----------------------------------------------------------------------- */

enum bridge_action_type {
	BRIDGE_SAY,  /* text: lines for the client */
	BRIDGE_WARN, /* text: a sentence for people */
	BRIDGE_DROP, /* an exchange, which is not heard of again */
	BRIDGE_ASK,  /* begin one */
	BRIDGE_END,  /* nothing is left to do, for good */
};

struct bridge_action {
	enum bridge_action_type type;
	struct bytes_view text; /* ASK: the body */
	uint64_t exchange;
	const char *method;  /* of HTTP */
	const char *url;     /* ... */
	const char *headers; /* "Name: value\n", each */
	bool once; /* it must not be sent a second time, as HTTP allows on a connection that was
	              kept and turns out to be closed */
};

/* The next one; its texts live until the next call of any function. False: none now. */
bool bridge_next(struct bridge *b, struct bridge_action *ret);

/* Read no more of the client until this is false. */
bool bridge_is_full(const struct bridge *b);

#endif
