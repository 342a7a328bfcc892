/* Checks that a sessionless write runs once if its client sends it again after a node has failed,
 * and that all other identical calls run. A node cannot tell a reissue from an identical call that
 * is sent on purpose, so either may receive the outcome of a lost call. */
#include <inttypes.h>
#include <string.h>

#include "sim/checkers/outcome.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/reissuer.h"
#include "sim/workloads/tool.h"

/* All requests of a run, in the order in which they were sent. */
struct requests {
	struct world *world;
	const struct reissuer_request *begin;
	const struct reissuer_request *end;
};

static bool has_run(const struct world *w, const struct reissuer_request *request)
{
	return tools_ledger_entry(w, request->call)->runs > 0;
}

/* Return the request whose stream record awaits this one, or NULL if there may be none. A full
 * store has no room for records, and a node whose clock stops cannot notice its pause. */
static const struct reissuer_request *find_lost_request(const struct world *w,
                                                        const struct reissuer_request *request)
{
	if (w->plan.budget != PLAN_BUDGET_AMPLE || w->untrusted_clocks)
		return NULL;
	for (const struct reissuer_request *r = request->previous; r != NULL; r = r->previous) {
		if (r->is_cut_off || (r->end == REISSUER_BROKEN && !r->is_lost))
			return NULL;
		if (r->has_record)
			return r;
		if (has_run(w, r))
			return NULL;
	}
	return NULL;
}

static bool is_reissue_of(const struct reissuer_request *request,
                          const struct reissuer_request *earlier)
{
	while (request != NULL && request != earlier)
		request = request->previous;
	return request != NULL;
}

/* Return whether a request on the client's other connection may have claimed the lost call. */
static bool has_rival(const struct requests *all, const struct reissuer_request *request,
                      const struct reissuer_request *lost)
{
	for (const struct reissuer_request *r = all->begin; r < all->end; r++) {
		const bool ended_before = r->end != REISSUER_WAITING && r->ended_us < lost->sent_us;
		const bool began_after =
		    request->end != REISSUER_WAITING && r->sent_us > request->ended_us;

		if (r->client != request->client || ended_before || began_after)
			continue;
		if (!is_reissue_of(request, r) && !is_reissue_of(r, request) &&
		    !has_run(all->world, r))
			return true;
	}
	return false;
}

static void check_runs_once(const struct requests *all, const struct reissuer_request *request)
{
	const struct reissuer_request *lost = find_lost_request(all->world, request);

	if (lost == NULL || has_rival(all, request, lost))
		return;
	all->world->stats.calls[SIM_CALL_REISSUED]++;
	if (has_run(all->world, request))
		world_fail(all->world, CHECK_CALL_REISSUE,
		           "call %" PRIu64 " ran, although it is the reissue of lost call %" PRIu64,
		           request->call, lost->call);
}

/* A node that fails between a response and the removal of its record leaves that record lost. One
 * that is paused may still complete a response whose record has been claimed meanwhile. */
static void check_answers_once(const struct requests *all, const struct reissuer_request *request)
{
	if (request->is_disturbed_late)
		return;
	for (const struct reissuer_request *r = all->begin; r < request; r++) {
		if (r->result_of == request->result_of && !r->is_disturbed_late)
			world_fail(all->world, CHECK_CALL_REISSUE,
			           "calls %" PRIu64 " and %" PRIu64
			           " both received the result of call %" PRIu64,
			           r->call, request->call, request->result_of);
	}
}

/* Return whether a fault has met a request whose outcome this one may have received. */
static bool follows_fault(const struct requests *all, const struct reissuer_request *request)
{
	for (const struct reissuer_request *r = all->begin; r < all->end; r++) {
		const bool may_be_origin = request->result_of == 0 || request->result_of == r->call;

		if (r != request && r->client == request->client && may_be_origin &&
		    r->is_disturbed && r->sent_us < request->ended_us)
			return true;
	}
	return false;
}

static void check_result(const struct requests *all, const struct reissuer_request *request)
{
	struct world *w = all->world;
	const struct reissuer_request *origin = all->begin;

	while (origin < all->end && origin->call != request->result_of)
		origin++;
	if (origin == all->end || origin->client != request->client ||
	    tools_ledger_entry(w, origin->call)->completed_variants == 0)
		world_fail(w, CHECK_CALL_RESULT,
		           "call %" PRIu64 " received the result of call %" PRIu64
		           ", which is not its client's or has none",
		           request->call, request->result_of);
	else if (request->has_note != (origin != request))
		world_fail(w, CHECK_CALL_REISSUE,
		           "call %" PRIu64 " received the result of call %" PRIu64 " %s the note",
		           request->call, origin->call, request->has_note ? "with" : "without");
	check_answers_once(all, request);
}

static void check_noted(const struct requests *all, const struct reissuer_request *request)
{
	struct world *w = all->world;

	w->stats.calls[SIM_CALL_JOINED]++;
	if (has_run(w, request))
		world_fail(w, CHECK_CALL_REISSUE, "call %" PRIu64 " ran, but was told otherwise",
		           request->call);
	if (!follows_fault(all, request))
		world_fail(w, CHECK_CALL_REISSUE,
		           "call %" PRIu64 " did not run, although no fault met an identical call",
		           request->call);
}

/* Without a fault, a call ends with the outcome of a lost call or with its own result. */
static void check_undisturbed(const struct requests *all, const struct reissuer_request *request)
{
	struct world *w = all->world;
	const struct ledger_entry *entry = tools_ledger_entry(w, request->call);

	if (request->end == REISSUER_WAITING || request->end == REISSUER_HUNG_UP ||
	    w->plan.budget != PLAN_BUDGET_AMPLE)
		return;
	if (entry->tool->upstream && sim_upstream_disrupted_since(w, entry->upstream, 0))
		return;
	if (request->has_note || request->result_of != 0)
		return;
	if (request->end != REISSUER_ANSWERED || has_run(w, request) ||
	    !follows_fault(all, request))
		world_fail(w, CHECK_CALL_ANSWERED,
		           "call %" PRIu64 " failed in a fault-free cluster", request->call);
}

void check_reissues(struct world *w, const struct reissuer_request *requests, size_t n)
{
	const struct requests all = {w, requests, requests + n};

	for (const struct reissuer_request *request = all.begin; request < all.end; request++) {
		check_runs_once(&all, request);
		if (request->result_of != 0)
			check_result(&all, request);
		if (request->has_note)
			check_noted(&all, request);
		if (!request->is_disturbed)
			check_undisturbed(&all, request);
	}
}

void check_reissuer_error(struct world *w, const struct reissuer_request *request, unsigned status,
                          const char *text)
{
	const struct reissuer_request *lost = find_lost_request(w, request);
	const struct outcome_reply reply = {.text = text, .status = status};
	const bool denies_execution = outcome_violation(&reply, 1) != NULL;

	if (denies_execution && lost != NULL && has_run(w, lost) && status != 200)
		world_fail(w, CHECK_CALL_OUTCOME,
		           "call %" PRIu64 " ran, and its reissue %" PRIu64 " got %u %s",
		           lost->call, request->call, status, text);
	if (denies_execution && status == 200)
		tools_report_not_run(w, request->call);
}
