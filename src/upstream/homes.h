/* The home directories of users on this node, for the placement of their instances
 * (gateway/placement/home_tracker.h). No I/O; home_disk.h has that. HTTP thread only. */
#ifndef UPSTREAM_HOMES_H
#define UPSTREAM_HOMES_H

#include <stdint.h>

#include "upstream/home_disk.h"
#include "upstream/provider/home_status.h"

struct affinity_key;
struct provider;
struct upstream_set;

/* Return whether any upstream of the set has a sandbox. */
bool upstream_set_has_homes(const struct upstream_set *set);
/* Return whether the provider is an upstream that gives each principal a home. */
bool upstream_has_user_homes(const struct provider *provider);
/* Return the next upstream that does, or the first if previous is NULL, or NULL after the last. */
const struct provider *upstream_set_next_user_homes(const struct upstream_set *set,
                                                    const struct provider *previous);
/* Return whether a provider does, or is a "cluster" server with a home, for which the principal is
 * "". The functions below that take a provider require this. */
bool upstream_has_home(const struct provider *provider);

/* Return the name of this node, borrowed. */
const char *upstream_set_node_name(const struct upstream_set *set);

/* Write the name of the principal's home. */
void upstream_home_name(const struct provider *provider, const char *principal,
                        struct home_name *ret);
/* Write the name by which operators know the principal, cut off if necessary. */
void upstream_home_user(const struct provider *provider, const char *principal,
                        char ret[HOME_USER_SIZE]);

/* Set what the model is told about the files of the instance for key, which is attached here. */
void upstream_set_home_status(struct provider *provider, const struct affinity_key *key,
                              const struct home_status *status);
/* Return whether a result of that instance has told the history of this status. */
bool upstream_has_told_history(struct provider *provider, const struct affinity_key *key,
                               const struct home_status *status);

/* Write the ID under which a principal owns homes. It is a digest, and so holds no name. */
void upstream_home_owner(const char *principal, char ret[HOME_OWNER_SIZE]);

/* Delete the homes that this owner had before an operator removed its user at a Unix time, and kill
 * the processes in them. Call this only for a removal that the cluster has recorded. */
void upstream_set_remove_homes(struct upstream_set *set, const char *owner, int64_t removal_ms);
/* Return the Unix time of the owner's latest such removal, or 0. */
int64_t upstream_set_find_removal(const struct upstream_set *set, const char *owner);

#endif
