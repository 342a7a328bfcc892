/* The loop of a simulated process's second thread, which serves HTTP clients: what
 * os/loop_thread.h, os/timer_queue.h and http/io/server.h promise to frontend/, on the world's
 * clock and events.
 *
 * It runs when something came for it or is due, and never while its process is paused. */
#ifndef SIM_ENVIRONMENT_LOOP_H
#define SIM_ENVIRONMENT_LOOP_H

#include "sim/world.h"

/* The process's other loop, which libuv runs in production, passes for this one, too. */
struct uv_loop_s {
	struct node *node;
	struct thread *thread;    /* that it runs in */
	struct http_server *http; /* on it */
	struct queue laters;      /* of struct later */
	int64_t due_us;           /* it runs then, by the world's clock; INT64_MAX: not planned */
};

void loop_init(struct uv_loop_s *loop, struct node *node);
/* EVENT_LOOP: a turn of it, unless it was planned for another time since. */
void loop_run(struct node *node);
/* Its process goes on after a pause. */
void loop_resume(struct node *node);
/* A client's request came, or its connection ended. */
void loop_knock(struct node *node, uint64_t connection, bool gone);
/* In a turn of the replica's loop: what the other thread sent. */
void loop_hear(struct node *node);

#endif
