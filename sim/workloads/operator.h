/* Simulated operator that carries out membership changes.
 *
 * It submits production commands (core_change_membership(), as node/api/api_members.c does) to any
 * running node, retries those that get no reply or must wait, gives up after a timeout, and cancels
 * changes that make no progress. It resets the data directory of a removed member before adding it
 * again. */
#ifndef SIM_WORKLOADS_OPERATOR_H
#define SIM_WORKLOADS_OPERATOR_H

#include "sim/world.h"

struct sim_operator;

/* Create the simulated operator of a run. Release it with operator_free(). */
struct sim_operator *operator_new(struct world *w);

/* Free the simulated operator. */
void operator_free(struct sim_operator *o);

/* Queue the membership command that fault plan entry f describes. The command is dropped if the
 * queue is full. */
void operator_enqueue(struct world *w, const struct plan_fault *f);

/* Submit the queued membership commands that are due, drop expired ones, and cancel a stuck
 * membership change. Called periodically. */
void operator_tick(struct world *w);

/* Return true if a membership change may be in progress. Disk damage is not injected during that
 * time. */
bool operator_busy(const struct world *w);

#endif
