/* The errors with which the transport ends a request. All of them pass through rejection_send() or
 * rejection_put(), so no caller decides whether a call has run. HTTP thread only.
 *
 * Clients repeat a request after 401, 404 or 429 without reading the error. If a tool call may have
 * run (attempt.h), its rejection therefore becomes a tool result that says "Outcome unknown". A 503
 * keeps its status, with which a load balancer tries a node that may have the result.
 *
 * In these functions, id is the JSON-RPC ID to respond with, or NULL for the request's own. */
#ifndef GATEWAY_TRANSPORT_REJECTION_H
#define GATEWAY_TRANSPORT_REJECTION_H

#include <stdint.h>

#include "gateway/transport/request.h"
#include "lib/base/json.h"

/* Largest body that is read only to learn how to reject its request, in bytes. */
enum { REJECTED_BODY_MAX = 64 << 10 };

/* The format of an error's body. */
enum rejection_form {
	REJECTION_RPC_ERROR,
	REJECTION_TOOL_ERROR, /* a tool result with isError, which the model reads */
	REJECTION_TEXT,
	REJECTION_OAUTH_ERROR, /* RFC 6749, 5.2 */
};

/* The error that a first attempt gets. All pointers are borrowed, and all but cause may be NULL. */
struct rejection {
	enum rejection_form form;
	unsigned http_status;
	int rpc_code;
	const char *cause;       /* UTF-8; it must not say whether the call has run */
	const char *advice;      /* how to retry, if the cause is temporary */
	json_t *data;            /* of a JSON-RPC error */
	const char *oauth_error; /* the static code of an OAuth error */
	const char *challenge;   /* WWW-Authenticate */
	uint32_t retry_after_s;  /* Retry-After, unless 0 */
};

/* Respond with an error. If it depends on a body that has not been read, keep a copy in
 * request->postponed instead, and put the request in PHASE_READ_BODY. */
void rejection_send(struct mcp_request *request, const json_t *id,
                    const struct rejection *rejection);

/* Append the JSON-RPC response with which an error ends a stream to text. */
void rejection_put(struct mcp_request *request, struct buf *text, const json_t *id,
                   const struct rejection *rejection);

/* Send request->postponed, now that the body has arrived. */
void rejection_send_postponed(struct mcp_request *request);

/* Free the value of request->postponed. Accepts NULL. */
void rejection_free_postponed(struct postponed_rejection *postponed);

/* Respond with a JSON-RPC error. */
void request_send_error(struct mcp_request *request, unsigned http_status, const json_t *id,
                        int rpc_code, const char *reason);

/* Like request_send_error(), but returns false, for the convenience of checks. */
bool request_reject(struct mcp_request *request, unsigned http_status, int rpc_code,
                    const char *reason);

/* Send 503 with a JSON-RPC error that gives st as the cause, and advises trying another node. */
void request_send_unavailable(struct mcp_request *request, const json_t *id, enum status st);

/* Send 503 because this node cannot encrypt what the request would store. */
void request_send_keyless(struct mcp_request *request, const json_t *id);

/* Count a rejection by a per-principal limit, and mark the request as denied. Sends nothing. */
void request_note_limited(struct mcp_request *request, enum principal_limit limit);

/* Call request_note_limited(), and send 429 with Retry-After (RFC 6585, 4). */
void request_send_limited(struct mcp_request *request, const json_t *id,
                          struct limit_rejection limit);

/* Respond to a request whose write the store rejected: 429 for a principal's limit, else 503. */
void request_send_store_error(struct mcp_request *request, const json_t *id,
                              enum store_result result);

#endif
