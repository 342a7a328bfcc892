/* Call metrics and traces (doc/operations/monitoring.md, doc/operations/tracing.md). HTTP thread
 * only.
 *
 * The entry node creates a server span for each JSON-RPC request or notification, and makes it the
 * trace context of the call (upstream/provider/context.h). Each node that dispatches the call
 * creates a client span below it, and passes that on to the upstream. Names and attributes follow
 * the OpenTelemetry semantic conventions for MCP. */
#ifndef GATEWAY_TELEMETRY_TELEMETRY_H
#define GATEWAY_TELEMETRY_TELEMETRY_H

#include <stdint.h>

#include "lib/base/json.h"
#include "mcp/protocol.h"
#include "telemetry/trace/context.h"

struct call;
struct call_record;
struct catalog_entry;
struct gateway;
struct rpc_message;
struct server_span;
struct uv_loop_s;

/* Create gw->telemetry, if the configuration asks for it. Returns ST_OK or ST_NOMEM. */
CHECKED enum status telemetry_open(struct gateway *gw, struct uv_loop_s *loop);
/* Export the remaining spans and free gw->telemetry, after all requests and calls have ended. */
void telemetry_close(struct gateway *gw);
/* Export spans that are due, and send the counters to the node if they have changed. */
void telemetry_tick(struct gateway *gw);

/* Count a finished call or a denial. */
void telemetry_count_call(struct gateway *gw, const struct call_record *record);

/* The functions below do nothing if tracing is off. If memory runs out, a span is omitted. */

/* Start the server span of the JSON-RPC message decoded from root, and make it the trace context of
 * root and of ret_traceparent. Returns NULL unless the span is sampled. */
struct server_span *server_span_start(struct gateway *gw, json_t *root,
                                      const struct rpc_message *message,
                                      char ret_traceparent[TRACEPARENT_SIZE]);
/* Name a server span after the catalog entry that serves its request. Either may be NULL. */
void server_span_set_target(struct server_span *s, const struct catalog_entry *entry,
                            enum mcp_version version);
/* Note the JSON-RPC response that is about to be sent. s may be NULL. */
void server_span_set_response(struct server_span *s, struct bytes_view response);
/* How a request ended. Strings are borrowed. */
struct request_summary {
	const char *method; /* one that the gateway knows, or "_OTHER" */
	const char *id;
	const char *address;
	const char *denial;   /* static; NULL unless it was denied */
	unsigned http_status; /* 0 if the client disconnected */
	int64_t duration_us;
};

/* End and free a server span. */
void server_span_end(struct gateway *gw, struct server_span *s,
                     const struct request_summary *summary);

/* How an attempt to execute a call ended. */
enum attempt_end { ATTEMPT_RESPONDED, ATTEMPT_CANCELED, ATTEMPT_INTERRUPTED };

/* Start the client span of a call that is being dispatched, and store its context in
 * call->traceparent. Returns its start time, or 0 if it is not sampled and needs no end. */
int64_t client_span_start(struct gateway *gw, struct call *call);
/* End a client span. response is the JSON-RPC response, and is used only for ATTEMPT_RESPONDED. */
void client_span_end(struct gateway *gw, const struct call *call, int64_t started_us,
                     enum attempt_end end, struct bytes_view response);

#endif
