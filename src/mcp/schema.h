/* Validator for the subset of JSON Schema 2020-12 (json-schema.org) that tools use.
 *
 * It supports type, enum, const, the limits on numbers, strings, arrays and objects, pattern,
 * properties and related keywords, items, contains, allOf, anyOf, oneOf, not, if,
 * dependentRequired, dependentSchemas and local $ref. Other keywords, such as format,
 * unevaluatedProperties and $dynamicRef, are ignored. */
#ifndef MCP_SCHEMA_H
#define MCP_SCHEMA_H

#include "lib/base/json.h"
#include "lib/base/status.h"

struct schema;

/* Limits of the JSON Schema validator. */
enum {
	SCHEMA_REASON_MAX = 512, /* size of an error message buffer, including the NUL */
	/* keyword evaluations per value; $ref and anyOf multiply them */
	SCHEMA_STEPS_MAX = 100000,
	SCHEMA_DEPTH_MAX = 128,    /* subschema nesting limit; stops $ref cycles */
	SCHEMA_PATTERNS_MAX = 256, /* regular expressions per schema */
};

/* Compile a JSON Schema. The result holds its own reference to document and must be freed with
 * schema_free(). Returns ST_INVALID or ST_NOMEM on failure, with a message in reason. */
CHECKED enum status schema_new(json_t *document, struct schema **ret,
                               char reason[SCHEMA_REASON_MAX]);
/* Like schema_new(), for a schema that decides access and has passed schema_lint(). In patterns,
 * \d, \s and \w match only ASCII. These values fail the whole validation, even under "not":
 * one that a subschema without "type" would skip because of its type, such as "9" for "maximum",
 * a string with a line break that is matched against ".", and one with a Unicode space if the
 * pattern has \s or \S outside [\s\S]. */
CHECKED enum status schema_new_strict(json_t *document, struct schema **ret,
                                      char reason[SCHEMA_REASON_MAX]);
/* Free a compiled schema. Accepts NULL. */
void schema_free(struct schema *s);

/* Return true if value conforms to the schema. Otherwise write the location and the violated
 * constraint to reason, such as "/lines/2/width: must be at least 1". A schema must not be used by
 * several threads at once.
 *
 * All keywords and patterns share one work budget. A value that exhausts it is invalid. */
bool schema_validate(struct schema *s, json_t *value, char reason[SCHEMA_REASON_MAX]);

/* Return the work that schema_validate() allows for value, roughly in bytes scanned. */
size_t schema_work_limit(json_t *value);
/* Like schema_validate(), for several schemas that share one limit. *work_left starts as the result
 * of schema_work_limit() and is reduced by the work done. It becomes 0 if any limit is reached. */
bool schema_validate_within(struct schema *s, json_t *value, size_t *work_left,
                            char reason[SCHEMA_REASON_MAX]);

#endif
