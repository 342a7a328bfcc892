/* Internal interface of the bridge. An operation is one logical request to the cluster, which may
 * take several HTTP attempts.
 *
 *   bridge.c            client input, timers and output actions
 *   bridge_operation.c  sending, retrying and failing operations
 *   bridge_answer.c     response handling
 *   bridge_session.c    session tracking and reinitialization
 *   bridge_nodes.c      node selection and health probes
 *   bridge_tools.c      cache of tool definitions */
#ifndef BRIDGE_OPERATION_H
#define BRIDGE_OPERATION_H

#include <jansson.h>

#include "base/buf.h"
#include "base/prng.h"
#include "base/queue.h"
#include "bridge/bridge.h"
#include "mcp/headers.h"
#include "mcp/jsonrpc.h"
#include "mcp/sse_parser.h"

/* The kinds of HTTP request that the stdio-to-HTTP bridge sends to the cluster. */
enum operation_kind {
	OPERATION_REQUEST,     /* JSON-RPC request that expects a response */
	OPERATION_ONE_WAY,     /* notification or response sent by the client */
	OPERATION_STREAM,      /* GET: the session's SSE notification stream */
	OPERATION_PROBE,       /* GET /readyz on one node */
	OPERATION_END_SESSION, /* DELETE: terminates the session */
};

/* One logical request from the bridge to the cluster, including its retry state. It has at most one
 * HTTP request in flight. */
struct operation {
	struct queue link; /* in bridge.operations */
	enum operation_kind kind;

	/* The JSON-RPC message. */
	struct buf text;
	struct buf headers; /* HTTP headers derived from the message */
	json_t *id;         /* JSON-RPC request ID; owned */
	bool sessionless;   /* uses MCP 2026-07-28 */
	bool mutating;      /* may have side effects, so must not execute twice */
	bool is_initialize;
	bool is_tools_list;
	bool is_listen;        /* subscriptions/listen, which never completes */
	json_t *listen_filter; /* notifications requested by subscriptions/listen; owned */
	bool acknowledged;     /* the client has received the subscription acknowledgment */
	bool needs_tools;      /* held until the internal tools/list completes */
	bool internal;         /* created by the bridge; invisible to the client */
	bool cancelled;        /* discard the response; text now holds the cancellation */

	/* The current HTTP attempt. */
	uint64_t http_id; /* 0 if no HTTP request is in flight */
	unsigned node;
	int64_t sent_ms;
	unsigned http_status; /* 0 until the response headers arrive */
	bool is_sse;
	struct sse_parser events;
	struct buf response; /* body of a non-streaming response */

	/* State kept across attempts. */
	bool maybe_started;          /* a node may have started executing the request */
	bool journal_lost;           /* the cluster no longer has the call's journal */
	bool missed_events;          /* the notification stream was interrupted */
	uint64_t session_generation; /* generation of the session it was last sent in */
	uint64_t seq;                /* sequence number among all client requests */
	unsigned retries;
	int64_t due_ms; /* earliest time of the next attempt */
	int64_t created_ms;
	int64_t served_ms; /* when a node last served this operation */
};

/* The URLs and health of one cluster node, as seen by the bridge. */
struct bridge_node {
	char *url;        /* owned */
	char *readyz_url; /* owned */
	bool down;        /* last seen not ready or unreachable */
	int64_t last_probe_ms;
	int64_t last_recv_ms; /* when response data last arrived */
};

/* State of the stdio bridge's MCP session: absent, waiting for the response to initialize, or
 * established. */
enum session_state { SESSION_NONE, SESSION_OPENING, SESSION_OPEN };

/* The MCP session that the bridge holds for its client, and the requests needed to recreate it. */
struct bridge_session {
	enum session_state state;
	uint64_t generation;             /* incremented each time the bridge opens a session */
	char id[SSE_PARSER_ID_MAX];      /* Mcp-Session-Id, or "" if the server has no sessions */
	char version[SSE_PARSER_ID_MAX]; /* negotiated protocol version */
	struct buf initialize;           /* the client's request, kept for replay */
	/* requests to replay, by resource URI ("" for the log level); owned */
	json_t *settings;
};

/* State of the bridge between one stdio MCP client and a cluster. */
struct bridge {
	struct bridge_node nodes[BRIDGE_NODES_MAX];
	size_t n_nodes;
	unsigned current_node; /* index of the node in use until it fails */
	struct bridge_session session;
	json_t *tools; /* tool definitions from tools/list, by name; owned */
	struct buf authorization;
	struct prng random;
	uint64_t idempotency_prefix; /* random; unique to this process */
	int64_t now_ms;

	struct buf line; /* incomplete input line from the client */
	struct queue operations;
	unsigned n_operations;
	uint64_t last_http_id; /* ID of the most recently started HTTP request */
	uint64_t last_seq;
	size_t pending_bytes; /* total message size of all operations */

	bool input_ended;
	bool drain;
	int64_t input_ended_ms;
	bool closing;
	int64_t closing_since_ms;

	struct buf output; /* lines waiting to be written to the client */
	struct buf warnings;
	struct buf abort_ids;   /* uint64_t IDs of HTTP requests to abort */
	struct buf action_text; /* storage for the last action's text */
	struct buf headers;     /* storage for the last action's HTTP headers */
};

/* --- bridge_operation.c ----------------------------------------------------------------------- */

/* Create and queue a request to the cluster, ready to be sent and owned by b. text is the message
 * body and is copied; len may be 0. Aborts the process if out of memory, since the bridge cannot
 * continue. */
struct operation *operation_new(struct bridge *b, enum operation_kind kind, const void *text,
                                size_t len);
/* Free an operation and abort its in-flight HTTP request, if any. */
void operation_free(struct bridge *b, struct operation *op);
/* Abort the operation's in-flight HTTP request, if any, but keep the operation. */
void operation_abort_http(struct bridge *b, struct operation *op);
/* Handle an HTTP attempt that ended without a JSON-RPC response: schedule a retry with backoff, or
 * report "Outcome unknown" if a retry is not safe. May free op. */
void operation_retry(struct bridge *b, struct operation *op);
/* Return true if op is a mutating call that may already have executed and that the cluster might
 * not deduplicate if it were resent. */
bool operation_retry_is_unsafe(const struct bridge *b, const struct operation *op);
/* Stop retrying op and free it. The client receives "Outcome unknown" for a mutating call that may
 * have started, and an error for any other request. */
void operation_give_up(struct bridge *b, struct operation *op);
/* Fail op with a JSON-RPC error and free it. If op is not a client request, reason is logged
 * instead. Takes ownership of data, which may be NULL. */
void operation_fail(struct bridge *b, struct operation *op, int code, const char *reason,
                    json_t *data);
/* Return true if op can be sent now: it is not in flight, backing off, or waiting for the session
 * or the tool list. */
bool operation_is_due(const struct bridge *b, const struct operation *op);
/* Start the next HTTP attempt for op and store the request to send in *ret. */
void operation_send(struct bridge *b, struct operation *op, struct bridge_action *ret);
/* Return true if the client or the shutdown sequence is waiting for op to finish. This excludes
 * health probes and long-lived notification streams. */
bool operation_is_awaited(const struct operation *op);
/* Return the oldest operation for which operation_is_awaited() is true, or NULL. */
struct operation *operation_first_awaited(const struct bridge *b);

/* --- bridge_answer.c -------------------------------------------------------------------------- */

/* Handle the complete non-streaming HTTP response buffered in op. May free op. */
void bridge_handle_response(struct bridge *b, struct operation *op);
/* Parse a chunk of an SSE response and handle each complete message in it. May free op. */
void bridge_handle_sse(struct bridge *b, struct operation *op, const void *bytes, size_t len);
/* Notify the client that every list and resource it subscribes to may have changed. Called after a
 * notification stream reconnects, because notifications sent in the meantime were lost. */
void bridge_notify_missed_changes(struct bridge *b, struct operation *op);

/* --- bridge_session.c ------------------------------------------------------------------------- */

/* Update the session from the response to the initialize request op, and open its notification
 * stream. result is NULL if initialization failed. */
void bridge_session_on_initialize(struct bridge *b, const struct operation *op,
                                  const json_t *result);
/* Open a new session after a node rejected op with an unknown session ID. The client's log level
 * and subscriptions are then restored. Does nothing if op's session is already being replaced. */
void bridge_session_reopen(struct bridge *b, const struct operation *op);
/* Record a client request that changes the log level or a resource subscription, so that it can be
 * replayed in a new session. text is the serialized message. Other requests are ignored. */
void bridge_session_save_setting(struct bridge *b, const struct rpc_message *message,
                                 const void *text, size_t len);

/* --- bridge_nodes.c --------------------------------------------------------------------------- */

/* Copy the node URLs from config and select a random initial node. Returns ST_NOMEM, or ST_INVALID
 * if a URL or the number of URLs is invalid. */
CHECKED enum status bridge_nodes_init(struct bridge *b, const struct bridge_config *config);

/* Free the node URLs allocated by bridge_nodes_init(). */
void bridge_nodes_close(struct bridge *b);
/* Return the index of the node for the next request: the current node if it is up, otherwise the
 * next one that is. If all nodes are down, they are tried round-robin. */
unsigned bridge_select_node(struct bridge *b);
/* Mark a node as down because it failed to respond or is not ready. If the node was up and reason
 * is not NULL, reason is logged. */
void bridge_mark_node_down(struct bridge *b, unsigned node, const char *reason);
/* Mark a node as up or down based on its response to a /readyz probe. */
void bridge_handle_probe(struct bridge *b, const struct operation *probe);
/* Mark an unresponsive node as down, abort its in-flight requests, which might otherwise hang
 * forever, and retry them on other nodes where that is safe. */
void bridge_fail_over(struct bridge *b, unsigned node, const char *reason);
/* Schedule periodic /readyz probes for nodes that are down or have requests in flight, and fail
 * over from nodes whose probe has timed out. */
void bridge_probe_nodes(struct bridge *b);

/* --- bridge_tools.c --------------------------------------------------------------------------- */

/* Determine whether a request may have side effects, and build its HTTP headers from the cached
 * tool definitions. Under MCP 2026-07-28, a call to a tool that is not cached is held while the
 * tool list is fetched. */
void bridge_prepare_request(struct bridge *b, struct operation *op,
                            const struct rpc_message *message);

/* Cache the tool definitions in a tools/list result. If the bridge itself, not the client, issued
 * op, also fetch the next page. */
void bridge_cache_tools(struct bridge *b, const struct operation *op, const json_t *result);
/* Release the calls that are waiting for the tool list, unless another page is being fetched.
 * Called when an internal tools/list request ends, whether or not it succeeded. */
void bridge_on_tools_listed(struct bridge *b);

/* --- bridge.c --------------------------------------------------------------------------------- */

/* Queue a serialized JSON-RPC message for the client as a single line. */
void bridge_send_to_client(struct bridge *b, struct bytes_view text);

/* Queue a printf-formatted warning, to be returned as a BRIDGE_WARN action. */
void bridge_warn(struct bridge *b, const char *fmt, ...) PRINTF(2, 3);

#endif
