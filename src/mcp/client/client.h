/* MCP client for one server, for all protocol versions (modelcontextprotocol.io). It handles the
 * handshake, list retrieval, outgoing requests and the server's input requests.
 *
 * The client is a sans-I/O state machine, independent of the transport. It receives JSON-RPC lines
 * and the time, and produces events, including the lines to send.
 *
 *   initializing --response to initialize or server/discover--> ready
 *        \--error or timeout--> failed (also from ready, e.g. when a ping times out)
 *
 * Requests made during the handshake are queued until the client is ready.
 *
 * MCP has two generations: the versions with an initialize handshake, and 2026-07-28 (sessionless).
 * A dual server accepts both on one transport. The client then fetches its lists in both, and each
 * call chooses one. With any other server, every call uses the generation that it has. */
#ifndef MCP_CLIENT_CLIENT_H
#define MCP_CLIENT_CLIENT_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "lib/base/status.h"
#include "mcp/catalog.h"
#include "mcp/client/message.h"
#include "mcp/protocol.h"
#include "telemetry/audit/redact.h"

struct mcp_client;

/* Limits and timeouts that the MCP client applies to its server. */
enum {
	MCP_CLIENT_LINE_MAX = 12 << 20,      /* a message must fit in a 16 MiB journal event */
	MCP_CLIENT_INVALID_LINES_MAX = 1000, /* lines that are not JSON-RPC, before the handshake */
	MCP_CLIENT_TIMEOUT_FACTOR_MAX = 10,  /* progress extends a call to this many timeouts */
	MCP_CLIENT_REJECTION_DELAY_MS = 500, /* see mcp_client_feed_message() */
	/* Pending input requests of one 2026-07-28 call. Those of a session have the same limit
	 * in total, or one for each call if that is more. */
	MCP_CLIENT_INPUT_REQUESTS_MAX = 16,
	MCP_CLIENT_PING_TIMEOUT_MS = 10000, /* for the ping sent after a call times out */
	MCP_CLIENT_PROBE_TIMEOUT_MS = 5000, /* see enum mcp_probe */
	MCP_CLIENT_PROBE_GRACE_MS = 250,
	MCP_CLIENT_REASON_MAX = 512,
};

/* Events returned by mcp_client_next_event(). Comments refer to the fields of struct
 * mcp_client_event. */
enum mcp_client_event_type {
	CLIENT_EV_SEND,  /* send message to the server */
	CLIENT_EV_READY, /* the handshake finished; value is its result */
	/* One or more lists arrived; value is {"tools": [...], ...}, with null for a list that
	 * could not be fetched. reason, if not empty, says why a list is missing or incomplete. */
	CLIENT_EV_LISTS,
	CLIENT_EV_RESULT, /* request succeeded; value is its result, an opaque object */
	/* request failed; value is the JSON-RPC error, or NULL on timeout */
	CLIENT_EV_ERROR,
	CLIENT_EV_REQUEST_LOST, /* request will get no response; see reason and not_executed */
	CLIENT_EV_PROGRESS,     /* value is the params of a progress notification for request */
	CLIENT_EV_TASK, /* request runs as a task; value is its new status message, or NULL */
	CLIENT_EV_LOG,  /* value is the params of a log notification */
	CLIENT_EV_INPUT_REQUEST,    /* request is its handle; value has "method" and "params" */
	CLIENT_EV_RESOURCE_UPDATED, /* value is the URI of the resource */
	CLIENT_EV_NOTIFICATION,     /* any other notification; value has "method" and "params" */
	CLIENT_EV_HIDDEN_TASKS,     /* see mcp_client_probe_tasks() */
	CLIENT_EV_INVALID_LINE,     /* reason is the start of a line that is not JSON-RPC */
	CLIENT_EV_FAILED,           /* the client failed permanently; see reason */
};

/* Event produced by the MCP client. value and message are borrowed and remain valid until the next
 * call to mcp_client_next_event(). */
struct mcp_client_event {
	enum mcp_client_event_type type;
	uint64_t request;
	uint64_t origin; /* request that caused a log or input request; 0 if unknown */
	json_t *value;
	const struct mcp_outgoing *message; /* its request_id is the JSON-RPC ID */
	char reason[MCP_CLIENT_REASON_MAX];
	bool not_executed; /* the server is known not to have started the request */
	bool must_wait;    /* the server has asked for a delay before it is resent */
	/* Of the lists, which is MCP_GENERATION_SESSION unless the server is dual; or of the input
	 * request, for which a server of 2026-07-28 does not wait. */
	enum mcp_generation generation;
};

/* How a client learns whether a server that has accepted initialize is dual. It sends
 * server/discover, and becomes ready on the response or after MCP_CLIENT_PROBE_TIMEOUT_MS. */
enum mcp_probe {
	MCP_PROBE_NEVER,
	MCP_PROBE_HTTP, /* the request is independent of the session, so it cannot harm that */
	/* The request may hang the server, so a ping follows it. The client waits only
	 * MCP_CLIENT_PROBE_GRACE_MS after the response to that, and fails if there is none. */
	MCP_PROBE_STDIO,
};

/* Capabilities that an MCP client declares to its server, and its timeout. */
struct mcp_client_config {
	/* Accept elicitation and sampling requests in a session. Those of MCP 2026-07-28 name their
	 * call, and are always accepted. */
	bool accepts_input_requests;
	bool roots; /* where those are accepted: also declare roots and forward roots/list */
	/* Different clients share the session. Declare every capability that can be relayed, and
	 * put those of each call's client in its _meta, as MCP 2026-07-28 does. */
	bool has_several_clients;
	int64_t timeout_ms; /* for the handshake, a subscription and each page of a list */
	/* The capabilities of the one downstream client, to declare instead of the defaults; or
	 * NULL. The MCP client takes its own reference. */
	json_t *capabilities;
	/* Nonzero to continue an initialized session in which IDs and progress tokens up to this
	 * one may have been used. The client then sends nothing until mcp_client_resume(). */
	uint64_t resume_after_id;
	/* Begin with server/discover instead of initialize, and use only 2026-07-28. */
	bool skips_initialize;
	/* Begin with server/discover too, but continue with initialize unless the server has the
	 * tasks extension. If it has, treat it as a server that has only 2026-07-28. */
	bool seeks_tasks;
	/* The handshake fails if its result lists this ID (mcp/gateway_ids.h). It is borrowed for
	 * the lifetime of the client, and may be NULL, or empty until it is known. */
	const char *gateway_id;
	/* Removes secrets from the server's text before it is quoted in a reason; or NULL. */
	redact_cb redact;
	const void *redact_arg; /* borrowed for the lifetime of the client */
	/* Returns a borrowed array of decoded items that the server will probably list, or NULL.
	 * CLIENT_EV_LISTS then shares those that are unchanged. May be NULL. */
	const json_t *(*known_items)(const void *arg, enum mcp_generation generation,
	                             enum catalog_kind kind);
	const void *known_items_arg; /* borrowed for the lifetime of the client */
};

/* Return a new object with the capabilities that a client with this configuration declares. If
 * `declared` is an object, they are the part of it that can be relayed. */
json_t *mcp_client_capabilities(const struct mcp_client_config *config, const json_t *declared);

/* Create an MCP client and queue its initialize request, which mcp_client_next_event() returns for
 * sending. config is copied. */
struct mcp_client *mcp_client_new(const struct mcp_client_config *config, int64_t now_ms);

/* Check with a ping, instead of a handshake, that the session of a client with resume_after_id
 * still exists. Any response makes the client ready, with the borrowed initialize_result as the
 * result of its handshake. Call this once. */
void mcp_client_resume(struct mcp_client *c, int64_t now_ms, json_t *initialize_result);
/* Return the highest request ID or progress token that the client has used. */
uint64_t mcp_client_last_id(const struct mcp_client *c);

/* Free the client, discarding its pending requests and events. Accepts NULL. */
void mcp_client_free(struct mcp_client *c);

/* Dequeue the next event into *ret, or return false if there is none. Drain the events after every
 * call that changes the client's state. */
bool mcp_client_next_event(struct mcp_client *c, struct mcp_client_event *ret);

/* Process a JSON-RPC message from the transport, parsing it unless the transport already has. The
 * resulting events, returned by mcp_client_next_event(), have the request message->origin_id as
 * their origin.
 *
 * If the message cannot be processed, neither side waits for a timeout: a request from the server
 * gets an error response, and a response fails its request. If it might be debug output or has no
 * readable ID, the request fails only if no valid response follows within
 * MCP_CLIENT_REJECTION_DELAY_MS. */
void mcp_client_feed_message(struct mcp_client *c, int64_t now_ms,
                             const struct mcp_incoming *message);
/* Report that the transport cannot deliver a response to the request with this JSON-RPC ID. Set
 * not_executed if the server is known not to have started it. Does nothing if the request has
 * already completed. */
void mcp_client_fail_request(struct mcp_client *c, int64_t now_ms, uint64_t id, const char *reason,
                             bool not_executed);
/* Before mcp_client_fail_request(): report that the server has asked not to get that request again
 * before until_ms. The client then delays its own repetition of a list, subscription or poll. */
void mcp_client_delay_request(struct mcp_client *c, uint64_t id, int64_t until_ms);
/* Put the client in the failed state: ignore all further input and emit CLIENT_EV_FAILED with a
 * copy of reason. */
void mcp_client_fail(struct mcp_client *c, const char *reason);
/* Expire overdue requests and start any pending list refresh. Call about ten times per second. */
void mcp_client_tick(struct mcp_client *c, int64_t now_ms);

/* A request for mcp_client_call(). */
struct mcp_client_call {
	const char *method;
	json_t *params; /* an object */
	int64_t deadline_ms;
	bool read_only;    /* see struct mcp_outgoing */
	bool is_extension; /* likewise */
	/* The result is for a client older than 2026-07-28, which requires structuredContent to be
	 * an object. Any other value from a 2026-07-28 server is removed. */
	bool session_based;
	enum mcp_generation generation;
	json_t
	    *input_responses; /* that came with the call, or NULL; borrowed; only for 2026-07-28 */
	const char *headers;  /* see struct mcp_outgoing; copied */
	/* Those of the call's downstream client, or NULL for the configured ones; copied. */
	const json_t *capabilities;
	/* If the server runs the call as a task, the client polls that, and each poll that is
	 * answered restarts the timeout. A call that ends early cancels its task. */
	json_t *task_options; /* MCP 2025-11-25: the `task` parameter, or NULL; borrowed */
	bool accepts_task;    /* MCP 2026-07-28: declare the tasks extension */
};

/* Queue a request to the server and return its handle. Steals the reference to call->params.
 *
 * Exactly one CLIENT_EV_RESULT, CLIENT_EV_ERROR or CLIENT_EV_REQUEST_LOST event follows by
 * deadline_ms, unless the request is canceled or the client fails. Each progress notification moves
 * the deadline to the configured timeout from then, up to MCP_CLIENT_TIMEOUT_FACTOR_MAX timeouts.
 */
uint64_t mcp_client_call(struct mcp_client *c, const struct mcp_client_call *call);
/* Call mcp_client_call() for a request that has no additional headers and is not known to be
 * read-only. */
uint64_t mcp_client_request(struct mcp_client *c, const char *method, json_t *params,
                            int64_t deadline_ms);

/* Cancel a request from mcp_client_request(), sending notifications/cancelled if it was already
 * sent. Does nothing if the request has completed. */
void mcp_client_cancel(struct mcp_client *c, uint64_t request);
/* Subscribe to or unsubscribe from changes to the resource at uri. Changes are reported as
 * CLIENT_EV_RESOURCE_UPDATED. The handshake must have finished. A subscription that is lost or
 * times out is sent again until the server answers it (mcp/client/resubscription.h). */
void mcp_client_set_subscription(struct mcp_client *c, const char *uri, bool subscribe,
                                 int64_t now_ms);
/* Return the monotonic time at which mcp_client_tick() would send a subscription again, or
 * INT64_MAX. */
int64_t mcp_client_resubscription_due_ms(const struct mcp_client *c);
/* Respond to an input request (elicitation, sampling or roots) from CLIENT_EV_INPUT_REQUEST. The
 * caller keeps ownership of result. Pass NULL if no downstream client can provide the input. */
void mcp_client_provide_input(struct mcp_client *c, uint64_t input_request, json_t *result);
/* Respond to an input request with the downstream client's JSON-RPC error, which is borrowed. MCP
 * 2026-07-28 has no such response, so there the request that needs the input fails instead. */
void mcp_client_reject_input(struct mcp_client *c, uint64_t input_request, const json_t *error);
/* Reject an input request because the downstream client lacks the named capability. With MCP
 * 2026-07-28, the request that needs the input fails with that reason instead. */
void mcp_client_refuse_input(struct mcp_client *c, uint64_t input_request, const char *capability);
/* Return a new object with the handles of all pending input requests that arrived in one MCP
 * 2026-07-28 result with the given one, by their key in it. Returns NULL for any other request. */
json_t *mcp_client_input_round(const struct mcp_client *c, uint64_t input_request);
/* Return true if the server is still waiting for a response to the given input request
 * (elicitation, sampling or roots). */
bool mcp_client_input_pending(const struct mcp_client *c, uint64_t input_request);
/* Send a ping whose outcome has no consequences, and return its handle. */
uint64_t mcp_client_ping(struct mcp_client *c, int64_t now_ms);
/* Return whether the request with this handle has neither been answered nor timed out. */
bool mcp_client_request_pending(struct mcp_client *c, uint64_t request);
/* Return the JSON-RPC ID of the latest result for a canceled or timed-out request, or 0. */
uint64_t mcp_client_late_result(const struct mcp_client *c);
/* Schedule a refresh of the server's tool, prompt and resource lists. Needed for servers that
 * cannot send list_changed notifications. */
void mcp_client_refresh_lists(struct mcp_client *c);
/* Return whether mcp_client_tick() would start to fetch a list at the monotonic time now_ms. */
bool mcp_client_refresh_is_due(const struct mcp_client *c, int64_t now_ms);
/* Return whether no list is being fetched or waiting for that. */
bool mcp_client_has_current_lists(const struct mcp_client *c);
/* Return whether the server has announced a list change that is still being fetched, and if so,
 * fetch it without the usual delay. A list stops counting MCP_LIST_CHANGE_WAIT_MS after that. */
bool mcp_client_expedite_lists(struct mcp_client *c, int64_t now_ms);
/* Record that the server keeps no session and therefore cannot send requests to the client. The
 * client may then probe for MCP 2026-07-28, which supports input requests without a session. Call
 * before feeding the first line. */
void mcp_client_set_stateless_http(struct mcp_client *c);
/* Choose how to probe the server. Call before feeding the response to initialize. */
void mcp_client_set_probe(struct mcp_client *c, enum mcp_probe probe);
/* Ask a stdio server with a session whether it has the tasks extension, which it can neither
 * declare nor serve there. CLIENT_EV_HIDDEN_TASKS follows if it seems so. Nothing waits for the
 * answer. The client must be ready. */
void mcp_client_probe_tasks(struct mcp_client *c, int64_t now_ms);
/* Return whether the client has sent a probe, and the server has responded to nothing later. */
bool mcp_client_is_probing(const struct mcp_client *c);
/* Return what a ready client knows about the server, borrowed: the result of server/discover if it
 * is dual, NULL if the response was lost, JSON null if the server ignored the request, and
 * otherwise JSON false. */
json_t *mcp_client_discovery(const struct mcp_client *c);
/* Send notifications/roots/list_changed to the server. Does nothing unless the handshake is
 * complete, the protocol version has sessions and the roots capability was declared. */
void mcp_client_roots_changed(struct mcp_client *c);

/* Return the number in an ID or progress token that this client issued, or 0. Some servers echo 7
 * as 7.0 or "7", which the official clients accept. */
uint64_t mcp_client_read_own_id(const json_t *id);
/* Return whether a response with the ID `echoed` answers the request with the ID `sent`, by the
 * same rule. The bridge sends the IDs of its own client, and those that are strings match exactly.
 */
bool mcp_client_id_answers(const json_t *echoed, const json_t *sent);

/* Return the heap bytes that the client keeps of its server's messages: the handshake, unfinished
 * lists, and the state of calls and tasks. Events are not counted, so drain them first. */
size_t mcp_client_kept_bytes(const struct mcp_client *c);

/* Free the items of all unfinished lists, and return how many bytes they occupied. Each of those
 * lists fails when its next page arrives, and is retried like any failed list. */
size_t mcp_client_shed_lists(struct mcp_client *c);

/* Who waits for the response to a request. */
enum mcp_request_waiter {
	MCP_WAITER_NONE,   /* it has timed out, failed or been answered */
	MCP_WAITER_CLIENT, /* only the MCP client, as for a list or a canceled call's task */
	MCP_WAITER_CALL,
};

/* Return who waits for the request that was sent with this JSON-RPC ID. If someone does, store
 * its current deadline in *ret_deadline_ms. */
enum mcp_request_waiter mcp_client_request_waiter(struct mcp_client *c, uint64_t id,
                                                  int64_t *ret_deadline_ms);

#endif
