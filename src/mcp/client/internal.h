/* State of the MCP client, shared by its core (client.c), its support for MCP 2026-07-28
 * (sessionless.c) and its handling of invalid output (malformed.c). */
#ifndef MCP_CLIENT_INTERNAL_H
#define MCP_CLIENT_INTERNAL_H

#include "lib/base/queue.h"
#include "mcp/client/client.h"
#include "mcp/client/lists.h"
#include "mcp/client/tasks.h"
#include "mcp/outline.h"

enum client_state { CLIENT_INITIALIZING, CLIENT_READY, CLIENT_FAILED };
enum request_kind {
	REQUEST_CALL,
	REQUEST_HANDSHAKE,
	REQUEST_LIST,
	REQUEST_LISTEN,     /* long-lived subscriptions/listen request */
	REQUEST_PROBE,      /* checks whether the server also supports MCP 2026-07-28 */
	REQUEST_PROBE_PING, /* shows whether the server is responsive; may go unanswered */
	REQUEST_PING,       /* liveness check; any message from the server satisfies it */
	REQUEST_TASK,       /* polls, updates or cancels the task of a call (tasks.h) */
};

/* A pending JSON-RPC request to an MCP server. */
struct request {
	struct queue link;
	uint64_t handle; /* stable identifier returned to the caller */
	uint64_t id;     /* JSON-RPC ID; changes when the request is resent */
	enum request_kind kind;
	struct mcp_list *list; /* REQUEST_LIST: the list that it fetches */
	int64_t deadline_ms;
	int64_t deadline_max_ms; /* how far progress can extend deadline_ms; 0 before the first */
	/* Set if output that looked like a malformed response has arrived: the request fails at
	 * this time with `rejection` (owned), unless a valid response follows. */
	int64_t reject_at_ms;
	char *rejection;
	bool is_candidate;    /* that output had no ID, so it may belong to another request */
	char *method;         /* owned */
	json_t *params;       /* owned; NULL after sending, unless it may be resent */
	char *headers;        /* additional HTTP headers, or NULL; owned */
	json_t *capabilities; /* of the downstream client, or NULL; owned */
	bool read_only;
	bool is_extension;
	enum mcp_generation generation; /* as requested */
	bool sessionless;               /* sent in MCP 2026-07-28 */
	bool session_based;             /* see struct mcp_client_call */

	/* An MCP 2026-07-28 server can respond with input requests. The request is then resent with
	 * the input responses. */
	json_t *input_responses; /* owned; NULL if no input was requested */
	json_t *state;           /* requestState to echo back, or NULL; owned */
	unsigned pending_inputs; /* input requests still awaiting a response */
	unsigned input_rounds;

	/* A lost resources/subscribe is sent again, because no client waits for it and retries. */
	char *subscription_uri;  /* owned; NULL for other requests */
	int64_t resend_ms;       /* when to send it again, or 0 */
	int64_t resend_delay_ms; /* doubles with each loss */

	struct client_task task;
};

/* A pending server-to-client request: elicitation, sampling or roots. */
struct client_input_request {
	uint64_t handle;         /* identifier given to the caller; 0 if the slot is free */
	json_t *id;              /* the server's JSON-RPC ID; owned; NULL if `request` is set */
	struct request *request; /* MCP 2026-07-28: the request that needs this input */
	char *name;              /* MCP 2026-07-28: key in inputRequests; owned */
};

/* A test of whether a response without an ID answered a notification or a call. The client repeats
 * the notification and sends a ping. If the server answers only the ping, it was a call. */
struct notification_test {
	uint64_t ping_id;   /* 0 unless the test is running; earlier requests are the candidates */
	int64_t verdict_ms; /* when the test ends; 0 until the ping is answered */
	char reason[RPC_REASON_MAX]; /* for failing the call */
};

/* Protocol state of a client of one MCP server, independent of the transport. */
struct mcp_client {
	enum client_state state;
	bool sessionless;          /* using only MCP 2026-07-28 */
	bool stateless_http;       /* the transport has no session with the server */
	json_t *initialize_result; /* saved while probing or resuming; owned */
	enum mcp_probe probe;
	uint64_t probe_handle; /* the probe, or 0 */
	bool survived_probe;   /* a later request has been answered */
	json_t *discovery;     /* see mcp_client_discovery(); owned */
	struct mcp_client_config config;
	/* most recently assigned request handle, input handle or JSON-RPC ID */
	uint64_t last_id;
	/* handle of the request that caused the current line, or 0 if unknown */
	uint64_t origin;
	int64_t tick_ms; /* time of the last tick */
	struct queue requests;
	struct client_input_request *input_requests; /* owned; see client_claim_input_slot() */
	size_t input_slots;
	uint64_t late_result;          /* see mcp_client_late_result() */
	unsigned invalid_lines;        /* consecutive lines that were not valid JSON-RPC */
	size_t unattributed_responses; /* malformed responses without a readable ID */
	bool ping_pending;             /* a ping was sent and nothing has been received since */
	json_t *subscriptions;         /* object keyed by subscribed resource URI; owned */
	struct queue events;           /* events not yet returned to the caller */
	struct queued_event *current_event; /* event last returned to the caller; owned */
	struct queue outgoing;              /* messages not yet returned to the caller */
	struct queued_message *sending;     /* message last returned to the caller; owned */

	/* Some servers answer notifications, necessarily without an ID. This many such responses
	 * can still arrive, until a request with an ID above last_id_before_notification is
	 * answered. */
	size_t recent_notifications;
	uint64_t last_id_before_notification;
	const char *last_notification;    /* its method; static */
	json_t *last_notification_params; /* owned; may be NULL */
	bool answers_notifications;       /* a test has shown that the server does */
	struct notification_test test;
	bool in_multiline;            /* an earlier line began a JSON object that has not ended */
	struct rpc_outline multiline; /* that object */

	/* Those of 2026-07-28 are zero unless the server is dual. */
	struct mcp_list lists[MCP_GENERATIONS][CATALOG_KINDS];

	uint64_t listen_handle;  /* the active subscriptions/listen request, or 0 */
	int64_t listen_due_ms;   /* earliest time to send subscriptions/listen */
	bool listen_unsupported; /* the server rejected subscriptions/listen */
};

/* Queue an event and return it for the caller to fill in. Takes ownership of `value`. */
struct mcp_client_event *client_emit_event(struct mcp_client *c, enum mcp_client_event_type type,
                                           json_t *value);

/* Mark the client as permanently failed and emit CLIENT_EV_FAILED with `prefix` followed by
 * `reason`. Does nothing if it has already failed. */
void client_fail(struct mcp_client *c, const char *prefix, const char *reason);
/* Return the pending request with this handle, or NULL. */
struct request *client_find_request(struct mcp_client *c, uint64_t handle);
/* Whether r waits for the end of the handshake, so no message of the server can refer to it. */
bool client_request_is_unsent(const struct mcp_client *c, const struct request *r);
/* Return the sent request with this JSON-RPC ID, which may differ from its handle, or NULL. */
struct request *client_find_request_by_id(struct mcp_client *c, uint64_t id);
/* Return true if a request from mcp_client_call() is pending. */
bool client_has_pending_call(const struct mcp_client *c);
/* Fail the request with this JSON-RPC ID, if it is pending, because its response is unusable. */
void client_reject_response(struct mcp_client *c, int64_t now_ms, uint64_t id, const char *reason);
/* Return a slot with a new handle for an input request in the result of `r` or, if that is NULL,
 * for a JSON-RPC request of the server. Returns NULL if too many are pending. Invalidates pointers
 * to other slots. */
struct client_input_request *client_claim_input_slot(struct mcp_client *c, struct request *r);
/* Respond with an error to the server's request `id`, which is borrowed. */
void client_send_error(struct mcp_client *c, const json_t *id, int code, const char *message);

/* Return the number in an ID or progress token that this client issued, or 0. Some servers echo 7
 * as 7.0 or "7", which the official clients accept. */
uint64_t client_read_own_id(const json_t *id);

/* Send a request, or queue it until the handshake completes. Takes ownership of `params`. Returns
 * the request's handle. */
uint64_t client_start_request(struct mcp_client *c, enum request_kind kind, const char *method,
                              json_t *params, int64_t deadline_ms);
/* Like client_start_request(), with all the fields of `call`. */
uint64_t client_start_call(struct mcp_client *c, enum request_kind kind,
                           const struct mcp_client_call *call);
/* Emit the borrowed result of call `r` or, if that is NULL, its error. Frees `r`. */
void client_finish_call(struct mcp_client *c, struct request *r, json_t *result, json_t *error);
/* Send a notification to the server. `method` must be static. Takes ownership of `params`, which
 * may be NULL. */
void client_notify(struct mcp_client *c, const char *method, json_t *params);

/* Serialize request `r` with `params` and queue it for sending. `params` is borrowed. */
void client_write_request(struct mcp_client *c, struct request *r, json_t *params);

/* Dequeue and free `r` and its pending input requests, without notifying the server. */
void client_free_request(struct mcp_client *c, struct request *r);
/* Complete the handshake: send the queued requests, emit CLIENT_EV_READY and start fetching the
 * lists. `result` is the initialize or server/discover result. */
void client_finish_handshake(struct mcp_client *c, int64_t now_ms, json_t *result);

/* If the error response to initialize indicates an MCP 2026-07-28 server, switch to that version
 * and send server/discover. Returns true if the request was sent. */
bool client_sessionless_try_discover(struct mcp_client *c, int64_t now_ms, const json_t *error);
/* Send server/discover to check whether a server that accepted initialize is dual.
 * Keeps a reference to initialize_result as the fallback.
 * Returns false if no probe was sent. */
bool client_sessionless_probe(struct mcp_client *c, int64_t now_ms, json_t *initialize_result);

/* Record that the server has responded to the request with this JSON-RPC ID. */
void client_sessionless_note_response(struct mcp_client *c, int64_t now_ms, uint64_t id);
/* Complete the handshake with the outcome of the probe. `result` and `error` may be NULL. */
void client_sessionless_finish_probe(struct mcp_client *c, int64_t now_ms, json_t *result,
                                     const json_t *error);
/* Return true if a request that asks for this generation is sent in MCP 2026-07-28. */
bool client_sessionless_applies(const struct mcp_client *c, enum mcp_generation generation);
/* Return true if a server/discover result lists MCP 2026-07-28 as a supported version. */
bool client_sessionless_is_supported(const json_t *result);
/* Add the per-request fields of MCP 2026-07-28 to params._meta: protocol version, client info,
 * log level and, unless it has them, capabilities. */
void client_sessionless_add_meta(const struct mcp_client *c, json_t *params);
/* If `result` has type input_required, emit its input requests and return true. If they cannot be
 * forwarded, this also fails and frees `r`. Returns false for a final result. */
bool client_sessionless_handle_input_required(struct mcp_client *c, struct request *r,
                                              const json_t *result);
/* Fail the call `r` with an internal error that has this reason, and free it. */
void client_sessionless_fail_request(struct mcp_client *c, struct request *r, const char *reason);
/* Emit one input request of `r`. If it cannot be forwarded, fail and free `r` and return false. */
bool client_sessionless_request_input(struct mcp_client *c, struct request *r, const char *name,
                                      json_t *input);
/* Record the response to input request `q` and release its slot. The original request is resent
 * once all its inputs have arrived. A NULL `result` means that no client can respond, and fails
 * that request. */
void client_sessionless_provide_input(struct mcp_client *c, struct client_input_request *q,
                                      json_t *result);

/* Open the subscriptions/listen stream for change notifications, if none is active and an attempt
 * is due. */
void client_sessionless_tick(struct mcp_client *c, int64_t now_ms);
/* Handle the end of the subscriptions/listen stream and mark the lists as stale. The stream is
 * reopened after a delay, unless the server returned an `error`. */
void client_sessionless_handle_listen_end(struct mcp_client *c, int64_t now_ms,
                                          const json_t *error);

#endif
