/* Prometheus metrics for upstream MCP servers. */
#include "telemetry/metrics/upstream_stats.h"

#include <math.h>

#include "telemetry/metrics/exposition.h"
#include "telemetry/metrics/metrics_view.h"
#include "telemetry/metrics/metrics_write.h"

const char *upstream_state_name(enum upstream_state state)
{
	static const char *const names[] = {
#define UPSTREAM_STATE_NAME(name, word) word,
	    UPSTREAM_STATE_MAP(UPSTREAM_STATE_NAME)
#undef UPSTREAM_STATE_NAME
	};

	return names[state];
}

static void write_per_upstream(struct exposition *x, const struct metrics_view *v,
                               double (*value)(const struct upstream_stats *u))
{
	for (size_t i = 0; i < v->n_upstreams; i++)
		exposition_write_value(x, "server", v->upstreams[i].name, value(&v->upstreams[i]));
}

static double is_up(const struct upstream_stats *u)
{
	return u->state != UPSTREAM_FAILED && u->state != UPSTREAM_STARTING;
}

static double tool_count(const struct upstream_stats *u)
{
	return u->tools;
}

static double process_count(const struct upstream_stats *u)
{
	return u->processes;
}

static double restart_count(const struct upstream_stats *u)
{
	return (double)u->restarts;
}

void metrics_write_upstream_up(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, is_up);
}

void metrics_write_upstream_tools(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, tool_count);
}

void metrics_write_upstream_processes(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, process_count);
}

void metrics_write_upstream_restarts(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, restart_count);
}

static double get_memory(const struct upstream_stats *u)
{
	return u->stdio ? (double)u->memory : NAN;
}

void metrics_write_upstream_memory(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, get_memory);
}

static double get_queued(const struct upstream_stats *u)
{
	return u->stdio ? (double)u->queued : NAN;
}

void metrics_write_upstream_queued(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, get_queued);
}

static double get_processes_max(const struct upstream_stats *u)
{
	return u->stdio ? (double)u->processes_max : NAN;
}

void metrics_write_upstream_processes_max(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, get_processes_max);
}

static double get_evictions(const struct upstream_stats *u)
{
	return u->stdio ? (double)u->evictions : NAN;
}

void metrics_write_upstream_evictions(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, get_evictions);
}

static double get_memory_kills(const struct upstream_stats *u)
{
	return u->stdio ? (double)u->memory_kills : NAN;
}

void metrics_write_upstream_memory_kills(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, get_memory_kills);
}

static double get_rejections(const struct upstream_stats *u)
{
	return u->stdio ? (double)u->rejections : NAN;
}

void metrics_write_upstream_rejections(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, get_rejections);
}

void metrics_write_upstream_node_processes_max(struct exposition *x, const struct metrics_view *v)
{
	if (v->n_upstreams > 0 && v->upstreams[0].node_memory_max > 0)
		exposition_write_value(x, NULL, NULL, (double)v->upstreams[0].node_processes_max);
}

void metrics_write_upstream_node_memory_max(struct exposition *x, const struct metrics_view *v)
{
	if (v->n_upstreams > 0 && v->upstreams[0].node_memory_max > 0)
		exposition_write_value(x, NULL, NULL, (double)v->upstreams[0].node_memory_max);
}

void metrics_write_upstream_seconds(struct exposition *x, const struct metrics_view *v)
{
	for (size_t i = 0; i < v->n_upstreams; i++) {
		const struct exposition_label label = {"server", v->upstreams[i].name};

		exposition_write_histogram(x, &label, 1, &v->upstreams[i].latency);
	}
}

static double get_failures(const struct upstream_stats *u)
{
	return (double)u->health.failures;
}

void metrics_write_upstream_failures(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, get_failures);
}

static double is_failing(const struct upstream_stats *u)
{
	return u->failing;
}

void metrics_write_upstream_failing(struct exposition *x, const struct metrics_view *v)
{
	write_per_upstream(x, v, is_failing);
}
