#include "audit/recent_calls.h"

#include <stdlib.h>
#include <string.h>

#include "audit/call_record.h"
#include "base/calendar.h"

static const char *const filter_members[] = {"request_id", "user", "upstream", "tool", "outcome"};

enum {
	FILTER_MEMBERS = sizeof filter_members / sizeof filter_members[0],
	TIME_OFFSET = sizeof "{\"time\":\"" - 1,
};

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
	}
}

static void evict(struct recent_calls *calls, size_t class, size_t bytes_max)
{
	while (calls->bytes[class] > bytes_max) {
		struct recent_line *oldest =
		    CONTAINER_OF(queue_front(&calls->lines[class]), struct recent_line, link);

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

static enum call_outcome find_outcome(struct bytes_view fields)
{
	static const char member[] = ",\"outcome\":\"";
	const uint8_t *at = memmem(fields.at, fields.len, member, sizeof member - 1);
	const uint8_t *end = fields.at + fields.len;
	char name[32] = "";

	if (at == NULL)
		return CALL_OUTCOME_COUNT;
	at += sizeof member - 1;
	for (size_t i = 0; i < sizeof name - 1 && at < end && *at != '"'; i++)
		name[i] = (char)*at++;
	return call_outcome_parse(name);
}

void recent_calls_add(struct recent_calls *calls, enum record_class class, struct bytes_view line)
{
	const struct bytes_view fields = audit_line_fields(line);
	const enum call_outcome outcome = find_outcome(fields);

	append(calls, class, line, "");
	if (outcome == CALL_OUTCOME_TOOL_ERROR)
		append(calls, RECENT_TOOL_ERRORS, fields, "}\n");
	else if (outcome == CALL_OUTCOME_ERROR || outcome == CALL_OUTCOME_UNKNOWN ||
	         outcome == CALL_OUTCOME_UNAVAILABLE)
		append(calls, RECENT_ERRORS, fields, "}\n");
}

struct bytes_view audit_line_fields(struct bytes_view line)
{
	static const char arguments[] = ",\"arguments\":";
	const uint8_t *end = memmem(line.at, line.len, arguments, sizeof arguments - 1);

	if (end == NULL)
		end = memrchr(line.at, '}', line.len);
	return (struct bytes_view){line.at, end == NULL ? 0 : (size_t)(end - line.at)};
}

/* Quotes within values are escaped, so the text of a member cannot occur anywhere else among the
 * fields, and lines need not be parsed. members lack their closing quote. */
static bool matches(const struct recent_line *line, const struct buf members[FILTER_MEMBERS],
                    const char *since)
{
	const struct bytes_view fields =
	    audit_line_fields((struct bytes_view){line->text, line->len});

	if (fields.len < TIME_OFFSET + TIMESTAMP_SIZE ||
	    (since != NULL &&
	     strncmp((const char *)fields.at + TIME_OFFSET, since, TIMESTAMP_SIZE - 1) < 0))
		return false;
	for (size_t i = 0; i < FILTER_MEMBERS; i++) {
		const size_t len = members[i].len;
		const uint8_t *at =
		    len == 0 ? NULL : memmem(fields.at, fields.len, members[i].base, len);

		if (len > 0 && (at == NULL || (at[len] != '"' && (i > 0 || at[len] != '.'))))
			return false;
	}
	return true;
}

void recent_calls_find(const struct recent_calls *calls, const json_t *filter, struct buf *b)
{
	const char *since = json_string_value(json_object_get(filter, "since"));
	const json_t *limit = json_object_get(filter, "limit");
	const bool failures = json_is_true(json_object_get(filter, "failures"));
	const size_t end = failures ? RECENT_BUFFERS : RECORD_CLASSES;
	struct buf members[FILTER_MEMBERS];

	for (size_t i = 0; i < FILTER_MEMBERS; i++) {
		const char *value = json_string_value(json_object_get(filter, filter_members[i]));

		buf_init(&members[i], SIZE_MAX);
		if (value != NULL)
			call_record_put_member(&members[i], filter_members[i], value);
		members[i].len -= members[i].len > 0;
	}
	for (size_t i = failures ? RECENT_ERRORS : 0; i < end; i++) {
		const struct queue *lines = &calls->lines[i];
		json_int_t left =
		    limit == NULL ? RECENT_CALLS_LIMIT_MAX : json_integer_value(limit);

		for (struct queue *pos = lines->prev; pos != lines && left > 0; pos = pos->prev) {
			const struct recent_line *line =
			    CONTAINER_OF(pos, struct recent_line, link);

			if (!matches(line, members, since))
				continue;
			buf_bytes(b, line->text, line->len);
			left--;
		}
	}
	for (size_t i = 0; i < FILTER_MEMBERS; i++)
		buf_close(&members[i]);
}
