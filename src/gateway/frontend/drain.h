/* The HTTP thread's part of draining (doc/operations/draining.md).
 *
 * While a node drains, it serves every request that arrives, but closes the connection after each
 * response and reports its remaining work to the replica's event loop. A stopping node keeps its
 * listener open until no work remains, because HAProxy aborts the running requests of a server that
 * refuses a health check. It then closes the listener and all connections in one step, so that it
 * never accepts a request that it will not finish. */
#ifndef GATEWAY_FRONTEND_DRAIN_H
#define GATEWAY_FRONTEND_DRAIN_H

#include <stdint.h>

struct frontend;
struct frontend_request;

/* A load balancer that checks /readyz stops sending requests within this time. */
enum { DRAIN_NOTICE_US = 2000000 };

/* The wait for work that may never end, which is tasks and unanswered input requests, and for any
 * work after init:stop(). Calls that a draining node admits to an instance get at least as long. */
enum { DRAIN_SHORT_WAIT_US = 30000000 };

/* How far a node has progressed in draining. */
enum drain_phase {
	DRAIN_OFF,      /* normal operation */
	DRAIN_ACTIVE,   /* finishing its work; may return to DRAIN_OFF */
	DRAIN_STOPPING, /* the same, and will enter DRAIN_CLOSED as soon as no work remains */
	DRAIN_CLOSED,   /* starts no more work; the process can exit without failing a call */
};

/* The work that remains on a draining node. It is the payload of TO_NODE_DRAIN_STATUS, which is
 * sent whenever it changes. */
struct drain_status {
	enum drain_phase phase;
	int64_t deadline_us; /* from frontend_drain(); identifies the drain that is reported on */
	uint64_t requests;   /* MCP requests on client connections, excluding listening streams */
	uint64_t calls;      /* calls that this node executes or relays */
	uint64_t instances;  /* upstream instances that have yet to move to another node */
	/* Of the calls, those that may never end and have had DRAIN_SHORT_WAIT_US, and of the
	 * requests, those that wait for them. They do not delay DRAIN_CLOSED. */
	uint64_t overdue_calls;
	uint64_t overdue_requests;
	bool has_deferred_moves; /* idle instances wait for their turn */
	bool is_pacing;          /* the stop waits for further batches of streams or instances */
};

/* The payload of TO_FRONTEND_DRAIN. */
struct drain_request {
	enum drain_phase phase; /* DRAIN_OFF, DRAIN_ACTIVE or DRAIN_STOPPING */
	int64_t deadline_us;    /* the monotonic time at which the node will stop waiting */
	bool may_pace;          /* a stop may take time to move streams and instances in batches */
};

/* Request a phase. Repeating a request makes the HTTP thread check its work before the next tick.
 * Has no effect after DRAIN_CLOSED. Call it on the replica's loop. f may be NULL. */
void frontend_drain(struct frontend *f, struct drain_request request);

/* Handle TO_FRONTEND_DRAIN: enter the requested phase and check the remaining work. */
void drain_on_request(struct frontend_request *request);

/* Return the current phase and deadline, and the work that remained at the last check. The result
 * points into f. HTTP thread only. */
const struct drain_status *frontend_drain_status(const struct frontend *f);

/* Return the microseconds since the current drain began, or 0 in DRAIN_OFF. HTTP thread only. */
int64_t frontend_drain_elapsed_us(const struct frontend *f);

/* Return whether the node is in any phase but DRAIN_OFF. HTTP thread only. */
bool frontend_is_draining(const struct frontend *f);

#endif
