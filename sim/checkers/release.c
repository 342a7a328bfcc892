/* Version compatibility checkers. A node running an older release may encounter an unsupported
 * state version in a log entry, in the leader's snapshot or on its own disk. It must apply none of
 * that state, report both the version found and the highest version it supports, and stop without
 * modifying its disk. */
#include <stdio.h>
#include <string.h>

#include "replication/replica/core.h"
#include "replication/store/store.h"
#include "sim/checkers/internal.h"
#include "sim/environment/member.h"

enum { REPORT_DEADLINE_US = 5000000 }; /* the leader offers its snapshot again every second */

/* Return true if the error message names both the version found and the highest supported
 * version. */
static bool mentions_both_versions(const char *text, uint32_t version, uint32_t max_version)
{
	char found[32];
	char up_to[32];

	(void)snprintf(found, sizeof found, "version %u,", version);
	(void)snprintf(up_to, sizeof up_to, "up to %u", max_version);
	return strstr(text, found) != NULL && strstr(text, up_to) != NULL;
}

/* Check that a follower promptly reports a leader whose state version it does not support. */
static void check_mismatch_reported(struct node *node)
{
	struct world *w = node->world;
	struct node_watch *watch = &w->checks->watches[node->index];
	const struct node *leader = member_leader(w);

	if (leader == NULL || leader == node || core_raft_view(node->core)->leader_id == 0 ||
	    store_version(core_store(leader->core)) <= node->max_state_version)
		watch->newer_us = 0;
	else if (watch->newer_us == 0)
		watch->newer_us = w->now_us;
	else if (w->now_us - watch->newer_us > REPORT_DEADLINE_US)
		world_fail(w, CHECK_RELEASE,
		           "%s supports state versions up to %u but follows %s, which has a newer "
		           "one, without reporting it",
		           node->name, node->max_state_version, leader->name);
}

void release_check_node(struct node *node)
{
	const struct store *store = core_store(node->core);
	struct node_watch *watch = &node->world->checks->watches[node->index];

	if (store_version(store) != watch->version)
		world_trace(node->world, node, "version", "state version %u, highest supported %u",
		            store_version(store), node->max_state_version);
	watch->version = store_version(store);
	check_mismatch_reported(node);
	if (store_version(store) > node->max_state_version)
		world_fail(node->world, CHECK_RELEASE,
		           "%s holds state version %u, but its release only supports up to %u",
		           node->name, store_version(store), node->max_state_version);
	else if (store_unsupported_version(store) != 0)
		world_fail(node->world, CHECK_RELEASE,
		           "%s found state version %u and only supports up to %u, but kept running",
		           node->name, store_unsupported_version(store), node->max_state_version);
}

/* Return true if the leader has compacted the entries that the node needs, so that the node can
 * only have found the newer version in a snapshot. */
static bool found_in_snapshot(const struct node *node)
{
	const struct node *leader = member_leader(node->world);
	const struct disk_image *own = &node->disk.image;

	return leader != NULL && own->start + own->n < leader->disk.image.start;
}

void release_check_rejection(struct node *node, const struct core_event *ev)
{
	struct world *w = node->world;
	const uint32_t found = store_unsupported_version(core_store(node->core));

	if (ev->type == CORE_EV_FATAL && found != 0)
		world_fail(w, CHECK_RELEASE,
		           "%s reported a newer state version as a fatal error: %s", node->name,
		           ev->text);
	if (ev->type != CORE_EV_INCOMPATIBLE)
		return;
	if (found <= node->max_state_version ||
	    !mentions_both_versions(ev->text, found, node->max_state_version))
		world_fail(w, CHECK_RELEASE,
		           "%s supports state versions up to %u and found %u, but reported: %s",
		           node->name, node->max_state_version, found, ev->text);
	if (found_in_snapshot(node))
		w->stats.rejected_snapshots++;
	else
		w->stats.rejected_entries++;
}

bool check_start_failure(struct node *node)
{
	const uint32_t found = store_unsupported_version(core_store(node->core));

	if (found == 0)
		return false;
	if (found <= node->max_state_version)
		world_fail(
		    node->world, CHECK_RELEASE,
		    "%s supports state versions up to %u but failed to start with version %u",
		    node->name, node->max_state_version, found);
	if (node->downgraded && node->disk.image.has_snapshot &&
	    node->disk.image.snapshot.index > node->downgrade_snapshot)
		world_fail(node->world, CHECK_RELEASE,
		           "%s wrote state version %u to disk but only supports up to %u",
		           node->name, found, node->max_state_version);
	node->world->stats.rejected_starts++;
	return true;
}
