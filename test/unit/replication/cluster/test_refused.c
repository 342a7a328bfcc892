/* Tests for rejected handshakes between running members: which node is reported as misconfigured,
 * and why. */
#include <stdio.h>
#include <string.h>

#include "node_fixture.h"
#include "replication/cluster/explain.h"
#include "testing.h"

static const int64_t ATTEMPT_US = 200000;
static const int64_t SECOND_US = 1000000;

static char alarm_text[ALARM_TEXT_MAX + 8]; /* most recent alarm */

static void capture_alarm(const struct node_fixture *r)
{
	const struct cluster_action *a = fixture_action(r, CLUSTER_ALARM, 0);

	if (a == NULL)
		return;
	(void)snprintf(alarm_text, sizeof alarm_text, "%s%s", a->up ? "" : "over: ", a->text);
}

/* Simulate repeated connection attempts for duration_us, which each of the disconnected peers
 * rejects with the given reason. */
static void simulate_rejections(struct node_fixture *r, const char *peers, enum node_refusal reason,
                                int64_t duration_us)
{
	const int64_t until_us = r->now_us + duration_us;

	for (; r->now_us <= until_us; r->now_us += ATTEMPT_US) {
		for (const char *peer = peers; *peer != '\0'; peer++) {
			char name[NODE_NAME_MAX];
			const struct cluster_event ev = {.type = CLUSTER_REFUSED,
			                                 .now_us = r->now_us,
			                                 .raft = &r->view,
			                                 .peer = name,
			                                 .refusal = reason,
			                                 .random = 1};

			(void)snprintf(name, sizeof name, "erlmcp@%c%s", *peer, fixture_domain);
			cluster_step(r->c, &ev, &r->actions);
			capture_alarm(r);
		}
	}
}

static void setup_follower(struct node_fixture *r, size_t n, const char *disconnected)
{
	fixture_open(r, n, (unsigned)n, false);
	for (; *disconnected != '\0'; disconnected++)
		fixture_link_event(r, CLUSTER_LINK_DOWN, *disconnected, 1);
	alarm_text[0] = '\0';
}

static enum cause cause_of(const struct node_fixture *r)
{
	static struct cluster_explanation e;

	cluster_explain(r->c, &r->view, r->now_us, &e);
	return e.cause;
}

TEST(peer_with_wrong_cookie_is_identified)
{
	struct cluster_status s;
	struct node_fixture r;

	setup_follower(&r, 3, "c");
	simulate_rejections(&r, "c", REFUSAL_WRONG_COOKIE, SECOND_US / 2);
	assert_string_equal(alarm_text, ""); /* may be transient during the peer's startup */
	simulate_rejections(&r, "c", REFUSAL_WRONG_COOKIE, SECOND_US);
	assert_non_null(
	    strstr(alarm_text,
	           "wrong cookie: erlmcp@c is running but cannot connect: its cookie differs"));
	cluster_status(r.c, &r.view, r.now_us, &s);
	assert_int_equal(s.members[2].refusal, REFUSAL_WRONG_COOKIE);
	r.now_us += 4 * SECOND_US; /* no further attempt reaches the peer */
	fixture_tick(&r);
	capture_alarm(&r);
	assert_string_equal(alarm_text, "over: wrong cookie");
	fixture_close(&r);
}

TEST(node_rejected_by_all_reports_wrong_cookie_not_partition)
{
	struct cluster_status s;
	struct node_fixture r;

	setup_follower(&r, 3, "bc");
	simulate_rejections(&r, "bc", REFUSAL_WRONG_COOKIE, 2 * SECOND_US);
	assert_non_null(
	    strstr(alarm_text,
	           "wrong cookie: erlmcp@a is running but cannot connect: its cookie differs"));
	assert_int_equal(cause_of(&r), CAUSE_WRONG_COOKIE);
	cluster_status(r.c, &r.view, r.now_us, &s);
	assert_int_equal(s.refusal, REFUSAL_WRONG_COOKIE);
	assert_non_null(strstr(s.reason, "erlmcp@b rejects this node: wrong cookie"));
	fixture_link_event(&r, CLUSTER_LINK_UP, 'b', 2);
	fixture_link_event(&r, CLUSTER_LINK_UP, 'c', 2);
	capture_alarm(&r);
	assert_int_not_equal(cause_of(&r), CAUSE_WRONG_COOKIE);
	cluster_status(r.c, &r.view, r.now_us, &s);
	assert_int_equal(s.refusal, REFUSAL_NONE);
	fixture_close(&r);
}

TEST(cookie_mismatch_between_two_nodes_names_both)
{
	struct node_fixture r;

	setup_follower(&r, 2, "b");
	simulate_rejections(&r, "b", REFUSAL_WRONG_COOKIE, 2 * SECOND_US);
	assert_non_null(strstr(alarm_text, "wrong cookie: erlmcp@a and erlmcp@b are running"));
	fixture_close(&r);
}

TEST(duplicate_node_name_is_reported)
{
	struct node_fixture r;

	setup_follower(&r, 3, "bc");
	simulate_rejections(&r, "bc", REFUSAL_DUPLICATE_NAME, 2 * SECOND_US);
	assert_non_null(strstr(alarm_text, "duplicate node name: "));
	assert_non_null(strstr(alarm_text, "another running node named erlmcp@a"));
	assert_int_equal(cause_of(&r), CAUSE_DUPLICATE_NAME);
	fixture_close(&r);
}

#define POD_DOMAIN "-gateway-erlmcp-0.gateway-erlmcp-headless.developer-platform.svc.cluster.local"

TEST(names_of_kubernetes_pods_are_not_truncated)
{
	struct cluster_status s;
	struct node_fixture r;

	fixture_domain = POD_DOMAIN;
	setup_follower(&r, 5, "bcde");
	simulate_rejections(&r, "bcde", REFUSAL_WRONG_COOKIE, 2 * SECOND_US);
	fixture_domain = "";
	cluster_status(r.c, &r.view, r.now_us, &s);
	assert_non_null(strstr(s.reason, "erlmcp@e" POD_DOMAIN " rejects this node: wrong cookie"));
	fixture_close(&r);
}
