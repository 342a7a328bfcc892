/* Compares partition detection and recovery metrics with their targets in runbook RB-010. */
#ifndef TELEMETRY_METRICS_METRICS_RUNBOOK_H
#define TELEMETRY_METRICS_METRICS_RUNBOOK_H

#include "lib/base/buf.h"
#include "telemetry/metrics/metrics.h"

/* Number of partition detection and recovery metrics that have a target in runbook RB-010. */
enum { RUNBOOK_METRICS = 3 };

/* The target and measured value of one partition detection or recovery metric from runbook
 * RB-010. */
struct runbook_metric {
	const char *title; /* name used in RB-010 */
	const char *label; /* value of the Prometheus "metric" label */
	double target;     /* seconds, or a ratio */
	double value;      /* mean or ratio; NaN if there are no samples */
	/* upper bound on the largest sample, in seconds; NaN if empty or a ratio */
	double worst;
	uint64_t n; /* number of samples */
	/* true for a ratio (higher is better), false for seconds (lower is better) */
	bool is_ratio;
};

/* Compute the metrics of runbook RB-010, in this order: partition detection time, automatic
 * recovery ratio and manual recovery time. */
void runbook_metrics_compute(const struct metrics *m, struct runbook_metric ret[RUNBOOK_METRICS]);

/* Append a plain-text table of the runbook metrics and their targets to `b`, with a hint for each
 * missed target. */
void runbook_metrics_print(const struct metrics *m, struct buf *b);

#endif
