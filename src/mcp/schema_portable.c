/* A keyword that an SDK might fail to compile is removed. The repaired schema must accept every
 * result that the original does, so an enclosing "not" or "if" is removed too, and an enclosing
 * "oneOf" becomes "anyOf". An outputSchema that does not describe an object is removed. */
#include "mcp/schema_portable.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/base/utf8.h"
#include "mcp/payload.h"

#define DIGITS "0123456789"

enum {
	DEPTH_MAX = 64,
	NODES_MAX = 4096,  /* objects and arrays; Ajv overflows its stack on very large schemas */
	REF_CHAIN_MAX = 8, /* a longer chain of $ref counts as a cycle */
	REPAIR_PASSES_MAX = 4, /* a removal can leave a $ref without its target */
	REF_MAX = 1024,        /* bytes */
};

/* --- Regular expressions (ECMA-262, 22.2.1, with the "u" flag) ------------------------------- */

enum { ATOM_INVALID = -1, ATOM_CLASS = -2 }; /* results other than a code point */

static long parse_hex(const char **at, size_t digits)
{
	char text[5] = "";

	if (strspn(*at, DIGITS "abcdefABCDEF") < digits)
		return ATOM_INVALID;
	memcpy(text, *at, digits);
	*at += digits;
	return strtol(text, NULL, 16);
}

static long parse_property(const char **at)
{
	static const char *const names[] = {"{L}",  "{Lu}", "{Ll}", "{M}", "{N}",
	                                    "{Nd}", "{P}",  "{S}",  "{Z}"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		if (text_starts_with(*at, names[i])) {
			*at += strlen(names[i]);
			return ATOM_CLASS;
		}
	}
	return ATOM_INVALID;
}

/* *at follows a backslash. */
static long parse_escape(const char **at, bool in_class)
{
	static const char controls[] = "tnvfr"; /* U+0009 to U+000D */
	const char c = **at;
	long code;

	if (c == '\0')
		return ATOM_INVALID;
	++*at;
	if (strchr("dDsSwW", c) != NULL)
		return ATOM_CLASS;
	if (strchr("^$\\.*+?()[]{}|/", c) != NULL || (in_class && c == '-'))
		return c;
	if (strchr(controls, c) != NULL)
		return '\t' + (strchr(controls, c) - controls);
	if (c == 'p' || c == 'P')
		return parse_property(at);
	if (c != 'x' && c != 'u')
		return ATOM_INVALID;
	code = parse_hex(at, c == 'x' ? 2 : 4);
	return code >= 0xd800 && code <= 0xdfff ? ATOM_INVALID : code;
}

static long parse_class_atom(const char **at)
{
	uint32_t code;
	const size_t width = utf8_read((const uint8_t *)*at, strnlen(*at, 4), &code);

	if (width == 0)
		return ATOM_INVALID;
	*at += width;
	return code == '\\' ? parse_escape(at, true) : code;
}

/* *at follows the opening bracket. */
static bool parse_class(const char **at)
{
	*at += **at == '^';
	while (**at != ']') {
		const long low = parse_class_atom(at);

		if (low == ATOM_INVALID)
			return false;
		if (**at != '-' || (*at)[1] == ']')
			continue;
		++*at;
		if (low == ATOM_CLASS || parse_class_atom(at) < low)
			return false;
	}
	++*at;
	return true;
}

/* *at follows the opening brace. */
static bool parse_bounds(const char **at)
{
	char *end;
	unsigned long low;

	if (!isdigit((unsigned char)**at))
		return false;
	low = strtoul(*at, &end, 10);
	if (*end == ',' && isdigit((unsigned char)*++end) && strtoul(end, &end, 10) < low)
		return false;
	*at = end + 1;
	return *end == '}';
}

struct regex_parser {
	const char *at;
	bool repeatable; /* a quantifier may follow */
	size_t depth;
	bool is_assertion[DEPTH_MAX]; /* for each open group */
};

static bool open_group(struct regex_parser *p)
{
	static const char *const openers[] = {"?:", "?=", "?!", "?<=", "?<!"};
	size_t i = 0;

	while (*p->at == '?' && i < ARRAY_LEN(openers) && !text_starts_with(p->at, openers[i]))
		i++;
	if (i == ARRAY_LEN(openers) || p->depth == DEPTH_MAX)
		return false;
	p->at += *p->at == '?' ? strlen(openers[i]) : 0;
	p->is_assertion[p->depth++] = i > 0;
	return true;
}

static bool parse_term(struct regex_parser *p)
{
	const bool was_repeatable = p->repeatable;
	const char c = *p->at++;

	p->repeatable = strchr("^$|(*+?{", c) == NULL;
	if (strchr("*+?{", c) != NULL) {
		if (!was_repeatable || (c == '{' && !parse_bounds(&p->at)))
			return false;
		p->at += *p->at == '?';
	} else if (c == '\\' && (*p->at == 'b' || *p->at == 'B')) {
		p->at++;
		p->repeatable = false;
	} else if (c == '\\') {
		return parse_escape(&p->at, false) != ATOM_INVALID;
	} else if (c == '[') {
		return parse_class(&p->at);
	} else if (c == '(') {
		return open_group(p);
	} else if (c == ')' && p->depth > 0) {
		p->repeatable = !p->is_assertion[--p->depth];
	} else {
		return strchr(")]}", c) == NULL;
	}
	return true;
}

static bool is_portable_regex(const char *text, size_t len)
{
	struct regex_parser p = {.at = text};

	if (text == NULL || strlen(text) != len || len > NODES_MAX)
		return false;
	while (*p.at != '\0') {
		if (!parse_term(&p))
			return false;
	}
	return p.depth == 0;
}

/* --- Keywords -------------------------------------------------------------------------------- */

enum keyword_type {
	KEYWORD_OTHER,
	KEYWORD_SCHEMA,
	KEYWORD_SCHEMA_LIST,
	KEYWORD_ITEMS, /* a schema or a list of schemas */
	KEYWORD_SCHEMA_MAP,
	KEYWORD_PATTERN_MAP,
	KEYWORD_NUMBER,
	KEYWORD_STRING,
	KEYWORD_BOOLEAN,
	KEYWORD_NAMES,
	KEYWORD_ENUM,
	KEYWORD_TYPE,
	KEYWORD_PATTERN,
	KEYWORD_REF,
	KEYWORD_NULLABLE,
	KEYWORD_ID,
	KEYWORD_UNPORTABLE,
};

/* Return whether the len bytes at word are one of the space-separated words. */
static bool is_one_of(const char *word, size_t len, const char *words)
{
	while (*words != '\0') {
		const size_t n = strcspn(words, " ");

		if (n == len && memcmp(words, word, n) == 0)
			return true;
		words += n + (words[n] == ' ');
	}
	return false;
}

static enum keyword_type keyword_type(const char *name)
{
	static const char *const names[] = {
	    [KEYWORD_SCHEMA] =
	        ("additionalItems additionalProperties contains propertyNames not if "
	         "then else unevaluatedItems unevaluatedProperties"),
	    [KEYWORD_SCHEMA_LIST] = "allOf anyOf oneOf prefixItems",
	    [KEYWORD_ITEMS] = "items",
	    [KEYWORD_SCHEMA_MAP] = "properties $defs definitions dependentSchemas dependencies",
	    [KEYWORD_PATTERN_MAP] = "patternProperties",
	    [KEYWORD_NUMBER] = ("minimum maximum exclusiveMinimum exclusiveMaximum multipleOf "
	                        "minLength maxLength minItems maxItems minProperties maxProperties "
	                        "minContains maxContains"),
	    [KEYWORD_STRING] = "format $schema $comment",
	    [KEYWORD_BOOLEAN] = "uniqueItems",
	    [KEYWORD_NAMES] = "required",
	    [KEYWORD_ENUM] = "enum",
	    [KEYWORD_TYPE] = "type",
	    [KEYWORD_PATTERN] = "pattern",
	    [KEYWORD_REF] = "$ref",
	    [KEYWORD_NULLABLE] = "nullable",
	    [KEYWORD_ID] = "$id",
	    [KEYWORD_UNPORTABLE] =
	        ("id $async $anchor $dynamicAnchor $dynamicRef $recursiveAnchor "
	         "$recursiveRef formatMinimum formatMaximum formatExclusiveMinimum "
	         "formatExclusiveMaximum"),
	};

	for (size_t type = KEYWORD_SCHEMA; type < ARRAY_LEN(names); type++) {
		if (is_one_of(name, strlen(name), names[type]))
			return (enum keyword_type)type;
	}
	return KEYWORD_OTHER;
}

static bool is_type_name(const json_t *value)
{
	return is_one_of(json_string_value(value), json_string_length(value),
	                 "null boolean object array number string integer");
}

static bool is_list_of_names(const json_t *value, bool type_names)
{
	const json_t *item;
	size_t i;

	json_array_foreach (value, i, item) {
		if (type_names && !is_type_name(item))
			return false;
		if (!type_names && payload_type(item) != JSON_STRING)
			return false;
	}
	return json_is_array(value);
}

/* Decode the next token of a JSON Pointer (RFC 6901) into ret. Returns false at its end. */
static bool next_token(const char **at, char ret[REF_MAX])
{
	if (**at != '/')
		return false;
	for (++*at; **at != '\0' && **at != '/'; ++*at) {
		if (**at == '~' && ((*at)[1] == '0' || (*at)[1] == '1'))
			*ret++ = *++*at == '0' ? '~' : '/';
		else
			*ret++ = **at;
	}
	*ret = '\0';
	return true;
}

static const json_t *array_item(const json_t *array, const char *index)
{
	const size_t digits = strspn(index, DIGITS);

	if (digits == 0 || index[digits] != '\0' || (digits > 1 && index[0] == '0'))
		return NULL;
	return json_array_get(array, strtoul(index, NULL, 10));
}

/* Follow ref only through keywords that hold schemas, so that its target is checked too. */
static const json_t *find_subschema(const json_t *schema, const json_t *ref)
{
	const char *at = json_string_value(ref);
	const size_t len = json_string_length(ref);
	char token[REF_MAX];

	if (at == NULL || len >= REF_MAX || *at++ != '#' || strcspn(at, "%#") != len - 1)
		return NULL;
	while (schema != NULL && next_token(&at, token)) {
		const enum keyword_type type = keyword_type(token);

		schema = json_object_get(schema, token);
		if (type == KEYWORD_OTHER || type > KEYWORD_PATTERN_MAP)
			return NULL;
		if (json_is_array(schema))
			schema = next_token(&at, token) ? array_item(schema, token) : NULL;
		else if (type == KEYWORD_SCHEMA_MAP || type == KEYWORD_PATTERN_MAP)
			schema = next_token(&at, token) ? json_object_get(schema, token) : NULL;
	}
	return *at == '\0' ? schema : NULL;
}

static bool is_resolvable(const json_t *root, const json_t *ref)
{
	for (int i = 0; i < REF_CHAIN_MAX; i++) {
		const json_t *target = find_subschema(root, ref);

		ref = json_object_get(target, "$ref");
		if (ref == NULL)
			return target != NULL;
	}
	return false;
}

static bool is_plain_url(const json_t *value)
{
	const char *text = json_string_value(value);

	if (text == NULL || (strncmp(text, "https://", 8) != 0 && strncmp(text, "http://", 7) != 0))
		return false;
	for (text = strchr(text, '/'); isalnum((unsigned char)*text) || *text == '/' ||
	                               *text == '.' || *text == '-' || *text == '_';)
		text++;
	return text == json_string_value(value) + json_string_length(value);
}

/* A value that has yet to be checked. */
struct pending_value {
	json_t *value;
	unsigned depth;
	bool is_schema;               /* otherwise it is the content of an unknown keyword */
	struct pending_value *parent; /* NULL for the root */
	const char *keyword;          /* under which the parent has it, if the parent is a schema */
	json_t *removals;  /* an object whose keys are the keywords to remove; owned; may be NULL */
	bool has_own_base; /* a nested $id determines what its $ref means */
	bool is_relaxed;   /* the repair may make it accept more values */
};

struct schema_walk {
	const json_t *root;
	struct pending_value *queue; /* NODES_MAX elements */
	size_t n;
	struct pending_value *current; /* the value being checked */
	const char *keyword;           /* the keyword being checked */
	bool repair;
	bool has_fault;
	bool has_unknown_type;
};

static void record_fault(struct schema_walk *w)
{
	w->has_fault = true;
	w->current->is_relaxed = true;
}

static bool enqueue(struct schema_walk *w, json_t *value, bool is_schema)
{
	if (!json_is_object(value) && (is_schema || !json_is_array(value)))
		return is_schema ? json_is_boolean(value)
		                 : payload_type(value) != JSON_OBJECT &&
		                       payload_type(value) != JSON_ARRAY;
	if (w->n == NODES_MAX || w->current->depth == DEPTH_MAX)
		return false;
	w->queue[w->n++] = (struct pending_value){.value = value,
	                                          .depth = w->current->depth + 1,
	                                          .is_schema = is_schema,
	                                          .parent = w->current,
	                                          .keyword = w->keyword,
	                                          .has_own_base = w->current->has_own_base};
	return true;
}

static bool enqueue_children(struct schema_walk *w, json_t *parent, enum keyword_type type)
{
	const char *name;
	json_t *child;
	size_t i;

	json_array_foreach (parent, i, child) {
		if (!enqueue(w, child, type != KEYWORD_OTHER))
			return false;
	}
	json_object_foreach (parent, name, child) {
		if (w->repair && type == KEYWORD_SCHEMA_MAP && !json_is_object(child) &&
		    !json_is_boolean(child)) {
			(void)json_object_iter_set_new(parent, json_object_key_to_iter(name),
			                               json_object());
			record_fault(w);
			continue;
		}
		if (!enqueue(w, child, type != KEYWORD_OTHER) ||
		    (type == KEYWORD_PATTERN_MAP && !is_portable_regex(name, strlen(name))))
			return false;
	}
	return true;
}

static bool check_keyword(struct schema_walk *w, const json_t *schema, enum keyword_type type,
                          json_t *value)
{
	switch (type) {
	case KEYWORD_OTHER:
		return enqueue(w, value, false);
	case KEYWORD_SCHEMA:
		return enqueue(w, value, true);
	case KEYWORD_SCHEMA_LIST:
		return json_is_array(value) && enqueue_children(w, value, type);
	case KEYWORD_ITEMS:
		return json_is_array(value) ? enqueue_children(w, value, type)
		                            : enqueue(w, value, true);
	case KEYWORD_SCHEMA_MAP:
	case KEYWORD_PATTERN_MAP:
		return json_is_object(value) && enqueue_children(w, value, type);
	case KEYWORD_NUMBER:
		return payload_type(value) == JSON_INTEGER || payload_type(value) == JSON_REAL;
	case KEYWORD_STRING:
		return payload_type(value) == JSON_STRING;
	case KEYWORD_BOOLEAN:
		return json_is_boolean(value);
	case KEYWORD_NAMES:
		return is_list_of_names(value, false);
	case KEYWORD_ENUM:
		return json_array_size(value) > 0;
	case KEYWORD_TYPE:
		return is_type_name(value) || is_list_of_names(value, true);
	case KEYWORD_PATTERN:
		return is_portable_regex(json_string_value(value), json_string_length(value));
	case KEYWORD_REF:
		return !w->current->has_own_base && is_resolvable(w->root, value);
	case KEYWORD_NULLABLE: /* from OpenAPI */
		return json_is_boolean(value) && is_type_name(json_object_get(schema, "type")) &&
		       strcmp(json_opt_str(schema, "type"), "null") != 0;
	case KEYWORD_ID:
		return schema == w->root && is_plain_url(value);
	case KEYWORD_UNPORTABLE:
		break;
	}
	return false;
}

/* --- Repair ---------------------------------------------------------------------------------- */

/* Clients validate results, so a repaired schema must accept all that the original does. Keywords
 * that would become stricter without this one are therefore removed with it. */
static void plan_removal(struct pending_value *schema, const char *keyword)
{
	static const char *const dependents[][2] = {
	    {"properties", "additionalProperties"},
	    {"patternProperties", "additionalProperties"},
	    {"prefixItems", "items"},
	    {"minContains", "contains"},
	    {"if", "then"},
	    {"if", "else"},
	};

	if (schema->removals == NULL)
		schema->removals = json_object();
	(void)json_object_set_new(schema->removals, keyword, json_true());
	for (size_t i = 0; i < ARRAY_LEN(dependents); i++) {
		if (strcmp(keyword, dependents[i][0]) == 0)
			(void)json_object_set_new(schema->removals, dependents[i][1], json_true());
	}
	if (strcmp(keyword, "nullable") == 0 && json_get_bool(schema->value, keyword))
		(void)json_object_set_new(schema->removals, "type", json_true());
}

/* Under some keywords, a subschema that accepts more makes its parent accept less. */
static void relax_parent(const struct pending_value *child)
{
	struct pending_value *parent = child->parent;

	parent->is_relaxed = true;
	if (!parent->is_schema)
		return;
	if (strcmp(child->keyword, "oneOf") == 0 && json_object_get(parent->value, "anyOf") == NULL)
		(void)json_object_set(parent->value, "anyOf",
		                      json_object_get(parent->value, "oneOf"));
	if (!child->is_schema || is_one_of(child->keyword, strlen(child->keyword), "not if oneOf"))
		plan_removal(parent, child->keyword);
	else if (strcmp(child->keyword, "contains") == 0)
		plan_removal(parent, "maxContains");
}

/* This can free the value's descendants, so they must be repaired first. */
static void repair_value(struct pending_value *v)
{
	const char *keyword;
	json_t *value;

	/* Any $ref is assumed to lead to a relaxed schema. */
	if (!v->is_relaxed && !(v->is_schema && json_object_get(v->value, "$ref") != NULL))
		return;
	plan_removal(v, "unevaluatedProperties");
	plan_removal(v, "unevaluatedItems");
	json_object_foreach (v->removals, keyword, value)
		(void)json_object_del(v->value, keyword);
	json_decref(v->removals);
	if (v->parent != NULL)
		relax_parent(v);
}

/* --- Traversal ------------------------------------------------------------------------------- */

static void check_value(struct schema_walk *w, struct pending_value *v)
{
	const bool has_id = json_object_get(v->value, "$id") != NULL;
	json_t *value;

	w->current = v;
	if (!v->is_schema) {
		/* Ajv registers identifiers even inside keywords that it does not know. */
		if (has_id || json_object_get(v->value, "$anchor") != NULL ||
		    json_object_get(v->value, "$dynamicAnchor") != NULL ||
		    !enqueue_children(w, v->value, KEYWORD_OTHER))
			record_fault(w);
		return;
	}
	v->has_own_base |= has_id && v->parent != NULL;
	json_object_foreach (v->value, w->keyword, value) {
		const enum keyword_type type = keyword_type(w->keyword);

		if (check_keyword(w, v->value, type, value))
			continue;
		record_fault(w);
		w->has_unknown_type |= type == KEYWORD_TYPE;
		if (w->repair)
			plan_removal(v, w->keyword);
	}
}

/* Only the flags of the result are valid. */
static struct schema_walk walk_schema(json_t *schema, bool repair)
{
	struct pending_value *queue =
	    json_is_object(schema) ? xmalloc(NODES_MAX * sizeof *queue) : NULL;
	struct schema_walk w = {.root = schema, .queue = queue, .repair = repair};

	if (queue == NULL)
		return (struct schema_walk){.has_fault = !json_is_boolean(schema)};
	queue[w.n++] = (struct pending_value){.value = schema, .depth = 1, .is_schema = true};
	for (size_t i = 0; i < w.n; i++)
		check_value(&w, &queue[i]);
	while (repair && w.has_fault && w.n > 0)
		repair_value(&queue[--w.n]);
	free(queue);
	return (struct schema_walk){.has_fault = w.has_fault,
	                            .has_unknown_type = w.has_unknown_type};
}

bool schema_is_portable(json_t *schema)
{
	return !walk_schema(schema, false).has_fault;
}

bool schema_make_portable(json_t *schema)
{
	for (int pass = 0; pass < REPAIR_PASSES_MAX; pass++) {
		if (!walk_schema(schema, true).has_fault)
			return true;
	}
	return false;
}

bool schema_has_unknown_type(json_t *schema)
{
	return walk_schema(schema, false).has_unknown_type;
}
