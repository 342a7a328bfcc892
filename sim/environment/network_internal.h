/* Data structures of the simulated network. Private to network*.c. */
#ifndef SIM_ENVIRONMENT_NETWORK_INTERNAL_H
#define SIM_ENVIRONMENT_NETWORK_INTERNAL_H

#include <assert.h>

#include "sim/environment/framing.h"
#include "sim/environment/network.h"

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
	int loss; /* percentage of packets that need retransmission */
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
void net_stream_clear(struct net_stream *s);
/* Encode a sender, receiver and traffic class as the stream argument of EVENT_PACKET. */
uint64_t net_stream_id(unsigned from, unsigned to, unsigned class);
/* Mark node's end of the connection as closed and notify its process. If fin is true, the process
 * also sees an orderly close of the liveness connection. */
void conn_end_down(struct world *w, struct conn *c, unsigned node, unsigned peer, bool fin);
/* Send a FIN (if fin is true) or a reset from node a to node b. Data that a sent earlier may still
 * arrive. */
void conn_send_close(struct world *w, struct conn *c, unsigned a, unsigned b, bool fin);
/* Decide at random whether a connection broken by a fault ends with a FIN rather than a reset. That
 * can only happen if nodes a and b connect through a proxy. */
bool conn_breaks_with_fin(struct network *net, unsigned a, unsigned b);
/* Break the connection between nodes a and b: discard packets in flight and notify both ends
 * immediately. */
void conn_break(struct world *w, unsigned a, unsigned b);
/* Return true if no partition prevents nodes a and b from connecting. */
bool network_can_connect(const struct world *w, unsigned a, unsigned b);

#endif
