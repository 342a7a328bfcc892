#include "telemetry/metrics/metrics_runbook.h"

#include <math.h>
#include <stdio.h>

/* Targets from runbook RB-010, "Runbook Metrics". */
enum { DETECTION_TARGET_S = 30, MANUAL_TARGET_S = 300 };
static const double automatic_target = 0.95;

/* Return the upper bound of the highest nonempty bucket in seconds, or NaN if the histogram is
 * empty. */
static double worst_s(const struct histogram *h)
{
	int i = HISTOGRAM_BUCKETS;

	while (i >= 0 && h->counts[i] == 0)
		i--;
	if (i < 0)
		return (double)NAN;
	return i == HISTOGRAM_BUCKETS ? (double)INFINITY
	                              : (double)histogram_bounds_us(h->scale)[i] / 1e6;
}

void runbook_metrics_compute(const struct metrics *m, struct runbook_metric ret[RUNBOOK_METRICS])
{
	const uint64_t recoveries = m->auto_recoveries + m->manual_recoveries;

	ret[0] = (struct runbook_metric){"Partition Detection Time",
	                                 "partition_detection_seconds",
	                                 DETECTION_TARGET_S,
	                                 histogram_mean_s(&m->detection),
	                                 worst_s(&m->detection),
	                                 m->detection.n,
	                                 false};
	ret[1] = (struct runbook_metric){
	    "Auto-Recovery Success",
	    "auto_recovery_success_ratio",
	    automatic_target,
	    recoveries == 0 ? (double)NAN : (double)m->auto_recoveries / (double)recoveries,
	    (double)NAN,
	    recoveries,
	    true};
	ret[2] = (struct runbook_metric){"Manual Recovery Time",
	                                 "manual_recovery_seconds",
	                                 MANUAL_TARGET_S,
	                                 histogram_mean_s(&m->manual_recovery_time),
	                                 worst_s(&m->manual_recovery_time),
	                                 m->manual_recovery_time.n,
	                                 false};
}

static bool meets_target(const struct runbook_metric *r)
{
	return r->is_ratio ? r->value > r->target : r->value < r->target;
}

static void format_target(const struct runbook_metric *r, char *ret, size_t cap)
{
	if (r->is_ratio)
		(void)snprintf(ret, cap, "> %.0f%%", r->target * 100);
	else if (r->target >= 60)
		(void)snprintf(ret, cap, "< %.0f min", r->target / 60);
	else
		(void)snprintf(ret, cap, "< %.0f sec", r->target);
}

static void format_value(const struct runbook_metric *r, char *ret, size_t cap)
{
	if (isnan(r->value))
		(void)snprintf(ret, cap, "none yet");
	else if (r->is_ratio)
		(void)snprintf(ret, cap, "%.1f%%", r->value * 100);
	else
		(void)snprintf(ret, cap, "%.3f sec", r->value);
}

/* Print a hint for each missed target. */
static void print_hints(const struct metrics *m, const struct runbook_metric all[RUNBOOK_METRICS],
                        struct buf *b)
{
	const unsigned long long recoveries = all[1].n;

	if (!isnan(all[0].value) && !meets_target(&all[0]))
		buf_printf(b, "\n"
		              "Detection: unreachable members took too long to detect;\n"
		              "run `erlmcp-admin doctor` to check for slow disks and hosts.\n");
	if (!isnan(all[1].value) && !meets_target(&all[1]))
		buf_printf(
		    b,
		    "\n"
		    "Auto-Recovery: %llu of %llu recoveries count as manual because an operator\n"
		    "ran a command during the partition.\n",
		    (unsigned long long)m->manual_recoveries, recoveries);
	if (!isnan(all[2].value) && !meets_target(&all[2]))
		buf_printf(
		    b,
		    "\n"
		    "Manual Recovery: measured from the first operator command to full recovery;\n"
		    "run `erlmcp-admin timeline` to find the delay.\n");
}

static const char *verdict_label(const struct runbook_metric *r)
{
	if (isnan(r->value))
		return "-";
	return meets_target(r) ? "yes" : "NO";
}

void runbook_metrics_print(const struct metrics *m, struct buf *b)
{
	struct runbook_metric all[RUNBOOK_METRICS];

	runbook_metrics_compute(m, all);
	buf_printf(b, "%-25s %-9s %-12s %-10s %6s  %s\n", "Metric", "Target", "Current", "Worst",
	           "Count", "Met");
	for (unsigned i = 0; i < RUNBOOK_METRICS; i++) {
		const struct runbook_metric *r = &all[i];
		char target[32];
		char value[32];
		char worst[32] = "-";

		format_target(r, target, sizeof target);
		format_value(r, value, sizeof value);
		if (isinf(r->worst))
			(void)snprintf(worst, sizeof worst, "> 10 min");
		else if (!isnan(r->worst))
			(void)snprintf(worst, sizeof worst, "<= %g s", r->worst);
		buf_printf(b, "%-25s %-9s %-12s %-10s %6llu  %s\n", r->title, target, value, worst,
		           (unsigned long long)r->n, verdict_label(r));
	}
	print_hints(m, all, b);
	buf_printf(
	    b, "\nMeasured by this node since it started. The Current column shows the mean.\n");
}
