/* Limits on the time that a call spends outside its provider ("Deadlines" in
 * doc/guides/timeouts-and-retries.md).
 *
 * A provider enforces the timeout of a running call, and the failure detector reports lost owners.
 * This file covers the remaining waits, in which every node may look healthy. It samples the state
 * of each call on every tick. Time without a quorum does not count, because the node rejects its
 * clients then, and releases the nodes that wait for its commits. It also stops an attempt that
 * waits for input from a client that has left it.
 *
 * It takes five seconds to detect a node that is blocked but still connected, so in that case
 * the grace period is at least that long. A node that has restarted and cannot catch up rejects
 * a request after request_timeout_ms. A node whose link loses packets can fall behind too. Its
 * calls then wait for several seconds while it catches up. */
#ifndef GATEWAY_CALL_DEADLINE_H
#define GATEWAY_CALL_DEADLINE_H

#include "gateway/call/call.h"

/* End or hand on the calls that have waited too long. elapsed_us is the time since the last tick.
 */
void gateway_call_check_deadlines(struct gateway *gw, int64_t elapsed_us);

#endif
