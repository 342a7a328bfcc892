/* Implements struct api_host, through which the functions in api/ access the node. */
#include <stdio.h>

#include "gateway/gateway.h"
#include "lib/base/json_text.h"
#include "node/changes.h"
#include "node/departures.h"
#include "node/diagnostics.h"
#include "node/node_internal.h"
#include "node/status/explain.h"
#include "node/status/status_json.h"
#include "node/status/upstreams_json.h"
#include "replication/replica/core_clock.h"
#include "upstream/upstream.h"

/* RB-010 follows init:stop() with `docker start`, which does nothing while the node still runs. */
static void on_stop(void *arg, const char *reason)
{
	node_stop_within(arg, DRAIN_SHORT_WAIT_US, reason);
}

static void on_abandon_cluster(void *arg, const char *reason)
{
	struct node *n = arg;

	n->reset = true;
	(void)snprintf(n->reset_reason, sizeof n->reset_reason, "%s", reason);
	node_stop(n, EXIT_STOPPED, n->reset_reason);
}

static void on_status(void *arg, struct buf *b)
{
	node_status_json(arg, b);
}

static void on_explain(void *arg, struct buf *b)
{
	node_explain_json(arg, b);
}

static bool on_flight_recorder(void *arg, int64_t since_ms, struct buf *b)
{
	return node_dump_flight_recorder(arg, since_ms, b);
}

static void on_upstreams(void *arg, struct buf *b)
{
	const struct node *n = arg;

	json_write_line(b, upstreams_json(n->upstream_stats, n->n_upstreams));
}

static void on_upstream_logs(void *arg, const json_t *filter, struct buf *b)
{
	const struct node *n = arg;

	if (n->upstream_set != NULL)
		upstream_set_find_output(n->upstream_set, filter, n->config->node_name, b);
}

static uint64_t on_update_upstream(void *arg, const char *name)
{
	struct node *n = arg;
	struct upstream_update_request update = {.ticket = ++n->last_update_ticket};

	if (n->upstream_set == NULL || n->frontend == NULL)
		return 0;
	(void)snprintf(update.name, sizeof update.name, "%s", name);
	frontend_send_notification(n->frontend, TO_FRONTEND_UPDATE_UPSTREAM, &update,
	                           sizeof update);
	return update.ticket;
}

static int64_t agreed_wall_ms(void *arg)
{
	const int64_t offset_us = core_agreed_wall_offset_us(((const struct node *)arg)->core);

	return offset_us == 0 ? node_wall_ms(NULL) : (node_now_us(NULL) + offset_us) / 1000;
}

void node_init_api(struct node *n)
{
	static const struct api_host_ops ops = {
	    .now_us = node_now_us,
	    .wall_ms = agreed_wall_ms,
	    .random = node_random,
	    .stop = on_stop,
	    .abandon_cluster = on_abandon_cluster,
	    .status = on_status,
	    .explain = on_explain,
	    .read_flight_log = on_flight_recorder,
	    .upstreams = on_upstreams,
	    .update_upstream = on_update_upstream,
	    .upstream_logs = on_upstream_logs,
	    .diagnostics = diagnostics_read_part,
	    .change_membership = departures_on_command,
	    .describe_handover = departures_describe_handover,
	    .record_change = node_record_api_change,
	};

	n->api = (struct api_host){
	    .core = n->core,
	    .state = n->state,
	    .tables = &n->tables,
	    .net = n->net,
	    .loop = n->loop,
	    .log = n->log,
	    .metrics = &n->metrics,
	    .config = n->config,
	    .ops = &ops,
	    .arg = n,
	    .local_entries = n->features.local_entries,
	};
}
