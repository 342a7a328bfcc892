/* Builds the params of a request that the gateway passes on to an upstream.
 *
 * Parsers disagree about which keys are equal. Go's encoding/json ignores case, with Unicode
 * folding, and its successor can also ignore '_' and '-'. An upstream must not be able to read
 * "Name" as the tool to run when the gateway authorized "name", so lookalikes of meaningful keys
 * are dropped. */
#ifndef MCP_PARAMS_H
#define MCP_PARAMS_H

#include "lib/base/json.h"

/* Return new params for the upstream, or NULL if there is neither a name nor a URI. params is
 * borrowed from a message of rpc_parse(). name is the upstream's name of the resolved tool or
 * prompt, or NULL if the target is a resource.
 *
 * Unknown members pass through, also in _meta. Members that apply only between the client and the
 * gateway are removed: task, requestState, inputResponses, the progress token and the _meta keys
 * that MCP reserves for one hop. So is "__proto__", in both objects. */
json_t *mcp_upstream_params(const char *method, json_t *params, json_t *name);

/* Return new params for a method that the gateway does not know. All members pass through, except
 * for the keys of _meta that mcp_upstream_params() removes. */
json_t *mcp_passthrough_params(json_t *params);

/* Return whether a method name can be passed on without escaping, in JSON or in an HTTP header. */
bool mcp_method_is_plain(const char *method);

#endif
