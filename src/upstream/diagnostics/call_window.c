#include "upstream/diagnostics/call_window.h"

enum {
	FAILURES_MIN = 5,
	LATEST_CALLS = 10,
	RECOVERY_CALLS = 5,
	SUSPECT_MS = 60000, /* how long another client's success counts for */
};

static struct call_counts sum_periods(const struct call_window *window, int64_t now_ms,
                                      int64_t periods)
{
	const int64_t first = now_ms / CALL_WINDOW_BUCKET_MS - periods + 1;
	struct call_counts sum = {0};

	for (int64_t period = window->period; period >= first && period >= 0; period--) {
		sum.calls += window->buckets[period % CALL_WINDOW_BUCKETS].calls;
		sum.failures += window->buckets[period % CALL_WINDOW_BUCKETS].failures;
	}
	return sum;
}

void call_window_add(struct call_window *window, int64_t now_ms, uint64_t client, bool failed)
{
	const int64_t period = now_ms / CALL_WINDOW_BUCKET_MS;

	if (period - window->period >= CALL_WINDOW_BUCKETS)
		*window = (struct call_window){.period = period};
	while (window->period < period)
		window->buckets[++window->period % CALL_WINDOW_BUCKETS] = (struct call_counts){0};
	window->buckets[period % CALL_WINDOW_BUCKETS].calls++;
	window->buckets[period % CALL_WINDOW_BUCKETS].failures += failed;
	window->history = (window->history & UINT16_MAX) << 1 | failed;
	if (failed) {
		if (client != window->suspect || now_ms - window->suspect_ms >= SUSPECT_MS)
			window->others_succeeded_ms = 0;
		window->suspect = client;
		window->suspect_ms = now_ms;
	} else if (client != window->suspect) {
		window->others_succeeded_ms = now_ms;
	}
}

struct call_counts call_window_totals(const struct call_window *window, int64_t now_ms)
{
	return sum_periods(window, now_ms, CALL_WINDOW_BUCKETS);
}

bool call_window_has_recovered(const struct call_window *window)
{
	return (window->history & ((1U << RECOVERY_CALLS) - 1)) == 0;
}

static bool is_majority(struct call_counts counts)
{
	return counts.failures >= FAILURES_MIN && counts.failures * 2 > counts.calls;
}

/* The latest calls react quickly to an outage, and the last two periods give a steady verdict under
 * heavy traffic. */
bool call_window_mostly_fails(const struct call_window *window, int64_t now_ms)
{
	const uint64_t calls = call_window_totals(window, now_ms).calls;
	struct call_counts latest = {.calls = calls < LATEST_CALLS ? calls : LATEST_CALLS};

	for (uint64_t i = 0; i < latest.calls; i++)
		latest.failures += window->history >> i & 1;
	if (call_window_has_recovered(window) ||
	    (window->others_succeeded_ms != 0 && now_ms - window->others_succeeded_ms < SUSPECT_MS))
		return false;
	return is_majority(latest) || is_majority(sum_periods(window, now_ms, 2));
}
