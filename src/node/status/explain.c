#include "node/status/explain.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>

#include "config/settings.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/http/io/server.h"
#include "lib/net/listener.h"
#include "node/health/health_inputs.h"
#include "node/node_internal.h"
#include "node/status/explain_json.h"
#include "node/watch/link_watch.h"
#include "replication/replica/core_consistency.h"

/* Temporary inputs for explain_json(), allocated on the heap because of their size. */
struct explain_scratch {
	struct cluster_explanation explanation;
	struct cluster_status status;
	struct raft_view raft;
	struct cluster_config settings;
	struct status_alarm alarms[]; /* one for each of the node's */
};

void node_save_transition(struct node *n, const struct core_event *ev)
{
	if (n->decision == NULL)
		n->decision = xcalloc(1, sizeof *n->decision);
	n->decision->valid = true;
	n->decision->from = ev->from;
	n->decision->boot_us = node_now_us(NULL);
	n->decision->wall_ms = node_wall_ms(NULL);
	core_explain(n->core, &n->decision->inputs);
	n->decision->inputs.state = ev->to;
	(void)snprintf(n->decision->inputs.reason, sizeof n->decision->inputs.reason, "%s",
	               ev->text);
}

void node_explain_json(struct node *n, struct buf *b)
{
	struct explain_scratch *s = xcalloc(1, sizeof *s + n->n_alarms * sizeof s->alarms[0]);
	json_auto_t *link_errors = link_watch_errors(n);
	struct explain_context ctx = {
	    .node = n->config->node_name,
	    .now_us = node_now_us(NULL),
	    .wall_ms = node_wall_ms(NULL),
	    .data_dir = n->config->data_dir,
	    .disk_free_bytes = -1,
	    .disk_total_bytes = -1,
	    .disk = core_disk_space(n->core),
	    .link_errors = link_errors,
	    .last_transition = n->decision,
	    .pod.checksum = getenv("POD_TEMPLATE_CHECKSUM"),
	    .pod.empty = core_identity(n->core)->cluster_id == 0,
	};
	struct health_inputs inputs;
	struct consistency_stats totals;
	struct statvfs disk;

	if (!n->data_watch.disk_stalled && statvfs(n->config->data_dir, &disk) == 0) {
		ctx.disk_free_bytes = (int64_t)(disk.f_bavail * disk.f_frsize);
		ctx.disk_total_bytes = (int64_t)(disk.f_blocks * disk.f_frsize);
	}
	config_to_cluster_config(n->config, &s->settings);
	ctx.settings = &s->settings;
	ctx.n_alarms = n->n_alarms;
	for (size_t i = 0; i < n->n_alarms; i++)
		s->alarms[i] = (struct status_alarm){alarm_label(n->alarms[i].alarm),
		                                     n->alarms[i].text, n->alarms[i].since_ms};
	ctx.alarms = s->alarms;
	ctx.http.max_fds = listener_raise_fd_limit();
	ctx.http.max_conns = (unsigned)n->http_stats.http.max_connections;
	ctx.http.configured_conns = n->config->http_max_connections + HTTP_EVICTABLE_SLOTS;
	core_consistency_stats(n->core, &totals);
	ctx.corrupted = totals.corrupt;
	core_explain(n->core, &s->explanation);
	core_status(n->core, &s->status, &s->raft);
	ctx.has_served = s->status.served;
	ctx.stored_index = s->raft.last_stored;
	ctx.commit_index = s->raft.commit;
	inputs = node_health_inputs(n, &s->status, &s->raft);
	ctx.reads_failing = inputs.reads_failing;
	ctx.timing = timing_advise(n->config, s->explanation.longest_rtt_us);
	ctx.health = health_evaluate(&inputs);
	explain_json(&ctx, &s->explanation, &s->status, &s->raft, b);
	free(s);
}

/* Without its files, the node has only the events in its memory. */
static struct record_gap find_recorder_gap(const struct node *n)
{
	int64_t first_ms = n->data_watch.disk_stalled ? 0 : recorder_first_ms(n->config->data_dir);

	if (first_ms == 0)
		first_ms = recorder_first_recent_ms(n->recorder);
	return record_gap_find(&n->keepers.history, n->config->node_name,
	                       first_ms != 0 ? first_ms : node_wall_ms(NULL));
}

bool node_dump_flight_recorder(struct node *n, int64_t since_ms, struct buf *b)
{
	const struct record_gap gap = find_recorder_gap(n);
	enum status st;

	buf_printf(b, "{\"node\":\"%s\",\"boot_us\":%" PRId64 ",\"wall_ms\":%" PRId64 ",\"gap\":",
	           n->config->node_name, node_now_us(NULL), node_wall_ms(NULL));
	json_write(b, record_gap_encode(&gap));
	buf_printf(b, "}\n");
	st = n->data_watch.disk_stalled ? ST_OK : recorder_read(n->config->data_dir, since_ms, b);
	if (st == ST_OK || st == ST_NOT_FOUND)
		st = recorder_read_unwritten(n->recorder, since_ms, b);
	return st == ST_OK && buf_status(b) == ST_OK;
}
