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

#include "gateway/frontend/frontend.h"

struct gateway;
struct gateway_config;

/* Create a gateway from a shallow copy of config. It starts serving when a frontend hosts it
 * through gateway_service. Returns ST_OK or ST_NOMEM. Free *ret with gateway_free(). */
CHECKED enum status gateway_new(const struct gateway_config *config, struct gateway **ret);
/* Free a gateway after its event loop has stopped. Does nothing if gw is NULL. */
void gateway_free(struct gateway *gw);

/* Hosts the gateway on the HTTP thread. The service argument is a struct gateway. */
extern const struct frontend_service_ops gateway_service;

#endif
