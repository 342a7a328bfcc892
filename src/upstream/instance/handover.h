/* When an HTTP session leaves a draining node, and when its next owner listens to it again. No I/O.
 *
 * Some servers ping their client on the GET stream, and end the session if one ping is lost. Such a
 * session moves just after a ping, and its next owner continues it as soon as it has a turn. Other
 * sessions with a stream miss only notifications, so they are continued in spare time. Those
 * without one, and those that need their user's credentials, wait for a call. */
#ifndef UPSTREAM_INSTANCE_HANDOVER_H
#define UPSTREAM_INSTANCE_HANDOVER_H

#include "lib/base/json.h"

struct instance;

/* Take note of a message from the instance's server, which is borrowed and may be NULL. */
void handover_on_message(struct instance *inst, const json_t *message);
/* Return whether the instance has a session that its next owner would continue without a call. */
bool handover_is_needed(const struct instance *inst);
/* Return the borrowed identity with which the next owner checks the user's access. Returns NULL if
 * it needs none, or if the identity is too large to record; the session then waits for a call. */
json_t *handover_get_identity(const struct instance *inst);
/* Return whether moving the instance now could lose a ping or the response to it. */
bool handover_would_miss_ping(const struct instance *inst);
/* Call this in each tick of the instance. If it should start now to continue an inherited session,
 * returns its client's principal, borrowed, and otherwise NULL. It does so once per session. */
const char *handover_tick(struct instance *inst);

#endif
