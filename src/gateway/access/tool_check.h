/* Compares the "arguments" of access rules with the input schemas of the tools that they grant.
 *
 * A rule is ineffective for a tool if it constrains an argument that the tool lacks, and leaves one
 * open that the tool has. Servers ignore unknown arguments, so a caller can satisfy such a rule
 * without being confined. See doc/reference/argument-rules.md. Performs no I/O. */
#ifndef GATEWAY_ACCESS_TOOL_CHECK_H
#define GATEWAY_ACCESS_TOOL_CHECK_H

#include <stdbool.h>

#include "lib/base/json.h"

struct access_rules;
struct buf;
struct catalog_view;

/* What to compare. All pointers are borrowed. */
struct tool_check {
	const struct catalog_view *view;
	const struct access_rules *rules;    /* may be NULL */
	const struct access_rules *in_force; /* the rules that they would replace; may be NULL */
};

/* Return whether a rule is ineffective, and append a printable description of the first one to ret.
 * A rule does not count if it only keeps or narrows an ineffective grant of check->in_force. */
bool tool_check_find_ineffective(const struct tool_check *check, struct buf *ret);

/* Append a string to the array warnings for each ineffective rule. For the rules that are not in
 * check->in_force, also report open arguments, missing ones, and tools that are not known. */
void tool_check_warn(const struct tool_check *check, json_t *warnings);

#endif
