/* One version of the upstream configuration file. Reading it starts nothing. */
#ifndef UPSTREAM_CONFIG_FILE_H
#define UPSTREAM_CONFIG_FILE_H

#include <stdint.h>

#include "lib/base/json.h"
#include "lib/base/queue.h"
#include "lib/base/status.h"
#include "upstream/core/options.h"

struct error_list;
struct upstream_set;

/* The file and its entries. It owns everything that it points to, except set and warnings. */
struct upstream_file {
	const struct upstream_set *set; /* for its options, log and clock */
	char *path;                     /* "" if the node has no file */
	const char *label;              /* for messages: path, or a static string */
	struct error_list *warnings;    /* takes the place of the log while the file is checked */
	bool refuses_exposure; /* an entry with a secret in its arguments is invalid; arguments.h */
	json_t *json;          /* NULL until it is loaded */
	char *workspace;       /* value of ${workspaceFolder} */
	bool is_project;       /* see variables_find_workspace() */
	struct queue configs;  /* a struct upstream_config for each usable entry */
	json_t *plain_names;   /* {SANITIZED NAME: how many entries have it} */
	json_t *skipped;       /* {NAME: [CODE, TEXT, BREAKS]} for the other enabled entries */
	int64_t skipped_ms;    /* when skipped was last replaced */
	json_t *tool_sets;     /* {NAME: DEFINITION}; see config/tool_sets.h */
	json_t *invalid_tool_sets; /* {NAME: REASON} for those that are not served */
};

/* Create a file that is not loaded yet. path is copied. */
struct upstream_file *upstream_file_new(const struct upstream_set *set, const char *path);
/* Free the file and the settings that are still in file->configs. Accepts NULL. */
void upstream_file_free(struct upstream_file *file);

/* Read the file into file->json. Returns ST_OK, or ST_INVALID with a message in reason. */
CHECKED enum status upstream_file_load(struct upstream_file *file,
                                       char reason[UPSTREAM_REASON_MAX]);
/* Instead, use a borrowed document (upstream/document.h). */
void upstream_file_assign(struct upstream_file *file, json_t *document);
/* Sort the enabled entries of the loaded file into file->configs and file->skipped, and its
 * tool sets likewise. Returns ST_OK
 * or, with a message in reason, ST_NOMEM, or ST_INVALID for an error outside the entries. */
CHECKED enum status upstream_file_parse(struct upstream_file *file,
                                        char reason[UPSTREAM_REASON_MAX]);

/* Return whether reading a skipped entry again has another outcome, because a file has been
 * installed or corrected. One that a sandboxed process may have written does not count. */
bool upstream_file_is_repaired(struct upstream_file *file);

/* Return ST_INVALID, with the first cause in reason, if the parsed file yields no upstream and that
 * is the file's fault. Otherwise return ST_OK. */
CHECKED enum status upstream_file_require_usable(const struct upstream_file *file,
                                                 char reason[UPSTREAM_REASON_MAX]);
/* Write to reason that the named upstream or tool set has failed for this cause, without the
 * literal values of its entry. Returns ST_INVALID. */
enum status upstream_file_reject(const struct upstream_file *file, const char *name,
                                 const char *cause, char reason[UPSTREAM_REASON_MAX]);
/* Log each entry in file->skipped and file->invalid_tool_sets. */
void upstream_file_log_skipped(const struct upstream_file *file);

/* Return whether a value in upstream_file.skipped is due to a file that was not responding. */
static inline bool skipped_for_hang(const json_t *skip)
{
	return json_integer_value(json_array_get(skip, 0)) == ST_TIMEOUT;
}

/* Return the code of upstream_config_parse() for such a value. A file that was not responding
 * counts as missing, and so does a shared secret that is not known yet. */
static inline enum status skipped_status(const json_t *skip)
{
	const enum status st = (enum status)json_integer_value(json_array_get(skip, 0));

	return st == ST_TIMEOUT || st == ST_AGAIN ? ST_NOT_FOUND : st;
}

/* Return the message, borrowed, for a value in upstream_file.skipped. */
static inline const char *skipped_reason(const json_t *skip)
{
	return json_string_value(json_array_get(skip, 1));
}

/* Return the borrowed array of the offsets in that message at which one cause ends and another
 * follows, in increasing order. It is empty or NULL if there is only one cause. */
static inline const json_t *skipped_breaks(const json_t *skip)
{
	return json_array_get(skip, 2);
}

#endif
