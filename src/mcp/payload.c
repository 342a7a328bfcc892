#include "mcp/payload.h"

#include <errno.h>
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_scan.h"
#include "lib/base/text.h"
#include "mcp/footprint.h"

enum { NUMBER_TEXT_MAX = 32 }; /* holds any int64_t or double that we format */

/* Jansson needs mutable pointers for iteration and reference counting. */
static void *unconst(const void *pointer)
{
	const union {
		const void *in;
		void *out;
	} cast = {pointer};

	return cast.out;
}

/* --- Opaque values --------------------------------------------------------------------------- */

bool payload_is_opaque(const json_t *value)
{
	return json_opaque_text(value).len > 0;
}

struct bytes_view payload_bytes(const json_t *value)
{
	return json_opaque_text(value);
}

struct bytes_view payload_stored_bytes(const json_t *value)
{
	return json_is_string(value) ? json_string_view(value) : payload_bytes(value);
}

const char *payload_text(const json_t *value)
{
	if (payload_is_opaque(value) && payload_type(value) == JSON_STRING)
		return "";
	return json_string_value(value);
}

json_type payload_type(const json_t *value)
{
	if (!payload_is_opaque(value))
		return value == NULL ? JSON_NULL : json_typeof(value);
	switch (payload_bytes(value).at[0]) {
	case '{':
		return JSON_OBJECT;
	case '[':
		return JSON_ARRAY;
	case '"':
		return JSON_STRING;
	default:
		return JSON_REAL;
	}
}

bool payload_is_object(const json_t *value)
{
	return payload_type(value) == JSON_OBJECT;
}

bool payload_number(const json_t *value, double *ret)
{
	const json_type type = payload_type(value);

	if (type != JSON_INTEGER && type != JSON_REAL)
		return false;
	/* Jansson terminates its strings. */
	*ret = payload_is_opaque(value) ? strtod((const char *)payload_bytes(value).at, NULL)
	                                : json_number_value(value);
	return true;
}

/* Turn a buffer that holds the tag and a JSON text into an opaque value, and close it. */
static json_t *opaque_from_buf(struct buf *b)
{
	json_t *value =
	    buf_status(b) == ST_OK ? json_stringn_nocheck((const char *)b->base, b->len) : NULL;

	json_require_memory(b);
	buf_close(b);
	return value;
}

static bool has_line_break(struct bytes_view text)
{
	return memchr(text.at, '\n', text.len) != NULL || memchr(text.at, '\r', text.len) != NULL;
}

json_t *payload_new_unchecked(struct bytes_view text)
{
	struct buf b = buf_with_limit(SIZE_MAX);
	uint8_t *out;

	buf_bytes(&b, JSON_OPAQUE_TAG, JSON_OPAQUE_TAG_LEN);
	if (!has_line_break(text)) {
		buf_bytes(&b, text.at, text.len);
		return opaque_from_buf(&b);
	}
	out = buf_extend(&b, text.len);
	for (size_t i = 0; out != NULL && i < text.len; i++) {
		if (text.at[i] == '\n' || text.at[i] == '\r')
			b.len--;
		else
			*out++ = text.at[i];
	}
	return opaque_from_buf(&b);
}

/* Copy valid JSON into an opaque value. The `preceding` bytes before text must be readable. */
static json_t *opaque_new(struct bytes_view text, size_t preceding)
{
	json_t *value;

	if (preceding < JSON_OPAQUE_TAG_LEN || has_line_break(text))
		return payload_new_unchecked(text);
	/* Jansson always copies a string. To avoid a second copy, include the preceding bytes and
	 * overwrite them with the tag. */
	value = json_stringn_nocheck((const char *)text.at - JSON_OPAQUE_TAG_LEN,
	                             text.len + JSON_OPAQUE_TAG_LEN);
	if (json_is_string(value))
		memcpy(unconst(json_string_value(value)), JSON_OPAQUE_TAG, JSON_OPAQUE_TAG_LEN);
	return value;
}

/* --- Writing --------------------------------------------------------------------------------- */

/* Format a double with few digits, but so that it reads back as the same real number. */
static void format_real(double v, char ret[NUMBER_TEXT_MAX])
{
	for (int digits = DBL_DIG; digits <= DBL_DECIMAL_DIG; digits++) {
		(void)snprintf(ret, NUMBER_TEXT_MAX, "%.*g", digits, v);
		if (strtod(ret, NULL) == v)
			break;
	}
	if (strpbrk(ret, ".e") == NULL)
		memcpy(ret + strlen(ret), ".0", sizeof ".0");
}

static void write_key(struct buf *b, const char *key, size_t len)
{
	json_string_escape(b, (struct bytes_view){(const uint8_t *)key, len});
	buf_u8(b, ':');
}

static void write_scalar(struct buf *b, const json_t *value)
{
	char number[NUMBER_TEXT_MAX];
	const char *text = number;

	if (json_is_string(value)) {
		json_string_escape(b, (struct bytes_view){(const uint8_t *)json_string_value(value),
		                                          json_string_length(value)});
		return;
	}
	if (json_is_integer(value))
		(void)snprintf(number, sizeof number, "%" JSON_INTEGER_FORMAT,
		               json_integer_value(value));
	else if (json_is_real(value))
		format_real(json_real_value(value), number);
	else if (json_is_boolean(value))
		text = json_is_true(value) ? "true" : "false";
	else
		text = "null";
	buf_bytes(b, text, strlen(text));
}

/* NOLINTNEXTLINE(misc-no-recursion): the depth of every decoded tree is limited */
void payload_write(struct buf *b, const json_t *value)
{
	const char *key;
	json_t *child;
	size_t len;
	size_t i = 0;

	if (value == NULL) {
		b->st = b->st == ST_OK ? ST_NOMEM : b->st;
	} else if (payload_is_opaque(value)) {
		buf_bytes(b, payload_bytes(value).at, payload_bytes(value).len);
	} else if (json_is_array(value)) {
		buf_u8(b, '[');
		json_array_foreach (value, i, child) {
			buf_bytes(b, ",", i > 0);
			payload_write(b, child);
		}
		buf_u8(b, ']');
	} else if (json_is_object(value)) {
		buf_u8(b, '{');
		json_object_keylen_foreach(unconst(value), key, len, child)
		{
			buf_bytes(b, ",", i++ > 0);
			write_key(b, key, len);
			payload_write(b, child);
		}
		buf_u8(b, '}');
	} else {
		write_scalar(b, value);
	}
}

/* --- Decoding -------------------------------------------------------------------------------- */

struct decoder {
	struct json_scanner scanner;
	size_t budget;     /* bytes that the tree may still use */
	const char *error; /* static description of an error other than invalid syntax */
	bool is_over_budget;
	struct buf scratch; /* the key or scalar being decoded */
};

static json_t *decoder_fail(struct decoder *d, const char *error)
{
	if (d->error == NULL)
		d->error = error;
	return NULL;
}

static bool decoder_ok(const struct decoder *d)
{
	return d->error == NULL && d->scanner.error == NULL;
}

/* Account for a new value. Returns it, or releases it and returns NULL if it does not fit. */
static json_t *charge(struct decoder *d, json_t *value, size_t cost)
{
	if (value == NULL)
		return decoder_fail(d, "out of memory");
	if (cost > d->budget) {
		json_decref(value);
		d->is_over_budget |= d->error == NULL;
		return decoder_fail(d, PAYLOAD_TOO_COMPLEX);
	}
	d->budget -= cost;
	return value;
}

static json_t *keep_opaque(struct decoder *d, struct bytes_view text)
{
	return charge(d, opaque_new(text, (size_t)(text.at - d->scanner.begin)), COST_STRING);
}

static json_t *decode_string(struct decoder *d, struct bytes_view text, bool exact)
{
	json_t *value = NULL;
	bool lossless;

	if (memchr(text.at, '\\', text.len) == NULL)
		return charge(d, json_stringn_nocheck((const char *)text.at + 1, text.len - 2),
		              COST_STRING);
	buf_reset(&d->scratch);
	lossless = json_string_unescape(&d->scratch, text);
	if (buf_status(&d->scratch) == ST_OK && (lossless || !exact))
		value = json_stringn_nocheck((const char *)d->scratch.base, d->scratch.len);
	return lossless || !exact ? charge(d, value, COST_STRING) : keep_opaque(d, text);
}

/* A decoder's budget also bounds its time. Decimals are slow to read and to write, especially those
 * with extreme magnitudes, and those for which format_real() needs several attempts. */
static size_t cost_of_real(double real, size_t text_len)
{
	const bool is_ordinary = real == 0 || (fabs(real) > 1e-30 && fabs(real) < 1e30);

	if (!is_ordinary)
		return 32 * COST_NUMBER;
	return text_len <= DBL_DIG ? 2 * COST_NUMBER : 4 * COST_NUMBER;
}

static json_t *decode_number(struct decoder *d, struct bytes_view text, bool exact)
{
	char canonical[NUMBER_TEXT_MAX];
	const char *digits;
	long long integer;
	char *end;
	double real;

	buf_reset(&d->scratch);
	buf_bytes(&d->scratch, text.at, text.len);
	digits = buf_text(&d->scratch);
	if (digits == NULL)
		return decoder_fail(d, "out of memory");
	errno = 0;
	integer = strtoll(digits, &end, 10);
	if (errno == 0 && *end == '\0' && !(exact && strcmp(digits, "-0") == 0))
		return charge(d, json_integer(integer), COST_NUMBER);
	/* Converting extreme exponents is slow, and their spelling would rarely survive. */
	if (exact && strpbrk(digits, "eE") != NULL)
		return keep_opaque(d, text);
	real = fmax(-DBL_MAX, fmin(strtod(digits, NULL), DBL_MAX));
	if (exact) {
		format_real(real, canonical);
		if (strcmp(canonical, digits) != 0)
			return keep_opaque(d, text);
	}
	return charge(d, json_real(real), cost_of_real(real, text.len));
}

/* Decode a scalar, or keep a value of any type opaque. */
static json_t *decode_leaf(struct decoder *d, enum payload_mode mode)
{
	struct bytes_view text;

	if (!json_scan_value(&d->scanner, &text))
		return NULL;
	if (text.at[0] == 't' || text.at[0] == 'f' || text.at[0] == 'n')
		return charge(d, text.at[0] == 'n' ? json_null() : json_boolean(text.at[0] == 't'),
		              COST_NUMBER);
	if (mode == PAYLOAD_OPAQUE || text.at[0] == '{' || text.at[0] == '[')
		return keep_opaque(d, text);
	return text.at[0] == '"' ? decode_string(d, text, mode == PAYLOAD_EXACT)
	                         : decode_number(d, text, mode == PAYLOAD_EXACT);
}

static const struct payload_shape *find_member_shape(const struct payload_shape *members,
                                                     struct bytes_view key)
{
	while (members->key != NULL && !json_string_equals(key, members->key))
		members++;
	return members;
}

/* Add value to object under the scanned key, taking ownership of it. Returns NULL, or the reason
 * why Jansson cannot represent the member. A key must not contain NUL because json_copy() would
 * truncate it, possibly to the name of another member. */
static const char *add_member(struct decoder *d, json_t *object, struct bytes_view key,
                              json_t *value, bool exact)
{
	const char *problem = NULL;
	const char *name;

	buf_reset(&d->scratch);
	if (!json_string_unescape(&d->scratch, key) && exact)
		problem = "unpaired surrogate in an object key";
	name = buf_text(&d->scratch);
	if (name != NULL && strlen(name) != d->scratch.len)
		problem = "NUL in an object key";
	else if (name != NULL && json_object_get(object, name) != NULL)
		problem = "duplicate object key";
	if (problem == NULL && (name == NULL || json_object_set_nocheck(object, name, value) != 0))
		(void)decoder_fail(d, "out of memory");
	json_decref(value);
	return problem;
}

static json_t *decode_value(struct decoder *d, const struct payload_shape *shape, unsigned depth);

/* The shape of the children of a container that has no member shapes. */
static struct payload_shape child_shape(const struct payload_shape *shape)
{
	return (struct payload_shape){.mode = shape->mode, .levels = shape->levels - 1};
}

/* NOLINTBEGIN(misc-no-recursion): limited to PAYLOAD_DEPTH_MAX levels */
static json_t *decode_object(struct decoder *d, const struct payload_shape *shape, unsigned depth)
{
	const bool exact = shape->members == NULL && shape->mode == PAYLOAD_EXACT;
	const struct payload_shape child = child_shape(shape);
	const uint8_t *const begin = d->scanner.at - 1;
	json_t *object = charge(d, json_object(), COST_OBJECT);
	const char *problem = NULL;
	struct bytes_view key;

	while (decoder_ok(d) && json_scan_next_member(&d->scanner, &key)) {
		json_t *value;

		if (problem != NULL) {
			(void)json_scan_value(&d->scanner, &key);
			continue;
		}
		value = decode_value(
		    d, shape->members == NULL ? &child : find_member_shape(shape->members, key),
		    depth + 1);
		if (value != NULL && charge(d, value, COST_MEMBER) != NULL)
			problem = add_member(d, object, key, value, exact);
	}
	if (decoder_ok(d) && problem == NULL)
		return object;
	json_decref(object);
	if (!decoder_ok(d))
		return NULL;
	return exact ? keep_opaque(d, (struct bytes_view){begin, (size_t)(d->scanner.at - begin)})
	             : decoder_fail(d, problem);
}

static json_t *decode_array(struct decoder *d, const struct payload_shape *shape, unsigned depth)
{
	const struct payload_shape child = child_shape(shape);
	json_t *array = charge(d, json_array(), COST_ARRAY);

	while (decoder_ok(d) && json_scan_next_element(&d->scanner)) {
		json_t *value = decode_value(d, &child, depth + 1);

		if (value != NULL)
			(void)json_array_append_new(array, value);
	}
	if (decoder_ok(d))
		return array;
	json_decref(array);
	return NULL;
}

static json_t *decode_value(struct decoder *d, const struct payload_shape *shape, unsigned depth)
{
	const uint8_t first = json_scan_peek(&d->scanner);
	const bool selects_members = first == '{' && shape->members != NULL;
	const bool has_levels_left =
	    shape->mode == PAYLOAD_EXACT && shape->levels > 0 && depth < PAYLOAD_DEPTH_MAX;
	const bool descend = shape->mode == PAYLOAD_PLAIN || selects_members || has_levels_left;

	if (!descend || (first != '{' && first != '['))
		return decode_leaf(d, shape->mode);
	if (depth >= PAYLOAD_DEPTH_MAX)
		return decoder_fail(d, "JSON is nested more than 64 levels deep");
	(void)json_scan_enter(&d->scanner, first);
	return first == '{' ? decode_object(d, shape, depth) : decode_array(d, shape, depth);
}

/* NOLINTEND(misc-no-recursion) */

json_t *payload_parse_or_explain(struct bytes_view text, const struct payload_shape *shape,
                                 size_t max_bytes, struct error *error)
{
	struct decoder d = {.scanner = json_scanner_of(text), .budget = max_bytes};
	json_t *value;

	buf_init(&d.scratch, SIZE_MAX);
	value = decode_value(&d, shape, 0);
	json_require_memory(&d.scratch);
	buf_close(&d.scratch);
	if (value != NULL && json_scan_finish(&d.scanner))
		return value;
	json_decref(value);
	if (d.error != NULL)
		(void)error_set(error, d.is_over_budget ? ST_LIMIT : ST_MALFORMED, "%s", d.error);
	else
		(void)error_set(error, ST_MALFORMED, "invalid JSON at byte %td: %s",
		                d.scanner.at - d.scanner.begin, d.scanner.error);
	return NULL;
}

json_t *payload_parse(struct bytes_view text, const struct payload_shape *shape, size_t max_bytes,
                      char reason[PAYLOAD_REASON_MAX])
{
	AUTO_ERROR error = {0};
	json_t *value = payload_parse_or_explain(text, shape, max_bytes, &error);

	if (value == NULL && reason != NULL)
		error_format(&error, ERROR_FOR_USER, reason, PAYLOAD_REASON_MAX);
	return value;
}

json_t *payload_new(struct bytes_view text)
{
	return payload_parse(text, &(struct payload_shape){.mode = PAYLOAD_OPAQUE}, SIZE_MAX, NULL);
}

static size_t tree_bytes_max = PAYLOAD_TREE_BYTES_MAX;

void payload_limit_trees(size_t bytes)
{
	tree_bytes_max = bytes < PAYLOAD_TREE_BYTES_MAX ? bytes : PAYLOAD_TREE_BYTES_MAX;
}

size_t payload_tree_limit(void)
{
	return tree_bytes_max;
}

json_t *payload_expand(const json_t *value, unsigned levels)
{
	if (!payload_is_opaque(value))
		return json_incref(unconst(value));
	return payload_parse(payload_bytes(value),
	                     &(struct payload_shape){.mode = PAYLOAD_EXACT, .levels = levels},
	                     tree_bytes_max, NULL);
}

json_t *payload_decode(const json_t *value, char reason[PAYLOAD_REASON_MAX])
{
	static const struct payload_shape plain = {.mode = PAYLOAD_PLAIN};
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (payload_is_opaque(value))
		return payload_parse(payload_bytes(value), &plain, tree_bytes_max, reason);
	if (value == NULL)
		buf_printf(&text, "{}");
	else
		payload_write(&text, value);
	json_require_memory(&text);
	return payload_parse(buf_view(&text), &plain, tree_bytes_max, reason);
}

/* --- Reading and changing members ------------------------------------------------------------ */

bool payload_find(struct bytes_view text, const char *key, struct bytes_view *ret)
{
	struct json_scanner s = json_scanner_of(text);
	struct bytes_view name;
	struct bytes_view value;
	bool found = false;

	if (!json_scan_enter(&s, '{'))
		return false;
	while (json_scan_next_member(&s, &name) && json_scan_value(&s, &value)) {
		if (json_string_equals(name, key)) {
			*ret = value;
			found = true;
		}
	}
	return found;
}

/* Return whether JSON text has what looks like an escape sequence for a character of key. */
static bool has_escape_for(struct bytes_view text, const char *key)
{
	static const char prefix[] = "\\u00";
	const uint8_t *const end = text.at + text.len;
	const uint8_t *at = memchr(text.at, '\\', text.len);

	if (at == NULL || strpbrk(key, "\"\\/\b\f\n\r\t") != NULL) /* these also have short ones */
		return at != NULL;
	while ((at = text_find((struct bytes_view){at, (size_t)(end - at)}, prefix)) != NULL) {
		int high;
		int low;

		at += strlen(prefix);
		high = hex_digit_value(at[0]); /* an opaque value ends with a NUL */
		low = high < 0 ? -1 : hex_digit_value(at[1]);
		if (low >= 0 && memchr(key, high * 16 + low, strlen(key)) != NULL)
			return true;
	}
	return false;
}

bool payload_may_have_key(const json_t *value, const char *key)
{
	const struct bytes_view text = payload_bytes(value);
	AUTO_BUF quoted = buf_with_limit(SIZE_MAX);

	if (!payload_is_opaque(value))
		return value != NULL;
	buf_u8(&quoted, '"');
	buf_bytes(&quoted, key, strlen(key));
	buf_bytes(&quoted, "\"", sizeof "\"");
	json_require_memory(&quoted);
	return text_find(text, (const char *)quoted.base) != NULL || has_escape_for(text, key);
}

json_t *payload_member(const json_t *object, const char *key)
{
	struct bytes_view text;

	if (!payload_is_opaque(object))
		return json_incref(json_object_get(object, key));
	if (!payload_may_have_key(object, key) || !payload_find(payload_bytes(object), key, &text))
		return NULL;
	return payload_parse(text, &(struct payload_shape){.mode = PAYLOAD_EXACT}, SIZE_MAX, NULL);
}

enum { PATCH_MEMBERS_MAX = 64 };

/* Return the position of a scanned key among the members of patch, or PATCH_MEMBERS_MAX. */
static size_t find_patch_member(const json_t *patch, struct bytes_view key)
{
	const char *name;
	json_t *change;
	size_t i = 0;

	json_object_foreach (unconst(patch), name, change) {
		if (json_string_equals(key, name))
			return i;
		i++;
	}
	return PATCH_MEMBERS_MAX;
}

/* NOLINTNEXTLINE(misc-no-recursion): follows the patch, which the caller built */
void payload_patch(struct buf *b, struct bytes_view text, const json_t *patch)
{
	struct bytes_view previous[PATCH_MEMBERS_MAX] = {{NULL, 0}};
	struct json_scanner s = json_scanner_of(text);
	const bool is_object = json_scan_enter(&s, '{');
	struct bytes_view key;
	struct bytes_view value;
	const char *name;
	json_t *change;
	size_t written = 0;
	size_t i;

	if (patch == NULL || json_object_size(patch) > PATCH_MEMBERS_MAX) {
		b->st = patch == NULL ? ST_NOMEM : ST_LIMIT;
		return;
	}
	buf_u8(b, '{');
	while (is_object && json_scan_next_member(&s, &key) && json_scan_value(&s, &value)) {
		i = find_patch_member(patch, key);
		if (i < PATCH_MEMBERS_MAX) {
			previous[i] = value;
			continue;
		}
		buf_bytes(b, ",", written++ > 0);
		buf_bytes(b, key.at, (size_t)(s.at - key.at));
	}
	i = 0;
	json_object_foreach (unconst(patch), name, change) {
		value = previous[i++];
		if (json_is_null(change))
			continue;
		buf_bytes(b, ",", written++ > 0);
		write_key(b, name, strlen(name));
		if (json_is_object(change))
			payload_patch(b, value, change);
		else
			payload_write(b, change);
	}
	buf_u8(b, '}');
}

json_t *payload_patched(const json_t *object, json_t *patch)
{
	struct buf b = buf_with_limit(SIZE_MAX);

	if (patch == NULL)
		return NULL;
	buf_bytes(&b, JSON_OPAQUE_TAG, JSON_OPAQUE_TAG_LEN);
	payload_patch(&b, payload_bytes(object), patch);
	json_decref(patch);
	return opaque_from_buf(&b);
}
