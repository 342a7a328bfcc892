#include "telemetry/trace/otlp.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/base/utf8.h"

#define SCOPE_NAME "erlmcp"

enum { STATUS_CODE_ERROR = 2 };

/* Field numbers, from opentelemetry/proto/{common,resource,trace,collector/trace}/v1. */
enum { REQUEST_RESOURCE_SPANS = 1 };
enum { RESPONSE_PARTIAL_SUCCESS = 1 };
enum { PARTIAL_SUCCESS_REJECTED_SPANS = 1 };
enum { RESOURCE_SPANS_RESOURCE = 1, RESOURCE_SPANS_SCOPE_SPANS = 2 };
enum { RESOURCE_ATTRIBUTES = 1 };
enum { SCOPE_SPANS_SCOPE = 1, SCOPE_SPANS_SPANS = 2 };
enum { SCOPE_FIELD_NAME = 1, SCOPE_FIELD_VERSION = 2 };
enum { KEY_VALUE_KEY = 1, KEY_VALUE_VALUE = 2 };
enum { ANY_VALUE_STRING = 1, ANY_VALUE_INT = 3 };
enum { STATUS_FIELD_CODE = 3 };
enum {
	SPAN_FIELD_TRACE_ID = 1, /* also in Link */
	SPAN_FIELD_SPAN_ID = 2,  /* also in Link */
	SPAN_FIELD_TRACE_STATE = 3,
	SPAN_FIELD_PARENT_SPAN_ID = 4,
	SPAN_FIELD_NAME = 5,
	SPAN_FIELD_KIND = 6,
	SPAN_FIELD_START_TIME = 7,
	SPAN_FIELD_END_TIME = 8,
	SPAN_FIELD_ATTRIBUTES = 9,
	SPAN_FIELD_LINKS = 13,
	SPAN_FIELD_STATUS = 15,
};

/* Return at most the first max bytes of text, without splitting a UTF-8 sequence. */
static struct bytes_view truncated(const char *text, size_t max)
{
	size_t len = strnlen(text, max);

	while (len > 0 && ((uint8_t)text[len] & 0xc0) == 0x80)
		len--;
	return (struct bytes_view){(const uint8_t *)text, len};
}

/* --- Binary encoding (protobuf.dev/programming-guides/encoding) ------------------------------ */

enum wire_type { WIRE_VARINT = 0, WIRE_I64 = 1, WIRE_LEN = 2 };
enum { VARINT_MAX = 10 };

static size_t encode_varint(uint64_t value, uint8_t ret[VARINT_MAX])
{
	size_t len = 0;

	for (; value >= 0x80; value >>= 7)
		ret[len++] = (uint8_t)(value | 0x80);
	ret[len++] = (uint8_t)value;
	return len;
}

/* Every field number above is below 16, so a tag is one byte. */
static void put_tag(struct buf *b, unsigned field, enum wire_type type)
{
	buf_u8(b, (uint8_t)(field << 3 | type));
}

static void put_varint(struct buf *b, unsigned field, uint64_t value)
{
	uint8_t bytes[VARINT_MAX];

	put_tag(b, field, WIRE_VARINT);
	buf_bytes(b, bytes, encode_varint(value, bytes));
}

static void put_fixed64(struct buf *b, unsigned field, uint64_t value)
{
	const uint64_t wire = htole64(value);

	put_tag(b, field, WIRE_I64);
	buf_bytes(b, &wire, sizeof wire);
}

/* Start a length-delimited field. Returns the offset of its content, for end_field(). */
static size_t begin_field(struct buf *b, unsigned field)
{
	put_tag(b, field, WIRE_LEN);
	buf_u8(b, 0);
	return b->len;
}

/* Fill in the length, moving the content if the length needs more than one byte. */
static void end_field(struct buf *b, size_t start)
{
	const size_t len = b->len - start;
	uint8_t prefix[VARINT_MAX];
	const size_t width = encode_varint(len, prefix);

	if (buf_status(b) != ST_OK || (width > 1 && buf_extend(b, width - 1) == NULL))
		return;
	assert(b->base != NULL);
	if (width > 1)
		memmove(b->base + start + width - 1, b->base + start, len);
	memcpy(b->base + start - 1, prefix, width);
}

static void put_bytes(struct buf *b, unsigned field, const void *bytes, size_t len)
{
	const size_t start = begin_field(b, field);

	buf_bytes(b, bytes, len);
	end_field(b, start);
}

/* Decoders reject the whole request if one string is not UTF-8. */
static void put_string(struct buf *b, unsigned field, struct bytes_view text)
{
	const size_t start = begin_field(b, field);

	utf8_append_sanitized(b, text);
	end_field(b, start);
}

static void put_attribute(struct buf *b, unsigned field, const struct span_attribute *attribute)
{
	const size_t pair = begin_field(b, field);
	size_t value;

	put_bytes(b, KEY_VALUE_KEY, attribute->key, strlen(attribute->key));
	value = begin_field(b, KEY_VALUE_VALUE);
	if (attribute->text != NULL)
		put_string(b, ANY_VALUE_STRING, truncated(attribute->text, SPAN_TEXT_MAX));
	else
		put_varint(b, ANY_VALUE_INT, (uint64_t)attribute->number);
	end_field(b, value);
	end_field(b, pair);
}

static void put_ids(struct buf *b, const struct span_context *context)
{
	put_bytes(b, SPAN_FIELD_TRACE_ID, context->trace_id, TRACE_ID_BYTES);
	put_bytes(b, SPAN_FIELD_SPAN_ID, context->span_id, SPAN_ID_BYTES);
}

static void put_span(struct buf *b, const struct span *span)
{
	const size_t start = begin_field(b, SCOPE_SPANS_SPANS);

	put_ids(b, &span->context);
	if (span->tracestate != NULL)
		put_string(b, SPAN_FIELD_TRACE_STATE, truncated(span->tracestate, TRACESTATE_MAX));
	if (span_context_is_valid(&span->parent))
		put_bytes(b, SPAN_FIELD_PARENT_SPAN_ID, span->parent.span_id, SPAN_ID_BYTES);
	put_string(b, SPAN_FIELD_NAME, truncated(span->name, SPAN_TEXT_MAX));
	put_varint(b, SPAN_FIELD_KIND, span->kind);
	put_fixed64(b, SPAN_FIELD_START_TIME, span->start_ns);
	put_fixed64(b, SPAN_FIELD_END_TIME, span->end_ns);
	for (size_t i = 0; i < span->n_attributes; i++)
		put_attribute(b, SPAN_FIELD_ATTRIBUTES, &span->attributes[i]);
	if (span_context_is_valid(&span->link)) {
		const size_t link = begin_field(b, SPAN_FIELD_LINKS);

		put_ids(b, &span->link);
		end_field(b, link);
	}
	if (span->failed) {
		const size_t status = begin_field(b, SPAN_FIELD_STATUS);

		put_varint(b, STATUS_FIELD_CODE, STATUS_CODE_ERROR);
		end_field(b, status);
	}
	end_field(b, start);
}

static void put_request(struct buf *b, json_t *resource, struct bytes_view spans)
{
	const size_t resource_spans = begin_field(b, REQUEST_RESOURCE_SPANS);
	const size_t attributes = begin_field(b, RESOURCE_SPANS_RESOURCE);
	size_t scope_spans;
	size_t scope;
	const char *key;
	json_t *value;

	json_object_foreach (resource, key, value)
		put_attribute(b, RESOURCE_ATTRIBUTES,
		              &(struct span_attribute){key, json_string_value(value), 0});
	end_field(b, attributes);
	scope_spans = begin_field(b, RESOURCE_SPANS_SCOPE_SPANS);
	scope = begin_field(b, SCOPE_SPANS_SCOPE);
	put_bytes(b, SCOPE_FIELD_NAME, SCOPE_NAME, strlen(SCOPE_NAME));
	put_bytes(b, SCOPE_FIELD_VERSION, ERLMCP_VERSION, strlen(ERLMCP_VERSION));
	end_field(b, scope);
	buf_bytes(b, spans.at, spans.len);
	end_field(b, scope_spans);
	end_field(b, resource_spans);
}

/* If *in starts with the given tag and a varint, consume both and return the varint. Otherwise
 * return 0. Encoders write fields in order, and the fields of interest have number 1. */
static uint64_t take_first_field(struct bytes_view *in, unsigned field, enum wire_type type)
{
	uint64_t value = 0;

	if (in->len == 0 || in->at[0] != (field << 3 | type))
		return 0;
	for (size_t i = 1; i < in->len && i <= VARINT_MAX; i++) {
		value |= (uint64_t)(in->at[i] & 0x7f) << (7 * (i - 1));
		if (in->at[i] < 0x80) {
			*in = (struct bytes_view){in->at + i + 1, in->len - i - 1};
			return value;
		}
	}
	return 0;
}

/* --- JSON encoding: IDs are hexadecimal, and 64-bit integers are strings --------------------- */

static void write_string(struct buf *b, struct bytes_view text)
{
	size_t width;

	buf_u8(b, '"');
	for (size_t i = 0; i < text.len; i += width == 0 ? 1 : width) {
		uint32_t code;

		width = utf8_read(text.at + i, text.len - i, &code);
		if (width == 0 || code < ' ' || code == '"' || code == '\\')
			buf_printf(b, "\\u%04x", width == 0 ? 0xfffdU : (unsigned)code);
		else
			buf_bytes(b, text.at + i, width);
	}
	buf_u8(b, '"');
}

static void write_id(struct buf *b, const char *key, const uint8_t *id, size_t len)
{
	char hex[2 * TRACE_ID_BYTES + 1] = "";

	hex_encode(id, len, hex);
	buf_printf(b, "\"%s\":\"%s\"", key, hex);
}

static void write_ids(struct buf *b, const struct span_context *context)
{
	write_id(b, "traceId", context->trace_id, TRACE_ID_BYTES);
	buf_u8(b, ',');
	write_id(b, "spanId", context->span_id, SPAN_ID_BYTES);
}

static void write_attribute(struct buf *b, const struct span_attribute *attribute, bool first)
{
	buf_printf(b, "%s{\"key\":", first ? "" : ",");
	write_string(b, truncated(attribute->key, SPAN_TEXT_MAX));
	if (attribute->text == NULL) {
		buf_printf(b, ",\"value\":{\"intValue\":\"%" PRId64 "\"}}", attribute->number);
		return;
	}
	buf_printf(b, ",\"value\":{\"stringValue\":");
	write_string(b, truncated(attribute->text, SPAN_TEXT_MAX));
	buf_printf(b, "}}");
}

static void write_span(struct buf *b, const struct span *span)
{
	buf_printf(b, "%s{", b->len == 0 ? "" : ",");
	write_ids(b, &span->context);
	if (span->tracestate != NULL) {
		buf_printf(b, ",\"traceState\":");
		write_string(b, truncated(span->tracestate, TRACESTATE_MAX));
	}
	if (span_context_is_valid(&span->parent)) {
		buf_u8(b, ',');
		write_id(b, "parentSpanId", span->parent.span_id, SPAN_ID_BYTES);
	}
	buf_printf(b, ",\"name\":");
	write_string(b, truncated(span->name, SPAN_TEXT_MAX));
	buf_printf(b,
	           ",\"kind\":%d,\"startTimeUnixNano\":\"%" PRIu64
	           "\",\"endTimeUnixNano\":\"%" PRIu64 "\",\"attributes\":[",
	           (int)span->kind, span->start_ns, span->end_ns);
	for (size_t i = 0; i < span->n_attributes; i++)
		write_attribute(b, &span->attributes[i], i == 0);
	buf_u8(b, ']');
	if (span_context_is_valid(&span->link)) {
		buf_printf(b, ",\"links\":[{");
		write_ids(b, &span->link);
		buf_printf(b, "}]");
	}
	if (span->failed)
		buf_printf(b, ",\"status\":{\"code\":%d}", STATUS_CODE_ERROR);
	buf_u8(b, '}');
}

static void write_request(struct buf *b, json_t *resource, struct bytes_view spans)
{
	bool first = true;
	const char *key;
	json_t *value;

	buf_printf(b, "{\"resourceSpans\":[{\"resource\":{\"attributes\":[");
	json_object_foreach (resource, key, value) {
		write_attribute(b, &(struct span_attribute){key, json_string_value(value), 0},
		                first);
		first = false;
	}
	buf_printf(b, "]},\"scopeSpans\":[{\"scope\":{\"name\":\"%s\",\"version\":\"%s\"},",
	           SCOPE_NAME, ERLMCP_VERSION);
	buf_printf(b, "\"spans\":[");
	buf_bytes(b, spans.at, spans.len);
	buf_printf(b, "]}]}]}");
}

static uint64_t read_rejected_spans(struct bytes_view body)
{
	json_auto_t *root = json_parse(body);
	const json_t *count =
	    json_object_get(json_object_get(root, "partialSuccess"), "rejectedSpans");
	const long long n = json_is_string(count) ? strtoll(json_string_value(count), NULL, 10)
	                                          : json_integer_value(count);

	return n < 0 ? 0 : (uint64_t)n;
}

/* --- Interface ------------------------------------------------------------------------------- */

void otlp_append_span(struct buf *spans, enum otlp_encoding encoding, const struct span *span)
{
	if (encoding == OTLP_JSON)
		write_span(spans, span);
	else
		put_span(spans, span);
}

void otlp_write_request(struct buf *b, enum otlp_encoding encoding, json_t *resource,
                        struct bytes_view spans)
{
	if (encoding == OTLP_JSON)
		write_request(b, resource, spans);
	else
		put_request(b, resource, spans);
}

uint64_t otlp_rejected_spans(enum otlp_encoding encoding, struct bytes_view body)
{
	if (encoding == OTLP_JSON)
		return read_rejected_spans(body);
	if (take_first_field(&body, RESPONSE_PARTIAL_SUCCESS, WIRE_LEN) == 0)
		return 0;
	return take_first_field(&body, PARTIAL_SUCCESS_REJECTED_SPANS, WIRE_VARINT);
}
