/* What the simulated operator (operator.h) does about the homes of a member that it removes, as
 * `cluster leave` does.
 *
 * A member that runs first hands its homes over. The operator accepts the loss if that is
 * impossible, or if the member is down. It then records the retirement, and again once the member
 * has been removed. */
#ifndef SIM_WORKLOADS_RETIREMENT_H
#define SIM_WORKLOADS_RETIREMENT_H

#include "sim/world.h"

/* The fields are private, and start zeroed. */
struct retirement {
	struct node *member; /* NULL if none is being removed */
	enum {
		RETIREMENT_HANDING_OVER,
		RETIREMENT_MARKING,
		RETIREMENT_REMOVING,
		RETIREMENT_ENDING, /* the mark is being repeated or taken back */
	} step;
	uint64_t generation; /* of the member's process that has handed its homes over */
	struct node *writer; /* the node with the pending write, or NULL */
	uint64_t writer_generation;
	int64_t unexcused_us; /* since when the handover has had no reason to wait */
};

/* Start preparing the removal of a member, unless another is being removed. Returns whether the
 * change of the membership may be submitted. */
bool retirement_prepare(struct retirement *retirement, struct node *member);

/* Take the next step, through a serving node, which may be NULL. is_wanted is whether the command
 * is still queued or being carried out. Call it on every tick. */
void retirement_tick(struct retirement *retirement, struct node *serving, bool is_wanted);

#endif
