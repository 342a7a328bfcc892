#include "sim/environment/network.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "replication/replica/peer_channel.h"
#include "sim/checkers/check.h"
#include "sim/environment/framing.h"
#include "sim/environment/member.h"
#include "sim/environment/process.h"
#include "sim/workloads/connection_flood.h"

enum {
	N_CLASSES = TRAFFIC_BULK + 1,
	RTO_MAX_US = 1000000, /* maximum retransmission delay after an outage */
};

/* Types of simulated packet. PACKET_UP completes the handshake. PACKET_FIN is an orderly close,
 * which only a process exit or a proxy produces. */
enum packet_type { PACKET_DATA, PACKET_UP, PACKET_FIN, PACKET_RESET };

/* A packet in flight between two simulated nodes. It arrives no earlier than due_us. */
struct packet {
	struct queue link;
	enum packet_type type;
	int64_t due_us;
	size_t len;
	uint8_t bytes[];
};

/* One direction of a simulated connection, with a FIFO packet queue per traffic class. */
struct net_stream {
	struct queue packets[N_CLASSES];
	int64_t last_due_us[N_CLASSES];
	size_t n;     /* number of queued packets */
	size_t bytes; /* queued bytes of TRAFFIC_NORMAL messages */
};

/* The state of a simulated connection as seen by one of its two nodes. */
struct conn_end {
	bool up;
	uint64_t epoch;
	int64_t last_recv_us;
	bool exited; /* the node's process has exited */
};

/* A simulated TCP connection between two nodes. In each array, element 0 belongs to the node with
 * the lower index. */
struct conn {
	uint64_t id;
	bool framed;               /* packets are pieces of a byte stream, not whole messages */
	struct framing framing[2]; /* used only if framed is true */
	struct conn_end ends[2];
	struct net_stream streams[2]; /* indexed by sender */
};

/* Connection and dialing state for a pair of simulated nodes. They share at most one established
 * connection, although one node may still consider an older one open. */
struct node_pair {
	struct conn *conn; /* latest connection, or NULL */
	bool dialing;      /* a handshake is in progress */
	bool dial_failed;  /* a partition occurred during the handshake */
	int64_t dial_us;   /* earliest time of the next connection attempt */
	int rejecting;     /* active faults that break connections immediately */
	bool proxied;      /* the nodes connect through a proxy and see its address */
};

/* Latency and active faults of the one-way network path between two simulated nodes. */
struct net_path {
	int partitions;
	int64_t delay_us;
	int64_t slow_us;
	int loss;        /* percentage of packets that need retransmission */
	int64_t lost_us; /* when it last lost a packet, or 0 */
	int corrupt;
	int duplicate;
	int64_t reorder_us; /* maximum delay of one traffic class relative to the others */
	int64_t healed_us;  /* retransmission time after healing; nothing arrives earlier */
};

/* The simulated network that connects the nodes of one run. */
struct network {
	struct prng random;
	struct node_pair pairs[SIM_NODES_MAX][SIM_NODES_MAX]; /* [lower][higher] */
	struct net_path paths[SIM_NODES_MAX][SIM_NODES_MAX];  /* [from][to] */
	uint64_t n_conns;
	unsigned backlog_scale; /* multiplier for queued bytes, to model links that fill quickly */
};

/* Return the connection state for two distinct nodes, given in either order. */
static inline struct node_pair *pair_of(struct network *net, unsigned a, unsigned b)
{
	assert(a != b);
	return a < b ? &net->pairs[a][b] : &net->pairs[b][a];
}

/* Return the index (0 or 1) of node a's end of its connection to node b. */
static inline unsigned end_index(unsigned a, unsigned b)
{
	return a < b ? 0 : 1;
}

/* Discard all packets in flight on the stream. */
static void net_stream_clear(struct net_stream *s);
/* Encode a sender, receiver and traffic class as the stream argument of EVENT_PACKET. */
static uint64_t net_stream_id(unsigned from, unsigned to, unsigned class);
/* Mark node's end of the connection as closed and notify its process. If fin is true, the process
 * also sees an orderly close of the liveness connection. */
static void conn_end_down(struct world *w, struct conn *c, unsigned node, unsigned peer, bool fin);
/* Send a FIN (if fin is true) or a reset from node a to node b. Data that a sent earlier may still
 * arrive. */
static void conn_send_close(struct world *w, struct conn *c, unsigned a, unsigned b, bool fin);
/* Decide at random whether a connection broken by a fault ends with a FIN rather than a reset. That
 * can only happen if nodes a and b connect through a proxy. */
static bool conn_breaks_with_fin(struct network *net, unsigned a, unsigned b);
/* Break the connection between nodes a and b: discard packets in flight and notify both ends
 * immediately. */
static void conn_break(struct world *w, unsigned a, unsigned b);
/* Return the one-way delay that the distance between two nodes adds. */
static int64_t distance_us(const struct world *w, unsigned a, unsigned b)
{
	const unsigned remote = w->plan.remote;

	return remote == 0 || remote == a + 1 || remote == b + 1 ? (int64_t)w->plan.rtt_ms * 500
	                                                         : 0;
}

/* Return true if no partition prevents nodes a and b from connecting. */
static bool network_can_connect(const struct world *w, unsigned a, unsigned b);

enum {
	RTO_MIN_US = 30000,  /* minimum retransmission timeout */
	DIAL_MIN_US = 50000, /* minimum delay between connection attempts */
	DIAL_MAX_US = 500000,
	DIAL_TIMEOUT_US = 1000000, /* timeout for a handshake that gets no reply */
	FLOODED_POLL_US = 1000,    /* polling interval while waiting at a flooded port */
	READ_MAX = 4096,           /* maximum bytes per socket read */
	BACKLOG_SCALE = 1000, /* backlog multiplier that lets a few small messages fill a link */
	PROXIED_PERCENT = 20, /* share of node pairs connected through a proxy */
	FIN_PERCENT = 75,     /* chance that a dying process had a liveness connection */
	PROXY_NODE = 200,     /* pseudo node index for the proxy's address */
};

struct network *network_new(struct world *w)
{
	struct network *net = calloc(1, sizeof *net);

	assert(net != NULL);
	net->random = world_derive_prng(w->plan.seed, 2);
	net->backlog_scale = prng_range(&net->random, 0, 2) > 0 ? 1 : BACKLOG_SCALE;
	if (plan_is_rolling_restart(&w->plan))
		net->backlog_scale = 1; /* a node that catches up slowly would time out requests */
	if (w->plan.rtt_ms > 0)
		net->backlog_scale = 1; /* a link would carry only one entry per round trip */
	for (unsigned i = 0; i < w->n; i++) {
		for (unsigned j = 0; j < w->n; j++)
			net->paths[i][j].delay_us = prng_range(&net->random, 100, 3000);
		for (unsigned j = i + 1; j < w->n; j++)
			net->pairs[i][j].proxied = world_chance(&net->random, PROXIED_PERCENT);
	}
	return net;
}

static void net_stream_clear(struct net_stream *s)
{
	for (unsigned class = 0; class < N_CLASSES; class ++) {
		struct queue *front;

		while ((front = queue_front(&s->packets[class])) != NULL) {
			queue_remove(front);
			free(CONTAINER_OF(front, struct packet, link));
		}
	}
	s->n = 0;
	s->bytes = 0;
}

static void conn_free(struct conn *c)
{
	if (c == NULL)
		return;
	net_stream_clear(&c->streams[0]);
	net_stream_clear(&c->streams[1]);
	for (unsigned i = 0; i < 2 && c->framed; i++)
		framing_close(&c->framing[i]);
	free(c);
}

void network_free(struct network *net)
{
	if (net == NULL)
		return;
	for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
		for (unsigned j = i + 1; j < SIM_NODES_MAX; j++)
			conn_free(net->pairs[i][j].conn);
	}
	free(net);
}

/* --- Streams ------------------------------------------------------------------------- */

static uint64_t net_stream_id(unsigned from, unsigned to, unsigned class)
{
	return (uint64_t)from << 16 | (uint64_t)to << 8 | class;
}

/* Queue a packet for delivery and take ownership of it. p->due_us is the send time on entry and is
 * replaced by the arrival time. */
static void stream_push(struct world *w, struct conn *c, unsigned from, unsigned to, unsigned class,
                        struct packet *p)
{
	struct network *net = w->net;
	struct net_stream *s = &c->streams[end_index(from, to)];
	struct net_path *path = &net->paths[from][to];
	int64_t due = p->due_us + distance_us(w, from, to) + path->delay_us + path->slow_us +
	              prng_range(&net->random, 0, path->delay_us / 2);

	if (path->loss > 0 && prng_range(&net->random, 0, 99) < path->loss) {
		path->lost_us = w->now_us;
		/* A lost segment blocks all later data, regardless of traffic class. */
		due += prng_range(&net->random, RTO_MIN_US, INT64_C(4) * RTO_MIN_US);
		for (unsigned i = 0; i < N_CLASSES; i++) {
			if (s->last_due_us[i] < due)
				s->last_due_us[i] = due;
		}
	}
	if (path->reorder_us > 0)
		due += prng_range(&net->random, 0, path->reorder_us);
	if (due < s->last_due_us[class])
		due = s->last_due_us[class];
	if (p->type != PACKET_DATA) {
		/* Connection setup and teardown are ordered with respect to all traffic classes. */
		for (unsigned i = 0; i < N_CLASSES; i++)
			due = s->last_due_us[i] > due ? s->last_due_us[i] : due;
		for (unsigned i = 0; i < N_CLASSES; i++)
			s->last_due_us[i] = due;
	}
	s->last_due_us[class] = due;
	p->due_us = due;
	queue_push(&s->packets[class], &p->link);
	s->n++;
	s->bytes += class == TRAFFIC_NORMAL ? p->len : 0;
	world_schedule(w, due, EVENT_PACKET, c->id, net_stream_id(from, to, class));
}

static struct packet *packet_new(enum packet_type type, const uint8_t *bytes, size_t len,
                                 int64_t due_us)
{
	struct packet *p = malloc(sizeof *p + len);

	assert(p != NULL);
	p->type = type;
	p->due_us = due_us;
	p->len = len;
	if (len > 0)
		memcpy(p->bytes, bytes, len);
	return p;
}

/* Queue a link event for node to. ends holds the addresses of a liveness connection, or is NULL. */
static void post_link_event(struct world *w, unsigned to, unsigned from, enum input_type type,
                            uint64_t epoch, const struct link_endpoints *ends)
{
	world_hash_event(w, 100 + type, (uint64_t)to << 8 | from, epoch);
	if (type == INPUT_UP || type == INPUT_DOWN)
		world_trace(w, &w->nodes[to], type == INPUT_UP ? "link+" : "link-", "%s epoch %llu",
		            w->nodes[from].name, (unsigned long long)epoch);
	process_queue_input(&w->nodes[to], type, from, epoch, (const uint8_t *)ends,
	                    ends == NULL ? 0 : sizeof *ends);
}

/* The liveness connection closes along with the link; the two events arrive in random order. */
static void conn_end_down(struct world *w, struct conn *c, unsigned node, unsigned peer, bool fin)
{
	struct conn_end *e = &c->ends[end_index(node, peer)];
	const bool first = fin && prng_next(&w->net->random) & 1;

	if (!e->up)
		return;
	e->up = false;
	if (w->nodes[node].state == PROCESS_DOWN)
		return;
	if (first)
		post_link_event(w, node, peer, INPUT_DEAD, e->epoch, NULL);
	post_link_event(w, node, peer, INPUT_DOWN, e->epoch, NULL);
	if (fin && !first)
		post_link_event(w, node, peer, INPUT_DEAD, e->epoch, NULL);
}

/* Return the node's simulated socket address for this connection. */
static uint64_t address_of(const struct conn *c, unsigned node)
{
	return (uint64_t)(node + 1) << 16 | (c->id & 0xFFFF);
}

static void conn_end_up(struct world *w, struct conn *c, unsigned node, unsigned peer)
{
	const bool proxied = pair_of(w->net, node, peer)->proxied;
	const struct link_endpoints ends = {address_of(c, node),
	                                    address_of(c, proxied ? PROXY_NODE : peer)};
	struct conn_end *e = &c->ends[end_index(node, peer)];

	e->up = true;
	e->epoch = ++w->nodes[node].epoch;
	e->last_recv_us = w->now_us;
	post_link_event(w, node, peer, INPUT_UP, e->epoch, NULL);
	post_link_event(w, node, peer, INPUT_LIVENESS, e->epoch, &ends);
}

static void conn_send_close(struct world *w, struct conn *c, unsigned a, unsigned b, bool fin)
{
	if (c->ends[end_index(b, a)].up)
		stream_push(w, c, a, b, TRAFFIC_URGENT,
		            packet_new(fin ? PACKET_FIN : PACKET_RESET, NULL, 0, w->now_us));
}

static bool conn_breaks_with_fin(struct network *net, unsigned a, unsigned b)
{
	return pair_of(net, a, b)->proxied && prng_next(&net->random) & 1;
}

/* Context for deliver_message(): the sender, receiver and connection epoch. */
struct delivery {
	struct world *w;
	unsigned from;
	unsigned to;
	uint64_t epoch;
};

static void deliver_message(void *arg, const uint8_t *bytes, size_t len)
{
	const struct delivery *ctx = arg;
	struct world *w = ctx->w;
	struct node *to = &w->nodes[ctx->to];

	w->stats.messages++;
	world_hash_event(w, 110, (uint64_t)ctx->from << 8 | ctx->to, XXH3_64bits(bytes, len));
	if (w->options.messages)
		world_trace(w, to, "message", "%c from %s, %zu bytes", bytes[0],
		            w->nodes[ctx->from].name, len);
	process_queue_input(to, INPUT_MESSAGE, ctx->from, ctx->epoch, bytes, len);
	if (w->net->paths[ctx->from][ctx->to].duplicate > 0 &&
	    prng_range(&w->net->random, 0, 3) == 0)
		process_queue_input(to, INPUT_MESSAGE, ctx->from, ctx->epoch, bytes, len);
}

/* Close a connection that received invalid frames, as production code does. */
static void close_on_framing_error(struct world *w, struct conn *c, unsigned from, unsigned to)
{
	conn_end_down(w, c, to, from, false);
	conn_send_close(w, c, to, from, false);
}

static void deliver_packet(struct world *w, struct conn *c, unsigned from, unsigned to,
                           struct packet *p)
{
	struct network *net = w->net;
	struct net_path *path = &net->paths[from][to];
	struct conn_end *e = &c->ends[end_index(to, from)];
	struct delivery ctx = {w, from, to, e->epoch};

	if (p->type == PACKET_UP) {
		if (e->exited)
			conn_send_close(w, c, to, from, false);
		else
			conn_end_up(w, c, to, from);
		return;
	}
	if (p->type != PACKET_DATA) {
		conn_end_down(w, c, to, from, p->type == PACKET_FIN);
		return;
	}
	if (!e->up)
		return;
	if (path->corrupt > 0 && p->len > 0 && prng_range(&net->random, 0, 9) == 0) {
		size_t at = (size_t)prng_range(&net->random, 0, (int64_t)p->len - 1);

		p->bytes[at] ^= (uint8_t)prng_range(&net->random, 1, 255);
	}
	if (!c->framed)
		deliver_message(&ctx, p->bytes, p->len);
	else if (framing_receive(&c->framing[end_index(to, from)], p->bytes, p->len,
	                         deliver_message, &ctx) != ST_OK)
		close_on_framing_error(w, c, from, to);
}

void network_on_packet(struct world *w, uint64_t conn, uint64_t stream)
{
	unsigned from = (unsigned)(stream >> 16);
	unsigned to = (unsigned)(stream >> 8 & 0xFF);
	unsigned class = (unsigned)(stream & 0xFF);
	struct net_path *path = &w->net->paths[from][to];
	struct conn *c = pair_of(w->net, from, to)->conn;
	struct net_stream *s;
	struct queue *front;

	if (c == NULL || c->id != conn)
		return;
	s = &c->streams[end_index(from, to)];
	front = queue_front(&s->packets[class]);
	if (path->partitions > 0 || front == NULL)
		return; /* delivery is rescheduled when the partition heals */
	if (w->now_us < path->healed_us) {
		world_schedule(w, path->healed_us, EVENT_PACKET, conn, stream);
		return;
	}
	if (CONTAINER_OF(front, struct packet, link)->due_us > w->now_us)
		return;
	queue_remove(front);
	s->n--;
	s->bytes -= class == TRAFFIC_NORMAL ? CONTAINER_OF(front, struct packet, link)->len : 0;
	deliver_packet(w, c, from, to, CONTAINER_OF(front, struct packet, link));
	free(CONTAINER_OF(front, struct packet, link));
}

static struct node *find_node_by_name(struct world *w, const char *name)
{
	for (unsigned i = 0; i < w->n; i++) {
		if (strcmp(w->nodes[i].name, name) == 0)
			return &w->nodes[i];
	}
	return NULL;
}

/* Queue a framed message as packets of random length. All traffic classes share one stream, because
 * the sender's kernel accepts the bytes immediately. A reset can truncate the message at any
 * byte. */
static void push_segments(struct world *w, struct conn *c, unsigned from, unsigned to,
                          const struct buf *wire, int64_t at_us)
{
	size_t at = 0;

	assert(buf_status(wire) == ST_OK);
	while (at < wire->len) {
		size_t n = (size_t)prng_range(&w->net->random, 1, READ_MAX);

		n = n < wire->len - at ? n : wire->len - at;
		stream_push(w, c, from, to, TRAFFIC_URGENT,
		            packet_new(PACKET_DATA, wire->base + at, n, at_us));
		at += n;
	}
}

/* Return true if a member message holds part of another process's gateway message. */
static bool is_relayed_data(const struct node *sender, const uint8_t *bytes, size_t len)
{
	struct peer_frame frame;

	/* The frame lies between the channel byte and the checksum. */
	return bytes[0] == 'P' &&
	       peer_frame_decode((struct bytes_view){bytes + 1, len - 5}, &frame) == ST_OK &&
	       frame.message_len > 0 && frame.from != core_process_id(sender->core);
}

void network_send(struct node *from, const char *to_name, enum traffic_class traffic,
                  const uint8_t *bytes, size_t len, int64_t at_us)
{
	static const enum link_class classes[] = {[TRAFFIC_URGENT] = LINK_URGENT,
	                                          [TRAFFIC_NORMAL] = LINK_NORMAL,
	                                          [TRAFFIC_BULK] = LINK_BULK};
	struct world *w = from->world;
	struct node *to = find_node_by_name(w, to_name);
	struct buf wire;
	struct conn *c;

	if (to == NULL || to == from)
		return;
	c = pair_of(w->net, from->index, to->index)->conn;
	if (c == NULL || !c->ends[end_index(from->index, to->index)].up ||
	    c->streams[end_index(from->index, to->index)].n >= SIM_QUEUE_MAX)
		return;
	check_on_send(from, to, bytes, len);
	w->stats.frames_relayed += is_relayed_data(from, bytes, len);
	if (!c->framed) {
		stream_push(w, c, from->index, to->index, traffic,
		            packet_new(PACKET_DATA, bytes, len, at_us));
		return;
	}
	buf_init(&wire, LINK_MESSAGE_MAX);
	framing_send(&c->framing[end_index(from->index, to->index)], classes[traffic], bytes, len,
	             &wire);
	push_segments(w, c, from->index, to->index, &wire, at_us);
	buf_close(&wire);
}

size_t network_backlog(const struct node *from, const char *to_name)
{
	struct world *w = from->world;
	const struct node *to = find_node_by_name(w, to_name);
	const struct conn *c;

	if (to == NULL || to == from)
		return 0;
	c = pair_of(w->net, from->index, to->index)->conn;
	return c == NULL
	           ? 0
	           : c->streams[end_index(from->index, to->index)].bytes * w->net->backlog_scale;
}

/* --- Connections --------------------------------------------------------------------- */

static void conn_break(struct world *w, unsigned a, unsigned b)
{
	struct node_pair *pair = pair_of(w->net, a, b);

	if (pair->conn == NULL)
		return;
	net_stream_clear(&pair->conn->streams[0]);
	net_stream_clear(&pair->conn->streams[1]);
	conn_end_down(w, pair->conn, a, b, conn_breaks_with_fin(w->net, a, b));
	conn_end_down(w, pair->conn, b, a, conn_breaks_with_fin(w->net, a, b));
	pair->dial_us = w->now_us + prng_range(&w->net->random, DIAL_MIN_US, DIAL_MAX_US);
}

void network_on_process_exit(struct world *w, unsigned node, bool notify)
{
	for (unsigned peer = 0; peer < w->n; peer++) {
		struct node_pair *pair;

		if (peer == node)
			continue;
		pair = pair_of(w->net, node, peer);
		if (pair->conn == NULL)
			continue;
		if (pair->conn->ends[end_index(node, peer)].up && notify)
			conn_send_close(w, pair->conn, node, peer,
			                world_chance(&w->net->random, FIN_PERCENT));
		pair->conn->ends[end_index(node, peer)].up = false;
		pair->conn->ends[end_index(node, peer)].exited = true;
		pair->dial_us = w->now_us + prng_range(&w->net->random, DIAL_MIN_US, DIAL_MAX_US);
	}
}

static bool keeps_link(const struct world *w, unsigned node, unsigned peer)
{
	return w->nodes[node].link_mask >> peer & 1;
}

void network_keep_link(struct node *node, const char *peer, bool keep)
{
	struct world *w = node->world;
	const struct node *to = find_node_by_name(w, peer);
	struct conn *c;

	if (to == NULL || to == node)
		return;
	if (keep) {
		node->link_mask |= 1U << to->index;
		return;
	}
	node->link_mask &= ~(1U << to->index);
	c = pair_of(w->net, node->index, to->index)->conn;
	if (c != NULL && c->ends[end_index(node->index, to->index)].up) {
		conn_end_down(w, c, node->index, to->index, false);
		conn_send_close(w, c, node->index, to->index, false);
	}
}

static bool is_running(const struct world *w, unsigned node)
{
	return w->nodes[node].state == PROCESS_UP && !w->nodes[node].paused;
}

static bool network_can_connect(const struct world *w, unsigned a, unsigned b)
{
	return w->net->paths[a][b].partitions == 0 && w->net->paths[b][a].partitions == 0 &&
	       w->net->pairs[a < b ? a : b][a < b ? b : a].rejecting == 0;
}

static void dial(struct world *w, unsigned a, unsigned b)
{
	struct network *net = w->net;
	struct node_pair *pair = pair_of(net, a, b);
	int64_t handshake_us = 2 * (net->paths[a][b].delay_us + net->paths[b][a].delay_us) +
	                       net->paths[a][b].slow_us + net->paths[b][a].slow_us +
	                       4 * distance_us(w, a, b);

	pair->dialing = true;
	pair->dial_failed = !network_can_connect(w, a, b);
	if (pair->dial_failed)
		handshake_us = pair->rejecting > 0 ? 1000 : DIAL_TIMEOUT_US;
	else
		flood_connect(&w->nodes[b], a, handshake_us);
	world_schedule(w, w->now_us + handshake_us, EVENT_HANDSHAKE_DONE, a, b);
}

/* Deliver a node's first message to a peer that does not consider it a member. The peer only
 * inspects the cluster channel byte and the checksum that follows. */
static void send_nonmember_message(struct world *w, unsigned from, unsigned to)
{
	static const uint8_t channel = 'C';
	struct buf message;

	buf_init(&message, LINK_MESSAGE_MAX);
	buf_u8(&message, channel);
	buf_u32(&message, (uint32_t)XXH3_64bits(&channel, 1));
	assert(buf_status(&message) == ST_OK);
	process_queue_input(&w->nodes[to], INPUT_UNLINKED_MESSAGE, from, 0, message.base,
	                    message.len);
	buf_close(&message);
}

/* The node with the higher index accepts and is connected first. The other is connected when the
 * final handshake packet arrives. */
void network_on_dial_done(struct world *w, unsigned a, unsigned b)
{
	struct network *net = w->net;
	struct node_pair *pair = pair_of(net, a, b);
	const enum flood_conn_status admission = flood_poll_connect(&w->nodes[b], a);
	struct conn *c;

	if (admission == FLOOD_CONN_PENDING) {
		world_schedule(w, w->now_us + FLOODED_POLL_US, EVENT_HANDSHAKE_DONE, a, b);
		return;
	}
	pair->dialing = false;
	pair->dial_us = w->now_us + prng_range(&net->random, DIAL_MIN_US, DIAL_MAX_US);
	if (admission == FLOOD_CONN_REJECTED || pair->dial_failed ||
	    !network_can_connect(w, a, b) || !is_running(w, a) || !is_running(w, b))
		return;
	if (!member_linked(w, a, b)) {
		if (keeps_link(w, a, b))
			send_nonmember_message(w, a, b);
		else if (keeps_link(w, b, a))
			send_nonmember_message(w, b, a);
		return;
	}
	if (pair->conn != NULL) {
		if (pair->conn->ends[0].up && pair->conn->ends[1].up)
			return;
		conn_break(w, a, b); /* notify the end that was still half-open */
		conn_free(pair->conn);
	}
	c = calloc(1, sizeof *c);
	assert(c != NULL);
	c->id = ++net->n_conns;
	c->framed = w->plan.framed;
	for (unsigned i = 0; i < 2 && c->framed; i++)
		framing_init(&c->framing[i], w->nodes[i == 0 ? a : b].name);
	for (unsigned i = 0; i < N_CLASSES; i++) {
		queue_init(&c->streams[0].packets[i]);
		queue_init(&c->streams[1].packets[i]);
	}
	pair->conn = c;
	conn_end_up(w, c, b, a);
	stream_push(w, c, b, a, TRAFFIC_URGENT, packet_new(PACKET_UP, NULL, 0, w->now_us));
}

static void check_idle_timeout(struct world *w, struct conn *c, unsigned node, unsigned peer)
{
	struct conn_end *e = &c->ends[end_index(node, peer)];

	if (!e->up || !is_running(w, node) || process_has_input(&w->nodes[node]) ||
	    w->now_us - e->last_recv_us < INT64_C(1000) * w->nodes[node].peer_idle_timeout_ms)
		return;
	conn_end_down(w, c, node, peer, false);
	conn_send_close(w, c, node, peer, false);
}

void network_reset_idle_timer(struct world *w, unsigned node, unsigned from, uint64_t epoch)
{
	struct conn *c = pair_of(w->net, node, from)->conn;

	if (c != NULL && c->ends[end_index(node, from)].epoch == epoch)
		c->ends[end_index(node, from)].last_recv_us = w->now_us;
}

void network_tick(struct world *w)
{
	for (unsigned a = 0; a < w->n; a++) {
		for (unsigned b = a + 1; b < w->n; b++) {
			struct node_pair *pair = &w->net->pairs[a][b];

			if (pair->conn != NULL) {
				check_idle_timeout(w, pair->conn, a, b);
				check_idle_timeout(w, pair->conn, b, a);
			}
			if ((pair->conn == NULL || !pair->conn->ends[0].up ||
			     !pair->conn->ends[1].up) &&
			    !pair->dialing && w->now_us >= pair->dial_us && is_running(w, a) &&
			    is_running(w, b) && (keeps_link(w, a, b) || keeps_link(w, b, a)))
				dial(w, a, b);
		}
	}
	world_schedule(w, w->now_us + SIM_NET_TICK_US, EVENT_NET_TICK, 0, 0);
}

/* Injection and healing of faults in the simulated network. */

/* Retransmit the packets held up by a partition, after a random delay that models TCP backoff. */
static void schedule_retransmit(struct world *w, unsigned from, unsigned to)
{
	struct network *net = w->net;
	struct conn *c = pair_of(net, from, to)->conn;

	net->paths[from][to].healed_us = w->now_us + prng_range(&net->random, 0, RTO_MAX_US);
	if (c == NULL)
		return;
	for (unsigned class = 0; class < N_CLASSES; class ++) {
		const size_t n = queue_length(&c->streams[end_index(from, to)].packets[class]);

		for (size_t i = 0; i < n; i++)
			world_schedule(w, net->paths[from][to].healed_us, EVENT_PACKET, c->id,
			               net_stream_id(from, to, class));
	}
}

void network_partition(struct world *w, unsigned from, unsigned to, int delta)
{
	struct net_path *path = &w->net->paths[from][to];

	path->partitions += delta;
	assert(path->partitions >= 0);
	if (delta > 0)
		pair_of(w->net, from, to)->dial_failed = true;
	else if (path->partitions == 0)
		schedule_retransmit(w, from, to);
}

void network_reject(struct world *w, unsigned a, unsigned b, int delta)
{
	struct node_pair *pair = pair_of(w->net, a, b);

	pair->rejecting += delta;
	assert(pair->rejecting >= 0);
	if (delta > 0) {
		pair->dial_failed = true;
		conn_break(w, a, b);
	}
}

void network_slow(struct world *w, unsigned from, unsigned to, int64_t delta_us)
{
	w->net->paths[from][to].slow_us += delta_us;
}

void network_loss(struct world *w, unsigned from, unsigned to, int percent)
{
	w->net->paths[from][to].loss += percent;
}

void network_corrupt(struct world *w, unsigned from, unsigned to, int delta)
{
	w->net->paths[from][to].corrupt += delta;
}

void network_reorder(struct world *w, unsigned from, unsigned to, int64_t delta_us)
{
	w->net->paths[from][to].reorder_us += delta_us;
}

void network_duplicate(struct world *w, unsigned from, unsigned to, int delta)
{
	w->net->paths[from][to].duplicate += delta;
}

/* Both nodes detect the reset, possibly at different times. Packets in flight are lost. */
void network_reset(struct world *w, unsigned a, unsigned b)
{
	struct node_pair *pair = pair_of(w->net, a, b);

	if (pair->conn == NULL)
		return;
	if (prng_next(&w->net->random) & 1) {
		conn_break(w, a, b);
		return;
	}
	net_stream_clear(&pair->conn->streams[end_index(a, b)]);
	conn_end_down(w, pair->conn, a, b, conn_breaks_with_fin(w->net, a, b));
	conn_send_close(w, pair->conn, a, b, conn_breaks_with_fin(w->net, a, b));
}

void network_heal(struct world *w)
{
	for (unsigned i = 0; i < w->n; i++) {
		for (unsigned j = 0; j < w->n; j++) {
			struct net_path *path = &w->net->paths[i][j];
			bool was_partitioned = path->partitions > 0;

			if (i == j)
				continue;
			path->partitions = 0;
			path->slow_us = 0;
			path->loss = 0;
			path->corrupt = 0;
			path->duplicate = 0;
			path->reorder_us = 0;
			pair_of(w->net, i, j)->rejecting = 0;
			if (was_partitioned)
				schedule_retransmit(w, i, j);
		}
	}
}

bool network_link_healthy(const struct world *w, unsigned a, unsigned b)
{
	const struct net_path *forward = &w->net->paths[a][b];
	const struct net_path *reverse = &w->net->paths[b][a];

	return network_can_connect(w, a, b) && member_linked(w, a, b) && forward->slow_us == 0 &&
	       reverse->slow_us == 0 && forward->loss == 0 && reverse->loss == 0 &&
	       forward->corrupt == 0 && reverse->corrupt == 0;
}

bool network_lost_packet_since(const struct world *w, unsigned node, int64_t since_us)
{
	for (unsigned peer = 0; peer < w->n; peer++) {
		if (w->net->paths[node][peer].lost_us > since_us ||
		    w->net->paths[peer][node].lost_us > since_us)
			return true;
	}
	return false;
}
