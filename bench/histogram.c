#include "histogram.h"

#define SUB_COUNT ((uint64_t)1 << HISTOGRAM_SUB_BITS)

static unsigned bucket_index(uint64_t value)
{
	unsigned shift;

	if (value < SUB_COUNT)
		return (unsigned)value;
	shift = 63U - (unsigned)__builtin_clzll(value) - HISTOGRAM_SUB_BITS;
	return (shift + 1) * (unsigned)SUB_COUNT + (unsigned)((value >> shift) - SUB_COUNT);
}

/* Return the largest value that falls into a bucket. */
static uint64_t bucket_max(unsigned bucket)
{
	unsigned shift;

	if (bucket < SUB_COUNT)
		return bucket;
	shift = bucket / (unsigned)SUB_COUNT - 1;
	return ((SUB_COUNT + bucket % SUB_COUNT + 1) << shift) - 1;
}

void histogram_add(struct histogram *h, uint64_t value)
{
	h->buckets[bucket_index(value)]++;
	h->n++;
	if (value > h->max)
		h->max = value;
}

uint64_t histogram_percentile(const struct histogram *h, double quantile)
{
	const double rank = quantile * (double)h->n;
	uint64_t seen = 0;
	unsigned i;

	for (i = 0; i < HISTOGRAM_BUCKETS; i++) {
		seen += h->buckets[i];
		if (h->buckets[i] > 0 && (double)seen >= rank)
			return bucket_max(i) < h->max ? bucket_max(i) : h->max;
	}
	return h->max;
}
