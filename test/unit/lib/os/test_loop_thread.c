/* Tests for an event loop on its own thread: messages are delivered in both directions without
 * loss, and it drains before it closes. */
#include "lib/os/loop_thread.h"

#include <assert.h>
#include <stdlib.h>
#include <uv.h>

#include "lib/base/queue.h"
#include "testing.h"

enum { MESSAGES = 20000 };

struct numbered_message {
	struct mailbox_message message;
	unsigned n;
};

struct fixture {
	struct loop_thread *thread;
	unsigned sent;      /* replies sent by the worker thread */
	unsigned received;  /* replies received on the test's loop */
	unsigned processed; /* messages processed by the worker thread */
	bool closed;
	unsigned polls;         /* calls of drain() */
	unsigned drained_after; /* that many of them */
};

static void post_numbered(void (*send_fn)(struct loop_thread *t, struct mailbox_message *l),
                          struct loop_thread *t, unsigned n)
{
	struct numbered_message *l = malloc(sizeof *l);

	assert(l != NULL);
	l->n = n;
	send_fn(t, &l->message);
}

static enum status on_open(void *arg, struct uv_loop_s *loop)
{
	(void)arg;
	(void)loop;
	return ST_OK;
}

/* Process only the oldest message on the worker thread, and send ten replies. Returns the remaining
 * messages. */
static struct mailbox_message *on_message(void *arg, struct mailbox_message *oldest)
{
	struct mailbox_message *rest = oldest->next;
	struct fixture *p = arg;

	assert(CONTAINER_OF(oldest, struct numbered_message, message)->n == p->processed);
	p->processed++;
	free(oldest);
	if (p->processed % 2 == 0)
		loop_thread_hold_wakeups(p->thread, true);
	for (unsigned i = 0; i < 10; i++)
		post_numbered(loop_thread_send_to_parent, p->thread, p->sent++);
	if (p->processed % 2 == 0)
		loop_thread_hold_wakeups(p->thread, false);
	return rest;
}

static void on_tick(void *arg)
{
	(void)arg;
}

static void on_close(void *arg)
{
	struct fixture *p = arg;

	p->closed = true;
}

/* Process only the oldest reply, as a busy loop would. Returns the remaining replies. */
static struct mailbox_message *on_reply(void *arg, struct mailbox_message *oldest)
{
	struct mailbox_message *rest = oldest->next;
	struct fixture *p = arg;

	assert_int_equal(CONTAINER_OF(oldest, struct numbered_message, message)->n, p->received);
	p->received++;
	free(oldest);
	return rest;
}

TEST(no_message_is_lost_when_processed_one_at_a_time)
{
	struct fixture p = {.sent = 0};
	const struct loop_thread_ops ops = {.arg = &p,
	                                    .open = on_open,
	                                    .on_thread_messages = on_message,
	                                    .on_tick = on_tick,
	                                    .close = on_close,
	                                    .on_parent_messages = on_reply};
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(loop_thread_start(&loop, &ops, &p.thread), ST_OK);
	for (unsigned i = 0; i < MESSAGES / 10; i++) {
		post_numbered(loop_thread_send, p.thread, i);
		(void)uv_run(&loop, UV_RUN_NOWAIT);
	}
	while (p.received < MESSAGES)
		(void)uv_run(&loop, UV_RUN_ONCE);
	/* Messages sent before shutdown are still processed. */
	for (unsigned i = 0; i < 100; i++)
		post_numbered(loop_thread_send, p.thread, MESSAGES / 10 + i);
	assert_true(loop_thread_stop(p.thread));
	assert_true(p.closed);
	assert_int_equal(p.processed, MESSAGES / 10 + 100);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

/* Leave ten replies. For an odd message, also send one. */
static struct mailbox_message *leave_replies(void *arg, struct mailbox_message *oldest)
{
	struct mailbox_message *rest = oldest->next;
	struct fixture *p = arg;
	const bool sends = CONTAINER_OF(oldest, struct numbered_message, message)->n % 2 == 1;

	free(oldest);
	for (unsigned i = 0; i < 10; i++)
		post_numbered(loop_thread_leave_for_parent, p->thread, p->sent++);
	if (sends)
		post_numbered(loop_thread_send_to_parent, p->thread, p->sent++);
	return rest;
}

TEST(left_messages_arrive_in_order_with_or_without_a_later_one)
{
	struct fixture p = {.sent = 0};
	const struct loop_thread_ops ops = {.arg = &p,
	                                    .open = on_open,
	                                    .on_thread_messages = leave_replies,
	                                    .on_tick = on_tick,
	                                    .close = on_close,
	                                    .on_parent_messages = on_reply};
	unsigned expected = 0;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(loop_thread_start(&loop, &ops, &p.thread), ST_OK);
	for (unsigned i = 0; i < 4; i++) {
		post_numbered(loop_thread_send, p.thread, i);
		expected += 10 + i % 2;
		while (p.received < expected)
			(void)uv_run(&loop, UV_RUN_ONCE);
	}
	assert_true(loop_thread_stop(p.thread));
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

static bool drain(void *arg)
{
	struct fixture *p = arg;

	assert(!p->closed);
	return ++p->polls >= p->drained_after;
}

/* Stop a thread at once, and return how often it was asked to drain. */
static unsigned count_drain_polls(unsigned drained_after)
{
	struct fixture p = {.drained_after = drained_after};
	const struct loop_thread_ops ops = {
	    .arg = &p, .open = on_open, .on_tick = on_tick, .drain = drain, .close = on_close};
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(loop_thread_start(&loop, &ops, &p.thread), ST_OK);
	assert_true(loop_thread_stop(p.thread));
	assert_true(p.closed);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return p.polls;
}

TEST(stop_waits_for_active_clients)
{
	assert_int_equal(count_drain_polls(0), 1);
	assert_int_equal(count_drain_polls(5), 5);
}

TEST(wait_for_active_clients_is_bounded)
{
	assert_int_equal(count_drain_polls(1U << 30), LOOP_THREAD_DRAIN_POLLS + 1);
}
