#include "telemetry/audit/gap.h"

#include <stdio.h>

#include "lib/base/calendar.h"
#include "lib/base/json_text.h"

void record_gap_extend(struct record_gap *gap, int64_t before_ms, const char *subject,
                       const char *what)
{
	char time[TIMESTAMP_SIZE];

	if (before_ms <= gap->before_ms)
		return;
	timestamp_format(before_ms, time);
	gap->before_ms = before_ms;
	(void)snprintf(gap->why, sizeof gap->why, "%.255s %.100s %s", subject, what, time);
}

struct record_gap record_gap_find(const struct record_history *history, const char *node,
                                  int64_t kept_since_ms)
{
	struct record_gap gap = {0};

	if (kept_since_ms > history->first_ms)
		record_gap_extend(&gap, kept_since_ms, node, "has its records only since");
	record_gap_extend(&gap, history->removed_ms, history->removed,
	                  "left the cluster with its records at");
	return gap;
}

json_t *record_gap_encode(const struct record_gap *gap)
{
	return json_pack("{s:o, s:I}", "missing", json_text(gap->why), "before_ms",
	                 (json_int_t)gap->before_ms);
}
