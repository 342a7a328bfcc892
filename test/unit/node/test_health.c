#include "testing.h"

#include <jansson.h>
#include <string.h>

#include "node/health/health.h"

static struct cluster_status cluster;

static struct health_inputs serving_view(void)
{
	memset(&cluster, 0, sizeof cluster);
	cluster.state = CLUSTER_SERVING;
	cluster.side = SIDE_MAJORITY;
	cluster.reachable = 3;
	cluster.needed = 2;
	cluster.remedy = "The remedy for its cause.";
	memcpy(cluster.reason, "because", 8);
	return (struct health_inputs){
	    .node = "erlmcp@a", .may_serve = true, .version_agreed = true, .cluster = &cluster};
}

static void assert_health(const struct health_inputs *v, bool ready, const char *reason)
{
	const struct health h = health_evaluate(v);

	assert_string_equal(h.reason, reason);
	assert_int_equal(h.ready, ready);
	assert_int_equal(h.fenced, cluster.state == CLUSTER_FENCED);
	assert_true(strlen(h.remedy) > 3 && strlen(h.message) > 3);
}

TEST(damaged_cluster_is_reported_with_the_remedy_of_its_cause)
{
	struct health_inputs v = serving_view();

	cluster.log_conflict = true;
	assert_health(&v, true, "member_in_conflict");
	cluster.state = CLUSTER_FENCED;
	cluster.reachable = 1;
	v.may_serve = false;
	assert_health(&v, false, "log_conflict");
	cluster.log_conflict = false;
	cluster.disks_lost = true;
	assert_health(&v, false, "majority_of_disks_lost");
	assert_string_equal(health_evaluate(&v).remedy, cluster.remedy);
}

TEST(serving_node_stays_ready_despite_warnings)
{
	struct health_inputs v = serving_view();

	assert_health(&v, true, "ok");
	v.n_alarms = 1;
	assert_health(&v, true, "alarm");
	cluster.state = CLUSTER_DEGRADED;
	assert_health(&v, true, "member_lost");
	v.http_at_limit = true;
	assert_health(&v, true, "http_connection_limit");
	cluster.n_unwritable = 1;
	assert_health(&v, true, "member_not_storing");
	v.disk_full = true;
	assert_health(&v, true, "disk_full");
	v.reads_failing = true;
	assert_health(&v, false, "reads_failing");
	/* reads would wait for entries that the node cannot store */
	cluster.log_stalled = true;
	assert_health(&v, false, "left_behind");
}

TEST(unready_node_reports_the_reason)
{
	struct health_inputs v = serving_view();

	v.catalog_loading = true;
	assert_health(&v, false, "reading_tools");
	v.http_stalled = true;
	assert_health(&v, false, "http_stalled");
	v.upstreams_unloaded = true;
	assert_health(&v, false, "upstreams_invalid");
	v.version_agreed = false;
	assert_health(&v, false, "bootstrapping");
	v.may_serve = false;
	assert_health(&v, false, "starting");
	v.catalog_loading = v.upstreams_unloaded = false;
	assert_health(&v, false, "no_leader"); /* lease expired, state not yet updated */
	cluster.state = CLUSTER_FENCED;
	assert_health(&v, false, "no_leader");
	cluster.reachable = 1;
	assert_health(&v, false, "no_majority");
	cluster.refusal = REFUSAL_WRONG_COOKIE; /* waiting would never resolve this */
	assert_health(&v, false, "wrong_cookie");
	cluster.refusal = REFUSAL_DUPLICATE_NAME;
	assert_health(&v, false, "duplicate_name");
	cluster.refusal = REFUSAL_NONE;
	cluster.state = CLUSTER_SYNCING;
	assert_health(&v, false, "syncing");
	cluster.configured = 3;
	cluster.n_writable = 1;
	cluster.n_unwritable = 1;
	assert_health(&v, false, "too_few_store");
	cluster.state = CLUSTER_FORMING;
	assert_health(&v, false, "forming");
	cluster.state = CLUSTER_STOPPED;
	assert_health(&v, false, "removed");
	v.disk_stalled = true;
	assert_health(&v, false, "disk_hangs");
	v.corrupted = true;
	assert_health(&v, false, "state_damaged");
	v.starting = true;
	assert_health(&v, false, "starting");
	v.loading = true;
	assert_health(&v, false, "loading");
	v.stopping = true;
	assert_health(&v, false, "stopping");
	v.draining = true;
	assert_health(&v, false, "draining");
}

TEST(starting_node_stays_out_of_rotation)
{
	struct health_inputs v = serving_view();

	v.upstream_obstacle = "not compared yet";
	assert_health(&v, false, "checking_upstreams");
	v.may_serve = false;
	cluster.state = CLUSTER_SYNCING;
	assert_health(&v, false, "starting");
	cluster.state = CLUSTER_FENCED;
	assert_health(&v, false, "starting");
	cluster.reachable = 1;
	assert_health(&v, false, "no_majority");
}

TEST(health_is_one_line_of_json)
{
	const struct health_inputs v = serving_view();
	const struct health h = health_evaluate(&v);
	struct buf b;
	json_t *j;

	buf_init(&b, 65536);
	health_json(&v, &h, &b);
	assert_int_equal(buf_status(&b), ST_OK);
	assert_ptr_equal(strchr(buf_text(&b), '\n'), buf_text(&b) + b.len - 1);
	j = json_loads(buf_text(&b), 0, NULL);
	assert_non_null(j);
	assert_true(json_is_true(json_object_get(j, "ready")));
	assert_true(json_is_null(json_object_get(j, "leader")));
	assert_string_equal(json_string_value(json_object_get(j, "message")), "because");
	json_decref(j);
	buf_close(&b);
}

static void assert_report_has(const struct health_inputs *v, const char *text, bool expected)
{
	const struct health h = health_evaluate(v);
	AUTO_BUF report = buf_with_limit(65536);

	health_json(v, &h, &report);
	assert_int_equal(buf_status(&report), ST_OK);
	assert_int_equal(strstr(buf_text(&report), text) != NULL, expected);
}

TEST(only_a_node_without_quorum_lists_its_peers)
{
	static const struct member_status members[] = {
	    {.name = "a", .member = true, .self = true},
	    {.name = "b",
	     .member = true,
	     .reachable = true,
	     .sees_local_node = true,
	     .since_contact_us = 7000},
	    {.name = "c",
	     .member = true,
	     .sees_local_node = true,
	     .since_contact_us = -1,
	     .dead = true},
	    {.name = "stranger", .reachable = true},
	};
	struct health_inputs v = serving_view();

	memcpy(cluster.members, members, sizeof members);
	cluster.n_members = sizeof members / sizeof members[0];
	assert_report_has(&v, "\"peers\"", false);
	v.http_stalled = true;
	assert_report_has(&v, "\"peers\"", false);
	v.http_stalled = false;
	cluster.state = CLUSTER_FENCED;
	v.may_serve = false;
	assert_report_has(
	    &v,
	    "\"peers\":[{\"name\":\"b\",\"reachable\":true,\"hears_this_node\":true,"
	    "\"last_contact_ms\":7,\"dead\":false},{\"name\":\"c\",\"reachable\":false,"
	    "\"hears_this_node\":false,\"last_contact_ms\":null,\"dead\":true}]",
	    true);
	v.draining = true;
	assert_report_has(&v, "\"peers\"", false);
	v.draining = false;
	v.loading = true;
	assert_report_has(&v, "\"peers\"", false);
}
