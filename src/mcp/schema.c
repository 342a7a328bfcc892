#include "mcp/schema.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/utf8.h"
#include "mcp/schema_rules.h"

/* One unit of work is roughly the cost of scanning one byte. The budget grows with the size of the
 * value, so that large arguments pass and a batch of small ones stays cheap. */
enum {
	WORK_BASE = 2 << 20,
	WORK_PER_BYTE = 16,
	WORK_MAX = 128 << 20,
	WORK_PER_PATTERN_ITEM = 4,
	PATTERN_STEPS_MAX = 100000,      /* per start position */
	PATTERN_HEAP_MAX_KIB = 32 << 10, /* for backtracking; each step saves every capture group */
};

struct pattern {
	const char *text; /* borrowed from the schema document */
	pcre2_code *code; /* owned */
};

struct schema {
	json_t *document;
	bool strict; /* see schema_new_strict() */
	struct pattern patterns[SCHEMA_PATTERNS_MAX];
	size_t n_patterns;
	pcre2_match_context *limits;
};

/* --- Compilation ----------------------------------------------------------------------------- */

/* JSON Schema writes a code point as \uXXXX or \u{X}, and PCRE2 as \x{X}. The option for the first
 * forms makes the last one a repeated "x", so it is set only for a pattern that needs it. */
static pcre2_code *compile_pattern(const struct schema *s, const char *text, int *ret_error)
{
	pcre2_compile_context *context = pcre2_compile_context_create(NULL);
	const bool has_pcre_escapes = strstr(text, "\\x{") != NULL && strstr(text, "\\u") == NULL;
	const uint32_t options =
	    PCRE2_UTF | PCRE2_DOLLAR_ENDONLY | PCRE2_AUTO_CALLOUT | (s->strict ? 0 : PCRE2_UCP);
	pcre2_code *code;
	PCRE2_SIZE at;

	*ret_error = PCRE2_ERROR_NOMEMORY;
	if (context == NULL)
		return NULL;
	if (!has_pcre_escapes)
		(void)pcre2_set_compile_extra_options(context, PCRE2_EXTRA_ALT_BSUX);
	code = pcre2_compile((PCRE2_SPTR)text, PCRE2_ZERO_TERMINATED, options, ret_error, &at,
	                     context);
	pcre2_compile_context_free(context);
	return code;
}

static enum status add_pattern(struct schema *s, const char *text, char *reason)
{
	PCRE2_UCHAR pcre_error[128];
	pcre2_code *code;
	int error;

	if (s->n_patterns == SCHEMA_PATTERNS_MAX) {
		(void)snprintf(reason, SCHEMA_REASON_MAX, "more than %d patterns",
		               SCHEMA_PATTERNS_MAX);
		return ST_INVALID;
	}
	code = compile_pattern(s, text, &error);
	if (code == NULL) {
		(void)pcre2_get_error_message(error, pcre_error, sizeof pcre_error);
		(void)snprintf(reason, SCHEMA_REASON_MAX, "pattern \"%.200s\": %s", text,
		               (const char *)pcre_error);
		return ST_INVALID;
	}
	s->patterns[s->n_patterns++] = (struct pattern){text, code};
	return ST_OK;
}

/* NOLINTBEGIN(misc-no-recursion): the depth is limited */
static enum status compile_schema(struct schema *s, json_t *schema, unsigned depth, char *reason);

static enum status compile_list(struct schema *s, json_t *list, unsigned depth, char *reason)
{
	enum status st = ST_OK;
	json_t *child;
	size_t i;

	json_array_foreach (list, i, child) {
		if (st == ST_OK)
			st = compile_schema(s, child, depth, reason);
	}
	return st;
}

static enum status compile_map(struct schema *s, json_t *map, bool patterns, unsigned depth,
                               char *reason)
{
	enum status st = ST_OK;
	const char *key;
	json_t *child;

	json_object_foreach (map, key, child) {
		if (st == ST_OK && patterns)
			st = add_pattern(s, key, reason);
		if (st == ST_OK)
			st = compile_schema(s, child, depth, reason);
	}
	return st;
}

static bool is_string_array(const json_t *list)
{
	const json_t *item;
	size_t i;

	json_array_foreach (list, i, item) {
		if (!json_is_string(item))
			return false;
	}
	return json_is_array(list);
}

static enum status compile_keyword(struct schema *s, const char *keyword, json_t *operand,
                                   unsigned depth, char *reason)
{
	const struct schema_rule *rule = schema_rule_find(keyword);

	if (strcmp(keyword, "pattern") == 0 && json_is_string(operand))
		return add_pattern(s, json_string_value(operand), reason);
	if (strcmp(keyword, "$ref") == 0 &&
	    (!json_is_string(operand) ||
	     schema_resolve_ref(s->document, json_string_value(operand)) == NULL)) {
		(void)snprintf(reason, SCHEMA_REASON_MAX,
		               "cannot resolve $ref \"%.200s\" in this schema",
		               json_is_string(operand) ? json_string_value(operand) : "");
		return ST_INVALID;
	}
	if (strcmp(keyword, "required") == 0 && !is_string_array(operand)) {
		(void)snprintf(reason, SCHEMA_REASON_MAX, "required must be a list of names");
		return ST_INVALID;
	}
	if (rule == NULL || rule->subschemas == SUBSCHEMA_NONE)
		return ST_OK;
	if (rule->subschemas == SUBSCHEMA_MAP || rule->subschemas == SUBSCHEMA_PATTERN_MAP)
		return compile_map(s, operand, rule->subschemas == SUBSCHEMA_PATTERN_MAP, depth,
		                   reason);
	return json_is_array(operand) ? compile_list(s, operand, depth, reason)
	                              : compile_schema(s, operand, depth, reason);
}

static enum status compile_schema(struct schema *s, json_t *schema, unsigned depth, char *reason)
{
	enum status st = ST_OK;
	const char *keyword;
	json_t *operand;

	if (json_is_boolean(schema))
		return ST_OK;
	if (!json_is_object(schema) || depth == SCHEMA_DEPTH_MAX) {
		(void)snprintf(reason, SCHEMA_REASON_MAX, "%s",
		               json_is_object(schema)
		                   ? "schema is nested too deeply"
		                   : "a schema must be an object, true or false");
		return ST_INVALID;
	}
	json_object_foreach (schema, keyword, operand) {
		if (st == ST_OK)
			st = compile_keyword(s, keyword, operand, depth + 1, reason);
	}
	return st;
}

/* NOLINTEND(misc-no-recursion) */

static enum status compile_document(json_t *document, bool strict, struct schema **ret,
                                    char reason[SCHEMA_REASON_MAX])
{
	struct schema *s = xcalloc(1, sizeof *s);
	enum status st = ST_NOMEM;

	(void)snprintf(reason, SCHEMA_REASON_MAX, "%s", status_text(ST_NOMEM));
	s->document = json_incref(document);
	s->strict = strict;
	s->limits = pcre2_match_context_create(NULL);
	if (s->limits != NULL) {
		(void)pcre2_set_match_limit(s->limits, PATTERN_STEPS_MAX);
		(void)pcre2_set_heap_limit(s->limits, PATTERN_HEAP_MAX_KIB);
		st = compile_schema(s, document, 0, reason);
	}
	if (st == ST_OK)
		*ret = s;
	else
		schema_free(s);
	return st;
}

enum status schema_new(json_t *document, struct schema **ret, char reason[SCHEMA_REASON_MAX])
{
	return compile_document(document, false, ret, reason);
}

enum status schema_new_strict(json_t *document, struct schema **ret, char reason[SCHEMA_REASON_MAX])
{
	return compile_document(document, true, ret, reason);
}

void schema_free(struct schema *s)
{
	if (s == NULL)
		return;
	for (size_t i = 0; i < s->n_patterns; i++)
		pcre2_code_free(s->patterns[i].code);
	pcre2_match_context_free(s->limits);
	json_decref(s->document);
	free(s);
}

/* Resolve one reference token of a JSON Pointer (RFC 6901), in which ~1 is a slash and ~0 a
 * tilde. */
static json_t *resolve_pointer_token(json_t *value, const char *step, size_t len)
{
	char key[256];
	size_t n = 0;

	if (len >= sizeof key)
		return NULL;
	for (size_t i = 0; i < len; i++) {
		if (step[i] == '~' && i + 1 < len) {
			i++;
			key[n++] = "~/"[step[i] == '1'];
		} else {
			key[n++] = step[i];
		}
	}
	key[n] = '\0';
	if (json_is_array(value))
		return json_array_get(value, strtoul(key, NULL, 10));
	return json_object_get(value, key);
}

json_t *schema_resolve_ref(json_t *document, const char *ref)
{
	json_t *target = document;
	const char *at = ref + 1;

	if (ref[0] != '#')
		return NULL;
	while (target != NULL && *at == '/') {
		const size_t len = strcspn(++at, "/");

		target = resolve_pointer_token(target, at, len);
		at += len;
	}
	return *at == '\0' ? target : NULL;
}

/* --- Validation ------------------------------------------------------------------------------ */

json_t *validator_resolve_ref(const struct validator *v, const char *ref)
{
	return schema_resolve_ref(v->schema->document, ref);
}

bool validator_charge(struct validator *v, size_t work)
{
	if (work > v->work_left)
		v->exhausted = true;
	else
		v->work_left -= work;
	return !v->exhausted;
}

/* Fail the whole validation, so that "not" cannot turn the failure into success. */
static bool refuse(struct validator *v, const struct value_path *path, const char *problem,
                   const char *detail)
{
	const unsigned quiet = v->quiet;

	v->quiet = 0;
	(void)validator_fail(v, path, "%s %.200s", problem, detail);
	v->quiet = quiet;
	v->refused = v->exhausted = true;
	return false;
}

/* Engines disagree on which of these "." matches, and a lookahead does not see past them. */
static bool has_line_break(const char *text, size_t len)
{
	static const char *const breaks[] = {"\n", "\r", "\xc2\x85", "\xe2\x80\xa8",
	                                     "\xe2\x80\xa9"};

	for (size_t i = 0; i < ARRAY_LEN(breaks); i++) {
		if (memmem(text, len, breaks[i], strlen(breaks[i])) != NULL)
			return true;
	}
	return false;
}

/* Return whether text has a character that \s matches in JavaScript or Python, but not here. */
static bool has_unicode_space(const char *text, size_t len)
{
	uint32_t code;
	size_t width;

	for (; (width = utf8_read((const uint8_t *)text, len, &code)) != 0; text += width) {
		len -= width;
		if ((code >= 0x1c && code <= 0x1f) || code == 0x85 || code == 0xa0 ||
		    code == 0x1680 || (code >= 0x2000 && code <= 0x200a) || code == 0x2028 ||
		    code == 0x2029 || code == 0x202f || code == 0x205f || code == 0x3000 ||
		    code == 0xfeff)
			return true;
	}
	return false;
}

/* Return whether pattern has \s or \S, other than in [\s\S]. A callout cannot tell, because PCRE2
 * skips the positions at which no match can start. */
static bool distinguishes_spaces(const char *pattern)
{
	static const char any[] = "[\\s\\S]";

	for (const char *at = pattern; *at != '\0'; at++) {
		if (strncmp(at, any, strlen(any)) == 0)
			at += strlen(any) - 1;
		else if (at[0] == '\\' && (at[1] == 's' || at[1] == 'S'))
			return true;
		else if (at[0] == '\\' && at[1] != '\0')
			at++;
	}
	return false;
}

struct match_progress {
	struct validator *validator;
	const char *pattern;
	size_t position;         /* in the subject, charged up to here by the previous callout */
	uint32_t backreferences; /* nonzero if the pattern has any */
	bool refuses_dot;
};

/* The n of a pattern item that ends in {n}, {n,} or {n,m}, otherwise 0. A repeated group counts as
 * 0, because the items inside it are charged on every iteration. */
static size_t minimum_repeats(const char *item, size_t len)
{
	if (len > 0 && (item[len - 1] == '?' || item[len - 1] == '+'))
		len--;
	if (len == 0 || item[0] == ')' || item[--len] != '}')
		return 0;
	while (len > 0 && item[len - 1] != '{')
		len--;
	return len == 0 ? 0 : strtoul(item + len, NULL, 10);
}

/* PCRE2 calls this before each pattern item. Its own match limit is not enough: it restarts at
 * every start position and does not count the characters that a repeat consumes. */
static int charge_pattern_item(pcre2_callout_block *block, void *arg)
{
	struct match_progress *p = arg;
	const size_t remaining = block->subject_length - block->current_position;
	const size_t repeats =
	    minimum_repeats(p->pattern + block->pattern_position, block->next_item_length);
	/* A repeat that falls short of its minimum fails without another callout. */
	const size_t prepaid = repeats < remaining ? repeats : remaining;
	size_t work = WORK_PER_PATTERN_ITEM + prepaid;

	if (p->refuses_dot && p->pattern[block->pattern_position] == '.') {
		(void)refuse(p->validator, NULL, "a value with a line break cannot match",
		             p->pattern);
		return PCRE2_ERROR_CALLOUT;
	}
	if (block->current_position > p->position)
		work += block->current_position - p->position;
	p->position = block->current_position + prepaid;
	/* A failing backreference compares captured text without advancing. */
	for (size_t i = 1; i <= p->backreferences && i < block->capture_top; i++)
		work +=
		    (1 + prepaid) * (block->offset_vector[2 * i + 1] - block->offset_vector[2 * i]);
	return validator_charge(p->validator, work) ? 0 : PCRE2_ERROR_CALLOUT;
}

static bool match_pattern(struct validator *v, const struct pattern *pattern, const char *text,
                          size_t len)
{
	const struct schema *s = v->schema;
	const pcre2_code *code = pattern->code;
	struct match_progress progress = {.validator = v, .pattern = pattern->text};
	pcre2_match_data *match;
	int result;

	if (!validator_charge(v, SCHEMA_WORK_PER_VALUE + len))
		return false;
	if (s->strict && has_unicode_space(text, len) && distinguishes_spaces(pattern->text))
		return refuse(v, NULL, "a value with a Unicode space cannot match", pattern->text);
	progress.refuses_dot = s->strict && has_line_break(text, len);
	(void)pcre2_pattern_info(code, PCRE2_INFO_BACKREFMAX, &progress.backreferences);
	(void)pcre2_set_callout(s->limits, charge_pattern_item, &progress);
	/* Since 10.41, match data keeps the backtracking memory until it is freed. Without match
	 * data, pcre2_match() returns an error. */
	match = pcre2_match_data_create(1, NULL);
	result = pcre2_match(code, (PCRE2_SPTR)text, len, 0, 0, match, s->limits);
	pcre2_match_data_free(match);
	/* An aborted match is not a mismatch, which "not" would turn into success. */
	if (result < 0 && result != PCRE2_ERROR_NOMATCH)
		v->exhausted = true;
	return result >= 0;
}

bool validator_match_pattern(struct validator *v, const char *pattern, const char *text, size_t len)
{
	const struct schema *s = v->schema;

	for (size_t i = 0; i < s->n_patterns; i++) {
		if (strcmp(s->patterns[i].text, pattern) == 0)
			return match_pattern(v, &s->patterns[i], text, len);
	}
	return true; /* not compiled, because it is outside any known subschema */
}

/* NOLINTBEGIN(misc-no-recursion): no deeper than what is checked */
/* Append path to ret as a JSON Pointer and return the new length. */
static size_t format_path(const struct value_path *path, char *ret, size_t used)
{
	int n;

	if (path == NULL || path->parent == NULL)
		return used;
	used = format_path(path->parent, ret, used);
	if (used >= SCHEMA_REASON_MAX / 2)
		return used;
	if (path->key != NULL)
		n = snprintf(ret + used, SCHEMA_REASON_MAX / 2 - used, "/%s", path->key);
	else
		n = snprintf(ret + used, SCHEMA_REASON_MAX / 2 - used, "/%zu", path->index);
	return used + (size_t)n < SCHEMA_REASON_MAX / 2 ? used + (size_t)n
	                                                : SCHEMA_REASON_MAX / 2 - 1;
}

/* NOLINTEND(misc-no-recursion) */

bool validator_fail(struct validator *v, const struct value_path *path, const char *fmt, ...)
{
	size_t used;
	va_list args;

	if (v->quiet > 0 || v->exhausted)
		return false;
	used = format_path(path, v->reason, 0);
	used += (size_t)snprintf(v->reason + used, SCHEMA_REASON_MAX - used, "%s",
	                         used > 0 ? ": " : "");
	va_start(args, fmt);
	(void)vsnprintf(v->reason + used, SCHEMA_REASON_MAX - used, fmt, args);
	va_end(args);
	return false;
}

bool validator_try(struct validator *v, const struct value_path *path, json_t *schema,
                   json_t *value)
{
	bool valid;

	v->quiet++;
	valid = validator_check(v, path, schema, value);
	v->quiet--;
	return valid;
}

bool validator_step(struct validator *v)
{
	if (++v->steps >= SCHEMA_STEPS_MAX || v->depth >= SCHEMA_DEPTH_MAX)
		v->exhausted = true;
	return !v->exhausted;
}

static const struct {
	json_type type;
	const char *name;
	const char *description;
	const char *keywords[8];
} implied_types[] = {
    {JSON_STRING, "string", "a string", {"pattern", "minLength", "maxLength"}},
    {JSON_REAL,
     "number",
     "a number",
     {"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"}},
    {JSON_ARRAY,
     "array",
     "an array",
     {"items", "prefixItems", "contains", "minItems", "maxItems", "uniqueItems"}},
    {JSON_OBJECT,
     "object",
     "an object",
     {"properties", "required", "additionalProperties", "minProperties", "maxProperties",
      "dependentRequired", "dependentSchemas"}},
};

json_t *schema_implied_types(const json_t *schema)
{
	json_t *names = json_array();

	for (size_t i = 0; i < ARRAY_LEN(implied_types); i++) {
		const char *const *keyword = implied_types[i].keywords;

		while (*keyword != NULL && json_object_get(schema, *keyword) == NULL)
			keyword++;
		if (*keyword != NULL)
			(void)json_array_append_new(names, json_string(implied_types[i].name));
	}
	return names;
}

/* JSON Schema skips a keyword for values of other types, but many servers convert "9" to 9, or
 * ["a"] to "a". */
static bool check_implied_type(struct validator *v, const struct value_path *path,
                               const json_t *schema, const json_t *value)
{
	const json_type type = json_is_integer(value) ? JSON_REAL : json_typeof(value);
	const char *expected = NULL;

	if (json_object_size(schema) == 0 || json_object_get(schema, "type") != NULL)
		return true;
	for (size_t i = 0; i < ARRAY_LEN(implied_types); i++) {
		for (const char *const *keyword = implied_types[i].keywords; *keyword != NULL;
		     keyword++) {
			if (json_object_get(schema, *keyword) == NULL)
				continue;
			if (implied_types[i].type == type)
				return true;
			expected = implied_types[i].description;
		}
	}
	return expected == NULL || refuse(v, path, "must be", expected);
}

bool validator_check(struct validator *v, const struct value_path *path, json_t *schema,
                     json_t *value)
{
	const char *keyword;
	bool valid = true;
	json_t *operand;

	if (!validator_charge(v, SCHEMA_WORK_PER_VALUE))
		return false;
	if (json_is_false(schema))
		return validator_fail(v, path, "is not allowed");
	if (v->schema->strict && !check_implied_type(v, path, schema, value))
		return false;
	v->depth++;
	json_object_foreach (schema, keyword, operand) {
		const struct schema_rule *rule = schema_rule_find(keyword);

		if (rule == NULL || rule->validate == NULL)
			continue;
		if (!validator_step(v) || !rule->validate(v, path, operand, schema, value)) {
			valid = false;
			break;
		}
	}
	v->depth--;
	return valid;
}

/* NOLINTBEGIN(misc-no-recursion): the parser limits the depth */
/* Work needed for one pass over a value. */
static size_t value_size(json_t *value)
{
	size_t size = SCHEMA_WORK_PER_VALUE + json_string_length(value);
	const char *key;
	json_t *child;
	size_t i;

	json_array_foreach (value, i, child)
		size += value_size(child);
	json_object_foreach (value, key, child)
		size += strlen(key) + value_size(child);
	return size;
}

/* NOLINTEND(misc-no-recursion) */

size_t schema_work_limit(json_t *value)
{
	const size_t work = WORK_BASE + WORK_PER_BYTE * value_size(value);

	return work < WORK_MAX ? work : WORK_MAX;
}

bool schema_validate(struct schema *s, json_t *value, char reason[SCHEMA_REASON_MAX])
{
	size_t work_left = schema_work_limit(value);

	return schema_validate_within(s, value, &work_left, reason);
}

bool schema_validate_within(struct schema *s, json_t *value, size_t *work_left,
                            char reason[SCHEMA_REASON_MAX])
{
	struct validator v = {.schema = s, .reason = reason, .work_left = *work_left};
	const struct value_path root = {.parent = NULL};
	bool valid;

	reason[0] = '\0';
	valid = validator_check(&v, &root, s->document, value);
	*work_left = v.exhausted && !v.refused ? 0 : v.work_left;
	if (v.exhausted && !v.refused)
		(void)snprintf(reason, SCHEMA_REASON_MAX,
		               "schema validation exceeded its work limit");
	return valid && !v.exhausted;
}
