/* Simulated users who keep notes in the homes of sandboxed servers (checkers/notes.h).
 *
 * Each user has two clients, which open new sessions now and then, and lose some responses. An
 * operator may remove a user, and then gives the name to someone else. Once the cluster has settled
 * after the faults, every client reads the notes on every server. */
#ifndef SIM_WORKLOADS_NOTE_TAKER_H
#define SIM_WORKLOADS_NOTE_TAKER_H

#include "sim/world.h"

/* Create the users of a run. They are idle unless the plan enables homes. */
struct note_takers *note_takers_new(struct world *w);

/* Close the users' connections and free them. No node may be running. */
void note_takers_free(struct note_takers *all);

/* Advance the users. Called every SIM_NET_TICK_US. */
void note_takers_tick(struct world *w);

/* Remove the user with this number, modulo their count, and give out the name again. */
void note_takers_remove(struct world *w, unsigned number);

/* Return true until the clients have read their notes for the last time, and every home has a
 * current copy. The run fails if that takes too long. */
bool note_takers_are_waiting(const struct world *w);

#endif
