/* Simulated connection flood on a node's Erlang distribution port. Attackers open thousands of
 * connections from a few addresses, send nothing, and reconnect as soon as they are rejected or
 * evicted.
 *
 * The production limiter (lib/net/conn_limiter.h) decides which connections are admitted and how
 * many are accepted per event loop iteration. Each accept costs event loop time, and connections
 * from cluster members wait in the same backlog. */
#ifndef SIM_WORKLOADS_CONNECTION_FLOOD_H
#define SIM_WORKLOADS_CONNECTION_FLOOD_H

#include "sim/world.h"

enum {
	/* more source addresses could fill all slots */
	FLOOD_ADDRESSES_MAX = 7,
	FLOOD_ITERATION_US =
	    1000, /* bound on accept time per loop iteration (lib/net/conn_limiter.h) */
};

/* Status of a cluster member's attempt to connect to a node during a connection flood. */
enum flood_conn_status { FLOOD_CONN_ACCEPTED, FLOOD_CONN_PENDING, FLOOD_CONN_REJECTED };

/* Flood the node with connections from n_addresses source addresses until simulation time until_us
 * or flood_stop(). If a flood is already active, only extend it. */
void flood_start(struct node *node, unsigned n_addresses, int64_t until_us);

/* End the connection flood on the node, if any, and free its state. */
void flood_stop(struct node *node);
/* Close all connections to a flooded node because its process exited. The attackers reconnect. */
void flood_drop_connections(struct node *node);

/* Accept one event loop iteration's batch of connections from a flooded node's backlog. Returns the
 * virtual time consumed in microseconds, or 0 if there is no flood. */
int64_t flood_accept_batch(struct node *node);

/* Add a connection from the member with index `from` to a flooded node's backlog. Once it is
 * admitted, its handshake takes handshake_us. Does nothing if there is no flood. */
void flood_connect(struct node *node, unsigned from, int64_t handshake_us);
/* Return the status of the connection attempt started by flood_connect(). Any status other than
 * FLOOD_CONN_PENDING ends the attempt. Without a flood, the connection is always accepted. */
enum flood_conn_status flood_poll_connect(struct node *node, unsigned from);

#endif
