/* Tests the peer channel and its routes with three nodes on an in-memory network. Node i has Raft
 * ID i + 1 and process ID i + 101. */
#include <stdlib.h>
#include <string.h>

#include "lib/base/prng.h"
#include "replication/replica/peer_channel.h"
#include "testing.h"

enum { A, B, LEADER, NODES, PROCESS_BASE = 101, STEP_US = 20000, SETTLE_STEPS = 20 };

struct packet {
	struct queue link;
	unsigned from;
	unsigned to;
	struct buf bytes;
};

struct test_node {
	struct network *net;
	unsigned index;
	struct peer_channel *channel;
	struct peer_routes routes;
	bool full;                 /* the listener has no capacity */
	size_t queued_bytes;       /* submitted and not yet dequeued */
	unsigned received;         /* messages, from any node */
	uint32_t last_sent[NODES]; /* sequence numbers, per peer */
	uint32_t last_received[NODES];
	unsigned resets[NODES];
	unsigned resets_at_message[NODES]; /* value of resets when the last message arrived */
};

struct network {
	struct test_node nodes[NODES];
	struct queue packets;
	struct prng random;
	int64_t now_us;
	bool cut;             /* A and B cannot reach each other */
	unsigned fault_rate;  /* one in this many frames is lost, and one duplicated; 0 for none */
	unsigned drop_frames; /* number of upcoming frames to lose */
};

static void on_send(void *arg, uint64_t next_hop, const struct peer_frame *frame)
{
	struct test_node *node = arg;
	struct packet *p = calloc(1, sizeof *p);

	p->from = node->index;
	p->to = (unsigned)next_hop - 1;
	buf_init(&p->bytes, SIZE_MAX);
	peer_frame_encode(frame, &p->bytes);
	queue_push(&node->net->packets, &p->link);
}

/* A message is its sequence number, repeated. A gap must have been announced by a reset. */
static void check_message(struct test_node *node, unsigned from, const struct ipc_reply *reply)
{
	uint32_t sequence;

	memcpy(&sequence, reply->bytes, sizeof sequence);
	assert_memory_equal(reply->bytes, reply->bytes + 4, reply->len - 4);
	assert_true(sequence > node->last_received[from]);
	if (sequence > node->last_received[from] + 1)
		assert_true(node->resets[from] > node->resets_at_message[from]);
	node->last_received[from] = sequence;
	node->resets_at_message[from] = node->resets[from];
	node->received++;
}

static void on_deliver(void *arg, struct ipc_reply *reply)
{
	struct test_node *node = arg;

	if (reply->outcome == IPC_PEER_MESSAGE)
		check_message(node, (unsigned)(reply->process - PROCESS_BASE), reply);
	else if (reply->outcome == IPC_PEER_RESET)
		node->resets[reply->process - PROCESS_BASE]++;
	free(reply);
}

static bool has_capacity(void *arg)
{
	return !((struct test_node *)arg)->full;
}

static void on_dequeued(void *arg, size_t len)
{
	((struct test_node *)arg)->queued_bytes -= len;
}

static bool is_cut(const struct network *net, unsigned a, unsigned b)
{
	return net->cut && a != LEADER && b != LEADER;
}

static struct peer_view view_of(const struct network *net, unsigned self)
{
	struct peer_view view = {.self_id = self + 1, .leader_id = LEADER + 1};

	for (unsigned i = 0; i < NODES; i++) {
		if (i != self)
			view.peers[view.n++] =
			    (struct cluster_peer){.raft_id = i + 1,
			                          .process = PROCESS_BASE + i,
			                          .connected = !is_cut(net, self, i),
			                          .serving = true};
	}
	return view;
}

static void send_directory(struct peer_routes *to, const struct peer_view *leader, uint64_t term)
{
	struct buf b;

	buf_init(&b, SIZE_MAX);
	peer_directory_encode(leader, term, &b);
	assert_int_equal(peer_routes_receive(to, leader->self_id, buf_view(&b)), ST_OK);
	buf_close(&b);
}

static unsigned count_copies(struct network *net, const struct packet *p)
{
	const uint64_t fault = net->fault_rate == 0 ? 2 : prng_next(&net->random) % net->fault_rate;

	if (net->drop_frames > 0) {
		net->drop_frames--;
		return 0;
	}
	if (fault == 0 || is_cut(net, p->from, p->to))
		return 0;
	return fault == 1 ? 2 : 1;
}

static void deliver_packets(struct network *net)
{
	struct queue *front;

	while ((front = queue_front(&net->packets)) != NULL) {
		struct packet *p = CONTAINER_OF(front, struct packet, link);
		struct peer_frame frame;

		queue_remove(front);
		assert_int_equal(peer_frame_decode(buf_view(&p->bytes), &frame), ST_OK);
		for (unsigned n = count_copies(net, p); n > 0; n--)
			peer_channel_receive(net->nodes[p->to].channel, PROCESS_BASE + p->from,
			                     &frame);
		buf_close(&p->bytes);
		free(p);
	}
}

static void run(struct network *net, unsigned steps)
{
	const struct peer_view leader = view_of(net, LEADER);

	for (; steps > 0; steps--) {
		net->now_us += STEP_US;
		for (unsigned i = 0; i < NODES; i++) {
			struct test_node *node = &net->nodes[i];
			const struct peer_view view = view_of(net, i);

			send_directory(&node->routes, &leader, 1);
			peer_routes_update(&node->routes, &view, net->now_us);
			peer_channel_step(node->channel, PROCESS_BASE + i, &node->routes,
			                  net->now_us);
		}
		deliver_packets(net);
	}
}

static void send_message(struct network *net, unsigned from, unsigned to, size_t len)
{
	struct test_node *node = &net->nodes[from];
	struct ipc_request *r = calloc(1, sizeof *r + len);
	const uint32_t sequence = ++node->last_sent[to];

	*r = (struct ipc_request){.type = IPC_PEER_SEND, .ticket = PROCESS_BASE + to, .len = len};
	for (size_t i = 0; i < len; i += sizeof sequence)
		memcpy(r->bytes + i, &sequence, sizeof sequence);
	node->queued_bytes += len;
	peer_channel_send(node->channel, r);
}

static void network_open(struct network *net)
{
	memset(net, 0, sizeof *net);
	queue_init(&net->packets);
	for (unsigned i = 0; i < NODES; i++) {
		struct test_node *node = &net->nodes[i];

		node->net = net;
		node->index = i;
		assert_int_equal(
		    peer_channel_new(&(struct peer_transport){node, on_send}, &node->channel),
		    ST_OK);
		peer_channel_listen(
		    node->channel,
		    &(struct peer_listener){node, on_deliver, has_capacity, on_dequeued});
	}
	run(net, SETTLE_STEPS);
	for (unsigned i = 0; i < NODES; i++) {
		assert_true(net->nodes[i].resets[(i + 1) % NODES] > 0);
		memset(net->nodes[i].resets, 0, sizeof net->nodes[i].resets);
	}
}

static void network_close(struct network *net)
{
	deliver_packets(net);
	for (unsigned i = 0; i < NODES; i++) {
		assert_int_equal(net->nodes[i].queued_bytes, 0);
		peer_channel_free(net->nodes[i].channel);
	}
}

TEST(messages_of_all_sizes_arrive_without_a_timer)
{
	static const size_t sizes[] = {4, PEER_CHUNK_MAX, PEER_CHUNK_MAX + 4, PEER_MESSAGE_MAX, 8};
	struct network net;

	network_open(&net);
	for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++)
		send_message(&net, A, B, sizes[i]);
	deliver_packets(&net);
	assert_int_equal(net.nodes[B].received, 5);
	run(&net, SETTLE_STEPS);
	assert_int_equal(net.nodes[A].resets[B] + net.nodes[B].resets[A], 0);
	network_close(&net);
}

TEST(loss_of_the_last_message_is_reported_at_both_ends)
{
	struct network net;

	network_open(&net);
	net.drop_frames = 3; /* the message and the first probes */
	send_message(&net, A, B, 4);
	run(&net, SETTLE_STEPS);
	assert_int_equal(net.nodes[B].received, 0);
	assert_int_equal(net.nodes[A].resets[B], 1);
	assert_int_equal(net.nodes[B].resets[A], 1);
	send_message(&net, A, B, 4);
	deliver_packets(&net);
	assert_int_equal(net.nodes[B].received, 1);
	network_close(&net);
}

TEST(leader_relays_during_a_partial_partition)
{
	struct network net;

	network_open(&net);
	net.cut = true;
	run(&net, 1);
	send_message(&net, A, B, (size_t)3 * PEER_WINDOW_BYTES);
	send_message(&net, B, A, 4);
	deliver_packets(&net);
	assert_int_equal(net.nodes[A].received, 1);
	assert_int_equal(net.nodes[B].received, 1);
	assert_int_equal(net.nodes[LEADER].received, 0);
	network_close(&net);
}

TEST(leader_does_not_relay_frames_with_a_forged_origin)
{
	const struct peer_frame frame = {
	    .type = PEER_FRAME_ACK, .from = 999, .to = PROCESS_BASE + B};
	struct network net;

	network_open(&net);
	peer_channel_receive(net.nodes[LEADER].channel, PROCESS_BASE + A, &frame);
	assert_true(queue_empty(&net.packets));
	network_close(&net);
}

TEST(slow_receiver_pauses_the_sender)
{
	enum { MESSAGES = 64, MESSAGE_BYTES = 64 << 10 };
	struct network net;

	network_open(&net);
	net.nodes[B].full = true;
	for (unsigned i = 0; i < MESSAGES; i++)
		send_message(&net, A, B, MESSAGE_BYTES);
	run(&net, SETTLE_STEPS);
	assert_in_range(net.nodes[B].received, 1, PEER_WINDOW_BYTES / MESSAGE_BYTES);
	net.nodes[B].full = false;
	run(&net, 1);
	assert_int_equal(net.nodes[B].received, MESSAGES);
	assert_int_equal(net.nodes[A].resets[B], 0);
	network_close(&net);
}

TEST(signal_reports_a_reset_and_loses_nothing)
{
	struct network net;

	network_open(&net);
	send_message(&net, A, B, (size_t)2 * PEER_WINDOW_BYTES);
	peer_channel_signal_all(net.nodes[A].channel);
	deliver_packets(&net);
	assert_int_equal(net.nodes[B].received, 1);
	assert_int_equal(net.nodes[A].resets[B], 1);
	assert_int_equal(net.nodes[B].resets[A], 1);
	network_close(&net);
}

/* check_message() verifies the order, and that every gap was reported. */
TEST(faults_never_duplicate_reorder_or_hide_a_loss)
{
	struct network net;

	network_open(&net);
	net.fault_rate = 30;
	for (unsigned i = 0; i < 3000; i++) {
		const uint64_t r = prng_next(&net.random);
		const unsigned from = (unsigned)(r % NODES);

		send_message(&net, from, (from + 1 + (unsigned)(r >> 8 & 1)) % NODES,
		             4 * (1 + (size_t)(r >> 16) % 10000));
		net.cut ^= (r >> 40) % 50 == 0;
		run(&net, (unsigned)(r >> 48) % 3);
	}
	net.fault_rate = 0;
	run(&net, SETTLE_STEPS);
	send_message(&net, A, B, 4);
	deliver_packets(&net);
	assert_int_equal(net.nodes[B].last_received[A], net.nodes[A].last_sent[B]);
	assert_in_range(net.nodes[B].received, 500, 1500);
	assert_true(net.nodes[B].resets[A] > 0);
	network_close(&net);
}

TEST(relayed_process_is_alive_even_if_never_heard_from)
{
	const struct network net = {.cut = true};
	struct peer_view leader = view_of(&net, LEADER);
	struct peer_view view = view_of(&net, A);
	struct peer_routes routes = {0};

	leader.peers[B].process = 777;
	send_directory(&routes, &leader, 1);
	peer_routes_update(&routes, &view, 1);
	assert_int_equal(peer_routes_relayed_liveness(&routes, 777), RUN_ALIVE);
	assert_int_equal(peer_routes_relayed_liveness(&routes, PROCESS_BASE + B), RUN_DEAD);
	view.leader_id = 0;
	peer_routes_update(&routes, &view, 2);
	assert_int_equal(routes.n, 1);
	assert_int_equal(peer_routes_relayed_liveness(&routes, 777), RUN_SUSPECT);
	peer_routes_update(&routes, &view, 1 + PROCESS_TIMEOUT_US);
	assert_int_equal(peer_routes_relayed_liveness(&routes, 777), RUN_DEAD);
}

TEST(exited_or_replaced_process_is_not_relayed)
{
	const struct network net = {.cut = true};
	struct peer_view leader = view_of(&net, LEADER);
	struct peer_view view = view_of(&net, A);
	struct peer_routes routes = {0};

	send_directory(&routes, &leader, 1);
	peer_routes_update(&routes, &view, 1);
	view.peers[0].exited = true;
	peer_routes_update(&routes, &view, 2);
	assert_int_equal(peer_routes_relayed_liveness(&routes, PROCESS_BASE + B), RUN_DEAD);
	view.peers[0].exited = false;
	peer_routes_update(&routes, &view, 3);
	leader.peers[B].process = 777;
	send_directory(&routes, &leader, 1);
	peer_routes_update(&routes, &view, 4);
	assert_int_equal(peer_routes_relayed_liveness(&routes, PROCESS_BASE + B), RUN_DEAD);
}
