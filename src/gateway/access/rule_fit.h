/* Compares the "arguments" of one access rule with the input schema of one tool.
 *
 * A rule is ineffective for a tool if it constrains an argument that the tool lacks, and leaves one
 * open that the tool has. Servers ignore unknown arguments, so a caller can satisfy such a rule
 * without being confined. So is a rule whose constraint is for the wrong type.
 * See doc/guides/argument-rules.md. Performs no I/O.
 *
 * Nested arguments are compared too. An argument is open unless every alternative of the rule
 * constrains it. Arguments that a server does not declare are not covered. */
#ifndef GATEWAY_ACCESS_RULE_FIT_H
#define GATEWAY_ACCESS_RULE_FIT_H

#include <stddef.h>

#include "lib/base/json.h"

struct catalog_entry;

/* The most work that reading one signature or computing one fit takes, in the units of
 * mcp/schema_analysis.h. Both subtract their work from *budget, and do nothing if that is 0. */
enum { RULE_FIT_WORK_MAX = 2 << 20 };

/* A tool's arguments. Nested ones have names such as "files.path". It starts as all zeros. */
struct tool_signature {
	json_t *declared; /* the path of each argument, by its name; NULL until it is read */
	json_t *parents;  /* its keys are the arguments whose members are declared */
	bool is_known;    /* the tool's schema could be read completely */
};

/* How a rule fits a tool. The objects are sets of names. */
struct rule_fit {
	const struct tool_signature *tool;
	json_t *missing;  /* the constrained arguments that the tool lacks */
	json_t *open;     /* the tool's arguments that are not constrained */
	json_t *mistyped; /* those of them that have a constraint for the wrong type */
	bool is_known;    /* the sets are complete */
};

/* Read the arguments of entry into *tool, unless they have been read already. */
void tool_signature_read(struct tool_signature *tool, const struct catalog_entry *entry,
                         size_t *budget);

/* Release a signature, which need not have been read. */
void tool_signature_close(struct tool_signature *tool);

/* Compare a rule's "arguments" with a tool, which the result borrows. Release it with
 * rule_fit_close(). */
struct rule_fit rule_fit_compute(json_t *arguments, const struct tool_signature *tool,
                                 size_t *budget);

/* Release the result of rule_fit_compute(). */
void rule_fit_close(struct rule_fit *fit);

/* Return whether the rule is known to be ineffective for the tool. */
bool rule_fit_is_ineffective(const struct rule_fit *fit);

#endif
