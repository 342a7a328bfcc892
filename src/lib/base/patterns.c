#include "lib/base/patterns.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/array.h"
#include "lib/base/user_name.h"
#include "lib/base/utf8.h"

enum { DECODINGS = 3 }; /* rounds of percent-decoding that an upstream might apply */

/* Most patterns are literal or start with a literal, and fnmatch() is slow to reject them. */
static bool glob_matches(const char *pattern, const char *name, int flags)
{
	for (; *pattern != '*' && *pattern != '?' && *pattern != '[' && *pattern != '\\';
	     pattern++) {
		if (*pattern != *name &&
		    (flags != FNM_CASEFOLD || strncasecmp(pattern, name, 1) != 0))
			return false;
		if (*name++ == '\0')
			return true;
	}
	return strcmp(pattern, "*") == 0 || fnmatch(pattern, name, flags) == 0;
}

bool pattern_is_complete(const char *pattern)
{
	pattern += pattern[0] == '!';
	if (pattern[0] == '\0' || pattern[0] == '!')
		return false;
	for (; *pattern != '\0'; pattern++) {
		if (*pattern == '[' && strchr(pattern, ']') == NULL)
			return false;
		if (*pattern == '\\' && *++pattern == '\0')
			return false;
	}
	return true;
}

/* White space in Unicode, and the zero-width spaces that come with text copied from a page. */
static bool is_space(uint32_t code)
{
	static const uint32_t ranges[][2] = {{0x09, 0x0d},     {0x20, 0x20},     {0x85, 0x85},
	                                     {0xa0, 0xa0},     {0x1680, 0x1680}, {0x2000, 0x200b},
	                                     {0x2028, 0x2029}, {0x202f, 0x202f}, {0x205f, 0x2060},
	                                     {0x3000, 0x3000}, {0xfeff, 0xfeff}};

	for (size_t i = 0; i < ARRAY_LEN(ranges); i++) {
		if (code >= ranges[i][0] && code <= ranges[i][1])
			return true;
	}
	return false;
}

size_t pattern_space_width(const char *text)
{
	uint32_t code = 0;
	const size_t width = utf8_read((const uint8_t *)text, strnlen(text, 4), &code);

	return width > 0 && is_space(code) ? width : 0;
}

static const char *skip_spaces(const char *text)
{
	while (pattern_space_width(text) > 0)
		text += pattern_space_width(text);
	return text;
}

size_t pattern_trimmed_length(const char *text)
{
	const char *end = text;

	for (const char *at = skip_spaces(text); *at != '\0'; at = skip_spaces(end))
		end = at + 1;
	return (size_t)(end - text);
}

json_t *pattern_trim(const char *text)
{
	const bool excludes = *skip_spaces(text) == '!';
	const char *start = skip_spaces(skip_spaces(text) + excludes);
	const char *end = start;

	for (const char *at = start; *at != '\0'; at = skip_spaces(end)) {
		const bool escapes = at[0] == '\\' && at[1] != '\0';

		end = at + (escapes ? 2 : 1);
	}
	return json_sprintf("%s%.*s", excludes ? "!" : "", (int)(end - start), start);
}

bool patterns_trim(json_t *patterns)
{
	bool has_changed = false;
	json_t *item;
	size_t i;

	json_array_foreach (patterns, i, item) {
		const char *text = json_string_value(item);
		const bool is_text = text != NULL && strlen(text) == json_string_length(item);
		json_auto_t *trimmed = is_text ? pattern_trim(text) : NULL;

		if (trimmed != NULL && json_equal(trimmed, item) != 1) {
			(void)json_array_set(patterns, i, trimmed);
			has_changed = true;
		}
	}
	return has_changed;
}

static bool match_list(const json_t *patterns, const char *name, int flags, bool matched)
{
	bool has_positive = matched;
	const json_t *item;
	size_t i;

	json_array_foreach (patterns, i, item) {
		const char *pattern = json_string_value(item);

		if (pattern[0] != '!') {
			has_positive = true;
			matched = matched || glob_matches(pattern, name, flags);
		} else if (glob_matches(pattern + 1, name, flags)) {
			return false;
		}
	}
	return has_positive ? matched : json_array_size(patterns) > 0;
}

bool patterns_match(const json_t *patterns, const char *name)
{
	return match_list(patterns, name, 0, false);
}

bool patterns_match_user(const json_t *patterns, const char *user)
{
	return match_list(patterns, user, user_name_is_address(user) ? FNM_CASEFOLD : 0, false);
}

bool patterns_exclude_user(const json_t *patterns, const char *user)
{
	return !match_list(patterns, user, user_name_is_address(user) ? FNM_CASEFOLD : 0, true);
}

const char *patterns_find_exclusion(const json_t *patterns, const char *name)
{
	const json_t *item;
	size_t i;

	json_array_foreach (patterns, i, item) {
		const char *pattern = json_string_value(item);

		if (pattern[0] == '!' && (name == NULL || glob_matches(pattern + 1, name, 0)))
			return pattern;
	}
	return NULL;
}

/* Decode percent-encoding and backslashes in place, as an upstream might. Returns false if the text
 * encodes a control character, which URL parsers drop or stop at. */
static bool decode_uri(char *text)
{
	const char *at = text;

	for (; *at != '\0'; at++, text++) {
		*text = *at;
		if (*at == '%' && isxdigit((unsigned char)at[1]) &&
		    isxdigit((unsigned char)at[2])) {
			*text = (char)strtol((const char[]){at[1], at[2], '\0'}, NULL, 16);
			at += 2;
		}
		if (iscntrl((unsigned char)*text))
			return false;
		if (*text == '\\')
			*text = '/';
	}
	*text = '\0';
	return true;
}

static bool has_dot_segment(const char *uri)
{
	for (const char *at = strpbrk(uri, "/:"); at != NULL; at = strpbrk(at + 1, "/:")) {
		const size_t dots = strspn(at + 1, ".");

		if ((dots == 1 || dots == 2) && strchr("/?#; ", at[1 + dots]) != NULL)
			return true;
	}
	return false;
}

/* Return a copy of text in which each run of slashes is one slash, or NULL if out of memory. */
static char *squeeze_slashes(const char *text)
{
	char *copy = malloc(strlen(text) + 1);
	size_t len = 0;

	if (copy == NULL)
		return NULL;
	for (; *text != '\0'; text++) {
		if (*text != '/' || text[1] != '/')
			copy[len++] = *text;
	}
	copy[len] = '\0';
	return copy;
}

/* Schemes and hosts are case-insensitive, and file systems ignore repeated slashes. */
static bool excludes_equivalent_uri(const json_t *patterns, const char *uri)
{
	char *text = squeeze_slashes(uri);
	bool excluded = text == NULL;

	for (size_t i = 0; !excluded && i < json_array_size(patterns); i++) {
		const char *pattern = json_string_value(json_array_get(patterns, i));
		char *squeezed;

		if (pattern[0] != '!')
			continue;
		squeezed = squeeze_slashes(pattern + 1);
		excluded = squeezed == NULL || fnmatch(squeezed, text, FNM_CASEFOLD) == 0;
		free(squeezed);
	}
	free(text);
	return excluded;
}

/* Return whether a pattern that has a query or fragment of its own matches path with the part that
 * precedes them. Any question mark could be the one that is not meant as a wildcard. */
static bool matches_before_query(const char *pattern, const char *path)
{
	bool matched = false;

	for (const char *at = strpbrk(pattern, "?#"); at != NULL && !matched;
	     at = strpbrk(at + 1, "?#")) {
		const bool quoted = at > pattern && (at[-1] == '\\' || at[-1] == '[');
		char *head = strndup(pattern, (size_t)(at - pattern) - quoted);

		matched = head != NULL && glob_matches(head, path, 0);
		free(head);
	}
	return matched;
}

static bool grants_path(const json_t *patterns, const char *path)
{
	bool granted = patterns_match(patterns, path);

	for (size_t i = 0; !granted && i < json_array_size(patterns); i++) {
		const char *pattern = json_string_value(json_array_get(patterns, i));

		granted = pattern[0] != '!' && matches_before_query(pattern, path);
	}
	return granted;
}

/* Modifies path. URL parsers ignore surrounding spaces, and path libraries a final slash. */
static bool excludes_path(const json_t *patterns, char *path)
{
	size_t len;

	for (int i = 0; i < DECODINGS; i++) {
		if (!decode_uri(path))
			return true;
	}
	path += strspn(path, " ");
	if (excludes_equivalent_uri(patterns, path))
		return true;
	len = strlen(path);
	while (len > 0 && (path[len - 1] == ' ' || path[len - 1] == '/'))
		len--;
	if (path[len] == '\0')
		return false;
	path[len] = '\0';
	return excludes_equivalent_uri(patterns, path);
}

/* Most upstreams ignore the query and the fragment, so a client could use them to supply the end of
 * a pattern, as in key.pem#.md, or to get past the end of an exclusion. */
static bool allows_path(const json_t *patterns, const char *uri)
{
	const size_t len = strcspn(uri, "?#");
	char *path = strndup(uri, len);
	const bool allowed =
	    path != NULL && (uri[len] == '\0' || grants_path(patterns, path)) &&
	    (patterns_find_exclusion(patterns, NULL) == NULL || !excludes_path(patterns, path));

	free(path);
	return allowed;
}

bool patterns_match_uri(const json_t *patterns, const char *uri)
{
	char *text =
	    patterns_match(patterns, uri) && allows_path(patterns, uri) ? strdup(uri) : NULL;
	bool allowed = text != NULL;

	for (int i = 0; allowed && i < DECODINGS; i++)
		allowed = decode_uri(text) && !has_dot_segment(text) &&
		          (strcmp(text, uri) == 0 || patterns_match(patterns, text));
	allowed = allowed && (patterns_find_exclusion(patterns, NULL) == NULL ||
	                      !excludes_equivalent_uri(patterns, text));
	free(text);
	return allowed;
}
