/* Lists of glob patterns, as used by upstream filters and access rules. A list is a JSON array of
 * strings in the syntax of fnmatch(3), without extensions that would need backtracking. Matching a
 * given list takes time linear in the length of the name. */
#ifndef LIB_BASE_PATTERNS_H
#define LIB_BASE_PATTERNS_H

#include "lib/base/json.h"

/* Return whether a pattern is well-formed. fnmatch() takes an unclosed bracket literally and lets a
 * final backslash match nothing, which would silently disable an exclusion. */
bool pattern_is_complete(const char *pattern);

/* Return the number of bytes of the space at the start of text, or 0 if there is none. */
size_t pattern_space_width(const char *text);

/* Return the length of text without the spaces at its end, including invisible ones. */
size_t pattern_trimmed_length(const char *text);

/* Return a new JSON string with text, but without the spaces at its ends or after a leading "!".
 * That includes invisible ones, such as U+00A0. A backslash keeps the space that follows it. */
json_t *pattern_trim(const char *text);

/* Replace each string of an array with the result of pattern_trim(), and ignore any other value.
 * Returns whether that has changed anything. */
bool patterns_trim(json_t *patterns);

/* Match name against a list of patterns. A pattern that starts with "!" excludes names, and a list
 * of only such patterns matches all other names. An empty or NULL list matches nothing. */
bool patterns_match(const json_t *patterns, const char *name);

/* Like patterns_match(), for a user's name. The case of an email address is ignored. */
bool patterns_match_user(const json_t *patterns, const char *user);

/* Return whether a pattern that starts with "!" matches a user's name in that way. */
bool patterns_exclude_user(const json_t *patterns, const char *user);

/* Return the first pattern of the list that starts with "!" and excludes name, or NULL. If name is
 * NULL, any such pattern is returned. The result is borrowed from patterns. */
const char *patterns_find_exclusion(const json_t *patterns, const char *name);

/* Like patterns_match(), for a URI, which has many spellings. It must match as written and after
 * each round of percent-decoding, and must have no dot segment (RFC 3986, 5.2.4). It must also
 * match without its query and fragment. Exclusions ignore case, surrounding spaces, and repeated
 * and final slashes. Returns false if memory runs out. */
bool patterns_match_uri(const json_t *patterns, const char *uri);

#endif
