/* Beats: the one message that flows all the time, written and paced here. */
#ifndef CLUSTER_HEARTBEATS_H
#define CLUSTER_HEARTBEATS_H

#include <stdint.h>

struct cluster;
struct member;

/* The head that starts each of our messages is in c->scratch; the caller adds the body, then
 * message_send(). */
void message_begin(struct cluster *c, unsigned type);
void message_send(struct cluster *c, const struct member *m);

/* Send every heartbeat that is due: by the clock, because it was asked for, or for a new round. */
void heartbeats_send(struct cluster *c);

/* Make a heartbeat due to every linked member now. */
void heartbeats_hurry(struct cluster *c);
/* The same for one member. */
void heartbeat_hurry(const struct cluster *c, struct member *m);

/* When the next heartbeat is due. */
int64_t heartbeats_deadline_us(const struct cluster *c);

#endif
