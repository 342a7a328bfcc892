#include "sim/workloads/foreign_node.h"

#include <stdio.h>
#include <string.h>

#include "sim/environment/process.h"

enum {
	AFTER_MIN_US = 500000,  /* long enough for peers to detect the old node's failure */
	AFTER_MAX_US = 2000000,
};

void stranger_come(struct node *node, const struct node *other)
{
	struct cluster_config *c = &node->config.cluster;

	if (node->state != PROCESS_UP || node->stranger || node->aside || node->older ||
	    disk_rotten(&node->disk)) {
		world_tell(node->world, node, "fault", "not now: something else is wrong with it");
		return;
	}
	process_die(node, true, false);
	disk_copy(&node->disk, &node->home_disk);
	disk_wipe(&node->disk);
	node->home_config = *c;
	node->stranger = true;
	memcpy(c->expected[0], node->name, NODE_NAME_MAX);
	(void)snprintf(c->expected[1], NODE_NAME_MAX, "%s",
	               other != NULL && other->stranger ? other->name : "erlmcp@x1");
	(void)snprintf(c->expected[2], NODE_NAME_MAX, "erlmcp@x2");
	c->n_expected = 3;
	c->join = prng_next(&node->random) & 1 ? JOIN_VOTER : JOIN_NO;
	process_start_in(node, prng_range(&node->random, AFTER_MIN_US, AFTER_MAX_US));
}

void stranger_go(struct node *node)
{
	if (!node->stranger)
		return;
	process_die(node, true, false);
	disk_copy(&node->home_disk, &node->disk);
	node->config.cluster = node->home_config;
	node->stranger = false;
	process_start_in(node, 0);
}

const struct disk *stranger_home(const struct node *node)
{
	return node->stranger ? &node->home_disk : &node->disk;
}

void stranger_turn(const struct node *node)
{
	struct world *w = node->world;
	const struct raft_view *view = core_view(node->core);

	if (node->stranger && node->disk.image.has_identity &&
	    node->disk.image.identity.state != IDENTITY_EMPTY)
		world_fail(w, CHECK_STRANGER, "%s is meant for another cluster, and is in this one",
		           node->name);
	for (unsigned i = 0; i < w->n; i++) {
		const struct node *other = &w->nodes[i];

		if (!other->stranger || !other->disk.image.has_identity)
			continue;
		for (size_t k = 0; k < view->n_members; k++) {
			if (view->members[k].id == other->disk.image.identity.raft_id)
				world_fail(
				    w, CHECK_STRANGER,
				    "%s has %s as a member, which is meant for another cluster",
				    node->name, other->name);
		}
	}
}
