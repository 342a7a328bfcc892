/* Bridge between a stdio MCP client and a cluster reached over HTTP. It routes each message to a
 * node, retries when a node fails, and reports "Outcome unknown" when a retry is not safe.
 *
 *   bridge.c           the stdio client: its messages, session settings and tool list
 *   failover.c         node selection and health probes
 *   mcp/client/http.c  sessions, SSE resumption and retries, shared with HTTP upstreams
 *
 * The bridge is a sans-I/O state machine: the caller passes in events and the time, and executes
 * the actions returned by bridge_next_action(). See doc/guides/connecting.md and the "stdio" and
 * "Streamable HTTP" transports of MCP 2025-11-25 and 2026-07-28.
 *
 * If the session has expired, the bridge creates a new one with the same log level and
 * subscriptions. Mutating calls that it sent in the old session are not sent again, and end
 * with "Outcome unknown".
 *
 * A proxy in front of the nodes may resend too, so the bridge relies on the header
 * Erlmcp-Effect to learn whether an attempt counts. When a node rejects a request, that header
 * has the claim that the error's text makes: "none" (the call did not run), "unknown",
 * "unproven" (an earlier attempt may have run) or "unstated". */
#ifndef MCP_BRIDGE_BRIDGE_H
#define MCP_BRIDGE_BRIDGE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/status.h"
#include "mcp/client/http.h"

struct bridge;

enum {
	BRIDGE_NODES_MAX = 16,                /* maximum cluster size */
	BRIDGE_LINE_MAX = 64 << 20,           /* bytes per message; /mcp accepts only 16 MiB */
	BRIDGE_PENDING_BYTES_MAX = 128 << 20, /* input is paused above this total */
	BRIDGE_MESSAGES_MAX = 1024,       /* input is paused above this; each uses a connection */
	BRIDGE_PROBE_TIMEOUT_MS = 2000,   /* time allowed for a /readyz response */
	BRIDGE_PROBE_BYTES_PER_MS = 1024, /* in-flight data extends the timeout at this rate */
	BRIDGE_PROBE_INTERVAL_MS = 500,   /* while requests are pending */
	BRIDGE_IDLE_PROBE_INTERVAL_MS = 10000, /* while no requests are pending */
	BRIDGE_DRAIN_TIMEOUT_MS = 10000,       /* wait for pending responses after end of input */
	BRIDGE_CLOSE_TIMEOUT_MS = 1000,        /* for the session DELETE; sessions also expire */
};

/* Cluster endpoints and credentials for bridge_new(). */
struct bridge_config {
	const char *const *urls; /* each node's MCP endpoint: /mcp or /mcp/NAME */
	size_t n_urls;           /* 1 to BRIDGE_NODES_MAX */
	const char *token;       /* bearer token, or "" for none */
	/* The caller may call bridge_set_token() when it sees status 401, so retry such a request
	 * once. */
	bool renews_token;
	uint64_t seed; /* random; makes idempotency keys unique to this process */
};

/* Create a stdio-to-HTTP bridge from a copy of config. Returns ST_INVALID if the number of URLs is
 * out of range or a URL or the token is not valid in an HTTP request. Free *ret with
 * bridge_free(). */
CHECKED enum status bridge_new(const struct bridge_config *config, int64_t now_ms,
                               struct bridge **ret);

/* Use a copy of token, which may be "", for later HTTP requests. Returns false, and keeps the
 * previous token, if it is not valid in a header. */
bool bridge_set_token(struct bridge *b, const char *token);

/* Free the bridge and all pending requests. b may be NULL. */
void bridge_free(struct bridge *b);
/* Return true if url is an http or https URL that has a host and contains only characters allowed
 * in an HTTP request. */
bool bridge_url_is_valid(const char *url);

/* --- Input events (now_ms may come from any monotonic clock) --------------------------------- */

/* Process newline-delimited JSON-RPC read from the stdio client. The data may be split at any
 * byte. */
void bridge_on_input(struct bridge *b, int64_t now_ms, const void *bytes, size_t len);
/* Report that the client's input has ended. If drain is true, the bridge waits up to
 * BRIDGE_DRAIN_TIMEOUT_MS for pending responses before it shuts down. */
void bridge_on_input_eof(struct bridge *b, int64_t now_ms, bool drain);

/* Report the response status and headers for the HTTP request http_id. Ignored if that request was
 * aborted. */
void bridge_on_headers(struct bridge *b, int64_t now_ms, uint64_t http_id,
                       const struct mcp_http_headers *headers);

/* Process a chunk of the response body for the HTTP request http_id. Ignored if that request was
 * aborted. */
void bridge_on_body(struct bridge *b, int64_t now_ms, uint64_t http_id, const void *bytes,
                    size_t len);
/* Report that the HTTP request http_id has finished. error describes the transport failure, or is
 * NULL if the whole response was received. sent is true if any part of the request may have reached
 * the node. */
void bridge_on_complete(struct bridge *b, int64_t now_ms, uint64_t http_id, const char *error,
                        bool sent);
/* Process timeouts and schedule health probes. Call this at the interval returned by
 * bridge_tick_ms(). */
void bridge_tick(struct bridge *b, int64_t now_ms);

/* Return the delay in milliseconds until bridge_tick() should next be called. */
int64_t bridge_tick_ms(const struct bridge *b);

/* --- Output actions -------------------------------------------------------------------------- */

/* The kinds of I/O that the stdio-to-HTTP bridge asks its caller to perform. The comments refer to
 * fields of struct bridge_action. */
enum bridge_action_type {
	BRIDGE_OUTPUT,     /* write the JSON-RPC lines in text to the client */
	BRIDGE_WARN,       /* log text as a warning */
	BRIDGE_HTTP_ABORT, /* abort request http_id and report no more events for it */
	BRIDGE_HTTP_SEND,  /* start the HTTP request http_id */
	BRIDGE_EXIT,       /* the bridge has finished shutting down */
};

/* An I/O action that the caller must perform on behalf of the bridge. */
struct bridge_action {
	enum bridge_action_type type;
	struct bytes_view text; /* client output, warning or HTTP request body */
	uint64_t http_id;
	const char *method; /* HTTP method */
	const char *url;
	const char *headers; /* one "Name: value\n" line per header */
	bool no_retry;       /* do not resend automatically if a keep-alive connection was closed */
};

/* Store the next I/O action in *ret, or return false if none is ready. The action's strings are
 * valid until the next call to any bridge function. */
bool bridge_next_action(struct bridge *b, struct bridge_action *ret);

/* Return true if too many bytes or messages are pending. The caller must stop reading from the
 * client until this returns false. */
bool bridge_is_full(const struct bridge *b);

#endif
