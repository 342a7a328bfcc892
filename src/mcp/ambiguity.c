#include "mcp/ambiguity.h"

#include <float.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/json_scan.h"
#include "lib/base/json_text.h"
#include "lib/base/utf8.h"
#include "mcp/case_fold.h"
#include "mcp/footprint.h"
#include "mcp/payload.h"
#include "mcp/schema.h"
#include "mcp/schema_rules.h"

#define SAFE_INTEGER_MAX 9007199254740991.0

enum { NAME_WORK_MAX = 16 << 20, WORK_PER_STEP = 32 }; /* in bytes scanned */
enum { KEY_BYTES_MAX = 256 << 10 }; /* of all keys together, because folding their case is slow */

struct checker {
	char *reason;
	struct buf scratch;
	json_t *document; /* the schema in which $ref is resolved */
	size_t work;
	size_t key_bytes;
};

__attribute__((format(printf, 2, 3))) static bool reject(struct checker *c, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(void)vsnprintf(c->reason, AMBIGUITY_REASON_MAX, format, args);
	va_end(args);
	return false;
}

/* Return the folded key, which is valid until c->scratch is reused, or NULL if out of memory. */
static const char *fold_key(struct checker *c, const char *key, bool drop_separators)
{
	const uint8_t *at = (const uint8_t *)key;
	const uint8_t *const end = at + strlen(key);
	uint8_t encoded[4];
	uint32_t code;
	size_t width;

	buf_reset(&c->scratch);
	while ((width = utf8_read(at, (size_t)(end - at), &code)) != 0) {
		at += width;
		if (!drop_separators || (code != '_' && code != '-'))
			buf_bytes(&c->scratch, encoded, utf8_write(encoded, case_fold(code)));
	}
	return buf_text(&c->scratch);
}

/* --- Strings, numbers and keys --------------------------------------------------------------- */

static bool check_string(struct checker *c, struct bytes_view text)
{
	if (memmem(text.at, text.len, "\\u", 2) == NULL)
		return true;
	buf_reset(&c->scratch);
	if (!json_string_unescape(&c->scratch, text))
		return reject(c, "a string has an unpaired surrogate: send valid Unicode");
	if (buf_status(&c->scratch) != ST_OK)
		return reject(c, "out of memory");
	return memchr(c->scratch.base, '\0', c->scratch.len) == NULL ||
	       reject(c, "a string has a NUL character: remove it");
}

/* Store the significant digits of a number and return their count, or -1 if there are too many. */
static int significant_digits(const char *number, char ret[DBL_DECIMAL_DIG])
{
	const char *at = number + strspn(number, "-0.");
	const char *end = at + strcspn(at, "eE");
	int n = 0;

	while (end > at && (end[-1] == '0' || end[-1] == '.'))
		end--;
	for (; at < end; at++) {
		if (n == DBL_DECIMAL_DIG)
			return -1;
		if (*at != '.')
			ret[n++] = *at;
	}
	return n;
}

static bool survives_as_double(const char *number)
{
	char written[DBL_DECIMAL_DIG];
	char kept[DBL_DECIMAL_DIG];
	char text[32];
	const int n = significant_digits(number, written);
	const double value = strtod(number, NULL);

	if (n <= 0 || fabs(value) < DBL_MIN || fabs(value) > SAFE_INTEGER_MAX)
		return n == 0;
	if (n <= DBL_DIG)
		return true;
	(void)snprintf(text, sizeof text, n == DBL_DECIMAL_DIG ? "%.16e" : "%.15e", value);
	return significant_digits(text, kept) == n && memcmp(written, kept, (size_t)n) == 0;
}

static bool check_number(struct checker *c, struct bytes_view text)
{
	const char *number;

	buf_reset(&c->scratch);
	buf_bytes(&c->scratch, text.at, text.len);
	number = buf_text(&c->scratch);
	if (number == NULL)
		return reject(c, "out of memory");
	return survives_as_double(number) ||
	       reject(c,
	              "the number %.40s is too large or too precise for some decoders: round it, "
	              "or send it as a string",
	              number);
}

/* NOLINTBEGIN(misc-no-recursion): decoding has limited the depth */
/* Check what decoding hides: the strings and numbers of the next value, as they were written. */
static bool check_scalars(struct checker *c, struct json_scanner *s)
{
	struct bytes_view text;
	bool ok = true;

	if (json_scan_enter(s, '{')) {
		while (ok && json_scan_next_member(s, &text))
			ok = check_string(c, text) && check_scalars(c, s);
	} else if (json_scan_enter(s, '[')) {
		while (ok && json_scan_next_element(s))
			ok = check_scalars(c, s);
	} else if (!json_scan_value(s, &text)) {
		ok = reject(c, "invalid JSON");
	} else if (text.at[0] == '"') {
		ok = check_string(c, text);
	} else if (strchr("tfn", text.at[0]) == NULL) {
		ok = check_number(c, text);
	}
	return ok;
}

static bool check_keys(struct checker *c, json_t *value)
{
	json_auto_t *seen = json_object_size(value) > 0 ? json_object() : NULL;
	const char *key;
	json_t *child;
	size_t i;

	json_array_foreach (value, i, child) {
		if (!check_keys(c, child))
			return false;
	}
	json_object_foreach (value, key, child) {
		const char *folded;

		c->key_bytes += strlen(key);
		if (c->key_bytes > KEY_BYTES_MAX)
			return reject(c,
			              "the keys are too long to check: send long texts as values");
		folded = fold_key(c, key, false);
		/* In JavaScript, Object.assign() makes its members appear as those of the copy. */
		if (strcmp(key, "__proto__") == 0)
			return reject(c, "the key \"__proto__\" can hide other keys: remove it");
		if (json_object_get(seen, folded) != NULL)
			return reject(c,
			              "the key \"%.100s\" differs from another only in case: send "
			              "one of them",
			              key);
		if (json_object_set_new_nocheck(seen, folded, json_true()) != 0)
			return reject(c, "out of memory");
		if (!check_keys(c, child))
			return false;
	}
	return true;
}

/* NOLINTEND(misc-no-recursion) */

json_t *ambiguity_decode(const json_t *arguments, char reason[AMBIGUITY_REASON_MAX])
{
	struct checker c = {.reason = reason, .scratch = buf_with_limit(SIZE_MAX)};
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	struct json_scanner scanner = json_scanner_of(payload_bytes(arguments));
	json_auto_t *decoded = NULL;
	bool ok;

	if (payload_type(arguments) == JSON_NULL)
		return payload_decode(NULL, reason);
	if (!payload_is_object(arguments)) {
		(void)reject(&c, "arguments must be an object");
		return NULL;
	}
	if (!payload_is_opaque(arguments)) {
		payload_write(&text, arguments);
		scanner = json_scanner_of(buf_view(&text));
	}
	decoded = footprint_decode_arguments(arguments, reason);
	ok = decoded != NULL && check_scalars(&c, &scanner);
	if (ok && !json_scan_finish(&scanner))
		ok = reject(&c, "invalid JSON");
	ok = ok && check_keys(&c, decoded);
	buf_close(&c.scratch);
	return ok ? json_incref(decoded) : NULL;
}

/* --- Other spellings of a schema's properties ------------------------------------------------ */

static bool charge(struct checker *c, size_t bytes)
{
	c->work += WORK_PER_STEP + bytes;
	return c->work <= NAME_WORK_MAX ||
	       reject(c, "checking the keys exceeded its work limit: send fewer values");
}

/* NOLINTBEGIN(misc-no-recursion): limited by SCHEMA_DEPTH_MAX and by PAYLOAD_DEPTH_MAX */
/* Append to ret a schema, or an array of them, and all that they may apply to the same value. */
static bool collect_schemas(struct checker *c, json_t *schema, unsigned depth, json_t *ret)
{
	static const char *const in_place[] = {"allOf", "anyOf", "oneOf", "not",
	                                       "if",    "then",  "else"};
	const char *ref = json_opt_str(schema, "$ref");
	const char *key;
	json_t *child;
	size_t i;
	bool ok;

	if (schema == NULL)
		return true;
	ok =
	    charge(c, depth < SCHEMA_DEPTH_MAX ? json_string_length(json_object_get(schema, "$ref"))
	                                       : NAME_WORK_MAX);
	if (ok)
		(void)json_array_append(ret, schema);
	json_array_foreach (schema, i, child)
		ok = ok && collect_schemas(c, child, depth + 1, ret);
	for (i = 0; ok && i < ARRAY_LEN(in_place); i++)
		ok = collect_schemas(c, json_object_get(schema, in_place[i]), depth + 1, ret);
	json_object_foreach (json_object_get(schema, "dependentSchemas"), key, child)
		ok = ok && collect_schemas(c, child, depth + 1, ret);
	return ok && (ref == NULL ||
	              collect_schemas(c, schema_resolve_ref(c->document, ref), depth + 1, ret));
}

/* Like collect_schemas(), for the member with this key or, if it is NULL, for any element. */
static bool collect_child_schemas(struct checker *c, json_t *schemas, const char *key, json_t *ret)
{
	static const char *const of_elements[] = {"items", "prefixItems", "contains"};
	bool ok = true;

	for (size_t i = 0; ok && i < json_array_size(schemas); i++) {
		json_t *schema = json_array_get(schemas, i);
		json_t *child = json_object_get(json_object_get(schema, "properties"), key);

		if (key != NULL && child == NULL)
			child = json_object_get(schema, "additionalProperties");
		ok = charge(c, key == NULL ? 0 : strlen(key)) && collect_schemas(c, child, 0, ret);
		for (size_t k = 0; ok && key == NULL && k < ARRAY_LEN(of_elements); k++)
			ok = collect_schemas(c, json_object_get(schema, of_elements[k]), 0, ret);
	}
	return ok;
}

static bool add_name(struct checker *c, const char *name, json_t *ret)
{
	return charge(c, strlen(name)) &&
	       (json_object_set_new_nocheck(ret, name, json_true()) == 0 ||
	        reject(c, "out of memory"));
}

/* Add the property names in a keyword's operand to the keys of ret. */
static bool collect_names(struct checker *c, json_t *operand, json_t *ret)
{
	const char *key;
	json_t *child;
	bool ok = true;
	size_t i;

	json_array_foreach (operand, i, child)
		ok = ok && (json_is_string(child) ? add_name(c, json_string_value(child), ret)
		                                  : charge(c, 0));
	json_object_foreach (operand, key, child)
		ok = ok && add_name(c, key, ret) &&
		     (!json_is_array(child) || collect_names(c, child, ret));
	return ok;
}

static bool check_spellings(struct checker *c, json_t *object, json_t *schemas)
{
	static const char *const naming[] = {"properties", "required", "dependentRequired",
	                                     "dependentSchemas"};
	json_auto_t *names = json_object();
	json_auto_t *by_folded = json_object();
	const char *key;
	json_t *child;
	size_t i;

	json_array_foreach (schemas, i, child) {
		for (size_t k = 0; k < ARRAY_LEN(naming); k++) {
			if (!collect_names(c, json_object_get(child, naming[k]), names))
				return false;
		}
	}
	json_object_foreach (names, key, child) {
		if (json_object_set_new_nocheck(by_folded, fold_key(c, key, true),
		                                json_string_nocheck(key)) != 0)
			return reject(c, "out of memory");
	}
	json_object_foreach (object, key, child) {
		const char *folded = fold_key(c, key, true);
		const char *name = json_opt_str(by_folded, folded);

		if (folded == NULL)
			return reject(c, "out of memory");
		if (name != NULL && json_object_get(names, key) == NULL)
			return reject(
			    c, "the key \"%.100s\" could be read as \"%.100s\": use that spelling",
			    key, name);
	}
	return true;
}

static bool check_names(struct checker *c, json_t *value, json_t *schemas)
{
	json_auto_t *inner = NULL;
	const char *key;
	json_t *child;
	size_t i;
	bool ok;

	if (json_array_size(schemas) == 0 || json_array_size(value) + json_object_size(value) == 0)
		return true;
	inner = json_array();
	ok = json_is_array(value) ? collect_child_schemas(c, schemas, NULL, inner)
	                          : check_spellings(c, value, schemas);
	json_array_foreach (value, i, child)
		ok = ok && check_names(c, child, inner);
	json_object_foreach (value, key, child) {
		(void)json_array_clear(inner);
		ok = ok && collect_child_schemas(c, schemas, key, inner) &&
		     check_names(c, child, inner);
	}
	return ok;
}

/* NOLINTEND(misc-no-recursion) */

bool ambiguity_check_names(json_t *arguments, json_t *schema, char reason[AMBIGUITY_REASON_MAX])
{
	struct checker c = {
	    .reason = reason, .scratch = buf_with_limit(SIZE_MAX), .document = schema};
	json_auto_t *schemas = json_array();
	bool ok;

	reason[0] = '\0';
	ok = collect_schemas(&c, schema, 0, schemas) && check_names(&c, arguments, schemas);
	buf_close(&c.scratch);
	return ok;
}
