#include "telemetry/metrics/metrics_write.h"

#include <math.h>
#include <stdio.h>

#include "telemetry/metrics/exposition.h"
#include "telemetry/metrics/metrics_runbook.h"
#include "telemetry/metrics/metrics_view.h"

void metrics_write_node_network_receive_errors(struct exposition *x, const struct metrics_view *v)
{
	for (size_t i = 0; i < v->n_devices; i++)
		exposition_write_value(x, "device", v->devices[i].name,
		                       v->devices[i].receive_errors);
}

void metrics_write_runbook_target(struct exposition *x, const struct metrics_view *v)
{
	struct runbook_metric all[RUNBOOK_METRICS];

	runbook_metrics_compute(v->recorded, all);
	for (unsigned i = 0; i < RUNBOOK_METRICS; i++)
		exposition_write_value(x, "metric", all[i].label, all[i].target);
}

void metrics_write_runbook_value(struct exposition *x, const struct metrics_view *v)
{
	struct runbook_metric all[RUNBOOK_METRICS];

	runbook_metrics_compute(v->recorded, all);
	for (unsigned i = 0; i < RUNBOOK_METRICS; i++)
		exposition_write_value(x, "metric", all[i].label, all[i].value);
}

void metrics_write_partition_recoveries(struct exposition *x, const struct metrics_view *v)
{
	exposition_write_value(x, "kind", "automatic", (double)v->recorded->auto_recoveries);
	exposition_write_value(x, "kind", "manual", (double)v->recorded->manual_recoveries);
}

void metrics_write_node_state(struct exposition *x, const struct metrics_view *v)
{
	for (unsigned i = 0; i < CLUSTER_STATE_COUNT; i++)
		exposition_write_value(x, "state", cluster_state_name((enum cluster_state)i),
		                       v->state == i ? 1 : 0);
}

void metrics_write_state_changes(struct exposition *x, const struct metrics_view *v)
{
	for (unsigned i = 0; i < CLUSTER_STATE_COUNT; i++)
		exposition_write_value(x, "state", cluster_state_name((enum cluster_state)i),
		                       (double)v->recorded->state_changes[i]);
}

void metrics_write_shutdown_countdowns(struct exposition *x, const struct metrics_view *v)
{
	static const char *const names[] = {[COUNTDOWN_STARTED] = "begun",
	                                    [COUNTDOWN_ABORTED] = "aborted",
	                                    [COUNTDOWN_EXPIRED] = "over"};

	for (unsigned i = 0; i < METRIC_COUNTDOWNS; i++)
		exposition_write_value(x, "outcome", names[i], (double)v->recorded->countdowns[i]);
}

void metrics_write_alarm_active(struct exposition *x, const struct metrics_view *v)
{
	for (unsigned i = 0; i < ALARM_COUNT; i++)
		exposition_write_value(x, "alarm", alarm_label((enum alarm)i),
		                       v->alarms_active[i] > 0 ? 1 : 0);
}

void metrics_write_alarms(struct exposition *x, const struct metrics_view *v)
{
	for (unsigned i = 0; i < ALARM_COUNT; i++)
		exposition_write_value(x, "alarm", alarm_label((enum alarm)i),
		                       (double)v->recorded->alarms[i]);
}

void metrics_write_limit_in_use(struct exposition *x, const struct metrics_view *v)
{
	for (size_t i = 0; i < v->n_limits; i++) {
		if (!isnan(v->limits[i].in_use))
			exposition_write_value(x, "limit", v->limits[i].name, v->limits[i].in_use);
	}
}

void metrics_write_limit(struct exposition *x, const struct metrics_view *v)
{
	for (size_t i = 0; i < v->n_limits; i++)
		exposition_write_value(x, "limit", v->limits[i].name, v->limits[i].limit);
}

void metrics_write_limit_refusals(struct exposition *x, const struct metrics_view *v)
{
	for (size_t i = 0; i < v->n_limits; i++)
		exposition_write_value(x, "limit", v->limits[i].name, v->limits[i].refusals);
}

void metrics_write_operation_seconds(struct exposition *x, const struct metrics_view *v)
{
	static const char *const names[] = {
#define OPERATION_WORD(name, word) word,
	    METRIC_OPERATION_MAP(OPERATION_WORD)
#undef OPERATION_WORD
	};

	for (unsigned o = 0; o < METRIC_OPERATIONS; o++) {
		const struct exposition_label labels[] = {{"endpoint", "api"},
		                                          {"operation", names[o]}};

		exposition_write_histogram(x, labels, 2, &v->recorded->operations[o]);
	}
}

void metrics_write_operations(struct exposition *x, const struct metrics_view *v)
{
	static const char *const names[] = {
#define OUTCOME_WORD(name, word) word,
	    METRIC_OUTCOME_MAP(OUTCOME_WORD)
#undef OUTCOME_WORD
	};

	for (unsigned o = 0; o < METRIC_OUTCOMES; o++) {
		const struct exposition_label labels[] = {{"endpoint", "api"},
		                                          {"outcome", names[o]}};

		exposition_write_sample(x, labels, 2, (double)v->recorded->outcomes[o]);
	}
}

void metrics_write_http_requests(struct exposition *x, const struct metrics_view *v)
{
	for (unsigned i = 0; i < METRIC_HTTP_CODES; i++) {
		char code[16] = "other";

		if (metric_http_codes[i] != 0)
			(void)snprintf(code, sizeof code, "%u", metric_http_codes[i]);
		exposition_write_value(x, "code", code, (double)v->recorded->http[i]);
	}
}

void metrics_write_build_info(struct exposition *x, const struct metrics_view *v)
{
	static const struct exposition_label labels[] = {{"version", ERLMCP_VERSION},
#ifdef __clang__
	                                                 {"compiler", __VERSION__}
#else
	                                                 {"compiler", "GCC " __VERSION__}
#endif
	};

	(void)v;
	exposition_write_sample(x, labels, 2, 1);
}

void metrics_write_cluster_info(struct exposition *x, const struct metrics_view *v)
{
	const struct exposition_label labels[] = {{"node", v->node}, {"cluster_id", v->cluster_id}};

	exposition_write_sample(x, labels, 2, 1);
}
