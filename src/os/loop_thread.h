/* A second loop, in a thread of its own, and copied letters both ways: nothing else is shared.
 *
 * A letter is one allocation that begins with struct letter; whoever takes it frees it. */
#ifndef OS_LOOP_THREAD_H
#define OS_LOOP_THREAD_H

#include <stdbool.h>

#include "base/mailbox.h"
#include "base/status.h"

struct thread;
struct uv_loop_s;

enum { THREAD_TICK_MS = 100 }; /* between calls of tick() */
enum { THREAD_END_MS = 5000 }; /* below the 10 s after which Docker sends SIGKILL */

struct thread_ops {
	void *arg;
	/* Open handles on its loop; called before the thread runs. Fails: there will be none. */
	enum status (*open)(void *arg, struct uv_loop_s *loop);
	/* In the thread: letters, linked by next. Returns those that have to wait until others on
	 * its loop had their turns; NULL: none. */
	struct letter *(*take)(void *arg, struct letter *oldest);
	void (*tick)(void *arg);
	void (*close)(void *arg); /* close all handles; after it nothing is called */
	/* The same for letters from the thread, on the loop of who made it. */
	struct letter *(*hear)(void *arg, struct letter *oldest);
};

/* Copies ops; borrows the loop. ST_NOMEM: there is no thread to be had; else what open() said. *ret
 * is there before the thread runs. */
CHECKED enum status thread_start(struct uv_loop_s *loop, const struct thread_ops *ops,
                                 struct thread **ret);

/* Both take the letter. */
void thread_send_to(struct thread *t, struct letter *l);
void thread_send_from(struct thread *t, struct letter *l);

/* End it and wait until it is gone. It takes what was sent to it before; letters from it are
 * dropped, and t is freed by the loop of who made it. NULL: none.
 *
 * Returns false, and frees nothing, if the thread is still running after THREAD_END_MS. */
bool thread_end(struct thread *t);

#endif
