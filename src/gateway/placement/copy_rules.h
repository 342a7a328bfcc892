/* When a home is packed, and when a pack has become superfluous. No I/O.
 *
 * Times are monotonic microseconds. Every interval derives from one *period*, so that a simulation
 * can shorten them together. With the default, they are:
 *
 *   3 to 6 s       without a call make a home idle, and it is packed
 *   10 s to 3 min  pass between its packs, 50 times as long as the last one took to make and send
 *   2 to 20 min    after a change, likewise, a home that is never idle is packed between two calls
 *   20 min         after a change, it is packed even during a call
 *   1.5 to 3 min   after a pack, a home whose process still runs is checked again */
#ifndef GATEWAY_PLACEMENT_COPY_RULES_H
#define GATEWAY_PLACEMENT_COPY_RULES_H

#include <stdint.h>

#include "gateway/placement/home_row.h"
#include "upstream/packs.h"

struct home_table;

enum { COPY_PERIOD_MS = 60000 }; /* the default */

#define COPY_NEVER INT64_MAX

/* In a deletion, this stands for the server of a home that only 0.10.0 has used. */
#define COPY_UNKNOWN_SERVER "?"

/* The timing of one home's packs. Set the period and the phase, and touch it. */
struct copy_schedule {
	int64_t period_us;
	uint8_t phase;      /* random, so that homes that were used together are not packed so */
	int64_t changed_us; /* from when it may differ from its pack; may be ahead, or COPY_NEVER */
	int64_t used_us;
	int64_t packed_us; /* when its latest pack was finished, or 0 */
	int64_t cost_us;   /* of making and sending that */
};

enum copy_urgency { COPY_NOT_DUE, COPY_DUE_BETWEEN_CALLS, COPY_DUE };

/* Note that the home has been used. */
void copy_schedule_touch(struct copy_schedule *schedule, int64_t now_us);
/* Note that it has been packed or found unchanged, which began at began_us. is_running says that a
 * process can still change it without a call. */
void copy_schedule_finish(struct copy_schedule *schedule, int64_t began_us, int64_t now_us,
                          bool is_running);
/* Return whether to pack it now. */
enum copy_urgency copy_schedule_urgency(const struct copy_schedule *schedule, int64_t now_us);
/* Return whether a copy that has lacked changes since behind_us breaks the promise: five periods
 * for an idle home, and sixty for any. behind_us may be COPY_NEVER. */
bool copy_schedule_is_late(const struct copy_schedule *schedule, int64_t behind_us, int64_t now_us);

/* The order of the packs of one user and server. Clocks are compared only within a generation,
 * whose packs all come from one disk. */
struct copy_version {
	uint64_t generation;
	int64_t time_ms;
};

/* Return a pack's version. */
struct copy_version copy_version_of(const struct pack_info *pack);
/* Return whether a is later than b. */
bool copy_version_is_newer(struct copy_version a, struct copy_version b);

/* Return whose files a pack has. */
struct home_name copy_name_of(const struct pack_info *pack);
/* Return whether a pack was made of an original, and so can be a copy. */
bool copy_is_of_original(const struct pack_info *pack);
/* Return the next such pack of a home, as pack_store_next() does. */
const struct pack_info *copy_next_pack(const struct pack_store *store, const struct home_name *name,
                                       const struct pack_info *previous);
/* Return the newest of those that has the files of row's original, or NULL. With stopped_only, the
 * packs of running instances are disregarded. */
const struct pack_info *copy_find_pack(const struct pack_store *store, const struct home_row *row,
                                       bool stopped_only);

/* Return whether a pack is of a *stray*: a home of a user or of a "cluster" server that was not the
 * original of a row. */
bool copy_is_of_stray(const struct pack_info *pack);
/* Return the disk on which a pack was made. */
uint64_t copy_disk_of(const struct pack_info *pack);
/* Return the latest of an owner's packs with this source, or NULL. */
const struct pack_info *copy_find_latest(const struct pack_store *store, const char *owner,
                                         const char *source);
/* Return whether a stray's pack is the copy of a home on another disk, which is at most away. */
bool copy_is_in_reserve(const struct home_table *table, const struct pack_info *pack);

/* Return whether a recorded deletion, or a removal of its user, covers a pack. */
bool copy_is_deleted(const struct home_table *table, const struct pack_info *pack);
/* Return whether row's original has, or has replaced, all that a pack of its home contains. That is
 * not so if the pack had no row, or if the cluster has had to go on without it. */
bool copy_is_ancestor(const struct pack_info *pack, const struct home_row *row);

#endif
