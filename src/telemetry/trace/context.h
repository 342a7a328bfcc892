/* W3C Trace Context (www.w3.org/TR/trace-context). */
#ifndef TELEMETRY_TRACE_CONTEXT_H
#define TELEMETRY_TRACE_CONTEXT_H

#include <stddef.h>

enum {
	TRACEPARENT_SIZE = 56, /* of a version 00 traceparent, including the NUL */
	TRACESTATE_MAX = 512,  /* bytes of tracestate that must be propagated (3.3.1.5) */
};

/* Validate the traceparent value in the len bytes at text (3.2), and store it in ret as a
 * NUL-terminated string. A later version is converted to version 00 (3.2.4). Returns false, leaving
 * ret unchanged, if the value is invalid; the receiver then ignores it and any tracestate. */
bool traceparent_parse(const char *text, size_t len, char ret[TRACEPARENT_SIZE]);

/* Return whether the len bytes at text can be passed on as a tracestate value: they are 1 to
 * TRACESTATE_MAX printable ASCII characters. The list members are not interpreted. */
bool tracestate_is_valid(const char *text, size_t len);

#endif
