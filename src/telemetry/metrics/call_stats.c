#include "telemetry/metrics/call_stats.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/fnv.h"

/* These are the characters that MCP recommends for tool names, and the slash of method names. */
static const char *plain_or_other(const char *name)
{
	size_t len = 0;

	for (char c; len < CALL_LABEL_SIZE && (c = name[len]) != '\0'; len++) {
		if (!(c >= 'a' && c <= 'z') && !(c >= 'A' && c <= 'Z') && !(c >= '-' && c <= '9') &&
		    c != '_')
			return CALL_LABEL_OTHER;
	}
	return len < CALL_LABEL_SIZE ? name : CALL_LABEL_OTHER;
}

/* Return the index slot of the series with these labels, or the empty slot where it belongs. */
static uint16_t *find_slot(struct call_stats *stats, const struct call_labels *labels)
{
	/* Collisions cost little, because the table is small. */
	size_t i = fnv32_text(fnv32_text(fnv32_text(FNV32_BASIS, labels->server), labels->tool),
	                      labels->outcome);

	for (;; i++) {
		uint16_t *slot = &stats->index[i % CALL_INDEX_SLOTS];
		const struct call_series *s = *slot == 0 ? NULL : &stats->series[*slot - 1];

		if (s == NULL ||
		    (strcmp(s->tool, labels->tool) == 0 && strcmp(s->server, labels->server) == 0 &&
		     strcmp(s->method, labels->method) == 0 &&
		     strcmp(s->outcome, labels->outcome) == 0))
			return slot;
	}
}

static bool has_room_for_tool(const struct call_stats *stats, const char *server)
{
	size_t n = 0;

	if (stats->n_series >= CALL_SERIES_MAX)
		return false;
	for (size_t i = 0; i < stats->n_series; i++)
		n += strcmp(stats->series[i].server, server) == 0;
	return n < CALL_SERIES_SERVER;
}

static void count_label(struct label_count counts[CALL_OUTCOMES_MAX], const char *label,
                        uint64_t count)
{
	for (size_t i = 0; i < CALL_OUTCOMES_MAX; i++) {
		if (counts[i].label == NULL)
			counts[i].label = label;
		if (strcmp(counts[i].label, label) == 0) {
			counts[i].count += count;
			return;
		}
	}
}

/* Add the summary if necessary. The last one is for all upstreams that do not fit. */
static struct call_summary *get_summary(struct call_stats *stats, const char *server)
{
	struct call_summary *summary;

	for (size_t i = 0; i < stats->n_summaries; i++) {
		if (i == CALL_SUMMARIES_MAX - 1 || strcmp(stats->summaries[i].server, server) == 0)
			return &stats->summaries[i];
	}
	summary = &stats->summaries[stats->n_summaries++];
	(void)snprintf(summary->server, sizeof summary->server, "%s",
	               stats->n_summaries < CALL_SUMMARIES_MAX ? server : CALL_LABEL_OTHER);
	summary->duration.scale = SCALE_CALL;
	return summary;
}

void call_stats_add_call(struct call_stats *stats, const struct call_labels *labels,
                         int64_t duration_us)
{
	struct call_labels key = {labels->server, plain_or_other(labels->method),
	                          plain_or_other(labels->tool), labels->outcome};
	uint16_t *slot = find_slot(stats, &key);

	if (*slot == 0 && key.tool[0] != '\0' && !has_room_for_tool(stats, key.server)) {
		key.tool = CALL_LABEL_OTHER;
		slot = find_slot(stats, &key);
	}
	if (*slot == 0 && stats->n_series == CALL_SERIES_MAX) {
		struct call_summary *summary = get_summary(stats, key.server);

		count_label(summary->outcomes, key.outcome, 1);
		histogram_add(&summary->duration, duration_us);
		return;
	}
	if (*slot == 0) {
		struct call_series *s = &stats->series[stats->n_series++];

		(void)snprintf(s->server, sizeof s->server, "%s", key.server);
		(void)snprintf(s->method, sizeof s->method, "%s", key.method);
		(void)snprintf(s->tool, sizeof s->tool, "%s", key.tool);
		s->outcome = key.outcome;
		s->duration.scale = SCALE_CALL;
		*slot = (uint16_t)stats->n_series;
	}
	histogram_add(&stats->series[*slot - 1].duration, duration_us);
}

void call_stats_add_denials(struct call_stats *stats, const char *reason, uint64_t count)
{
	count_label(stats->denials, reason, count);
}

size_t call_stats_size(const struct call_stats *stats)
{
	if (stats->n_summaries > 0)
		return offsetof(struct call_stats, summaries) +
		       stats->n_summaries * sizeof stats->summaries[0];
	return offsetof(struct call_stats, series) + stats->n_series * sizeof stats->series[0];
}
