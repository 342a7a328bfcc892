/* Quorum calculations.
 *
 * A majority is counted over the voters of the latest configuration in the log; learners never
 * count. ERLMCP_QUORUM_SIZE can only raise the requirement. */
#ifndef REPLICATION_CLUSTER_QUORUM_H
#define REPLICATION_CLUSTER_QUORUM_H

#include <stddef.h>
#include <stdint.h>

/* Return the number of voters required to serve requests: a majority of n_voters or of quorum_size
 * (ERLMCP_QUORUM_SIZE, nonzero), whichever is larger. */
unsigned quorum_needed(unsigned quorum_size, size_t n_voters);

/* Return the needed-th largest of the n values, such as the latest time up to which a quorum
 * supports the lease, or fallback if n < needed. Sorts values in place, in descending order. */
int64_t quorum_value(int64_t *values, size_t n, unsigned needed, int64_t fallback);

#endif
