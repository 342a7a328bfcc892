/* The home directories of users on this node, for the placement of their instances
 * (gateway/placement/home_search.h). HTTP thread only. */
#ifndef UPSTREAM_HOMES_H
#define UPSTREAM_HOMES_H

#include <stdint.h>

#include "lib/base/status.h"
#include "upstream/sandbox/home_entry.h"

struct affinity_key;
struct provider;
struct upstream_set;

/* Where the files of an instance's user are. */
enum home_presence {
	HOME_NOWHERE, /* no node is known to have any */
	HOME_HERE,
	HOME_ELSEWHERE,
	HOME_UNKNOWN, /* a member that could not be asked may have some */
};

/* Return whether the provider is an upstream that gives each principal a home. The functions below
 * that take a provider require this. */
bool upstream_has_homes(const struct provider *provider);

/* Return the name of this node, borrowed. */
const char *upstream_set_node_name(const struct upstream_set *set);

/* Store the home_entry_rank() of the principal's home on this node in *ret. Returns false if the
 * disk fails or does not respond. */
CHECKED bool upstream_find_home_rank(const struct provider *provider, const char *principal,
                                     int64_t *ret);

/* Read what this node was last told about the original of the principal's files. Returns false if
 * the disk fails or does not respond. */
CHECKED bool upstream_read_home_claim(const struct provider *provider, const char *principal,
                                      struct home_claim *ret);

/* Store that on this node's disk. A failure is ignored, because the next search repeats it. */
void upstream_write_home_claim(const struct provider *provider, const char *principal,
                               const struct home_claim *claim);

/* Set what the model is told about the files of the instance for key, which is attached here. */
void upstream_set_home_presence(struct provider *provider, const struct affinity_key *key,
                                enum home_presence presence);

/* Write the ID under which a principal owns homes. It is a digest, and so holds no name. */
void upstream_home_owner(const char *principal, char ret[HOME_OWNER_SIZE]);

/* Delete the homes that this owner had before an operator removed its user at a Unix time, and kill
 * the processes in them. Call this only for a removal that the cluster has recorded. */
void upstream_set_remove_homes(struct upstream_set *set, const char *owner, int64_t removal_ms);

#endif
