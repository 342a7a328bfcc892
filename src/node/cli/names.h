/* Checks the names of users and upstreams that an operator has typed, so that a misspelled one does
 * not look like an empty result. */
#ifndef NODE_CLI_NAMES_H
#define NODE_CLI_NAMES_H

#include "lib/base/json.h"

struct cli;

/* Return the borrowed row of a user in users, which is as in `user list --json`, or NULL. */
const json_t *names_find_user(const json_t *users, const char *name);

/* Print to stderr that users does not have this name, and suggest a similar one. */
void names_report_unknown_user(const struct cli *c, const json_t *users, const char *name);

/* Ask the local node whether it knows a user. Returns false after printing that it does not, or
 * that it cannot tell. */
bool names_check_user(const struct cli *c, const char *name);

/* Return the name of the upstream that name refers to, borrowed from upstreams (see
 * node/status/upstreams_json.h). name may also be a tool as clients see it, if the local node has a
 * quorum. Returns NULL after printing an error. */
const char *names_resolve_upstream(const struct cli *c, const json_t *upstreams, const char *name);

#endif
