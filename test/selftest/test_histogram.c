/* Tests for the latency histogram of the benchmarks (bench/histogram.c). */
#include "histogram.h"

#include "testing.h"

#include <stdlib.h>

/* The maximum is exact, so a larger value keeps it from hiding the width of the buckets. */
static uint64_t reported_median_ns(uint64_t latency_ns)
{
	struct histogram *histogram = calloc(1, sizeof *histogram);
	uint64_t median_ns;

	assert_non_null(histogram);
	histogram_add(histogram, latency_ns);
	histogram_add(histogram, UINT64_MAX);
	median_ns = histogram_percentile(histogram, 0.5);
	free(histogram);
	return median_ns;
}

TEST(resolves_100_us_at_150_ms)
{
	for (uint64_t latency_ns = 150000000; latency_ns <= 155000000; latency_ns += 100000)
		assert_in_range(reported_median_ns(latency_ns), latency_ns, latency_ns + 50000);
}
