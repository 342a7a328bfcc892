#include "node/status/live_json.h"

#include <stdlib.h>

#include "lib/base/alloc.h"
#include "lib/base/json.h"
#include "lib/base/json_text.h"
#include "node/feature/revisions/feature.h"
#include "node/health/health.h"
#include "node/node_internal.h"
#include "node/status/service_view.h"
#include "node/status/status_json.h"
#include "replication/cluster/explain.h"
#include "replication/store/store.h"

/* Encode the bucket counts of a histogram. The dashboard computes the difference between two
 * samples. */
static json_t *encode_histogram(const uint64_t counts[HISTOGRAM_BUCKETS + 1])
{
	json_t *list = json_array();

	for (size_t i = 0; i <= HISTOGRAM_BUCKETS; i++)
		(void)json_array_append_new(list, json_integer((json_int_t)counts[i]));
	return list;
}

static json_t *encode_bucket_bounds(enum histogram_scale scale)
{
	const int64_t *us = histogram_bounds_us(scale);
	json_t *list = json_array();

	for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++)
		(void)json_array_append_new(list, json_integer(us[i]));
	return list;
}

/* Return the combined latency histogram of all Erlang API operations. */
static struct histogram merge_operation_histograms(const struct metrics *m)
{
	struct histogram total = {.scale = SCALE_REQUEST};

	for (unsigned o = 0; o < METRIC_OPERATIONS; o++) {
		for (size_t i = 0; i <= HISTOGRAM_BUCKETS; i++)
			total.counts[i] += m->operations[o].counts[i];
	}
	return total;
}

static json_t *encode_load(const struct node *n)
{
	const struct histogram total = merge_operation_histograms(&n->metrics);

	return json_pack(
	    "{s:o, s:o, s:o, s:o, s:o, s:I}", "bounds_us", encode_bucket_bounds(SCALE_REQUEST),
	    "mcp_bounds_us", encode_bucket_bounds(SCALE_CALL), "mcp",
	    encode_histogram(n->http_stats.latency_buckets), "operations",
	    encode_histogram(total.counts), "disk", encode_histogram(n->metrics.disk_write.counts),
	    "connections", (json_int_t)n->http_stats.http.connections);
}

static json_t *encode_service(struct node *n, const struct cluster_status *cluster)
{
	return json_pack("{s:o, s:o, s:I, s:o, s:o?}", "account_url",
	                 json_text(config_get_text(n->config, "account_url")), "public_url",
	                 json_text(config_get_text(n->config, "oauth_resource")), "sessions",
	                 (json_int_t)store_client_session_count(state_store(n->state)), "nodes",
	                 service_view_poll(n, cluster, true), "revision",
	                 revisions_describe_in_force());
}

/* Return the runbook section that applies to the node's current state. */
static const char *current_runbook_section(const struct node *n)
{
	struct cluster_explanation *e = xmalloc(sizeof *e);
	const char *section = "";

	core_explain(n->core, e);
	section = cause_text(e->cause)->section;
	free(e);
	return section;
}

/* Strip a trailing newline from b, then append next on the same line. */
static void continue_line(struct buf *b, const char *next)
{
	if (b->len > 0 && b->base[b->len - 1] == '\n')
		b->len--;
	buf_printf(b, "%s", next);
}

uint64_t node_dashboard_json(struct node *n, const struct health_inputs *health, uint64_t from,
                             struct buf *ret)
{
	const struct health h = health_evaluate(health);
	const uint64_t next = recorder_read_recent(n->recorder, from, ret);

	buf_printf(ret, "{\"health\":");
	health_json(health, &h, ret);
	continue_line(ret, ",\"status\":");
	node_status_json(n, ret);
	continue_line(ret, ",\"load\":");
	json_write(ret, encode_load(n));
	buf_printf(ret, ",\"service\":");
	json_write(ret, encode_service(n, health->cluster));
	buf_printf(ret, ",\"runbook\":\"%s\"}\n", current_runbook_section(n));
	return next;
}
