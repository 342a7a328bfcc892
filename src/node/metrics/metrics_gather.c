/* Collects the statistics of a running node for metrics_render(). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/alloc.h"
#include "node/health/health_inputs.h"
#include "node/metrics/node_metrics.h"
#include "node/node_internal.h"
#include "node/status/node_limits.h"
#include "replication/consensus/consensus.h"
#include "replication/replica/core_consistency.h"
#include "replication/store/store.h"
#include "telemetry/metrics/metrics_render.h"

static void gather_node(struct node *n, struct metrics_view *v)
{
	const uint64_t id = core_identity(n->core)->cluster_id;
	const struct health_inputs inputs =
	    node_health_inputs(n, &n->sample.cluster, &n->sample.raft);
	const struct health health = health_evaluate(&inputs);

	v->node = n->config->node_name;
	if (id != 0)
		(void)snprintf(v->cluster_id, sizeof v->cluster_id, "%016" PRIx64, id);
	v->serving = health.ready ? 1 : 0;
	v->fenced = health.fenced ? 1 : 0;
	v->stopping = n->stopping ? 1 : 0;
	v->draining = n->drain.phase != DRAIN_OFF ? 1 : 0;
	v->draining_calls = n->drain.phase != DRAIN_OFF ? (double)n->drain.status.calls : 0;
	v->loading = 0;
	v->load_seconds = (double)n->load_us / 1e6;
	for (size_t i = 0; i < n->n_alarms; i++)
		v->alarms_active[n->alarms[i].alarm]++;
}

static void gather_links(struct node *n, struct metrics_view *v)
{
	struct net_link_status *links = xcalloc(NET_MEMBERS_MAX, sizeof *links);
	size_t count = net_list_links(n->net, links, NET_MEMBERS_MAX);

	for (size_t i = 0; i < count; i++) {
		struct metrics_peer *p = metrics_view_find_peer(v, links[i].node);

		if (p == NULL)
			continue;
		p->link_received_bytes = (double)links[i].bytes_in;
		p->link_sent_bytes = (double)links[i].bytes_out;
		p->link_reconnects = (double)links[i].reconnects;
		p->link_queued_bytes = (double)links[i].queued_bytes;
	}
	v->connections_refused = (double)net_rejection_count(n->net);
	free(links);
}

static void gather_store(struct node *n, struct metrics_view *v)
{
	const struct store *store = core_store(n->core);
	struct store_usage usage;

	store_usage(store, &usage);
	v->results_discarded = (double)usage.events_cut;
	v->sessions = (double)store_client_session_count(store);
	v->state_index = (double)store_index(store);
}

static void gather_consistency(struct node *n, struct metrics_view *v)
{
	struct consistency_stats t;
	struct replica_progress s;

	core_consistency_stats(n->core, &t);
	v->consistency_rounds = (double)t.checks;
	v->consistency_failures = (double)t.failed;
	v->consistency_mismatches = (double)t.mismatches;
	v->consistency_replacements = (double)t.resyncs;
	if (t.index != 0) {
		v->consistency_last_index = (double)t.index;
		v->consistency_last_equal = t.equal ? 1 : 0;
	}
	if (t.verified_index != 0)
		v->consistency_verified_index = (double)t.verified_index;
	v->state_damaged = t.corrupt ? 1 : 0;
	v->scrub_sweeps = (double)t.scrub_passes;
	v->scrub_objects = (double)t.objects_scrubbed;
	core_local_progress(n->core, &s);
	v->sync_running = s.fetch_index != 0 ? 1 : 0;
	v->sync_transfers = (double)s.snapshots_fetched;
	if (s.fetch_index == 0)
		return;
	v->sync_size_bytes = (double)s.bytes_total;
	v->sync_fetched_bytes = (double)s.bytes_done;
	v->sync_elapsed_seconds = (double)s.elapsed_ms / 1e3;
}

static void gather_snapshots(struct node *n, struct metrics_view *v)
{
	struct consensus_snapshot_stats p;

	core_snapshot_info(n->core, &p);
	v->snapshots = (double)p.count;
	v->snapshots_damaged = (double)core_damaged_snapshots(n->core);
	if (p.count == 0)
		return;
	v->snapshot_seconds = (double)p.elapsed_ms / 1e3;
	v->snapshot_written_bytes = (double)p.bytes_written;
	v->snapshot_kept_bytes = (double)p.retained_bytes_max;
	v->snapshot_step_seconds = (double)p.step_max_us / 1e6;
}

static void gather_load(struct node *n, struct metrics_view *v)
{
	const size_t pending = core_pending_count(n->core);
	const struct http_server_stats http = n->http_stats.http;

	v->requests_pending = (double)pending;
	v->evaluations_running = (double)n->jobs.n_total;
	v->http_connections = (double)http.connections;
	v->http_certificate_expiry = tls_watch_expiry(n, TLS_PORT_HTTP);
	v->dist_certificate_expiry = tls_watch_expiry(n, TLS_PORT_DIST);
	v->public_certificate_expiry = tls_watch_expiry(n, TLS_PORT_PUBLIC);
	v->http_evicted_connections = (double)http.evicted;
	v->http_refused_connections = (double)http.rejected;
	v->scrape_render_seconds = (double)n->render_us / 1e6;
	v->n_limits = node_collect_limits(n, v->limits);
	v->upstreams = n->upstream_stats;
	v->n_upstreams = n->n_upstreams;
}

static void gather_all(struct node *n, struct metrics_view *v, int64_t now_us)
{
	metrics_view_init(v, &n->metrics);
	core_status(n->core, &n->sample.cluster, &n->sample.raft);
	metrics_view_set_cluster(v, &n->sample.cluster, &n->sample.raft, now_us);
	gather_node(n, v);
	gather_links(n, v);
	gather_store(n, v);
	gather_consistency(n, v);
	gather_snapshots(n, v);
	gather_load(n, v);
	host_stats_collect_process(v, now_us, node_wall_ms(NULL));
	if (n->config->metrics_network)
		host_stats_collect_network(v);
	host_stats_collect_disk(v, &n->disk, n->loop, now_us);
}

void node_metrics_render(struct node *n, enum exposition_format format, const char *pattern,
                         struct buf *b)
{
	const int64_t start_us = node_now_us(NULL);
	struct metrics_view *v = xmalloc(sizeof *v);

	gather_all(n, v, start_us);
	metrics_render(v, format, pattern, b);
	free(v);
	n->render_us = node_now_us(NULL) - start_us;
}
