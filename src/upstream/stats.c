/* Per-upstream statistics. */
#include <stdio.h>
#include <string.h>

#include "base/principal.h"
#include "base/printable.h"
#include "mcp/payload.h"
#include "mcp/protocol.h"
#include "upstream/internal.h"
#include "upstream/secrets.h"

/* --- Outcomes of calls ----------------------------------------------------------------------- */

static void extend_streak(struct upstream *up, const struct call *c, const char *reason)
{
	struct upstream_health *health = &up->health;
	const bool listed_tool = c->entry->kind == CATALOG_TOOL && c->entry->text.json.len > 0;
	char text[UPSTREAM_REASON_MAX];
	struct buf b;

	health->streak++;
	health->last_ms = upstream_set_now_ms(up->set);
	(void)snprintf(text, sizeof text, "%.64s: %.300s", listed_tool ? c->entry->name : c->method,
	               reason);
	secrets_redact(up, text, sizeof text);
	buf_init(&b, SIZE_MAX);
	printable_text(&b, text);
	if (buf_status(&b) == ST_OK)
		(void)snprintf(health->last_error, sizeof health->last_error, "%s", buf_text(&b));
	buf_close(&b);
}

static void count_recent(struct upstream *up, const struct call *c, bool failed)
{
	const char *principal = c->context.caller.principal;

	call_window_add(
	    &up->recent, upstream_set_now_ms(up->set),
	    principal_group(principal) != 0 ? principal_name_hash(principal) : c->session, failed);
}

/* The text of a tool error is not kept, because it is the user's data. */
void upstream_count_result(struct upstream *up, const struct call *c, const json_t *result)
{
	count_recent(up, c, false);
	if (!mcp_result_is_error(payload_bytes(result))) {
		up->health.streak = 0;
		return;
	}
	up->health.tool_errors++;
	extend_streak(up, c, "the result has isError set");
}

void upstream_count_error(struct upstream *up, const struct call *c, const json_t *error)
{
	json_t *code = payload_member(error, "code");
	json_t *message = payload_member(error, "message");
	char reason[256];

	if (!rpc_code_blames_request(json_integer_value(code))) {
		(void)snprintf(reason, sizeof reason, "error %" JSON_INTEGER_FORMAT ": %.200s",
		               json_integer_value(code),
		               json_is_string(message) ? json_string_value(message) : "");
		upstream_count_failure(up, c, reason, true);
	}
	json_decref(code);
	json_decref(message);
}

void upstream_count_failure(struct upstream *up, const struct call *c, const char *reason,
                            bool upstream_at_fault)
{
	up->health.failures++;
	if (upstream_at_fault)
		count_recent(up, c, true);
	extend_streak(up, c, reason);
}

/* --- Reporting ------------------------------------------------------------------------------- */

/* Derive the reported state. any_ready is true if an instance has completed its handshake. An
 * upstream that fails repeatedly is reported as failed even during a new start attempt. */
static enum upstream_state derive_state(const struct upstream *up,
                                        const struct upstream_stats *stats, bool any_ready)
{
	const bool listed = json_object_get(up->lists, "tools") != NULL;

	if (stats->processes > 0 && (any_ready || up->backoff.failures == 0))
		return listed ? UPSTREAM_UP : UPSTREAM_STARTING;
	if (up->cluster_wide && !up->placed_here)
		return UPSTREAM_REMOTE;
	if (up->backoff.failures > 0)
		return UPSTREAM_FAILED;
	return listed ? UPSTREAM_IDLE : UPSTREAM_STARTING;
}

static bool count_instances(const struct upstream *up, struct upstream_stats *stats)
{
	bool any_ready = false;
	struct queue *pos;
	struct queue *next;
	struct queue *call;
	struct queue *next_call;

	QUEUE_EACH (pos, next, &up->instances) {
		const struct instance *inst = CONTAINER_OF(pos, struct instance, link);

		any_ready = any_ready || instance_is_ready(inst);
		stats->processes += instance_is_running(inst);
		stats->clients += inst->assigned && instance_is_running(inst);
		QUEUE_EACH (call, next_call, &inst->calls)
			stats->calls++;
	}
	return any_ready;
}

static void collect_health(struct upstream *up, int64_t now_ms, struct upstream_stats *stats)
{
	const struct call_counts recent = call_window_totals(&up->recent, now_ms);
	const bool mostly_fails = call_window_mostly_fails(&up->recent, now_ms);

	if (!mostly_fails)
		up->mostly_failing_since_ms = 0;
	else if (up->mostly_failing_since_ms == 0)
		up->mostly_failing_since_ms = now_ms;
	stats->health = up->health;
	stats->recent_calls = recent.calls;
	stats->recent_failures = recent.failures;
	stats->last_call_error_age_ms = now_ms - up->health.last_ms;
	stats->mostly_failing_ms = mostly_fails ? now_ms - up->mostly_failing_since_ms : 0;
	stats->failing = mostly_fails || (up->health.streak >= UPSTREAM_FAILING_CALLS &&
	                                  now_ms - up->health.last_ms < UPSTREAM_FAILING_MS);
}

static void collect_stats(struct upstream *up, struct upstream_stats *stats)
{
	const int64_t now_ms = upstream_set_now_ms(up->set);

	memset(stats, 0, sizeof *stats);
	(void)snprintf(stats->name, sizeof stats->name, "%s", up->name);
	(void)snprintf(stats->version, sizeof stats->version, "%s", up->version);
	(void)snprintf(stats->last_error, sizeof stats->last_error, "%s", up->last_error);
	(void)snprintf(stats->last_stderr, sizeof stats->last_stderr, "%s", up->last_stderr);
	stats->tools = (uint32_t)up->entry_counts[CATALOG_TOOL];
	stats->resources =
	    (uint32_t)(up->entry_counts[CATALOG_RESOURCE] + up->entry_counts[CATALOG_TEMPLATE]);
	stats->prompts = (uint32_t)up->entry_counts[CATALOG_PROMPT];
	stats->conflicts = up->catalog.conflicts;
	stats->restarts = up->restarts;
	stats->latency = up->latency;
	collect_health(up, now_ms, stats);
	process_pool_get_stats(up, stats);
	stats->state = derive_state(up, stats, count_instances(up, stats));
	if (stats->state != up->state || up->state_since_ms == 0)
		up->state_since_ms = now_ms;
	up->state = stats->state;
	stats->state_age_ms = now_ms - up->state_since_ms;
}

/* Report an entry that could not be used as a failed upstream, so that it is not overlooked. */
static void collect_skipped(const struct upstream_set *set, const char *name, const json_t *skip,
                            struct upstream_stats *stats)
{
	*stats = (struct upstream_stats){.state = UPSTREAM_FAILED,
	                                 .state_age_ms = upstream_set_now_ms(set) - set->skipped_ms,
	                                 .latency.scale = SCALE_REQUEST};
	(void)snprintf(stats->name, sizeof stats->name, "%s", name);
	(void)snprintf(stats->last_error, sizeof stats->last_error, "skipped: %s",
	               skipped_reason(skip));
}

size_t upstream_set_get_stats(struct upstream_set *set, struct upstream_stats ret[UPSTREAMS_MAX])
{
	struct queue *pos;
	struct queue *next;
	const char *name;
	json_t *skip;
	size_t n = 0;

	QUEUE_EACH (pos, next, &set->upstreams) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (n < UPSTREAMS_MAX && !up->removed)
			collect_stats(up, &ret[n++]);
	}
	json_object_foreach (set->skipped, name, skip) {
		if (n < UPSTREAMS_MAX && skipped_status(skip) != ST_REFUSED)
			collect_skipped(set, name, skip, &ret[n++]);
	}
	return n;
}
