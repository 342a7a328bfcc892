/* Interpretation of the HTTP error responses of an MCP server. */
#ifndef MCP_CLIENT_HTTP_ERRORS_H
#define MCP_CLIENT_HTTP_ERRORS_H

#include <stdbool.h>

#include <jansson.h>

#include "base/cursor.h"
#include "mcp/client/http.h"

/* Describe an upstream's HTTP status, with its likely cause if there is one. */
void http_error_describe(unsigned code, char ret[MCP_HTTP_REASON_MAX]);

/* Whether a response body, which may be malformed, carries the JSON-RPC ID `id`. Such a response
 * may come from the tool, whatever its status and text. Returns false if `id` is NULL. */
bool http_error_has_id(struct bytes_view body, const json_t *id);

/* Whether the status and the JSON-RPC error message, which may be NULL, are those of a transport
 * that rejects an unknown session before dispatching the request. Only the 404 of the specification
 * and the exact wording of the SDKs show that. */
bool http_error_is_unknown_session(unsigned code, const char *message);

#endif
