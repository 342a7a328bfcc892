/* Takes every request through the phases in request.h, until one finalizer frees it
 * (doc/internals/architecture.md, "MCP call path"). HTTP thread only. */
#ifndef GATEWAY_TRANSPORT_PIPELINE_H
#define GATEWAY_TRANSPORT_PIPELINE_H

#include <stdint.h>

#include "gateway/core/config.h"
#include "lib/base/json.h"
#include "lib/http/head.h"

struct frontend;
struct gateway;
struct http_request;
struct mcp_request;
struct response_sink;
struct uv_loop_s;

/* Set gw->transport, which must be passed to free() after the loop has stopped. */
void pipeline_open(struct gateway *gw, struct uv_loop_s *loop);

/* End the remaining subrequests at shutdown, or undo pipeline_open(). */
void pipeline_close(struct gateway *gw);

/* Fail the reads of the requests whose waits for the cluster add up to the request timeout. Call it
 * on every tick. */
void pipeline_expire_reads(struct gateway *gw);

/* Restart the requests that wait for an upstream or a catalog, oldest first. They may wait again.
 */
void pipeline_resume_parked(struct gateway *gw);

/* Return whether any subrequest is open and has no call yet. It may outlive the connection that
 * brought it. */
bool pipeline_has_subrequests(const struct gateway *gw);

/* Process one message of parent as a request of its own, whose response goes to sink. It shares the
 * caller and the session read of parent, which must be in PHASE_DISPATCH. Adds its own reference to
 * message. sink->end() is called exactly once. */
void request_start_subrequest(const struct mcp_request *parent, struct response_sink *sink,
                              json_t *message);

/* The route.admit callback for the MCP paths. Creates the request (transport/request.h) and
 * authenticates it before the body is read. Returns false if it has sent a response or must wait.
 */
bool gateway_admit(struct frontend *f, uint64_t connection, const struct http_head *head);

/* The route.handler callback for the MCP paths. Continues a request that gateway_admit() accepted,
 * now that its body has arrived. */
void gateway_handle_request(struct frontend *f, uint64_t connection,
                            const struct http_request *req);

/* The struct route entries of the MCP endpoints, for inclusion in a route table. */
#define MCP_ROUTES                                                                             \
	{"/mcp",                                                                               \
	 "Model Context Protocol",                                                             \
	 1U << HTTP_METHOD_GET | 1U << HTTP_METHOD_POST | 1U << HTTP_METHOD_DELETE |           \
	     1U << HTTP_METHOD_OPTIONS,                                                        \
	 {.body_max = MCP_BODY_MAX, .long_running = true, .transient = true},                  \
	 gateway_handle_request,                                                               \
	 gateway_admit},                                                                       \
	    {MCP_UPSTREAM_PATH,                                                                \
	     NULL,                                                                             \
	     1U << HTTP_METHOD_GET | 1U << HTTP_METHOD_POST | 1U << HTTP_METHOD_DELETE |       \
	         1U << HTTP_METHOD_OPTIONS,                                                    \
	     {.body_max = MCP_BODY_MAX, .long_running = true},                                 \
	     gateway_handle_request,                                                           \
	     gateway_admit},                                                                   \
	    {LEGACY_SSE_PATH,                                                                  \
	     "Legacy HTTP+SSE transport (MCP 2024-11-05)",                                     \
	     1U << HTTP_METHOD_GET | 1U << HTTP_METHOD_OPTIONS,                                \
	     {.long_running = true, .transient = true},                                        \
	     gateway_handle_request,                                                           \
	     gateway_admit},                                                                   \
	{                                                                                      \
		LEGACY_SSE_PATH "/", NULL, 1U << HTTP_METHOD_POST | 1U << HTTP_METHOD_OPTIONS, \
		    {.body_max = MCP_BODY_MAX, .long_running = true, .transient = true},       \
		    gateway_handle_request, gateway_admit                                      \
	}

#endif
