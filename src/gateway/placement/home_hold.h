/* A response that waits until the cluster knows of the files that its call may have written. Other
 * nodes would otherwise present an empty home without a note, after the write was acknowledged.
 * home_tracker.c implements this. HTTP thread only. */
#ifndef GATEWAY_PLACEMENT_HOME_HOLD_H
#define GATEWAY_PLACEMENT_HOME_HOLD_H

#include <stdint.h>

#include "lib/base/queue.h"

struct home_tracker;

/* Embed it in the call, zeroed, and set the public fields before each use. */
struct home_hold {
	/* Unless is_recorded, the disk or the table has failed, and the model must be told. */
	void (*on_end)(struct home_hold *hold, bool is_recorded);
	bool is_write; /* the call was announced with placement_on_write() */

	/* Private. */
	struct queue link;
	struct home_tracker *tracker; /* NULL unless it is pending */
	uint64_t scan;                /* the first that can see what the call has written */
	int64_t deadline_us;
};

/* Return whether on_end has yet to be called. */
static inline bool home_hold_is_pending(const struct home_hold *hold)
{
	return hold->tracker != NULL;
}

/* End a hold without calling on_end. Does nothing unless it is pending. */
static inline void home_hold_cancel(struct home_hold *hold)
{
	if (home_hold_is_pending(hold))
		queue_remove(&hold->link);
	hold->tracker = NULL;
}

#endif
