#include "telemetry/metrics/call_stats.h"

#include <stdio.h>
#include <string.h>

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

/* FNV-1a. Collisions cost little, because the table is small. */
static uint32_t hash_text(uint32_t hash, const char *text)
{
	for (; *text != '\0'; text++)
		hash = (hash ^ (uint8_t)*text) * 16777619U;
	return hash;
}

/* Return the index slot of the series with these labels, or the empty slot where it belongs. */
static uint16_t *find_slot(struct call_stats *stats, const struct call_labels *labels)
{
	size_t i = hash_text(hash_text(hash_text(2166136261U, labels->server), labels->tool),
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

	if (stats->n_series >= CALL_SERIES_NAMED)
		return false;
	for (size_t i = 0; i < stats->n_series; i++)
		n += strcmp(stats->series[i].server, server) == 0;
	return n < CALL_SERIES_SERVER;
}

void call_stats_add_call(struct call_stats *stats, const struct call_labels *labels,
                         int64_t duration_us)
{
	struct call_labels key = {plain_or_other(labels->server), plain_or_other(labels->method),
	                          plain_or_other(labels->tool), labels->outcome};
	uint16_t *slot = find_slot(stats, &key);

	if (*slot == 0 && key.tool[0] != '\0' && !has_room_for_tool(stats, key.server)) {
		key.tool = CALL_LABEL_OTHER;
		slot = find_slot(stats, &key);
	}
	if (*slot == 0 && stats->n_series >= CALL_SERIES_UPSTREAM) {
		key.server = key.method = key.tool = CALL_LABEL_OTHER;
		slot = find_slot(stats, &key);
	}
	if (*slot == 0 && stats->n_series < CALL_SERIES_MAX) {
		struct call_series *s = &stats->series[stats->n_series++];

		(void)snprintf(s->server, sizeof s->server, "%s", key.server);
		(void)snprintf(s->method, sizeof s->method, "%s", key.method);
		(void)snprintf(s->tool, sizeof s->tool, "%s", key.tool);
		s->outcome = key.outcome;
		s->duration.scale = SCALE_CALL;
		*slot = (uint16_t)stats->n_series;
	}
	if (*slot != 0)
		histogram_add(&stats->series[*slot - 1].duration, duration_us);
}

void call_stats_add_denials(struct call_stats *stats, const char *reason, uint64_t count)
{
	for (size_t i = 0; i < CALL_OUTCOMES_MAX; i++) {
		if (stats->denials[i].reason == NULL)
			stats->denials[i].reason = reason;
		if (strcmp(stats->denials[i].reason, reason) == 0) {
			stats->denials[i].count += count;
			return;
		}
	}
}

size_t call_stats_size(const struct call_stats *stats)
{
	return offsetof(struct call_stats, series) + stats->n_series * sizeof stats->series[0];
}
