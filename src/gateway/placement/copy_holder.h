/* Decides which packs this node accepts from other members, and which of its packs it deletes.
 *
 * It accepts an original's pack only from the disk that its own table names, so that a former
 * original cannot replace a copy. The pack of a stray (copy_rules.h) has a source of its own, and
 * is always accepted. It deletes a pack in four cases:
 *
 * - A recorded deletion or removal covers it.
 * - This disk has a pack of the home's present original, which descends from it.
 * - This disk has neither the original nor the copy, and the member with the original confirms that
 *   both are at least as new.
 * - It is of a stray that has become the original, and has a copy as that.
 *
 * A pack that has no row is kept. HTTP thread only; it performs no I/O. */
#ifndef GATEWAY_PLACEMENT_COPY_HOLDER_H
#define GATEWAY_PLACEMENT_COPY_HOLDER_H

#include <stddef.h>

#include "gateway/placement/copy_transfer.h"

struct copy_keeper;
struct home_table;

/* Set the first four fields, which are borrowed, and zero the others. */
struct copy_holder {
	const struct home_table *table;
	struct pack_store *store;
	struct copy_link *link;
	struct copy_keeper *keeper; /* is shown the packs of strays */

	size_t position;    /* of the sweep, among the store's packs */
	size_t questions;   /* that it has asked since the last tick */
	unsigned deletions; /* in progress */
	bool is_sweeping;
};

/* Begin a pass over all packs, unless one is under way. */
void copy_holder_begin_sweep(struct copy_holder *holder);
/* Continue it for a moment. Call it on every tick at which the table is current. */
void copy_holder_tick(struct copy_holder *holder);

/* See copy_link_ops.judge. The store must be loaded, and the table current. */
enum copy_verdict copy_holder_judge(const struct copy_holder *holder,
                                    const struct copy_offer *offer, bool is_leaving);
/* See copy_link_ops.on_released. Likewise. */
void copy_holder_release(struct copy_holder *holder, const struct home_name *name,
                         const char *pack);

#endif
