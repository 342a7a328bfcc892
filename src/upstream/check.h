/* Checks of the upstream configuration file that start nothing. */
#ifndef UPSTREAM_CHECK_H
#define UPSTREAM_CHECK_H

#include <stdbool.h>
#include <sys/types.h>

#include "lib/base/json.h"
#include "lib/base/status.h"
#include "upstream/core/options.h"
#include "upstream/upstream.h"

struct http_guard;
struct upstream_set;
struct upstream_set_ops;

/* Load the file at path without interpreting it. Returns NULL with a message in reason on failure.
 * The result serves only for the functions below; free it with upstream_set_free(). Only ops->log
 * is used. A borrowed document, unless it is NULL, takes the place of the file's contents. */
struct upstream_set *upstream_check_open(const char *path, json_t *document,
                                         const struct upstream_set_options *options,
                                         const struct upstream_set_ops *ops,
                                         char reason[UPSTREAM_REASON_MAX]);
/* Return the file's object of entries by name, borrowed from set. */
json_t *upstream_check_entries(const struct upstream_set *set);
/* Return a new array of the keys that lead to that object from the top of the file. */
json_t *upstream_check_entries_path(const struct upstream_set *set);
/* Check the file outside its entries and, if require_usable is true, that a node would not reject
 * it for lack of a usable entry. Call it once. Returns ST_OK, or an error with a message in
 * reason. */
CHECKED enum status upstream_check_file(struct upstream_set *set, bool require_usable,
                                        char reason[UPSTREAM_REASON_MAX]);
/* After upstream_check_file() with require_usable, log how other entries affect the named one.
 * Unless guard is NULL, also contact it, as upstream_check_login() does. */
void upstream_check_usable(const struct upstream_set *set, const char *name,
                           const struct http_guard *guard);
/* Parse a borrowed entry as a node would, and read the secret files that it names. Returns ST_OK,
 * also if it is disabled or excluded. Otherwise returns ST_INVALID, ST_NOT_FOUND for a variable or
 * file that is missing, or ST_NOMEM, with a message in reason. */
CHECKED enum status upstream_check_entry(struct upstream_set *set, const char *name, json_t *entry,
                                         char reason[UPSTREAM_REASON_MAX]);
/* Return ST_INVALID, with a message in reason, if the named entry has a recognized secret in its
 * arguments that the other servers of a node could read (config/arguments.h). node is its process,
 * or 0 for this one. Any other flaw of the entry yields ST_OK. */
CHECKED enum status upstream_check_arguments(struct upstream_set *set, const char *name, pid_t node,
                                             char reason[UPSTREAM_REASON_MAX]);
/* Likewise check the entries of a document that differ from those in force, with the options of a
 * set in service. The documents are borrowed, and in_force may be NULL. */
CHECKED enum status upstream_check_new_arguments(const struct upstream_set *served,
                                                 json_t *document, const json_t *in_force,
                                                 char reason[UPSTREAM_REASON_MAX]);
/* Return the file's tool sets by name, borrowed from set, or NULL. */
json_t *upstream_check_tool_sets(const struct upstream_set *set);
/* Check a borrowed definition of a tool set; see tool_set_check(). */
CHECKED enum status upstream_check_tool_set(const struct upstream_set *set, const char *name,
                                            json_t *definition, char reason[UPSTREAM_REASON_MAX]);

/* Run the checks above on a borrowed document, with the options of a set in service and without
 * contacting any upstream. Returns a new array of their messages about the entries, and of those
 * in process/path_warnings.h, which explains check_all. */
json_t *upstream_check_warnings(const struct upstream_set *served, json_t *document,
                                bool check_all);

/* Return a new object with the result of grants_describe_unusable() for each upstream in service
 * that has one, by name. served may be NULL. HTTP thread only. */
json_t *upstream_check_unusable_grants(const struct upstream_set *served);

#endif
