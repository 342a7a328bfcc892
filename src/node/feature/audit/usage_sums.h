/* Adds up the rows that nodes return for `erlmcp-admin usage` (telemetry/audit/usage.h). No I/O. */
#ifndef NODE_FEATURE_AUDIT_USAGE_SUMS_H
#define NODE_FEATURE_AUDIT_USAGE_SUMS_H

#include <stdint.h>

#include "lib/base/json.h"

/* What rows can be grouped by, in the order of a node's row. */
enum usage_key { USAGE_USER, USAGE_UPSTREAM, USAGE_TOOL, USAGE_KEYS };

/* The calls of one group. */
struct usage_sum {
	const char *names[USAGE_KEYS]; /* "" if absent or not grouped by; borrowed from the sums */
	json_int_t users;              /* with a call that was not denied */
	json_int_t calls;
	json_int_t errors;
	json_int_t denied;
	int64_t last_use_ms; /* Unix time of the latest call that was not denied, or 0 */
};

/* The sums so far. Zero it, and set `by`. Release it with usage_sums_close(). */
struct usage_sums {
	bool by[USAGE_KEYS];
	struct usage_sum *rows; /* owned */
	size_t n;               /* until usage_sums_finish(), a group may have several rows */
	size_t n_merged;        /* private: n when that was last not so */
	json_t *names;          /* private: its keys are the strings of the rows */
};

/* Add an array of a node's rows. Returns false, and adds none, if there are too many groups. */
bool usage_sums_add(struct usage_sums *sums, const json_t *rows);
/* Count the users of each group, and sort the rows, the most calls first. Add no rows afterward. */
void usage_sums_finish(struct usage_sums *sums);
/* Free the rows and their names. */
void usage_sums_close(struct usage_sums *sums);

#endif
