/* Finds mistakes in a JSON Schema that decides access, where a keyword without effect is a hole. */
#ifndef MCP_SCHEMA_LINT_H
#define MCP_SCHEMA_LINT_H

#include "lib/base/json.h"
#include "mcp/schema.h"

/* Return whether the validator enforces every keyword of document, apart from title, description
 * and $comment. Otherwise write the problem and its fix to reason. Unless warnings is NULL, append
 * a string to that array for each constraint that probably allows more than was intended. */
bool schema_lint(json_t *document, json_t *warnings, char reason[SCHEMA_REASON_MAX]);

/* Return whether every "pattern" compiles in a document that may have other mistakes. Otherwise
 * write the first problem to reason. */
bool schema_lint_patterns(json_t *document, char reason[SCHEMA_REASON_MAX]);

#endif
