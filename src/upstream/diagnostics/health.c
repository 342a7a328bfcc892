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
#include "upstream/diagnostics/verdict.h"

/* A canceled call suggests a hung upstream after this long, or after this part of its timeout. */
enum { HUNG_CALL_MS = 30000, HUNG_CALL_TIMEOUT_DIVISOR = 10 };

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
	struct call_window rerouted;    /* those of its recent failures that were tried again */
	struct call_window tool_errors; /* those of its recent calls that had isError */
	int64_t failing_since_ms;       /* 0 if it was healthy at the last report */
	enum upstream_state state;      /* at the last report */
	int64_t state_since_ms;
	struct list_failure lists[CATALOG_KINDS]
	                         [MCP_GENERATIONS]; /* by kind, then by `sessionless` */
};

struct health_tracker *health_tracker_new(void)
{
	struct health_tracker *tracker = xcalloc(1, sizeof *tracker);

	tracker->latency.scale = SCALE_CALL;
	tracker->evidence.streak = streak_new();
	return tracker;
}

void health_tracker_free(struct health_tracker *tracker)
{
	streak_free(tracker->evidence.streak);
	free(tracker);
}

struct streak *upstream_streak(const struct upstream *up)
{
	return up->health->evidence.streak;
}

static void record_error(struct upstream *up, const struct call *call, const char *reason)
{
	struct upstream_health *health = &up->health->calls;
	const bool listed_tool =
	    call->entry->kind == CATALOG_TOOL && call->entry->text.json.len > 0;
	char text[UPSTREAM_REASON_MAX];
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	health->last_ms = upstream_set_now_ms(up->set);
	(void)snprintf(text, sizeof text, "%.64s: %.300s",
	               listed_tool ? call->entry->name : call->method, reason);
	upstream_redact(up->config, text, sizeof text);
	printable_text(&b, text);
	if (buf_status(&b) == ST_OK)
		(void)snprintf(health->last_error, sizeof health->last_error, "%s", buf_text(&b));
}

static void count_attempt(struct upstream *up, const struct call *call, enum streak_outcome outcome)
{
	evidence_add_attempt(
	    &up->health->evidence, upstream_set_now_ms(up->set),
	    (struct judged_call){outcome, call->context.caller.principal, call->session});
}

static void count_outcome(struct upstream *up, const struct call *call, enum streak_outcome outcome)
{
	streak_add(upstream_streak(up), upstream_set_now_ms(up->set), outcome,
	           call->context.caller.principal);
}

/* The text of a tool error is not kept, because it is the user's data. */
void upstream_count_result(struct upstream *up, const struct call *call, const json_t *result)
{
	const enum streak_outcome outcome =
	    mcp_result_is_error(payload_bytes(result)) ? STREAK_TOOL_ERROR : STREAK_SUCCESS;

	count_attempt(up, call, outcome);
	count_outcome(up, call, outcome);
	if (outcome == STREAK_SUCCESS)
		return;
	up->health->calls.tool_errors++;
	call_window_add(&up->health->tool_errors, upstream_set_now_ms(up->set), 0, true);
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
		upstream_count_last_attempt(up, call);
	}
}

void upstream_count_failure(struct upstream *up, const struct call *call, const char *reason)
{
	up->health->calls.refusals++;
	upstream_count_failed_attempt(up, call, reason, true);
	upstream_count_last_attempt(up, call);
}

void upstream_count_failed_attempt(struct upstream *up, const struct call *call, const char *reason,
                                   bool upstream_at_fault)
{
	up->health->calls.failures++;
	if (upstream_at_fault)
		count_attempt(up, call, STREAK_FAILURE);
	record_error(up, call, reason);
}

void upstream_count_last_attempt(struct upstream *up, const struct call *call)
{
	count_outcome(up, call, STREAK_FAILURE);
}

void upstream_count_cancellation(struct upstream *up, const struct call *call, int64_t waited_ms)
{
	char reason[64];

	if (waited_ms < MIN(HUNG_CALL_MS, up->config->timeout_ms / HUNG_CALL_TIMEOUT_DIVISOR))
		return;
	(void)snprintf(reason, sizeof reason, "canceled after %" PRId64 " s without a response",
	               waited_ms / 1000);
	count_outcome(up, call, STREAK_TOOL_ERROR);
	record_error(up, call, reason);
}

void upstream_count_reroute(struct upstream *up)
{
	call_window_add(&up->health->rerouted, upstream_set_now_ms(up->set), 0, true);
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

	printable_text(&text, reason);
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
	case VERDICT_MOSTLY_FAILS:
		(void)snprintf(
		    cause, size, "%" PRIu64 " of %" PRIu64 " recent calls failed, last: %.200s",
		    stats->recent_failures, stats->recent_calls, stats->health.last_error);
		break;
	case VERDICT_FAILURES:
		(void)snprintf(cause, size, "at least %d calls in a row failed, last: %.200s",
		               STREAK_FAILURES, stats->health.last_error);
		break;
	case VERDICT_TOOL_ERRORS:
		(void)snprintf(
		    cause, size,
		    "at least %d calls in a row returned a tool error or failed, last: %.200s",
		    STREAK_FAILURES, stats->health.last_error);
		break;
	case VERDICT_LIST_FAILS:
		(void)snprintf(cause, size, "%s", stats->list_error);
		break;
	}
}

static void report_verdict(struct health_tracker *tracker, int64_t now_ms,
                           struct upstream_stats *stats)
{
	const enum verdict verdict =
	    evidence_judge(&tracker->evidence, now_ms, stats->list_failing_ms > 0);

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
	const struct call_counts recent = call_window_totals(&tracker->evidence.recent, now_ms);
	const uint64_t rerouted = call_window_totals(&tracker->rerouted, now_ms).calls;

	report_lists(tracker, now_ms, stats);
	if (stats->state != tracker->state || tracker->state_since_ms == 0)
		tracker->state_since_ms = now_ms;
	tracker->state = stats->state;
	stats->state_age_ms = now_ms - tracker->state_since_ms;
	(void)snprintf(stats->version, sizeof stats->version, "%s", tracker->version);
	stats->restarts = tracker->restarts;
	stats->latency = tracker->latency;
	stats->health = tracker->calls;
	stats->recent_calls = recent.calls;
	stats->recent_failures = recent.failures;
	stats->recent_rerouted = rerouted < recent.failures ? rerouted : recent.failures;
	stats->recent_tool_errors = call_window_totals(&tracker->tool_errors, now_ms).calls;
	stats->last_call_error_age_ms = now_ms - tracker->calls.last_ms;
	report_verdict(tracker, now_ms, stats);
}
