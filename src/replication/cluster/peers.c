#include "replication/cluster/peers.h"

#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

/* A change of leader fences every node for a moment. The first to serve again must not conclude
 * that it is alone, or it would keep calls that it should pass on. */
static bool counts_as_serving(const struct member *m, const struct raft_view *raft, int64_t now_us)
{
	const enum cluster_state state = m->reported.state;
	const bool served_in_earlier_term = m->served_term != 0 && m->served_term < raft->term;

	if (m->reported_run != m->header.run_id)
		return false;
	if (state == CLUSTER_FENCED || state == CLUSTER_SYNCING)
		return served_in_earlier_term && now_us - m->served_us < PROCESS_TIMEOUT_US;
	return state == CLUSTER_SERVING || state == CLUSTER_DEGRADED;
}

size_t cluster_peers(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                     struct cluster_peer ret[MEMBERS_MAX])
{
	size_t n = 0;

	for (size_t i = 0; raft->n_members > 0 && i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (is_self(c, m) || !view_is_member(raft, m) || m->untrusted ||
		    m->header.cluster_id != c->identity.cluster_id)
			continue;
		ret[n++] = (struct cluster_peer){
		    .raft_id = m->header.raft_id,
		    .process = m->header.run_id,
		    .liveness =
		        cluster_run_liveness(c, m->header.run_id, now_us, PROCESS_TIMEOUT_US),
		    .connected = m->linked && view_mutually_reachable(c, m),
		    .serving = counts_as_serving(m, raft, now_us),
		    .exited = view_is_dead(c, m),
		};
	}
	return n;
}
