#include "node/health/health_inputs.h"

#include "node/node_internal.h"
#include "replication/replica/core_consistency.h"

static const char *find_leader_name(const struct raft_view *raft)
{
	for (size_t i = 0; raft->leader_id != 0 && i < raft->n_members; i++) {
		if (raft->members[i].id == raft->leader_id)
			return raft->members[i].name;
	}
	return NULL;
}

struct health_inputs node_health_inputs(const struct node *n, const struct cluster_status *cluster,
                                        const struct raft_view *raft)
{
	struct consistency_stats totals;
	enum status reason;

	core_consistency_stats(n->core, &totals);
	return (struct health_inputs){
	    .node = n->config->node_name,
	    .starting = !n->running && !n->stopping,
	    .stopping = n->stopping,
	    .draining = n->drain.phase != DRAIN_OFF && !core_rejects_requests(n->core, &reason),
	    .may_serve = core_may_serve(n->core),
	    .version_agreed = core_has_state_version(n->core),
	    .reads_failing = core_reads_are_failing(n->core),
	    .corrupted = totals.corrupt,
	    .data_dir_missing = n->data_watch.dir_missing,
	    .disk_stalled = n->data_watch.disk_stalled,
	    .disk_full = core_disk_space(n->core) == CORE_DISK_FULL,
	    .http_at_limit = n->http_watch.at_limit,
	    .http_stalled = n->http_watch.stalled,
	    .catalog_loading = n->frontend != NULL && n->http_stats.services_ready == 0,
	    .upstreams_unloaded = n->upstream_config.unloaded,
	    .awaits_files = n->rollout.prerequisites.awaits_files,
	    .upstream_obstacle = rollout_watch_obstacle(n),
	    .upstream_missing = n->rollout.alarm,
	    .held_back = n->rollout.held,
	    .n_alarms = (unsigned)n->n_alarms,
	    .leader = find_leader_name(raft),
	    .uptime_ms = (node_now_us(NULL) - n->started_us) / 1000,
	    .cluster = cluster,
	};
}
