/* Has this node delete the homes of the users whom an operator has removed. It follows the two
 * tables that record a removal (auth/identity/tables.h), so a node that was down catches up, and a
 * user who is merely unknown keeps their files. HTTP thread only. */
#ifndef GATEWAY_PLACEMENT_REMOVALS_H
#define GATEWAY_PLACEMENT_REMOVALS_H

#include "replication/table/mirror.h"

struct gateway;

/* The fields are private. */
struct removals {
	struct gateway *gateway;
	struct table_mirror blocks;
	struct table_mirror lifted;
};

/* Start following the tables. Call it while the gateway opens. */
void removals_open(struct removals *removals, struct gateway *gw);

/* Free the mirrors, after the HTTP thread has ended. */
void removals_close(struct removals *removals);

#endif
