#include "sim/workloads/foreign_node.h"

#include <stdio.h>
#include <string.h>

#include "sim/environment/process.h"

/* The delay is long enough for the peers to detect the old node's failure. */
static int64_t choose_start_delay_us(struct node *node)
{
	const int64_t min_us = plan_has_default_timeouts(&node->world->plan) ? 1250000 : 500000;

	return prng_range(&node->random, min_us, 2000000);
}

void foreign_node_start(struct node *node, const struct node *other)
{
	struct cluster_config *c = &node->config.cluster;

	if (node->state != PROCESS_UP || node->is_foreign || node->discard_data_dir ||
	    node->downgraded || disk_is_corrupt(&node->disk)) {
		world_trace(node->world, node, "fault",
		            "skipped: another fault is active on this node");
		return;
	}
	process_kill(node, true, false);
	disk_copy(&node->disk, &node->saved_disk);
	disk_wipe(&node->disk);
	node->saved_config = *c;
	node->is_foreign = true;
	memcpy(c->expected[0], node->name, NODE_NAME_MAX);
	(void)snprintf(c->expected[1], NODE_NAME_MAX, "%s",
	               other != NULL && other->is_foreign ? other->name : "erlmcp@x1");
	(void)snprintf(c->expected[2], NODE_NAME_MAX, "erlmcp@x2");
	c->n_expected = 3;
	c->join = prng_next(&node->random) & 1 ? JOIN_VOTER : JOIN_NONE;
	process_start_in(node, choose_start_delay_us(node));
}

void foreign_node_stop(struct node *node)
{
	if (!node->is_foreign)
		return;
	process_kill(node, true, false);
	disk_copy(&node->saved_disk, &node->disk);
	node->config.cluster = node->saved_config;
	node->is_foreign = false;
	process_start_in(node, 0);
}

const struct disk *foreign_node_original_disk(const struct node *node)
{
	return node->is_foreign ? &node->saved_disk : &node->disk;
}

void foreign_node_check(const struct node *node)
{
	struct world *w = node->world;
	const struct raft_view *view = core_raft_view(node->core);

	if (node->is_foreign && node->disk.image.has_identity &&
	    node->disk.image.identity.state != IDENTITY_EMPTY)
		world_fail(w, CHECK_FOREIGN_NODE,
		           "%s joined this cluster but is configured for another one", node->name);
	for (unsigned i = 0; i < w->n; i++) {
		const struct node *other = &w->nodes[i];

		if (!other->is_foreign || !other->disk.image.has_identity)
			continue;
		for (size_t k = 0; k < view->n_members; k++) {
			if (view->members[k].id == other->disk.image.identity.raft_id)
				world_fail(
				    w, CHECK_FOREIGN_NODE,
				    "%s has member %s, which is configured for another cluster",
				    node->name, other->name);
		}
	}
}
