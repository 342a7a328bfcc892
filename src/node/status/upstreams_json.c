#include "node/status/upstreams_json.h"

#include <math.h>

#include "lib/base/json_text.h"
#include "upstream/process/cgroup_tree.h"

static json_t *ms_or_null(double seconds)
{
	return isnan(seconds) ? json_null() : json_real(seconds * 1000);
}

/* Resource usage and limits of a stdio upstream. */
static json_t *pool_json(const struct upstream_stats *u)
{
	if (!u->stdio)
		return json_null();
	return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:o}", "processes_max",
	                 (json_int_t)u->processes_max, "queued", (json_int_t)u->queued,
	                 "memory_bytes", (json_int_t)u->memory, "evictions",
	                 (json_int_t)u->evictions, "memory_kills", (json_int_t)u->memory_kills,
	                 "rejections", (json_int_t)u->rejections, "node_processes_max",
	                 (json_int_t)u->node_processes_max, "node_memory_max_bytes",
	                 (json_int_t)u->node_memory_max, "cgroup_problem",
	                 json_text_or_null(cgroup_tree_problem()));
}

static json_t *package_json(const struct upstream_package_stats *package)
{
	if (!package->enabled)
		return json_null();
	return json_pack("{s:o, s:b, s:I, s:I, s:o}", "version",
	                 json_text_or_null(package->version), "installing", package->installing,
	                 "outdated_processes", (json_int_t)package->outdated, "updated",
	                 (json_int_t)package->updated, "error", json_text_or_null(package->error));
}

static json_t *upstream_json(const struct upstream_stats *u)
{
	return json_pack(
	    "{s:o, s:o, s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:o, s:o, s:o, s:o, s:o, "
	    "s:I, s:I, s:I, s:b, s:o, s:o, s:I, s:I, s:I, s:o, s:o, s:o, s:o, s:o}",
	    "name", json_text(u->name), "version", json_text_or_null(u->version), "state",
	    upstream_state_name(u->state), "state_ms", (json_int_t)u->state_age_ms, "tools",
	    (json_int_t)u->tools, "resources", (json_int_t)u->resources, "prompts",
	    (json_int_t)u->prompts, "processes", (json_int_t)u->processes, "clients",
	    (json_int_t)u->clients, "calls", (json_int_t)u->calls, "calls_done",
	    (json_int_t)(u->latency.n + u->health.refusals), "restarts", (json_int_t)u->restarts,
	    "p50_ms", ms_or_null(histogram_quantile_s(&u->latency, 0.5)), "p99_ms",
	    ms_or_null(histogram_quantile_s(&u->latency, 0.99)), "why",
	    json_text_or_null(u->last_error), "last_stderr", json_text_or_null(u->last_stderr),
	    "pool", pool_json(u), "conflicts", (json_int_t)u->conflicts, "calls_failed",
	    (json_int_t)u->health.failures, "tool_errors", (json_int_t)u->health.tool_errors,
	    "failing", u->failing, "last_call_error", json_text_or_null(u->health.last_error),
	    "last_call_error_ms",
	    u->health.last_error[0] == '\0' ? json_null() : json_integer(u->last_call_error_age_ms),
	    "recent_calls", (json_int_t)u->recent_calls, "recent_failures",
	    (json_int_t)u->recent_failures, "recent_rerouted", (json_int_t)u->recent_rerouted,
	    "last_denial", json_text_or_null(u->last_denial), "list_error",
	    json_text_or_null(u->list_error), "sandboxed",
	    u->stdio ? json_boolean(u->sandboxed) : json_null(), "shared_scratch",
	    json_text_or_null(u->shared_scratch), "oauth_error", json_text_or_null(u->oauth_error));
}

static json_t *trouble_json(const struct upstream_stats *u)
{
	return json_pack("{s:o, s:I, s:o, s:o, s:o}", "oldest_call_ms",
	                 u->calls == 0 ? json_null() : json_integer(u->oldest_call_ms),
	                 "stalled_calls", (json_int_t)u->stalled_calls, "stalled_request_id",
	                 json_text_or_null(u->stalled_request_id), "last_call_error_request_id",
	                 json_text_or_null(u->health.last_request_id), "failing_kind",
	                 json_text_or_null(u->failing_kind));
}

json_t *upstreams_json(const struct upstream_stats *stats, size_t n)
{
	json_t *list = json_array();

	for (size_t i = 0; i < n; i++) {
		json_t *upstream = upstream_json(&stats[i]);

		(void)json_object_set_new(upstream, "working",
		                          json_boolean(stats[i].check == UPSTREAM_CHECK_PASSED));
		(void)json_object_set_new(upstream, "failing_cause",
		                          json_text_or_null(stats[i].failing_cause));
		(void)json_object_set_new(upstream, "recent_tool_errors",
		                          json_integer((json_int_t)stats[i].recent_tool_errors));
		(void)json_object_update_new(upstream, trouble_json(&stats[i]));
		(void)json_object_set_new(upstream, "package", package_json(&stats[i].package));
		(void)json_array_append_new(list, upstream);
	}
	return list;
}
