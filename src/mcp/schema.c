#include "mcp/schema.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "mcp/schema_rules.h"

/* One unit of work is roughly the cost of scanning one byte. The budget grows with the size of the
 * value, so that large arguments pass and a batch of small ones stays cheap. */
enum {
	WORK_BASE = 2 << 20,
	WORK_PER_BYTE = 16,
	WORK_MAX = 128 << 20,
	WORK_PER_PATTERN_ITEM = 4,
	PATTERN_STEPS_MAX = 100000, /* per start position; bounds PCRE2's backtracking memory */
};

struct pattern {
	const char *text; /* borrowed from the schema document */
	pcre2_code *code; /* owned */
};

struct schema {
	json_t *text;
	struct pattern patterns[SCHEMA_PATTERNS_MAX];
	size_t n_patterns;
	pcre2_match_context *limits;
	pcre2_match_data *match;
};

/* --- Compilation ----------------------------------------------------------------------------- */

static enum status add_pattern(struct schema *s, const char *text, char *why)
{
	PCRE2_UCHAR reason[128];
	pcre2_code *code;
	PCRE2_SIZE at;
	int error;

	if (s->n_patterns == SCHEMA_PATTERNS_MAX) {
		(void)snprintf(why, SCHEMA_WHY_MAX, "more than %d patterns", SCHEMA_PATTERNS_MAX);
		return ST_INVALID;
	}
	code = pcre2_compile((PCRE2_SPTR)text, PCRE2_ZERO_TERMINATED,
	                     PCRE2_UTF | PCRE2_UCP | PCRE2_DOLLAR_ENDONLY | PCRE2_ALT_BSUX |
	                         PCRE2_AUTO_CALLOUT,
	                     &error, &at, NULL);
	if (code == NULL) {
		(void)pcre2_get_error_message(error, reason, sizeof reason);
		(void)snprintf(why, SCHEMA_WHY_MAX, "pattern \"%.200s\": %s", text,
		               (const char *)reason);
		return ST_INVALID;
	}
	s->patterns[s->n_patterns++] = (struct pattern){text, code};
	return ST_OK;
}

/* NOLINTBEGIN(misc-no-recursion): depth is the guard */
static enum status read_schema(struct schema *s, json_t *schema, unsigned depth, char *why);

static enum status read_list(struct schema *s, json_t *list, unsigned depth, char *why)
{
	enum status st = ST_OK;
	json_t *part;
	size_t i;

	json_array_foreach (list, i, part) {
		if (st == ST_OK)
			st = read_schema(s, part, depth, why);
	}
	return st;
}

static enum status read_map(struct schema *s, json_t *map, bool patterns, unsigned depth, char *why)
{
	enum status st = ST_OK;
	const char *key;
	json_t *part;

	json_object_foreach (map, key, part) {
		if (st == ST_OK && patterns)
			st = add_pattern(s, key, why);
		if (st == ST_OK)
			st = read_schema(s, part, depth, why);
	}
	return st;
}

static bool are_texts(const json_t *list)
{
	const json_t *one;
	size_t i;

	json_array_foreach (list, i, one) {
		if (!json_is_string(one))
			return false;
	}
	return json_is_array(list);
}

static json_t *find_target(const struct schema *s, const char *ref);

static enum status read_keyword(struct schema *s, const char *keyword, json_t *says, unsigned depth,
                                char *why)
{
	const struct rule *rule = rule_of(keyword);

	if (strcmp(keyword, "pattern") == 0 && json_is_string(says))
		return add_pattern(s, json_string_value(says), why);
	if (strcmp(keyword, "$ref") == 0 &&
	    (!json_is_string(says) || find_target(s, json_string_value(says)) == NULL)) {
		(void)snprintf(why, SCHEMA_WHY_MAX, "$ref \"%.200s\" leads nowhere in this schema",
		               json_is_string(says) ? json_string_value(says) : "");
		return ST_INVALID;
	}
	if (strcmp(keyword, "required") == 0 && !are_texts(says)) {
		(void)snprintf(why, SCHEMA_WHY_MAX, "required must be a list of names");
		return ST_INVALID;
	}
	if (rule == NULL || rule->holds == HOLDS_NONE)
		return ST_OK;
	if (rule->holds == HOLDS_MAP || rule->holds == HOLDS_PATTERN)
		return read_map(s, says, rule->holds == HOLDS_PATTERN, depth, why);
	return json_is_array(says) ? read_list(s, says, depth, why)
	                           : read_schema(s, says, depth, why);
}

static enum status read_schema(struct schema *s, json_t *schema, unsigned depth, char *why)
{
	enum status st = ST_OK;
	const char *keyword;
	json_t *says;

	if (json_is_boolean(schema))
		return ST_OK;
	if (!json_is_object(schema) || depth == SCHEMA_DEPTH_MAX) {
		(void)snprintf(why, SCHEMA_WHY_MAX, "%s",
		               json_is_object(schema)
		                   ? "too many schemas within schemas"
		                   : "a schema must be an object, true or false");
		return ST_INVALID;
	}
	json_object_foreach (schema, keyword, says) {
		if (st == ST_OK)
			st = read_keyword(s, keyword, says, depth + 1, why);
	}
	return st;
}

/* NOLINTEND(misc-no-recursion) */

enum status schema_new(json_t *text, struct schema **ret, char why[SCHEMA_WHY_MAX])
{
	struct schema *s = calloc(1, sizeof *s);
	enum status st = ST_NOMEM;

	(void)snprintf(why, SCHEMA_WHY_MAX, "%s", status_text(ST_NOMEM));
	if (s == NULL)
		return st;
	s->text = json_incref(text);
	s->limits = pcre2_match_context_create(NULL);
	s->match = pcre2_match_data_create(1, NULL);
	if (s->limits != NULL && s->match != NULL) {
		(void)pcre2_set_match_limit(s->limits, PATTERN_STEPS_MAX);
		st = read_schema(s, text, 0, why);
	}
	if (st == ST_OK)
		*ret = s;
	else
		schema_free(s);
	return st;
}

void schema_free(struct schema *s)
{
	if (s == NULL)
		return;
	for (size_t i = 0; i < s->n_patterns; i++)
		pcre2_code_free(s->patterns[i].code);
	pcre2_match_data_free(s->match);
	pcre2_match_context_free(s->limits);
	json_decref(s->text);
	free(s);
}

/* Resolve one reference token of a JSON Pointer (RFC 6901), in which ~1 is a slash and ~0 a
 * tilde. */
static json_t *step_into(json_t *value, const char *step, size_t len)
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

static json_t *find_target(const struct schema *s, const char *ref)
{
	json_t *target = s->text;
	const char *at = ref + 1;

	if (ref[0] != '#')
		return NULL;
	while (target != NULL && *at == '/') {
		const size_t len = strcspn(++at, "/");

		target = step_into(target, at, len);
		at += len;
	}
	return *at == '\0' ? target : NULL;
}

/* --- Validation ------------------------------------------------------------------------------ */

json_t *check_target(const struct check *c, const char *ref)
{
	return find_target(c->schema, ref);
}

bool check_charge(struct check *c, size_t work)
{
	if (work > c->work_left)
		c->exhausted = true;
	else
		c->work_left -= work;
	return !c->exhausted;
}

struct match_progress {
	struct check *check;
	const char *pattern;
	size_t position;         /* in the subject, charged up to here by the previous callout */
	uint32_t backreferences; /* nonzero if the pattern has any */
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

	if (block->current_position > p->position)
		work += block->current_position - p->position;
	p->position = block->current_position + prepaid;
	/* A failing backreference compares captured text without advancing. */
	for (size_t i = 1; i <= p->backreferences && i < block->capture_top; i++)
		work +=
		    (1 + prepaid) * (block->offset_vector[2 * i + 1] - block->offset_vector[2 * i]);
	return check_charge(p->check, work) ? 0 : PCRE2_ERROR_CALLOUT;
}

static bool match_pattern(struct check *c, const struct pattern *pattern, const char *text,
                          size_t len)
{
	const struct schema *s = c->schema;
	const pcre2_code *code = pattern->code;
	struct match_progress progress = {.check = c, .pattern = pattern->text};
	int result;

	if (!check_charge(c, CHECK_WORK_PER_VALUE + len))
		return false;
	(void)pcre2_pattern_info(code, PCRE2_INFO_BACKREFMAX, &progress.backreferences);
	(void)pcre2_set_callout(s->limits, charge_pattern_item, &progress);
	result = pcre2_match(code, (PCRE2_SPTR)text, len, 0, 0, s->match, s->limits);
	/* An aborted match is not a mismatch, which "not" would turn into success. */
	if (result < 0 && result != PCRE2_ERROR_NOMATCH)
		c->exhausted = true;
	return result >= 0;
}

bool check_pattern(struct check *c, const char *pattern, const char *text, size_t len)
{
	const struct schema *s = c->schema;

	for (size_t i = 0; i < s->n_patterns; i++) {
		if (strcmp(s->patterns[i].text, pattern) == 0)
			return match_pattern(c, &s->patterns[i], text, len);
	}
	return true; /* not compiled, because it is outside any known subschema */
}

/* NOLINTBEGIN(misc-no-recursion): no deeper than what is checked */
/* Append path to ret as a JSON Pointer and return the new length. */
static size_t put_spot(const struct spot *at, char *ret, size_t used)
{
	int n;

	if (at == NULL || at->outer == NULL)
		return used;
	used = put_spot(at->outer, ret, used);
	if (used >= SCHEMA_WHY_MAX / 2)
		return used;
	if (at->key != NULL)
		n = snprintf(ret + used, SCHEMA_WHY_MAX / 2 - used, "/%s", at->key);
	else
		n = snprintf(ret + used, SCHEMA_WHY_MAX / 2 - used, "/%zu", at->index);
	return used + (size_t)n < SCHEMA_WHY_MAX / 2 ? used + (size_t)n : SCHEMA_WHY_MAX / 2 - 1;
}

/* NOLINTEND(misc-no-recursion) */

bool check_fails(struct check *c, const struct spot *at, const char *fmt, ...)
{
	size_t used;
	va_list args;

	if (c->quiet > 0 || c->exhausted)
		return false;
	used = put_spot(at, c->why, 0);
	used += (size_t)snprintf(c->why + used, SCHEMA_WHY_MAX - used, "%s", used > 0 ? ": " : "");
	va_start(args, fmt);
	(void)vsnprintf(c->why + used, SCHEMA_WHY_MAX - used, fmt, args);
	va_end(args);
	return false;
}

bool check_quietly(struct check *c, const struct spot *at, json_t *schema, json_t *value)
{
	bool keeps;

	c->quiet++;
	keeps = check_value(c, at, schema, value);
	c->quiet--;
	return keeps;
}

bool check_step(struct check *c)
{
	if (++c->steps >= SCHEMA_STEPS_MAX || c->depth >= SCHEMA_DEPTH_MAX)
		c->exhausted = true;
	return !c->exhausted;
}

bool check_value(struct check *c, const struct spot *at, json_t *schema, json_t *value)
{
	const char *keyword;
	bool keeps = true;
	json_t *says;

	if (!check_charge(c, CHECK_WORK_PER_VALUE))
		return false;
	if (json_is_false(schema))
		return check_fails(c, at, "must not be there");
	c->depth++;
	json_object_foreach (schema, keyword, says) {
		const struct rule *rule = rule_of(keyword);

		if (rule == NULL || rule->keeps == NULL)
			continue;
		if (!check_step(c) || !rule->keeps(c, at, says, schema, value)) {
			keeps = false;
			break;
		}
	}
	c->depth--;
	return keeps;
}

/* NOLINTBEGIN(misc-no-recursion): the parser limits the depth */
/* Work needed for one pass over a value. */
static size_t value_size(json_t *value)
{
	size_t size = CHECK_WORK_PER_VALUE + json_string_length(value);
	const char *key;
	json_t *part;
	size_t i;

	json_array_foreach (value, i, part)
		size += value_size(part);
	json_object_foreach (value, key, part)
		size += strlen(key) + value_size(part);
	return size;
}

/* NOLINTEND(misc-no-recursion) */

bool schema_check(struct schema *s, json_t *value, char why[SCHEMA_WHY_MAX])
{
	const size_t work = WORK_BASE + WORK_PER_BYTE * value_size(value);
	struct check c = {.schema = s, .why = why, .work_left = work < WORK_MAX ? work : WORK_MAX};
	const struct spot root = {.outer = NULL};
	bool valid;

	why[0] = '\0';
	valid = check_value(&c, &root, s->text, value);
	if (c.exhausted)
		(void)snprintf(why, SCHEMA_WHY_MAX, "schema validation exceeded its work limit");
	return valid && !c.exhausted;
}
