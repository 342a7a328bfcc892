/* Packs the homes on this node's disk, and keeps a copy of each original on another disk.
 *
 * A survey of the disk's report and of the table finds the homes. Each then takes these steps, as
 * far as it needs them, and costs nothing once it has taken them all:
 *
 *   1. Pack it, when copy_rules.h says so.
 *   2. Send its newest pack, and its newest one of a stopped instance (copy_transfer.h).
 *   3. Record the copy in its row, if that names another place. A row therefore names only a copy
 *      that is complete, and its predecessor is kept until then.
 *
 * What the copies contain is remembered only while both processes live, and is then asked again.
 * The homes of "shared" servers are only packed, for backups.
 *
 * A *stray* is a home that is set aside, stands in for the original, or has no row. It takes only
 * the first two steps, with its newest pack. Once its disk is gone, that pack is an *orphan*, and
 * its holder takes over. It unpacks a home that was set aside, which is then a stray of its own. It
 * copies any other pack, which home_rules.h can make the original.
 *
 * While the node is leaving, a few homes at a time go through a *handover*, and the others are
 * served as usual:
 *
 *   OPEN -> HELD    new calls for the home wait, and those that were admitted finish
 *        -> CLOSED  its instances stop and cannot start; it then takes the three steps
 *        -> MOVING  the write that makes its copy the original may take effect
 *
 * A stray's instances go elsewhere, and it is then packed and sent.
 *
 * Any failure opens it again, but MOVING ends only when the row has changed, if need be by a write
 * that changes nothing else. So no process uses a home between its last pack and its move.
 *
 * HTTP thread only; it performs no I/O. */
#ifndef GATEWAY_PLACEMENT_COPY_KEEPER_H
#define GATEWAY_PLACEMENT_COPY_KEEPER_H

#include <stdint.h>

#include "gateway/placement/copy_service.h"
#include "gateway/placement/copy_transfer.h"

struct copy_keeper;

/* Create a node's keeper. The arguments are borrowed. period_us is that of copy_rules.h. */
struct copy_keeper *copy_keeper_new(struct gateway *gw, struct pack_store *store,
                                    struct copy_link *link, int64_t period_us);
/* Free it, once the loop has stopped. Accepts NULL. */
void copy_keeper_free(struct copy_keeper *keeper);

/* Begin a survey, unless one is under way. It also makes each home check its copy's member. */
void copy_keeper_begin_survey(struct copy_keeper *keeper);
/* Add one of the store's packs to it. Only an orphan matters, or any stray's while leaving. */
void copy_keeper_survey_pack(struct copy_keeper *keeper, const struct pack_info *pack);
/* Return whether one is under way. */
bool copy_keeper_is_surveying(const struct copy_keeper *keeper);
/* Do what is due. Call it on every tick at which the store is loaded. */
void copy_keeper_tick(struct copy_keeper *keeper);

/* Note that the entry with this ID was used. shared_server is the name of its "shared" server, or
 * NULL; no survey finds such homes. */
void copy_keeper_touch(struct copy_keeper *keeper, const char *entry, const char *shared_server);

/* See copy_link_ops. */
void copy_keeper_on_sent(struct copy_keeper *keeper, void *owner, enum copy_verdict verdict);
void copy_keeper_on_leaving(struct copy_keeper *keeper, uint32_t member);
bool copy_keeper_may_release(const struct copy_keeper *keeper, const struct home_name *name,
                             struct copy_version version, uint64_t disk);

/* Return whether another member has a disk other than this node's and `disk`. With must_serve, it
 * must also be able to take a copy now. */
bool copy_keeper_has_other_disk(const struct copy_keeper *keeper, uint64_t disk, bool must_serve);
/* Return whether a member that stays has this node's disk too. */
bool copy_keeper_shares_disk(const struct copy_keeper *keeper);
/* See copies_prepare_backup(). It knows only the homes that a survey has found. */
struct copy_backlog copy_keeper_prepare_backup(struct copy_keeper *keeper, int64_t began_us);
/* Count the homes, in time linear in their number. */
struct copy_counts copy_keeper_count(const struct copy_keeper *keeper);

/* Start or stop handing the homes over. */
void copy_keeper_set_leaving(struct copy_keeper *keeper, bool is_leaving);
/* Return the value last passed to that. */
bool copy_keeper_is_leaving(const struct copy_keeper *keeper);
/* Return whether the node is leaving, or any handover has yet to end. */
bool copy_keeper_has_handovers(const struct copy_keeper *keeper);
/* See copies_find_access(). */
enum copy_access copy_keeper_find_access(const struct copy_keeper *keeper,
                                         const struct home_name *name);
/* Return why the original of row, which is on this disk, cannot be handed over, as a static phrase,
 * or else NULL. With is_patient, it may be that the disk's report has yet to find it. */
const char *copy_keeper_find_obstacle(const struct copy_keeper *keeper, const struct home_row *row,
                                      bool is_patient);
/* Return whether a pack that was made elsewhere needs this node to make another copy of it. */
bool copy_keeper_is_in_charge(const struct copy_keeper *keeper, const struct pack_info *pack);
/* Return whether a member that stays has all files of the stray with this entry ID, or of the pack
 * with this source. If not, *ret_obstacle is as from copy_keeper_find_obstacle(). */
bool copy_keeper_has_sent_stray(const struct copy_keeper *keeper, const char *entry_or_source,
                                const char **ret_obstacle);
/* Return whether the original of row was made from this entry, and has all of its files. */
bool copy_keeper_is_predecessor(const struct copy_keeper *keeper, const struct home_entry *entry,
                                const struct home_row *row);

#endif
