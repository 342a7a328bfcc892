#include "replication/cluster/change_quorum.h"

#include "replication/cluster/internal.h"
#include "replication/cluster/stalled_disk.h"
#include "replication/cluster/view.h"

const struct member *change_find_member(const struct cluster *c, uint64_t raft_id)
{
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->identified && m->header.raft_id == raft_id)
			return m;
	}
	return NULL;
}

const char *change_member_name(const struct cluster *c, const struct raft_view *raft,
                               uint64_t raft_id)
{
	const struct raft_member *entry = raft_view_find_id(raft, raft_id);
	const struct member *m;

	if (entry != NULL)
		return entry->name;
	m = change_find_member(c, raft_id);
	return m == NULL ? "a member" : m->name;
}

bool change_member_is_reachable(const struct cluster *c, const struct raft_view *raft,
                                uint64_t raft_id)
{
	const struct member *m = change_find_member(c, raft_id);

	(void)raft;
	return m != NULL && (is_self(c, m) || (view_mutually_reachable(c, m) && !m->untrusted));
}

/* A voter that cannot write its log does not count, since it cannot help commit the change. */
static bool counts_toward_quorum(const struct cluster *c, const struct raft_view *raft,
                                 uint64_t raft_id)
{
	return change_member_is_reachable(c, raft, raft_id) &&
	       !stalled_disk_suspected(change_find_member(c, raft_id), c->now_us);
}

struct change_quorum change_quorum_after(const struct cluster *c, const struct raft_view *raft,
                                         uint64_t removed_id, uint64_t added_id)
{
	const struct raft_member *removed =
	    removed_id == 0 ? NULL : raft_view_find_id(raft, removed_id);
	const struct raft_member *added = added_id == 0 ? NULL : raft_view_find_id(raft, added_id);
	struct change_quorum s = {.voters = (unsigned)raft->n_voters, .available = 0};

	for (size_t i = 0; i < raft->n_members; i++) {
		const struct raft_member *v = &raft->members[i];

		s.available += v->voter && counts_toward_quorum(c, raft, v->id);
	}
	if (removed != NULL && removed->voter) {
		s.voters--;
		s.available -= counts_toward_quorum(c, raft, removed_id);
	}
	if (added_id != 0 && (added == NULL || !added->voter)) {
		s.voters++;
		s.available += counts_toward_quorum(c, raft, added_id);
	}
	s.quorum = view_quorum_for_change(c, s.voters);
	return s;
}

bool change_quorum_is_met(const struct change_quorum *s)
{
	return s->available >= s->quorum && s->voters >= s->quorum;
}
