/* The homes of the whole cluster, for erlmcp-admin. The configuration must be loaded.
 *
 * Each member lists its own disk and its copies, and the local node's table tells which entries
 * are the originals. A member that does not respond is reported on stderr. */
#ifndef NODE_FEATURE_HOMES_LISTING_H
#define NODE_FEATURE_HOMES_LISTING_H

#include <limits.h>

#include "lib/base/json.h"

struct cli;
struct survey;

/* Control requests. The first returns upstream_home_dir, the second passes its argument on to
 * homes_on_request(), and the third audits an action and its detail. */
#define HOMES_DIRECTORY_REQUEST "home-directory"
#define HOMES_THREAD_REQUEST    "homes"
#define HOMES_AUDIT_REQUEST     "home-changed"

/* Write the local node's upstream_home_dir, which may differ from the one in this process's
 * settings. Returns an exit code. */
int homes_find_directory(struct cli *c, char ret[PATH_MAX]);

/* Send the local node a request of requests.h, whose fields are those of `query` and the op. query
 * may be NULL. Returns the new reply, or NULL without a word. */
json_t *homes_ask_local(const struct cli *c, const char *op, const json_t *query, int timeout_ms);

/* Send it to the members of a survey. Each reply is its JSON text. */
void homes_ask_members(struct survey *survey, const char *op, const json_t *query, int timeout_ms);

/* Store a new array of the homes of a user, or of all if that is NULL, in *ret, as `home list
 * --json` prints it. Returns an exit code; *ret is NULL unless that is CLI_OK. */
int homes_list(struct cli *c, const char *user, json_t **ret);

/* Store the home with an ID of that list in *ret, or NULL if there is none. It also has the fields
 * of homes_list_entries(), and "has_table" as in HOMES_RECORDS unless that is unknown. Returns an
 * exit code. */
int homes_find(struct cli *c, const char *id, json_t **ret);

/* Print a list as a table. */
void homes_print(const json_t *homes);

/* Print the paragraph of `status` on the cluster's homes, if it has any. status is the local one.
 */
void homes_print_status(struct cli *c, json_t *status);

#endif
