#include "telemetry/audit/usage.h"

#include <string.h>

#include "telemetry/audit/call_record.h"
#include "telemetry/audit/line_filter.h"

enum {
	/* The number of rows at which new tool names are omitted: first those of requests that were
	 * not executed, then all. */
	UNEXECUTED_ROWS_MAX = 5000,
	ROWS_MAX = 50000,
};

enum { CALLS, ERRORS, DENIED, LAST_USE };

void usage_init(struct usage *usage)
{
	*usage = (struct usage){.rows = json_object()};
	buf_init(&usage->key, SIZE_MAX);
}

void usage_close(struct usage *usage)
{
	json_decref(usage->rows);
	buf_close(&usage->key);
}

/* Leaves the key of the row in usage->key. Returns NULL if the row does not exist. */
static json_t *find_row(struct usage *usage, struct bytes_view fields, bool with_tool)
{
	static const char *const names[] = {"user", "upstream", "tool"};

	buf_reset(&usage->key);
	for (size_t i = 0; i < (with_tool ? 3U : 2U); i++) {
		const struct bytes_view value = audit_line_string(fields, names[i]);

		buf_bytes(&usage->key, value.at, value.len);
		buf_u8(&usage->key, ',');
	}
	if (!with_tool)
		buf_bytes(&usage->key, "null,", 5);
	return json_object_get(usage->rows, buf_text(&usage->key));
}

static void increment(json_t *row, size_t column)
{
	json_t *count = json_array_get(row, column);

	(void)json_integer_set(count, json_integer_value(count) + 1);
}

static void update_last_use(json_t *row, struct bytes_view line)
{
	json_t *last_use = json_array_get(row, LAST_USE);
	char time[TIMESTAMP_SIZE];
	int64_t time_ms;

	if (!audit_line_time(line, time) || !timestamp_parse(time, &time_ms))
		return;
	if (time_ms > json_integer_value(last_use))
		(void)json_integer_set(last_use, time_ms);
}

bool usage_is_full(const struct usage *usage)
{
	return usage->unexecuted_rows >= UNEXECUTED_ROWS_MAX ||
	       json_object_size(usage->rows) >= ROWS_MAX;
}

static bool is_call(struct bytes_view fields, enum call_outcome outcome)
{
	/* A call that has reached an upstream lacked only the user's credential for it. */
	if (outcome == CALL_OUTCOME_UNAUTHENTICATED &&
	    audit_line_string(fields, "upstream").at[0] != '"')
		return false;
	return outcome != CALL_OUTCOME_COUNT &&
	       !audit_line_has(fields, "method", RECORD_METHOD_ADMIN) &&
	       !audit_line_has(fields, "method", RECORD_METHOD_TOKEN) &&
	       !audit_line_has(fields, "method", RECORD_METHOD_LOGIN) &&
	       !audit_line_has(fields, "method", "(PAGE)");
}

void usage_add(struct usage *usage, struct bytes_view line)
{
	const struct bytes_view fields = audit_line_fields(line);
	const enum call_outcome outcome = audit_line_outcome(fields);
	const bool unexecuted = outcome >= CALL_OUTCOME_INVALID;
	const bool full =
	    unexecuted ? usage_is_full(usage) : json_object_size(usage->rows) >= ROWS_MAX;
	json_t *row;

	if (!is_call(fields, outcome))
		return;
	if (outcome == CALL_OUTCOME_UNKNOWN && audit_line_is_recovered(fields)) {
		usage->recovered++;
		return;
	}
	row = find_row(usage, fields, !usage->omit_tools);
	if (row == NULL && full)
		row = find_row(usage, fields, false);
	if (row == NULL) {
		usage->unexecuted_rows += unexecuted;
		row = json_pack("[iiii]", 0, 0, 0, 0);
		if (json_object_set_new(usage->rows, buf_text(&usage->key), row) != 0)
			return;
	}
	increment(row, CALLS);
	if (call_outcome_is_denial(outcome)) {
		increment(row, DENIED);
		return;
	}
	update_last_use(row, line);
	if (outcome != CALL_OUTCOME_OK && outcome != CALL_OUTCOME_CANCELED)
		increment(row, ERRORS);
}

void usage_write(const struct usage *usage, struct buf *b)
{
	const char *separator = "";
	const char *key;
	json_t *row;

	buf_u8(b, '[');
	json_object_foreach (usage->rows, key, row) {
		buf_printf(b, "%s[%s%lld,%lld,%lld,%lld]", separator, key,
		           (long long)json_integer_value(json_array_get(row, CALLS)),
		           (long long)json_integer_value(json_array_get(row, ERRORS)),
		           (long long)json_integer_value(json_array_get(row, DENIED)),
		           (long long)json_integer_value(json_array_get(row, LAST_USE)));
		separator = ",";
	}
	buf_u8(b, ']');
}
