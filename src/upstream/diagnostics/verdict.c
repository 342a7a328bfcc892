#include "upstream/diagnostics/verdict.h"

#include <sys/param.h>

#include "upstream/diagnostics/call_window.h"

enum {
	FAILURES_MIN = 5, /* of the last HISTORY_CALLS */
	RECOVERY_CALLS = 5,
	STALLS_MIN = 3,
	STALL_FACTOR = 3,  /* times the usual duration */
	OVERDUE_MS = 1000, /* beyond the usual duration */
	TOOLS_MAX = 4096,
	OTHER_USER_MS = VERDICT_STALL_MS, /* how long another user's success counts for */
	EXPIRY_MS = 3600000,
};

/* One way of looking at the latest calls. */
struct criterion {
	bool only_own;     /* it disregards other nodes' calls */
	bool tool_errors;  /* they count as failures */
	size_t needed;     /* failures among the last HISTORY_CALLS */
	int64_t from_us;   /* unless 0, it disregards earlier calls */
	int64_t expiry_ms; /* after this node's latest failure */
};

/* The failures among the last HISTORY_CALLS. Users also include those of the failures just before.
 */
struct tally {
	size_t failures;
	size_t calls_since; /* the latest of them */
	bool has_own;
	bool several_users;
	uint32_t user; /* of any one of them */
};

/* The history, latest call first. */
struct calls {
	size_t n;
	struct ended_call at[HISTORY_LIST_MAX];
};

void evidence_init(struct call_evidence *evidence)
{
	*evidence =
	    (struct call_evidence){.history = call_history_new(), .durations = json_object()};
}

void evidence_close(struct call_evidence *evidence)
{
	call_history_free(evidence->history);
	json_decref(evidence->durations);
}

/* --- Calls that wait ------------------------------------------------------------------------- */

/* A long call counts at once, and quick ones make it fade. */
void evidence_note_duration(struct call_evidence *evidence, const char *tool, int64_t silent_ms)
{
	json_t *known = json_object_get(evidence->durations, tool);
	const int64_t before_ms = json_integer_value(known);
	const int64_t usual_ms = MAX(silent_ms, before_ms - before_ms / 8);

	if (known != NULL)
		(void)json_integer_set(known, usual_ms);
	else if (json_object_size(evidence->durations) < TOOLS_MAX)
		(void)json_object_set_new(evidence->durations, tool, json_integer(usual_ms));
}

/* Return the abandoned calls that still count. */
static struct abandoned_calls current_abandoned(const struct call_evidence *evidence,
                                                int64_t now_ms)
{
	const struct abandoned_calls abandoned = evidence->abandoned;

	if (call_history_last_success_ms(evidence->history) > abandoned.from_ms ||
	    now_ms - abandoned.until_ms >= EXPIRY_MS)
		return (struct abandoned_calls){0};
	return abandoned;
}

int64_t evidence_silence_ms(const struct call_evidence *evidence, int64_t now_ms, int64_t since_ms)
{
	const struct abandoned_calls abandoned = current_abandoned(evidence, now_ms);

	return MAX(now_ms - since_ms,
	           abandoned.silent_ms + now_ms - MAX(since_ms, abandoned.until_ms));
}

/* A call that is canceled before its result is due says nothing about the upstream. */
static bool is_overdue(const json_t *usual_ms, int64_t silent_ms)
{
	return silent_ms >= json_integer_value(usual_ms) + OVERDUE_MS;
}

void evidence_note_abandoned(struct call_evidence *evidence, int64_t now_ms, const char *tool,
                             int64_t since_ms)
{
	const struct abandoned_calls before = current_abandoned(evidence, now_ms);

	if (!is_overdue(json_object_get(evidence->durations, tool), now_ms - since_ms) ||
	    call_history_last_success_ms(evidence->history) > since_ms)
		return;
	evidence->abandoned =
	    (struct abandoned_calls){.calls = before.calls + 1,
	                             .silent_ms = evidence_silence_ms(evidence, now_ms, since_ms),
	                             .from_ms = since_ms,
	                             .until_ms = now_ms};
}

bool evidence_shows_stall(const struct call_evidence *evidence, int64_t now_ms, const char *tool,
                          int64_t since_ms, int64_t timeout_ms)
{
	const json_t *usual_ms = json_object_get(evidence->durations, tool);
	const bool may_be_slow = usual_ms == NULL && call_history_has_success(evidence->history);
	const int64_t patience_ms = may_be_slow ? VERDICT_NEW_TOOL_MS : VERDICT_STALL_MS;
	int64_t silent_ms = now_ms - since_ms;

	if (is_overdue(usual_ms, silent_ms))
		silent_ms = evidence_silence_ms(evidence, now_ms, since_ms);
	return silent_ms >= MIN(patience_ms, timeout_ms / 2) &&
	       silent_ms >= STALL_FACTOR * json_integer_value(usual_ms) &&
	       call_history_last_success_ms(evidence->history) <= since_ms;
}

/* --- Calls that have ended ------------------------------------------------------------------- */

static bool is_failure(const struct ended_call *call, struct criterion criterion)
{
	return call->ending == ENDING_FAILURE ||
	       (call->ending == ENDING_TOOL_ERROR && criterion.tool_errors);
}

static struct tally count_failures(const struct calls *calls, struct criterion criterion)
{
	struct tally tally = {.calls_since = SIZE_MAX};
	size_t seen = 0;

	for (const struct ended_call *call = calls->at; call < calls->at + calls->n; call++) {
		const bool failed = is_failure(call, criterion);

		if (criterion.only_own && !call->is_own)
			continue;
		if (criterion.from_us != 0 && call->at_us < criterion.from_us)
			break;
		if (seen >= HISTORY_CALLS && !failed)
			break;
		if (failed && tally.failures == 0)
			tally = (struct tally){.calls_since = seen, .user = call->user};
		if (failed) {
			tally.failures += seen < HISTORY_CALLS;
			tally.has_own |= call->is_own;
			tally.several_users |= call->user == 0 || call->user != tally.user;
		}
		seen++;
	}
	return tally;
}

static bool has_recent_own_failure(const struct calls *calls, int64_t now_ms,
                                   struct criterion criterion)
{
	for (const struct ended_call *call = calls->at; call < calls->at + calls->n; call++) {
		if (call->is_own && is_failure(call, criterion))
			return call->at_us > (now_ms - criterion.expiry_ms) * 1000;
	}
	return false;
}

/* If all failures are one user's, tool errors do not count, and the rest count only while nobody
 * else succeeds. A principal that is not one user, such as the shared token, counts as several. */
static bool is_one_users_problem(const struct calls *calls, int64_t now_ms,
                                 struct criterion criterion, struct tally tally)
{
	if (tally.several_users)
		return false;
	if (criterion.tool_errors)
		return true;
	for (const struct ended_call *call = calls->at; call < calls->at + calls->n; call++) {
		if (call->ending == ENDING_SUCCESS && call->user != tally.user)
			return call->at_us > (now_ms - OTHER_USER_MS) * 1000;
	}
	return false;
}

/* It takes less to stay failing than to become so, or a partial outage would come and go. */
static bool is_met(const struct calls *calls, int64_t now_ms, struct criterion criterion,
                   bool was_met)
{
	const struct tally tally = count_failures(calls, criterion);

	if (tally.calls_since >= RECOVERY_CALLS)
		return false;
	if (!was_met && (tally.failures < criterion.needed || !tally.has_own))
		return false;
	return has_recent_own_failure(calls, now_ms, criterion) &&
	       !is_one_users_problem(calls, now_ms, criterion, tally);
}

/* The successes that end an outage of the whole cluster need not run on this node. */
static void judge_failures(struct call_evidence *evidence, const struct calls *calls,
                           int64_t now_ms)
{
	const struct criterion cluster = {.needed = FAILURES_MIN, .expiry_ms = EXPIRY_MS};
	struct criterion node = {
	    .only_own = true, .needed = FAILURES_MIN, .expiry_ms = CALL_WINDOW_MS};
	const struct tally tally = count_failures(calls, cluster);
	const bool stalls_became_failures = evidence->stalls && tally.calls_since == 0;

	evidence->cluster_fails =
	    is_met(calls, now_ms, cluster, evidence->cluster_fails || stalls_became_failures);
	if (evidence->cluster_fails) {
		evidence->was_outage |= tally.failures == HISTORY_CALLS;
	} else if (evidence->was_outage) {
		evidence->was_outage = false;
		evidence->outage_over_us = now_ms * 1000;
	}
	node.from_us = evidence->outage_over_us;
	evidence->node_fails = is_met(calls, now_ms, node, evidence->node_fails);
}

/* Tool errors are common, and news of a success between them may still be on its way. */
static void judge_tool_errors(struct call_evidence *evidence, const struct calls *calls,
                              int64_t now_ms)
{
	const struct criterion criterion = {
	    .tool_errors = true, .needed = HISTORY_CALLS, .expiry_ms = EXPIRY_MS};

	if (!is_met(calls, now_ms, criterion, evidence->tools_fail)) {
		evidence->tools_fail = false;
		evidence->tools_doubt_ms = 0;
		return;
	}
	if (evidence->tools_doubt_ms == 0 ||
	    evidence->tools_doubt_ms <= call_history_last_success_ms(evidence->history))
		evidence->tools_doubt_ms = now_ms;
	evidence->tools_fail |= now_ms - evidence->tools_doubt_ms >= VERDICT_SETTLE_MS;
}

enum verdict evidence_judge(struct call_evidence *evidence, int64_t now_ms, uint32_t own_stalls)
{
	const uint64_t stalls = own_stalls + current_abandoned(evidence, now_ms).calls +
	                        call_history_count_peer_stalls(evidence->history, now_ms);
	struct calls calls;

	calls.n = call_history_list(evidence->history, calls.at);
	judge_failures(evidence, &calls, now_ms);
	judge_tool_errors(evidence, &calls, now_ms);
	evidence->stalls = own_stalls > 0 && (stalls >= STALLS_MIN || evidence->stalls);
	if (evidence->stalls)
		return VERDICT_STALLS;
	if (evidence->cluster_fails || evidence->node_fails)
		return VERDICT_FAILURES;
	return evidence->tools_fail ? VERDICT_TOOL_ERRORS : VERDICT_HEALTHY;
}
