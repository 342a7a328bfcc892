/* Connects a response to a call: the transport's side of call/subscriber.h. HTTP thread only. */
#ifndef GATEWAY_TRANSPORT_SUBSCRIBER_H
#define GATEWAY_TRANSPORT_SUBSCRIBER_H

#include <stdint.h>

#include "lib/base/json.h"

struct access_target;
struct caller;
struct gateway;
struct buf;
struct call_params;
struct mcp_session;
struct response;
struct sse_event_id;

/* Start a call that responds on the response. */
void response_start_call(struct response *response, const struct call_params *params);

/* Attach the response to the journaled call that the SSE event ID `at` refers to, and deliver the
 * events that follow that ID. See gateway_call_resume() for resent_id. */
void response_resume_call(struct response *response, const struct mcp_session *session,
                          const struct sse_event_id *at, json_t *resent_id);

/* Perform response->task on the task whose journal `at` refers to, once that has been read up to
 * there. */
void response_query_task(struct response *response, const struct mcp_session *session,
                         const struct sse_event_id *at);

/* Deliver the open input requests and the response of the task whose journal is in this stream of
 * the request's session. */
void response_await_task(struct response *response, uint32_t stream);

/* Append the response to JSON-RPC request id which says that the access rules withhold its result.
 * It quotes the ID of the request that the response answers. */
void gateway_put_withheld_result(struct buf *text, const struct response *response,
                                 const json_t *id, bool is_tool);

/* Return whether a stored message about the target may still be sent to the caller: the rules allow
 * it, and neither a filter nor the removal of its upstream has withdrawn it. */
bool gateway_may_deliver(const struct gateway *gw, const struct caller *caller,
                         const struct access_target *target);

#endif
