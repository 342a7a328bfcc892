/* The MCP endpoint (MCP specification, "Streamable HTTP"). Any node of the cluster can continue any
 * session or request.
 *
 * A slow or mutating call has a journal, which is an event stream in its session
 * (gateway/call/journal.h). The node that executes the call writes the journal, and the node that
 * the client is connected to reads it. If the executing node fails, the next node that the client
 * connects to takes over. */
#ifndef GATEWAY_GATEWAY_H
#define GATEWAY_GATEWAY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include "base/address_range.h"
#include "frontend/frontend.h"
#include "gateway/core/config.h"

struct buf;
struct frontend;
struct gateway;
struct http_head;
struct http_request;

/* Create a gateway from a shallow copy of config. It starts serving when a frontend hosts it
 * through gateway_service. Returns ST_OK or ST_NOMEM. Free *ret with gateway_free(). */
CHECKED enum status gateway_new(const struct gateway_config *config, struct gateway **ret);
/* Free a gateway after its event loop has stopped. Does nothing if gw is NULL. */
void gateway_free(struct gateway *gw);

/* Hosts the gateway on the HTTP thread. The service argument is a struct gateway. */
extern const struct frontend_service_ops gateway_service;

/* Return the names of the catalog entries that clients can list, as {"tools": {NAME: true, ...},
 * ...}. Returns a new reference, or NULL if out of memory. */
json_t *gateway_catalog_names(const struct gateway *gw);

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
