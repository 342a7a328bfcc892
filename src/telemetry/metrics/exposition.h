/* Formats metrics in the Prometheus text format or OpenMetrics 1.0.0. Performs no I/O. */
#ifndef TELEMETRY_METRICS_EXPOSITION_H
#define TELEMETRY_METRICS_EXPOSITION_H

#include "lib/base/buf.h"
#include "telemetry/metrics/metrics.h"
#include "telemetry/metrics/metrics_table.h"

/* Output format of /metrics: the Prometheus text format or OpenMetrics 1.0.0. */
enum exposition_format { FORMAT_PROMETHEUS, FORMAT_OPENMETRICS };

/* Writer that appends metric samples to a buffer. */
struct exposition {
	struct buf *out;
	enum exposition_format format;
	const struct metric *metric; /* the metric being written */
	bool header_written;         /* its HELP and TYPE lines have been written */
};

/* One name="value" label of a Prometheus sample. Both strings are borrowed. */
struct exposition_label {
	const char *name;
	const char *value; /* arbitrary text; escaped on output */
};

/* Write one sample of x->metric, preceded by the HELP and TYPE lines if it is the first. Writes
 * nothing if `value` is NaN. */
void exposition_write_sample(struct exposition *x, const struct exposition_label *labels,
                             size_t n_labels, double value);
/* Write one sample of x->metric with a single label, or with no labels if `label` is NULL. Writes
 * nothing if `value` is NaN. */
void exposition_write_value(struct exposition *x, const char *label, const char *label_value,
                            double value);

/* Write `h` as the _bucket, _sum and _count samples of x->metric, with durations in seconds. */
void exposition_write_histogram(struct exposition *x, const struct exposition_label *labels,
                                size_t n_labels, const struct histogram *h);

#endif
