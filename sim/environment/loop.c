#include "sim/environment/loop.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/http/io/server.h"
#include "lib/os/loop_thread.h"
#include "lib/os/timer_queue.h"
#include "sim/environment/delivery.h"
#include "sim/environment/http.h"
#include "sim/environment/process.h"

enum { WAKEUP_DELAY_US = 20 }; /* delay before a thread handles new input */

void loop_init(struct uv_loop_s *loop, struct node *node)
{
	loop->node = node;
	loop->due_us = INT64_MAX;
	queue_init(&loop->timer_queues);
	queue_init(&loop->deliveries);
}

static void schedule_at(struct uv_loop_s *loop, int64_t at_us)
{
	struct world *w = loop->node->world;

	if (at_us < w->now_us)
		at_us = w->now_us;
	if (at_us >= loop->due_us)
		return;
	loop->due_us = at_us;
	world_schedule(w, at_us, EVENT_HTTP_LOOP, loop->node->index, 0);
}

void loop_wake(struct uv_loop_s *loop)
{
	schedule_at(loop, loop->node->world->now_us + WAKEUP_DELAY_US);
}

/* lib/os/loop_thread.h */

struct loop_thread {
	struct uv_loop_s *loop;
	struct loop_thread_ops ops;
	struct mailbox in;                   /* messages to the thread */
	struct mailbox out;                  /* messages from the thread */
	struct mailbox_message *in_backlog;  /* dequeued from in but not yet processed */
	struct mailbox_message *out_backlog; /* dequeued from out but not yet processed */
	int64_t tick_us;                     /* time of the next tick */
};

enum status loop_thread_start(struct uv_loop_s *loop, const struct loop_thread_ops *ops,
                              struct loop_thread **ret)
{
	struct loop_thread *t = calloc(1, sizeof *t);

	assert(t != NULL);
	t->loop = loop;
	t->ops = *ops;
	mailbox_init(&t->in);
	mailbox_init(&t->out);
	loop->thread = *ret = t;
	loop_wake(loop);
	return ops->open(ops->arg, loop);
}

void loop_thread_send(struct loop_thread *t, struct mailbox_message *msg)
{
	(void)mailbox_push(&t->in, msg);
	loop_wake(t->loop);
}

/* The simulated threads are never behind, so urgent messages have nothing to overtake. */
void loop_thread_send_urgent(struct loop_thread *t, struct mailbox_message *msg)
{
	loop_thread_send(t, msg);
}

void loop_thread_send_urgent_to_parent(struct loop_thread *t, struct mailbox_message *msg)
{
	loop_thread_send_to_parent(t, msg);
}

/* A simulated wakeup costs nothing. */
void loop_thread_leave_for_parent(struct loop_thread *t, struct mailbox_message *msg)
{
	loop_thread_send_to_parent(t, msg);
}

/* The simulated parent never runs during a callback of the thread. */
void loop_thread_hold_wakeups(struct loop_thread *t, bool holds)
{
	(void)t;
	(void)holds;
}

uint32_t loop_thread_queue_delay_ms(const struct loop_thread *t)
{
	(void)t;
	return 0;
}

void loop_thread_send_to_parent(struct loop_thread *t, struct mailbox_message *msg)
{
	(void)mailbox_push(&t->out, msg);
	process_wake(t->loop->node);
}

/* Process a batch of messages sent to the thread. Returns true if some remain. */
static bool process_messages(struct loop_thread *t)
{
	if (t->in_backlog == NULL)
		t->in_backlog = mailbox_drain(&t->in);
	if (t->in_backlog != NULL)
		t->in_backlog = t->ops.on_thread_messages(t->ops.arg, t->in_backlog);
	return t->in_backlog != NULL;
}

void loop_deliver_to_replica(struct node *node)
{
	struct loop_thread *t = node->http_loop == NULL ? NULL : node->http_loop->thread;

	if (t == NULL)
		return;
	if (t->out_backlog == NULL)
		t->out_backlog = mailbox_drain(&t->out);
	if (t->out_backlog != NULL)
		t->out_backlog = t->ops.on_parent_messages(t->ops.arg, t->out_backlog);
	if (t->out_backlog != NULL)
		process_wake(node);
}

static void free_messages(struct mailbox_message *l)
{
	while (l != NULL) {
		struct mailbox_message *next = l->next;

		free(l);
		l = next;
	}
}

bool loop_thread_stop(struct loop_thread *t)
{
	while (process_messages(t))
		;
	t->ops.close(t->ops.arg);
	free_messages(mailbox_drain(&t->in));
	free_messages(mailbox_drain(&t->out));
	free_messages(t->out_backlog);
	delivery_drop_all(&t->loop->deliveries);
	t->loop->thread = NULL;
	free(t);
	return true;
}

static void run_tick(struct loop_thread *t)
{
	const int64_t now_us = t->loop->node->world->now_us;

	if (t->tick_us <= now_us) {
		t->ops.on_tick(t->ops.arg);
		t->tick_us = now_us + INT64_C(1000) * LOOP_THREAD_TICK_MS;
	}
	schedule_at(t->loop, t->tick_us);
}

/* lib/os/timer_queue.h */

struct timer_queue {
	struct queue link; /* in loop->timer_queues */
	struct uv_loop_s *loop;
	uint64_t wait_ms;
	struct queue calls; /* pending timers, earliest first */
};

static uint64_t now_ms(const struct timer_queue *l)
{
	return (uint64_t)l->loop->node->world->now_us / 1000;
}

struct timer_queue *timer_queue_open(struct uv_loop_s *loop, uint64_t delay_ms)
{
	struct timer_queue *timers = malloc(sizeof *timers);

	assert(timers != NULL);
	timers->loop = loop;
	timers->wait_ms = delay_ms;
	queue_init(&timers->calls);
	queue_push(&loop->timer_queues, &timers->link);
	return timers;
}

void timer_queue_add(struct timer_queue *timers, struct timer_queue_entry *entry)
{
	queue_remove(&entry->link);
	entry->deadline_ms = now_ms(timers) + timers->wait_ms;
	queue_push(&timers->calls, &entry->link);
	schedule_at(timers->loop, (int64_t)entry->deadline_ms * 1000);
}

void timer_queue_cancel(struct timer_queue_entry *entry)
{
	queue_remove(&entry->link);
}

void timer_queue_close(struct timer_queue *timers)
{
	if (timers != NULL)
		queue_remove(&timers->link);
	free(timers);
}

static void run_expired_timers(const struct timer_queue *l)
{
	struct queue *front;

	while ((front = queue_front(&l->calls)) != NULL) {
		struct timer_queue_entry *c = CONTAINER_OF(front, struct timer_queue_entry, link);

		if (c->deadline_ms > now_ms(l)) {
			schedule_at(l->loop, (int64_t)c->deadline_ms * 1000);
			return;
		}
		queue_remove(front);
		c->on_expire(c);
	}
}

/* --- lib/http/io/server.h --------------------------------------------------------------------- */

struct http_server {
	struct node *node;
	struct http_server_ops ops;
	struct queue inbox;      /* pending struct conn_event items */
	bool closed;             /* requests are no longer read */
	uint64_t last_responded; /* ID of the connection last responded to or deferred */
};

struct conn_event {
	struct queue link;
	uint64_t connection;
	bool closed;
};

enum status http_server_open(struct uv_loop_s *loop, const struct http_server_config *config,
                             const struct http_server_ops *ops, struct http_server **ret)
{
	struct http_server *s = calloc(1, sizeof *s);

	(void)config;
	assert(s != NULL);
	s->node = loop->node;
	s->node->http_refusing = false;
	s->ops = *ops;
	queue_init(&s->inbox);
	loop->http = *ret = s;
	return ST_OK;
}

void loop_post_conn_event(struct node *node, uint64_t connection, bool closed)
{
	struct conn_event *event = malloc(sizeof *event);

	assert(event != NULL);
	event->connection = connection;
	event->closed = closed;
	queue_push(&node->http_loop->http->inbox, &event->link);
	loop_wake(node->http_loop);
}

static void handle_request(struct http_server *s, uint64_t connection, const struct http_request *q)
{
	struct http_request_limits limits = {0};

	s->last_responded = 0;
	sim_http_on_accepted(s->node, connection);
	s->ops.on_headers(s->ops.arg, connection, &q->head, &limits);
	if (s->last_responded != connection)
		s->ops.on_request(s->ops.arg, connection, q);
}

static void process_conn_events(struct http_server *s)
{
	struct queue *front;

	while ((front = queue_front(&s->inbox)) != NULL) {
		const struct conn_event *event = CONTAINER_OF(front, struct conn_event, link);
		const struct http_request *q =
		    sim_http_get_request(s->node->world, event->connection);

		queue_remove(front);
		if (event->closed)
			s->ops.on_disconnect(s->ops.arg, event->connection);
		else if (q != NULL && !s->closed)
			handle_request(s, event->connection, q);
		free(CONTAINER_OF(front, struct conn_event, link));
	}
}

void http_server_defer_headers(struct http_server *s, uint64_t connection)
{
	s->last_responded = connection;
}

void http_server_resume_headers(struct http_server *s, uint64_t connection)
{
	loop_post_conn_event(s->node, connection, false);
}

void http_server_respond(struct http_server *s, uint64_t connection,
                         const struct http_response *response)
{
	s->last_responded = connection;
	if (response->content_type == NULL ||
	    strcmp(response->content_type, "text/event-stream") != 0) {
		sim_http_respond(s->node, connection, response);
		return;
	}
	/* A client cannot distinguish this from a stream with one event. */
	sim_http_stream_begin(s->node, connection, response);
	sim_http_stream_write(s->node, connection, response->body, response->len);
	sim_http_stream_end(s->node, connection);
}

void http_server_begin_stream(struct http_server *s, uint64_t connection,
                              const struct http_response *head)
{
	sim_http_stream_begin(s->node, connection, head);
}

bool http_server_write(struct http_server *s, uint64_t connection, const void *bytes, size_t len)
{
	sim_http_stream_write(s->node, connection, bytes, len);
	return true;
}

void http_server_end_stream(struct http_server *s, uint64_t connection)
{
	sim_http_stream_end(s->node, connection);
}

void http_server_set_buffer_group(struct http_server *s, uint64_t connection, uint8_t group)
{
	/* Simulated connections have no buffers. */
	(void)s;
	(void)connection;
	(void)group;
}

bool http_server_peer_address(const struct http_server *s, uint64_t connection, union address *ret)
{
	(void)s;
	(void)connection;
	/* All clients connect through a load balancer on the node's host. */
	*ret = address_loopback(1, 0);
	return true;
}

void http_server_close_idle(struct http_server *s)
{
	(void)s; /* a simulated connection carries one request and is never idle */
}

void http_server_each_long_running(struct http_server *s,
                                   void (*visit)(void *arg, uint64_t connection,
                                                 int64_t arrived_us),
                                   void *arg)
{
	sim_http_each_request(s->node, visit, arg);
}

void http_server_close_long_running(struct http_server *s,
                                    bool (*keep)(void *arg, uint64_t connection), void *arg)
{
	(void)s;
	(void)keep;
	(void)arg;
	abort(); /* a simulated pause stops both threads, so the replica's loop is never blocked */
}

bool http_server_expects_request(const struct http_server *s, int64_t since_us)
{
	(void)since_us;
	return !queue_empty(&s->inbox);
}

void http_server_stop_accepting(struct http_server *s)
{
	s->node->http_refusing = true;
}

void http_server_disconnect_all(struct http_server *s)
{
	http_server_stop_accepting(s);
	s->closed = true; /* the clients notice when the process exits */
}

int64_t http_server_queue_delay_us(const struct http_server *s)
{
	(void)s;
	return 0;
}

void http_server_get_stats(const struct http_server *s, struct http_server_stats *ret)
{
	(void)s;
	*ret = (struct http_server_stats){0};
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
		free(CONTAINER_OF(front, struct conn_event, link));
	}
	free(s);
}

/* --- Loop iterations ------------------------------------------------------------------------- */

void loop_run(struct node *node)
{
	struct uv_loop_s *loop = node->http_loop;

	if (loop == NULL || loop->due_us > node->world->now_us || node->paused)
		return;
	loop->due_us = INT64_MAX;
	if (process_is_stalled(node)) {
		schedule_at(loop, node->stalled_until_us);
		return;
	}
	if (process_messages(loop->thread))
		loop_wake(loop);
	process_conn_events(loop->http);
	delivery_run_all(&loop->deliveries);
	QUEUE_EACH (struct timer_queue, queue, &loop->timer_queues, link)
		run_expired_timers(queue);
	run_tick(loop->thread);
	process_handle_faults(node);
}

void loop_resume(struct node *node)
{
	if (node->http_loop == NULL)
		return;
	node->http_loop->due_us = INT64_MAX;
	loop_wake(node->http_loop);
}
