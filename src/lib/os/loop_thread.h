/* An event loop on its own thread, which shares nothing with its parent loop except the messages
 * they exchange.
 *
 * A message is a single allocation that begins with struct mailbox_message. The receiver frees it.
 */
#ifndef LIB_OS_LOOP_THREAD_H
#define LIB_OS_LOOP_THREAD_H

#include "lib/base/mailbox.h"
#include "lib/base/status.h"

struct loop_thread;
struct uv_loop_s;

enum { LOOP_THREAD_TICK_MS = 100 };  /* interval between on_tick() calls */
enum { LOOP_THREAD_STOP_MS = 5000 }; /* below the 10 s after which Docker sends SIGKILL */
/* The calls of drain() allow for a few round trips. */
enum { LOOP_THREAD_DRAIN_POLL_MS = 2, LOOP_THREAD_DRAIN_POLLS = 25 };

/* Callbacks of an event loop thread. Each receives arg. Those for messages may be NULL if none are
 * sent. */
struct loop_thread_ops {
	void *arg;
	/* Open handles on the thread's loop. Called before the thread is created; an error cancels
	 * its creation. */
	enum status (*open)(void *arg, struct uv_loop_s *loop);
	/* Process a linked list of messages on the thread. Returns the remainder to defer so that
	 * other handles on the loop can run, or NULL if all were processed. */
	struct mailbox_message *(*on_thread_messages)(void *arg, struct mailbox_message *oldest);
	void (*on_tick)(void *arg);
	/* Optional. Once the thread is stopped, this is called instead of on_tick() until it
	 * returns true, or LOOP_THREAD_DRAIN_POLLS more times. */
	bool (*drain)(void *arg);
	void (*close)(void *arg); /* close all handles; this is the last callback */
	/* Process a linked list of the thread's messages on the parent loop. Returns the remainder
	 * to defer, or NULL if all were processed. */
	struct mailbox_message *(*on_parent_messages)(void *arg, struct mailbox_message *oldest);
};

/* Start a thread that runs its own event loop. ops is copied; the parent loop must outlive the
 * thread. *ret is set before the thread runs. Returns ST_NOMEM if the thread cannot be created, or
 * the error from ops->open(). */
CHECKED enum status loop_thread_start(struct uv_loop_s *loop, const struct loop_thread_ops *ops,
                                      struct loop_thread **ret);

/* Send a message from the parent loop to the thread. Takes ownership of msg. */
void loop_thread_send(struct loop_thread *t, struct mailbox_message *msg);

/* Send a message from the thread to its parent loop. Takes ownership of msg. */
void loop_thread_send_to_parent(struct loop_thread *t, struct mailbox_message *msg);

/* Like loop_thread_send_to_parent(), and in order with those messages, but without waking the
 * parent. It receives msg with the next of them, or after the thread's next tick. */
void loop_thread_leave_for_parent(struct loop_thread *t, struct mailbox_message *msg);

/* While `holds` is set, messages to the parent do not wake it, so that it usually receives them
 * together. Call it on the thread, and end the hold before returning to its loop. */
void loop_thread_hold_wakeups(struct loop_thread *t, bool holds);

/* Like loop_thread_send() and loop_thread_send_to_parent(), but msg overtakes the messages that the
 * receiver defers. */
void loop_thread_send_urgent(struct loop_thread *t, struct mailbox_message *msg);
void loop_thread_send_urgent_to_parent(struct loop_thread *t, struct mailbox_message *msg);

/* Return how long the oldest deferred message, in either direction, had waited when it was last
 * deferred, or 0 if there is none. Any thread. */
uint32_t loop_thread_queue_delay_ms(const struct loop_thread *t);

/* Stop the thread and join it. It first processes the messages already sent to it; undelivered
 * messages from it are dropped. The parent loop frees t later. t may be NULL.
 *
 * Returns false, and frees nothing, if the thread is still running after LOOP_THREAD_STOP_MS. */
bool loop_thread_stop(struct loop_thread *t);

#endif
