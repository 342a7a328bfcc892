/* The keywords of a schema: what each checks, and what schemas it holds. For schema.c alone. */
#ifndef MCP_SCHEMA_RULES_H
#define MCP_SCHEMA_RULES_H

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>

/* A place in the value, for the reason. */
struct spot {
	const struct spot *outer; /* NULL: this is the value itself */
	const char *key;          /* in an object, or ... */
	size_t index;             /* ... in an array */
};

struct schema;

/* One check under way. */
struct check {
	struct schema *schema;
	unsigned steps; /* taken */
	unsigned depth;
	size_t work_left; /* see check_charge() */
	bool exhausted;   /* a limit was reached: the whole validation fails */
	unsigned quiet;   /* > 0: in a part whose failure decides nothing yet */
	char *why;        /* SCHEMA_WHY_MAX bytes */
};

/* What a keyword holds, for a walk over all schemas within a schema. */
enum holds { HOLDS_NONE, HOLDS_SCHEMA, HOLDS_LIST, HOLDS_MAP, HOLDS_PATTERN };

struct rule {
	const char *keyword;
	enum holds holds;
	/* says: the keyword's value in `schema`. False: broken, and told. */
	bool (*keeps)(struct check *c, const struct spot *at, json_t *says, json_t *schema,
	              json_t *value);
};

/* NULL: the keyword says nothing. */
const struct rule *rule_of(const char *keyword);

/* Back in schema.c: */

enum { CHECK_WORK_PER_VALUE = 8 }; /* cost of visiting one JSON value */

/* Charge work that depends on the size of the value, in bytes scanned, to the validation's budget.
 * Returns false once any limit has been reached. */
bool check_charge(struct check *c, size_t work);
/* Count one of SCHEMA_STEPS_MAX steps. Returns false once any limit has been reached. */
bool check_step(struct check *c);
/* Check a part of the value, against a part of the schema. */
bool check_value(struct check *c, const struct spot *at, json_t *schema, json_t *value);
/* The same, and nothing is told when it fails. */
bool check_quietly(struct check *c, const struct spot *at, json_t *schema, json_t *value);
/* Note why it fails; returns false. */
bool check_fails(struct check *c, const struct spot *at, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* Does a text match a pattern of the schema? */
bool check_pattern(struct check *c, const char *pattern, const char *text, size_t len);
/* Where a $ref leads; NULL: nowhere. */
json_t *check_target(const struct check *c, const char *ref);

#endif
