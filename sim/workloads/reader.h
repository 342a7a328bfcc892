/* Simulated event stream readers. Each follows one stream on a node through
 * replication/replica/ipc.h, and moves to another node if that one exits or becomes unresponsive.
 * Readers verify that events arrive in order and without gaps, whichever node delivers them. */
#ifndef SIM_WORKLOADS_READER_H
#define SIM_WORKLOADS_READER_H

#include "sim/world.h"

struct ipc_reply;
struct readers;

/* Create the simulated stream readers of a run. Release them with readers_free(). */
struct readers *readers_new(struct world *w);

/* Free the simulated stream readers. */
void readers_free(struct readers *r);

/* Schedule the first connection of each stream reader. */
void readers_start(struct world *w);

/* Handle a stream reader's timer (EVENT_READER): time out its pending request, if any, and send the
 * next. The event is ignored if `attempt` is no longer current. */
void readers_on_timer(struct world *w, unsigned reader, uint64_t attempt);
/* Deliver an IPC reply from `node` to the stream reader that is waiting for it, if any. Frees
 * `reply`. */
void readers_on_reply(struct node *node, struct ipc_reply *reply);
/* Disconnect all stream readers from a node whose process has exited, and schedule their
 * reconnection. */
void readers_on_node_down(struct node *node);
/* Fail the run if a stream reader is waiting for an event that its node has already applied. */
void readers_check(struct world *w);

#endif
