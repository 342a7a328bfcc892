/* Decides whether an edit of a server's entry leaves its secrets with the same recipients, by the
 * table in entry_keys.h. No I/O. */
#ifndef UPSTREAM_CONFIG_HARMLESS_EDIT_H
#define UPSTREAM_CONFIG_HARMLESS_EDIT_H

#include "lib/base/json.h"

/* The versions of a value. Each is borrowed, need not be valid, and is NULL if it is absent. */
struct edit {
	json_t *before;
	json_t *after;
	json_t *masked; /* after, as the operator wrote it: with masks for the secrets to keep */
};

/* Compare the entries called name in the versions of a servers document. Returns a borrowed key
 * whose change is not known to be harmless, or NULL if there is none. If memory runs out, changes
 * count as unsafe. */
const char *harmless_edit_find_violation(struct edit documents, const char *name);

#endif
