/* The list of problems that a configuration check finds, and their positions in JSON files. */
#ifndef NODE_FEATURE_PROBLEMS_H
#define NODE_FEATURE_PROBLEMS_H

#include <stdbool.h>

#include "lib/base/json.h"
#include "lib/base/status.h"

enum {
	CONFIG_MESSAGE_MAX = 1024, /* buffer size of a loader's message, including the NUL */
	CONFIG_LABEL_MAX = 128,    /* the same for the label of an entry */
};

/* Where problems are collected, and the defaults for those that are added. */
struct config_problems {
	json_t *list;           /* see config_check(); borrowed */
	const char *setting;    /* the setting being checked, or NULL */
	const char *file;       /* the file being checked, or NULL */
	const char *suggestion; /* for a message that does not contain one */
};

/* How serious a problem is. */
enum config_problem_kind {
	PROBLEM_WARNING,
	PROBLEM_ERROR,
	PROBLEM_UNRESOLVED, /* an error, unless the node has other variables or files than we do */
};

/* Add a problem at a 1-based line of p->file, or 0 if it has none. message comes from a loader: a
 * leading file name and line are used as the position, and a trailing fix as the suggestion. */
void config_problems_add(const struct config_problems *p, enum config_problem_kind kind,
                         unsigned line, const char *message);

/* Add an error about the JSON file p->file as a whole, at the top-level key that it names, if any.
 */
void config_problems_add_for_file(const struct config_problems *p, const char *message);

/* Remove prefix, which a loader has put before the cause, from the start of message. */
void config_problems_strip_prefix(char *message, const char *prefix);

/* One entry of a JSON file, such as an upstream, a tool or a rule. Pointers are borrowed. */
struct config_entry {
	const char *label;  /* names the entry in messages */
	const json_t *path; /* leads to it from the top of the file; see jsonc_find_line() */
	json_t *value;
	/* Pass a variant of value to the node's loader. Returns ST_OK, or ST_NOT_FOUND for
	 * PROBLEM_UNRESOLVED or another error, with a message of up to CONFIG_MESSAGE_MAX bytes. */
	enum status (*load)(void *arg, json_t *value, char *message);
	void *arg;
};

/* Return the line of the member of an entry that a message is about, or else of the entry. */
unsigned config_problems_locate(const struct config_problems *p, const struct config_entry *entry,
                                const char *message);
/* Add all errors of an entry. Loaders stop at the first, so the member at fault is corrected or
 * removed in a copy, which is loaded again. */
void config_problems_check_entry(const struct config_problems *p, const struct config_entry *entry);

#endif
