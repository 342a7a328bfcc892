/* The messages of the policy hook: the Access Evaluation API of OpenID AuthZEN 1.0, with the
 * properties in doc/guides/policy-hook.md. Performs no I/O.
 *
 * A caller without a name has the ID "(shared token)" or "(anonymous caller)". The context
 * makes Cerbos return its reasons. A call is denied without a request if its arguments have
 * duplicate keys, keys that differ only in case, a NUL, an unpaired surrogate, a number that a
 * double cannot hold, or another spelling of a declared argument. If a schema has duplicate
 * keys or more than 64 levels, all calls of its tool are denied. */
#ifndef GATEWAY_CALL_AUTHZEN_H
#define GATEWAY_CALL_AUTHZEN_H

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "mcp/ambiguity.h"

struct call;

/* Size of the reason for a denial, including the NUL. */
enum { AUTHZEN_REASON_SIZE = AMBIGUITY_REASON_MAX };

/* What a response to an evaluation request says. */
enum authzen_decision { AUTHZEN_MALFORMED, AUTHZEN_DENY, AUTHZEN_PERMIT };

/* Return the arguments that the engine would receive for a call, of which only the entry, method
 * and params are read. Returns a new reference, or NULL with a message in reason if they are
 * ambiguous. If memory runs out, reason may be left unchanged. */
json_t *authzen_decode_arguments(const struct call *call, char reason[AUTHZEN_REASON_SIZE]);

/* Append to body the evaluation request for a call to an upstream. target is the upstream's own
 * name or URI for what is called. response is the call's JSON-RPC response, or empty to ask whether
 * it may start. Returns false with a message in reason if the upstream could read the arguments
 * differently from the engine, or if memory runs out. */
CHECKED bool authzen_put_request(struct buf *body, const struct call *call, const char *target,
                                 struct bytes_view response, char reason[AUTHZEN_REASON_SIZE]);

/* Decode the body of a response. For AUTHZEN_DENY, reason receives the engine's explanation or a
 * default, as UTF-8 that is truncated to fit. */
enum authzen_decision authzen_parse_response(struct bytes_view body,
                                             char reason[AUTHZEN_REASON_SIZE]);

#endif
