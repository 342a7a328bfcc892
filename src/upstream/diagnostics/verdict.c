#include "upstream/diagnostics/verdict.h"

#include "lib/base/principal.h"

void evidence_add_attempt(struct call_evidence *evidence, int64_t now_ms, struct judged_call call)
{
	const bool failed = call.outcome == STREAK_FAILURE;
	const uint64_t client = principal_group(call.principal) != 0
	                            ? principal_name_hash(call.principal)
	                            : call.session;

	call_window_add(&evidence->recent, now_ms, client, failed);
	if (failed)
		failure_sources_add(&evidence->sources, now_ms, call.principal);
	else if (call_window_has_recovered(&evidence->recent))
		evidence->sources = (struct failure_sources){0};
}

enum verdict evidence_judge(struct call_evidence *evidence, int64_t now_ms, bool list_fails)
{
	const enum streak_flag flag = streak_judge(evidence->streak, now_ms);

	/* The successes that end an outage need not have run on this node. */
	if (evidence->flag != STREAK_CLEAR && flag == STREAK_CLEAR)
		evidence->sources = (struct failure_sources){0};
	evidence->flag = flag;
	if (call_window_mostly_fails(&evidence->recent, now_ms) &&
	    failure_sources_are_several(&evidence->sources, now_ms))
		return VERDICT_MOSTLY_FAILS;
	if (flag == STREAK_OF_FAILURES)
		return VERDICT_FAILURES;
	if (flag == STREAK_WITH_TOOL_ERRORS)
		return VERDICT_TOOL_ERRORS;
	return list_fails ? VERDICT_LIST_FAILS : VERDICT_HEALTHY;
}
