/* Runs a node's copy_keeper.h on its gateway, and answers commands. HTTP thread only. */
#ifndef GATEWAY_PLACEMENT_COPY_SERVICE_H
#define GATEWAY_PLACEMENT_COPY_SERVICE_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"

struct gateway;
struct home_row;
struct provider;

enum { COPY_HANDOVER_LEASE_US = 30000000 };

/* Create gw->copies, after placement_open() and upstream_set_start(). It stays NULL on a node that
 * cannot have homes. */
void copies_open(struct gateway *gw);
/* Do what is due, and report changed counts to the node's loop. Call it on every gateway tick. */
void copies_tick(struct gateway *gw);
/* Handle a COPY_MESSAGE or a HOME_ANSWER from the process `from`. A malformed message is ignored.
 */
void copies_on_message(struct gateway *gw, uint64_t from, struct bytes_view message);
/* See upstream_set_ops.on_home_used. */
void copies_on_home_used(struct gateway *gw, const char *entry, const char *shared_server);
/* Free gw->copies, after the event loop has stopped. It may be NULL. */
void copies_free(struct gateway *gw);

/* Start handing this node's homes over, or keep doing so, and return the progress as a new object:
 *
 *   state      "waiting", "done" or "impossible"; the last only once nothing else is awaited
 *   instances  those that still run in a home
 *   homes      homes that have yet to reach another member
 *   copies     copies held here that have yet to be made elsewhere
 *   obstacles  up to ten of {"server", "user", "cause"}; user is "" for a "cluster" server, and
 *              cause is a phrase such as "no other member can take it"
 *   blocked    the number of homes with an obstacle
 *
 * Meanwhile, the node runs only the instances whose homes have yet to move. The handover ends, and
 * the node takes instances again, unless this is repeated within COPY_HANDOVER_LEASE_US. So keep
 * calling it until the member has been removed. */
json_t *copies_hand_over(struct gateway *gw);
/* Start or continue to find out whether a member of an earlier release has files (home_census.h),
 * and return the progress likewise. */
json_t *copies_poll_census(struct gateway *gw, const char *member,
                           json_t *(*list_principals)(struct gateway *gw));
/* Renew the lease of a handover, if there is one. */
void copies_prolong_handover(struct gateway *gw);
/* End a handover at once. Homes that have moved stay where they are. */
void copies_cancel_handover(struct gateway *gw);
/* Return whether this node is handing its homes over. */
bool copies_is_leaving(const struct gateway *gw);

/* How a handover restricts the use of a home. */
enum copy_access {
	COPY_ACCESS_OPEN,
	COPY_ACCESS_HELD,      /* new calls must wait */
	COPY_ACCESS_CLOSED,    /* likewise, and no process may run in it */
	COPY_ACCESS_ELSEWHERE, /* no process may run in it, and its instances must move */
};

/* Return that for the principal's home of a provider on this node, which need not exist. The
 * arguments are those of upstream_home_name(). */
enum copy_access copies_find_access(const struct gateway *gw, const struct provider *provider,
                                    const char *principal);

/* Return the Unix time at which this node's copy of a home was packed, or 0 if it has none. */
int64_t copies_find_time(const struct gateway *gw, const struct home_row *row);

/* The homes on this node with changes that a backup would lack. */
struct copy_backlog {
	uint64_t homes;
	bool is_shrinking; /* it is worth asking again */
};

/* Pack the homes that have changes from before a backup, which began age_us ago, as soon as they
 * have no call. Returns those that remain. */
struct copy_backlog copies_prepare_backup(struct gateway *gw, int64_t age_us);

/* The homes on this node. It is the payload of TO_NODE_COPY_COUNTS. */
struct copy_counts {
	uint64_t homes; /* with files; without those of "shared" servers */
	/* Of those, the ones whose copy is missing or older than promised. If no member has another
	 * disk, only those that are too large count. */
	uint64_t uncopied;
	uint64_t too_large; /* of the homes, those that exceed the bounds of a pack */
};

/* Return the current counts. */
struct copy_counts copies_count(const struct gateway *gw);

#endif
