/* Log-linear latency histogram. Percentiles are accurate to within 0.025%: at 150 ms, a bucket is
 * 33 microseconds wide, which resolves a gateway's overhead on top of a slow tool. */
#ifndef BENCH_HISTOGRAM_H
#define BENCH_HISTOGRAM_H

#include <stdint.h>

enum {
	HISTOGRAM_SUB_BITS = 12, /* 4,096 buckets for each power of two */
	HISTOGRAM_BUCKETS = (64 - HISTOGRAM_SUB_BITS + 1) << HISTOGRAM_SUB_BITS,
};

/* Distribution of recorded values in log-linear buckets. Zero-initialize before use. */
struct histogram {
	uint64_t n;   /* number of recorded values */
	uint64_t max; /* exact maximum of the recorded values */
	uint64_t buckets[HISTOGRAM_BUCKETS];
};

/* Record one value in the histogram. */
void histogram_add(struct histogram *h, uint64_t value);
/* Return an upper bound on the given quantile (0 to 1) of the recorded values, or 0 if the
 * histogram is empty. */
uint64_t histogram_percentile(const struct histogram *h, double quantile);

#endif
