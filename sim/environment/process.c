#include "sim/environment/process.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "replica/ipc.h"
#include "sim/checkers/check.h"
#include "sim/environment/endpoint.h"
#include "sim/environment/http.h"
#include "sim/environment/loop.h"
#include "sim/environment/network.h"
#include "sim/environment/system.h"
#include "sim/workloads/client.h"
#include "sim/workloads/connection_flood.h"
#include "sim/workloads/reader.h"

enum {
	RESTART_MIN_US = 50000,   /* minimum delay before the supervisor restarts a process */
	RESTART_MAX_US = 3000000, /* maximum restart delay */
	HAND_OVER_US = 1000000,   /* wait for leadership transfer at shutdown */
};

int64_t process_now(const struct node *node)
{
	return node->world->now_us + node->ahead_us;
}

bool process_away(const struct node *node)
{
	return node->away_until_us - node->world->now_us > (node->crowded ? CROWD_TURN_US : 0);
}

bool process_effect(struct node *node)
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

	if (m->identity_rotten)
		return ST_CORRUPT;
	if (m->has_identity) {
		*id = m->identity;
	} else {
		memset(id, 0, sizeof *id);
		id->raft_id = prng_next(&node->random) | 1;
		id->promise_max_ms = node->config.election_max_ms;
	}
	id->boot++;
	st = disk_persist(&node->disk, id);
	if (st != ST_OK)
		return st;
	node->forgot = id->state != IDENTITY_EMPTY;
	check_identity(node, id);
	return ST_OK;
}

/* Discard the node's data directory, so that it restarts as a new, empty incarnation. */
static void empty(struct node *node)
{
	disk_wipe(&node->disk);
	check_wiped(node, !node->removed);
	node->removed = false;
}

/* A corrupt disk makes every start fail until an operator intervenes. Simulate that intervention by
 * scheduling a restart with an empty data directory. */
static void damaged(struct node *node, const char *why)
{
	world_tell(node->world, node, "fatal", "it cannot start: %s", why);
	node->aside = true;
	process_start_in(node, prng_range(&node->world->random, RESTART_MIN_US, RESTART_MAX_US));
}

static void refuse_start(struct node *node, enum status st, const char *why)
{
	char text[SIM_FAILURE_MAX];

	(void)snprintf(text, sizeof text, "%s", why);
	process_die(node, true, false);
	if (st == ST_CORRUPT) {
		damaged(node, text);
		return;
	}
	world_tell(node->world, node, "fatal", "it cannot start: %s", text);
	process_start_in(node, RESTART_MAX_US);
}

static void reset_process(struct node *node)
{
	node->state = PROCESS_UP;
	node->dead = false;
	node->fatal = false;
	node->reset = false;
	node->closed = false;
	node->hand_over = false;
	node->countdown = false;
	node->ahead_us = 0;
	node->away_until_us = 0;
	node->crowded = false;
	node->crash_in = 0;
	node->stall_in = 0;
	world_turn_at(node, INT64_MAX);
	node->start_us = node->world->now_us;
	node->start_own_us = clock_read(node, node->world->now_us);
	node->epoch = 0;
	node->untrusted_clock = node->clock.drift_ppm > 5000 || node->clock.drift_ppm < -5000;
}

/* Return the bitmask of the peers to which the node maintains links from startup. */
static unsigned expected(const struct node *node)
{
	const struct world *w = node->world;
	bool all = node->config.cluster.n_expected == w->n;
	unsigned mask = (1U << (all ? w->n : w->plan.nodes)) - 1;

	if (node->stranger)
		return 0;
	return mask & ~(1U << node->at);
}

/* Return true if the node is limited to the first state version until its next restart, because it
 * runs an older release or an operator has pinned the version. */
static bool is_held(const struct node *node)
{
	return node->older || (node->world->plan.held == node->at + 1 && node->life < 2);
}

static void port_said(void *arg, struct port_reply *reply)
{
	readers_told(arg, reply);
}

/* Create the node's client-facing interfaces: the store client, IPC and, if the plan enables MCP,
 * the gateway. */
static void open_ports(struct node *node)
{
	const struct port_ops port = {.arg = node, .reply = port_said};
	enum status st = state_new(node->core, node->life, &node->clients);

	assert(st == ST_OK);
	st = port_new(node->clients, &port, &node->port);
	assert(st == ST_OK);
	(void)st;
	if (node->world->plan.mcp && !node->stranger)
		endpoint_open(node);
}

void process_start(struct node *node)
{
	const struct core_ops ops = system_core(node);
	const struct disk_ops disk_ops = system_disk(node);
	const struct consensus_disks disks = {&node->disk.log.io, &node->disk.chunks.disk};
	struct world *w = node->world;
	struct identity id;
	struct fault fault;
	const char *why = "";
	enum status st;

	if (node->state != PROCESS_DOWN)
		return;
	if (node->aside)
		empty(node);
	node->life++;
	node->aside = false;
	node->keeps = expected(node);
	st = load_identity(node, &id);
	if (st != ST_OK) {
		refuse_start(node, st, status_text(st));
		return;
	}
	reset_process(node);
	disk_open(&node->disk, &disk_ops, &w->now_us, &node->random);
	world_note(w, 300, node->at, id.boot);
	world_tell(w, node, "start", "boot %llu, log %llu..%llu", (unsigned long long)id.boot,
	           (unsigned long long)node->disk.image.start,
	           (unsigned long long)(node->disk.image.start + node->disk.image.n - 1));
	/* Only one state version exists, so simulate a future release that supports a second
	 * one. */
	node->takes = is_held(node) ? STATE_VERSION_FIRST : STATE_VERSION_FIRST + 1;
	node->config.cluster.state_takes = node->takes;
	st = core_new(&node->config, &ops, &id, &disks, &fault, &node->core);
	if (st != ST_OK) {
		world_fail(w, CHECK_START, "%s: %s", node->name, fault.what);
		node->state = PROCESS_DOWN;
		return;
	}
	open_ports(node);
	check_started(node);
	st = core_start(node->core, &why);
	if (st != ST_OK && check_refused_start(node))
		st = ST_UNSUPPORTED; /* as in node/main.c: not corrupt, so keep the data */
	if (st == ST_CORRUPT && !disk_rotten(&node->disk))
		world_fail(w, CHECK_START, "%s cannot load its log: %s", node->name, why);
	if (st == ST_OK)
		node->disk.chunks.lost = false; /* no required chunk was lost */
	if (st == ST_OK)
		process_wake(node);
	else
		refuse_start(node, st, why);
}

void process_start_in(struct node *node, int64_t us)
{
	world_at(node->world, node->world->now_us + us, EVENT_START, node->at, node->life);
}

/* --- Event loop ------------------------------------------------------------------------------ */

void process_wake_at(struct node *node, int64_t world_us)
{
	struct world *w = node->world;

	if (node->state == PROCESS_DOWN || w->turns[node->at].at_us <= world_us)
		return;
	if (world_us < node->away_until_us)
		world_us = node->away_until_us;
	if (world_us < w->now_us)
		world_us = w->now_us;
	if (world_us < w->turns[node->at].at_us)
		world_turn_at(node, world_us);
}

void process_wake(struct node *node)
{
	struct world *w = node->world;
	int64_t in_us = prng_range(&w->random, SIM_TURN_MIN_US, SIM_TURN_MAX_US);

	if (node->busy_us > 0)
		in_us += prng_range(&w->random, 0, node->busy_us);
	process_wake_at(node, w->now_us + in_us);
}

bool process_has_input(const struct node *node)
{
	return !queue_empty(&node->inbox);
}

void process_input(struct node *node, enum input_type type, unsigned from, uint64_t epoch,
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

static void take_input(struct node *node, const struct input *in)
{
	const char *peer = node->world->nodes[in->from].name;
	struct link_ends ends;

	switch (in->type) {
	case INPUT_UP:
		core_link_up(node->core, peer, in->epoch);
		break;
	case INPUT_DOWN:
		core_link_down(node->core, peer, in->epoch);
		break;
	case INPUT_LIFE:
		assert(in->len == sizeof ends);
		memcpy(&ends, in->bytes, sizeof ends);
		core_link_life(node->core, peer, in->epoch, &ends);
		break;
	case INPUT_DEAD:
		core_link_dead(node->core, peer, in->epoch);
		break;
	case INPUT_STRANGER:
		core_stranger(node->core, peer, in->bytes, in->len);
		break;
	case INPUT_MESSAGE:
		network_heard(node->world, node->at, in->from, in->epoch);
		core_message(node->core, peer, in->epoch, in->bytes, in->len);
		break;
	}
}

/* If the iteration consumed time, because of a connection flood or an injected stall, keep the node
 * stalled until the simulation clock catches up. */
static void catch_up(struct node *node, int64_t crowd_us)
{
	int64_t away_us = node->ahead_us;

	if (away_us == 0)
		return;
	node->ahead_us = 0;
	node->crowded = away_us == crowd_us;
	if (away_us > CROWD_TURN_US || !node->crowded)
		world_tell(node->world, node, "stalled", "for %lld ms within a turn%s",
		           (long long)away_us / 1000, node->crowded ? ", by strangers" : "");
	node->away_until_us = node->world->now_us + away_us;
	if (!node->crowded)
		check_disturbed(node);
	process_wake_at(node, node->away_until_us);
}

static void plan_turn(struct node *node, int64_t own_us)
{
	const int64_t now_us = node->world->now_us;
	const int64_t own_now_us = clock_ask(node, now_us);
	int64_t wait_us = own_us - own_now_us;

	if (wait_us < 0)
		wait_us = 0;
	/* Round up to whole milliseconds, as the production event loop does. */
	wait_us = (wait_us + 999) / 1000 * 1000;
	process_wake_at(node, wait_us == 0 ? now_us + SIM_TURN_MAX_US
	                                   : clock_world(node, own_now_us + wait_us));
	if (disk_due_us(&node->disk) < INT64_MAX)
		process_wake_at(node, disk_due_us(&node->disk));
	if (process_has_input(node))
		process_wake(node);
}

/* Clean up after a crash or a fatal error, and schedule the restart. */
static void after_life(struct node *node)
{
	struct world *w = node->world;
	bool reset = node->reset && !node->dead;

	if (node->dead)
		world_tell(w, node, "died", "in the middle of a turn");
	process_die(node, true, node->dead);
	if (reset)
		empty(node);
	/* A supervisor may or may not restart a node that was removed from the cluster. */
	if (node->removed && prng_next(&w->random) & 1)
		return;
	process_start_in(node, prng_range(&w->random, RESTART_MIN_US, RESTART_MAX_US));
}

void process_stepped(struct node *node)
{
	if (node->state == PROCESS_DOWN)
		return;
	if (node->dead) {
		node->ahead_us = 0;
		after_life(node);
	} else if (node->ahead_us > 0) {
		process_wake(node); /* the next iteration accounts for the stall */
	}
}

void process_turn(struct node *node)
{
	struct queue *front;
	int64_t crowd_us;
	int64_t due_us = 0;

	world_turn_at(node, INT64_MAX);
	if (node->state == PROCESS_DOWN || node->paused)
		return;
	crowd_us = crowd_turn(node);
	node->ahead_us += crowd_us;
	disk_run(&node->disk);
	while (!node->dead && !node->fatal && (front = queue_front(&node->inbox)) != NULL) {
		struct input *in = CONTAINER_OF(front, struct input, link);

		queue_remove(front);
		take_input(node, in);
		free(in);
	}
	if (!node->dead && !node->fatal)
		loop_hear(node);
	if (!node->dead && !node->fatal)
		due_us = core_run(node->core);
	if (node->dead || node->fatal) {
		node->ahead_us = 0;
		after_life(node);
		return;
	}
	check_turn(node);
	endpoint_turned(node, due_us);
	if (node->ahead_us > 0)
		catch_up(node, crowd_us);
	else
		plan_turn(node, due_us);
}

/* --- Exit, pause and resume ------------------------------------------------------------------ */

static void on_closed(void *arg)
{
	struct node *node = arg;

	node->closed = true;
}

void process_die(struct node *node, bool told, bool torn)
{
	struct world *w = node->world;

	if (node->state == PROCESS_DOWN)
		return;
	world_note(w, 301, node->at, node->life);
	world_tell(w, node, "down", "%s", torn ? "in the middle of its writes" : "");
	node->dead = true;
	disk_power_off(&node->disk, torn);
	core_close(node->core, on_closed, node);
	assert(node->closed);
	node->dead = !node->leaves; /* a graceful shutdown still notifies clients */
	endpoint_close(node);
	node->dead = true;
	port_free(node->port);
	state_free(node->clients);
	core_free(node->core);
	node->core = NULL;
	node->state = PROCESS_DOWN;
	world_turn_at(node, INT64_MAX);
	node->life++;
	node->paused = false;
	node->ahead_us = 0;
	clear_inbox(node);
	crowd_drop(node);
	readers_lost(node);
	wires_lost(node, told);
	network_gone(w, node->at, told);
}

static void hand_over_done(void *arg)
{
	struct node *node = arg;

	node->hand_over = false;
	if (!node->dead && node->state == PROCESS_STOPPING)
		world_at(node->world, node->world->now_us, EVENT_CLOSE, node->at, node->life);
}

void process_stop(struct node *node)
{
	struct world *w = node->world;

	if (node->state != PROCESS_UP || node->paused)
		return;
	node->state = PROCESS_STOPPING;
	world_tell(w, node, "stop", "in good order");
	world_at(w, w->now_us + HAND_OVER_US, EVENT_CLOSE, node->at, node->life);
	if (!node->hand_over) {
		node->hand_over = true;
		core_hand_over(node->core, hand_over_done, node);
	}
	process_wake(node);
}

void process_close(struct node *node)
{
	if (node->state != PROCESS_STOPPING)
		return;
	disk_seal(&node->disk);
	node->leaves = true;
	process_die(node, true, false);
	node->leaves = false;
	if (node->world->healed)
		process_start_in(node, 0);
}

void process_pause(struct node *node)
{
	if (node->state == PROCESS_DOWN || node->paused)
		return;
	node->paused = true;
	node->paused_us = node->world->now_us;
	node->asleep_us = 0;
}

/* The event loop timer uses CLOCK_MONOTONIC, which does not advance during suspend. */
void process_suspend(struct node *node)
{
	const int64_t turn_us = node->world->turns[node->at].at_us;

	if (node->state == PROCESS_DOWN || node->paused)
		return;
	process_pause(node);
	node->asleep_us = turn_us == INT64_MAX ? 0 : turn_us - node->world->now_us;
}

void process_resume(struct node *node)
{
	if (!node->paused)
		return;
	node->paused = false;
	world_turn_at(node, INT64_MAX);
	if (node->asleep_us > 0 && !process_has_input(node) &&
	    disk_due_us(&node->disk) > node->world->now_us)
		process_wake_at(node, node->world->now_us + node->asleep_us);
	else
		process_wake(node);
	loop_resume(node);
}

void process_free(struct node *node)
{
	process_die(node, false, false);
	crowd_go(node);
	disk_close(&node->disk);
	disk_close(&node->home_disk);
	for (unsigned i = 0; i < SIM_COPIES; i++)
		disk_close(&node->copies[i]);
}
