#include "replication/cluster/restored.h"

#include <string.h>
#include <sys/param.h>

#include "replication/cluster/internal.h"

bool restored_has_joined(const struct raft_view *raft, const char *seed)
{
	for (size_t i = 0; i < raft->n_members; i++) {
		if (raft->members[i].voter && strcmp(raft->members[i].name, seed) == 0)
			return true;
	}
	return false;
}

void restored_count_seeds(struct cluster *c)
{
	c->joined_seeds = 0;
	if (!c->identity.recovering)
		return;
	for (size_t i = 0; i < c->config.n_expected; i++)
		c->joined_seeds += restored_has_joined(c->raft, c->config.expected[i]);
}

unsigned restored_seeds_needed(const struct cluster *c)
{
	return (unsigned)c->config.n_expected / 2 + 1;
}

bool restored_lacks_seeds(const struct cluster *c, size_t n_voters)
{
	if (!c->identity.recovering || identity_origin(c->identity.cluster_id) != ORIGIN_RESTORE)
		return false;
	if (c->config.quorum_size == 1)
		return false;
	return MIN(c->joined_seeds, n_voters) < restored_seeds_needed(c);
}

bool restored_awaits_seeds(const struct cluster *c)
{
	return restored_lacks_seeds(c, c->joined_seeds);
}
