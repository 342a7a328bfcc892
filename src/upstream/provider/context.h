/* The context of a call: what the entry node knows about the caller, in a form that survives
 * forwarding and failover.
 *
 * It is stored in a reserved top-level member of the JSON-RPC request, so it goes wherever the
 * serialized request goes. The entry node replaces any such member that a client sends. Upstreams
 * never see it, because their requests are rebuilt from the method and params. */
#ifndef UPSTREAM_PROVIDER_CONTEXT_H
#define UPSTREAM_PROVIDER_CONTEXT_H

#include "auth/identity/caller.h"
#include "lib/base/json.h"

#include "lib/base/input_source.h"
#include "lib/base/status.h"
#include "mcp/effect.h"

/* Name of the member of a request that holds its context, a JSON object. */
#define GATEWAY_CONTEXT_KEY "erlmcp/context"

/* A decoded context. All pointers are borrowed, and NULL if absent. Strings are UTF-8. */
struct call_context {
	struct caller caller; /* its principal identifies the call, and is part of its digest */
	const char *endpoint; /* NAME of /mcp/NAME, or NULL for /mcp; also part of the digest */

	/* These may differ when a client or proxy retries, and are not part of the digest. */
	const char *address;     /* IP address of the client */
	const char *request_id;  /* assigned by the entry node */
	const char *traceparent; /* W3C Trace Context, 3.2 */
	const char *tracestate;  /* W3C Trace Context, 3.3 */
	json_t *headers;         /* {LOWERCASE_NAME: VALUE}: client headers for the upstream */
};

/* Store a copy of context in the JSON-RPC request, replacing any that it has. Returns false,
 * leaving the request without a context, if a string is not UTF-8. */
CHECKED bool call_context_attach(json_t *request, const struct call_context *context);

/* Return the context of a request. The result points into request, and all its fields are NULL if
 * request is NULL or has no context. */
struct call_context call_context_get(const json_t *request);

/* Return the sender of a call with this context and method, for INPUT_SCOPE(). method may be NULL.
 * The result borrows the context's strings. */
struct input_source call_context_source(const struct call_context *context, const char *method);

/* Return the same for a request with a context, without decoding all of it. request may be NULL. */
struct input_source call_request_source(const json_t *request);

/* Replace the trace context in the context of a request. tracestate is a JSON string, which gets
 * another reference, or NULL. Returns false if there is no context or traceparent is not UTF-8. */
CHECKED bool call_context_set_trace(json_t *request, const char *traceparent, json_t *tracestate);

/* Return a shallow copy of a request whose context holds only the fields that identify the call,
 * so that all attempts serialize to the same bytes. Returns a new reference, or NULL if the request
 * is not an object. */
json_t *call_context_identity(json_t *request);

/* Store the capabilities of a session's client in the context of its request. They are not part of
 * the digest. Takes ownership of capabilities. Returns false if that is NULL or the request has no
 * context. */
CHECKED bool call_context_set_capabilities(json_t *request, json_t *capabilities);

/* Return the capabilities that the request's client declared, borrowed: those in its _meta if it
 * is sessionless, and otherwise those in its context. Returns NULL if there are none. */
json_t *call_context_capabilities(const json_t *request, bool sessionless);

/* Store in the context of a request whether it may be a resend. That is not part of the digest.
 * Returns false if the request has no context. */
CHECKED bool call_context_set_attempt(json_t *request, enum call_attempt attempt);

/* Return what call_context_set_attempt() has stored, or else ATTEMPT_UNMARKED. */
enum call_attempt call_context_attempt(const json_t *request);

/* The entry node's decision on which upstream serves a call. It is part of the context, but not of
 * the digest. Strings are borrowed and UTF-8. */
struct call_route {
	const char *upstream; /* NULL if no upstream serves the call */
	const char *target;   /* the upstream's own name for the tool, prompt, resource or method */
	bool read_only;
};

/* Store a copy of route in the request's context, or remove its route if route->upstream is NULL.
 * Does nothing if the request has no context. Returns false if a string is not UTF-8. */
CHECKED bool call_route_set(json_t *request, const struct call_route *route);

/* Return the route in a request's context. The result points into request. */
struct call_route call_route_get(const json_t *request);

#endif
