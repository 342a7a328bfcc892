/* Encodes an ExportTraceServiceRequest of the OpenTelemetry Protocol
 * (opentelemetry.io/docs/specs/otlp), in binary or JSON Protobuf encoding. Performs no I/O. Errors
 * are recorded in the status of the buffer. */
#ifndef TELEMETRY_TRACE_OTLP_H
#define TELEMETRY_TRACE_OTLP_H

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "telemetry/trace/span.h"

/* The encodings of OTLP/HTTP. */
enum otlp_encoding { OTLP_PROTOBUF, OTLP_JSON };

/* Append a span to a buffer that holds only spans of the same encoding. Invalid UTF-8 is replaced,
 * and the name and attribute values are truncated to SPAN_TEXT_MAX bytes. */
void otlp_append_span(struct buf *spans, enum otlp_encoding encoding, const struct span *span);

/* Append a request with the spans from otlp_append_span() to b. resource is a JSON object of
 * strings, which describes the process. */
void otlp_write_request(struct buf *b, enum otlp_encoding encoding, json_t *resource,
                        struct bytes_view spans);

/* Return ExportTracePartialSuccess.rejected_spans from the body of a successful response, or 0 if
 * it is absent or the body is malformed. */
uint64_t otlp_rejected_spans(enum otlp_encoding encoding, struct bytes_view body);

#endif
