#include "telemetry/metrics/histogram.h"

#include <math.h>

static const int64_t bounds[][HISTOGRAM_BUCKETS] = {
    [SCALE_INCIDENT] = {10000, 25000, 50000, 100000, 250000, 500000, 1000000, 2500000, 5000000,
                        10000000, 15000000, 30000000, 60000000, 120000000, 300000000, 600000000},
    [SCALE_REQUEST] = {50, 100, 250, 500, 1000, 2500, 5000, 10000, 25000, 50000, 100000, 250000,
                       500000, 1000000, 2500000, 5000000},
    [SCALE_CALL] = {1000, 2500, 5000, 10000, 25000, 50000, 100000, 250000, 500000, 1000000, 2500000,
                    5000000, 10000000, 30000000, 60000000, 300000000},
};

const int64_t *histogram_bounds_us(enum histogram_scale scale)
{
	return bounds[scale];
}

void histogram_add(struct histogram *h, int64_t us)
{
	const int64_t *bound = bounds[h->scale];
	unsigned i = 0;

	if (us < 0)
		us = 0;
	while (i < HISTOGRAM_BUCKETS && us > bound[i])
		i++;
	h->counts[i]++;
	h->n++;
	h->sum_us += us;
	if (us > h->max_us)
		h->max_us = us;
}

double histogram_mean_s(const struct histogram *h)
{
	return h->n == 0 ? (double)NAN : (double)h->sum_us / (double)h->n / 1e6;
}

double histogram_quantile_s(const struct histogram *h, double quantile)
{
	const int64_t *bound = bounds[h->scale];
	const double rank = quantile * (double)h->n;
	double below = 0;

	if (h->n == 0)
		return (double)NAN;
	for (unsigned i = 0; i <= HISTOGRAM_BUCKETS; i++) {
		const double lower = i == 0 ? 0 : (double)bound[i - 1];
		const double upper =
		    (double)(i < HISTOGRAM_BUCKETS && bound[i] < h->max_us ? bound[i] : h->max_us);
		const double count = (double)h->counts[i];

		if (count > 0 && below + count >= rank)
			return (lower + (upper - lower) * (rank - below) / count) / 1e6;
		below += count;
	}
	return (double)h->max_us / 1e6;
}
