/* Follows the files of one placement's user, or of a "cluster" server, so that its instance runs
 * where they are and the model is told when they are not. HTTP thread only.
 *
 * The home's row (home_table.h) says where that is. The disks are searched (home_search.h) only if
 * it cannot: the cluster does not use the table yet, the home has no row, or its row is
 * provisional. A home has no row while the table is full, and in the moment between its first file
 * and the commit.
 *
 * While the original's node is down, draining or full, the instance runs on the row's stand-in or
 * anywhere else. placement.c moves it back once it is idle. */
#ifndef GATEWAY_PLACEMENT_HOME_TRACKER_H
#define GATEWAY_PLACEMENT_HOME_TRACKER_H

#include <stdint.h>

#include "gateway/placement/home_report.h"
#include "gateway/placement/home_search.h"

struct affinity_key;
struct home_tracker;
struct home_trackers;

/* Callbacks for the owner of a tracker. Each receives the arg of home_tracker_new(). */
struct home_tracker_ops {
	/* The update for which home_tracker_update() returned true has its result. */
	void (*on_updated)(void *arg);
	/* The instance is attached, but home_tracker_is_due() or has to wait. Returns whether the
	 * owner has acted on that. It must not free the tracker. */
	bool (*on_due)(void *arg);
};

/* Create the state that a node's trackers share. The arguments are borrowed. */
struct home_trackers *home_trackers_new(struct gateway *gw, struct placement_policy *policy,
                                        struct home_report *report,
                                        const struct home_tracker_ops *ops);
/* Free it, after all of its trackers. */
void home_trackers_free(struct home_trackers *trackers);
/* Look for new files and report what is due. Call it on every tick. */
void home_trackers_tick(struct home_trackers *trackers);
/* Return the finder of their searches, borrowed. */
struct home_finder *home_trackers_finder(const struct home_trackers *trackers);

/* Create the tracker for one placement of an upstream with homes. principal is "" for a "cluster"
 * server. It is due at first. */
struct home_tracker *home_tracker_new(struct home_trackers *trackers, struct provider *provider,
                                      const char *principal, void *arg);
/* Cancel and free a tracker. Accepts NULL. */
void home_tracker_free(struct home_tracker *tracker);

/* Look at this node's disk, and search the others if necessary. Returns true if on_updated will
 * follow, and false if the result is ready. */
CHECKED bool home_tracker_update(struct home_tracker *tracker);
/* Return whether it needs an update, or home_tracker_has_better_node(). */
bool home_tracker_is_due(const struct home_tracker *tracker);

/* Return the process that should run the instance, or 0 if its files make no difference or their
 * nodes cannot take it. The process `avoid`, unless it is 0, is disregarded for a while. */
uint64_t home_tracker_choose(struct home_tracker *tracker, uint64_t avoid);
/* Return whether a node with better files than this one has can take the instance. */
bool home_tracker_has_better_node(const struct home_tracker *tracker);

/* Start whatever must happen before a call can run on this node, and return what it waits for. */
enum home_wait home_tracker_prepare(struct home_tracker *tracker);
/* Tell the instance for key, which is attached to this node, about its files. Call it on attaching
 * it, and before each call. */
void home_tracker_inform(struct home_tracker *tracker, const struct affinity_key *key);
/* Look for the first files of the home, because that instance has answered a call. */
void home_tracker_on_result(struct home_tracker *tracker);
/* Return whether results must wait until the table knows of those files. Other nodes would
 * otherwise present an empty home without a note, after the write has been acknowledged. */
bool home_tracker_holds_results(struct home_tracker *tracker);
/* Note that a call has left that instance, which may have written files. Returns true if that makes
 * the tracker due. */
bool home_tracker_on_call(struct home_tracker *tracker, const struct affinity_key *key);
/* Note that the instance is no longer attached. Accepts NULL. */
void home_tracker_on_detach(struct home_tracker *tracker);

#endif
