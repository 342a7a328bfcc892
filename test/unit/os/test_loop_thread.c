/* Tests for an event loop on its own thread: messages are delivered in both directions without
 * loss. */
#include "os/loop_thread.h"

#include <assert.h>
#include <stdlib.h>
#include <uv.h>

#include "base/queue.h"
#include "testing.h"

enum { LETTERS = 20000 };

struct numbered {
	struct letter letter;
	unsigned n;
};

struct pair {
	struct thread *thread;
	unsigned sent;  /* replies sent by the worker thread */
	unsigned heard; /* replies received on the test's loop */
	unsigned taken; /* messages processed by the worker thread */
	bool closed;
};

static void post(void (*how)(struct thread *t, struct letter *l), struct thread *t, unsigned n)
{
	struct numbered *l = malloc(sizeof *l);

	assert(l != NULL);
	l->n = n;
	how(t, &l->letter);
}

static enum status on_open(void *arg, struct uv_loop_s *loop)
{
	(void)arg;
	(void)loop;
	return ST_OK;
}

/* Process only the oldest message on the worker thread, and send ten replies. Returns the remaining
 * messages. */
static struct letter *on_take(void *arg, struct letter *oldest)
{
	struct letter *rest = oldest->next;
	struct pair *p = arg;

	assert(CONTAINER_OF(oldest, struct numbered, letter)->n == p->taken);
	p->taken++;
	free(oldest);
	for (unsigned i = 0; i < 10; i++)
		post(thread_send_from, p->thread, p->sent++);
	return rest;
}

static void on_tick(void *arg)
{
	(void)arg;
}

static void on_close(void *arg)
{
	struct pair *p = arg;

	p->closed = true;
}

/* Process only the oldest reply, as a busy loop would. Returns the remaining replies. */
static struct letter *on_hear(void *arg, struct letter *oldest)
{
	struct letter *rest = oldest->next;
	struct pair *p = arg;

	assert_int_equal(CONTAINER_OF(oldest, struct numbered, letter)->n, p->heard);
	p->heard++;
	free(oldest);
	return rest;
}

TEST(no_letter_is_forgotten_when_they_are_taken_one_at_a_time)
{
	struct pair p = {.sent = 0};
	const struct thread_ops ops = {.arg = &p,
	                               .open = on_open,
	                               .take = on_take,
	                               .tick = on_tick,
	                               .close = on_close,
	                               .hear = on_hear};
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(thread_start(&loop, &ops, &p.thread), ST_OK);
	for (unsigned i = 0; i < LETTERS / 10; i++) {
		post(thread_send_to, p.thread, i);
		(void)uv_run(&loop, UV_RUN_NOWAIT);
	}
	while (p.heard < LETTERS)
		(void)uv_run(&loop, UV_RUN_ONCE);
	/* Messages sent before shutdown are still processed. */
	for (unsigned i = 0; i < 100; i++)
		post(thread_send_to, p.thread, LETTERS / 10 + i);
	assert_true(thread_end(p.thread));
	assert_true(p.closed);
	assert_int_equal(p.taken, LETTERS / 10 + 100);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(no_letter_is_forgotten_when_they_are_taken_one_at_a_time),
	};

	return RUN_TESTS(tests);
}
