/* Conversion of Erlang return values, error reasons and log messages to text and JSON. Performs no
 * I/O. */
#ifndef UPSTREAM_PROVIDER_ERLANG_RESULT_H
#define UPSTREAM_PROVIDER_ERLANG_RESULT_H

#include <jansson.h>

#include "lib/base/buf.h"
#include "mcp/catalog.h"

struct term;

enum { ERLANG_ERROR_MAX = 512 }; /* error buffer size in bytes, including the NUL */

/* Convert an Erlang function's return value to output for provider_result_send(). Binaries and
 * iodata become text, maps and other lists become JSON, and any other term is printed as in the
 * Erlang shell. Returns false with a message in error if the value is {error, Reason} or cannot be
 * converted. */
bool erlang_format_result(const struct term *value, enum catalog_kind kind, struct buf *output,
                          char error[ERLANG_ERROR_MAX]);

/* Format an Erlang error reason as a single line of text in out, truncating it if necessary. */
void erlang_format_reason(const struct term *reason, char out[ERLANG_ERROR_MAX]);

/* Convert an Erlang term to the data of an MCP log notification: text or JSON if possible,
 * otherwise the term as the Erlang shell prints it. Returns a new reference, or NULL on failure. */
json_t *erlang_log_to_json(const struct term *message);

#endif
