/* The list of problems that a configuration check finds, and their positions in JSON files. */
#ifndef NODE_FEATURE_PROBLEMS_H
#define NODE_FEATURE_PROBLEMS_H

#include "lib/base/error_list.h"
#include "lib/base/json.h"

enum {
	CONFIG_MESSAGE_MAX = 1024, /* buffer size of a loader's message, including the NUL */
};

/* Where problems are collected, and the defaults for those that are added. */
struct config_problems {
	json_t *list;           /* see config_check(); borrowed */
	const char *setting;    /* the setting being checked, or NULL */
	const char *file;       /* the file being checked, or NULL */
	const char *suggestion; /* for a problem that has no fix of its own */
};

/* How serious a problem is. */
enum config_problem_kind {
	PROBLEM_WARNING,
	PROBLEM_ERROR,
	PROBLEM_UNRESOLVED, /* an error, unless the node has other variables or files than we do */
	PROBLEM_DEFERRED,   /* a warning that is marked as unresolved: only the cluster can tell */
};

/* Add a problem at a 1-based line of p->file, or 0 if it has none. */
void config_problems_add(const struct config_problems *p, enum config_problem_kind kind,
                         unsigned line, const char *message);

/* Likewise, with the line, message and fix of an error. */
void config_problems_add_error(const struct config_problems *p, enum config_problem_kind kind,
                               const struct error *error);

/* Add the errors of a JSON file, each at the line of its member if p->file can be read. The codes
 * ST_NOT_FOUND and ST_TIMEOUT mean PROBLEM_UNRESOLVED, and ST_AGAIN means PROBLEM_DEFERRED. */
void config_problems_add_errors(const struct config_problems *p, struct error_list *errors);

/* Likewise for its warnings, without repeating a message. p->file must be set. */
void config_problems_add_warnings(const struct config_problems *p, struct error_list *warnings);

#endif
