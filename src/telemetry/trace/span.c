#include "telemetry/trace/span.h"

#include <assert.h>
#include <string.h>

#include "lib/base/text.h"

enum { TRACE_ID_AT = 3, SPAN_ID_AT = 36, FLAGS_AT = 53 }; /* offsets in a traceparent value */

bool span_context_is_valid(const struct span_context *context)
{
	static const uint8_t zero[SPAN_ID_BYTES] = {0};

	return memcmp(context->span_id, zero, sizeof zero) != 0;
}

static void decode_hex(const char *text, uint8_t *ret, size_t len)
{
	for (size_t i = 0; i < len; i++)
		ret[i] =
		    (uint8_t)(hex_digit_value(text[2 * i]) << 4 | hex_digit_value(text[2 * i + 1]));
}

struct span_context span_context_parse(const char *traceparent)
{
	struct span_context context = {.sampled = false};
	char text[TRACEPARENT_SIZE];

	if (traceparent == NULL || !traceparent_parse(traceparent, strlen(traceparent), text))
		return context;
	decode_hex(text + TRACE_ID_AT, context.trace_id, TRACE_ID_BYTES);
	decode_hex(text + SPAN_ID_AT, context.span_id, SPAN_ID_BYTES);
	context.sampled = (hex_digit_value(text[FLAGS_AT + 1]) & 1) != 0;
	return context;
}

void span_context_format(const struct span_context *context, char ret[TRACEPARENT_SIZE])
{
	memcpy(ret, "00-00000000000000000000000000000000-0000000000000000-00", TRACEPARENT_SIZE);
	hex_encode(context->trace_id, TRACE_ID_BYTES, ret + TRACE_ID_AT);
	hex_encode(context->span_id, SPAN_ID_BYTES, ret + SPAN_ID_AT);
	ret[SPAN_ID_AT - 1] = ret[FLAGS_AT - 1] = '-';
	ret[FLAGS_AT + 1] = context->sampled ? '1' : '0';
}

static void add_attribute(struct span *span, struct span_attribute attribute)
{
	assert(span->n_attributes < SPAN_ATTRIBUTES_MAX);
	span->attributes[span->n_attributes++] = attribute;
}

void span_add_text(struct span *span, const char *key, const char *text)
{
	if (text != NULL && text[0] != '\0')
		add_attribute(span, (struct span_attribute){.key = key, .text = text});
}

void span_add_number(struct span *span, const char *key, int64_t number)
{
	add_attribute(span, (struct span_attribute){.key = key, .number = number});
}
