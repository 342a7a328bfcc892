/* Follows the files of one placement's user, or of a "cluster" server, so that its instance runs
 * where they are and the model is told when they are not. HTTP thread only.
 *
 * The home's row (home_table.h) says where that is, and a home without a row has no files. That
 * holds only while home_table_is_whole(). Until then, the disks are searched (home_search.h) for a
 * home whose row is missing or provisional.
 *
 * Most servers never write a file, so a home gets its row only with its first one. Until then, a
 * worker *scans* the home after each call that may have written, and the response waits for that
 * and for the row (home_hold.h). Further scans, ever less often, find what a server writes later.
 *
 * While the original's node is down, draining or full, the instance runs on the row's stand-in or
 * anywhere else. placement.c moves it back once it is idle. */
#ifndef GATEWAY_PLACEMENT_HOME_TRACKER_H
#define GATEWAY_PLACEMENT_HOME_TRACKER_H

#include <stdint.h>

#include "gateway/placement/home_hold.h"
#include "gateway/placement/home_report.h"
#include "gateway/placement/home_search.h"

struct affinity_key;
struct home_tracker;
struct home_trackers;
struct uv_loop_s;

/* Callbacks for the owner of a tracker. Each receives the arg of home_tracker_new(). */
struct home_tracker_ops {
	/* The update for which home_tracker_update() returned true has its result. */
	void (*on_updated)(void *arg);
	/* The instance is attached, but home_tracker_is_due() or has to wait. Returns whether the
	 * owner has acted on that. It must not free the tracker. */
	bool (*on_due)(void *arg);
};

/* Create the state that a node's trackers share. The arguments are borrowed. */
struct home_trackers *home_trackers_new(struct gateway *gw, struct uv_loop_s *loop,
                                        struct placement_policy *policy, struct home_report *report,
                                        const struct home_tracker_ops *ops);
/* Stop using the disk, while the gateway closes. */
void home_trackers_close(struct home_trackers *trackers);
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
/* Like placement_on_write() and placement_hold_response(), for that instance. */
void home_tracker_on_write(struct home_tracker *tracker);
CHECKED bool home_tracker_hold_response(struct home_tracker *tracker, struct home_hold *hold);
/* Note that a call has left that instance, which may have written files. Returns true if that makes
 * the tracker due. */
bool home_tracker_on_call(struct home_tracker *tracker, const struct affinity_key *key);
/* Note that the instance is no longer attached. Accepts NULL. */
void home_tracker_on_detach(struct home_tracker *tracker);

#endif
