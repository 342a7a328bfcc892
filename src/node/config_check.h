/* Checks a node's configuration with the loaders that the node uses. It starts no process and
 * changes nothing. */
#ifndef NODE_CONFIG_CHECK_H
#define NODE_CONFIG_CHECK_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

struct config;
struct node_config;

/* Return a new array of the problems in the loaded settings and in the files that they name. The
 * members of each object are described in doc/operations/revisions.md. Only if online is true, it
 * contacts the upstreams that may ask users for a login. */
json_t *config_check(const struct config *config, bool online);
/* Like config_check(), without the diagnostics of the settings themselves. */
json_t *config_check_files(const struct node_config *values, bool online);
/* Add the problems of a borrowed servers document to such an array, or those of mcp_servers_file if
 * document is NULL. label becomes their "file". */
void config_check_servers(json_t *list, const struct node_config *c, json_t *document,
                          const char *label, bool online);

/* Return a new array of what this host lacks for borrowed servers and rules, in the form of
 * upstream_check_needs(). If servers is NULL, the node's own file is read; rules may be NULL.
 * shared_secrets is as in struct upstream_set_options. */
json_t *config_check_needs(const struct node_config *c, json_t *servers, json_t *rules,
                           json_t *shared_secrets);

/* Return true if an element of such an array is an error, as opposed to a warning. */
bool config_problem_is_error(const json_t *problem);
/* Append a problem to b as "FILE:LINE: MESSAGE", without the parts that it lacks. */
void config_problem_describe(const json_t *problem, struct buf *b);

#endif
