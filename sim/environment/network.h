/* Simulated network between nodes, with one connection per pair as in production.
 *
 * A connection has one ordered stream per traffic class in each direction. Faults can delay it,
 * stall it as a lost TCP segment would, break it, or partition it silently. Data sent during a
 * silent partition arrives after healing, unless the connection was closed meanwhile. Each side
 * detects a disconnect independently, through a packet from the peer or an idle timeout. */
#ifndef SIM_ENVIRONMENT_NETWORK_H
#define SIM_ENVIRONMENT_NETWORK_H

#include "sim/world.h"

/* Create the network of a simulation run, with latencies derived from its seed. Free it with
 * network_free(). */
struct network *network_new(struct world *w);

/* Free the network, its connections and all packets in flight. net may be NULL. */
void network_free(struct network *net);

/* Handle EVENT_PACKET: deliver the next packet of a stream on connection conn, if it is due and no
 * partition blocks it. stream is a value from net_stream_id(). */
void network_on_packet(struct world *w, uint64_t conn, uint64_t stream);

/* Handle EVENT_HANDSHAKE_DONE: complete or fail the connection attempt from node a to node b. */
void network_on_dial_done(struct world *w, unsigned a, unsigned b);

/* Handle EVENT_NET_TICK: close idle connections, dial missing ones and schedule the next tick. */
void network_tick(struct world *w);

/* Send a copy of a message to the node named to_name, at simulation time at_us. The message is
 * dropped if there is no connection or its queue is full. */
void network_send(struct node *from, const char *to_name, enum traffic_class traffic,
                  const uint8_t *bytes, size_t len, int64_t at_us);
/* Return the simulated send backlog toward the node named to_name: the bytes of TRAFFIC_NORMAL
 * messages in flight, scaled up in runs that model links with little capacity. */
size_t network_backlog(const struct node *from, const char *to_name);

/* Set whether node maintains a link to peer. If keep is false, any existing connection is
 * closed. */
void network_keep_link(struct node *node, const char *peer, bool keep);

/* Close the peer connections of a node whose process has exited. If notify is true, its kernel
 * sends a FIN or a reset to each peer. */
void network_on_process_exit(struct world *w, unsigned node, bool notify);

/* Reset a connection's idle timer after node has processed a message from node from. Ignored if
 * epoch does not identify the current connection. */
void network_reset_idle_timer(struct world *w, unsigned node, unsigned from, uint64_t epoch);

/* Start (delta 1) or end (delta -1) a silent one-way partition between two nodes. Like the other
 * network faults, partitions are counted, so each start needs a matching end. */
void network_partition(struct world *w, unsigned from, unsigned to, int delta);

/* Start (delta 1) or end (delta -1) a partition that breaks the connection between nodes a and b
 * and rejects new ones immediately. */
void network_reject(struct world *w, unsigned a, unsigned b, int delta);

/* Add delta_us to the one-way latency between two nodes. A negative value undoes the fault. */
void network_slow(struct world *w, unsigned from, unsigned to, int64_t delta_us);

/* Add percent to the one-way packet loss rate between two nodes; a negative value undoes the fault.
 * Lost packets are retransmitted after a delay. */
void network_loss(struct world *w, unsigned from, unsigned to, int percent);

/* Start (delta 1) or stop (delta -1) corrupting a byte in 10% of the packets from one node to
 * another. */
void network_corrupt(struct world *w, unsigned from, unsigned to, int delta);

/* Add delta_us to the maximum jitter from one node to another. Jitter reorders packets between
 * traffic classes, but never within a class. */
void network_reorder(struct world *w, unsigned from, unsigned to, int64_t delta_us);

/* Start (delta 1) or stop (delta -1) duplicating 25% of the messages from one node to another. */
void network_duplicate(struct world *w, unsigned from, unsigned to, int delta);

/* Reset the connection between nodes a and b, if there is one. */
void network_reset(struct world *w, unsigned a, unsigned b);

/* Clear all faults in the network between nodes. */
void network_heal(struct world *w);

/* Return true if nodes a and b maintain a link with no partition, added latency, loss or corruption
 * in either direction. */
bool network_link_healthy(const struct world *w, unsigned a, unsigned b);

/* Return true if a lossy link of this node has lost a packet, in either direction, after since_us.
 * since_us must not be negative. */
bool network_lost_packet_since(const struct world *w, unsigned node, int64_t since_us);

#endif
