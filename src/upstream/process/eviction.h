/* Chooses the process that the pool stops to make room. HTTP thread only. */
#ifndef UPSTREAM_PROCESS_EVICTION_H
#define UPSTREAM_PROCESS_EVICTION_H

#include "upstream/process/pool_state.h"

/* Choose the process to evict so that request gets below the limit, or return NULL. The request's
 * upstream and principal may be NULL. */
struct pool_process *eviction_find_victim(const struct process_pool *pool,
                                          const struct lane *request, enum limit limit);

#endif
