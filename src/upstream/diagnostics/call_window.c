#include "upstream/diagnostics/call_window.h"

void call_window_add(struct call_window *window, int64_t now_ms)
{
	const int64_t period = now_ms / CALL_WINDOW_BUCKET_MS;

	if (period - window->period >= CALL_WINDOW_BUCKETS)
		*window = (struct call_window){.period = period};
	while (window->period < period)
		window->buckets[++window->period % CALL_WINDOW_BUCKETS] = 0;
	window->buckets[period % CALL_WINDOW_BUCKETS]++;
}

uint64_t call_window_total(const struct call_window *window, int64_t now_ms)
{
	const int64_t first = now_ms / CALL_WINDOW_BUCKET_MS - CALL_WINDOW_BUCKETS + 1;
	uint64_t sum = 0;

	for (int64_t period = window->period; period >= first && period >= 0; period--)
		sum += window->buckets[period % CALL_WINDOW_BUCKETS];
	return sum;
}
