/* Prometheus-style duration histograms with fixed bucket bounds. */
#ifndef TELEMETRY_METRICS_HISTOGRAM_H
#define TELEMETRY_METRICS_HISTOGRAM_H

#include <stdint.h>

/* Number of buckets in a histogram, not counting the +Inf bucket. */
enum { HISTOGRAM_BUCKETS = 16 };

/* Selects the bucket bounds of a histogram. */
enum histogram_scale {
	/* 10 ms to 10 min; includes the runbook targets of 15 s, 30 s and 5 min */
	SCALE_INCIDENT,
	SCALE_REQUEST, /* 50 us to 5 s */
	SCALE_CALL,    /* 1 ms to 5 min */
};

/* A distribution of durations. To initialize, zero it and set `scale`. */
struct histogram {
	enum histogram_scale scale;
	/* per bucket, not cumulative; the last is +Inf */
	uint64_t counts[HISTOGRAM_BUCKETS + 1];
	uint64_t n;
	int64_t sum_us;
	int64_t max_us;
};

/* Return a static array of the scale's HISTOGRAM_BUCKETS upper bounds, in microseconds and
 * ascending order. */
const int64_t *histogram_bounds_us(enum histogram_scale scale);

/* Record a duration in microseconds. Negative values count as 0. */
void histogram_add(struct histogram *h, int64_t us);
/* Return the mean in seconds, or NaN if the histogram is empty. */
double histogram_mean_s(const struct histogram *h);
/* Estimate a quantile (0 to 1) in seconds by linear interpolation within its bucket. The highest
 * bucket in use ends at the longest duration. Returns NaN if the histogram is empty. */
double histogram_quantile_s(const struct histogram *h, double quantile);

#endif
