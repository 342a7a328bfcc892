/* The wall clock on which a majority of the members agrees. */
#ifndef REPLICATION_REPLICA_CORE_CLOCK_H
#define REPLICATION_REPLICA_CORE_CLOCK_H

#include <stdint.h>

struct core;

/* Return clocks_agreed_wall_offset_us() (replication/cluster/clocks.h) as of the core's last step.
 */
int64_t core_agreed_wall_offset_us(const struct core *c);

#endif
