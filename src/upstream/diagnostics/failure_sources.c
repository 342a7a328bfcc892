#include "upstream/diagnostics/failure_sources.h"

#include "lib/base/principal.h"
#include "upstream/diagnostics/call_window.h"

/* One stray error of a second user must not complete the first user's flood. */
enum { OTHER_FAILURES_MIN = 2 };

static uint64_t recent_failures(const struct failure_source *source, int64_t now_ms)
{
	return now_ms - source->last_ms < CALL_WINDOW_MS ? source->failures : 0;
}

void failure_sources_add(struct failure_sources *sources, int64_t now_ms, const char *principal)
{
	const uint64_t user =
	    principal_group(principal) == 0 ? 0 : (uint64_t)principal_name_hash(principal) + 1;
	struct failure_source added = {.user = user, .failures = 1, .last_ms = now_ms};
	size_t index = 0;

	while (index < FAILURE_SOURCES_MAX - 1 && sources->latest[index].user != user)
		index++;
	if (sources->latest[index].user == user)
		added.failures += recent_failures(&sources->latest[index], now_ms);
	for (; index > 0; index--)
		sources->latest[index] = sources->latest[index - 1];
	sources->latest[0] = added;
}

bool failure_sources_are_several(const struct failure_sources *sources, int64_t now_ms)
{
	uint64_t total = 0;
	uint64_t most = 0;

	for (size_t i = 0; i < FAILURE_SOURCES_MAX; i++) {
		const uint64_t failures = recent_failures(&sources->latest[i], now_ms);

		total += failures;
		if (sources->latest[i].user != 0 && failures > most)
			most = failures;
	}
	return total - most >= OTHER_FAILURES_MIN;
}
