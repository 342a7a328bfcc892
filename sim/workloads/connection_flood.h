/* Strangers who flood the distribution's port of a node: thousands of connections from a few
 * addresses, made anew as soon as they are refused or displaced, that never say a word.
 *
 * Who gets a place, and how many come in a turn of the loop, is decided by production's rules
 * (net/conn_limiter.h). Each one costs the loop its time. Members who dial stand in the same queue.
 */
#ifndef SIM_WORKLOADS_CONNECTION_FLOOD_H
#define SIM_WORKLOADS_CONNECTION_FLOOD_H

#include "sim/world.h"

enum {
	CROWD_ADDRESSES_MAX = 7, /* more than these can fill a port: decision 0013 */
	CROWD_TURN_US = 1000,    /* a bounded number of them takes no longer: net/conn_limiter.h */
};

/* What became of a member's call. */
enum door { DOOR_OPEN, DOOR_WAIT, DOOR_SHUT };

/* They stay until then, or until crowd_go(); when others are there already, these stay longer. */
void crowd_come(struct node *node, unsigned addresses, int64_t until_us);
void crowd_go(struct node *node);
/* The process ended, and with it all connections. */
void crowd_drop(struct node *node);

/* A turn of the node's loop takes some of them. How long that lasts. */
int64_t crowd_turn(struct node *node);

/* A member connects; once it has its place, the handshake lasts so long. */
void crowd_call(struct node *node, unsigned from, int64_t handshake_us);
/* How it went. Anything but DOOR_WAIT ends the call. */
enum door crowd_answer(struct node *node, unsigned from);

#endif
