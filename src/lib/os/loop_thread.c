#include "lib/os/loop_thread.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/os/hang_watch.h"
#include "lib/os/path_io.h"
#include "lib/os/thread.h"

/* Wakes an event loop from another thread. uv_async_t is avoided because in libuv 1.44 the woken
 * thread spins until the sender returns, which the sender cannot do while both share a CPU. */
struct waker {
	uv_poll_t poll;
	int fd; /* an eventfd */
};

/* Messages that are delivered in order. */
struct lane {
	struct mailbox mailbox;
	struct mailbox_message *backlog; /* taken from the mailbox, but not yet processed */
};

/* The messages in one direction. */
struct channel {
	struct lane ordinary;
	struct lane urgent;
	_Atomic(uint32_t) delay_ms; /* see loop_thread_queue_delay_ms() */
};

struct loop_thread {
	struct loop_thread_ops ops;
	pthread_t id;
	uv_loop_t loop;
	struct waker waker;        /* wakes the thread for messages or shutdown */
	struct waker parent_waker; /* wakes the parent loop */
	uv_timer_t timer;          /* calls ops.on_tick, and at the end ops.drain */
	unsigned drain_polls;
	struct channel inbox; /* messages to the thread */
	struct channel outbox;
	atomic_bool stopping;
	bool holds_wakeups; /* of the parent; used only by the thread, as is the next */
	bool owes_wakeup;   /* the outbox may have a message for which the parent was not woken */
};

static bool waker_init(struct waker *w, uv_loop_t *loop, struct loop_thread *t, uv_poll_cb cb)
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
	eventfd_t count;

	(void)eventfd_read(w->fd, &count);
}

static void send_owed_wakeup(struct loop_thread *t)
{
	if (!t->owes_wakeup || t->holds_wakeups)
		return;
	t->owes_wakeup = false;
	waker_wake(&t->parent_waker);
}

static void on_tick(uv_timer_t *timer)
{
	struct loop_thread *t = timer->data;

	hang_watch_progress();
	t->ops.on_tick(t->ops.arg);
	send_owed_wakeup(t);
}

static uint32_t wrapping_now_ms(void)
{
	return (uint32_t)(uv_hrtime() / 1000000);
}

/* Returns true if the receiver must be woken. */
static bool push_message(struct lane *lane, struct mailbox_message *msg)
{
	msg->sent_ms = wrapping_now_ms();
	return mailbox_push(&lane->mailbox, msg);
}

static void send_message(struct lane *lane, const struct waker *receiver,
                         struct mailbox_message *msg)
{
	if (push_message(lane, msg))
		waker_wake(receiver);
}

/* Pass each lane's backlog, or else its mailbox's messages, to handler. Returns true if another
 * call is needed. That is always so after processing a backlog, because this call may have consumed
 * the wakeup for new messages without reading the mailbox. */
static bool deliver_messages(struct channel *channel,
                             struct mailbox_message *(*handler)(void *arg,
                                                                struct mailbox_message *oldest),
                             void *arg)
{
	struct lane *ordinary = &channel->ordinary;
	struct lane *urgent = &channel->urgent;
	const bool had_backlog = ordinary->backlog != NULL || urgent->backlog != NULL;
	uint32_t delay_ms = 0;

	/* In this order, an urgent message overtakes nothing unless the receiver is behind. */
	if (urgent->backlog == NULL)
		urgent->backlog = mailbox_drain(&urgent->mailbox);
	if (ordinary->backlog == NULL)
		ordinary->backlog = mailbox_drain(&ordinary->mailbox);
	if (ordinary->backlog != NULL)
		ordinary->backlog = handler(arg, ordinary->backlog);
	if (urgent->backlog != NULL)
		urgent->backlog = handler(arg, urgent->backlog);
	if (ordinary->backlog != NULL)
		delay_ms = wrapping_now_ms() - ordinary->backlog->sent_ms;
	atomic_store_explicit(&channel->delay_ms, delay_ms, memory_order_relaxed);
	return had_backlog || ordinary->backlog != NULL || urgent->backlog != NULL;
}

static void drain_and_close(uv_timer_t *timer)
{
	struct loop_thread *t = timer->data;

	if (t->ops.drain != NULL && !t->ops.drain(t->ops.arg) &&
	    t->drain_polls++ < LOOP_THREAD_DRAIN_POLLS) {
		(void)uv_timer_start(timer, drain_and_close, LOOP_THREAD_DRAIN_POLL_MS, 0);
		return;
	}
	t->ops.close(t->ops.arg);
	uv_close((uv_handle_t *)timer, NULL);
}

static void on_thread_wake(uv_poll_t *poll, int status, int events)
{
	struct loop_thread *t = poll->data;
	bool stopping;
	bool more;

	(void)status;
	(void)events;
	waker_reset(&t->waker);
	stopping = atomic_load(&t->stopping); /* no messages are sent once this is set */
	more = deliver_messages(&t->inbox, t->ops.on_thread_messages, t->ops.arg);
	if (!stopping) {
		if (more)
			waker_wake(&t->waker);
		return;
	}
	while (more)
		more = deliver_messages(&t->inbox, t->ops.on_thread_messages, t->ops.arg);
	uv_close((uv_handle_t *)&t->waker.poll, NULL);
	drain_and_close(&t->timer);
}

static void on_parent_wake(uv_poll_t *poll, int status, int events)
{
	struct loop_thread *t = poll->data;

	(void)status;
	(void)events;
	waker_reset(&t->parent_waker);
	if (deliver_messages(&t->outbox, t->ops.on_parent_messages, t->ops.arg))
		waker_wake(&t->parent_waker);
}

static void *thread_main(void *arg)
{
	struct loop_thread *t = arg;

	path_io_set_wait_budget(PATH_IO_LOOP_BUDGET_MS);
	(void)uv_run(&t->loop, UV_RUN_DEFAULT);
	hang_watch_leave();
	return NULL;
}

static void free_messages(struct mailbox_message *msg)
{
	while (msg != NULL) {
		struct mailbox_message *next = msg->next;

		free(msg);
		msg = next;
	}
}

static void drop_messages(struct lane *lane)
{
	free_messages(mailbox_drain(&lane->mailbox));
	free_messages(lane->backlog);
	lane->backlog = NULL;
}

static void thread_free(struct loop_thread *t)
{
	if (t->waker.fd >= 0)
		(void)close(t->waker.fd);
	if (t->parent_waker.fd >= 0)
		(void)close(t->parent_waker.fd);
	free(t);
}

static void on_closed(uv_handle_t *handle)
{
	thread_free(handle->data);
}

static void close_loop(struct loop_thread *t)
{
	const int rv = uv_loop_close(&t->loop);

	assert(rv == 0); /* the owner has closed all handles */
	(void)rv;
}

/* Close the thread's internal handles and its loop, which must not be running. */
static void close_handles(struct loop_thread *t)
{
	uv_close((uv_handle_t *)&t->waker.poll, NULL);
	uv_close((uv_handle_t *)&t->timer, NULL);
	(void)uv_run(&t->loop, UV_RUN_DEFAULT);
	close_loop(t);
}

enum status loop_thread_start(struct uv_loop_s *loop, const struct loop_thread_ops *ops,
                              struct loop_thread **ret)
{
	struct loop_thread *t = xcalloc(1, sizeof *t);
	enum status st = ST_NOMEM;

	t->ops = *ops;
	t->waker.fd = t->parent_waker.fd = -1;
	mailbox_init(&t->inbox.ordinary.mailbox);
	mailbox_init(&t->inbox.urgent.mailbox);
	mailbox_init(&t->outbox.ordinary.mailbox);
	mailbox_init(&t->outbox.urgent.mailbox);
	if (uv_loop_init(&t->loop) != 0)
		goto err_thread;
	if (!waker_init(&t->waker, &t->loop, t, on_thread_wake))
		goto err_loop;
	(void)uv_timer_init(&t->loop, &t->timer); /* these two calls cannot fail */
	(void)uv_timer_start(&t->timer, on_tick, LOOP_THREAD_TICK_MS, LOOP_THREAD_TICK_MS);
	t->timer.data = t;
	st = t->ops.open(t->ops.arg, &t->loop);
	if (st != ST_OK)
		goto err_handles;
	st = ST_NOMEM;
	if (!waker_init(&t->parent_waker, loop, t, on_parent_wake))
		goto err_open;
	*ret = t;
	if (thread_start(&t->id, thread_main, t) != 0)
		goto err_back;
	(void)pthread_setname_np(t->id, "erlmcp-loop");
	return ST_OK;
err_back:
	*ret = NULL;
	t->ops.close(t->ops.arg);
	close_handles(t);
	uv_close((uv_handle_t *)&t->parent_waker.poll, on_closed); /* frees t */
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

void loop_thread_send(struct loop_thread *t, struct mailbox_message *msg)
{
	send_message(&t->inbox.ordinary, &t->waker, msg);
}

void loop_thread_leave_for_parent(struct loop_thread *t, struct mailbox_message *msg)
{
	if (push_message(&t->outbox.ordinary, msg))
		t->owes_wakeup = true;
}

void loop_thread_send_to_parent(struct loop_thread *t, struct mailbox_message *msg)
{
	loop_thread_leave_for_parent(t, msg);
	send_owed_wakeup(t);
}

void loop_thread_hold_wakeups(struct loop_thread *t, bool holds)
{
	t->holds_wakeups = holds;
	send_owed_wakeup(t);
}

void loop_thread_send_urgent(struct loop_thread *t, struct mailbox_message *msg)
{
	send_message(&t->inbox.urgent, &t->waker, msg);
}

void loop_thread_send_urgent_to_parent(struct loop_thread *t, struct mailbox_message *msg)
{
	send_message(&t->outbox.urgent, &t->parent_waker, msg);
}

uint32_t loop_thread_queue_delay_ms(const struct loop_thread *t)
{
	const uint32_t in_ms = atomic_load_explicit(&t->inbox.delay_ms, memory_order_relaxed);
	const uint32_t out_ms = atomic_load_explicit(&t->outbox.delay_ms, memory_order_relaxed);

	return in_ms > out_ms ? in_ms : out_ms;
}

bool loop_thread_stop(struct loop_thread *t)
{
	if (t == NULL)
		return true;
	atomic_store(&t->stopping, true);
	waker_wake(&t->waker);
	if (!thread_join_within(t->id, LOOP_THREAD_STOP_MS))
		return false;
	close_loop(t);
	drop_messages(&t->inbox.ordinary);
	drop_messages(&t->inbox.urgent);
	drop_messages(&t->outbox.ordinary);
	drop_messages(&t->outbox.urgent);
	uv_close((uv_handle_t *)&t->parent_waker.poll, on_closed);
	return true;
}
