#include "replication/cluster/peers.h"

#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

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
		    .serving = m->reported_run == m->header.run_id &&
		               (m->reported.state == CLUSTER_SERVING ||
		                m->reported.state == CLUSTER_DEGRADED),
		    .exited = view_is_dead(c, m),
		};
	}
	return n;
}
