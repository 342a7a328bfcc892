#include "sim/plan.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/prng.h"
#include "sim/workloads/connection_flood.h"
#include "sim/world.h"

#define SECOND INT64_C(1000000)
#define MS     INT64_C(1000)

/* test/mutants are known to be caught by the seeds up to this one, so those get no new workloads.
 */
enum { MUTANT_SEEDS = 600 };

static const struct {
	const char *word;
	const char *text;
	unsigned percent; /* percentage of plans that enable this fault kind */
} faults[FAULT_KINDS] = {
#define FAULT_ROW(name, word, text) [FAULT_##name] = {word, text, 40},
    FAULT_MAP(FAULT_ROW)
#undef FAULT_ROW
};

/* Return the percentage of plans that enable a fault kind. Faults that would mask other behavior
 * are enabled less often. */
static unsigned enable_percent(enum fault_kind kind)
{
	switch (kind) {
	case FAULT_DOWNGRADE:         /* scheduled by add_upgrade() */
	case FAULT_FOREIGN_NODE:      /* scheduled by add_foreign_nodes() */
	case FAULT_FLOOD:             /* scheduled by add_flood() */
	case FAULT_DISK_HANG:         /* scheduled by add_disk_hang() */
	case FAULT_CLIENTS_PARTITION: /* scheduled by add_mcp() */
	case FAULT_DRAIN:             /* scheduled by add_drains() */
	case FAULT_LOG_LOST:          /* scheduled by add_log_loss() */
	case FAULT_ROLLBACK:          /* scheduled by add_rollback_in_outage() */
	case FAULT_SEEDS:             /* scheduled by add_growth() */
	case FAULT_UPSTREAM_CRASH:    /* these four are scheduled by add_upstreams() */
	case FAULT_UPSTREAM_CUT:
	case FAULT_UPSTREAM_CHANGE:
	case FAULT_UPSTREAM_REMOVE:
	case FAULT_HOMES_LOST: /* these five are scheduled by add_homes() */
	case FAULT_HOMES_BACK:
	case FAULT_HOMES_SLOW:
	case FAULT_HOMES_ERROR:
	case FAULT_USER_REMOVE:
	case FAULT_RESPONSE_CRASH: /* scheduled by add_lost_responses() */
		return 0;
	case FAULT_DRIFT_WILD:
	case FAULT_FREEZE:
	case FAULT_LEAP:
		return 10;
	case FAULT_WIPE:
	case FAULT_RESTORE:
	case FAULT_DISK_ERROR:
	case FAULT_META_ERROR:
	case FAULT_TRUNCATE_ERROR:
	case FAULT_SNAPSHOT_ERROR:
	case FAULT_LOAD_ERROR:
	case FAULT_CORRUPT:
	case FAULT_CHUNKS_ERROR:
	case FAULT_CHUNKS_LOST:
	case FAULT_CHUNKS_OLD:
	case FAULT_CHUNKS_SHORT:
	case FAULT_MEMBER_CANCEL:
	case FAULT_MEMBER_LEAD:
		return 25;
	default:
		return faults[kind].percent;
	}
}

const char *fault_kind_name(enum fault_kind kind)
{
	return faults[kind].word;
}

const char *fault_kind_description(enum fault_kind kind)
{
	return faults[kind].text;
}

bool fault_targets_upstream(enum fault_kind kind)
{
	return kind >= FAULT_UPSTREAM_CRASH && kind <= FAULT_UPSTREAM_REMOVE;
}

const char *plan_state_name(enum plan_state state)
{
	static const char *const names[PLAN_STATES] = {"session", "user", "shared", "cluster"};

	return names[state];
}

bool plan_has_state(const struct plan *p, enum plan_state state)
{
	for (unsigned i = 0; i < p->n_upstreams; i++) {
		if (p->upstreams[i].state == state)
			return true;
	}
	return false;
}

bool plan_has_credentials(const struct plan *p)
{
	return p->keys != 0 || p->denials != 0 || p->homes != 0 ||
	       plan_has_state(p, PLAN_STATE_USER);
}

/* Choose a random magnitude for a fault. The unit depends on its kind. */
static int64_t random_amount(struct prng *p, enum fault_kind kind)
{
	switch (kind) {
	case FAULT_SLOW:
		return prng_range(p, 1, prng_next(p) & 1 ? 30 : 400);
	case FAULT_LOSS:
		return prng_range(p, 1, 20);
	case FAULT_CRASH:
	case FAULT_STALL:
		return prng_range(p, 1, SIM_EFFECTS_MAX);
	case FAULT_BUSY:
	case FAULT_REORDER:
		return prng_range(p, 1, 60);
	case FAULT_DRIFT:
		return prng_range(p, -SIM_DRIFT_MAX_PPM, SIM_DRIFT_MAX_PPM);
	case FAULT_DRIFT_WILD:
		return prng_range(p, -400000, 400000);
	case FAULT_WALL:
		return prng_range(p, -86400000, 86400000);
	case FAULT_LEAP:
		return prng_range(p, 1, prng_next(p) & 1 ? 1000 : 20000);
	case FAULT_DISK_SLOW:
		return prng_range(p, 1, 300);
	case FAULT_DISK_ERROR:
	case FAULT_SNAPSHOT_ERROR:
	case FAULT_META_ERROR:
	case FAULT_HOMES_LOST:
		return prng_range(p, 0, 1);
	case FAULT_ROT:
		return prng_range(p, 0, 1 << 20);
	case FAULT_CHUNKS_SLOW:
	case FAULT_HOMES_SLOW:
		return prng_range(p, 1, prng_next(p) & 1 ? 50 : 2000);
	case FAULT_CHUNKS_ERROR:
	case FAULT_USER_REMOVE:
		return prng_range(p, 0, 2);
	case FAULT_SNAPSHOTTER_CRASH:
	case FAULT_FETCH_CRASH:
		return prng_range(p, 1, 8);
	default:
		return 0;
	}
}

/* Choose a random duration for a fault. Returns 0 for instantaneous faults. */
static int64_t random_duration_us(struct prng *p, enum fault_kind kind)
{
	switch (kind) {
	case FAULT_RESET:
	case FAULT_CRASH:
	case FAULT_WALL:
	case FAULT_DISK_ERROR:
	case FAULT_META_ERROR:
	case FAULT_COPY:
	case FAULT_TRANSFER:
	case FAULT_LEAP:
	case FAULT_TRUNCATE_ERROR:
	case FAULT_SNAPSHOT_ERROR:
	case FAULT_MEMBER_JOIN:
	case FAULT_MEMBER_STANDBY:
	case FAULT_MEMBER_REPLACE:
	case FAULT_MEMBER_PROMOTE:
	case FAULT_MEMBER_DEMOTE:
	case FAULT_MEMBER_LEAVE:
	case FAULT_MEMBER_CANCEL:
	case FAULT_MEMBER_LEAD:
	case FAULT_CHUNKS_ERROR:
	case FAULT_CHUNKS_POWER:
	case FAULT_SNAPSHOTTER_CRASH:
	case FAULT_FETCH_CRASH:
	case FAULT_USER_REMOVE:
		return 0;
	case FAULT_ROT: /* detected on the next read, or immediately */
		return prng_next(p) & 1 ? 0 : prng_range(p, MS, 2 * SECOND);
	case FAULT_PAUSE:
	case FAULT_SUSPEND:
	case FAULT_STALL:
	case FAULT_FREEZE:
		return prng_range(p, MS, prng_next(p) & 1 ? 400 * MS : 4 * SECOND);
	default:
		/* Mix brief glitches, partitions shorter than a timeout, and long partitions. */
		if (prng_next(p) % 4 == 0)
			return prng_range(p, MS, 100 * MS);
		return prng_range(p, 100 * MS, prng_next(p) & 1 ? 2 * SECOND : 10 * SECOND);
	}
}

static bool has_peer(enum fault_kind kind)
{
	return kind == FAULT_PARTITION || kind == FAULT_PARTITION_ONE_WAY ||
	       kind == FAULT_PARTITION_NOISY || kind == FAULT_SLOW || kind == FAULT_LOSS ||
	       kind == FAULT_RESET || kind == FAULT_CORRUPT || kind == FAULT_DUPLICATE ||
	       kind == FAULT_REORDER || kind == FAULT_MEMBER_REPLACE;
}

static bool has_mask(enum fault_kind kind)
{
	return kind == FAULT_SPLIT || kind == FAULT_SPLIT_ONE_WAY || kind == FAULT_FLOOD;
}

static struct plan_fault random_fault(struct prng *p, enum fault_kind kind, const struct plan *plan)
{
	int64_t first = prng_next(p) % 5 == 0 ? 0 : 3 * SECOND;
	unsigned all = plan->nodes + plan->standbys;
	struct plan_fault f = {
	    .at_us = prng_range(p, first, plan->length_us - 1),
	    .duration_us = random_duration_us(p, kind),
	    .kind = kind,
	    .a = (unsigned)prng_range(p, 1, all),
	    .amount = random_amount(p, kind),
	};

	if (has_mask(kind)) {
		f.a = (unsigned)prng_range(p, 1, (1 << all) - 1);
	} else if (has_peer(kind) && all > 1) {
		f.b = (unsigned)prng_range(p, 1, all - 1);
		f.b += f.b >= f.a;
	}
	return f;
}

/* Schedule a non-member node to join as a standby, as a voter, or as a member's replacement. */
static void add_join(struct prng *p, unsigned node, struct plan *plan)
{
	static const enum fault_kind kinds[] = {FAULT_MEMBER_STANDBY, FAULT_MEMBER_STANDBY,
	                                        FAULT_MEMBER_JOIN, FAULT_MEMBER_REPLACE};
	struct plan_fault f = random_fault(p, kinds[prng_next(p) % 4], plan);

	f.a = node;
	if (f.kind == FAULT_MEMBER_REPLACE)
		f.b = (unsigned)prng_range(p, 1, plan->nodes);
	plan->faults[plan->n++] = f;
}

/* Schedule each removed member to rejoin later, with probability 2/3. */
static void add_rejoins(struct prng *p, struct plan *plan)
{
	for (size_t i = 0, n = plan->n; i < n; i++) {
		const struct plan_fault *left = &plan->faults[i];
		struct plan_fault f = {.kind = FAULT_MEMBER_JOIN, .a = left->a};

		if (left->kind != FAULT_MEMBER_LEAVE || prng_next(p) % 3 == 0 ||
		    left->at_us >= plan->length_us - 2)
			continue;
		f.at_us = prng_range(p, left->at_us + 1, plan->length_us - 1);
		plan->faults[plan->n++] = f;
	}
}

static int compare_start_time(const void *a, const void *b)
{
	const struct plan_fault *x = a;
	const struct plan_fault *y = b;

	return x->at_us < y->at_us ? -1 : x->at_us > y->at_us;
}

static bool is_applicable(enum fault_kind kind, const struct plan *plan)
{
	return plan->nodes + plan->standbys > 1 || (!has_peer(kind) && !has_mask(kind));
}

/* In one run out of eight, pick a node that starts on an old release; otherwise return 0. A
 * separate PRNG stream keeps the other runs unchanged. */
static unsigned pick_old_release_node(uint64_t seed, unsigned n)
{
	struct prng p = world_derive_prng(seed, 7);

	return prng_next(&p) % 8 == 0 ? (unsigned)prng_range(&p, 1, n) : 0;
}

/* Return true for half of the seeds above MUTANT_SEEDS. */
static bool picks_denials(uint64_t seed)
{
	struct prng p = world_derive_prng(seed, 170);

	return seed > MUTANT_SEEDS && prng_next(&p) % 2 == 0;
}

/* In half of the runs, enable MCP clients and add faults that stop nodes or partition them from the
 * clients. Half of the other runs get such faults too, with users who lose their access. */
static void add_mcp(uint64_t seed, struct plan *plan)
{
	static const enum fault_kind kinds[] = {FAULT_CRASH,
	                                        FAULT_CRASH,
	                                        FAULT_CRASH,
	                                        FAULT_POWER,
	                                        FAULT_STOP,
	                                        FAULT_PAUSE,
	                                        FAULT_CLIENTS_PARTITION};
	struct prng p = world_derive_prng(seed, 35);
	int64_t n;

	plan->mcp = prng_next(&p) % 2 == 0 ? 1 : 0;
	plan->denials = plan->mcp == 0 && picks_denials(seed);
	if (plan->denials)
		plan->mcp = 2;
	for (n = plan->mcp ? prng_range(&p, 0, 8) : 0; n > 0 && plan->n < SIM_PLAN_MAX; n--)
		plan->faults[plan->n++] = random_fault(&p, kinds[prng_next(&p) % 7], plan);
	if (plan->mcp != 0 && prng_next(&p) % 4 != 0)
		plan->mcp = prng_next(&p) % 3 == 0 ? (unsigned)prng_range(&p, 2, 3) : 4;
	plan->keys = plan->mcp != 0 && !plan->denials && prng_next(&p) % 4 == 0;
}

/* In one run out of eight, schedule an upgrade. One member holds back the state version. A second
 * member crashes, and the first is upgraded before the crash is detected, so the version is raised
 * without the second. The second then restarts on an older release, often after the log has been
 * compacted, and finally on the latest release. */
static void add_upgrade(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 8);
	struct plan_fault stop = {.kind = FAULT_STOP};
	struct plan_fault older = {.kind = FAULT_DOWNGRADE};

	if (prng_next(&p) % 8 != 0 || plan->nodes < 3 || plan->length_us < 8 * SECOND)
		return;
	plan->old_release_node = (unsigned)prng_range(&p, 1, plan->nodes);
	stop.a = plan->old_release_node;
	older.a = (unsigned)prng_range(&p, 1, plan->nodes - 1);
	older.a += older.a >= stop.a;
	older.at_us = prng_range(&p, 2500 * MS, 4 * SECOND);
	older.amount = prng_range(&p, 1500, 4000);
	older.duration_us = older.amount * MS + prng_range(&p, SECOND, 4 * SECOND);
	stop.at_us = older.at_us + prng_range(&p, 100 * MS, SECOND);
	stop.duration_us = prng_range(&p, 50 * MS, 300 * MS);
	plan->faults[plan->n++] = older;
	plan->faults[plan->n++] = stop;
}

/* In one run out of eight, temporarily replace one or two members with nodes of another cluster
 * that use the same names. The second foreign node expects the first as a peer. */
static void add_foreign_nodes(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 13);
	struct plan_fault f = {.kind = FAULT_FOREIGN_NODE};

	if (prng_next(&p) % 8 != 0 || plan->nodes < 3 || plan->length_us < 8 * SECOND)
		return;
	f.a = (unsigned)prng_range(&p, 1, plan->nodes);
	f.at_us = prng_range(&p, 2500 * MS, 5 * SECOND);
	f.duration_us = prng_range(&p, 3 * SECOND, 10 * SECOND);
	plan->faults[plan->n++] = f;
	if (plan->nodes < 5 && prng_next(&p) & 1)
		return; /* the remaining members keep a quorum */
	f.b = f.a;
	f.a = f.a % plan->nodes + 1;
	f.at_us++; /* start just after the first fault and end with it */
	f.duration_us--;
	plan->faults[plan->n++] = f;
}

/* In one run out of eight, flood the distribution ports with unauthenticated connections, on all
 * nodes in half of the cases. Meanwhile, isolate each node of a majority, so that its links must
 * reconnect during the flood. */
static void add_flood(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 14);
	const unsigned all = (1U << (plan->nodes + plan->standbys)) - 1;
	struct plan_fault f = {.kind = FAULT_FLOOD, .a = all};
	struct plan_fault split = {.kind = FAULT_SPLIT};

	if (prng_next(&p) % 8 != 0 || plan->length_us < 8 * SECOND)
		return;
	if (prng_next(&p) & 1)
		f.a = (unsigned)prng_range(&p, 1, all);
	f.at_us = prng_range(&p, 2500 * MS, 5 * SECOND);
	f.duration_us = prng_range(&p, 3 * SECOND, 15 * SECOND);
	f.amount = prng_range(&p, 1, FLOOD_ADDRESSES_MAX);
	plan->faults[plan->n++] = f;
	split.at_us = f.at_us + prng_range(&p, 0, SECOND);
	split.duration_us = prng_range(&p, MS, 3 * SECOND);
	for (unsigned i = 0; i <= plan->nodes / 2 && plan->nodes > 1; i++) {
		split.a = 1U << i;
		plan->faults[plan->n++] = split;
	}
}

/* In one run out of eight, schedule a disk hang, often longer than any timeout. */
static void add_disk_hang(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 15);
	struct plan_fault f = {.kind = FAULT_DISK_HANG};

	if (prng_next(&p) % 8 != 0)
		return;
	f.a = (unsigned)prng_range(&p, 1, plan->nodes);
	f.at_us = prng_range(&p, SECOND, plan->length_us / 2);
	f.duration_us = prng_range(&p, 100 * MS, 16 * SECOND);
	plan->faults[plan->n++] = f;
}

/* In one run out of four, make a node lose a log segment or the end of one. */
static void add_log_loss(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 420);
	struct plan_fault f;

	if (prng_next(&p) % 4 != 0 || plan->length_us < 8 * SECOND)
		return;
	f = random_fault(&p, FAULT_LOG_LOST, plan);
	f.amount = prng_range(&p, 2, prng_next(&p) & 1 ? 7 : 200);
	plan->faults[plan->n++] = f;
}

/* In one run without MCP clients out of sixteen, replace the faults with an outage of all nodes.
 * The largest possible minority fails early, and returns together with a node whose disk is rolled
 * back. The nodes that have every entry return last, but before an election is possible. */
static void add_rollback_in_outage(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 421);
	const unsigned victim = (unsigned)prng_range(&p, 1, plan->nodes);
	const int64_t outage_us = prng_range(&p, 5 * SECOND, 6 * SECOND);

	if (prng_next(&p) % 16 != 0 || plan->mcp != 0 || plan->nodes < 3 ||
	    plan->length_us < 8 * SECOND)
		return;
	plan->n = plan->standbys = plan->old_release_node = 0;
	plan->faults[plan->n++] =
	    (struct plan_fault){.kind = FAULT_COPY, .a = victim, .at_us = 4 * SECOND};
	for (unsigned i = 0; i < plan->nodes; i++) {
		struct plan_fault f = {.kind = i == 0 ? FAULT_ROLLBACK : FAULT_POWER};

		f.a = (victim - 1 + i) % plan->nodes + 1;
		f.at_us = i > 0 && i <= (plan->nodes - 1) / 2 ? 3 * SECOND : outage_us;
		f.duration_us = outage_us + SECOND - f.at_us;
		if (i > (plan->nodes - 1) / 2)
			f.duration_us += prng_range(&p, 0, SECOND);
		plan->faults[plan->n++] = f;
	}
}

/* In half of the runs with slow tools, replace the faults with flapping: short isolations of one
 * node after another, which move instances away and back while their calls are running. */
static void add_flapping(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 38);
	const int64_t longest_us = prng_next(&p) & 1 ? SECOND : 3500 * MS;
	struct plan_fault f = {.kind = FAULT_SPLIT, .at_us = 3 * SECOND};

	if (plan->mcp < 4 || plan->nodes < 3 || plan->nodes > 5 || prng_next(&p) % 2 == 0)
		return;
	plan->n = plan->standbys = plan->old_release_node = 0;
	while ((f.at_us += f.duration_us + prng_range(&p, 50 * MS, SECOND)) < plan->length_us &&
	       plan->n < SIM_PLAN_MAX) {
		f.a = 1U << prng_next(&p) % plan->nodes;
		f.duration_us = prng_range(&p, 300 * MS, longest_us);
		plan->faults[plan->n++] = f;
	}
}

/* Choose the upstreams, with a bias toward the default "state". In half of the runs that are not
 * rolling restarts, they fail or are reconfigured. */
static void add_upstreams(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 39);
	int64_t n;

	if (plan->mcp < 2)
		return;
	plan->n_upstreams = (unsigned)prng_range(&p, 1, prng_next(&p) & 1 ? 2 : SIM_UPSTREAMS_MAX);
	for (unsigned i = 0; i < plan->n_upstreams; i++) {
		plan->upstreams[i].state =
		    (enum plan_state)(prng_next(&p) % (PLAN_STATES + 1) % PLAN_STATES);
		plan->upstreams[i].http = prng_next(&p) & 1;
	}
	n = plan_is_rolling_restart(plan) || prng_next(&p) & 1 ? 0 : prng_range(&p, 1, 6);
	for (; n > 0 && plan->n < SIM_PLAN_MAX; n--) {
		struct plan_fault f = {.at_us = prng_range(&p, 0, plan->length_us - 1)};

		f.kind =
		    (enum fault_kind)prng_range(&p, FAULT_UPSTREAM_CRASH, FAULT_UPSTREAM_REMOVE);
		f.a = (unsigned)prng_range(&p, 1, plan->n_upstreams);
		if (!plan->upstreams[f.a - 1].http && f.kind == FAULT_UPSTREAM_CUT)
			f.kind = FAULT_UPSTREAM_CRASH;
		if (f.kind == FAULT_UPSTREAM_REMOVE ||
		    (f.kind != FAULT_UPSTREAM_CHANGE && plan->upstreams[f.a - 1].http))
			f.duration_us = prng_range(&p, MS, prng_next(&p) & 1 ? SECOND : 4 * SECOND);
		plan->faults[plan->n++] = f;
	}
}

/* In half of the runs with MCP clients, drain nodes amid the other faults. In one out of eight of
 * those, replace all faults with a rolling restart. */
static void add_drains(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 36);
	const bool rolling = prng_next(&p) % 8 == 0 && plan->nodes >= 3;
	struct plan_fault f = {.kind = FAULT_DRAIN, .at_us = 3 * SECOND};

	if (plan->mcp == 0 || plan->length_us < 8 * SECOND || prng_next(&p) % 2 == 0)
		return;
	if (rolling) {
		plan->n = plan->standbys = plan->old_release_node = plan->keys = 0;
		plan->mcp = 3;
	}
	while ((f.at_us += prng_range(&p, 500 * MS, (rolling ? 2 : 12) * SECOND)) <
	           plan->length_us &&
	       plan->n < SIM_PLAN_MAX) {
		f.a = (unsigned)prng_range(&p, 1, plan->nodes);
		f.amount = prng_range(&p, 1, 1000);
		plan->faults[plan->n++] = f;
	}
}

/* In one run with upstreams out of three, let clients subscribe to resources. */
static void add_resources(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 140);

	plan->resources = plan->n_upstreams > 0 && !plan->denials && prng_next(&p) % 3 == 0;
}

/* In half of the runs with MCP clients, leave journals behind. Half of those have a full store. */
static void add_retention(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 97);

	plan->retention = plan->mcp != 0 && prng_next(&p) % 2 == 0;
	if (plan->retention && prng_next(&p) % 2 == 0)
		plan->budget = prng_next(&p) % 3 == 0 ? PLAN_BUDGET_PRINCIPAL : PLAN_BUDGET_STORE;
}

/* Commit revisions in half of the runs with MCP clients in which no fault edits the nodes' files.
 */
static void add_revisions(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 137);

	plan->revisions = plan->mcp != 0 && prng_next(&p) % 2 == 0;
	for (size_t i = 0; i < plan->n; i++) {
		if (plan->faults[i].kind == FAULT_UPSTREAM_CHANGE ||
		    plan->faults[i].kind == FAULT_UPSTREAM_REMOVE)
			plan->revisions = 0;
	}
}

/* In one run out of sixteen, put all nodes, or only one, far from the others. */
static void add_distance(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 163);

	if (prng_next(&p) % 16 != 0)
		return;
	plan->rtt_ms =
	    prng_next(&p) & 1 ? SIM_RTT_MAX_MS : (unsigned)prng_range(&p, 20, SIM_RTT_MAX_MS);
	plan->remote = prng_next(&p) & 1 ? 0 : (unsigned)prng_range(&p, 1, plan->nodes);
}

/* Enable policy hooks, upstream grants and logins, each in one run out of four. */
static void add_authorization(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 172);

	if (seed <= MUTANT_SEEDS)
		return;
	plan->policy = prng_next(&p) % 4 == 0 && plan->n_upstreams > 0;
	plan->grants = prng_next(&p) % 4 == 0;
	plan->logins = prng_next(&p) % 4 == 0;
}

static void append_fault(struct plan *plan, struct plan_fault fault)
{
	if (plan->n < SIM_PLAN_MAX)
		plan->faults[plan->n++] = fault;
}

/* Copy the first node's disk at about the time of its growth, and restore it later. Meanwhile, it
 * is often cut off, alone or with an empty node that was kept away until then. */
static void add_old_copy(struct prng *p, int64_t seeds_us, struct plan *plan)
{
	const int64_t copy_us = seeds_us + prng_range(p, -500 * MS, 800 * MS);
	const int64_t restore_us = seeds_us + prng_range(p, 3 * SECOND, 6 * SECOND);
	const unsigned extra = plan->standbys > 0 ? 1U << plan->nodes : 0;
	struct plan_fault split = {.kind = FAULT_SPLIT, .a = 1 | extra, .at_us = restore_us};

	append_fault(plan, (struct plan_fault){.kind = FAULT_COPY, .a = 1, .at_us = copy_us});
	append_fault(plan, (struct plan_fault){.kind = FAULT_RESTORE,
	                                       .a = 1,
	                                       .at_us = restore_us,
	                                       .duration_us = prng_range(p, MS, SECOND)});
	if (prng_next(p) % 3 == 0)
		return;
	split.duration_us = prng_range(p, 100 * MS, 6 * SECOND);
	append_fault(plan, split);
	if (extra != 0)
		append_fault(plan, (struct plan_fault){
		                       .kind = FAULT_SPLIT, .a = extra, .duration_us = restore_us});
}

static bool has_fault(const struct plan *plan, enum fault_kind kind)
{
	for (size_t i = 0; i < plan->n; i++) {
		if (plan->faults[i].kind == kind)
			return true;
	}
	return false;
}

/* Let five clusters of three or five nodes out of eight grow from one voter, with further faults
 * during the joins. */
static void add_growth(uint64_t seed, struct plan *plan)
{
	static const enum fault_kind kinds[] = {FAULT_SPLIT, FAULT_SPLIT_ONE_WAY, FAULT_CRASH,
	                                        FAULT_POWER, FAULT_PAUSE,         FAULT_WIPE};
	struct prng p = world_derive_prng(seed, 173);
	int64_t seeds_us;

	if (seed <= MUTANT_SEEDS || (plan->nodes != 3 && plan->nodes != 5) ||
	    plan->length_us < 8 * SECOND || prng_next(&p) % 8 >= 5)
		return;
	/* These schedules depend on a complete cluster at the start. */
	if (plan_is_rolling_restart(plan) || has_fault(plan, FAULT_ROLLBACK))
		return;
	plan->growth = prng_next(&p) & 1 ? PLAN_GROWTH_SINGLE : PLAN_GROWTH_RECOVERED;
	plan->old_release_node = 0; /* it would not be admitted */
	seeds_us = prng_range(&p, SECOND, plan->length_us / 3);
	append_fault(plan, (struct plan_fault){.kind = FAULT_SEEDS, .a = 1, .at_us = seeds_us});
	if (prng_next(&p) & 1) {
		add_old_copy(&p, seeds_us, plan);
		return;
	}
	for (int64_t n = prng_range(&p, 1, 4); n > 0; n--) {
		struct plan_fault f = random_fault(&p, kinds[prng_next(&p) % 6], plan);

		f.at_us = seeds_us + prng_range(&p, 0, 2 * SECOND);
		append_fault(plan, f);
	}
}

/* In one run with MCP clients out of eight, add clients that send long writes again. Their streams
 * start only after 15 seconds, so the run needs later faults, and time for the reissues. */
static void add_reissues(uint64_t seed, bool may_lengthen, struct plan *plan)
{
	static const enum fault_kind kinds[] = {FAULT_CRASH, FAULT_POWER, FAULT_SPLIT, FAULT_PAUSE};
	struct prng p = world_derive_prng(seed, 175);

	if (seed <= MUTANT_SEEDS || plan->mcp == 0 || plan->denials || !may_lengthen ||
	    plan_is_rolling_restart(plan) || prng_next(&p) % 8 != 0)
		return;
	plan->reissues = 1;
	plan->length_us = 30 * SECOND;
	for (int64_t n = prng_range(&p, 1, 4); n > 0; n--) {
		struct plan_fault f = random_fault(&p, kinds[prng_next(&p) % 4], plan);

		f.at_us = prng_range(&p, 17 * SECOND, 26 * SECOND);
		append_fault(plan, f);
	}
}

/* Lose a disk of homes, or remove a member, which may have failed just before. Either often comes
 * back. */
static void add_loss_of_homes(struct prng *p, struct plan *plan)
{
	struct plan_fault loss =
	    random_fault(p, prng_next(p) & 1 ? FAULT_HOMES_LOST : FAULT_MEMBER_LEAVE, plan);
	struct plan_fault other = {.kind = FAULT_POWER, .a = loss.a};

	loss.at_us = prng_range(p, 5 * SECOND, plan->length_us - 1);
	append_fault(plan, loss);
	if (loss.kind == FAULT_MEMBER_LEAVE && prng_next(p) & 1) {
		other.at_us = loss.at_us - prng_range(p, 1, 2 * SECOND);
		other.duration_us = prng_range(p, 3 * SECOND, 8 * SECOND);
		append_fault(plan, other);
	}
	if (prng_next(p) & 1)
		return;
	other.kind = loss.kind == FAULT_HOMES_LOST ? FAULT_HOMES_BACK : FAULT_MEMBER_JOIN;
	other.at_us = prng_range(p, loss.at_us, plan->length_us - 1);
	other.duration_us = loss.duration_us;
	append_fault(plan, other);
}

/* In half of the runs without MCP clients, let users keep notes in homes. The faults are replaced
 * with those that matter to them, apart from growth and the joins of further nodes. */
static void add_homes(uint64_t seed, struct plan *plan)
{
	static const enum fault_kind kinds[] = {
	    FAULT_CRASH,      FAULT_POWER,       FAULT_STOP,  FAULT_DRAIN,
	    FAULT_PAUSE,      FAULT_STALL,       FAULT_SPLIT, FAULT_SPLIT_ONE_WAY,
	    FAULT_PARTITION,  FAULT_RESET,       FAULT_SLOW,  FAULT_WALL,
	    FAULT_HOMES_SLOW, FAULT_HOMES_ERROR, FAULT_WIPE,  FAULT_USER_REMOVE};
	static const enum plan_state states[] = {PLAN_STATE_SESSION, PLAN_STATE_SESSION,
	                                         PLAN_STATE_USER, PLAN_STATE_CLUSTER};
	struct prng p = world_derive_prng(seed, 176);
	size_t n_kept = 0;

	if (seed <= MUTANT_SEEDS || plan->mcp != 0 || plan->nodes < 2 || plan->nodes > 5 ||
	    plan->length_us < 8 * SECOND || prng_next(&p) % 2 == 0)
		return;
	plan->homes = 1;
	plan->mcp = 2;
	plan->old_release_node = 0;
	plan->n_upstreams = (unsigned)prng_range(&p, 1, 2);
	for (unsigned i = 0; i < plan->n_upstreams; i++)
		plan->upstreams[i].state = states[prng_next(&p) % ARRAY_LEN(states)];
	for (size_t i = 0; i < plan->n; i++) {
		const enum fault_kind kind = plan->faults[i].kind;

		if (kind == FAULT_SEEDS || kind == FAULT_MEMBER_JOIN ||
		    kind == FAULT_MEMBER_STANDBY || kind == FAULT_MEMBER_REPLACE)
			plan->faults[n_kept++] = plan->faults[i];
	}
	plan->n = n_kept;
	for (int64_t n = prng_range(&p, 1, 10); n > 0; n--)
		append_fault(plan, random_fault(&p, kinds[prng_next(&p) % ARRAY_LEN(kinds)], plan));
	for (int64_t n = prng_range(&p, 0, 2); n > 0; n--)
		add_loss_of_homes(&p, plan);
}

/* In half of the runs with MCP clients, some crashes follow a lost response. They come before or
 * after the node has stored the result. */
static void add_lost_responses(uint64_t seed, struct plan *plan)
{
	struct prng p = world_derive_prng(seed, 179);

	if (plan->mcp == 0 || plan->homes || plan->denials || plan->reissues || prng_next(&p) & 1)
		return;
	for (struct plan_fault *f = plan->faults; f < plan->faults + plan->n; f++) {
		if (f->kind != FAULT_CRASH || prng_next(&p) & 1)
			continue;
		f->kind = FAULT_RESPONSE_CRASH;
		f->amount = prng_next(&p) % 4 == 0 ? 0 : prng_range(&p, 1, 1000);
	}
}

bool plan_is_rolling_restart(const struct plan *p)
{
	for (size_t i = 0; i < p->n; i++) {
		if (p->faults[i].kind != FAULT_DRAIN)
			return false;
	}
	return p->n > 0;
}

bool plan_has_default_timeouts(const struct plan *p)
{
	return p->default_timeouts || p->rtt_ms > 0;
}

void plan_generate(uint64_t seed, unsigned nodes, int64_t length_us, struct plan *ret)
{
	static const unsigned sizes[] = {3, 3, 3, 3, 3, 3, 5, 5, 5, 5, 4, 1, 2, 6, 7, 9};
	struct prng p = world_derive_prng(seed, 5);
	enum fault_kind kinds[FAULT_KINDS];
	size_t n_kinds = 0;
	size_t n;

	memset(ret, 0, sizeof *ret);
	ret->seed = seed;
	ret->nodes = sizes[prng_next(&p) % (sizeof sizes / sizeof sizes[0])];
	ret->standbys = prng_next(&p) % 3 == 0 ? (unsigned)prng_range(&p, 1, SIM_STANDBYS_MAX) : 0;
	ret->framed = prng_next(&p) % 6 == 0;
	ret->length_us = prng_range(&p, 8 * SECOND, 24 * SECOND);
	if (nodes != 0)
		ret->nodes = nodes;
	ret->old_release_node = pick_old_release_node(seed, ret->nodes + ret->standbys);
	if (length_us != 0)
		ret->length_us = length_us;
	for (unsigned kind = 0; kind < FAULT_KINDS; kind++) {
		if (enable_percent(kind) > 0 && world_chance(&p, enable_percent(kind)) &&
		    is_applicable(kind, ret))
			kinds[n_kinds++] = kind;
	}
	for (unsigned i = 0; i < ret->standbys; i++)
		add_join(&p, ret->nodes + 1 + i, ret);
	n = (size_t)prng_range(&p, 1, 24);
	for (size_t i = 0; i < n && n_kinds > 0; i++)
		ret->faults[ret->n++] = random_fault(&p, kinds[prng_next(&p) % n_kinds], ret);
	add_rejoins(&p, ret);
	add_upgrade(seed, ret);
	add_foreign_nodes(seed, ret);
	add_flood(seed, ret);
	add_disk_hang(seed, ret);
	add_log_loss(seed, ret);
	add_mcp(seed, ret);
	add_rollback_in_outage(seed, ret);
	add_retention(seed, ret);
	add_flapping(seed, ret);
	add_drains(seed, ret);
	add_upstreams(seed, ret);
	add_revisions(seed, ret);
	add_resources(seed, ret);
	add_distance(seed, ret);
	add_authorization(seed, ret);
	add_growth(seed, ret);
	add_reissues(seed, length_us == 0, ret);
	add_homes(seed, ret);
	add_lost_responses(seed, ret);
	ret->default_timeouts = seed % 2 == 0;
	qsort(ret->faults, ret->n, sizeof ret->faults[0], compare_start_time);
}

void plan_print(const struct plan *p, FILE *out)
{
	fprintf(out, "seed %" PRIu64 "\nnodes %u\n", p->seed, p->nodes);
	if (p->standbys > 0)
		fprintf(out, "standbys %u\n", p->standbys);
	if (p->growth != PLAN_GROWTH_NONE)
		fprintf(out, "growth %u\n", p->growth);
	if (p->framed)
		fprintf(out, "framed 1\n");
	if (p->default_timeouts)
		fprintf(out, "default-timeouts 1\n");
	if (p->rtt_ms > 0)
		fprintf(out, "rtt %u\n", p->rtt_ms);
	if (p->remote > 0)
		fprintf(out, "remote %u\n", p->remote);
	if (p->old_release_node > 0)
		fprintf(out, "held %u\n", p->old_release_node);
	if (p->mcp)
		fprintf(out, "mcp %u\n", p->mcp);
	for (unsigned i = 0; i < p->n_upstreams; i++)
		fprintf(out, "upstream %s %s\n", plan_state_name(p->upstreams[i].state),
		        p->upstreams[i].http ? "http" : "stdio");
	if (p->resources)
		fprintf(out, "resources 1\n");
	if (p->policy)
		fprintf(out, "policy 1\n");
	if (p->retention)
		fprintf(out, "retention 1\n");
	if (p->budget != PLAN_BUDGET_AMPLE)
		fprintf(out, "budget %u\n", p->budget);
	if (p->witnesses != 0)
		fprintf(out, "witnesses %u\n", p->witnesses);
	if (p->grants)
		fprintf(out, "grants 1\n");
	if (p->keys)
		fprintf(out, "keys 1\n");
	if (p->revisions)
		fprintf(out, "revisions 1\n");
	if (p->denials)
		fprintf(out, "denials 1\n");
	if (p->homes)
		fprintf(out, "homes 1\n");
	if (p->reissues)
		fprintf(out, "reissues 1\n");
	if (p->repeats)
		fprintf(out, "repeats 1\n");
	if (p->logins)
		fprintf(out, "logins 1\n");
	fprintf(out, "length %.6f\n", (double)p->length_us / (double)SECOND);
	for (size_t i = 0; i < p->n; i++) {
		const struct plan_fault *f = &p->faults[i];

		fprintf(out, "%.6f %s %u %u for %.6f amount %" PRId64 "\n",
		        (double)f->at_us / (double)SECOND, fault_kind_name(f->kind), f->a, f->b,
		        (double)f->duration_us / (double)SECOND, f->amount);
	}
}

static int64_t seconds_to_us(double seconds)
{
	return (int64_t)(seconds * (double)SECOND + 0.5);
}

/* Plans are trusted input, and out-of-range numbers are rejected by later validation.
 * NOLINTBEGIN(cert-err34-c) */
static bool parse_fault(const char *line, struct plan *p)
{
	struct plan_fault f = {0};
	unsigned all = p->nodes + p->standbys;
	char keyword[32];
	double at;
	double duration;

	if (p->n == SIM_PLAN_MAX || sscanf(line, "%lf %31s %u %u for %lf amount %" SCNd64, &at,
	                                   keyword, &f.a, &f.b, &duration, &f.amount) != 6)
		return false;
	f.at_us = seconds_to_us(at);
	f.duration_us = seconds_to_us(duration);
	while (f.kind < FAULT_KINDS && strcmp(keyword, fault_kind_name(f.kind)) != 0)
		f.kind++;
	if (fault_targets_upstream(f.kind))
		all = p->n_upstreams;
	if (f.kind == FAULT_KINDS || f.a < 1 || f.b > all || (!has_mask(f.kind) && f.a > all) ||
	    (has_peer(f.kind) && f.b < 1))
		return false;
	p->faults[p->n++] = f;
	return true;
}

static bool parse_upstream(const char *line, struct plan *p)
{
	struct plan_upstream upstream = {0};
	char transport[8];
	char state[8];

	if (p->n_upstreams == SIM_UPSTREAMS_MAX ||
	    sscanf(line, "upstream %7s %7s", state, transport) != 2)
		return false;
	while (upstream.state < PLAN_STATES && strcmp(state, plan_state_name(upstream.state)) != 0)
		upstream.state++;
	upstream.http = strcmp(transport, "http") == 0;
	if (upstream.state == PLAN_STATES || (!upstream.http && strcmp(transport, "stdio") != 0))
		return false;
	p->upstreams[p->n_upstreams++] = upstream;
	return true;
}

enum status plan_read(FILE *in, struct plan *ret, unsigned *line)
{
	struct plan p = {0};
	unsigned framed;
	char text[256];
	double length;

	for (*line = 1; fgets(text, sizeof text, in) != NULL; ++*line) {
		if (text[0] == '#' || text[0] == '\n')
			continue;
		if (sscanf(text, "seed %" SCNu64, &p.seed) == 1 ||
		    sscanf(text, "nodes %u", &p.nodes) == 1 ||
		    sscanf(text, "standbys %u", &p.standbys) == 1 ||
		    sscanf(text, "growth %u", &p.growth) == 1 ||
		    sscanf(text, "default-timeouts %u", &p.default_timeouts) == 1 ||
		    sscanf(text, "rtt %u", &p.rtt_ms) == 1 ||
		    sscanf(text, "remote %u", &p.remote) == 1 ||
		    sscanf(text, "witnesses %u", &p.witnesses) == 1 ||
		    sscanf(text, "held %u", &p.old_release_node) == 1)
			continue;
		if (sscanf(text, "length %lf", &length) == 1)
			p.length_us = seconds_to_us(length);
		else if (sscanf(text, "framed %u", &framed) == 1)
			p.framed = framed != 0;
		else if (sscanf(text, "mcp %u", &p.mcp) == 1 ||
		         sscanf(text, "resources %u", &p.resources) == 1 ||
		         sscanf(text, "policy %u", &p.policy) == 1 ||
		         sscanf(text, "retention %u", &p.retention) == 1 ||
		         sscanf(text, "budget %u", &p.budget) == 1 ||
		         sscanf(text, "grants %u", &p.grants) == 1 ||
		         sscanf(text, "revisions %u", &p.revisions) == 1 ||
		         sscanf(text, "denials %u", &p.denials) == 1 ||
		         sscanf(text, "homes %u", &p.homes) == 1 ||
		         sscanf(text, "reissues %u", &p.reissues) == 1 ||
		         sscanf(text, "repeats %u", &p.repeats) == 1 ||
		         sscanf(text, "keys %u", &p.keys) == 1 ||
		         sscanf(text, "logins %u", &p.logins) == 1)
			;
		else if (!parse_upstream(text, &p) && !parse_fault(text, &p))
			return ST_MALFORMED;
	}
	if (p.nodes < 1 || p.nodes > SIM_VOTERS_MAX || p.standbys > SIM_STANDBYS_MAX ||
	    p.rtt_ms > SIM_RTT_MAX_MS || p.remote > p.nodes || p.budget >= PLAN_BUDGETS ||
	    p.growth >= PLAN_GROWTHS || p.length_us <= 0 || (p.mcp >= 2) != (p.n_upstreams > 0) ||
	    ((p.denials || p.homes) && p.n_upstreams == 0))
		return ST_MALFORMED;
	*ret = p;
	return ST_OK;
}
/* NOLINTEND(cert-err34-c) */
