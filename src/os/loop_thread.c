#include "os/loop_thread.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <uv.h>

/* Wakes an event loop from another thread. uv_async_t is avoided because in libuv 1.44 the woken
 * thread spins until the sender returns, which the sender cannot do while both share a CPU. */
struct waker {
	uv_poll_t poll;
	int fd; /* an eventfd */
};

struct thread {
	struct thread_ops ops;
	pthread_t id;
	uv_loop_t loop;
	struct waker wake; /* wakes the thread for messages or shutdown */
	struct waker back; /* wakes the parent loop */
	uv_timer_t timer;  /* calls ops.on_tick */
	struct mailbox in; /* messages to the thread */
	struct mailbox out;
	struct letter *taken; /* deferred messages to the thread */
	struct letter *heard; /* deferred messages to the parent */
	atomic_bool ending;
};

static bool waker_init(struct waker *w, uv_loop_t *loop, struct thread *t, uv_poll_cb cb)
{
	w->fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (w->fd < 0 || uv_poll_init(loop, &w->poll, w->fd) != 0)
		return false;
	w->poll.data = t;
	(void)uv_poll_start(&w->poll, UV_READABLE, cb); /* fails only on invalid arguments */
	return true;
}

static void waker_wake(const struct waker *w)
{
	(void)eventfd_write(w->fd, 1);
}

/* Clear the pending wakeup. Call this before reading the mailbox, so that a later message triggers
 * a new one. */
static void waker_reset(const struct waker *w)
{
	eventfd_t times;

	(void)eventfd_read(w->fd, &times);
}

static void on_tick(uv_timer_t *timer)
{
	const struct thread *t = timer->data;

	t->ops.tick(t->ops.arg);
}

/* Pass the backlog, or else the mailbox's messages, to handler. Returns true if another call is
 * needed. That is always so after processing a backlog, because this call may have consumed the
 * wakeup for new messages without reading the mailbox. */
static bool pass_on(struct mailbox *m, struct letter **rest,
                    struct letter *(*to)(void *arg, struct letter *oldest), void *arg)
{
	const bool old = *rest != NULL;

	if (!old)
		*rest = mailbox_take(m);
	if (*rest != NULL)
		*rest = to(arg, *rest);
	return old || *rest != NULL;
}

static void on_wake(uv_poll_t *poll, int status, int events)
{
	struct thread *t = poll->data;
	bool ending;
	bool more;

	(void)status;
	(void)events;
	waker_reset(&t->wake);
	ending = atomic_load(&t->ending); /* no messages are sent once this is set */
	more = pass_on(&t->in, &t->taken, t->ops.take, t->ops.arg);
	if (!ending) {
		if (more)
			waker_wake(&t->wake);
		return;
	}
	while (more)
		more = pass_on(&t->in, &t->taken, t->ops.take, t->ops.arg);
	t->ops.close(t->ops.arg);
	uv_close((uv_handle_t *)&t->wake.poll, NULL);
	uv_close((uv_handle_t *)&t->timer, NULL);
}

static void on_back(uv_poll_t *poll, int status, int events)
{
	struct thread *t = poll->data;

	(void)status;
	(void)events;
	waker_reset(&t->back);
	if (pass_on(&t->out, &t->heard, t->ops.hear, t->ops.arg))
		waker_wake(&t->back);
}

static void *run(void *arg)
{
	struct thread *t = arg;

	(void)uv_run(&t->loop, UV_RUN_DEFAULT);
	return NULL;
}

static void drop(struct letter *l)
{
	while (l != NULL) {
		struct letter *next = l->next;

		free(l);
		l = next;
	}
}

static void thread_free(struct thread *t)
{
	if (t->wake.fd >= 0)
		(void)close(t->wake.fd);
	if (t->back.fd >= 0)
		(void)close(t->back.fd);
	free(t);
}

static void on_closed(uv_handle_t *back)
{
	thread_free(back->data);
}

static void close_loop(struct thread *t)
{
	const int rv = uv_loop_close(&t->loop);

	assert(rv == 0); /* the owner has closed all handles */
	(void)rv;
}

/* Close the thread's internal handles and its loop, which must not be running. */
static void close_handles(struct thread *t)
{
	uv_close((uv_handle_t *)&t->wake.poll, NULL);
	uv_close((uv_handle_t *)&t->timer, NULL);
	(void)uv_run(&t->loop, UV_RUN_DEFAULT);
	close_loop(t);
}

enum status thread_start(struct uv_loop_s *loop, const struct thread_ops *ops, struct thread **ret)
{
	struct thread *t = calloc(1, sizeof *t);
	enum status st = ST_NOMEM;

	if (t == NULL)
		return st;
	t->ops = *ops;
	t->wake.fd = t->back.fd = -1;
	mailbox_init(&t->in);
	mailbox_init(&t->out);
	if (uv_loop_init(&t->loop) != 0)
		goto err_thread;
	if (!waker_init(&t->wake, &t->loop, t, on_wake))
		goto err_loop;
	(void)uv_timer_init(&t->loop, &t->timer); /* these two calls cannot fail */
	(void)uv_timer_start(&t->timer, on_tick, THREAD_TICK_MS, THREAD_TICK_MS);
	t->timer.data = t;
	st = t->ops.open(t->ops.arg, &t->loop);
	if (st != ST_OK)
		goto err_handles;
	st = ST_NOMEM;
	if (!waker_init(&t->back, loop, t, on_back))
		goto err_open;
	*ret = t;
	if (pthread_create(&t->id, NULL, run, t) != 0)
		goto err_back;
	return ST_OK;
err_back:
	*ret = NULL;
	t->ops.close(t->ops.arg);
	close_handles(t);
	uv_close((uv_handle_t *)&t->back.poll, on_closed); /* frees t */
	return st;
err_open:
	t->ops.close(t->ops.arg);
err_handles:
	close_handles(t);
	goto err_thread;
err_loop:
	close_loop(t);
err_thread:
	thread_free(t);
	return st;
}

void thread_send_to(struct thread *t, struct letter *l)
{
	if (mailbox_put(&t->in, l))
		waker_wake(&t->wake);
}

void thread_send_from(struct thread *t, struct letter *l)
{
	if (mailbox_put(&t->out, l))
		waker_wake(&t->back);
}

/* Counts sleeps instead of setting a deadline, so that a clock step or a pause of the whole process
 * is not mistaken for a stalled thread. */
static bool join_with_timeout(pthread_t id)
{
	enum { POLL_MS = 5 };

	for (unsigned waited_ms = 0; waited_ms < THREAD_END_MS; waited_ms += POLL_MS) {
		if (pthread_tryjoin_np(id, NULL) == 0)
			return true;
		uv_sleep(POLL_MS);
	}
	return false;
}

bool thread_end(struct thread *t)
{
	if (t == NULL)
		return true;
	atomic_store(&t->ending, true);
	waker_wake(&t->wake);
	if (!join_with_timeout(t->id))
		return false;
	close_loop(t);
	drop(mailbox_take(&t->in));
	drop(mailbox_take(&t->out));
	drop(t->heard);
	t->heard = NULL;
	uv_close((uv_handle_t *)&t->back.poll, on_closed);
	return true;
}
