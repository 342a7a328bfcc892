/* Initial state of a simulated machine: its settings, its clock and an empty disk. */
#include <string.h>

#include "sim/environment/growth.h"
#include "sim/environment/process.h"

/* Configure a node that is not an initial member. One in three joins automatically, as a voter or a
 * standby; the others wait for an operator command. */
static void configure_extra_node(struct node *node)
{
	static const enum join_mode join_modes[] = {JOIN_NONE, JOIN_NONE,    JOIN_NONE,
	                                            JOIN_NONE, JOIN_STANDBY, JOIN_VOTER};
	struct cluster_config *c = &node->config.cluster;

	memcpy(c->expected[c->n_expected++], node->name, NODE_NAME_MAX);
	c->join = join_modes[prng_next(&node->random) % 6];
}

static void configure_timeouts(struct node *node, unsigned short_election_ms)
{
	struct core_config *config = &node->config;

	if (plan_has_default_timeouts(&node->world->plan)) {
		config->election_ms = SIM_DEFAULT_ELECTION_MS;
		config->heartbeat_ms = SIM_DEFAULT_HEARTBEAT_MS;
		node->peer_idle_timeout_ms = SIM_DEFAULT_PEER_IDLE_TIMEOUT_MS;
	} else {
		config->election_ms = short_election_ms;
		config->heartbeat_ms = short_election_ms / 10;
		node->peer_idle_timeout_ms = SIM_SHORT_PEER_IDLE_TIMEOUT_MS;
	}
	config->election_max_ms = 2000;
	config->cluster.heartbeat_interval_us = (int64_t)config->heartbeat_ms * 1000;
	config->cluster.detection_us = (int64_t)config->election_ms * 1000;
}

static void configure_node(struct world *w, struct node *node, struct prng *p)
{
	static const unsigned elections[] = {250, 250, 250, 150, 400};
	struct cluster_config *c = &node->config.cluster;
	const unsigned election = elections[prng_next(p) % 5];

	configure_timeouts(node, election);
	node->config.snapshot_threshold = (unsigned)prng_range(p, 12, 200);
	node->config.snapshot_trailing = (unsigned)prng_range(p, 1, 32);
	(void)prng_next(p); /* so that the seeds in test/sim/kept select the same settings */
	node->config.request_timeout_us = 5000000;
	if (election != 250 || w->plan.rtt_ms > 0) { /* in about two out of five runs */
		node->config.consistency_interval_us = 2000000;
		node->config.scrub_period_us = 20000000;
	}
	c->n_expected = w->plan.nodes;
	c->quorum_size = w->plan.nodes;
	c->shutdown_delay_us = prng_range(p, 1000000, 10000000);
	c->force_shutdown = prng_next(p) % 3 == 0;
	c->start_period_us = 10000000;
	c->lease_guard_us = 10000;
	c->promise_max_us = 2000000;
	c->standby_after_us = prng_next(p) % 4 == 0 ? 0 : prng_range(p, 1000000, 5000000);
	if (prng_next(p) % 3 == 0) /* split snapshot chunks into many blocks */
		node->config.block_bytes = (uint32_t)prng_range(p, 1000, 8000);
	/* A distant member needs room in the log to catch up. On a LAN there is none, so that
	 * snapshots are also replaced while they are being fetched. */
	if (w->plan.rtt_ms > 0)
		node->config.log_budget = (struct log_budget){16 << 20, UINT64_MAX};
	for (unsigned i = 0; i < w->plan.nodes; i++)
		(void)snprintf(c->expected[i], NODE_NAME_MAX, "erlmcp@n%u", i + 1);
	if (node->index >= w->plan.nodes) /* an extra node appears only in its own seed list */
		configure_extra_node(node);
	sim_growth_configure(node);
}

void process_init(struct world *w, unsigned index)
{
	struct node *node = &w->nodes[index];
	/* All nodes draw from identical random streams, so they get the same configuration. */
	struct prng shared = world_derive_prng(w->plan.seed, 3);
	int64_t latency_us;

	node->world = w;
	node->index = index;
	node->random = world_derive_prng(w->plan.seed, 16 + index);
	(void)snprintf(node->name, sizeof node->name, "erlmcp@n%u", index + 1);
	node->clock.value_us = prng_range(&node->random, 1, INT64_C(1000000000));
	node->clock.cached_at_us = -1;
	node->clock.wall_offset_ms =
	    INT64_C(1700000000000) + prng_range(&node->random, -5000, 5000);
	node->clock.drift_ppm = prng_range(&node->random, -200, 200);
	configure_node(w, node, &shared);
	memcpy(node->config.cluster.self, node->name, NODE_NAME_MAX);
	queue_init(&node->inbox);
	disk_init(&node->disk);
	disk_init(&node->saved_disk);
	latency_us = prng_range(&node->random, 100, 2000);
	node->disk.latency_min_us = latency_us / 2;
	node->disk.latency_max_us = 2 * latency_us;
	for (unsigned i = 0; i < SIM_DISK_BACKUPS; i++)
		disk_init(&node->backups[i]);
	world_set_wakeup(node, INT64_MAX);
}

void process_seed_with_all_nodes(struct node *node)
{
	struct cluster_config *c = &node->config.cluster;
	const struct world *w = node->world;

	for (unsigned i = 0; i < w->n; i++)
		memcpy(c->expected[i], w->nodes[i].name, NODE_NAME_MAX);
	c->n_expected = w->n;
}
