/* A conservative check that clients can compile a JSON Schema. Version 1 of the TypeScript SDK
 * compiles each outputSchema with Ajv while it lists tools, and fails the list if one throws. */
#ifndef MCP_SCHEMA_PORTABLE_H
#define MCP_SCHEMA_PORTABLE_H

#include "lib/base/json.h"

/* Return true if each keyword of schema has a value of the right type, each $ref is a JSON Pointer
 * to a subschema of the same document, and each pattern is a valid ECMA-262 regular expression in
 * Unicode mode. Rare constructs, such as anchors and backreferences, yield false even if they are
 * valid. Takes time linear in the size of schema. */
bool schema_is_portable(json_t *schema);

/* Remove the keywords that schema_is_portable() rejects, in place. The result accepts every value
 * that the original does: a keyword such as "not" that would become stricter is removed too, and
 * such a "oneOf" becomes "anyOf". schema must not share values with another tree. Returns false if
 * it could not be repaired, in which case it must be discarded. */
bool schema_make_portable(json_t *schema);

/* Return whether schema or a subschema has a "type" that JSON Schema does not define. */
bool schema_has_unknown_type(json_t *schema);

#endif
