/* Sends results in the form that the protocol version requires. */
#ifndef GATEWAY_TRANSPORT_RESULT_H
#define GATEWAY_TRANSPORT_RESULT_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"

struct buf;
struct response;
struct session_id;

/* Send the serialized result of request id to the response, adapted to its protocol version, and
 * free the response. */
void gateway_send_result(struct response *response, const json_t *id, const struct buf *result);
/* Likewise, for a whole JSON-RPC response. */
void gateway_send_response(struct response *response, struct bytes_view text);

/* Mark a rarely changing result for a sessionless client as cacheable. scope is "public", or
 * "private" if the result may depend on the user. Returns result. */
json_t *sessionless_mark_cacheable(json_t *result, const char *scope);

/* Send result to a sessionless client, adding the fields that MCP 2026-07-28 requires in every
 * result. Takes ownership of result and frees the response. */
void sessionless_send_result(struct response *response, json_t *result);

/* Complete a sessionless request and free the response. text is the JSON-RPC response to the
 * request that started the call; it is sent with the response's request ID instead. */
void sessionless_send_response(struct response *response, struct bytes_view text);

/* Send an "input_required" result to a sessionless client and free the response. requests is the
 * serialized "inputRequests" object. The journal position (session, stream, event, input_number) is
 * encoded in "requestState", so that any node can resume the call. */
void sessionless_send_input_required(struct response *response, const struct session_id *session,
                                     uint32_t stream, uint64_t event, uint32_t input_number,
                                     struct bytes_view requests);

#endif
