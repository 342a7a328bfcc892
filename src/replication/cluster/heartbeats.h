/* Construction and scheduling of the heartbeats that members exchange continuously. */
#ifndef REPLICATION_CLUSTER_HEARTBEATS_H
#define REPLICATION_CLUSTER_HEARTBEATS_H

#include <stdint.h>

struct cluster;
struct member;

/* Start a cluster message of the given enum wire_type by writing its header to c->scratch. The
 * caller appends the body and then calls cluster_message_send(). */
void cluster_message_begin(struct cluster *c, unsigned type);

/* Queue a copy of the message in c->scratch for member m. The message is dropped if the outbox is
 * full. */
void cluster_message_send(struct cluster *c, const struct member *m);

/* Queue a heartbeat for each connected member that is due one: because its interval has elapsed, it
 * requested a reply, or a confirmation round has started. */
void heartbeats_send(struct cluster *c);

/* Schedule a heartbeat to every connected member for the next heartbeats_send() call. */
void heartbeats_schedule_all(struct cluster *c);
/* Schedule a heartbeat to m for the next heartbeats_send() call, regardless of the interval. */
void heartbeat_schedule_now(const struct cluster *c, struct member *m);

/* Return the monotonic time, in microseconds, at which the next heartbeat is due. */
int64_t heartbeats_deadline_us(const struct cluster *c);

#endif
