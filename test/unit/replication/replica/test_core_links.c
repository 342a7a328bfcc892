/* Tests for the checksum that ends each peer message: a message corrupted in transit must be
 * dropped before any module processes it. So must the messages of an unsupported release. */
#include <stdio.h>
#include <string.h>

#include "replication/replica/core_internal.h"
#include "testing.h"

enum { MESSAGES_MAX = 8, MESSAGE_MAX = 4096, MS = 1000 };

struct message {
	uint8_t bytes[MESSAGE_MAX];
	size_t len;
};

/* One node of a three-node cluster that has not bootstrapped yet, with the messages it has sent. */
struct test_node {
	struct core *core;
	int64_t now_us;
	uint64_t n_random; /* number of random values generated */
	struct message sent[MESSAGES_MAX];
	size_t n_sent;
	unsigned member_up_events; /* events that reported a member as reachable */
	unsigned dropped;          /* messages reported as corrupted */
	unsigned other_events;     /* events of any other type */
};

static int64_t now_us(void *arg)
{
	return ((struct test_node *)arg)->now_us;
}

static int64_t wall_ms(void *arg)
{
	(void)arg;
	return 0;
}

static uint64_t next_random(void *arg)
{
	return ++((struct test_node *)arg)->n_random;
}

static void on_send(void *arg, const char *peer, enum traffic_class traffic, const uint8_t *bytes,
                    size_t len)
{
	struct test_node *s = arg;
	struct message *m = &s->sent[s->n_sent];

	(void)traffic;
	if (strcmp(peer, "erlmcp@c") == 0)
		return;
	assert_true(s->n_sent < MESSAGES_MAX && len <= MESSAGE_MAX);
	memcpy(m->bytes, bytes, len);
	m->len = len;
	s->n_sent++;
}

static enum status on_persist(void *arg, const struct identity *id)
{
	(void)arg;
	(void)id;
	return ST_OK;
}

static void on_reset(void *arg, const char *reason)
{
	(void)arg;
	fail_msg("%s", reason);
}

static void on_event(void *arg, const struct core_event *ev)
{
	struct test_node *s = arg;

	if (ev->type == CORE_EV_MEMBER && ev->up)
		s->member_up_events++;
	else if (ev->type == CORE_EV_TRACE && strstr(ev->text, "checksum mismatch") != NULL)
		s->dropped++;
	else
		s->other_events++;
}

static void test_node_open(struct test_node *s, const char *self, uint64_t raft_id)
{
	const struct core_ops ops = {.arg = s,
	                             .now_us = now_us,
	                             .wall_ms = wall_ms,
	                             .random = next_random,
	                             .send = on_send,
	                             .persist = on_persist,
	                             .reset = on_reset,
	                             .on_event = on_event};
	const struct identity id = {.raft_id = raft_id, .boot = 1};
	struct core_config config = {
	    .cluster = {.n_expected = 3,
	                .expected = {"erlmcp@a", "erlmcp@b", "erlmcp@c"},
	                .quorum_size = 3,
	                .heartbeat_interval_us = 25 * MS,
	                .detection_us = 250 * MS,
	                .lease_guard_us = 10 * MS,
	                .promise_max_us = 1000 * MS},
	    .election_ms = 250,
	    .election_max_ms = 1000,
	    .heartbeat_ms = 25,
	};
	static const struct consensus_disks no_disks;
	struct parse_error fault;

	memset(s, 0, sizeof *s);
	s->now_us = 1000 * MS;
	(void)snprintf(config.cluster.self, NODE_NAME_MAX, "%s", self);
	assert_int_equal(core_new(&config, &ops, &id, &no_disks, &fault, &s->core), ST_OK);
}

static void on_closed(void *arg)
{
	*(bool *)arg = true;
}

static void test_node_close(struct test_node *s)
{
	bool done = false;

	core_close(s->core, on_closed, &done);
	assert_true(done);
	core_free(s->core);
}

/* Create nodes a and b and bring up the link between them. The initial messages from a are captured
 * in a->sent but not yet delivered to b. */
static void connect_nodes(struct test_node *a, struct test_node *b)
{
	test_node_open(a, "erlmcp@a", 1);
	test_node_open(b, "erlmcp@b", 2);
	core_link_up(b->core, "erlmcp@a", 1);
	core_link_up(a->core, "erlmcp@b", 1);
	core_run(a->core);
	assert_true(a->n_sent > 0);
	assert_int_equal(b->member_up_events, 0);
}

TEST(message_with_flipped_bit_is_dropped_and_reported)
{
	struct test_node a;
	struct test_node b;
	unsigned flips = 0;

	connect_nodes(&a, &b);
	for (size_t i = 0; i < a.n_sent; i++) {
		struct message *m = &a.sent[i];

		for (size_t bit = 0; bit < m->len * 8; bit++, flips++) {
			m->bytes[bit / 8] ^= (uint8_t)(1U << bit % 8);
			core_receive(b.core, "erlmcp@a", 1, m->bytes, m->len);
			m->bytes[bit / 8] ^= (uint8_t)(1U << bit % 8);
		}
	}
	assert_int_equal(b.dropped, flips);
	assert_int_equal(b.member_up_events, 0);
	assert_int_equal(b.other_events, 0);
	test_node_close(&a);
	test_node_close(&b);
}

TEST(truncated_or_extended_message_is_dropped)
{
	struct test_node a;
	struct test_node b;

	connect_nodes(&a, &b);
	for (size_t i = 0; i < a.n_sent; i++) {
		struct message m = a.sent[i];

		for (size_t len = 0; len < m.len; len++)
			core_receive(b.core, "erlmcp@a", 1, m.bytes, len);
		m.bytes[m.len] = 0;
		core_receive(b.core, "erlmcp@a", 1, m.bytes, m.len + 1);
	}
	assert_int_equal(b.member_up_events, 0);
	assert_int_equal(b.other_events, 0);
	test_node_close(&a);
	test_node_close(&b);
}

TEST(intact_message_marks_peer_reachable)
{
	struct test_node a;
	struct test_node b;

	connect_nodes(&a, &b);
	for (size_t i = 0; i < a.n_sent; i++)
		core_receive(b.core, "erlmcp@a", 1, a.sent[i].bytes, a.sent[i].len);
	b.now_us += MS;
	core_run(b.core);
	assert_int_equal(b.member_up_events, 1);
	assert_int_equal(b.dropped, 0);
	test_node_close(&a);
	test_node_close(&b);
}
