#include "sim/environment/loop.h"

#include <assert.h>
#include <stdlib.h>

#include "http/io/server.h"
#include "os/loop_thread.h"
#include "os/timer_queue.h"
#include "sim/environment/http.h"
#include "sim/environment/process.h"

enum { CROSS_US = 20 }; /* delay before a thread handles new input */

void loop_init(struct uv_loop_s *loop, struct node *node)
{
	loop->node = node;
	loop->due_us = INT64_MAX;
	queue_init(&loop->laters);
}

static void run_at(struct uv_loop_s *loop, int64_t at_us)
{
	struct world *w = loop->node->world;

	if (at_us < w->now_us)
		at_us = w->now_us;
	if (at_us >= loop->due_us)
		return;
	loop->due_us = at_us;
	world_at(w, at_us, EVENT_LOOP, loop->node->at, 0);
}

static void run_soon(struct uv_loop_s *loop)
{
	run_at(loop, loop->node->world->now_us + CROSS_US);
}

/* os/loop_thread.h */

struct thread {
	struct uv_loop_s *loop;
	struct thread_ops ops;
	struct mailbox in;    /* messages to the thread */
	struct mailbox out;   /* messages from the thread */
	struct letter *taken; /* dequeued from in but not yet processed */
	struct letter *heard; /* dequeued from out but not yet processed */
	int64_t tick_us;      /* time of the next tick */
};

enum status thread_start(struct uv_loop_s *loop, const struct thread_ops *ops, struct thread **ret)
{
	struct thread *t = calloc(1, sizeof *t);

	assert(t != NULL);
	t->loop = loop;
	t->ops = *ops;
	mailbox_init(&t->in);
	mailbox_init(&t->out);
	loop->thread = *ret = t;
	run_soon(loop);
	return ops->open(ops->arg, loop);
}

void thread_send_to(struct thread *t, struct letter *l)
{
	(void)mailbox_put(&t->in, l);
	run_soon(t->loop);
}

void thread_send_from(struct thread *t, struct letter *l)
{
	(void)mailbox_put(&t->out, l);
	process_wake(t->loop->node);
}

/* Process a batch of messages sent to the thread. Returns true if some remain. */
static bool take_letters(struct thread *t)
{
	if (t->taken == NULL)
		t->taken = mailbox_take(&t->in);
	if (t->taken != NULL)
		t->taken = t->ops.take(t->ops.arg, t->taken);
	return t->taken != NULL;
}

void loop_hear(struct node *node)
{
	struct thread *t = node->loop == NULL ? NULL : node->loop->thread;

	if (t == NULL)
		return;
	if (t->heard == NULL)
		t->heard = mailbox_take(&t->out);
	if (t->heard != NULL)
		t->heard = t->ops.hear(t->ops.arg, t->heard);
	if (t->heard != NULL)
		process_wake(node);
}

static void drop(struct letter *l)
{
	while (l != NULL) {
		struct letter *next = l->next;

		free(l);
		l = next;
	}
}

bool thread_end(struct thread *t)
{
	while (take_letters(t))
		;
	t->ops.close(t->ops.arg);
	drop(mailbox_take(&t->in));
	drop(mailbox_take(&t->out));
	drop(t->heard);
	t->loop->thread = NULL;
	free(t);
	return true;
}

static void tick(struct thread *t)
{
	const int64_t now_us = t->loop->node->world->now_us;

	if (t->tick_us <= now_us) {
		t->ops.tick(t->ops.arg);
		t->tick_us = now_us + INT64_C(1000) * THREAD_TICK_MS;
	}
	run_at(t->loop, t->tick_us);
}

/* os/timer_queue.h */

struct later {
	struct queue link; /* in loop->timer_queues */
	struct uv_loop_s *loop;
	uint64_t wait_ms;
	struct queue calls; /* pending timers, earliest first */
};

static uint64_t now_ms(const struct later *l)
{
	return (uint64_t)l->loop->node->world->now_us / 1000;
}

enum status later_open(struct uv_loop_s *loop, uint64_t wait_ms, struct later **ret)
{
	struct later *l = malloc(sizeof *l);

	assert(l != NULL);
	l->loop = loop;
	l->wait_ms = wait_ms;
	queue_init(&l->calls);
	queue_push(&loop->laters, &l->link);
	*ret = l;
	return ST_OK;
}

void later_put(struct later *l, struct later_call *c)
{
	queue_remove(&c->link);
	c->at_ms = now_ms(l) + l->wait_ms;
	queue_push(&l->calls, &c->link);
	run_at(l->loop, (int64_t)c->at_ms * 1000);
}

void later_drop(struct later_call *c)
{
	queue_remove(&c->link);
}

void later_close(struct later *l)
{
	queue_remove(&l->link);
	free(l);
}

static void call_due(const struct later *l)
{
	struct queue *front;

	while ((front = queue_front(&l->calls)) != NULL) {
		struct later_call *c = CONTAINER_OF(front, struct later_call, link);

		if (c->at_ms > now_ms(l)) {
			run_at(l->loop, (int64_t)c->at_ms * 1000);
			return;
		}
		queue_remove(front);
		c->due(c);
	}
}

/* --- http/io/server.h ------------------------------------------------------------------------ */

struct http_server {
	struct node *node;
	struct http_server_ops ops;
	struct queue inbox; /* pending struct conn_event items */
	uint64_t answered;  /* ID of the connection last responded to */
};

struct knock {
	struct queue link;
	uint64_t connection;
	bool gone;
};

enum status http_server_open(struct uv_loop_s *loop, const struct http_server_config *config,
                             const struct http_server_ops *ops, struct http_server **ret)
{
	struct http_server *s = calloc(1, sizeof *s);

	(void)config;
	assert(s != NULL);
	s->node = loop->node;
	s->ops = *ops;
	queue_init(&s->inbox);
	loop->http = *ret = s;
	return ST_OK;
}

void loop_knock(struct node *node, uint64_t connection, bool gone)
{
	struct knock *k = malloc(sizeof *k);

	assert(k != NULL);
	k->connection = connection;
	k->gone = gone;
	queue_push(&node->loop->http->inbox, &k->link);
	run_soon(node->loop);
}

static void take_request(struct http_server *s, uint64_t connection, const struct http_request *q)
{
	struct http_terms terms = {0};

	s->ops.head(s->ops.arg, connection, &q->head, &terms);
	if (s->answered != connection)
		s->ops.request(s->ops.arg, connection, q);
}

static void take_knocks(struct http_server *s)
{
	struct queue *front;

	while ((front = queue_front(&s->inbox)) != NULL) {
		const struct knock *k = CONTAINER_OF(front, struct knock, link);
		const struct http_request *q = wire_request(s->node->world, k->connection);

		queue_remove(front);
		if (k->gone)
			s->ops.gone(s->ops.arg, k->connection);
		else if (q != NULL)
			take_request(s, k->connection, q);
		free(CONTAINER_OF(front, struct knock, link));
	}
}

void http_server_answer(struct http_server *s, uint64_t connection,
                        const struct http_answer *answer)
{
	s->answered = connection;
	wire_answer(s->node, connection, answer);
}

void http_server_begin(struct http_server *s, uint64_t connection, const struct http_answer *head)
{
	wire_begin(s->node, connection, head);
}

bool http_server_write(struct http_server *s, uint64_t connection, const void *bytes, size_t len)
{
	wire_write(s->node, connection, bytes, len);
	return true;
}

void http_server_end(struct http_server *s, uint64_t connection)
{
	wire_end(s->node, connection);
}

bool http_server_is_local(const struct http_server *s, uint64_t connection)
{
	(void)s;
	(void)connection;
	return true; /* all clients connect through a load balancer on the node's host */
}

void http_server_close_idle(struct http_server *s)
{
	(void)s; /* a simulated connection carries one request and is never idle */
}

void http_server_counts(const struct http_server *s, struct http_server_counts *ret)
{
	(void)s;
	*ret = (struct http_server_counts){0};
}

void http_server_close(struct http_server *s, void (*closed_cb)(void *arg), void *arg)
{
	(void)s;
	closed_cb(arg);
}

void http_server_free(struct http_server *s)
{
	struct queue *front;

	while ((front = queue_front(&s->inbox)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct knock, link));
	}
	free(s);
}

/* --- Loop iterations ------------------------------------------------------------------------- */

void loop_run(struct node *node)
{
	struct uv_loop_s *loop = node->loop;
	struct queue *pos;
	struct queue *after;

	if (loop == NULL || loop->due_us > node->world->now_us || node->paused)
		return;
	loop->due_us = INT64_MAX;
	if (process_away(node)) {
		run_at(loop, node->away_until_us);
		return;
	}
	if (take_letters(loop->thread))
		run_soon(loop);
	take_knocks(loop->http);
	QUEUE_EACH (pos, after, &loop->laters)
		call_due(CONTAINER_OF(pos, struct later, link));
	tick(loop->thread);
	process_stepped(node);
}

void loop_resume(struct node *node)
{
	if (node->loop == NULL)
		return;
	node->loop->due_us = INT64_MAX;
	run_soon(node->loop);
}
