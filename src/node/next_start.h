/* Predicts whether a running node could start again, with the rules of start_check.h. */
#ifndef NODE_NEXT_START_H
#define NODE_NEXT_START_H

#include "lib/base/json.h"

struct cli;
struct node_config;

/* Who is going to start the node. */
enum next_start {
	/* Possibly a service manager, with other privileges and limits, or with more options. */
	NEXT_START_ELSEWHERE,
	NEXT_START_HERE, /* this process, with exactly its settings */
};

/* Add to the result of config_check() what would keep the local node from starting again with the
 * settings of c. The node needs no quorum for that. If it does not respond, only the check before
 * a downgrade gets an error. Blocks. */
void next_start_predict(json_t *list, const struct cli *c, enum next_start next);

/* Return whether the node is frozen, after adding that to list: as an error if online, otherwise as
 * a warning. Each check that asks it would otherwise wait for its own timeout. */
bool next_start_report_frozen(json_t *list, const struct node_config *config, bool online);

#endif
