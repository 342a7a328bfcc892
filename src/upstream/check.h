/* Checks of the upstream configuration file that start nothing. */
#ifndef UPSTREAM_CHECK_H
#define UPSTREAM_CHECK_H

#include <sys/types.h>

#include "lib/base/error_list.h"
#include "lib/base/json.h"
#include "lib/base/status.h"
#include "upstream/core/options.h"
#include "upstream/upstream.h"

struct http_guard;
struct upstream_set;

/* Check a borrowed document as a node would if it were in the file at path, and read the secret
 * files that it names. Adds what the node would reject to errors, with the codes of
 * upstream_config_parse(), and what it would accept to warnings. Unless guard is NULL, it also
 * contacts the upstreams, as upstream_check_logins() does. */
void upstream_check_document(const char *path, json_t *document,
                             const struct upstream_set_options *options,
                             const struct http_guard *guard, struct error_list *errors,
                             struct error_list *warnings);

/* Run those checks on a borrowed document, with the options of a set in service and without
 * contacting any upstream. Returns a new array of their messages about the entries, and of those
 * in process/path_warnings.h, which explains check_all. */
json_t *upstream_check_warnings(const struct upstream_set *served, json_t *document,
                                bool check_all);

/* Add an error for each entry that differs from the one in force, and has a recognized secret in
 * its arguments that the other servers of a node could read (config/arguments.h). node is its
 * process, or 0 for this one. Other flaws are ignored. The documents are borrowed, and in_force may
 * be NULL. */
void upstream_check_arguments(const char *path, json_t *document, const json_t *in_force,
                              const struct upstream_set_options *options, pid_t node,
                              struct error_list *errors);
/* Likewise, with the options of a set in service. Returns ST_OK, or ST_INVALID with the first error
 * in reason. */
CHECKED enum status upstream_check_new_arguments(const struct upstream_set *served,
                                                 json_t *document, const json_t *in_force,
                                                 char reason[UPSTREAM_REASON_MAX]);

/* Return a new array of what keeps the enabled entries of a borrowed document, which may be NULL,
 * from running on this node (config/needs.h). Each element has "upstream", which is null for a need
 * of the whole node, "problem", "fix" and "blocks". The last is false for a path that the server
 * may not need, and for an optional upstream. It contains no secrets. */
json_t *upstream_check_needs(const char *path, json_t *document,
                             const struct upstream_set_options *options);
/* Likewise for the document in force in a set, which may be NULL. HTTP thread only. */
json_t *upstream_check_served_needs(const struct upstream_set *served);
/* Append an element to such an array. upstream and fix may be NULL. */
void upstream_needs_add(json_t *needs, const char *upstream, const char *problem, const char *fix,
                        bool blocks);

#endif
