/* Delayed delivery of text between a node's HTTP thread and the upstream servers around it. */
#ifndef SIM_ENVIRONMENT_DELIVERY_H
#define SIM_ENVIRONMENT_DELIVERY_H

#include "lib/base/cursor.h"
#include "sim/world.h"

/* Receives a delivery. text is NUL-terminated and valid during the call. */
typedef void delivery_cb(void *arg, const char *text);

/* One direction of a pipe or connection. Its deliveries arrive in order. */
struct delivery_route {
	struct world *world;
	struct node *node;   /* the node whose HTTP thread receives them, or NULL for a server */
	uint64_t generation; /* which of that node's successive processes */
	int64_t last_us;     /* arrival time of the latest delivery */
};

struct delivery;

/* Return a route to the HTTP thread of the node's current process. Deliveries wait while it is
 * paused, and are dropped once it has exited. */
struct delivery_route delivery_route_to(struct node *node);
/* Call cb with arg and a copy of text at virtual time at_us, or after the route's earlier
 * deliveries. arg must stay valid until the end of the run. */
void delivery_send(struct delivery_route *route, int64_t at_us, delivery_cb *cb, void *arg,
                   struct bytes_view text);
/* Handle EVENT_DELIVERY. Takes ownership of delivery. */
void delivery_arrive(struct delivery *delivery);
/* Run and free the deliveries in an HTTP thread's queue. */
void delivery_run_all(struct queue *deliveries);
/* Free the deliveries in an HTTP thread's queue without running them. */
void delivery_drop_all(struct queue *deliveries);

/* The text of a delivery that has none. */
#define DELIVERY_EMPTY ((struct bytes_view){NULL, 0})

#endif
