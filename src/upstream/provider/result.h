/* Converts the output of a command to an MCP result. Performs no I/O. */
#ifndef UPSTREAM_PROVIDER_RESULT_H
#define UPSTREAM_PROVIDER_RESULT_H

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "mcp/catalog.h"
#include "mcp/effect.h"

/* For each kind of catalog entry, the name of the array that identifies a JSON object as a complete
 * MCP result: "content", "contents" or "messages". */
extern const char *const provider_result_keys[CATALOG_KINDS];

struct call;

/* Finish a call with the output of a command, converted to an MCP result or a
 * JSON-RPC error. failure is NULL on success, or an error message. A failed tool yields a result
 * with isError; any other failure yields a JSON-RPC error. */
void provider_result_send(struct call *c, struct bytes_view output, const char *failure);

/* Return what the client of a refused call may be told. That it did not run is true of a mutating
 * call, which the gateway dispatches only once, but a read-only one may be a repetition. */
enum call_effect provider_refusal_effect(const struct call *c);

/* Like provider_result_send() with a failure, for an attempt that the provider has not started.
 * advice may be NULL. */
void provider_result_refuse(struct call *c, const char *cause, const char *advice);

/* Parse a line of a command's stderr as one of these control messages:
 *
 *   {"progress": 3, "total": 10, "message": "..."}
 *   {"log": any, "level": "warning"}
 *   {"ask": method, "params": {...}}
 *   {"changed": "tools"}
 *   {"later": true}
 *
 * Returns a new reference, or NULL if the line is plain text. */
json_t *provider_parse_control_line(const char *line, size_t len);

#endif
