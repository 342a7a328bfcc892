/* The body of a POST request: its media types, parsing, context, memory and arguments. */
#ifndef GATEWAY_TRANSPORT_POST_H
#define GATEWAY_TRANSPORT_POST_H

#include "lib/base/json.h"

struct catalog_entry;
struct mcp_request;
struct response;

/* Validate the arguments of the tool call or prompt request in root. On failure, send the error to
 * the client, free the response and return false. */
bool gateway_validate_arguments(struct response *response, const json_t *root,
                                const struct catalog_entry *entry);

/* PHASE_PARSE of a POST: check its media types, parse the body into request->root and
 * request->message, and attach the context to each request in it. Returns false after sending an
 * error. */
bool post_parse(struct mcp_request *request);

/* PHASE_LIMIT of a POST: check that request->retained fits the node's budget. Returns false after
 * sending an error if it does not. */
bool post_check_memory(struct mcp_request *request);

/* Respond with a tool result that has isError set. Its text is prefix and reason, which must be
 * UTF-8, followed by the request ID. */
void gateway_send_tool_error(struct response *response, const char *prefix, const char *reason);

#endif
