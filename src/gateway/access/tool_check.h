/* Compares the "arguments" of access rules with the input schemas of the tools that they grant.
 * gateway/access/rule_fit.h defines when a rule is ineffective. Performs no I/O.
 *
 * A new or changed rule is rejected if it is ineffective (rule_fit.h), or if a server's schemas
 * are too large or too many to compare. A rule in force never blocks a rollback or another
 * change, and can be edited as long as it gains no callers, ineffective tools, missing
 * arguments or open ones. The most serious warnings come first: 10 about open arguments, 10
 * about unknown tools and 100 of each other kind, with a count of the rest.
 *
 * Each call is compared with the definition that its caller sees. The alarm does not cover
 * tools that a server lists only for individual users, and can lag with a large catalog. */
#ifndef GATEWAY_ACCESS_TOOL_CHECK_H
#define GATEWAY_ACCESS_TOOL_CHECK_H

#include <stdatomic.h>
#include <stddef.h>

#include "lib/base/json.h"

struct access_rules;
struct buf;
struct catalog_view;

/* What to compare. All pointers are borrowed. */
struct tool_check {
	const struct catalog_view *view;
	const struct access_rules *rules;    /* may be NULL */
	const struct access_rules *in_force; /* the rules that they would replace; may be NULL */
	const atomic_bool *is_canceled;      /* once set, the result is incomplete; may be NULL */
};

/* The progress of a comparison in steps. It starts as all zeros. */
struct tool_scan {
	size_t source; /* the position of the next tool in the view */
	size_t tool;
	size_t work;        /* of the last step, in the units of mcp/schema_analysis.h */
	bool is_incomplete; /* a tool could not be compared */
};

/* Compare a few more tools, and return whether the scan has ended. If it ends at an ineffective
 * rule, append a printable description to ret. */
bool tool_check_step(const struct tool_check *check, struct tool_scan *scan, struct buf *ret);

/* Return whether a rule is ineffective or cannot be compared, and append a printable description
 * to ret. A rule does not count if check->in_force has the same flaw for its callers and tool. */
bool tool_check_find_ineffective(const struct tool_check *check, struct buf *ret);

/* Append a string to the array warnings for each ineffective rule. For the rules that are not in
 * check->in_force, also report open arguments, missing ones, and tools that are not known.
 * The most serious come first. Beyond a limit for each kind, the warnings are only counted. */
void tool_check_warn(const struct tool_check *check, json_t *warnings);

#endif
