#include "sim/environment/process.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "replication/replica/ipc.h"
#include "sim/checkers/check.h"
#include "sim/environment/endpoint.h"
#include "sim/environment/http.h"
#include "sim/environment/loop.h"
#include "sim/environment/network.h"
#include "sim/environment/system.h"
#include "sim/workloads/client.h"
#include "sim/workloads/connection_flood.h"
#include "sim/workloads/mcp_client.h"
#include "sim/workloads/reader.h"

enum {
	RESTART_MIN_US = 50000,        /* minimum delay before the supervisor restarts a process */
	RESTART_MAX_US = 3000000,      /* maximum restart delay */
	TRANSFER_TIMEOUT_US = 1000000, /* wait for leadership transfer at shutdown */
	DRAIN_TIMEOUT_US = 8000000,    /* longer than a simulated client stays offline */
	ROLLING_PAUSE_US = 1000000,    /* minReadySeconds of a rolling restart */
};

int64_t process_now(const struct node *node)
{
	return node->world->now_us + node->ahead_us;
}

bool process_is_stalled(const struct node *node)
{
	return node->stalled_until_us - node->world->now_us >
	       (node->stalled_by_flood ? FLOOD_ITERATION_US : 0);
}

bool process_fault_point(struct node *node)
{
	if (node->dead)
		return false;
	if (node->crash_in > 0 && --node->crash_in == 0) {
		node->dead = true;
		return false;
	}
	if (node->stall_in > 0 && --node->stall_in == 0)
		node->ahead_us += node->stall_us;
	return true;
}

/* --- Startup --------------------------------------------------------------------------------- */

/* Load or create the node's identity. As in node/main.c, the boot counter is incremented and
 * persisted before anything else happens. */
static enum status load_identity(struct node *node, struct identity *id)
{
	const struct disk_image *m = &node->disk.image;
	enum status st;

	if (m->identity_corrupt)
		return ST_CORRUPT;
	if (m->has_identity) {
		*id = m->identity;
	} else {
		memset(id, 0, sizeof *id);
		id->raft_id = prng_next(&node->random) | 1;
		id->promise_max_ms = node->config.election_max_ms;
	}
	id->boot++;
	st = disk_write_identity(&node->disk, id);
	if (st != ST_OK)
		return st;
	node->promises_lost = id->state != IDENTITY_EMPTY;
	check_identity(node, id);
	return ST_OK;
}

/* Discard the node's data directory, so that it restarts as a new, empty incarnation. */
static void wipe_data_dir(struct node *node)
{
	disk_wipe(&node->disk);
	check_on_disk_wiped(node, !node->removed);
	node->removed = false;
	node->has_lost_entries = false;
}

/* A corrupt disk makes every start fail until an operator intervenes. Simulate that intervention by
 * scheduling a restart with an empty data directory. */
static void handle_corrupt_disk(struct node *node, const char *reason)
{
	world_trace(node->world, node, "fatal", "cannot start: %s", reason);
	node->discard_data_dir = true;
	process_start_in(node, prng_range(&node->world->random, RESTART_MIN_US, RESTART_MAX_US));
}

static void fail_start(struct node *node, enum status st, const char *reason)
{
	char text[SIM_FAILURE_MAX];

	(void)snprintf(text, sizeof text, "%s", reason);
	process_kill(node, true, false);
	if (st == ST_CORRUPT) {
		handle_corrupt_disk(node, text);
		return;
	}
	world_trace(node->world, node, "fatal", "cannot start: %s", text);
	process_start_in(node, RESTART_MAX_US);
}

static void reset_process(struct node *node)
{
	node->state = PROCESS_UP;
	node->dead = false;
	node->fatal = false;
	node->reset = false;
	node->closed = false;
	node->transferring = false;
	memset(&node->drain, 0, sizeof node->drain);
	node->countdown = false;
	node->ahead_us = 0;
	node->stalled_until_us = 0;
	node->stalled_by_flood = false;
	node->crash_in = 0;
	node->stall_in = 0;
	world_set_wakeup(node, INT64_MAX);
	node->start_us = node->world->now_us;
	node->start_local_us = clock_read(node, node->world->now_us);
	node->epoch = 0;
	node->untrusted_clock = node->clock.drift_ppm > 5000 || node->clock.drift_ppm < -5000;
}

/* Return the bitmask of the peers to which the node maintains links from startup. */
static unsigned seed_peer_mask(const struct node *node)
{
	const struct world *w = node->world;
	bool all = node->config.cluster.n_expected == w->n;
	unsigned mask = (1U << (all ? w->n : w->plan.nodes)) - 1;

	if (node->is_foreign || node->config.cluster.n_expected == 1)
		return 0;
	return mask & ~(1U << node->index);
}

/* Return true if the node's seeds name other nodes, and all of them were removed from the cluster.
 * Without its data, the node is then not admitted until an operator updates its seeds. */
static bool has_outdated_seeds(const struct node *node)
{
	const unsigned mask = seed_peer_mask(node);

	for (unsigned i = 0; i < node->world->n; i++) {
		if ((mask >> i & 1) != 0 && !node->world->nodes[i].removed)
			return false;
	}
	return mask != 0;
}

/* Return true if the node is limited to the oldest state version until its next restart, because it
 * runs an older release or an operator has pinned the version. */
static bool is_version_pinned(const struct node *node)
{
	return node->downgraded ||
	       (node->world->plan.old_release_node == node->index + 1 && node->generation < 2);
}

static void on_ipc_reply(void *arg, struct ipc_reply *reply)
{
	readers_on_reply(arg, reply);
}

/* Create the node's client-facing interfaces: the store client, IPC and, if the plan enables MCP,
 * the gateway. */
static void open_client_interfaces(struct node *node)
{
	const struct ipc_ops ops = {.arg = node, .reply = on_ipc_reply};
	enum status st = state_new(node->core, node->generation, &node->clients);

	assert(st == ST_OK);
	tables_init(&node->tables, node->clients);
	st = ipc_server_new(node->clients, &ops, &node->ipc);
	assert(st == ST_OK);
	(void)st;
	if (node->world->plan.mcp && !node->is_foreign)
		endpoint_open(node);
}

void process_start(struct node *node)
{
	const struct core_ops ops = system_core_ops(node);
	const struct disk_ops disk_ops = system_disk_ops(node);
	const struct consensus_disks disks = {&node->disk.log.io, &node->disk.chunks.disk};
	struct world *w = node->world;
	struct identity id;
	struct parse_error fault;
	const char *reason = "";
	enum status st;

	if (node->state != PROCESS_DOWN)
		return;
	if (node->discard_data_dir)
		wipe_data_dir(node);
	if (!node->disk.image.has_identity && has_outdated_seeds(node))
		process_seed_with_all_nodes(node);
	node->generation++;
	node->discard_data_dir = false;
	node->link_mask = seed_peer_mask(node);
	st = load_identity(node, &id);
	if (st != ST_OK) {
		fail_start(node, st, status_text(st));
		return;
	}
	reset_process(node);
	disk_open(&node->disk, &disk_ops, &w->now_us, &node->random);
	world_hash_event(w, 300, node->index, id.boot);
	world_trace(w, node, "start", "boot %llu, log %llu..%llu", (unsigned long long)id.boot,
	            (unsigned long long)node->disk.image.start,
	            (unsigned long long)(node->disk.image.start + node->disk.image.n - 1));
	node->max_state_version =
	    is_version_pinned(node) ? STATE_VERSION_OLDEST : NEXT_STATE_VERSION;
	node->config.cluster.max_state_version = node->max_state_version;
	st = core_new(&node->config, &ops, &id, &disks, &fault, &node->core);
	if (st != ST_OK) {
		world_fail(w, CHECK_START, "%s: %s", node->name, fault.reason);
		node->state = PROCESS_DOWN;
		return;
	}
	open_client_interfaces(node);
	check_on_start(node);
	st = core_start(node->core, &reason);
	if (st != ST_OK && check_start_failure(node))
		st = ST_UNSUPPORTED; /* as in node/main.c: not corrupt, so keep the data */
	if (st == ST_CORRUPT && !disk_is_corrupt(&node->disk))
		world_fail(w, CHECK_START, "%s cannot load its log: %s", node->name, reason);
	if (st == ST_OK && node->disk.image.provable_loss)
		world_fail(w, CHECK_LOST_LOG, "%s started although its log lost entries",
		           node->name);
	if (st == ST_OK)
		node->disk.chunks.lost = false; /* no required chunk was lost */
	if (st == ST_OK)
		process_wake(node);
	else
		fail_start(node, st, reason);
}

/* A stalled process has already acted at the time at which its stall ends. An earlier restart would
 * turn its host's clock back. */
void process_start_in(struct node *node, int64_t delay_us)
{
	const int64_t at_us = node->world->now_us + delay_us;

	world_schedule(node->world, at_us > node->stalled_until_us ? at_us : node->stalled_until_us,
	               EVENT_START, node->index, node->generation);
}

/* --- Event loop ------------------------------------------------------------------------------ */

void process_wake_at(struct node *node, int64_t world_us)
{
	struct world *w = node->world;

	if (node->state == PROCESS_DOWN || w->wakeups[node->index].at_us <= world_us)
		return;
	if (world_us < node->stalled_until_us)
		world_us = node->stalled_until_us;
	if (world_us < w->now_us)
		world_us = w->now_us;
	if (world_us < w->wakeups[node->index].at_us)
		world_set_wakeup(node, world_us);
}

void process_wake(struct node *node)
{
	struct world *w = node->world;
	int64_t in_us = prng_range(&w->random, SIM_WAKEUP_MIN_US, SIM_WAKEUP_MAX_US);

	if (node->busy_us > 0)
		in_us += prng_range(&w->random, 0, node->busy_us);
	process_wake_at(node, w->now_us + in_us);
}

bool process_has_input(const struct node *node)
{
	return !queue_empty(&node->inbox);
}

void process_queue_input(struct node *node, enum input_type type, unsigned from, uint64_t epoch,
                         const uint8_t *bytes, size_t len)
{
	struct input *in;

	if (node->state == PROCESS_DOWN)
		return;
	in = malloc(sizeof *in + len);
	assert(in != NULL);
	in->type = type;
	in->from = from;
	in->epoch = epoch;
	in->len = len;
	if (len > 0)
		memcpy(in->bytes, bytes, len);
	queue_push(&node->inbox, &in->link);
	if (!node->paused)
		process_wake(node);
}

static void clear_inbox(struct node *node)
{
	struct queue *front;

	while ((front = queue_front(&node->inbox)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct input, link));
	}
}

static void deliver_input(struct node *node, const struct input *in)
{
	const char *peer = node->world->nodes[in->from].name;
	struct link_endpoints ends;

	switch (in->type) {
	case INPUT_UP:
		core_link_up(node->core, peer, in->epoch);
		break;
	case INPUT_DOWN:
		core_link_down(node->core, peer, in->epoch);
		break;
	case INPUT_LIVENESS:
		assert(in->len == sizeof ends);
		memcpy(&ends, in->bytes, sizeof ends);
		core_link_liveness_up(node->core, peer, in->epoch, &ends);
		break;
	case INPUT_DEAD:
		core_link_dead(node->core, peer, in->epoch);
		break;
	case INPUT_UNLINKED_MESSAGE:
		core_receive_nonmember(node->core, peer, in->bytes, in->len);
		break;
	case INPUT_MESSAGE:
		network_reset_idle_timer(node->world, node->index, in->from, in->epoch);
		check_on_receive(node, &node->world->nodes[in->from]);
		core_receive(node->core, peer, in->epoch, in->bytes, in->len);
		break;
	}
}

/* If the iteration consumed time, because of a connection flood or an injected stall, keep the node
 * stalled until the simulation clock catches up. */
static void begin_stall(struct node *node, int64_t flood_us)
{
	int64_t stall_us = node->ahead_us;

	if (stall_us == 0)
		return;
	node->ahead_us = 0;
	node->stalled_by_flood = stall_us == flood_us;
	if (stall_us > FLOOD_ITERATION_US || !node->stalled_by_flood)
		world_trace(node->world, node, "stalled", "for %lld ms in one loop iteration%s",
		            (long long)stall_us / 1000,
		            node->stalled_by_flood ? ", due to a connection flood" : "");
	node->stalled_until_us = node->world->now_us + stall_us;
	if (!node->stalled_by_flood)
		check_on_transient_fault(node);
	process_wake_at(node, node->stalled_until_us);
}

static void schedule_next_iteration(struct node *node, int64_t local_due_us)
{
	const int64_t now_us = node->world->now_us;
	const int64_t local_now_us = clock_read_cached(node, now_us);
	int64_t wait_us = local_due_us - local_now_us;

	if (wait_us < 0)
		wait_us = 0;
	/* Round up to whole milliseconds, as the production event loop does. */
	wait_us = (wait_us + 999) / 1000 * 1000;
	process_wake_at(node, wait_us == 0 ? now_us + SIM_WAKEUP_MAX_US
	                                   : clock_to_virtual(node, local_now_us + wait_us));
	if (disk_due_us(&node->disk) < INT64_MAX)
		process_wake_at(node, disk_due_us(&node->disk));
	if (process_has_input(node))
		process_wake(node);
}

/* Clean up after a crash or a fatal error, and schedule the restart. */
static void handle_exit(struct node *node)
{
	struct world *w = node->world;
	bool reset = node->reset && !node->dead;

	if (node->dead)
		world_trace(w, node, "died", "during a loop iteration");
	process_kill(node, true, node->dead);
	if (reset)
		wipe_data_dir(node);
	/* A supervisor may or may not restart a node that was removed from the cluster. */
	if (node->removed && prng_next(&w->random) & 1)
		return;
	process_start_in(node, prng_range(&w->random, RESTART_MIN_US, RESTART_MAX_US));
}

void process_handle_faults(struct node *node)
{
	if (node->state == PROCESS_DOWN)
		return;
	if (node->dead) {
		node->ahead_us = 0;
		handle_exit(node);
	} else if (node->ahead_us > 0) {
		process_wake(node); /* the next iteration accounts for the stall */
	}
}

/* Let a draining node exit once its HTTP thread has finished, it is fenced, or time is up. The end
 * of the fault phase also ends the wait, so that the cluster recovers in the usual time. */
static void advance_drain(struct node *node)
{
	struct world *w = node->world;
	const int64_t elapsed_us = w->now_us - node->drain.since_us;
	const bool expired = elapsed_us >= DRAIN_TIMEOUT_US || w->healed;
	enum status reason;

	if (node->drain.phase == DRAIN_OFF ||
	    (node->transferring && elapsed_us < TRANSFER_TIMEOUT_US))
		return;
	if (node->drain.finished || expired || node->http_loop == NULL ||
	    core_rejects_requests(node->core, &reason)) {
		if (!node->drain.finished && expired)
			w->mcp_clients->drain_expired_us = w->now_us;
		world_schedule(w, w->now_us, EVENT_CLOSE, node->index, node->generation);
	} else if (node->drain.phase == DRAIN_ACTIVE) {
		node->drain.phase = DRAIN_STOPPING;
		endpoint_drain(node, DRAIN_TIMEOUT_US - elapsed_us);
	}
}

void process_run_iteration(struct node *node)
{
	struct queue *front;
	int64_t flood_us;
	int64_t due_us = 0;

	world_set_wakeup(node, INT64_MAX);
	if (node->state == PROCESS_DOWN || node->paused)
		return;
	/* A wakeup from the iteration that stalled must wait, or the node's clock would go back. */
	if (process_is_stalled(node)) {
		process_wake_at(node, node->stalled_until_us);
		return;
	}
	flood_us = flood_accept_batch(node);
	node->ahead_us += flood_us;
	disk_run(&node->disk);
	while (!node->dead && !node->fatal && (front = queue_front(&node->inbox)) != NULL) {
		struct input *in = CONTAINER_OF(front, struct input, link);

		queue_remove(front);
		deliver_input(node, in);
		free(in);
	}
	if (!node->dead && !node->fatal)
		loop_deliver_to_replica(node);
	if (!node->dead && !node->fatal)
		due_us = core_run(node->core);
	if (node->dead || node->fatal) {
		node->ahead_us = 0;
		handle_exit(node);
		return;
	}
	check_after_iteration(node);
	endpoint_on_replica_iteration(node, due_us);
	advance_drain(node);
	if (node->ahead_us > 0)
		begin_stall(node, flood_us);
	else
		schedule_next_iteration(node, due_us);
}

/* --- Exit, pause and resume ------------------------------------------------------------------ */

static void on_closed(void *arg)
{
	struct node *node = arg;

	node->closed = true;
}

void process_kill(struct node *node, bool notify_peers, bool torn_writes)
{
	struct world *w = node->world;

	if (node->state == PROCESS_DOWN)
		return;
	world_hash_event(w, 301, node->index, node->generation);
	world_trace(w, node, "down", "%s", torn_writes ? "power loss during disk writes" : "");
	node->dead = true;
	disk_crash(&node->disk, torn_writes);
	core_close(node->core, on_closed, node);
	assert(node->closed);
	node->dead = !node->graceful_close; /* a graceful shutdown still notifies clients */
	endpoint_close(node);
	node->dead = true;
	ipc_server_free(node->ipc);
	state_free(node->clients);
	core_free(node->core);
	node->core = NULL;
	node->state = PROCESS_DOWN;
	world_set_wakeup(node, INT64_MAX);
	node->generation++;
	node->paused = false;
	node->ahead_us = 0;
	clear_inbox(node);
	flood_drop_connections(node);
	readers_on_node_down(node);
	sim_http_on_process_exit(node, notify_peers);
	network_on_process_exit(w, node->index, notify_peers);
}

static void on_transfer_done(void *arg)
{
	struct node *node = arg;

	node->transferring = false;
	if (!node->dead && node->state == PROCESS_STOPPING && node->drain.phase == DRAIN_OFF)
		world_schedule(node->world, node->world->now_us, EVENT_CLOSE, node->index,
		               node->generation);
}

void process_stop(struct node *node)
{
	struct world *w = node->world;

	if (node->state != PROCESS_UP || node->paused)
		return;
	node->state = PROCESS_STOPPING;
	world_trace(w, node, "stop", "graceful shutdown");
	world_schedule(w, w->now_us + TRANSFER_TIMEOUT_US, EVENT_CLOSE, node->index,
	               node->generation);
	if (!node->transferring) {
		node->transferring = true;
		core_transfer_leadership(node->core, on_transfer_done, node);
	}
	process_wake(node);
}

void process_drain(struct node *node, int64_t restart_us)
{
	struct world *w = node->world;

	callers_sample_availability(w);
	if (node->state != PROCESS_UP || node->paused ||
	    (plan_is_rolling_restart(&w->plan) &&
	     w->now_us - w->mcp_clients->not_serving_us < ROLLING_PAUSE_US))
		return;
	node->state = PROCESS_STOPPING;
	node->drain.phase = DRAIN_ACTIVE;
	node->drain.since_us = w->now_us;
	node->drain.restart_us = restart_us;
	world_trace(w, node, "stop", "draining");
	endpoint_drain(node, DRAIN_TIMEOUT_US);
	if (!node->transferring) {
		node->transferring = true;
		core_transfer_leadership(node->core, on_transfer_done, node);
	}
	process_wake(node);
}

void process_finish_stop(struct node *node)
{
	if (node->state != PROCESS_STOPPING)
		return;
	disk_close_segment(&node->disk);
	node->graceful_close = true;
	process_kill(node, true, false);
	node->graceful_close = false;
	if (node->world->healed)
		process_start_in(node, 0);
	else if (node->drain.phase != DRAIN_OFF)
		process_start_in(node, node->drain.restart_us);
}

void process_pause(struct node *node)
{
	if (node->state == PROCESS_DOWN || node->paused)
		return;
	node->paused = true;
	node->paused_us = node->world->now_us;
	node->timer_left_us = 0;
}

/* The event loop timer uses CLOCK_MONOTONIC, which does not advance during suspend. */
void process_suspend(struct node *node)
{
	const int64_t due_us = node->world->wakeups[node->index].at_us;

	if (node->state == PROCESS_DOWN || node->paused)
		return;
	process_pause(node);
	node->timer_left_us = due_us == INT64_MAX ? 0 : due_us - node->world->now_us;
}

void process_resume(struct node *node)
{
	if (!node->paused)
		return;
	node->paused = false;
	world_set_wakeup(node, INT64_MAX);
	if (node->timer_left_us > 0 && !process_has_input(node) &&
	    disk_due_us(&node->disk) > node->world->now_us)
		process_wake_at(node, node->world->now_us + node->timer_left_us);
	else
		process_wake(node);
	loop_resume(node);
}

void process_free(struct node *node)
{
	process_kill(node, false, false);
	flood_stop(node);
	disk_close(&node->disk);
	disk_close(&node->saved_disk);
	for (unsigned i = 0; i < SIM_DISK_BACKUPS; i++)
		disk_close(&node->backups[i]);
}
