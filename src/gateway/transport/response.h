/* Responses to MCP clients: either a single JSON body or an SSE stream. */
#ifndef GATEWAY_TRANSPORT_RESPONSE_H
#define GATEWAY_TRANSPORT_RESPONSE_H

#include <stdint.h>

#include "gateway/call/subscriber.h"
#include "gateway/transport/reconnection.h"
#include "gateway/transport/request.h"
#include "lib/base/json.h"
#include "lib/os/timer_queue.h"

struct gateway;
struct rejection;
struct sse_event_id;

/* Timing of responses. */
enum {
	/* Delay before a call switches to SSE if its version has no priming events, and it is
	 * silent or its notifications are held back. */
	SSE_UPGRADE_MS = 15000,
	/* Minimum reconnection delay sent to a client when this node is unavailable. */
	UNAVAILABLE_RETRY_MIN_MS = 200,
	/* Maximum of that delay. It is short because other nodes can serve the client. */
	UNAVAILABLE_RETRY_MAX_MS = 1500,
	/* Interval between SSE keep-alive comments. Many proxies close idle streams. */
	SSE_KEEPALIVE_US = 15000000,
	/* How long a sessionless client may cache a result. Changes are also announced. */
	CACHE_TTL_MS = 5000,
};

/* Bytes of log messages, and of the latest progress, that a response holds back at most. */
enum { HELD_BYTES_MAX = 64 << 10 };

/* Whether a result gets the note for a reissued call (reissue.h), and where. */
enum reissue_note { REISSUE_NOTE_NONE, REISSUE_NOTE_TEXT, REISSUE_NOTE_STRUCTURED };

/* The operation on a task that a request performs (tasks.h, session_tasks.h). */
enum tasks_request {
	TASKS_NONE,
	TASKS_CREATE,
	TASKS_GET,
	TASKS_UPDATE,
	TASKS_CANCEL,
	TASKS_RESULT,
	TASKS_LIST
};

/* A pending response to an MCP client: a single JSON body or an SSE stream. It is freed when it
 * completes or the client disconnects. */
struct response {
	struct mcp_request *request; /* outlives the response */
	struct cleanup cleanup;      /* the request's */
	struct cleanup *source;      /* of what else waits to write the response; may be NULL */
	struct gateway *gateway;
	enum mcp_version version;
	bool streaming;         /* the SSE headers have been sent */
	bool names_session;     /* its event IDs include the session ID, as HTTP+SSE needs */
	int64_t last_write_us;  /* time of the last write to the stream */
	struct queue idle_link; /* in transport.sse_responses, or unlinked */
	struct call_stream call_stream;
	uint64_t principal; /* gateway_principal_digest() of the caller; task IDs are bound to it */

	/* While it waits for a call (transport/subscriber.c): */
	struct subscriber subscriber;
	struct timer_queue_entry upgrade_timer; /* switches to SSE */
	bool has_event_id;   /* it has carried one, with the reconnection delay */
	bool has_restart_id; /* the client's last event ID restarts the call (restart.h) */

	/* For sessionless requests, which any node can complete: */
	json_t *id;              /* JSON-RPC ID; owned; NULL if the client has a session */
	bool cacheable;          /* the client may cache the result */
	uint64_t binding;        /* digest of the request and its caller */
	json_t *progress_token;  /* owned; NULL if progress was not requested */
	json_t *input_responses; /* sent with the request; owned; may be NULL */
	uint32_t input_number;   /* the journaled input request that they respond to */
	enum reissue_note note;
	/* Notifications that wait for the stream to start (transport/subscriber.c): */
	struct buf held_logs;     /* as SSE events */
	struct buf held_progress; /* the latest, as a JSON-RPC message */
	bool has_cut_logs;        /* held_logs is full, and ends with a notice of that */

	enum tasks_request task; /* requested task operation */
	/* For the task methods of a session; owned, and otherwise NULL: */
	json_t *task_request_id; /* JSON-RPC ID, which differs from that of the task's call */
	json_t *listed_tasks;    /* TASKS_LIST: the tasks described so far */
	json_t *unlisted_tasks;  /* TASKS_LIST: [stream, last event] of the others */
};

/* Create the response to a request. It is freed when it completes or the request ends. */
struct response *response_new(struct mcp_request *request, enum mcp_version version);

/* Switch the response to SSE by sending its headers and any held_logs. Does nothing if it is
 * already streaming. */
void response_start_sse(struct response *response);

/* Send one SSE event on a streaming response. position becomes the event's "id" field and retry_ms
 * its "retry" field. Pass NULL or a negative value, respectively, to omit them. */
void response_send_event(struct response *response, const struct sse_event_id *position,
                         int retry_ms, struct bytes_view data);

/* Send the JSON-RPC response in text: as an SSE event if the response is streaming or has
 * held_logs, otherwise as the HTTP body. position is the SSE event ID, or NULL. Frees the response.
 */
void response_send_final(struct response *response, const struct sse_event_id *position,
                         struct bytes_view text);

/* End the response and free the response. Sends 202 if nothing has been sent yet. */
void response_close(struct response *response);

/* Free the response without sending anything, and return its request, to which the caller must
 * respond. */
struct mcp_request *response_detach(struct response *response);

/* Like rejection_send(), but release the response. If it is streaming, the error is its last event.
 * Only then is id used, because a resumption may not know its own.
 */
void response_reject(struct response *response, const json_t *id,
                     const struct rejection *rejection);

/* Stop waiting for a call, as if the client had disconnected. The caller must end the response. */
void response_leave_call(struct response *response);

/* Return the response that a request has open, or NULL. */
struct response *response_of_request(const struct mcp_request *request);

/* Return whether the client could continue a stream at another node if it were closed now. */
bool response_can_resume(const struct response *response);

/* Send a JSON-RPC error for request id and release the response. If the response is already
 * streaming, the error is sent as an SSE event and http_status is ignored. */
void response_send_error(struct response *response, unsigned http_status, const json_t *id,
                         int rpc_code, const char *reason);

/* Send a JSON-RPC error with a "data" member in response to a sessionless request, and release the
 * response. Takes ownership of data. */
void response_send_error_data(struct response *response, unsigned http_status, int rpc_code,
                              const char *reason, json_t *data);

/* Send a comment on the SSE streams that have been idle for a while. Called on every tick. */
void response_send_keepalives(struct gateway *gw);

#endif
