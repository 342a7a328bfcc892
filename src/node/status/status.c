/* Gathers a running node's status for status_json(). */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "config/settings.h"
#include "lib/base/alloc.h"
#include "node/departures.h"
#include "node/feature/revisions/feature.h"
#include "node/health/health_inputs.h"
#include "node/node_internal.h"
#include "node/status/node_limits.h"
#include "node/status/status_json.h"
#include "node/watch/link_watch.h"
#include "replication/cluster/remedies.h"
#include "replication/replica/core_consistency.h"
#include "replication/store/store.h"

/* Working data for one status request, heap-allocated because of its size. */
struct status_sample {
	struct cluster_status cluster;
	struct raft_view raft;
	struct metrics_limit limits[METRICS_LIMITS_MAX];
	struct status_alarm alarms[]; /* one for each of the node's */
};

/* Write a warning to ret and return true if ERLMCP_QUORUM_SIZE or the seeds do not fit the cluster.
 * The size is compared with the expected members before bootstrap and with the voters afterwards. A
 * smaller value has no effect; a larger one makes this node stricter than necessary. */
static bool format_quorum_warning(const struct node *n, const struct status_sample *s, char *ret,
                                  size_t cap)
{
	const unsigned voters = (unsigned)s->raft.n_voters;
	const unsigned size = s->cluster.quorum_size;

	if (voters == 0)
		return config_quorum_warning(n->config, ret, cap);
	if (s->cluster.awaits_seeds) /* the reason for its state says so */
		return false;
	if (s->raft.n_members > 1 && n->config->n_expected == 1) {
		(void)snprintf(
		    ret, cap,
		    "this node has no seeds, although its cluster has %zu members: if it "
		    "lost its disk, it would create a second cluster. " REMEDY_NO_SEEDS,
		    s->raft.n_members);
		return true;
	}
	if (s->cluster.recovering && voters < size) {
		(void)snprintf(ret, cap,
		               "recovered with %u of %u voters: the quorum is a majority of the "
		               "current voters until their number reaches ERLMCP_QUORUM_SIZE. "
		               "Start the seeds with empty data directories, and they rejoin; add "
		               "other voters with `erlmcp-admin cluster join NODE`",
		               voters, size);
		return true;
	}
	if (size / 2 <= voters / 2)
		return false;
	/* It may be an old copy, so it must not be told to lower its quorum size. */
	if (voters == 1 && n->config->n_expected > 1) {
		(void)snprintf(ret, cap,
		               "the cluster has one voter, and serves only once it has two%s",
		               n->config->quorum_size_is_default
		                   ? ""
		                   : ". It admits no node while ERLMCP_QUORUM_SIZE is set");
		return true;
	}
	if (voters == 1) {
		(void)snprintf(ret, cap,
		               "ERLMCP_QUORUM_SIZE is %u, but the cluster has 1 voter: this node "
		               "will not serve. " REMEDY_ONE_MEMBER,
		               size);
		return true;
	}
	(void)snprintf(ret, cap,
	               "ERLMCP_QUORUM_SIZE is %u, but the cluster has %u voters: %s. Set it to %u "
	               "on every node (RB-008, False Positive)",
	               size, voters,
	               size / 2 + 1 > voters
	                   ? "this node can never reach that quorum and will not serve"
	                   : "this node fences itself although it is in a majority",
	               voters);
	return true;
}

static void sample_alarms(const struct node *n, struct status_sample *s, struct status_extra *extra)
{
	extra->alarms = s->alarms;
	extra->n_alarms = n->n_alarms;
	for (size_t i = 0; i < n->n_alarms; i++)
		s->alarms[i] = (struct status_alarm){alarm_label(n->alarms[i].alarm),
		                                     n->alarms[i].text, n->alarms[i].since_ms};
}

void node_status_json(struct node *n, struct buf *b)
{
	struct status_sample *s = xcalloc(1, sizeof *s + n->n_alarms * sizeof s->alarms[0]);
	const struct store *store = core_store(n->core);
	struct consistency_stats totals;
	struct replica_progress sync;
	struct cluster_config settings;
	struct health_inputs inputs;
	char warning[512];
	json_auto_t *link_errors = link_watch_errors(n);
	json_auto_t *removals = departures_status(n);
	struct status_extra extra = {
	    .config = &settings,
	    .node = n->config->node_name,
	    .pid = getpid(),
	    .now_us = node_now_us(NULL),
	    .wall_ms = node_wall_ms(NULL),
	    .cluster_id = core_identity(n->core)->cluster_id,
	    .store_index = store_index(store),
	    .store_digest = store_digest(store),
	    .sessions = store_client_session_count(store),
	    .revision = revisions_in_force(),
	    .consistency = &totals,
	    .sync = &sync,
	    .upstreams = n->upstream_stats,
	    .n_upstreams = n->n_upstreams,
	    .files = n->files_status,
	    .upstream_config = &n->upstream_config,
	    .key_rotation = n->rollout.prerequisites.key_rotation,
	    .link_errors = link_errors,
	    .copy_counts = n->copy_counts,
	    .removals = removals,
	    .catalog_status = n->catalog_status,
	    .drain = n->drain.phase == DRAIN_OFF ? NULL : &n->drain.status,
	    .drain_deadline_us = n->drain.deadline_us,
	    .stopping = n->stopping,
	    .http_port_busy = n->config->http_port != 0 && n->frontend == NULL && !n->stopping,
	    .dist_address = n->net == NULL ? NULL : net_listen_address(n->net),
	    .dist_port = n->net == NULL ? 0 : net_port(n->net),
	    .force_shutdown = n->config->force_shutdown,
	};

	config_to_cluster_config(n->config, &settings);
	sample_alarms(n, s, &extra);
	extra.limits = s->limits;
	extra.n_limits = node_collect_limits(n, s->limits);
	extra.uptime_ms = (extra.now_us - n->started_us) / 1000;
	core_consistency_stats(n->core, &totals);
	core_local_progress(n->core, &sync);
	core_status(n->core, &s->cluster, &s->raft);
	inputs = node_health_inputs(n, &s->cluster, &s->raft);
	extra.health = health_evaluate(&inputs);
	for (size_t i = 0; i < s->cluster.n_members; i++)
		extra.reports[i] = core_member_report(n->core, s->cluster.members[i].name);
	if (format_quorum_warning(n, s, warning, sizeof warning))
		extra.warning = warning;
	status_json(&extra, &s->cluster, &s->raft, b);
	free(s);
}
