#include "mcp/footprint.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

enum { SMALL_TREE_BYTES_MAX = 1 << 20, ARGUMENTS_TREE_BYTES_MAX = 2 << 20 };

/* NOLINTNEXTLINE(misc-no-recursion): the depth of every decoded tree is limited */
size_t footprint_of(json_t *value)
{
	size_t bytes = 0;
	const char *key;
	json_t *child;
	size_t i;

	if (json_is_string(value) || payload_is_opaque(value)) {
		bytes = COST_STRING + payload_stored_bytes(value).len;
	} else if (json_is_number(value)) {
		bytes = COST_NUMBER;
	} else if (json_is_array(value)) {
		bytes = COST_ARRAY;
		json_array_foreach (value, i, child)
			bytes += sizeof(json_t *) + footprint_of(child);
	} else if (json_is_object(value)) {
		bytes = COST_OBJECT;
		json_object_foreach (value, key, child)
			bytes += COST_MEMBER + strlen(key) + footprint_of(child);
	}
	return bytes;
}

json_t *footprint_compact(const json_t *value)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (value == NULL)
		return NULL;
	payload_write(&text, value);
	json_require_memory(&text);
	return payload_new(buf_view(&text));
}

json_t *footprint_expand_small(json_t *value, unsigned levels)
{
	const struct payload_shape shape = {.mode = PAYLOAD_EXACT, .levels = levels};

	if (!payload_is_opaque(value))
		return json_incref(value);
	return payload_parse(payload_bytes(value), &shape, SMALL_TREE_BYTES_MAX, NULL);
}

json_t *footprint_decode_arguments(const json_t *arguments, char reason[PAYLOAD_REASON_MAX])
{
	static const struct payload_shape plain = {.mode = PAYLOAD_PLAIN};
	struct bytes_view text = payload_bytes(arguments);
	AUTO_BUF written = buf_with_limit(SIZE_MAX);
	AUTO_ERROR error = {0};
	json_t *decoded;

	if (arguments == NULL)
		return json_object();
	if (!payload_is_opaque(arguments)) {
		payload_write(&written, arguments);
		json_require_memory(&written);
		text = buf_view(&written);
	}
	decoded = payload_parse_or_explain(text, &plain, ARGUMENTS_TREE_BYTES_MAX, &error);
	if (error.code == ST_LIMIT)
		(void)error_set(&error, ST_LIMIT,
		                "too many JSON values to check: split them among several calls");
	if (decoded == NULL)
		error_format(&error, ERROR_FOR_USER, reason, PAYLOAD_REASON_MAX);
	return decoded;
}
