/* The MCP endpoint (MCP specification, "Streamable HTTP"). Any node of the cluster can continue any
 * session or request.
 *
 * A slow or mutating call has a journal, which is an event stream in its session
 * (gateway/call/journal.h). The node that executes the call writes the journal, and the node that
 * the client is connected to reads it. If the executing node fails, the next node that the client
 * connects to takes over. */
#ifndef GATEWAY_GATEWAY_H
#define GATEWAY_GATEWAY_H

#include <stddef.h>
#include <stdint.h>

#include "gateway/frontend/frontend.h"
#include "lib/base/json.h"
#include "upstream/core/ops.h"

struct gateway;
struct gateway_config;

/* Create a gateway from a shallow copy of config. It starts serving when a frontend hosts it
 * through gateway_service. Free it with gateway_free(). */
struct gateway *gateway_new(const struct gateway_config *config);
/* Free a gateway after its event loop has stopped. Does nothing if gw is NULL. */
void gateway_free(struct gateway *gw);

/* Hosts the gateway on the HTTP thread. The service argument is a struct gateway. */
extern const struct frontend_service_ops gateway_service;

/* Return the log level for a message about an upstream. */
enum log_level gateway_upstream_log_level(enum upstream_log_level level);

/* Handle TO_FRONTEND_ACCESS_QUERY, whose payload is the text for access_query_answer(). After a
 * confirmed read, replies with ST_OK (allowed) or ST_REFUSED (denied) and the explanation. If that
 * read fails, replies with ST_FENCED. */
void gateway_on_access_query(struct frontend_request *request);

/* The payload of TO_FRONTEND_UPDATE_UPSTREAM: the arguments of upstream_set_request_update(). */
struct upstream_update_request {
	uint64_t ticket;
	char name[256];
};

/* Handle the notification TO_FRONTEND_UPDATE_UPSTREAM. The gateway must have an upstream set. */
void gateway_on_update_request(struct frontend_request *request);

/* Handle TO_FRONTEND_NEEDS, which has no payload. The reply is the JSON text of
 * upstream_check_served_needs(). */
void gateway_on_needs_query(struct frontend_request *request);

/* Handle the notification TO_FRONTEND_LOG_LEVEL, whose payload is the node's new enum log_level.
 * The gateway formats and sends debug lines only while the node would write them. */
void gateway_on_log_level(struct frontend_request *request);

#endif
