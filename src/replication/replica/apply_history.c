#include "replication/replica/apply_history.h"

#include <assert.h>
#include <string.h>

static const struct apply_sample *sample_at(const struct apply_history *h, size_t i)
{
	assert(i < h->n);
	return &h->samples[(h->first + i) % APPLY_HISTORY_SAMPLES];
}

static void add_sample(struct apply_history *h, const struct apply_sample *m)
{
	h->samples[(h->first + h->n) % APPLY_HISTORY_SAMPLES] = *m;
	if (h->n < APPLY_HISTORY_SAMPLES)
		h->n++;
	else
		h->first = (h->first + 1) % APPLY_HISTORY_SAMPLES;
}

void apply_history_record(struct apply_history *h, uint64_t index, uint64_t bytes, int64_t now_us)
{
	const struct apply_sample m = {index, bytes, now_us};

	if (h->n > 0 && index == h->latest.index)
		return;
	/* A snapshot has replaced the store, so the earlier samples are no longer comparable. */
	if (h->n > 0 && (index < h->latest.index || bytes < h->latest.bytes))
		h->n = 0;
	h->latest = m;
	if (h->n == 0 || now_us - sample_at(h, h->n - 1)->at_us >= APPLY_HISTORY_GAP_US)
		add_sample(h, &m);
}

/* Return the position of the first sample with a log index greater than index, or h->n if there is
 * none. */
static size_t first_sample_after(const struct apply_history *h, uint64_t index)
{
	size_t low = 0;
	size_t high = h->n;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (sample_at(h, middle)->index > index)
			high = middle;
		else
			low = middle + 1;
	}
	return low;
}

/* Estimate the bytes from the sample from to index, using the average entry size between the two
 * samples. */
static double interpolate_bytes(const struct apply_sample *from, const struct apply_sample *to,
                                uint64_t index)
{
	const double entries = (double)to->index - (double)from->index;
	const double bytes = (double)to->bytes - (double)from->bytes;

	return entries == 0 ? 0 : ((double)index - (double)from->index) * bytes / entries;
}

/* Estimate the cumulative byte count at index. It may be negative before the first sample. */
static double bytes_at(const struct apply_history *h, uint64_t index)
{
	const struct apply_sample *first = sample_at(h, 0);
	const size_t next = first_sample_after(h, index);
	const struct apply_sample *before = next == 0 ? first : sample_at(h, next - 1);
	const struct apply_sample *after = next == h->n ? &h->latest : sample_at(h, next);

	if (next == 0 || index > h->latest.index)
		return (double)first->bytes + interpolate_bytes(first, &h->latest, index);
	return (double)before->bytes + interpolate_bytes(before, after, index);
}

uint64_t apply_history_bytes(const struct apply_history *h, uint64_t from, uint64_t to)
{
	double bytes;

	if (h->n == 0 || to <= from)
		return 0;
	bytes = bytes_at(h, to) - bytes_at(h, from);
	return bytes > 0 ? (uint64_t)bytes : 0;
}

int64_t apply_history_lag_us(const struct apply_history *h, uint64_t index, int64_t now_us)
{
	const size_t next = first_sample_after(h, index);
	int64_t age_us;

	if (h->n == 0 || index >= h->latest.index)
		return 0;
	age_us = now_us - (next < h->n ? sample_at(h, next) : &h->latest)->at_us;
	return age_us > 0 ? age_us : 0;
}

/* Return the named member's slot. A new member gets a free slot or the least recently updated
 * one. */
static struct apply_history_member *find_or_add_member(struct apply_history *h, const char *name)
{
	struct apply_history_member *oldest = &h->members[0];

	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		struct apply_history_member *m = &h->members[i];

		if (strcmp(m->name, name) == 0)
			return m;
		if (oldest->n > 0 &&
		    (m->n == 0 || m->at_us[(m->n - 1) % APPLY_RATE_WINDOW] <
		                      oldest->at_us[(oldest->n - 1) % APPLY_RATE_WINDOW]))
			oldest = m;
	}
	memset(oldest, 0, sizeof *oldest);
	assert(strlen(name) < sizeof oldest->name);
	memcpy(oldest->name, name, strlen(name) + 1);
	return oldest;
}

void apply_history_record_member(struct apply_history *h, const char *name, uint64_t index,
                                 int64_t now_us)
{
	struct apply_history_member *m = find_or_add_member(h, name);

	m->index[m->n % APPLY_RATE_WINDOW] = index;
	m->at_us[m->n % APPLY_RATE_WINDOW] = now_us;
	m->n++;
}

double apply_history_rate(const struct apply_history *h, const char *name)
{
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		const struct apply_history_member *m = &h->members[i];
		const size_t kept = m->n < APPLY_RATE_WINDOW ? m->n : APPLY_RATE_WINDOW;
		size_t old;
		size_t new;

		if (kept < 2 || strcmp(m->name, name) != 0)
			continue;
		old = (m->n - kept) % APPLY_RATE_WINDOW;
		new = (m->n - 1) % APPLY_RATE_WINDOW;
		if (m->at_us[new] <= m->at_us[old])
			return 0;
		return (double)apply_history_bytes(h, m->index[old], m->index[new]) * 1000000.0 /
		       (double)(m->at_us[new] - m->at_us[old]);
	}
	return 0;
}
