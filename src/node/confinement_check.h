/* Asks the local node which of its rules do not confine a tool (gateway/access/rule_fit.h). Only a
 * running node knows its servers' tools, and it may be of the previous release. */
#ifndef NODE_CONFINEMENT_CHECK_H
#define NODE_CONFINEMENT_CHECK_H

#include "lib/base/json.h"

/* Add an error to the result of config_check() for each such rule and tool. rules is the document
 * that the node in data_dir serves, or NULL. Blocks. */
void confinement_check(json_t *list, const char *data_dir, json_t *rules);

#endif
