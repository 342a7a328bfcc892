/* The OpenTelemetry span data model (opentelemetry.io/docs/specs/otel/trace/api). Performs no
 * I/O. */
#ifndef TELEMETRY_TRACE_SPAN_H
#define TELEMETRY_TRACE_SPAN_H

#include <stddef.h>
#include <stdint.h>

#include "telemetry/trace/context.h"

enum {
	TRACE_ID_BYTES = 16,
	SPAN_ID_BYTES = 8,
	SPAN_ATTRIBUTES_MAX = 20,
	SPAN_TEXT_MAX = 256, /* bytes of a name or attribute value that are exported */
};

/* What a traceparent value says about a span (W3C Trace Context, 3.2). All zero means no span. */
struct span_context {
	uint8_t trace_id[TRACE_ID_BYTES];
	uint8_t span_id[SPAN_ID_BYTES];
	bool sampled;
};

/* The values are those of SpanKind in OTLP. */
enum span_kind { SPAN_SERVER = 2, SPAN_CLIENT = 3 };

/* A key and its value. The strings are borrowed. */
struct span_attribute {
	const char *key;
	const char *text; /* need not be valid UTF-8; NULL if the value is `number` */
	int64_t number;
};

/* A finished span. All strings are borrowed. */
struct span {
	struct span_context context;
	struct span_context parent; /* zero for a root span */
	struct span_context link;   /* a related span, or zero */
	const char *tracestate;     /* may be NULL */
	const char *name;
	enum span_kind kind;
	uint64_t start_ns; /* since the Unix epoch */
	uint64_t end_ns;
	bool failed;
	size_t n_attributes;
	struct span_attribute attributes[SPAN_ATTRIBUTES_MAX];
};

/* Return whether context identifies a span. */
bool span_context_is_valid(const struct span_context *context);
/* Decode a traceparent value. The result is zero if traceparent is NULL or invalid. */
struct span_context span_context_parse(const char *traceparent);
/* Write context to ret as a version 00 traceparent value. */
void span_context_format(const struct span_context *context, char ret[TRACEPARENT_SIZE]);

/* Add a string attribute to a span that has room for it. Does nothing if text is NULL or empty. */
void span_add_text(struct span *span, const char *key, const char *text);
/* Add an integer attribute to a span that has room for it. */
void span_add_number(struct span *span, const char *key, int64_t number);

#endif
