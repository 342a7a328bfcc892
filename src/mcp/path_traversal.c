/* A rough reading of the pattern yields sample values, and a ".." is put at each of their
 * positions. The validator judges the results, so a misread pattern cannot cause a false warning.
 *
 * Do not extend this file; see "Frozen mechanisms" in CONTRIBUTING.md. */
#include "mcp/path_traversal.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/buf.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "mcp/schema.h"
#include "mcp/schema_analysis.h"

enum {
	SAMPLE_MAX = 512,  /* bytes */
	VARIANTS_MAX = 32, /* samples of one pattern, which differ in their alternatives */
	WORK_PER_COMPILATION = 2000,
	WORK_PER_MATCH = 200,
	WORK_PER_CANDIDATE_BYTE = 32,
	MATCH_WORK_MAX = 100000,
};

struct search {
	json_t *document;
	json_t *warnings;
	size_t *work_left;
};

/* The state of reading a pattern. */
struct sampler {
	struct search *search;
	const char *at;
	size_t variant; /* the digits that select the remaining alternatives */
	size_t depth;
};

/* Takes ownership of document. Returns NULL if it is invalid. */
static struct schema *compile_within_limit(struct search *search, json_t *document)
{
	json_auto_t *owned = document;
	char reason[SCHEMA_REASON_MAX];
	struct schema *schema = NULL;

	if (!schema_charge(search->work_left, WORK_PER_COMPILATION) ||
	    schema_new_strict(owned, &schema, reason) != ST_OK)
		return NULL;
	return schema;
}

static bool accepts_value(struct search *search, struct schema *schema, json_t *value)
{
	char reason[SCHEMA_REASON_MAX];
	size_t unused_work = MATCH_WORK_MAX;
	bool accepts;

	if (schema == NULL || value == NULL || *search->work_left == 0)
		return false;
	accepts = schema_validate_within(schema, value, &unused_work, reason);
	(void)schema_charge(search->work_left, WORK_PER_MATCH + MATCH_WORK_MAX - unused_work);
	return accepts;
}

/* --- Samples --------------------------------------------------------------------------------- */

/* Return the length of the character, escape or class at the start of a nonempty pattern. */
static size_t atom_length(const char *pattern)
{
	const char *at = pattern;

	do {
		if (at != pattern && text_starts_with(at, "[:") && strstr(at, ":]") != NULL)
			at = strstr(at, ":]") + 1;
		else if (at[0] == '\\' && at[1] != '\0')
			at++;
		at++;
	} while (pattern[0] == '[' && *at != ']' && *at != '\0');
	if (text_starts_with(pattern, "\\p{") && strchr(at, '}') != NULL)
		at = strchr(at, '}') + 1;
	if (pattern[0] == '[' && *at == ']')
		at++;
	return (size_t)(at - pattern);
}

/* Append a character that a class matches. An assertion such as \b matches none. */
static void sample_class(struct search *search, const char *atom, size_t len, struct buf *ret)
{
	enum { PRINTABLE = '~' - ' ' + 1 };
	struct schema *schema = compile_within_limit(
	    search, json_pack("{s:o}", "pattern", json_sprintf("^%.*s$", (int)len, atom)));

	for (int i = 0; schema != NULL && i < PRINTABLE; i++) {
		const int character = ' ' + ('a' - ' ' + i) % PRINTABLE;
		json_auto_t *value = json_sprintf("%c", character);

		if (accepts_value(search, schema, value)) {
			buf_u8(ret, (uint8_t)character);
			break;
		}
	}
	schema_free(schema);
}

/* Read a quantifier, if there is one. Optional parts appear once, because they may be the flaw. */
static size_t read_repeats(struct sampler *sampler)
{
	size_t repeats = 1;

	if (sampler->at[0] == '{' && strchr(sampler->at, '}') != NULL) {
		repeats = strtoul(sampler->at + 1, NULL, 10);
		sampler->at = strchr(sampler->at, '}') + 1;
	}
	sampler->at += strspn(sampler->at, "*+?");
	return repeats == 0 || repeats > SAMPLE_MAX ? 1 : repeats;
}

/* NOLINTBEGIN(misc-no-recursion): limited by SCHEMA_DEPTH_MAX */
static void sample_alternatives(struct sampler *sampler, struct buf *ret);

/* sampler->at follows the opening parenthesis. Lookarounds and options add no text. */
static void sample_group(struct sampler *sampler, struct buf *ret)
{
	const char *start = sampler->at;
	const size_t options = start[0] == '?' ? 1 + strspn(start + 1, "ims-") : 0;
	const bool is_named = text_starts_with(start, "?<") && isalpha((unsigned char)start[2]);
	const size_t header = is_named ? strcspn(start, ">") : options;
	const bool has_header = header > 0 && (start[header] == ':' || start[header] == '>');

	if (has_header)
		sampler->at += header + 1;
	sampler->depth++;
	sample_alternatives(sampler, ret);
	sampler->depth--;
	if (start[0] == '?' && !has_header)
		buf_reset(ret);
	if (sampler->at[0] == ')')
		sampler->at++;
}

static void sample_term(struct sampler *sampler, struct buf *ret)
{
	const char *atom = sampler->at;
	const size_t len = atom_length(atom);
	AUTO_BUF text = buf_with_limit(SAMPLE_MAX);

	sampler->at += len;
	if (atom[0] == '(' && sampler->depth < SCHEMA_DEPTH_MAX)
		sample_group(sampler, &text);
	else if (atom[0] == '\\' && ispunct((unsigned char)atom[1]))
		buf_u8(&text, (uint8_t)atom[1]);
	else if (strchr("[\\.", atom[0]) != NULL)
		sample_class(sampler->search, atom, len, &text);
	else if (strchr("^$", atom[0]) == NULL)
		buf_u8(&text, (uint8_t)atom[0]);
	for (size_t n = read_repeats(sampler); n > 0 && text.len > 0; n--)
		buf_bytes(ret, text.base, text.len);
}

static void sample_alternatives(struct sampler *sampler, struct buf *ret)
{
	json_auto_t *samples = json_array();
	const char *chosen;
	size_t n = 0;

	do {
		AUTO_BUF text = buf_with_limit(SAMPLE_MAX);

		if (n++ > 0)
			sampler->at++;
		while (sampler->at[0] != '\0' && sampler->at[0] != '|' && sampler->at[0] != ')')
			sample_term(sampler, &text);
		(void)json_array_append_new(samples, json_string(buf_text(&text)));
	} while (sampler->at[0] == '|');
	chosen = json_string_value(json_array_get(samples, sampler->variant % n));
	sampler->variant /= n;
	if (chosen != NULL)
		buf_printf(ret, "%s", chosen);
}

/* NOLINTEND(misc-no-recursion) */

/* --- Traversals ------------------------------------------------------------------------------ */

/* In an HTTP URL, a backslash is a slash, %2e is a dot, and tabs and line breaks are dropped
 * (WHATWG URL Standard, 4.4). */
static bool has_parent_segment(const char *text)
{
	while (text != NULL && *text != '\0') {
		size_t len;

		text += strspn(text, "\t\r\n");
		len = strcspn(text, "/\\");
		if (len == strlen("..") && text_starts_with(text, ".."))
			return true;
		if (len == strlen("%2e%2e") && text_starts_with(text, "%2e%2e"))
			return true;
		text += len + strspn(text + len, "/\\");
	}
	return false;
}

/* Return a new string that schema accepts, or NULL. It is sample with insertion before or in place
 * of one character. */
static json_t *try_insertion(struct search *search, struct schema *schema, const char *sample,
                             const char *insertion)
{
	const int len = (int)strlen(sample);

	for (int start = len; start >= 0; start--) {
		for (int end = start; end <= len && end <= start + 1; end++) {
			json_auto_t *value = NULL;

			if (!schema_charge(search->work_left,
			                   WORK_PER_MATCH + WORK_PER_CANDIDATE_BYTE * (size_t)len))
				return NULL;
			value = json_sprintf("%.*s%s%s", start, sample, insertion, sample + end);
			if (has_parent_segment(json_string_value(value)) &&
			    accepts_value(search, schema, value))
				return json_incref(value);
		}
	}
	return NULL;
}

static json_t *find_traversal(struct search *search, struct schema *schema, const char *pattern)
{
	static const char *const insertions[] = {"/../../a", "/../",  "..",    "\\..\\", "/%2e%2e/",
	                                         "%2e%2e",   "/\t..", "/\r..", "/\n..",  "\t.."};
	json_t *found = NULL;

	for (size_t variant = 0; variant < VARIANTS_MAX && found == NULL; variant++) {
		struct sampler sampler = {.search = search, .at = pattern, .variant = variant};
		AUTO_BUF sample = buf_with_limit(SIZE_MAX);

		if (!schema_charge(search->work_left, strlen(pattern)))
			break;
		sample_alternatives(&sampler, &sample);
		/* With digits left over, the combinations have started to repeat. */
		if (sampler.variant > 0 || buf_text(&sample) == NULL)
			break;
		for (size_t i = 0; i < ARRAY_LEN(insertions) && found == NULL; i++)
			found = try_insertion(search, schema, buf_text(&sample), insertions[i]);
	}
	return found;
}

static void check_pattern(void *arg, const struct subschema *at)
{
	const char *pattern = json_opt_str(at->schema, "pattern");
	struct search *search = arg;
	AUTO_BUF quoted = buf_with_limit(SIZE_MAX);
	struct schema *schema;
	json_t *value;

	if (pattern == NULL || at->is_condition)
		return;
	schema = compile_within_limit(
	    search, json_pack("{s:[O, O], s:O*, s:O*}", "allOf", at->schema, at->outermost, "$defs",
	                      json_object_get(search->document, "$defs"), "definitions",
	                      json_object_get(search->document, "definitions")));
	value = find_traversal(search, schema, pattern);
	schema_free(schema);
	if (value == NULL)
		return;
	printable_json(&quoted, json_string_value(value));
	json_decref(value);
	if (buf_text(&quoted) != NULL)
		(void)json_array_append_new(
		    search->warnings,
		    json_sprintf(
		        "the pattern for \"%s\" admits %s, which leads elsewhere in a path or "
		        "URL: describe each segment, as in (/\\w[\\w.-]*)+",
		        at->name, buf_text(&quoted)));
}

void path_traversal_warn(json_t *document, json_t *warnings, size_t *work_left)
{
	struct search search = {document, warnings, work_left};

	schema_walk(document, check_pattern, &search, work_left);
}
