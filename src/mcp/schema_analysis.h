/* Questions about a JSON Schema that its structure answers, without a value to validate.
 *
 * A path is an array of property names. Arrays add nothing to it, so ["files", "path"] also stands
 * for the member "path" of each item of "files". Schemas must be fully decoded (mcp/payload.h).
 * *work_left is in the units of schema_work_limit(). Once it is 0, results are incomplete. */
#ifndef MCP_SCHEMA_ANALYSIS_H
#define MCP_SCHEMA_ANALYSIS_H

#include <stdbool.h>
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

/* Return whether document restricts or forbids the value at path in all of its alternatives. */
bool schema_restricts_path(json_t *document, const json_t *path, size_t *work_left);

/* Return whether after is before, apart from edits that are meant to allow less: more keywords or
 * required properties, fewer alternatives, or tighter limits. Both must have passed schema_lint().
 * This is no proof that after allows less, so it must not decide access. */
bool schema_is_narrowed(json_t *before, json_t *after);

#endif
