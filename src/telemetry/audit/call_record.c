#include "telemetry/audit/call_record.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/calendar.h"
#include "lib/base/json_text.h"

/* Bytes after which a list of names is cut off. Logins are rare, and `can-i` reads their lists. */
enum { CALL_NAMES_BYTES = 512, LOGIN_NAMES_BYTES = 16 << 10 };

static const char *const outcome_names[CALL_OUTCOME_COUNT] = {
    [CALL_OUTCOME_OK] = "ok",
    [CALL_OUTCOME_TOOL_ERROR] = "tool_error",
    [CALL_OUTCOME_ERROR] = "error",
    [CALL_OUTCOME_CANCELED] = "canceled",
    [CALL_OUTCOME_UNKNOWN] = "unknown",
    [CALL_OUTCOME_INVALID] = "invalid",
    [CALL_OUTCOME_UNAVAILABLE] = "unavailable",
    [CALL_OUTCOME_UNAUTHENTICATED] = "unauthenticated",
    [CALL_OUTCOME_FORBIDDEN] = "forbidden",
    [CALL_OUTCOME_LIMITED] = "limited",
};

const char *call_outcome_name(enum call_outcome outcome)
{
	return outcome_names[outcome];
}

enum call_outcome call_outcome_parse(const char *name)
{
	unsigned i = 0;

	while (i < CALL_OUTCOME_COUNT && (name == NULL || strcmp(outcome_names[i], name) != 0))
		i++;
	return (enum call_outcome)i;
}

static void put_literal(struct buf *b, const char *text)
{
	buf_bytes(b, text, strlen(text));
}

static bool is_plain(uint8_t c)
{
	return c >= ' ' && c <= '~' && c != '"' && c != '\\';
}

/* Everything but printable ASCII is escaped, because some log readers also split lines at U+0085
 * and U+2028, and terminals interpret C1 controls and bidirectional overrides. */
static void put_escaped(struct buf *b, struct bytes_view text)
{
	AUTO_BUF valid = buf_with_limit(SIZE_MAX);
	json_auto_t *string = NULL;
	char *escaped;

	utf8_append_sanitized(&valid, text);
	json_require_memory(&valid);
	string = json_stringn((const char *)valid.base, valid.len);
	escaped = json_dumps(string, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
	put_literal(b, escaped == NULL ? "null" : escaped);
	free(escaped);
}

void call_record_put_text(struct buf *b, const char *text)
{
	put_escaped(b, text_view(text));
}

void call_record_put_string(struct buf *b, const char *value)
{
	uint8_t shortened[CALL_RECORD_TEXT_MAX + 3];
	struct bytes_view text = {(const uint8_t *)value, 0};
	size_t plain = 0;

	text.len = strnlen(value, sizeof shortened + 1);
	if (text.len > sizeof shortened) {
		memcpy(shortened, value, CALL_RECORD_TEXT_MAX);
		memset(shortened + CALL_RECORD_TEXT_MAX, '.', 3);
		text = (struct bytes_view){shortened, sizeof shortened};
	}
	while (plain < text.len && is_plain(text.at[plain]))
		plain++;
	if (plain < text.len) {
		put_escaped(b, text);
		return;
	}
	buf_u8(b, '"');
	buf_bytes(b, text.at, text.len);
	buf_u8(b, '"');
}

void call_record_put_member(struct buf *b, const char *name, const char *value)
{
	put_literal(b, ",\"");
	put_literal(b, name);
	put_literal(b, value == NULL ? "\":null" : "\":");
	if (value != NULL)
		call_record_put_string(b, value);
}

static void put_names(struct buf *b, const char *member, const json_t *names, size_t bytes)
{
	const size_t end = b->len + bytes;
	bool full = false;

	put_literal(b, member);
	for (size_t i = 0; !full && i < json_array_size(names); i++) {
		const char *name = json_string_value(json_array_get(names, i));

		full = b->len >= end || name == NULL;
		if (i > 0)
			buf_u8(b, ',');
		call_record_put_string(b, full ? "..." : name);
	}
	buf_u8(b, ']');
}

void call_record_begin_json(struct buf *b, const struct call_record *record)
{
	char time[TIMESTAMP_SIZE];

	timestamp_format(record->time_ms, time);
	put_literal(b, "{\"time\":\"");
	put_literal(b, time);
	buf_u8(b, '"');
	call_record_put_member(b, "request_id", record->request_id);
	call_record_put_member(b, "user", record->user);
	if (record->key_id != NULL)
		call_record_put_member(b, "key_id", record->key_id);
	if (json_array_size(record->groups) > 0)
		put_names(b, ",\"groups\":[", record->groups,
		          record->scopes == NULL ? CALL_NAMES_BYTES : LOGIN_NAMES_BYTES);
	if (record->scopes != NULL)
		put_names(b, ",\"scopes\":[", record->scopes, LOGIN_NAMES_BYTES);
	call_record_put_member(b, "address", record->address);
	call_record_put_member(b, "method", record->method);
	call_record_put_member(b, "upstream", record->upstream);
	call_record_put_member(b, "tool", record->tool);
	put_literal(b, record->mutating ? ",\"mutating\":true" : ",\"mutating\":false");
	call_record_put_member(b, "node", record->node);
	if (record->duration_us < 0)
		put_literal(b, ",\"duration_ms\":null");
	else
		buf_printf(b, ",\"duration_ms\":%lld.%03d", (long long)(record->duration_us / 1000),
		           (int)(record->duration_us % 1000));
	if (record->may_have_run)
		call_record_put_member(b, "outcome", call_outcome_name(CALL_OUTCOME_UNKNOWN));
	call_record_put_member(b, record->may_have_run ? "rejected" : "outcome",
	                       call_outcome_name(record->outcome));
	if (record->unknown_name)
		put_literal(b, ",\"unknown_name\":true");
	if (record->requested != NULL)
		call_record_put_member(b, "requested", record->requested);
	if (record->detail != NULL)
		call_record_put_member(b, "detail", record->detail);
	if (record->traceparent != NULL)
		call_record_put_member(b, "traceparent", record->traceparent);
	if (record->recovered)
		put_literal(b, ",\"recovered\":true");
}

bool call_record_decode(const json_t *json, struct call_record *ret)
{
	const json_t *duration = json_object_get(json, "duration_ms");
	const double duration_ms = json_is_number(duration) ? json_number_value(duration) : -1;
	const char *time = json_opt_str(json, "time");

	*ret = (struct call_record){.duration_us = duration_ms >= 0 && duration_ms < 1e12
	                                               ? (int64_t)(duration_ms * 1000 + 0.5)
	                                               : -1,
	                            .request_id = json_opt_str(json, "request_id"),
	                            .user = json_opt_str(json, "user"),
	                            .key_id = json_opt_str(json, "key_id"),
	                            .groups = json_object_get(json, "groups"),
	                            .address = json_opt_str(json, "address"),
	                            .reason = json_opt_str(json, "reason"),
	                            .detail = json_opt_str(json, "detail"),
	                            .method = json_opt_str(json, "method"),
	                            .upstream = json_opt_str(json, "upstream"),
	                            .tool = json_opt_str(json, "tool"),
	                            .requested = json_opt_str(json, "requested"),
	                            .node = json_opt_str(json, "node"),
	                            .traceparent = json_opt_str(json, "traceparent"),
	                            .outcome = call_outcome_parse(json_opt_str(json, "outcome")),
	                            .mutating = json_get_bool(json, "mutating"),
	                            .unknown_name = json_get_bool(json, "unknown_name"),
	                            .recovered = json_get_bool(json, "recovered")};
	return ret->outcome != CALL_OUTCOME_COUNT && time != NULL &&
	       timestamp_parse(time, &ret->time_ms);
}

const char *call_record_quote_id(struct buf *b, const char *message, const char *request_id)
{
	if (request_id == NULL)
		return message;
	buf_printf(b, "%s (request ID: %s)", message, request_id);
	return buf_text(b) == NULL ? message : buf_text(b);
}
