/* Tests that the state kept for a nonmember is cleaned up after it disconnects. */
#include <string.h>

#include "node_fixture.h"
#include "replication/cluster/limits.h"
#include "testing.h"

static void deliver_nonmember_event(struct node_fixture *r, enum cluster_event_type type,
                                    struct buf *message)
{
	const struct cluster_event ev = {
	    .type = type,
	    .now_us = r->now_us,
	    .raft = &r->view,
	    .peer = "erlmcp@x",
	    .epoch = 1,
	    .bytes = message == NULL ? NULL : message->base,
	    .len = message == NULL ? 0 : message->len,
	    .random = 1,
	};

	cluster_step(r->c, &ev, &r->actions);
}

/* Deliver a hello from an empty nonmember that does not support the cluster's state version. */
static void deliver_nonmember_hello(struct node_fixture *r)
{
	const struct wire_header head = {.type = WIRE_HELLO,
	                                 .raft_id = 99,
	                                 .boot_count = 1,
	                                 .run_id = 1,
	                                 .identity = IDENTITY_EMPTY};
	const struct wire_hello hello = {.promise_max_ms = 300,
	                                 .n = 2,
	                                 .names = {"erlmcp@a", "erlmcp@x"},
	                                 .max_state_version = 1};
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_header(&b, &head);
	wire_put_hello(&b, &hello);
	assert_int_equal(buf_status(&b), ST_OK);
	deliver_nonmember_event(r, CLUSTER_MESSAGE, &b);
	buf_close(&b);
}

TEST(alarm_clears_when_nonmember_expires)
{
	const struct cluster_action *a;
	struct node_fixture r;

	fixture_open(&r, 3, 3, false);
	r.view.state_version = 2;
	deliver_nonmember_event(&r, CLUSTER_UNKNOWN_PEER, NULL);
	assert_non_null(fixture_action(&r, CLUSTER_CONNECT, 0));
	deliver_nonmember_event(&r, CLUSTER_LINK_UP, NULL);
	deliver_nonmember_hello(&r);
	a = fixture_action(&r, CLUSTER_ALARM, 0);
	assert_non_null(a);
	assert_true(a->up);
	assert_non_null(strstr(a->text, "state version mismatch"));
	deliver_nonmember_event(&r, CLUSTER_LINK_DOWN, NULL);
	assert_null(fixture_action(&r, CLUSTER_ALARM, 0));
	r.now_us += NONMEMBER_TTL_US;
	fixture_tick(&r);
	a = fixture_action(&r, CLUSTER_ALARM, 0);
	assert_non_null(a);
	assert_false(a->up);
	assert_string_equal(a->peer, "erlmcp@x");
	assert_string_equal(a->text, "state version mismatch");
	assert_non_null(fixture_action(&r, CLUSTER_DISCONNECT, 0));
	fixture_close(&r);
}
