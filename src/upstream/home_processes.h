/* Which processes run in this node's homes, for packing them and handing them over
 * (gateway/placement/copy_service.h). HTTP thread only. */
#ifndef UPSTREAM_HOME_PROCESSES_H
#define UPSTREAM_HOME_PROCESSES_H

#include <stddef.h>

struct provider;
struct upstream_set;

/* What happens in a home, from least to most. */
enum home_activity { HOME_STOPPED, HOME_IDLE, HOME_BUSY /* a call is running */ };

/* Return whether the node has a directory for homes, even if no server uses it now. */
bool upstream_set_has_home_directory(const struct upstream_set *set);

/* Return the "shared" upstream with this name if it has a sandbox, or else NULL. */
const struct provider *upstream_set_find_shared_home(const struct upstream_set *set,
                                                     const char *name);

/* Return the next upstream for which upstream_has_home() holds, or the first if previous is NULL,
 * or NULL after the last. */
const struct provider *upstream_set_next_home(const struct upstream_set *set,
                                              const struct provider *previous);

/* Return what happens in the entry with this ID. Takes time linear in the number of instances. */
enum home_activity upstream_set_find_home_activity(const struct upstream_set *set,
                                                   const char *entry);

/* Stop the instances whose homes are closed (upstream_set_ops.is_home_closed), each as soon as it
 * has no calls. Returns how many instances still run in homes of users or of "cluster" servers,
 * closed or not. */
size_t upstream_set_vacate_homes(struct upstream_set *set);

#endif
