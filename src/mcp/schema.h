/* JSON Schema 2020-12 (json-schema.org), as far as tools use it.
 *
 * Checked: type, enum, const, the limits of numbers, texts, arrays and objects, pattern, properties
 * and what belongs to them, items, contains, allOf, anyOf, oneOf, not, if, dependent..., and $ref
 * within the schema. Any other keyword says nothing: format, unevaluated..., $dynamicRef. */
#ifndef MCP_SCHEMA_H
#define MCP_SCHEMA_H

#include <stdbool.h>

#include <jansson.h>

#include "base/status.h"

struct schema;

enum {
	SCHEMA_WHY_MAX = 512,      /* bytes of a reason, its NUL included */
	SCHEMA_STEPS_MAX = 100000, /* rules looked at for one value: $ref and anyOf can multiply */
	SCHEMA_DEPTH_MAX = 128,    /* rules within rules: $ref can go round for ever */
	SCHEMA_PATTERNS_MAX = 256, /* in one schema */
};

/* Takes a reference to text. ST_INVALID: why names what is wrong with it; ST_NOMEM. */
CHECKED enum status schema_new(json_t *text, struct schema **ret, char why[SCHEMA_WHY_MAX]);
/* Works on NULL. */
void schema_free(struct schema *s);

/* Does the value keep to the schema? Else why has the place in the value and the rule, such as
 * "/lines/2/width: must be at least 1". From one thread at a time.
 *
 * All keywords and patterns share one work budget. A value that exhausts it is invalid. */
bool schema_check(struct schema *s, json_t *value, char why[SCHEMA_WHY_MAX]);

#endif
