#include "upstream/provider/context.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "mcp/protocol.h"

static bool set_string(json_t *object, const char *key, const char *value)
{
	return value == NULL || json_object_set_new_nocheck(object, key, json_string(value)) == 0;
}

bool call_context_attach(json_t *request, const struct call_context *context)
{
	json_auto_t *member = json_object();
	bool ok = set_string(member, "principal", context->caller.principal) &&
	          set_string(member, "endpoint", context->endpoint) &&
	          (context->caller.encoded == NULL ||
	           json_object_set_nocheck(member, "identity", context->caller.encoded) == 0) &&
	          set_string(member, "address", context->address) &&
	          set_string(member, "request_id", context->request_id) &&
	          set_string(member, "traceparent", context->traceparent) &&
	          set_string(member, "tracestate", context->tracestate) &&
	          (context->headers == NULL ||
	           json_object_set_nocheck(member, "headers", context->headers) == 0);

	/* Deleting first puts the member last, wherever the client had placed one. */
	(void)json_object_del(request, GATEWAY_CONTEXT_KEY);
	return ok && json_object_set_nocheck(request, GATEWAY_CONTEXT_KEY, member) == 0;
}

struct call_context call_context_get(const json_t *request)
{
	const json_t *member = json_object_get(request, GATEWAY_CONTEXT_KEY);

	return (struct call_context){
	    .caller =
	        caller_of(json_opt_str(member, "principal"), json_object_get(member, "identity")),
	    .endpoint = json_opt_str(member, "endpoint"),
	    .address = json_opt_str(member, "address"),
	    .request_id = json_opt_str(member, "request_id"),
	    .traceparent = json_opt_str(member, "traceparent"),
	    .tracestate = json_opt_str(member, "tracestate"),
	    .headers = json_object_get(member, "headers"),
	};
}

struct input_source call_context_source(const struct call_context *context, const char *method)
{
	return (struct input_source){.user = context->caller.identity.user,
	                             .address = context->address,
	                             .request_id = context->request_id,
	                             .method = mcp_known_call_method(method, NULL)};
}

struct input_source call_request_source(const json_t *request)
{
	const json_t *member = json_object_get(request, GATEWAY_CONTEXT_KEY);
	const struct call_context context = {
	    .caller.identity.user = json_opt_str(json_object_get(member, "identity"), "user"),
	    .address = json_opt_str(member, "address"),
	    .request_id = json_opt_str(member, "request_id")};

	return call_context_source(&context, json_opt_str(request, "method"));
}

bool call_context_set_trace(json_t *request, const char *traceparent, json_t *tracestate)
{
	json_t *member = json_object_get(request, GATEWAY_CONTEXT_KEY);

	(void)json_object_del(member, "tracestate");
	return set_string(member, "traceparent", traceparent) &&
	       (tracestate == NULL ||
	        json_object_set_nocheck(member, "tracestate", tracestate) == 0);
}

json_t *call_context_identity(json_t *request)
{
	const struct call_context full = call_context_get(request);
	const struct call_context stable = {.caller.principal = full.caller.principal,
	                                    .endpoint = full.endpoint};
	json_t *copy = json_copy(request);

	if (call_context_attach(copy, &stable))
		return copy;
	json_decref(copy);
	return NULL;
}

bool call_context_set_capabilities(json_t *request, json_t *capabilities)
{
	return json_object_set_new_nocheck(json_object_get(request, GATEWAY_CONTEXT_KEY),
	                                   "capabilities", capabilities) == 0;
}

json_t *call_context_capabilities(const json_t *request, bool sessionless)
{
	if (sessionless)
		return json_object_get(json_object_get(json_object_get(request, "params"), "_meta"),
		                       MCP_META("clientCapabilities"));
	return json_object_get(json_object_get(request, GATEWAY_CONTEXT_KEY), "capabilities");
}

bool call_context_set_attempt(json_t *request, enum call_attempt attempt)
{
	return json_object_set_new_nocheck(json_object_get(request, GATEWAY_CONTEXT_KEY), "attempt",
	                                   json_integer(attempt)) == 0;
}

enum call_attempt call_context_attempt(const json_t *request)
{
	return (enum call_attempt)json_get_int(json_object_get(request, GATEWAY_CONTEXT_KEY),
	                                       "attempt");
}

bool call_route_set(json_t *request, const struct call_route *route)
{
	json_t *member = json_object_get(request, GATEWAY_CONTEXT_KEY);
	const struct call_route old = call_route_get(request);

	if (member == NULL || route->upstream == NULL) {
		(void)json_object_del(member, "route");
		return true;
	}
	if (old.upstream != NULL && strcmp(old.upstream, route->upstream) == 0 &&
	    strcmp(old.target, route->target) == 0 && old.read_only == route->read_only)
		return true;
	return json_object_set_new_nocheck(
	           member, "route",
	           json_pack("[s, s, b]", route->upstream, route->target, route->read_only)) == 0;
}

struct call_route call_route_get(const json_t *request)
{
	const json_t *route =
	    json_object_get(json_object_get(request, GATEWAY_CONTEXT_KEY), "route");
	const char *target = json_string_value(json_array_get(route, 1));

	return (struct call_route){
	    .upstream = target == NULL ? NULL : json_string_value(json_array_get(route, 0)),
	    .target = target,
	    .read_only = json_is_true(json_array_get(route, 2))};
}
