/* The part of `erlmcp validate` that needs the servers and the rules together. */
#ifndef NODE_REVISION_CHECK_H
#define NODE_REVISION_CHECK_H

#include <stdint.h>

#include "lib/base/json.h"

struct node_config;

/* Add to the result of config_check() what `erlmcp-admin apply` would say about the rules file. If
 * online is true, also fetch the revision that the local node serves, and check it where it differs
 * from the files. A rule that the node has found ineffective is an error, and so is a revision that
 * cannot be read, unless the node is stopped. Returns its number, or 0 if none was checked. Blocks.
 */
uint64_t revision_check_node(json_t *list, const struct node_config *config, bool online);

/* Return the state version that the local node has applied, which it knows even without a quorum,
 * or STATE_VERSION_NONE if it does not tell. Blocks. */
uint32_t revision_check_state_version(const struct node_config *config);

/* Add the problems that the servers of the local node's revision have in this process's
 * environment, without contacting them. Adds nothing if no revision can be read. Blocks. */
void revision_check_applied_servers(json_t *list, const struct node_config *config);

/* Nothing updates a member's own servers and rules files, so their problems may have been corrected
 * long ago. Return a static note that says so if the list has such a problem, or else NULL. Blocks.
 */
const char *revision_check_note_on_files(const json_t *list, const struct node_config *config);

#endif
