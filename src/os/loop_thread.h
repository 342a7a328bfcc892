/* An event loop on its own thread, which shares nothing with its parent loop except the messages
 * they exchange.
 *
 * A message is a single allocation that begins with struct letter. The receiver frees it. */
#ifndef OS_LOOP_THREAD_H
#define OS_LOOP_THREAD_H

#include <stdbool.h>

#include "base/mailbox.h"
#include "base/status.h"

struct thread;
struct uv_loop_s;

enum { THREAD_TICK_MS = 100 }; /* interval between on_tick() calls */
enum { THREAD_END_MS = 5000 }; /* below the 10 s after which Docker sends SIGKILL */

/* Callbacks of an event loop thread. Each receives arg. */
struct thread_ops {
	void *arg;
	/* Open handles on the thread's loop. Called before the thread is created; an error cancels
	 * its creation. */
	enum status (*open)(void *arg, struct uv_loop_s *loop);
	/* Process a linked list of messages on the thread. Returns the remainder to defer so that
	 * other handles on the loop can run, or NULL if all were processed. */
	struct letter *(*take)(void *arg, struct letter *oldest);
	void (*tick)(void *arg);
	void (*close)(void *arg); /* close all handles; this is the last callback */
	/* Like on_thread_messages, but runs on the parent loop for messages from the thread. */
	struct letter *(*hear)(void *arg, struct letter *oldest);
};

/* Start a thread that runs its own event loop. ops is copied; the parent loop must outlive the
 * thread. *ret is set before the thread runs. Returns ST_NOMEM if the thread cannot be created, or
 * the error from ops->open(). */
CHECKED enum status thread_start(struct uv_loop_s *loop, const struct thread_ops *ops,
                                 struct thread **ret);

/* Send a message from the parent loop to the thread. Takes ownership of msg. */
void thread_send_to(struct thread *t, struct letter *l);

/* Send a message from the thread to its parent loop. Takes ownership of msg. */
void thread_send_from(struct thread *t, struct letter *l);

/* Stop the thread and join it. It first processes the messages already sent to it; undelivered
 * messages from it are dropped. The parent loop frees t later. t may be NULL.
 *
 * Returns false, and frees nothing, if the thread is still running after LOOP_THREAD_STOP_MS. */
bool thread_end(struct thread *t);

#endif
