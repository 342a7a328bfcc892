/* Prometheus metrics for upstream MCP servers. */
#include "metrics/upstream_stats.h"

#include "metrics/exposition.h"
#include "metrics/metrics_put.h"
#include "metrics/metrics_view.h"

const char *upstream_state_name(enum upstream_state state)
{
	static const char *const names[] = {
#define UPSTREAM_STATE_NAME(name, word) word,
	    UPSTREAM_STATE_MAP(UPSTREAM_STATE_NAME)
#undef UPSTREAM_STATE_NAME
	};

	return names[state];
}

static void put(struct exposition *x, const struct metrics_view *v,
                double (*value)(const struct upstream_figures *u))
{
	for (size_t i = 0; i < v->n_upstreams; i++)
		exposition_one(x, "server", v->upstreams[i].name, value(&v->upstreams[i]));
}

static double is_up(const struct upstream_figures *u)
{
	return u->state != UPSTREAM_FAILED && u->state != UPSTREAM_STARTING;
}

static double tools(const struct upstream_figures *u)
{
	return u->tools;
}

static double processes(const struct upstream_figures *u)
{
	return u->processes;
}

static double restarts(const struct upstream_figures *u)
{
	return (double)u->restarts;
}

void put_upstream_up(struct exposition *x, const struct metrics_view *v)
{
	put(x, v, is_up);
}

void put_upstream_tools(struct exposition *x, const struct metrics_view *v)
{
	put(x, v, tools);
}

void put_upstream_processes(struct exposition *x, const struct metrics_view *v)
{
	put(x, v, processes);
}

void put_upstream_restarts(struct exposition *x, const struct metrics_view *v)
{
	put(x, v, restarts);
}

void put_upstream_seconds(struct exposition *x, const struct metrics_view *v)
{
	for (size_t i = 0; i < v->n_upstreams; i++) {
		const struct exposition_label label = {"server", v->upstreams[i].name};

		exposition_histogram(x, &label, 1, &v->upstreams[i].times);
	}
}
