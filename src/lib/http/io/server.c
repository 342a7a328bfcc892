#include "lib/http/io/server.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/input_source.h"
#include "lib/base/queue.h"
#include "lib/http/io/socket.h"
#include "lib/net/handshake_pacer.h"
#include "lib/net/listener.h"
#include "lib/net/socket.h"

enum {
	EVICTABLE_DIVISOR = 4, /* with a low limit, 1/4 of the slots stay evictable */
	LOW_WATERMARK = HTTP_OUT_HIGH_WATER / 2, /* unsent bytes at which on_drain fires */
	HANDSHAKE_TIME_DIVISOR = 2,
	/* Under overload, every excess request opens a connection. Its handshake takes time from
	 * the requests that are already waiting, only to add one more to them. */
	BACKLOG_HANDSHAKE_TIME_DIVISOR = 10,
	BACKLOG_MEMORY_US = 250000, /* how long the server counts as backlogged */

	/* A request that is not answered at once causes more work later, so its time counts this
	 * many times. Excess requests then wait in the arrivals, where they cost the least, while a
	 * flood of rejected ones hardly delays the others. */
	UNFINISHED_ARRIVAL_WEIGHT = 4,
};

/* The lanes take turns, so that a call does not wait behind the thousands of listening streams that
 * reconnect after another node has failed. */
enum lane { LANE_OTHER, LANE_GET, LANES };

struct client {
	struct http_socket socket;
	struct http_server *server;
	struct queue ready_link;   /* in server->ready, arrivals or pacer, or unlinked */
	struct queue timeout_link; /* in one of server->timeouts, or unlinked */
	enum http_wait wait;       /* what the server has been waiting for since since_us */
	int64_t since_us;
	int64_t queued_us;  /* when it entered server->arrivals or server->pacer */
	int64_t arrived_us; /* when the headers of the latest request were complete */
	struct conn_slot slot;
	struct http_conn conn;
	struct budget_holder memory;
	bool accepted;      /* the application has accepted the headers and expects the request */
	bool dispatched;    /* the application owns the request or its stream */
	bool deferred;      /* see http_server_defer_headers() */
	bool write_blocked; /* the application is waiting for on_drain */
	bool handshaking;   /* the TLS handshake has not finished */
	bool shed;          /* evicted from the budget for the memory of its TLS stream */
	bool is_probe;      /* its request is a health probe that has no response yet */
	bool closing;
	union address peer;
	char peer_text[ADDRESS_TEXT_MAX];
};

struct http_server {
	struct uv_loop_s *loop;
	struct listener *listener; /* NULL once the server stops accepting */
	struct conn_limiter *limiter;
	struct http_server_config config;
	unsigned max_slots;
	unsigned max_protected;       /* slots that may be protected from eviction */
	uv_timer_t tick_timer;        /* checks timeouts while any connection is open */
	uv_idle_t idle;               /* runs the ready queue on the next loop iteration */
	uv_timer_t pause_timer;       /* active while the server yields the loop */
	struct queue ready;           /* clients that may have work, served round-robin */
	struct handshake_pacer pacer; /* clients whose TLS handshake can continue */
	uv_timer_t handshake_timer;
	int64_t handshake_delay_us;   /* how long the latest handshake waited for its first step */
	struct queue arrivals[LANES]; /* clients with a new request but no probe, oldest first */
	enum lane last_lane;
	int64_t arrivals_spent_us; /* like spent_us, but weighted */
	int64_t backlog_until_us;  /* advanced whenever a time slice leaves arrivals waiting */

	/* Clients that the server is waiting for: one queue per kind of wait, oldest first. */
	struct queue timeouts[HTTP_WAIT_COUNT];
	int64_t spent_us; /* time spent serving clients since the last pause */
	bool running;     /* prevents reentry into run_ready_queue() */
	struct http_server_ops ops;
	struct budget buffers;
	uint64_t evicted;
	uint64_t rejected;
	uint64_t shed;
	unsigned open_handles;
	bool closing;
	void (*closed_cb)(void *arg);
	void *closed_arg;
	uint8_t read_buf[HTTP_READ_MAX]; /* shared by all connections */
};

static int64_t server_now_us(const struct http_server *s)
{
	return s->ops.now_us(s->ops.arg);
}

static void handle_closed(struct http_server *s)
{
	if (--s->open_handles == 0 && s->closing)
		s->closed_cb(s->closed_arg);
}

static void on_client_closed(uv_handle_t *handle)
{
	struct client *c = handle->data;
	struct http_server *s = c->server;

	http_conn_close(&c->conn);
	free(c);
	handle_closed(s);
}

/* Tell the application if the request that it expects can no longer arrive. */
static void report_abort(struct client *c)
{
	const struct http_server *s = c->server;

	if (!c->accepted || (!c->closing && (c->conn.state == HTTP_CONN_BODY ||
	                                     c->conn.state == HTTP_CONN_HANDLING)))
		return;
	c->accepted = false;
	if (s->ops.on_abort != NULL && !s->closing)
		s->ops.on_abort(s->ops.arg, c->slot.id);
}

static void client_close(struct client *c)
{
	struct http_server *s = c->server;
	const uint64_t connection = c->slot.id;

	if (c->closing)
		return;
	c->closing = true;
	queue_remove(&c->ready_link);
	queue_remove(&c->timeout_link);
	conn_limiter_remove(s->limiter, &c->slot);
	budget_hold(&c->memory, 0);
	http_socket_close(&c->socket, on_client_closed);
	if (conn_limiter_count(s->limiter) == 0)
		uv_timer_stop(&s->tick_timer);
	report_abort(c);
	if (c->dispatched && s->ops.on_disconnect != NULL && !s->closing)
		s->ops.on_disconnect(s->ops.arg, connection);
}

static void on_socket_event(uv_poll_t *poll, int status, int events);

/* Update the client's poll events, timeout queue and eviction rank to match its connection
 * state. */
static void update_wait_state(struct client *c)
{
	static const enum conn_priority ranks[HTTP_WAIT_COUNT] = {
	    [HTTP_WAIT_NONE] = CONN_PRIORITY_BUSY,        [HTTP_WAIT_REQUEST] = CONN_PRIORITY_IDLE,
	    [HTTP_WAIT_HEAD] = CONN_PRIORITY_SLOW,        [HTTP_WAIT_BODY] = CONN_PRIORITY_WAITING,
	    [HTTP_WAIT_WRITABLE] = CONN_PRIORITY_WAITING, [HTTP_WAIT_CLOSE] = CONN_PRIORITY_WAITING,
	};
	struct http_server *s = c->server;
	int64_t since_us = 0;
	enum http_wait wait;
	enum conn_priority rank;

	if (c->closing)
		return;
	if (!c->handshaking)
		http_socket_update_poll(&c->socket, &c->conn, on_socket_event);
	wait = http_conn_wait_reason(&c->conn, &since_us);
	if (c->handshaking)
		wait = HTTP_WAIT_HEAD;
	/* A client in the ready queue is waiting for the server, so it does not count as slow. */
	rank = queue_empty(&c->ready_link) ? ranks[wait] : CONN_PRIORITY_BUSY;
	if (wait != c->wait || since_us != c->since_us) {
		queue_remove(&c->timeout_link);
		if (wait != HTTP_WAIT_NONE)
			queue_push(&s->timeouts[wait], &c->timeout_link);
		c->wait = wait;
		c->since_us = since_us;
	}
	if (c->dispatched && c->conn.long_running)
		rank = CONN_PRIORITY_PROTECTED;
	if (rank == c->slot.priority && rank >= CONN_PRIORITY_BUSY)
		return;
	conn_limiter_set_priority(s->limiter, &c->slot, rank,
	                          (rank >= CONN_PRIORITY_BUSY ? server_now_us(s) : since_us) /
	                              1000);
}

/* Add the client to the ready queue unless it is already there. A probe goes to the front, because
 * a load balancer that times it out moves all of this node's streams to the others. */
static void schedule_client(struct client *c)
{
	struct queue *ready = &c->server->ready;

	if (!c->closing && queue_empty(&c->ready_link))
		queue_push(c->is_probe ? ready->next : ready, &c->ready_link);
}

static void run_ready_queue(struct http_server *s);

/* Update the memory accounting, which may shed this or other connections. */
static void account_memory(struct client *c)
{
	const struct tls_stream *tls = c->socket.tls;

	if (!c->closing && !c->shed)
		budget_hold(&c->memory, http_conn_memory_usage(&c->conn) +
		                            (tls != NULL ? tls_stream_memory_usage(tls) : 0));
}

/* The connection is closed, and the application notified, when the ready queue reaches it. */
static void on_memory_evicted(struct budget_holder *h)
{
	struct client *c = CONTAINER_OF(h, struct client, memory);
	struct http_server *s = c->server;

	if (!http_conn_shed(&c->conn, server_now_us(s))) {
		if (c->socket.tls == NULL || tls_stream_memory_usage(c->socket.tls) == 0)
			return;
		c->shed = true;
		queue_remove(&c->ready_link);
	}
	s->rejected++;
	s->shed++;
	schedule_client(c);
}

static void continue_handshake(struct client *c, int64_t now_us)
{
	struct http_server *s = c->server;
	enum status st;
	INPUT_SCOPE((struct input_source){.address = c->peer_text});

	/* The time limit starts with the first step, since until then the client was waiting. */
	if (c->socket.tls == NULL) {
		http_conn_init(&c->conn, now_us);
		s->handshake_delay_us = now_us - c->queued_us;
	}
	st = http_socket_handshake(&c->socket, s->config.tls, &c->conn, now_us, on_socket_event);
	if (st == ST_OK) {
		c->handshaking = false;
		schedule_client(c);
	} else if (st != ST_AGAIN || now_us - c->conn.wait_since_us >= HTTP_HEAD_TIMEOUT_US) {
		client_close(c);
	}
	account_memory(c);
	update_wait_state(c);
}

static void run_handshakes(uv_timer_t *timer)
{
	struct http_server *s = timer->data;
	int64_t now_us = server_now_us(s);
	struct queue *link;
	int64_t delay_ms;

	s->pacer.divisor =
	    now_us < s->backlog_until_us ? BACKLOG_HANDSHAKE_TIME_DIVISOR : HANDSHAKE_TIME_DIVISOR;
	while ((link = handshake_pacer_pop(&s->pacer, now_us)) != NULL) {
		const int64_t start_us = now_us;

		continue_handshake(CONTAINER_OF(link, struct client, ready_link), start_us);
		now_us = server_now_us(s);
		handshake_pacer_charge(&s->pacer, start_us, now_us);
	}
	delay_ms = handshake_pacer_delay_ms(&s->pacer, now_us);
	if (delay_ms >= 0) {
		uv_update_time(s->loop);
		(void)uv_timer_start(timer, run_handshakes, (uint64_t)delay_ms, 0);
	}
	run_ready_queue(s);
}

/* The socket is not read while it waits, so thousands of waiting clients cost nothing. */
static void queue_handshake(struct client *c)
{
	struct http_server *s = c->server;

	http_socket_pause_handshake(&c->socket, on_socket_event);
	if (!queue_empty(&c->ready_link))
		return; /* about to be closed */
	c->queued_us = server_now_us(s);
	handshake_pacer_push(&s->pacer, &c->ready_link, c->slot.address,
	                     c->socket.tls != NULL || http_socket_announces_probe(&c->socket));
	update_wait_state(c);
	if (!uv_is_active((uv_handle_t *)&s->handshake_timer))
		(void)uv_timer_start(&s->handshake_timer, run_handshakes, 0, 0);
}

/* Return whether all that an unscheduled client needs is to start a request. */
static bool is_arrival(const struct client *c)
{
	const struct http_server *s = c->server;
	size_t unsent;

	if (s->ops.is_probe == NULL || c->closing || !queue_empty(&c->ready_link))
		return false;
	if (c->conn.state != HTTP_CONN_HEAD || c->conn.in.len == 0)
		return false;
	return http_conn_pending_output(&c->conn, &unsent) == NULL;
}

static void queue_arrival(struct client *c)
{
	const bool is_get = c->conn.in.len >= 4 && memcmp(c->conn.in.base, "GET ", 4) == 0;

	c->queued_us = server_now_us(c->server);
	queue_remove(&c->ready_link);
	queue_push(&c->server->arrivals[is_get ? LANE_GET : LANE_OTHER], &c->ready_link);
}

/* A pipelined request waits with the arrivals, even if it is a probe, or it could starve them. */
static void schedule_next_turn(struct client *c)
{
	c->is_probe = false;
	if (c->server->ops.is_probe != NULL && c->conn.state == HTTP_CONN_HEAD && !c->shed)
		queue_arrival(c);
	else
		schedule_client(c);
}

static void on_socket_event(uv_poll_t *poll, int status, int events)
{
	struct client *c = poll->data;
	struct http_server *s = c->server;
	INPUT_SCOPE((struct input_source){.address = c->peer_text});

	if (c->handshaking && status == 0 && (events & UV_DISCONNECT) == 0) {
		queue_handshake(c);
		return;
	}
	/* A hangup while a request is being served means that the client abandoned the response. */
	if (status != 0 || (events & UV_DISCONNECT) != 0 ||
	    ((events & UV_READABLE) != 0 &&
	     !http_socket_receive(&c->socket, &c->conn, server_now_us(s), s->read_buf)))
		client_close(c);
	account_memory(c);
	if (is_arrival(c))
		c->is_probe = s->ops.is_probe(c->conn.in.base, c->conn.in.len);
	if (is_arrival(c) && !c->is_probe)
		queue_arrival(c);
	else
		schedule_client(c);
	update_wait_state(c);
	run_ready_queue(s);
}

/* Pass the request headers to the application, which sets limits or responds immediately. */
static void dispatch_headers(struct client *c)
{
	struct http_server *s = c->server;
	struct http_request_limits limits = {0};

	c->dispatched = true;
	c->arrived_us = server_now_us(s);
	s->ops.on_headers(s->ops.arg, c->slot.id, &c->conn.request->head, &limits);
	if (c->closing || c->conn.state != HTTP_CONN_HEAD_DONE || c->deferred)
		return;
	c->dispatched = false;
	c->accepted = true;
	http_conn_accept_body(&c->conn, server_now_us(s), &limits);
}

static void dispatch_request(struct client *c)
{
	static const struct http_field retry_after[] = {{"Retry-After", "1"}, {NULL, NULL}};
	static const char text[] =
	    "Service Unavailable: too many requests are being served. " HTTP_RESEND_WARNING "\n";
	static const struct http_response unavailable = {.code = 503,
	                                                 .content_type =
	                                                     "text/plain; charset=utf-8",
	                                                 .headers = retry_after,
	                                                 .body = text,
	                                                 .len = sizeof text - 1};
	struct http_server *s = c->server;

	if (c->conn.long_running && conn_limiter_protected_count(s->limiter) >= s->max_protected) {
		s->rejected++;
		http_conn_respond(&c->conn, server_now_us(s), &unavailable);
		return;
	}
	c->accepted = false;
	c->dispatched = true;
	s->ops.on_request(s->ops.arg, c->slot.id, c->conn.request);
}

/* Parse buffered input and invoke the application's callbacks, which may respond synchronously. */
static void process_input(struct client *c)
{
	const struct http_server *s = c->server;
	enum http_conn_state state = http_conn_advance(&c->conn, server_now_us(s));

	if (state == HTTP_CONN_HEAD_DONE && !c->deferred) {
		dispatch_headers(c);
		if (c->closing || c->conn.state != HTTP_CONN_BODY)
			return;
		state = http_conn_advance(&c->conn, server_now_us(s));
	}
	if (state == HTTP_CONN_HANDLING && !c->dispatched)
		dispatch_request(c);
}

/* Process at most one request, then send as much output as the socket accepts. */
static void serve_client(struct client *c)
{
	struct http_server *s = c->server;
	size_t unsent;
	INPUT_SCOPE((struct input_source){.address = c->peer_text});

	/* Only a timeout or an eviction schedules a client during its handshake. */
	if (c->handshaking || c->shed ||
	    (http_socket_has_input(&c->socket, &c->conn) &&
	     !http_socket_receive(&c->socket, &c->conn, server_now_us(s), s->read_buf))) {
		client_close(c);
		return;
	}
	process_input(c);
	http_conn_release_request(&c->conn);
	if (c->closing)
		return;
	if (!http_socket_send(&c->socket, &c->conn, server_now_us(s))) {
		client_close(c);
		return;
	}
	account_memory(c);
	report_abort(c);
	if (c->conn.state == HTTP_CONN_CLOSED) {
		client_close(c);
		return;
	}
	(void)http_conn_pending_output(&c->conn, &unsent);
	if (c->write_blocked && unsent <= LOW_WATERMARK) {
		c->write_blocked = false;
		if (c->dispatched && s->ops.on_drain != NULL)
			s->ops.on_drain(s->ops.arg, c->slot.id);
	}
	if (!c->closing &&
	    (http_conn_can_advance(&c->conn) || http_socket_has_input(&c->socket, &c->conn)))
		schedule_next_turn(c);
	update_wait_state(c);
}

static void on_idle(uv_idle_t *idle)
{
	struct http_server *s = idle->data;

	(void)uv_idle_stop(idle);
	s->arrivals_spent_us = 0;
	run_ready_queue(s);
}

static void on_pause_expired(uv_timer_t *timer)
{
	run_ready_queue(timer->data);
}

/* Yield to other work on the event loop at the end of a time slice. */
static void yield_loop(struct http_server *s)
{
	s->spent_us = 0;
	if (s->config.dedicated_loop) {
		(void)uv_idle_start(&s->idle, on_idle);
		return;
	}
	uv_update_time(s->loop);
	(void)uv_timer_start(&s->pause_timer, on_pause_expired, HTTP_PAUSE_MS, 0);
}

/* Take a client out of its queue, serve it, and return the time that this took. */
static int64_t take_turn(struct client *c)
{
	const int64_t since_us = server_now_us(c->server);

	queue_remove(&c->ready_link);
	serve_client(c);
	return server_now_us(c->server) - since_us;
}

static bool has_arrivals(const struct http_server *s)
{
	return !queue_empty(&s->arrivals[LANE_OTHER]) || !queue_empty(&s->arrivals[LANE_GET]);
}

/* Requires has_arrivals(). */
static struct client *next_arrival(struct http_server *s)
{
	const enum lane next = s->last_lane == LANE_GET ? LANE_OTHER : LANE_GET;

	if (!queue_empty(&s->arrivals[next]))
		s->last_lane = next;
	return CONTAINER_OF(s->arrivals[s->last_lane].next, struct client, ready_link);
}

static void serve_arrivals(struct http_server *s)
{
	while (s->arrivals_spent_us < HTTP_TIME_SLICE_US && !s->closing && has_arrivals(s)) {
		struct client *c = next_arrival(s);
		const int64_t took_us = take_turn(c);

		s->arrivals_spent_us +=
		    c->dispatched ? UNFINISHED_ARRIVAL_WEIGHT * took_us : took_us;
	}
	if (has_arrivals(s))
		s->backlog_until_us = server_now_us(s) + BACKLOG_MEMORY_US;
}

/* Serve ready clients round-robin, one request each, because a client can pipeline thousands of
 * requests. */
static void run_ready_queue(struct http_server *s)
{
	struct client *c;

	if (s->running || s->closing || uv_is_active((uv_handle_t *)&s->pause_timer))
		return;
	s->running = true;
	serve_arrivals(s);
	while (s->spent_us < HTTP_TIME_SLICE_US && !s->closing &&
	       (c = QUEUE_FIRST(struct client, &s->ready, ready_link)) != NULL)
		s->spent_us += take_turn(c);
	s->running = false;
	if (s->closing)
		return;
	if (s->spent_us >= HTTP_TIME_SLICE_US || s->arrivals_spent_us >= HTTP_TIME_SLICE_US ||
	    has_arrivals(s))
		yield_loop(s);
}

/* Find a connection whose request the application owns, and schedule it so that its output is sent
 * in one batch on the next loop iteration. Returns NULL if the connection is closed or closing. */
static struct client *find_and_schedule(struct http_server *s, uint64_t connection)
{
	struct conn_slot *slot = conn_limiter_find(s->limiter, connection);
	struct client *c;

	if (slot == NULL)
		return NULL;
	c = CONTAINER_OF(slot, struct client, slot);
	assert(c->dispatched);
	schedule_client(c);
	if (!s->running)
		(void)uv_idle_start(&s->idle, on_idle);
	return c;
}

void http_server_defer_headers(struct http_server *s, uint64_t connection)
{
	struct client *c =
	    CONTAINER_OF(conn_limiter_find(s->limiter, connection), struct client, slot);

	c->deferred = true;
	c->conn.long_running = false; /* not yet entitled to protection from eviction */
}

void http_server_resume_headers(struct http_server *s, uint64_t connection)
{
	struct client *c = find_and_schedule(s, connection);

	if (c != NULL)
		c->deferred = false;
}

void http_server_respond(struct http_server *s, uint64_t connection,
                         const struct http_response *response)
{
	struct client *c = find_and_schedule(s, connection);

	if (c == NULL)
		return;
	c->dispatched = c->deferred = c->is_probe = false;
	/* The request may have been aborted in the meantime. */
	if (c->conn.state == HTTP_CONN_HANDLING || c->conn.state == HTTP_CONN_HEAD_DONE)
		http_conn_respond(&c->conn, server_now_us(s), response);
	account_memory(c);
}

void http_server_begin_stream(struct http_server *s, uint64_t connection,
                              const struct http_response *head)
{
	struct client *c = find_and_schedule(s, connection);

	if (c != NULL && c->conn.state == HTTP_CONN_HANDLING)
		http_conn_begin_stream(&c->conn, server_now_us(s), head);
}

void http_server_begin_passthrough(struct http_server *s, uint64_t connection)
{
	struct client *c = find_and_schedule(s, connection);

	if (c != NULL && c->conn.state == HTTP_CONN_HANDLING)
		http_conn_begin_passthrough(&c->conn, server_now_us(s));
}

bool http_server_write(struct http_server *s, uint64_t connection, const void *bytes, size_t len)
{
	struct client *c = find_and_schedule(s, connection);
	size_t unsent;

	if (c == NULL)
		return false;
	http_conn_write(&c->conn, server_now_us(s), bytes, len);
	account_memory(c);
	(void)http_conn_pending_output(&c->conn, &unsent);
	c->write_blocked = unsent > HTTP_OUT_HIGH_WATER || c->conn.state == HTTP_CONN_CLOSED;
	return !c->write_blocked;
}

void http_server_end_stream(struct http_server *s, uint64_t connection)
{
	struct client *c = find_and_schedule(s, connection);

	if (c == NULL)
		return;
	c->dispatched = false;
	http_conn_end_stream(&c->conn, server_now_us(s));
}

void http_server_set_buffer_group(struct http_server *s, uint64_t connection, uint8_t group)
{
	struct conn_slot *slot = conn_limiter_find(s->limiter, connection);

	if (slot != NULL)
		budget_set_group(&CONTAINER_OF(slot, struct client, slot)->memory, group);
}

bool http_server_peer_address(const struct http_server *s, uint64_t connection, union address *ret)
{
	struct conn_slot *slot = conn_limiter_find(s->limiter, connection);

	if (slot != NULL)
		*ret = CONTAINER_OF(slot, struct client, slot)->peer;
	return slot != NULL;
}

/* Handle expired timeouts. Each queue is in deadline order, so the scan stops at the first
 * unexpired client. */
static void on_tick(uv_timer_t *timer)
{
	struct http_server *s = timer->data;
	const int64_t now_us = server_now_us(s);
	struct client *c;

	for (enum http_wait wait = HTTP_WAIT_NONE; wait < HTTP_WAIT_COUNT; wait++) {
		while ((c = QUEUE_FIRST(struct client, &s->timeouts[wait], timeout_link)) != NULL) {
			if (now_us - c->since_us < http_wait_timeout_us[wait])
				break;
			queue_remove(&c->timeout_link);
			c->wait = HTTP_WAIT_NONE;
			/* Do not time out a client that is waiting for the server. */
			if (queue_empty(&c->ready_link))
				http_conn_tick(&c->conn, now_us);
			schedule_client(c);
		}
	}
	run_ready_queue(s);
}

static enum status on_accept(void *arg, int fd, const union address *from)
{
	struct http_server *s = arg;
	struct client *c = xcalloc(1, sizeof *c);
	const int64_t now_us = server_now_us(s);

	if (http_socket_open(&c->socket, s->loop, fd) != ST_OK) {
		s->rejected++;
		free(c);
		return ST_NOMEM;
	}
	c->socket.poll.data = c;
	c->server = s;
	c->memory = (struct budget_holder){.budget = &s->buffers, .evict = on_memory_evicted};
	queue_init(&c->ready_link);
	queue_init(&c->timeout_link);
	http_conn_init(&c->conn, now_us);
	c->peer = *from;
	address_text(from, c->peer_text);
	s->open_handles++;
	conn_limiter_add(s->limiter, &c->slot, address_network(from), now_us / 1000);
	/* Poll for the first bytes, which are those of the handshake with TLS. */
	http_socket_update_poll(&c->socket, &c->conn, on_socket_event);
	c->handshaking = s->config.tls != NULL;
	if (!uv_is_active((uv_handle_t *)&s->tick_timer))
		(void)uv_timer_start(&s->tick_timer, on_tick, HTTP_TICK_MS, HTTP_TICK_MS);
	update_wait_state(c);
	return ST_OK;
}

static void on_evict(void *arg, struct conn_slot *slot)
{
	struct http_server *s = arg;

	s->evicted++;
	client_close(CONTAINER_OF(slot, struct client, slot));
}

static void on_reject(void *arg, const union address *from)
{
	struct http_server *s = arg;

	(void)from;
	s->rejected++;
}

static int64_t server_now_ms(void *arg)
{
	return server_now_us(arg) / 1000;
}

static void on_handle_closed(uv_handle_t *handle)
{
	handle_closed(handle->data);
}

static void on_listener_closed(void *arg)
{
	handle_closed(arg);
}

/* Create a server on the listening socket fd. Takes ownership of fd on success. */
static enum status server_create(struct uv_loop_s *loop, int fd,
                                 const struct http_server_config *config,
                                 const struct http_server_ops *ops, struct http_server **ret)
{
	const unsigned max_slots =
	    listener_http_conn_limit(config->max_connections + HTTP_EVICTABLE_SLOTS);
	const struct conn_limits limits = {max_slots, max_slots, max_slots, CONN_EVICTION_GRACE_MS};
	struct http_server *s = xcalloc(1, sizeof *s);
	const struct listener_ops accept_ops = {.arg = s,
	                                        .on_accept = on_accept,
	                                        .evict = on_evict,
	                                        .on_reject = on_reject,
	                                        .now_ms = server_now_ms,
	                                        .eager = ops->is_probe != NULL};
	enum status st;

	s->ops = *ops;
	s->loop = loop;
	s->config = *config;
	s->max_slots = max_slots;
	s->max_protected = max_slots - MIN(max_slots / EVICTABLE_DIVISOR, HTTP_EVICTABLE_SLOTS);
	s->max_protected = MIN(s->max_protected, config->max_connections);
	budget_init(&s->buffers,
	            config->buffer_bytes_max > 0 ? config->buffer_bytes_max : HTTP_BUFFERED_MAX);
	queue_init(&s->ready);
	for (enum lane lane = 0; lane < LANES; lane++)
		queue_init(&s->arrivals[lane]);
	handshake_pacer_init(&s->pacer, HANDSHAKE_TIME_DIVISOR);
	for (enum http_wait wait = HTTP_WAIT_NONE; wait < HTTP_WAIT_COUNT; wait++)
		queue_init(&s->timeouts[wait]);
	st = conn_limiter_new(&limits, &s->limiter);
	if (st == ST_OK)
		st = listener_open(loop, fd, s->limiter, &accept_ops, &s->listener);
	if (st != ST_OK) {
		http_server_free(s);
		return st;
	}
	/* These libuv initializers cannot fail. */
	(void)uv_timer_init(loop, &s->tick_timer);
	(void)uv_timer_init(loop, &s->pause_timer);
	(void)uv_timer_init(loop, &s->handshake_timer);
	(void)uv_idle_init(loop, &s->idle);
	s->tick_timer.data = s;
	s->pause_timer.data = s;
	s->handshake_timer.data = s;
	s->idle.data = s;
	s->open_handles = 5;
	*ret = s;
	return ST_OK;
}

enum status http_server_open(struct uv_loop_s *loop, const struct http_server_config *config,
                             const struct http_server_ops *ops, struct http_server **ret)
{
	enum status st;
	int fd;

	assert(config->max_connections > 0 && config->max_connections <= HTTP_CONNECTIONS_MAX);
	st = net_socket_listen(config->interface, config->port, &fd);
	if (st != ST_OK)
		return st;
	net_socket_tune_clients(fd);
	st = server_create(loop, fd, config, ops, ret);
	if (st != ST_OK)
		close(fd);
	return st;
}

void http_server_stop_accepting(struct http_server *s)
{
	if (s->listener != NULL)
		listener_close(s->listener, on_listener_closed, s);
	s->listener = NULL;
}

void http_server_close_idle(struct http_server *s)
{
	QUEUE_EACH (struct client, c, &s->timeouts[HTTP_WAIT_REQUEST], timeout_link) {
		if (http_conn_is_idle(&c->conn))
			client_close(c);
	}
}

void http_server_each_long_running(struct http_server *s,
                                   void (*visit)(void *arg, uint64_t connection,
                                                 int64_t arrived_us),
                                   void *arg)
{
	struct conn_slot *slot;
	size_t at = 0;

	while ((slot = conn_limiter_next(s->limiter, &at)) != NULL) {
		const struct client *c = CONTAINER_OF(slot, struct client, slot);
		size_t unsent;

		if (c->conn.long_running && (c->dispatched || c->conn.request != NULL ||
		                             http_conn_pending_output(&c->conn, &unsent) != NULL))
			visit(arg, slot->id, c->arrived_us);
	}
}

void http_server_close_long_running(struct http_server *s,
                                    bool (*keep)(void *arg, uint64_t connection), void *arg)
{
	struct conn_slot *slot;
	size_t at = 0;

	while ((slot = conn_limiter_next(s->limiter, &at)) != NULL) {
		struct client *c = CONTAINER_OF(slot, struct client, slot);

		if (c->conn.long_running && c->dispatched && !keep(arg, slot->id))
			client_close(c);
	}
}

bool http_server_expects_request(const struct http_server *s, int64_t since_us)
{
	static const enum http_wait waits[] = {HTTP_WAIT_REQUEST, HTTP_WAIT_HEAD};

	for (size_t i = 0; i < ARRAY_LEN(waits); i++) {
		const struct queue *waiting = &s->timeouts[waits[i]];

		if (!queue_empty(waiting) &&
		    CONTAINER_OF(waiting->prev, struct client, timeout_link)->since_us >= since_us)
			return true;
	}
	return false;
}

void http_server_disconnect_all(struct http_server *s)
{
	struct conn_slot *slot;
	size_t at = 0;

	http_server_stop_accepting(s);
	while ((slot = conn_limiter_next(s->limiter, &at)) != NULL) {
		struct client *c = CONTAINER_OF(slot, struct client, slot);

		(void)http_socket_send(&c->socket, &c->conn, server_now_us(s));
		client_close(c);
	}
}

void http_server_get_stats(const struct http_server *s, struct http_server_stats *ret)
{
	*ret = (struct http_server_stats){.connections = conn_limiter_count(s->limiter),
	                                  .max_connections = s->max_slots,
	                                  .evicted = s->evicted,
	                                  .rejected = s->rejected,
	                                  .shed = s->shed,
	                                  .buffers = s->buffers.stats};
	ret->busiest_connections = conn_limiter_busiest_address(s->limiter, &ret->busiest_network);
}

int64_t http_server_queue_delay_us(const struct http_server *s)
{
	const int64_t now_us = server_now_us(s);
	int64_t delay_us = 0;

	for (enum lane lane = 0; lane < LANES; lane++) {
		const struct client *c = QUEUE_FIRST(struct client, &s->arrivals[lane], ready_link);

		if (c != NULL && now_us - c->queued_us > delay_us)
			delay_us = now_us - c->queued_us;
	}
	if (handshake_pacer_delay_ms(&s->pacer, now_us) >= 0)
		delay_us += s->handshake_delay_us;
	return delay_us;
}

void http_server_close(struct http_server *s, void (*closed_cb)(void *arg), void *arg)
{
	assert(!s->closing);
	s->closing = true;
	s->closed_cb = closed_cb;
	s->closed_arg = arg;
	http_server_disconnect_all(s);
	uv_close((uv_handle_t *)&s->tick_timer, on_handle_closed);
	uv_close((uv_handle_t *)&s->pause_timer, on_handle_closed);
	uv_close((uv_handle_t *)&s->handshake_timer, on_handle_closed);
	uv_close((uv_handle_t *)&s->idle, on_handle_closed);
}

void http_server_free(struct http_server *s)
{
	if (s == NULL)
		return;
	conn_limiter_free(s->limiter);
	free(s);
}
