/* The replicated record of where each home is, as this node knows it. It is used from
 * STATE_VERSION_0_12 on. HTTP thread only; it performs no I/O.
 *
 * Each upstream_home_dir has a random *disk* ID, which a node records under its name when it
 * starts. A disk is *gone* once no node has it on record: its node has started with another, or an
 * operator has retired the node and it is no longer a member. Any other node is at most *away*.
 *
 * Each home with files has a row, which names the disk of the *original* and its rank, and the disk
 * of its copy. Other homes of the same user and server are *set aside*. Rows change only by
 * conditional writes. home_rules.h says how, and home_report.h applies that to this node's disk.
 *
 * When an original is gone or handed over, a pack on another disk becomes the original. It stays
 * packed until its user needs it, because the name of an entry depends on the principal, which is
 * stored nowhere.
 *
 * Nothing is deleted for being absent from the table. Only the removal of a user (removals.h) and
 * home_table_delete() delete homes. */
#ifndef GATEWAY_PLACEMENT_HOME_TABLE_H
#define GATEWAY_PLACEMENT_HOME_TABLE_H

#include <stddef.h>
#include <stdint.h>

#include "gateway/placement/home_row.h"
#include "lib/base/status.h"

struct gateway;
struct home_table;
struct member_names;

/* Receives the outcome of a write exactly once, never before the function returns. ST_OK means that
 * the table shows it, and ST_REFUSED that the row had changed. table_done_cb has the others. */
typedef void (*home_write_cb)(void *arg, enum status st);

/* Return the table of a gateway that is open. */
struct home_table *home_table_of(const struct gateway *gw);

/* --- Reading --------------------------------------------------------------------------------- */

/* Return whether the cluster uses the table. After a confirmed read, its rows are then current. */
bool home_table_is_used(const struct home_table *table);
/* Return whether it does, and this node serves and has caught up with it. */
bool home_table_is_current(const struct home_table *table);
/* Return whether every member has reported all of its homes, so that one without a row has no
 * files. That is not so while a node starts, or has homes that it cannot name, read or find room
 * for. */
bool home_table_is_whole(const struct home_table *table);
/* Return a number that changes whenever a row, a member or a deletion does. */
uint64_t home_table_count_changes(const struct home_table *table);

/* Store a home's row in *ret and return true. If there is none, or a removal or deletion covers it,
 * return false; *ret is then an empty row that home_table_write() accepts. */
bool home_table_find(const struct home_table *table, const struct home_name *name,
                     struct home_row *ret);
/* Store the next row that home_table_find() would return in *ret, or return false. *position starts
 * at 0. If the table changes between two calls, rows may be skipped or repeated. */
bool home_table_next(const struct home_table *table, size_t *position, struct home_row *ret);

/* Return the nodes on record, and store their number in *ret_n. That includes those that are away.
 * The array is valid until the loop continues. */
const struct home_member *home_table_members(const struct home_table *table, size_t *ret_n);
/* Return the one with this home_member_id(), or NULL. */
const struct home_member *home_table_find_member(const struct home_table *table, uint32_t id);
/* Return the cluster's present members, as of about a second ago. The list is empty at first. */
const struct member_names *home_table_membership(const struct home_table *table);
/* Return this node and its disk, or nowhere until that is on record. */
struct home_place home_table_self(const struct home_table *table);
/* Return whether a disk is gone, which is also true of 0. */
bool home_table_is_gone(const struct home_table *table, uint64_t disk);

/* Return whether a removal of its user, or a deletion, covers a pack of this home. removal_ms and
 * generation are those with which it was made. */
bool home_table_covers_pack(const struct home_table *table, const struct home_name *name,
                            int64_t removal_ms, uint64_t generation);
/* Return whether a deletion names the entry of this home that has this rank. */
bool home_table_covers_entry(const struct home_table *table, const struct home_name *name,
                             int64_t rank);
/* Return whether the owner's home or pack with this rank had files before a removal that a restore
 * has lost. The name may have another holder now, so those files are kept but never used. */
bool home_table_withholds(const struct home_table *table, const char *owner, int64_t rank);

/* --- Writing. Each done may be NULL. --------------------------------------------------------- */

/* Store a row, unless it has changed since it was read. To record the member of a copy, pass a row
 * of home_table_find() in which only `copy` has been changed. An empty row deletes the stored one.
 */
void home_table_write(struct home_table *table, const struct home_row *row, home_write_cb done,
                      void *arg);
/* Make the newest pack at row->copy the original, without a note to the model. That pack must have
 * all of the home's files, and no process may run in the home any more. The previous entry is set
 * aside, and the row has no copy. Conditional, as home_table_write() is. */
void home_table_hand_over(struct home_table *table, const struct home_row *row, home_write_cb done,
                          void *arg);
/* Make the entry with this rank at a place the original. The present one is set aside, and the
 * model is told so. Conditional, as home_table_write() is; row may be an empty one. */
void home_table_make_original(struct home_table *table, const struct home_row *row,
                              struct home_place place, int64_t rank, home_write_cb done, void *arg);
/* Record the deletion of the entry of a home that has this rank. If that is the original, its row,
 * its packs and its predecessor go too. Each node deletes the entry once its calls have ended, also
 * one that returns within a year. */
void home_table_delete(struct home_table *table, const struct home_name *name, int64_t rank,
                       home_write_cb done, void *arg);
/* Record that an operator removes the node with this name for good, or take that back. Its disk is
 * gone as soon as it is not a member. The mark lapses when the node starts again. The outcome is
 * ST_OK also if the node is not on record. */
void home_table_retire(struct home_table *table, const char *name, bool is_retired,
                       home_write_cb done, void *arg);

/* --- For home_report.c and home_tracker.c ---------------------------------------------------- */

/* Callbacks for the owner of the table. */
struct home_table_ops {
	void *arg;
	/* The row of a home is changing, or something about all homes if name is NULL. It must not
	 * read the table. */
	void (*on_change)(void *arg, const struct home_name *name);
};

/* Advance *name to that of the next stored row, even one that has ended, or return false. A zero
 * name precedes all others. */
bool home_table_next_name(const struct home_table *table, struct home_name *name);
/* Return whether a node has just begun to serve, and has yet to record its disk. */
bool home_table_awaits_member(struct home_table *table);

/* Record that a disk has a home or pack of this owner that was made after a removal at the Unix
 * time removal_ms, which a restore has lost. Does nothing, and never calls done, if that is known.
 */
void home_table_record_lost_removal(struct home_table *table, const char *owner, int64_t removal_ms,
                                    home_write_cb done, void *arg);

/* Start following the tables. Call it while the gateway opens. */
struct home_table *home_table_new(struct gateway *gw, struct home_table_ops ops);
/* Free the table, after the HTTP thread has ended. */
void home_table_free(struct home_table *table);
/* Catch up, keep this node's disk on record unless that is 0, and drop the records that have ended.
 * has_reported is as in struct home_member. Call it on every tick of a node that may have homes. */
void home_table_tick(struct home_table *table, uint64_t disk, bool has_reported);

#endif
