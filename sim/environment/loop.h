/* Event loop of a simulated process's HTTP thread. Implements lib/os/loop_thread.h,
 * lib/os/timer_queue.h and lib/http/io/server.h for frontend/, using the simulator's clock and
 * event queue.
 *
 * The loop runs when it has input or a timer is due, and never while its process is paused. */
#ifndef SIM_ENVIRONMENT_LOOP_H
#define SIM_ENVIRONMENT_LOOP_H

#include "sim/world.h"

/* The simulator's replacement for libuv's event loop. One instance stands in for both the main loop
 * and the HTTP thread's loop of a process. */
struct uv_loop_s {
	struct node *node;
	struct loop_thread *thread; /* simulated thread that runs the loop */
	struct http_server *http;   /* HTTP server on this loop */
	struct queue timer_queues;  /* list of struct timer_queue */
	struct queue deliveries;    /* input from upstreams; see delivery.h */
	int64_t due_us; /* simulation time of the next iteration, or INT64_MAX if none */
};

/* Initialize the simulated HTTP event loop of node, with no iteration scheduled. */
void loop_init(struct uv_loop_s *loop, struct node *node);
/* Handle EVENT_HTTP_LOOP: run one iteration of the node's HTTP loop, unless it has been rescheduled
 * or the process is paused. */
void loop_run(struct node *node);
/* Schedule an iteration of the loop, which has new input. */
void loop_wake(struct uv_loop_s *loop);
/* Reschedule the node's HTTP loop when its process resumes after a pause. */
void loop_resume(struct node *node);
/* Queue a connection event for the node's HTTP server and wake its loop. The event is a disconnect
 * if closed is true, and a new request otherwise. */
void loop_post_conn_event(struct node *node, uint64_t connection, bool closed);
/* Deliver the messages that the HTTP thread has sent to the replica. Call during an iteration of
 * the replica's loop. */
void loop_deliver_to_replica(struct node *node);

#endif
