/* The handler tables for requests between the node's loop and the HTTP thread
 * (gateway/frontend/requests.h). */
#ifndef NODE_THREAD_REQUESTS_H
#define NODE_THREAD_REQUESTS_H

#include <stdint.h>

#include "gateway/frontend/requests.h"

/* The handlers that run on the HTTP thread, for frontend_config.handlers. */
extern const struct frontend_handler node_frontend_handlers[FRONTEND_REQUEST_TYPES];

/* Pass a request from the HTTP thread to its handler. Implements frontend_ops.on_request; arg is
 * the node. */
void node_on_request(void *arg, struct node_request *request);

/* Answer a health or metrics query on the HTTP thread while the node's loop is loading or stalled.
 * Implements frontend_ops.render_fallback_page; arg is the node. */
uint64_t node_render_fallback_page(void *arg, enum node_request_type page, int64_t stall_us,
                                   struct buf *ret);

#endif
