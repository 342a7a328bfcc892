/* Readers of event streams: each follows one at a node, through the messages of replica/ipc.h, and
 * goes on at another node when its own is gone or keeps silent. What they are told must be every
 * event behind the one before, in its order, whoever tells it. */
#ifndef SIM_WORKLOADS_READER_H
#define SIM_WORKLOADS_READER_H

#include "sim/world.h"

struct port_reply;
struct readers;

struct readers *readers_new(struct world *w);
void readers_free(struct readers *r);
void readers_start(struct world *w);

/* EVENT_READER */
void readers_act(struct world *w, unsigned reader, uint64_t attempt);
/* A node's port says something; takes it. */
void readers_told(struct node *node, struct port_reply *reply);
/* A process is gone, and its connections with it. */
void readers_lost(struct node *node);
/* Nobody waits for an event that his node has. */
void readers_check(struct world *w);

#endif
