/* Prometheus metrics for upstream MCP servers. */
#include "metrics/upstream_stats.h"

#include "metrics/exposition.h"
#include "metrics/metrics_view.h"
#include "metrics/metrics_write.h"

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

void metrics_write_upstream_seconds(struct exposition *x, const struct metrics_view *v)
{
	for (size_t i = 0; i < v->n_upstreams; i++) {
		const struct exposition_label label = {"server", v->upstreams[i].name};

		exposition_write_histogram(x, &label, 1, &v->upstreams[i].latency);
	}
}
