/* Questions about a JSON Schema that its structure answers, without a value to validate.
 *
 * A path is an array of property names. Arrays add nothing to it, so ["files", "path"] also stands
 * for the member "path" of each item of "files". Schemas must be fully decoded (mcp/payload.h).
 * *work_left is in the units of schema_work_limit(). Once it is 0, results are incomplete. */
#ifndef MCP_SCHEMA_ANALYSIS_H
#define MCP_SCHEMA_ANALYSIS_H

#include <stddef.h>

#include "lib/base/json.h"

/* In a path, this stands for the properties that "additionalProperties" describes. */
#define SCHEMA_OTHER_PROPERTIES "*"

/* A subschema, and the value that it describes. All pointers are borrowed for one callback. */
struct subschema {
	json_t *schema;
	json_t *outermost; /* the schema of the same value that contains it, or schema itself */
	json_t *path;
	const char *name;  /* path, joined with dots; "" for the root */
	bool is_condition; /* it is under "not" or "if" */
};

/* Receives each subschema from schema_walk(). */
typedef void (*subschema_cb)(void *arg, const struct subschema *subschema);

/* Subtract work from *work_left, and return whether any remains. */
bool schema_charge(size_t *work_left, size_t work);

/* Visit document and its subschemas, parents first. Follows "$ref", except around a cycle. document
 * may be NULL or invalid. */
void schema_walk(json_t *document, subschema_cb visit, void *arg, size_t *work_left);

/* Return whether a schema's own keywords restrict more than the type and size of a value. */
bool schema_restricts_value(const json_t *schema);

/* What a schema does to a value. */
enum schema_restriction {
	SCHEMA_OPEN,
	SCHEMA_WRONG_TYPE, /* open, because "type" allows a type that the other keywords ignore */
	SCHEMA_RESTRICTED, /* or forbidden, in all alternatives */
};

/* Return what document does to the value at path. */
enum schema_restriction schema_restriction_at(json_t *document, const json_t *path,
                                              size_t *work_left);

#endif
