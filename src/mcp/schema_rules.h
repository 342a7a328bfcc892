/* JSON Schema keywords: how each is validated and which subschemas it contains. Private to this
 * module. */
#ifndef MCP_SCHEMA_RULES_H
#define MCP_SCHEMA_RULES_H

#include <stddef.h>

#include "lib/base/json.h"

/* Location within the JSON value being validated, linked from child to parent. Used in error
 * messages. */
struct value_path {
	const struct value_path *parent; /* NULL for the root value */
	const char *key;                 /* property name, or NULL for an array element */
	size_t index;                    /* array index, if key is NULL */
};

struct schema;

/* State of one schema_validate() call. */
struct validator {
	struct schema *schema;
	unsigned steps; /* counted against SCHEMA_STEPS_MAX */
	unsigned depth;
	size_t work_left; /* see validator_charge() */
	bool exhausted;   /* a limit was reached: the whole validation fails */
	bool refused;     /* exhausted was set by a strict schema, which has written the reason */
	unsigned quiet;   /* if nonzero, suppress error messages (e.g. inside anyOf) */
	char *reason;     /* error message buffer of SCHEMA_REASON_MAX bytes */
};

/* How a keyword's value contains subschemas. Used to traverse a schema when compiling it. */
enum subschema_kind {
	SUBSCHEMA_NONE,
	SUBSCHEMA_SINGLE,
	SUBSCHEMA_LIST,
	SUBSCHEMA_MAP,
	SUBSCHEMA_PATTERN_MAP
};

/* Definition of one supported JSON Schema keyword. */
struct schema_rule {
	const char *keyword;
	enum subschema_kind subschemas;
	/* Validate value against this keyword, whose value in schema is operand. On failure, record
	 * the error and return false. NULL if the keyword only contains subschemas. */
	bool (*validate)(struct validator *v, const struct value_path *path, json_t *operand,
	                 json_t *schema, json_t *value);
};

/* Return the rule for a JSON Schema keyword, or NULL if the keyword has none and is ignored. */
const struct schema_rule *schema_rule_find(const char *keyword);

/* The functions below are implemented in schema.c. */

enum { SCHEMA_WORK_PER_VALUE = 8 }; /* cost of visiting one JSON value */

/* Subtract work, measured in bytes scanned, from the budget that bounds the CPU time of one JSON
 * Schema validation. Returns false once any validation limit has been reached. */
bool validator_charge(struct validator *v, size_t work);
/* Count one evaluation step of a JSON Schema validation against SCHEMA_STEPS_MAX. Returns false
 * once any validation limit has been reached. */
bool validator_step(struct validator *v);
/* Validate value, located at path, against a subschema. Returns false on a mismatch, which is
 * described in v->reason, or if a work limit is reached. */
bool validator_check(struct validator *v, const struct value_path *path, json_t *schema,
                     json_t *value);
/* Return whether value matches a subschema, without recording an error message. Used by keywords
 * such as anyOf and not, for which a mismatch need not be an error. */
bool validator_try(struct validator *v, const struct value_path *path, json_t *schema,
                   json_t *value);
/* Write a printf-style error message, prefixed with path, to v->reason, unless errors are
 * suppressed. Always returns false. */
bool validator_fail(struct validator *v, const struct value_path *path, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* Return true if the len bytes at text match pattern, a regular expression compiled with the
 * schema. The match is charged to the work budget. */
bool validator_match_pattern(struct validator *v, const char *pattern, const char *text,
                             size_t len);
/* Resolve a local $ref, such as "#/$defs/name". Returns the borrowed subschema, or NULL if it does
 * not exist. */
json_t *validator_resolve_ref(const struct validator *v, const char *ref);
/* Like validator_resolve_ref(), in a schema document that has not been compiled. */
json_t *schema_resolve_ref(json_t *document, const char *ref);
/* Return a new array with the names of the types that a strict schema without "type" allows. It is
 * empty if the keywords imply none. */
json_t *schema_implied_types(const json_t *schema);

#endif
