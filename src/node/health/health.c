#include "node/health/health.h"

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "replication/cluster/remedies.h"
#include "replication/store/store.h"

static bool is_draining(const struct health_inputs *v)
{
	return v->draining;
}

static bool is_stopping(const struct health_inputs *v)
{
	return v->stopping;
}

static bool is_loading(const struct health_inputs *v)
{
	return v->loading;
}

static bool is_starting(const struct health_inputs *v)
{
	return v->starting;
}

static bool is_corrupted(const struct health_inputs *v)
{
	return v->corrupted;
}

static bool is_data_dir_missing(const struct health_inputs *v)
{
	return v->data_dir_missing;
}

static bool is_disk_stalled(const struct health_inputs *v)
{
	return v->disk_stalled;
}

static bool is_removed(const struct health_inputs *v)
{
	return v->cluster->state == CLUSTER_STOPPED;
}

static bool has_log_conflict(const struct health_inputs *v)
{
	return v->cluster->log_conflict;
}

static bool is_stopped_by_conflict(const struct health_inputs *v)
{
	return !v->may_serve && has_log_conflict(v);
}

static bool has_lost_most_disks(const struct health_inputs *v)
{
	return v->cluster->disks_lost;
}

static bool has_wrong_cookie(const struct health_inputs *v)
{
	return !v->may_serve && v->cluster->refusal == REFUSAL_WRONG_COOKIE;
}

static bool has_duplicate_name(const struct health_inputs *v)
{
	return !v->may_serve && v->cluster->refusal == REFUSAL_DUPLICATE_NAME;
}

static bool is_forming(const struct health_inputs *v)
{
	return v->cluster->state == CLUSTER_FORMING;
}

static bool lacks_storage_quorum(const struct health_inputs *v)
{
	return v->cluster->state == CLUSTER_SYNCING && v->cluster->n_unwritable > 0 &&
	       v->cluster->n_writable <= v->cluster->configured / 2;
}

static bool cannot_catch_up(const struct health_inputs *v)
{
	return v->cluster->log_stalled;
}

static bool is_syncing(const struct health_inputs *v)
{
	return v->cluster->state == CLUSTER_SYNCING;
}

static bool is_minority(const struct health_inputs *v)
{
	return v->cluster->state == CLUSTER_FENCED && v->cluster->reachable < v->cluster->needed;
}

static bool is_unconfirmed(const struct health_inputs *v)
{
	return !v->may_serve;
}

/* Load balancers keep a node in rotation while it reports "syncing" or "no_leader". A node that
 * will not be ready after that must report neither, or it gets requests and is then marked down. */
static bool is_joining(const struct health_inputs *v)
{
	return (is_syncing(v) || (is_unconfirmed(v) && !is_minority(v))) &&
	       (v->upstream_obstacle != NULL || v->upstreams_unloaded || v->catalog_loading);
}

static bool is_negotiating_version(const struct health_inputs *v)
{
	return !v->version_agreed;
}

static bool has_failing_reads(const struct health_inputs *v)
{
	return v->reads_failing;
}

static bool lacks_upstreams(const struct health_inputs *v)
{
	return v->upstreams_unloaded;
}

static bool awaits_files(const struct health_inputs *v)
{
	return v->awaits_files;
}

static bool is_loading_catalog(const struct health_inputs *v)
{
	return v->catalog_loading;
}

static bool is_held_back(const struct health_inputs *v)
{
	return v->upstream_obstacle != NULL && v->held_back;
}

static bool is_missing_upstream(const struct health_inputs *v)
{
	return v->upstream_obstacle != NULL && v->upstream_missing;
}

static bool is_checking_upstreams(const struct health_inputs *v)
{
	return v->upstream_obstacle != NULL;
}

static bool is_http_stalled(const struct health_inputs *v)
{
	return v->http_stalled;
}

static bool is_disk_full(const struct health_inputs *v)
{
	return v->disk_full;
}

static bool is_syncing_with_full_disks(const struct health_inputs *v)
{
	return is_syncing(v) && is_disk_full(v);
}

static bool is_http_at_limit(const struct health_inputs *v)
{
	return v->http_at_limit;
}

static bool has_non_persisting_member(const struct health_inputs *v)
{
	return v->cluster->n_unwritable > 0;
}

static bool has_partial_partition(const struct health_inputs *v)
{
	return v->cluster->partial_partition;
}

static bool is_degraded(const struct health_inputs *v)
{
	return v->cluster->state == CLUSTER_DEGRADED;
}

static bool has_rejected_member(const struct health_inputs *v)
{
	for (size_t i = 0; i < v->cluster->n_members; i++) {
		if (v->cluster->members[i].refusal != REFUSAL_NONE)
			return is_degraded(v);
	}
	return false;
}

static bool has_alarm(const struct health_inputs *v)
{
	return v->n_alarms > 0;
}

static bool is_ok(const struct health_inputs *v)
{
	return v->may_serve;
}

/* A rule's message that stands for health_inputs.upstream_obstacle. */
static const char upstream_obstacle[] = "";

static const char free_space[] =
    "Free space in the data directories; service resumes automatically.";

/* Health rules in priority order. The first match determines the result. Every output that explains
 * the state of a node takes its remedy from here. */
static const struct {
	bool (*matches)(const struct health_inputs *v);
	bool ready;
	const char *reason;
	const char *message; /* if NULL, the reason text of the cluster status is used */
	const char *remedy;  /* if NULL, the remedy of the cluster status is used */
} health_rules[] = {
    {is_draining, false, "draining",
     "this node is finishing its calls; send new requests to another node",
     "None needed; unless the node is stopping, `erlmcp-admin drain --cancel` returns it to "
     "service."},
    {is_stopping, false, "stopping", "this node is shutting down without draining",
     "None needed; use another node."},
    {is_loading, false, "loading", NULL,
     "Wait; loading takes longer with a large state or a slow disk."},
    {is_starting, false, "starting", "this node is starting", "Wait."},
    {is_corrupted, false, "state_damaged", NULL, REMEDY_STATE_DAMAGED},
    {is_data_dir_missing, false, "data_directory_gone",
     "this node's data directory was deleted or moved: its data will be lost when it stops",
     REMEDY_DATA_DIR_MISSING("NODE")},
    {is_disk_stalled, false, "disk_hangs",
     "writes to this node's data directory are not completing: it cannot lead or vote",
     REMEDY_DISK_HUNG},
    {is_removed, false, "removed", NULL, NULL},
    {is_stopped_by_conflict, false, "log_conflict", NULL, NULL},
    {has_lost_most_disks, false, "majority_of_disks_lost", NULL, NULL},
    {has_wrong_cookie, false, "wrong_cookie", NULL, NULL},
    {has_duplicate_name, false, "duplicate_name", NULL, NULL},
    {is_forming, false, "forming", NULL, NULL},
    {lacks_storage_quorum, false, "too_few_store", NULL, NULL},
    {is_syncing_with_full_disks, false, "syncing", NULL, free_space},
    {is_joining, false, "starting", NULL, NULL},
    {is_syncing, false, "syncing", NULL, NULL},
    {is_minority, false, "no_majority", NULL, NULL},
    {is_unconfirmed, false, "no_leader", NULL, NULL},
    {is_negotiating_version, false, "bootstrapping",
     "the members have not agreed on a state version that this release supports",
     "In a new cluster, wait two seconds. Otherwise, " STATE_VERSION_TOO_OLD_FIX "."},
    {cannot_catch_up, false, "left_behind",
     "this node cannot write to its disk and is missing log entries, so it cannot serve reads",
     "Free space in the data directory or check for a stalled disk; use other nodes meanwhile."},
    {has_failing_reads, false, "reads_failing",
     "this node has a leader, but its confirmed reads have all timed out for several seconds",
     "Run `erlmcp-admin doctor` to check the links and the timing settings; recovery is "
     "automatic."},
    {lacks_upstreams, false, "upstreams_invalid",
     "this node votes, but serves no MCP requests because its upstream file is invalid",
     "Fix the errors that `erlmcp validate` reports; the node loads the file without a restart."},
    {awaits_files, false, "awaiting_files",
     "this node votes, but serves no MCP requests until it has the other members' servers and "
     "rules",
     "If this persists, the Files line of `erlmcp-admin status` says why. Copy both files from an "
     "older member, or run `erlmcp-admin apply` there."},
    {is_http_stalled, false, "http_stalled",
     "this node is not answering MCP requests or health checks",
     "Restart the node if its supervisor does not."},
    {is_held_back, false, "held_back", upstream_obstacle,
     "Restart no other member. Correct this node's files or settings, or roll back; if the "
     "difference is intended, add @node to ERLMCP_UPSTREAMS_OPTIONAL."},
    {is_loading_catalog, false, "reading_tools", "loading the catalogs of upstream MCP servers",
     "Wait; `erlmcp-admin upstreams` shows which upstream is starting."},
    {is_missing_upstream, false, "upstream_missing", upstream_obstacle,
     "Restart no other member. `erlmcp-admin logs UPSTREAM` shows the cause; to serve without the "
     "upstream, add it to ERLMCP_UPSTREAMS_OPTIONAL."},
    {is_checking_upstreams, false, "checking_upstreams", upstream_obstacle,
     "Wait; `erlmcp-admin upstreams` shows which upstream is starting."},
    {has_log_conflict, true, "member_in_conflict", NULL, NULL},
    {is_disk_full, true, "disk_full",
     "serving, but writes are rejected: a majority of the members are out of reserved disk space",
     free_space},
    {has_non_persisting_member, true, "member_not_storing", NULL, NULL},
    {is_http_at_limit, true, "http_connection_limit",
     "serving, but closing client connections: connection limit reached",
     "`erlmcp-admin cluster status` shows the busiest client and what sets the connection limit "
     "(RB-001)."},
    {has_rejected_member, true, "member_lost", NULL,
     "The member is running but is being rejected; `erlmcp-admin cluster status` shows the fix "
     "(RB-001)."},
    {has_partial_partition, true, "link_cut", NULL, NULL},
    {is_degraded, true, "member_lost", NULL, NULL},
    {has_alarm, true, "alarm", "serving, but an alarm is active",
     "See the alarm in `erlmcp-admin cluster status`."},
    {is_ok, true, "ok", NULL, NULL},
};

struct health health_evaluate(const struct health_inputs *v)
{
	struct health h = {.reason = "no_leader", .message = "", .remedy = ""};

	for (size_t i = 0; i < ARRAY_LEN(health_rules); i++) {
		if (!health_rules[i].matches(v))
			continue;
		h.ready = health_rules[i].ready;
		h.reason = health_rules[i].reason;
		h.message =
		    health_rules[i].message != NULL ? health_rules[i].message : v->cluster->reason;
		if (h.message == upstream_obstacle)
			h.message = v->upstream_obstacle;
		h.remedy =
		    health_rules[i].remedy != NULL ? health_rules[i].remedy : v->cluster->remedy;
		break;
	}
	h.fenced = !h.ready && v->cluster->state == CLUSTER_FENCED;
	return h;
}

/* Return this node's connectivity to the other members. */
static json_t *encode_peers(const struct cluster_status *cluster)
{
	json_t *peers = json_array();

	for (size_t i = 0; i < cluster->n_members; i++) {
		const struct member_status *member = &cluster->members[i];
		const int64_t age_us = member->since_contact_us;
		json_t *peer;

		if (member->self || !member->member)
			continue;
		peer = json_pack("{s:o, s:b, s:b, s:o, s:b}", "name", json_text(member->name),
		                 "reachable", member->reachable, "hears_this_node",
		                 member->reachable && member->sees_local_node, "last_contact_ms",
		                 age_us < 0 ? json_null() : json_integer(age_us / 1000), "dead",
		                 member->dead);
		(void)json_array_append_new(peers, peer);
	}
	return peers;
}

/* The report is public, so it lists the members only while the status page needs them to explain
 * why there is no quorum. */
static bool shows_peers(const struct health_inputs *v, const struct health *h)
{
	return !h->ready && !v->may_serve && !v->loading && !is_draining(v) && !is_stopping(v);
}

void health_json(const struct health_inputs *v, const struct health *h, struct buf *b)
{
	static const char *const sides[] = {"unknown", "minority", "majority"};
	const struct cluster_status *c = v->cluster;
	json_t *j = json_pack("{s:b, s:b, s:s, s:o, s:s, s:s, s:s, s:s, s:i, s:i, s:s?, s:i, s:I}",
	                      "live", true, "ready", h->ready, "reason", h->reason, "message",
	                      json_text(h->message), "remedy", h->remedy, "node", v->node, "state",
	                      cluster_state_name(c->state), "side", sides[c->side], "reachable",
	                      (int)c->reachable, "needed", (int)c->needed, "leader", v->leader,
	                      "alarms", (int)v->n_alarms, "uptime_ms", (json_int_t)v->uptime_ms);

	if (shows_peers(v, h))
		(void)json_object_set_new(j, "peers", encode_peers(c));
	json_write_line(b, j);
}
