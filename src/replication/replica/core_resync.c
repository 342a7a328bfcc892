/* Full resync state machine.
 *
 *   IDLE      -> COMPARING  an operator requests a resync
 *   COMPARING -> IDLE       all members match, or none can be resynced
 *   COMPARING -> REJOINING  a member was instructed to resync
 *   REJOINING -> COMPARING  that member has rejoined
 *
 * The report shows for each member whether it has the majority's state, with the index and digest.
 * After RESYNC_TIMEOUT_US it is delivered anyway and shows which members have not rejoined. That
 * timeout does not apply to the first comparison, which has its own. */
#include <string.h>

#include "replication/replica/core_internal.h"

enum {
	RESYNC_POLL_US = 250000,  /* short enough for interactive use */
	RESYNC_RETRY_US = 1000000 /* delay after a failed comparison, e.g. during an election */
};

static void finish_resync(struct core *c, enum status st)
{
	struct core_resync *resync = &c->resync;
	struct resync_waiter waiters[RESYNC_WAITERS_MAX];
	const struct resync_report report = resync->report;
	const size_t n = resync->n_waiters;

	memcpy(waiters, resync->waiters, n * sizeof waiters[0]);
	memset(resync, 0, sizeof *resync);
	for (size_t i = 0; i < n; i++)
		waiters[i].cb(waiters[i].arg, st, st == ST_OK ? &report : NULL);
}

static struct resync_node *find_or_add_node(struct resync_report *r, const char *name)
{
	struct resync_node *node;

	for (size_t i = 0; i < r->n; i++) {
		if (strcmp(r->nodes[i].name, name) == 0)
			return &r->nodes[i];
	}
	if (r->n == MEMBERS_MAX)
		return NULL;
	node = &r->nodes[r->n++];
	memcpy(node->name, name, strlen(name) + 1);
	return node;
}

static void record_outcome(const struct core *c, struct resync_node *node,
                           const struct consistency_check *r, const struct consistency_node *from)
{
	const bool compared = from->outcome >= CONSISTENCY_EQUAL;

	if (node->outcome == RESYNC_IN_PROGRESS && !compared)
		return; /* still rejoining */
	node->self = from->self;
	node->replaced |= from->resync_requested;
	node->index = 0;
	node->digest = 0;
	if (compared)
		core_checkpoint_to_state(c, r->index, from->digest, &node->index, &node->digest);
	if (from->resync_requested) {
		node->outcome = RESYNC_IN_PROGRESS;
		node->voter = from->voter;
		node->old_raft_id = from->raft_id;
	} else if (from->outcome == CONSISTENCY_EQUAL) {
		node->outcome = node->replaced ? RESYNC_REPLACED : RESYNC_VERIFIED;
	} else if (compared) {
		node->outcome = RESYNC_DIVERGED;
	} else {
		node->outcome = from->outcome == CONSISTENCY_UNREACHABLE ? RESYNC_UNREACHABLE
		                                                         : RESYNC_NOT_COMPARED;
	}
}

/* Return true if another member is resyncing and this node is not. A node that must resync itself
 * has to reply while it still can. */
static bool must_wait_for_rejoin(const struct resync_report *r)
{
	bool awaited = false;

	for (size_t i = 0; i < r->n; i++) {
		if (r->nodes[i].outcome == RESYNC_IN_PROGRESS && r->nodes[i].self)
			return false;
		awaited |= r->nodes[i].outcome == RESYNC_IN_PROGRESS;
	}
	return awaited;
}

static void on_check_done(void *arg, enum status st, const struct consistency_check *r)
{
	struct core *c = arg;
	struct core_resync *resync = &c->resync;
	const int64_t now_us = c->ops.now_us(c->ops.arg);

	if (resync->stage != RESYNC_COMPARING)
		return; /* the resync has already finished */
	if (st != ST_OK && (resync->report.n == 0 || c->closing)) {
		finish_resync(c, st);
		return;
	}
	for (size_t i = 0; st == ST_OK && i < r->n; i++) {
		struct resync_node *node = find_or_add_node(&resync->report, r->nodes[i].name);

		if (node != NULL)
			record_outcome(c, node, r, &r->nodes[i]);
	}
	if (!must_wait_for_rejoin(&resync->report)) {
		finish_resync(c, ST_OK);
		return;
	}
	resync->stage = RESYNC_REJOINING;
	resync->next_poll_us = now_us + (st == ST_OK ? RESYNC_POLL_US : RESYNC_RETRY_US);
	c->dirty = true;
}

void core_resync(struct core *c, core_resync_cb cb, void *arg)
{
	struct core_resync *resync = &c->resync;

	if (c->closing || resync->n_waiters == RESYNC_WAITERS_MAX) {
		cb(arg, c->closing ? ST_CLOSED : ST_BUSY, NULL);
		return;
	}
	resync->waiters[resync->n_waiters++] = (struct resync_waiter){cb, arg};
	if (resync->stage != RESYNC_IDLE)
		return; /* share the result of the running resync */
	resync->stage = RESYNC_COMPARING;
	resync->deadline_us = c->ops.now_us(c->ops.arg) + RESYNC_TIMEOUT_US;
	core_check_consistency(c, on_check_done, c);
}

/* Return true if the member is reachable again, as a new incarnation in its previous role. */
static bool has_rejoined(const struct core *c, const struct resync_node *node)
{
	for (size_t i = 0; i < c->view.n_members; i++) {
		const struct raft_member *m = &c->view.members[i];

		if (strcmp(m->name, node->name) == 0 && m->id != node->old_raft_id && !m->spare &&
		    (m->voter || !node->voter))
			return cluster_peer_id(c->cluster, m->name) == m->id;
	}
	return false;
}

static bool all_rejoined(const struct core *c)
{
	const struct resync_report *r = &c->resync.report;

	for (size_t i = 0; i < r->n; i++) {
		if (r->nodes[i].outcome == RESYNC_IN_PROGRESS && !has_rejoined(c, &r->nodes[i]))
			return false;
	}
	return true;
}

void core_resync_step(struct core *c, int64_t now_us)
{
	struct core_resync *resync = &c->resync;

	if (resync->report.n == 0)
		return; /* idle, or still in the first comparison */
	if (now_us >= resync->deadline_us) {
		resync->report.timed_out = true;
		finish_resync(c, ST_OK);
	} else if (resync->stage == RESYNC_REJOINING && now_us >= resync->next_poll_us) {
		resync->next_poll_us = now_us + RESYNC_POLL_US;
		if (!all_rejoined(c))
			return;
		resync->stage = RESYNC_COMPARING;
		core_check_consistency(c, on_check_done, c);
	}
}

int64_t core_resync_deadline_us(const struct core *c)
{
	const struct core_resync *resync = &c->resync;

	if (resync->report.n == 0)
		return INT64_MAX;
	return resync->stage == RESYNC_REJOINING && resync->next_poll_us < resync->deadline_us
	           ? resync->next_poll_us
	           : resync->deadline_us;
}

void core_resync_close(struct core *c)
{
	if (c->resync.stage != RESYNC_IDLE)
		finish_resync(c, ST_CLOSED);
}

const char *resync_outcome_name(enum resync_outcome outcome)
{
	static const char *const names[] = {
	    [RESYNC_UNREACHABLE] = "unreachable", [RESYNC_NOT_COMPARED] = "not_compared",
	    [RESYNC_DIVERGED] = "differs",        [RESYNC_IN_PROGRESS] = "starts_over",
	    [RESYNC_REPLACED] = "replaced",       [RESYNC_VERIFIED] = "verified",
	};

	return names[outcome];
}
