/* Decides what a node does next about one home, from its row (home_table.h) and from what the node
 * has. Performs no I/O.
 *
 *   no row          An entry with files becomes the original. Failing that, a pack does.
 *   original here   If it is packed or renamed, it is put in place once an instance needs it.
 *                   If it is missing then, it counts as gone.
 *   original away   Nothing changes. A home that is used meanwhile is the row's stand-in.
 *   original gone   The same entry on another disk takes over, else the copy, else any pack.
 *                   Without one, the files are lost, and the next home becomes the original.
 *   it turns up     It wins at once over a successor that is still packed. Otherwise its node
 *                   claims the row, and gets it back unless the successor's files have changed.
 *
 * No rule deletes files unless a deletion names them. Whenever a rule takes files out of the
 * model's sight, the row records what it must be told. */
#ifndef GATEWAY_PLACEMENT_HOME_RULES_H
#define GATEWAY_PLACEMENT_HOME_RULES_H

#include <stdint.h>

#include "gateway/placement/home_row.h"

/* What a node knows about one home. */
struct home_facts {
	struct home_place self;
	int64_t now_ms; /* the agreed Unix time */
	bool is_cluster_wide;

	bool is_table_whole; /* see home_table_is_whole() */
	bool has_row;
	bool is_original_gone;
	bool is_copy_gone;   /* also if there is none */
	bool is_holder_gone; /* the original's member no longer has its disk, though another may */

	int64_t rank;        /* of the entry that servers use here, or 0 if it has no files */
	int64_t bytes;       /* see struct home_entry */
	uint64_t generation; /* in which that entry is known to have been the original, or 0 */
	bool has_renamed_original; /* another entry here has the row's rank */

	/* The newest pack here. Its time is 0 if there is none. */
	int64_t pack_ms;
	uint64_t pack_generation;

	bool is_wanted;   /* an instance runs here or is about to, and rank has been read for it */
	bool is_unwarned; /* it wrote the entry's first files while no others were known */
};

enum home_step {
	HOME_STEP_NONE,
	HOME_STEP_WRITE,      /* store the changed row */
	HOME_STEP_SET_ASIDE,  /* rename the entry */
	HOME_STEP_UNPACK,     /* set it aside, unpack the pack, and give that the row's rank */
	HOME_STEP_BRING_BACK, /* set it aside, and put the renamed original in its place */
	HOME_STEP_DISCARD,    /* delete an entry that a deletion names; not decided here */
	HOME_STEP_COMPARE,    /* find out whether it has changed, for home_rules_answer_claim() */
};

/* Return the next step. Only HOME_STEP_WRITE changes row, which is an empty one unless has_row. */
enum home_step home_rules_decide(const struct home_facts *facts, struct home_row *row);

/* Give the row back to its claimant, which is at a place. If the present original has changed, it
 * stays, and the claimant sets its home aside. */
void home_rules_answer_claim(struct home_row *row, struct home_place claimant, bool has_changed,
                             int64_t now_ms);
/* Change the row as home_table_hand_over() describes. */
void home_rules_hand_over(struct home_row *row, int64_t now_ms);
/* Change the row as home_table_make_original() describes. */
void home_rules_make_original(struct home_row *row, struct home_place place, int64_t rank,
                              int64_t now_ms);
/* Return the record for home_table_delete(). row is NULL if there is none. */
struct home_deletion home_rules_delete(const struct home_row *row, int64_t rank, int64_t now_ms);

/* Return whether the row records that its files are lost, and that there are no new ones. */
bool home_rules_is_lost(const struct home_row *row);
/* Return what the model is to be told about the row's past. The presence is not set. */
struct home_status home_rules_tell(const struct home_row *row, int64_t now_ms);

#endif
