/* Checks the replies that store clients receive.
 *
 * Every reply carries a log index: where a write took effect, or the applied index at a read.
 * Linearizability then reduces to two conditions. First, the index is not older than any that a
 * client had observed when the request was issued, so no reply is stale. Second, a read returns the
 * latest write up to its index, so the store is correct. */
#include <inttypes.h>

#include "sim/checkers/internal.h"
#include "sim/environment/member.h"

static void check_not_stale(struct world *w, const struct op *op)
{
	bool write = !op_is_read(op->kind);
	uint64_t index = write ? op->revision : op->index;

	if (write && op->result != RESULT_OK)
		return;
	if (index < op->min_index || (write && index == op->min_index))
		world_fail(w, CHECK_LINEARIZABLE,
		           "operation %" PRIu64
		           " (%s) of client %u on %s returned stale index %" PRIu64
		           "; index %" PRIu64 " was observed before it was invoked",
		           op->id, write ? "write" : "read", op->client, w->nodes[op->node].name,
		           index, op->min_index);
	if (index > w->checks->max_observed_index)
		w->checks->max_observed_index = index;
}

/* --- Values -------------------------------------------------------------------------- */

static bool took_effect(const struct op *op)
{
	return op->outcome == OUTCOME_OK && op->result == RESULT_OK;
}

/* Verify the put whose value a read returned: it must exist, must not have been rejected, and must
 * have taken effect at only one index. Returns false on a violation. */
static bool check_writer(struct world *w, const struct op *op, const struct op *put)
{
	uint64_t *revision;

	if (put == NULL || put->kind != OP_PUT || put->session != op->session) {
		world_fail(w, CHECK_LINEARIZABLE,
		           "operation %" PRIu64 " read a value that was never written", op->id);
		return false;
	}
	if (put->outcome == OUTCOME_FAIL ||
	    (put->outcome == OUTCOME_OK && put->result != RESULT_OK)) {
		world_fail(w, CHECK_REFUSED,
		           "operation %" PRIu64 " read the value of rejected write %" PRIu64,
		           op->id, put->id);
		return false;
	}
	revision = &w->checks->revisions[put->id - 1];
	if (*revision == 0)
		*revision = took_effect(put) ? put->revision : op->read_revision;
	if (*revision != op->read_revision) {
		world_fail(w, CHECK_ONCE,
		           "operation %" PRIu64 " wrote at entry %" PRIu64 " and again at %" PRIu64,
		           put->id, *revision, op->read_revision);
		return false;
	}
	return true;
}

static void report_lost_write(struct world *w, const struct op *op, uint64_t lost)
{
	world_fail(w, CHECK_LINEARIZABLE,
	           "read %" PRIu64 " at index %" PRIu64
	           " does not reflect acknowledged write %" PRIu64,
	           op->id, op->index, lost);
}

/* Verify that no acknowledged write lies between the write that a read returned and the read's
 * index. To shorten the scan, the session's oldest writes, which have all completed, are summarized
 * by their highest revision. */
static void check_present(struct world *w, const struct op *op)
{
	struct completed_writes *completed = &w->checks->completed[op->session];
	struct completed_writes run = {0, 0};
	uint64_t id = clients_latest_write(w, op->session);
	const struct op *x;

	for (; id > completed->id || (id != 0 && completed->revision > op->read_revision);
	     id = x->prev_write) {
		x = clients_find_op(w, id);
		if (took_effect(x) && x->revision > op->read_revision && x->revision <= op->index) {
			report_lost_write(w, op, id);
			return;
		}
		if (x->outcome == OUTCOME_NONE && id > completed->id)
			run = (struct completed_writes){0, 0};
		else if (run.id == 0)
			run.id = id;
		if (took_effect(x) && x->revision > run.revision)
			run.revision = x->revision;
	}
	if (run.id > completed->id)
		completed->id = run.id;
	if (run.revision > completed->revision)
		completed->revision = run.revision;
}

/* Verify a read that found no session: no acknowledged write may precede it, unless a delete
 * explains the absence. */
static void check_absent(struct world *w, const struct op *op)
{
	uint64_t id = clients_latest_write(w, op->session);
	uint64_t lost = 0;
	const struct op *x;

	for (; id != 0; id = x->prev_write) {
		x = clients_find_op(w, id);
		if (x->kind == OP_DELETE &&
		    (x->outcome == OUTCOME_NONE || x->outcome == OUTCOME_UNKNOWN ||
		     (took_effect(x) && x->revision <= op->index)))
			return;
		if (took_effect(x) && x->revision <= op->index)
			lost = id;
	}
	if (lost != 0)
		report_lost_write(w, op, lost);
}

static void check_value(struct world *w, const struct op *op)
{
	if (!op->present)
		check_absent(w, op);
	else if (op->value == 0 || check_writer(w, op, clients_find_op(w, op->value)))
		check_present(w, op);
}

void check_on_attempt(struct world *w, const struct op *op)
{
	struct node_watch *watch = &w->checks->watches[op->node];

	if (watch->unserved_us == 0)
		watch->unserved_us = w->now_us;
}

/* Distance is not a fault, so every member must serve reads, and not just some majority. */
static void check_distant_read(struct world *w, const struct op *op)
{
	enum { ROUND_TRIPS_MAX = 4, MARGIN_MS = 500 };
	const int64_t elapsed_ms = (w->now_us - op->invoked_us) / 1000;
	const int64_t calm_us = w->plan.n == 0 ? SIM_SETTLED_US : w->settled_us;

	if (w->plan.rtt_ms == 0 || op->kind != OP_READ || calm_us == 0 ||
	    op->invoked_us < calm_us || op->attempts != 1 || !member_is_current(w, op->node))
		return;
	/* Clients lose some replies on purpose, so only the duration is checked. */
	if (elapsed_ms > ROUND_TRIPS_MAX * w->plan.rtt_ms + MARGIN_MS)
		world_fail(w, CHECK_SLOW_LINKS,
		           "a read at %s %s after %" PRId64 " ms, at a round-trip time of %u ms",
		           w->nodes[op->node].name,
		           op->outcome == OUTCOME_OK ? "completed" : "failed", elapsed_ms,
		           w->plan.rtt_ms);
}

void check_op_outcome(struct world *w, const struct op *op)
{
	struct node_watch *watch = &w->checks->watches[op->node];

	history_record_outcome(w, op);
	object_check_on_outcome(w, op);
	check_distant_read(w, op);
	/* Retried operations are exempt: their first attempt went to a node that has since been
	 * removed. */
	if (w->settled_us > 0 && op->invoked_us >= w->settled_us && op->outcome != OUTCOME_OK &&
	    op->attempts == 1 && member_is_current(w, op->node))
		world_fail(w, CHECK_HEALS, "operation %" PRIu64 " at %s failed after healing",
		           op->id, w->nodes[op->node].name);
	if (op->outcome != OUTCOME_OK)
		return;
	watch->ok_us = w->now_us;
	watch->unserved_us = 0;
	if (w->settled_us > 0 && op->invoked_us >= w->settled_us)
		watch->ops_ok++;
	check_not_stale(w, op);
	if (op->kind == OP_READ)
		check_value(w, op);
}
