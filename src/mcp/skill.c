#include "mcp/skill.h"

#include <limits.h>
#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <yaml.h>

/* State for converting one YAML document to JSON. */
struct reader {
	yaml_document_t document;
	unsigned values; /* number converted so far */
	char *why;
};

static json_t *complain(char *why, const char *what, const char *which)
{
	(void)snprintf(why, SKILL_WHY_MAX, "%s%.100s", what, which);
	return NULL;
}

/* --- YAML to JSON conversion ----------------------------------------------------------------- */

static json_t *number(const char *text, char *why)
{
	const bool whole = strpbrk(text, ".eE") == NULL;
	const long long integer = strtoll(text, NULL, 10);
	const double real = strtod(text, NULL);

	if (whole ? integer == LLONG_MAX || integer == LLONG_MIN : !isfinite(real))
		return complain(why, "too large a number, quote it: ", text);
	return whole ? json_integer(integer) : json_real(real);
}

/* Convert an unquoted scalar according to the YAML 1.2 core schema (section 10.3.2). */
static json_t *plain(const char *text, char *why)
{
	static const char *const words[] = {"",     "~",    "null",  "Null",  "NULL", "true",
	                                    "True", "TRUE", "false", "False", "FALSE"};
	static const char *const strange[] = {"0x", "0o", ".inf", ".nan"}; /* not in JSON */
	enum { TRUE_FROM = 5, FALSE_FROM = 8 };
	const char *digits = text + (text[0] == '+' || text[0] == '-');
	char *end;

	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
		if (strcmp(text, words[i]) == 0)
			return i < TRUE_FROM    ? json_null()
			       : i < FALSE_FROM ? json_true()
			                        : json_false();
	}
	for (size_t i = 0; i < sizeof strange / sizeof strange[0]; i++) {
		if (strncasecmp(digits, strange[i], strlen(strange[i])) == 0)
			return complain(why, "no number of JSON, quote it: ", text);
	}
	if (strspn(digits, ".0123456789") == 0)
		return json_string(text);
	(void)strtod(digits, &end);
	return *end == '\0' ? number(text, why) : json_string(text);
}

static json_t *value_of(struct reader *r, int index, unsigned depth);

/* NOLINTBEGIN(misc-no-recursion): depth has a limit */
static json_t *list(struct reader *r, const yaml_node_t *node, unsigned depth)
{
	json_t *all = json_array();

	for (const yaml_node_item_t *item = node->data.sequence.items.start;
	     all != NULL && item < node->data.sequence.items.top; item++) {
		if (json_array_append_new(all, value_of(r, *item, depth)) != 0) {
			json_decref(all);
			all = NULL;
		}
	}
	return all;
}

static json_t *mapping(struct reader *r, const yaml_node_t *node, unsigned depth)
{
	json_t *all = json_object();

	for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start;
	     all != NULL && pair < node->data.mapping.pairs.top; pair++) {
		json_t *key = value_of(r, pair->key, depth);
		json_t *value = key == NULL ? NULL : value_of(r, pair->value, depth);
		const char *name = json_string_value(key);

		if (key != NULL && (name == NULL || json_object_get(all, name) != NULL)) {
			json_decref(value);
			value = complain(r->why, "a key must be a text, and stand there once: ",
			                 name == NULL ? "" : name);
		}
		if (value == NULL || json_object_set_new(all, name, value) != 0) {
			json_decref(all);
			all = NULL;
		}
		json_decref(key);
	}
	return all;
}

static json_t *value_of(struct reader *r, int index, unsigned depth)
{
	const yaml_node_t *node = yaml_document_get_node(&r->document, index);
	const char *text;

	if (depth == SKILL_DEPTH_MAX || ++r->values > SKILL_VALUES_MAX)
		return complain(r->why, "it has too many values, or too many within others", "");
	if (node->type == YAML_SEQUENCE_NODE)
		return list(r, node, depth + 1);
	if (node->type == YAML_MAPPING_NODE)
		return mapping(r, node, depth + 1);
	text = (const char *)node->data.scalar.value;
	if (strlen(text) != node->data.scalar.length)
		return complain(r->why, "a text has a zero byte", "");
	return node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE ? plain(text, r->why)
	                                                          : json_string(text);
}
/* NOLINTEND(misc-no-recursion) */

static json_t *read_yaml(struct bytes_view text, char *why)
{
	struct reader r = {.why = why};
	yaml_parser_t parser;
	json_t *value = NULL;

	if (yaml_parser_initialize(&parser) == 0)
		return NULL;
	yaml_parser_set_input_string(&parser, text.at, text.len);
	if (yaml_parser_load(&parser, &r.document) == 0) {
		/* libyaml counts lines from 0 and does not see the opening "---" line. */
		(void)snprintf(why, SKILL_WHY_MAX, "line %zu: %s", parser.problem_mark.line + 2,
		               parser.problem == NULL ? "no YAML" : parser.problem);
	} else {
		value = yaml_document_get_root_node(&r.document) == NULL ? json_null()
		                                                         : value_of(&r, 1, 0);
		yaml_document_delete(&r.document);
	}
	yaml_parser_delete(&parser);
	return value;
}

/* --- Frontmatter validation ------------------------------------------------------------------ */

static bool is_text(const json_t *value, size_t characters_max)
{
	const char *text = json_string_value(value);
	size_t n = 0;

	for (size_t i = 0; text != NULL && text[i] != '\0'; i++)
		n += ((uint8_t)text[i] & 0xc0) != 0x80;
	return n > 0 && n <= characters_max;
}

/* A skill name consists of lowercase letters and digits, optionally separated by single hyphens. */
static bool is_name(const json_t *value)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyz0123456789-";
	const char *name = json_string_value(value);

	return is_text(value, SKILL_NAME_MAX) && name[strspn(name, allowed)] == '\0' &&
	       name[0] != '-' && name[strlen(name) - 1] != '-' && strstr(name, "--") == NULL;
}

static bool has_texts(json_t *metadata)
{
	const char *key;
	json_t *value;

	json_object_foreach (metadata, key, value) {
		if (!json_is_string(value))
			return false;
	}
	return metadata == NULL || json_is_object(metadata);
}

static const char *broken_rule(const json_t *head)
{
	const json_t *compatibility = json_object_get(head, "compatibility");

	if (!json_is_object(head))
		return "it must have lines such as \"name: value\"";
	if (!is_name(json_object_get(head, "name")))
		return "name must have 1 to 64 lowercase letters, digits and single hyphens";
	if (!is_text(json_object_get(head, "description"), SKILL_DESCRIPTION_MAX))
		return "description must be a text of 1 to 1024 characters";
	if (compatibility != NULL && !is_text(compatibility, SKILL_COMPATIBILITY_MAX))
		return "compatibility must be a text of 1 to 500 characters";
	if (!has_texts(json_object_get(head, "metadata")))
		return "metadata must have texts: quote its numbers";
	return NULL;
}

/* Find the text between the "---" delimiter lines. Returns false if either is missing. */
static bool cut_out(struct bytes_view file, struct bytes_view *ret)
{
	const char *at = file.len == 0 ? "" : (const char *)file.at;
	const char *end = at + file.len;
	const char *begin = memchr(at, '\n', file.len);

	if (begin == NULL || file.len < 4 || memcmp(at, "---", 3) != 0 ||
	    (at[3] != '\n' && at[3] != '\r'))
		return false;
	begin++;
	for (const char *line = begin; line != NULL && end - line >= 3;) {
		const char *next = memchr(line, '\n', (size_t)(end - line));

		if (memcmp(line, "---", 3) == 0 &&
		    (line + 3 == end || strchr(" \t\r\n", line[3]) != NULL)) {
			*ret = (struct bytes_view){(const uint8_t *)begin, (size_t)(line - begin)};
			return true;
		}
		line = next == NULL ? NULL : next + 1;
	}
	return false;
}

json_t *skill_head(struct bytes_view file, char why[SKILL_WHY_MAX])
{
	struct bytes_view text;
	const char *rule;
	json_t *head;

	(void)complain(why, "out of memory", "");
	if (!cut_out(file, &text))
		return complain(why, "it must begin with YAML between two lines of ---", "");
	head = read_yaml(text, why);
	rule = head == NULL ? NULL : broken_rule(head);
	if (rule == NULL)
		return head;
	json_decref(head);
	return complain(why, rule, "");
}
