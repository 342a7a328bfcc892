#include "telemetry/audit/recent_calls.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/base/json_text.h"
#include "telemetry/audit/call_record.h"
#include "telemetry/audit/line_filter.h"

struct recent_line {
	struct queue link;
	size_t len;
	uint8_t text[];
};

void recent_calls_init(struct recent_calls *calls)
{
	for (size_t i = 0; i < RECENT_BUFFERS; i++) {
		queue_init(&calls->lines[i]);
		calls->bytes[i] = 0;
		calls->evicted[i][0] = '\0';
	}
}

static void evict(struct recent_calls *calls, size_t class, size_t bytes_max)
{
	while (calls->bytes[class] > bytes_max) {
		struct recent_line *oldest =
		    CONTAINER_OF(queue_front(&calls->lines[class]), struct recent_line, link);
		char time[TIMESTAMP_SIZE];

		if (audit_line_time((struct bytes_view){oldest->text, oldest->len}, time) &&
		    strcmp(time, calls->evicted[class]) > 0)
			memcpy(calls->evicted[class], time, sizeof time);
		calls->bytes[class] -= sizeof *oldest + oldest->len;
		queue_remove(&oldest->link);
		free(oldest);
	}
}

void recent_calls_close(struct recent_calls *calls)
{
	for (size_t i = 0; i < RECENT_BUFFERS; i++)
		evict(calls, i, 0);
}

/* Append a line that consists of text and suffix to a buffer. */
static void append(struct recent_calls *calls, size_t buffer, struct bytes_view text,
                   const char *suffix)
{
	const size_t suffix_len = strlen(suffix);
	struct recent_line *copy = malloc(sizeof *copy + text.len + suffix_len + 1);

	if (copy == NULL)
		return;
	copy->len = text.len + suffix_len;
	memcpy(copy->text, text.at, text.len);
	memcpy(copy->text + text.len, suffix, suffix_len + 1);
	queue_push(&calls->lines[buffer], &copy->link);
	calls->bytes[buffer] += sizeof *copy + copy->len;
	evict(calls, buffer,
	      buffer < RECORD_CLASSES ? RECENT_CALLS_BYTES_MAX : RECENT_FAILURES_BYTES_MAX);
}

void recent_calls_add(struct recent_calls *calls, enum record_class class, struct bytes_view line)
{
	const struct bytes_view fields = audit_line_fields(line);
	const enum call_outcome outcome = audit_line_outcome(fields);

	append(calls, class, line, "");
	if (outcome == CALL_OUTCOME_OK || audit_line_has(fields, "method", RECORD_METHOD_ADMIN) ||
	    audit_line_is_recovered(fields))
		return;
	if (outcome == CALL_OUTCOME_TOOL_ERROR)
		append(calls, RECENT_TOOL_ERRORS, fields, "}\n");
	else if (outcome == CALL_OUTCOME_ERROR || outcome == CALL_OUTCOME_UNKNOWN ||
	         outcome == CALL_OUTCOME_UNAVAILABLE)
		append(calls, RECENT_ERRORS, fields, "}\n");
}

/* Return since when the buffers from first to last have all of their lines. */
static int64_t complete_since(const struct recent_calls *calls, size_t first, size_t last)
{
	int64_t since_ms = 0;
	int64_t evicted_ms;

	for (size_t i = first; i <= last; i++) {
		if (timestamp_parse(calls->evicted[i], &evicted_ms))
			since_ms = MAX(since_ms, evicted_ms + 1);
	}
	return since_ms;
}

int64_t recent_calls_kept_since(const struct recent_calls *calls, const json_t *filter)
{
	const int64_t failed_ms = complete_since(calls, RECENT_ERRORS, RECENT_TOOL_ERRORS);
	const int64_t executed_ms = complete_since(calls, RECORD_MUTATING, RECORD_READ);
	const int64_t rejected_ms = complete_since(calls, RECORD_NOT_EXECUTED, RECORD_NOT_EXECUTED);

	if (json_get_bool(filter, "failures"))
		return failed_ms;
	if (json_get_bool(filter, "unsuccessful")) /* an executed call that failed is kept twice */
		return MAX(rejected_ms, MIN(failed_ms, executed_ms));
	return MAX(rejected_ms, executed_ms);
}

void recent_calls_find(const struct recent_calls *calls, const json_t *filter, struct buf *b)
{
	const json_t *limit = json_object_get(filter, "limit");
	const bool failures = json_get_bool(filter, "failures");
	const bool unsuccessful = json_get_bool(filter, "unsuccessful");
	const size_t end = failures || unsuccessful ? RECENT_BUFFERS : RECORD_CLASSES;
	struct line_filter prepared;

	line_filter_init(&prepared, filter);
	for (size_t i = failures ? RECENT_ERRORS : 0; i < end; i++) {
		const struct queue *lines = &calls->lines[i];
		json_int_t left =
		    limit == NULL ? RECENT_CALLS_LIMIT_MAX : json_integer_value(limit);

		for (struct queue *pos = lines->prev; pos != lines && left > 0; pos = pos->prev) {
			const struct recent_line *line =
			    CONTAINER_OF(pos, struct recent_line, link);
			const struct bytes_view text = {line->text, line->len};

			if (!line_filter_matches(&prepared, text) ||
			    (unsuccessful && !audit_line_is_unsuccessful(audit_line_fields(text))))
				continue;
			buf_bytes(b, line->text, line->len);
			left--;
		}
	}
	line_filter_close(&prepared);
}
