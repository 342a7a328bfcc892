#include "upstream/diagnostics/health.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "lib/base/alloc.h"
#include "lib/base/printable.h"
#include "mcp/catalog.h"
#include "mcp/protocol.h"
#include "telemetry/metrics/upstream_stats.h"
#include "upstream/config/config.h"
#include "upstream/config/policy.h"
#include "upstream/core/state.h"
#include "upstream/diagnostics/call_window.h"
#include "upstream/diagnostics/verdict.h"

struct list_failure {
	char error[256]; /* empty if the latest fetch succeeded */
	int64_t since_ms;
};

/* See telemetry/metrics/upstream_stats.h for the meaning of most fields. */
struct health_tracker {
	char version[64];
	uint64_t restarts;
	struct histogram latency;
	struct upstream_health calls;
	struct call_evidence evidence;
	struct call_window recent[CALL_ENDINGS];
	struct call_window rerouted; /* those of its recent failures that were tried again */
	int64_t failing_since_ms;    /* 0 if it was healthy at the last report */
	enum verdict verdict;        /* at the last report */
	uint32_t stalled_calls;      /* likewise */
	enum upstream_state state;   /* likewise */
	int64_t state_since_ms;
	struct list_failure lists[CATALOG_KINDS]
	                         [MCP_GENERATIONS]; /* by kind, then by `sessionless` */
};

struct health_tracker *health_tracker_new(void)
{
	struct health_tracker *tracker = xcalloc(1, sizeof *tracker);

	tracker->latency.scale = SCALE_CALL;
	evidence_init(&tracker->evidence);
	return tracker;
}

void health_tracker_free(struct health_tracker *tracker)
{
	evidence_close(&tracker->evidence);
	free(tracker);
}

struct call_history *upstream_history(const struct upstream *up)
{
	return up->health->evidence.history;
}

uint32_t upstream_stalled_calls(const struct upstream *up)
{
	return up->health->stalled_calls;
}

/* Only the names of listed tools are the upstream's own; a client chooses all others. */
static const char *target_name(const struct call *call)
{
	const bool listed_tool =
	    call->entry->kind == CATALOG_TOOL && call->entry->text.json.len > 0;

	return listed_tool ? call->entry->name : call->method;
}

bool upstream_has_stalled(const struct upstream *up, const struct call *call, int64_t since_ms)
{
	return evidence_shows_stall(&up->health->evidence, upstream_set_now_ms(up->set),
	                            target_name(call), since_ms, up->config->timeout_ms);
}

void upstream_note_abandoned(struct upstream *up, const struct call *call, int64_t since_ms)
{
	evidence_note_abandoned(&up->health->evidence, upstream_set_now_ms(up->set),
	                        target_name(call), since_ms);
}

static void record_error(struct upstream *up, const struct call *call, const char *reason)
{
	struct upstream_health *health = &up->health->calls;
	char text[UPSTREAM_REASON_MAX];
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	health->last_ms = upstream_set_now_ms(up->set);
	health->last_was_timeout = call->timed_out || call->stalled;
	(void)snprintf(health->last_request_id, sizeof health->last_request_id, "%s",
	               call->context.request_id == NULL ? "" : call->context.request_id);
	(void)snprintf(text, sizeof text, "%.64s: %.300s", target_name(call), reason);
	upstream_redact(up->config, text, sizeof text);
	printable_one_line(&b, text);
	if (buf_status(&b) == ST_OK)
		(void)snprintf(health->last_error, sizeof health->last_error, "%s", buf_text(&b));
}

static void count_attempt(struct upstream *up, const struct call *call, enum call_ending ending)
{
	const int64_t now_ms = upstream_set_now_ms(up->set);

	call_window_add(&up->health->recent[ending], now_ms);
	call_history_add(upstream_history(up), now_ms, ending, call->context.caller.principal);
}

/* The text of a tool error is not kept, because it is the user's data. */
void upstream_count_result(struct upstream *up, const struct call *call, const json_t *result,
                           int64_t silent_ms)
{
	if (!mcp_result_is_error(payload_bytes(result))) {
		count_attempt(up, call, ENDING_SUCCESS);
		evidence_note_duration(&up->health->evidence, target_name(call), silent_ms);
		return;
	}
	count_attempt(up, call, ENDING_TOOL_ERROR);
	up->health->calls.tool_errors++;
	record_error(up, call, "the result has isError set");
}

void upstream_count_error(struct upstream *up, const struct call *call, const json_t *error)
{
	json_auto_t *code = payload_member(error, "code");
	const struct upstream_policy *policy = up->config->policy;
	json_auto_t *message = policy != NULL && policy->checks_results
	                           ? json_string("(not kept, because the policy may block it)")
	                           : payload_member(error, "message");
	char reason[256];

	if (!rpc_code_blames_request(json_integer_value(code))) {
		(void)snprintf(reason, sizeof reason, "error %" JSON_INTEGER_FORMAT ": %.200s",
		               json_integer_value(code),
		               json_is_string(message) ? json_string_value(message) : "");
		upstream_count_failed_attempt(up, call, reason, true);
	}
}

void upstream_count_failure(struct upstream *up, const struct call *call, const char *reason)
{
	up->health->calls.refusals++;
	upstream_count_failed_attempt(up, call, reason, true);
}

void upstream_count_failed_attempt(struct upstream *up, const struct call *call, const char *reason,
                                   bool upstream_at_fault)
{
	up->health->calls.failures++;
	if (upstream_at_fault)
		count_attempt(up, call, ENDING_FAILURE);
	record_error(up, call, reason);
}

void upstream_count_reroute(struct upstream *up)
{
	call_window_add(&up->health->rerouted, upstream_set_now_ms(up->set));
}

void upstream_count_latency(struct upstream *up, int64_t duration_us)
{
	histogram_add(&up->health->latency, duration_us);
}

void upstream_count_restart(struct upstream *up)
{
	up->health->restarts++;
}

void upstream_record_version(struct upstream *up, const char *version)
{
	(void)snprintf(up->health->version, sizeof up->health->version, "%s",
	               version == NULL ? "" : version);
}

void upstream_record_lists(struct upstream *up, const struct list_set *lists,
                           enum mcp_generation generation, const char *reason)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	printable_one_line(&text, reason);
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS && buf_text(&text) != NULL; kind++) {
		struct list_failure *failure = &up->health->lists[kind][generation];
		const enum list_state state = lists->kinds[kind].state;

		if (failure->error[0] == '\0')
			failure->since_ms = upstream_set_now_ms(up->set);
		if (state != LIST_ABSENT)
			(void)snprintf(failure->error, sizeof failure->error, "%s",
			               state == LIST_UNCHANGED ? buf_text(&text) : "");
	}
}

void upstream_forget_sessionless_list_failures(struct upstream *up)
{
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
		up->health->lists[kind][MCP_GENERATION_SESSIONLESS].error[0] = '\0';
}

/* Return the first list that has failed, or NULL. Tools come first. */
static const struct list_failure *find_failed_list(const struct health_tracker *tracker)
{
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		for (enum mcp_generation generation = 0; generation < MCP_GENERATIONS;
		     generation++) {
			if (tracker->lists[kind][generation].error[0] != '\0')
				return &tracker->lists[kind][generation];
		}
	}
	return NULL;
}

bool upstream_has_failed_list(const struct upstream *up)
{
	return find_failed_list(up->health) != NULL;
}

/* Many servers with working tools declare other lists that they cannot produce. An upstream that is
 * left with no entries at all is as good as down. */
static void report_lists(const struct health_tracker *tracker, int64_t now_ms,
                         struct upstream_stats *stats)
{
	const struct list_failure *list = find_failed_list(tracker);

	if (list == NULL || (stats->state != UPSTREAM_UP && stats->state != UPSTREAM_IDLE))
		return;
	(void)snprintf(stats->list_error, sizeof stats->list_error, "%s", list->error);
	if (list == &tracker->lists[CATALOG_TOOL][false] ||
	    list == &tracker->lists[CATALOG_TOOL][true] || stats->tools == 0)
		stats->list_failing_ms = now_ms - list->since_ms + 1;
	if (stats->tools + stats->resources + stats->prompts == 0) {
		stats->state = UPSTREAM_FAILED;
		(void)snprintf(stats->last_error, sizeof stats->last_error, "%s", list->error);
	}
}

static void describe_verdict(enum verdict verdict, struct upstream_stats *stats)
{
	char *cause = stats->failing_cause;
	const size_t size = sizeof stats->failing_cause;

	switch (verdict) {
	case VERDICT_HEALTHY:
		break;
	case VERDICT_STALLS:
		(void)snprintf(cause, size,
		               "no response or progress for %" PRId64
		               " s, and no call has succeeded meanwhile",
		               stats->stalled_ms / 1000);
		break;
	case VERDICT_FAILURES:
		(void)snprintf(cause, size, "many of the latest calls failed, last: %.200s",
		               stats->health.last_error);
		break;
	case VERDICT_TOOL_ERRORS:
		(void)snprintf(
		    cause, size,
		    "at least %d calls in a row returned a tool error or failed, last: %.200s",
		    HISTORY_CALLS, stats->health.last_error);
		break;
	case VERDICT_NO_HANDSHAKE:
		(void)snprintf(cause, size,
		               "it has not finished its handshake and listed its tools");
		break;
	case VERDICT_LIST_FAILS:
		(void)snprintf(cause, size, "%s", stats->list_error);
		break;
	}
}

/* The start's timeout does not end the trouble, so it must not end the alarm. */
static bool handshake_is_overdue(const struct health_tracker *tracker,
                                 const struct upstream_stats *stats)
{
	if (stats->state == UPSTREAM_FAILED)
		return tracker->verdict == VERDICT_NO_HANDSHAKE;
	return stats->starting_ms >= VERDICT_STALL_MS;
}

static enum verdict find_verdict(struct health_tracker *tracker, int64_t now_ms,
                                 const struct upstream_stats *stats)
{
	const enum verdict of_calls =
	    evidence_judge(&tracker->evidence, now_ms, stats->stalled_calls);

	if (handshake_is_overdue(tracker, stats))
		return VERDICT_NO_HANDSHAKE;
	if (of_calls == VERDICT_HEALTHY && stats->list_failing_ms > 0)
		return VERDICT_LIST_FAILS;
	return of_calls;
}

static const char *name_verdict(enum verdict verdict, const struct upstream_stats *stats)
{
	static const char *const names[] = {
	    [VERDICT_HEALTHY] = "",        [VERDICT_STALLS] = "stalls",
	    [VERDICT_FAILURES] = "errors", [VERDICT_TOOL_ERRORS] = "tool_errors",
	    [VERDICT_LIST_FAILS] = "list", [VERDICT_NO_HANDSHAKE] = "handshake"};

	if (verdict == VERDICT_FAILURES && stats->health.last_was_timeout)
		return "timeouts";
	return names[verdict];
}

static void report_verdict(struct health_tracker *tracker, int64_t now_ms,
                           struct upstream_stats *stats)
{
	const enum verdict verdict = find_verdict(tracker, now_ms, stats);

	tracker->verdict = verdict;
	tracker->stalled_calls = stats->stalled_calls;
	if (stats->stalled_calls > 0)
		stats->stalled_ms =
		    evidence_silence_ms(&tracker->evidence, now_ms, now_ms - stats->stalled_ms);
	(void)snprintf(stats->failing_kind, sizeof stats->failing_kind, "%s",
	               name_verdict(verdict, stats));
	stats->failing = verdict != VERDICT_HEALTHY;
	if (!stats->failing)
		tracker->failing_since_ms = 0;
	else if (tracker->failing_since_ms == 0)
		tracker->failing_since_ms = now_ms;
	stats->failing_ms = stats->failing ? now_ms - tracker->failing_since_ms : 0;
	describe_verdict(verdict, stats);
}

void health_tracker_report(struct health_tracker *tracker, int64_t now_ms,
                           struct upstream_stats *stats)
{
	const uint64_t rerouted = call_window_total(&tracker->rerouted, now_ms);

	report_lists(tracker, now_ms, stats);
	if (stats->state != tracker->state || tracker->state_since_ms == 0)
		tracker->state_since_ms = now_ms;
	tracker->state = stats->state;
	stats->state_age_ms = now_ms - tracker->state_since_ms;
	(void)snprintf(stats->version, sizeof stats->version, "%s", tracker->version);
	stats->restarts = tracker->restarts;
	stats->latency = tracker->latency;
	stats->health = tracker->calls;
	stats->recent_failures = call_window_total(&tracker->recent[ENDING_FAILURE], now_ms);
	stats->recent_tool_errors = call_window_total(&tracker->recent[ENDING_TOOL_ERROR], now_ms);
	stats->recent_calls = call_window_total(&tracker->recent[ENDING_SUCCESS], now_ms) +
	                      stats->recent_failures + stats->recent_tool_errors;
	stats->recent_rerouted = MIN(rerouted, stats->recent_failures);
	stats->last_call_error_age_ms = now_ms - tracker->calls.last_ms;
	report_verdict(tracker, now_ms, stats);
}
