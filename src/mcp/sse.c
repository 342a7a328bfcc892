#include "mcp/sse.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void sse_event_id_format(const struct sse_event_id *id, const char *suffix,
                         char ret[SSE_EVENT_ID_MAX])
{
	int n = snprintf(ret, SSE_EVENT_ID_MAX, "%08" PRIx32 "-%" PRIu64, id->stream, id->number);

	if (id->progress >= 0)
		n += snprintf(ret + n, (size_t)(SSE_EVENT_ID_MAX - n), "-%.17g", id->progress);
	if (suffix[0] != '\0')
		(void)snprintf(ret + n, (size_t)(SSE_EVENT_ID_MAX - n), "_%s", suffix);
}

/* Parse an unsigned number and advance *at past it. Returns false if there are no digits or the
 * value exceeds max. */
static bool parse_number(const char **at, const char *end, int base, uint64_t max, uint64_t *ret)
{
	const char *const digits = base == 16 ? "0123456789abcdef" : "0123456789";
	const char *from = *at;
	uint64_t v = 0;

	for (; *at < end; (*at)++) {
		const char *digit = **at == '\0' ? NULL : strchr(digits, **at);

		if (digit == NULL)
			break;
		if (v > (max - (uint64_t)(digit - digits)) / (uint64_t)base)
			return false;
		v = v * (uint64_t)base + (uint64_t)(digit - digits);
	}
	*ret = v;
	return *at > from;
}

static bool parse_progress(const char *at, size_t len, double *ret)
{
	char text[32] = "";
	char *rest;

	if (len == 0 || len >= sizeof text)
		return false;
	memcpy(text, at, len);
	/* Reject forms that strtod() accepts but sse_event_id_format() never writes. */
	if (strspn(text, "0123456789.e+-") != len)
		return false;
	errno = 0;
	*ret = strtod(text, &rest);
	return *rest == '\0' && errno == 0 && isfinite(*ret) && *ret >= 0;
}

bool sse_event_id_parse(const char *text, size_t len, struct sse_event_id *ret)
{
	const char *suffix = memchr(text, '_', len);
	const char *end = suffix == NULL ? text + len : suffix;
	struct sse_event_id id = {.progress = -1};
	uint64_t stream;

	if (len >= SSE_EVENT_ID_MAX || !parse_number(&text, end, 16, UINT32_MAX, &stream) ||
	    text == end || *text++ != '-' || !parse_number(&text, end, 10, INT64_MAX, &id.number))
		return false;
	id.stream = (uint32_t)stream;
	if (text < end &&
	    (*text != '-' || !parse_progress(text + 1, (size_t)(end - text - 1), &id.progress)))
		return false;
	*ret = id;
	return true;
}

/* Return the code point of the Unicode line separator at the start of `at`, or 0. */
static unsigned match_line_separator(const uint8_t *at, size_t left)
{
	if (at[0] == 0xc2 && left >= 2 && at[1] == 0x85)
		return 0x85;
	if (at[0] != 0xe2 || left < 3 || at[1] != 0x80)
		return 0;
	return at[2] == 0xa8 || at[2] == 0xa9 ? 0x2028U + (at[2] & 1U) : 0;
}

/* In JSON, these characters occur only within strings, where an escape means the same. */
static void append_data(struct buf *b, struct bytes_view json)
{
	size_t copied = 0;

	for (size_t i = 0; i < json.len; i++) {
		const unsigned separator =
		    json.at[i] < 0xc2 ? 0 : match_line_separator(json.at + i, json.len - i);

		if (separator == 0)
			continue;
		buf_bytes(b, json.at + copied, i - copied);
		buf_printf(b, "\\u%04x", separator);
		copied = i + (separator == 0x85 ? 2 : 3);
	}
	if (copied < json.len)
		buf_bytes(b, json.at + copied, json.len - copied);
}

void sse_append_named_event(struct buf *b, const char *name, const char *id, int retry_ms,
                            struct bytes_view data)
{
	if (id != NULL)
		buf_printf(b, "id: %s\n", id);
	if (retry_ms >= 0)
		buf_printf(b, "retry: %d\n", retry_ms);
	if (name != NULL)
		buf_printf(b, "event: %s\n", name);
	buf_printf(b, "data: ");
	append_data(b, data);
	buf_printf(b, "\n\n");
}

void sse_append_event(struct buf *b, const char *id, int retry_ms, struct bytes_view data)
{
	sse_append_named_event(b, data.len > 0 ? "message" : NULL, id, retry_ms, data);
}

void sse_append_keepalive(struct buf *b)
{
	buf_printf(b, ":\n\n");
}
