/* What a rotated credential file (config/rotation.h) means for an upstream's instances. */
#ifndef UPSTREAM_INSTANCE_ROTATION_H
#define UPSTREAM_INSTANCE_ROTATION_H

struct upstream;

/* If credentials have changed since the last call, retire the processes that have the old ones, and
 * end any backoff. Calls in flight finish, and HTTP sessions continue. Call it from the tick. */
void upstream_follow_rotation(struct upstream *up);

#endif
