/* Shows operators what calls are doing (doc/troubleshooting/diagnosing.md), without their
 * arguments, results or credentials. HTTP thread only. */
#ifndef GATEWAY_CALL_INSPECT_H
#define GATEWAY_CALL_INSPECT_H

#include "gateway/call/call.h"

/* Limits the time for which a listing delays the node's clients. */
enum { CALLS_LISTED_MAX = 5000 };

/* If the log level is debug, log that the call is about to enter the state next. */
void gateway_call_log_transition(const struct gateway_call *call, enum call_state next);

/* Append a JSON object to b. "calls" has the oldest CALLS_LISTED_MAX unfinished calls on this node,
 * and "omitted" is the number of the others. A call has "node", "state", "age_ms" and
 * "awaits_input", and the strings "request_id", "user", "method", "upstream" and "tool", each of
 * which is null if it is unknown. */
void gateway_call_list(const struct gateway *gw, struct buf *b);

/* If the node has been draining for a few seconds, log its oldest calls, and repeat that at
 * intervals. Called on every tick. */
void gateway_call_log_awaited(struct gateway *gw);

#endif
