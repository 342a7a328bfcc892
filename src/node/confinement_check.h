/* Asks the local node whether one of its rules does not confine a tool (gateway/access/rule_fit.h).
 * Only a running node knows its servers' tools. */
#ifndef NODE_CONFINEMENT_CHECK_H
#define NODE_CONFINEMENT_CHECK_H

#include "lib/base/json.h"

/* Add an error to the result of config_check() if the node in data_dir has the alarm
 * rule_ineffective, which names the first such rule and tool. Blocks. */
void confinement_check(json_t *list, const char *data_dir);

#endif
