/* Version compatibility checkers. A node running an older release may encounter an unsupported
 * state version in a log entry, in the leader's snapshot or on its own disk. It must apply none of
 * that state, report both the version found and the highest version it supports, and stop without
 * modifying its disk. */
#include <stdio.h>
#include <string.h>

#include "replica/core.h"
#include "sim/checkers/internal.h"
#include "sim/environment/member.h"
#include "store/store.h"

enum { SAYS_SO_US = 5000000 }; /* the leader offers its snapshot again every second */

/* Return true if the error message names both the version found and the highest supported
 * version. */
static bool names_both(const char *text, uint32_t version, uint32_t takes)
{
	char has[32];
	char up_to[32];

	(void)snprintf(has, sizeof has, "version %u,", version);
	(void)snprintf(up_to, sizeof up_to, "up to %u", takes);
	return strstr(text, has) != NULL && strstr(text, up_to) != NULL;
}

/* Check that a follower promptly reports a leader whose state version it does not support. */
static void check_silent(struct node *node)
{
	struct world *w = node->world;
	struct watched *watch = &w->checks->watches[node->at];
	const struct node *leader = member_leader(w);

	if (leader == NULL || leader == node || core_view(node->core)->leader_id == 0 ||
	    store_version(core_store(leader->core)) <= node->takes)
		watch->newer_us = 0;
	else if (watch->newer_us == 0)
		watch->newer_us = w->now_us;
	else if (w->now_us - watch->newer_us > SAYS_SO_US)
		world_fail(
		    w, CHECK_RELEASE,
		    "%s takes up to version %u, follows %s with a newer state, and says nothing",
		    node->name, node->takes, leader->name);
}

void release_turn(struct node *node)
{
	const struct store *store = core_store(node->core);
	struct watched *watch = &node->world->checks->watches[node->at];

	if (store_version(store) != watch->version)
		world_tell(node->world, node, "version", "%u of the state, it takes up to %u",
		           store_version(store), node->takes);
	watch->version = store_version(store);
	check_silent(node);
	if (store_version(store) > node->takes)
		world_fail(node->world, CHECK_RELEASE,
		           "%s holds a state of version %u, its release takes up to %u", node->name,
		           store_version(store), node->takes);
	else if (store_beyond(store) != 0)
		world_fail(node->world, CHECK_RELEASE,
		           "%s met a state of version %u, takes up to %u and goes on", node->name,
		           store_beyond(store), node->takes);
}

/* Return true if the leader has compacted the entries that the node needs, so that the node can
 * only have found the newer version in a snapshot. */
static bool met_in_snapshotter(const struct node *node)
{
	const struct node *leader = member_leader(node->world);
	const struct disk_image *own = &node->disk.image;

	return leader != NULL && own->start + own->n < leader->disk.image.start;
}

void release_refused(struct node *node, const struct core_event *ev)
{
	struct world *w = node->world;
	const uint32_t met = store_beyond(core_store(node->core));

	if (ev->type == CORE_FATAL && met != 0)
		world_fail(w, CHECK_RELEASE, "%s met a newer state and stops as broken: %s",
		           node->name, ev->text);
	if (ev->type != CORE_REFUSED)
		return;
	if (met <= node->takes || !names_both(ev->text, met, node->takes))
		world_fail(w, CHECK_RELEASE, "%s takes up to version %u, met %u and says: %s",
		           node->name, node->takes, met, ev->text);
	if (met_in_snapshotter(node))
		w->stats.refused_snapshots++;
	else
		w->stats.refused_entries++;
}

bool check_refused_start(struct node *node)
{
	const uint32_t met = store_beyond(core_store(node->core));

	if (met == 0)
		return false;
	if (met <= node->takes)
		world_fail(node->world, CHECK_RELEASE,
		           "%s takes up to version %u and does not start from a state of %u",
		           node->name, node->takes, met);
	if (node->older && node->disk.image.has_snapshot &&
	    node->disk.image.snapshot.index > node->older_snapshot)
		world_fail(node->world, CHECK_RELEASE,
		           "%s took a state of version %u onto its disk, and takes up to %u",
		           node->name, met, node->takes);
	node->world->stats.refused_starts++;
	return true;
}
