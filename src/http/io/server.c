#include "http/io/server.h"

#include <assert.h>
#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include "base/queue.h"
#include "http/io/socket.h"
#include "net/listener.h"
#include "net/socket.h"

enum {
	LOANED_PART = 4,            /* with a low limit, 1/4 of the slots stay evictable */
	ROOM = HTTP_AHEAD_MAX / 2,  /* unsent bytes at which on_drain fires */
	HEAVY = 4 * HTTP_AHEAD_MAX, /* smallest buffer worth shedding */
};

struct peer {
	struct http_socket socket;
	struct http_server *server;
	struct queue ready;  /* in server->ready, or unlinked */
	struct queue due;    /* in one of server->timeouts, or unlinked */
	enum http_wait wait; /* what the server has been waiting for since since_us */
	int64_t since_us;
	struct place place;
	struct http_conn conn;
	size_t held; /* this connection's share of server->buffered */
	bool asked;  /* the application owns the request or its stream */
	bool full;   /* the application is waiting for on_drain */
	bool closing;
	bool local; /* connected from a loopback address */
};

struct http_server {
	struct uv_loop_s *loop;
	struct listener *listener; /* NULL once the server stops accepting */
	struct places *places;
	struct http_server_config config;
	unsigned places_max;
	unsigned kept_max;  /* slots that may be protected from eviction */
	uv_timer_t tick;    /* checks timeouts while any connection is open */
	uv_idle_t turn;     /* runs the ready queue on the next loop iteration */
	uv_timer_t rest;    /* active while the server yields the loop */
	struct queue ready; /* clients that may have work, served round-robin */
	/* Clients that the server is waiting for: one queue per kind of wait, oldest first. */
	struct queue due[HTTP_WAITS];
	int64_t spent_us; /* time spent serving clients since the last pause */
	bool running;     /* prevents reentry into run_ready_queue() */
	struct http_server_ops ops;
	size_t held; /* buffer bytes of all connections */
	uint64_t displaced;
	uint64_t refused;
	uint64_t shed;
	unsigned open_handles;
	bool closing;
	void (*closed_cb)(void *arg);
	void *closed_arg;
	uint8_t chunk[HTTP_READ_MAX]; /* shared by all connections */
};

static int64_t now_of(const struct http_server *s)
{
	return s->ops.now_us(s->ops.arg);
}

static void handle_closed(struct http_server *s)
{
	if (--s->open_handles == 0 && s->closing)
		s->closed_cb(s->closed_arg);
}

static void peer_closed(uv_handle_t *handle)
{
	struct peer *p = handle->data;
	struct http_server *s = p->server;

	free(p);
	handle_closed(s);
}

static void peer_close(struct peer *p)
{
	struct http_server *s = p->server;
	const uint64_t connection = p->place.number;

	if (p->closing)
		return;
	p->closing = true;
	queue_remove(&p->ready);
	queue_remove(&p->due);
	places_leave(s->places, &p->place);
	s->held -= p->held;
	http_conn_close(&p->conn);
	http_socket_close(&p->socket, peer_closed);
	if (places_taken(s->places) == 0)
		uv_timer_stop(&s->tick);
	if (p->asked && s->ops.gone != NULL && !s->closing)
		s->ops.gone(s->ops.arg, connection);
}

static void on_event(uv_poll_t *poll, int status, int events);

/* Update the client's poll events, timeout queue and eviction rank to match its connection
 * state. */
static void settle(struct peer *p)
{
	static const enum place_rank ranks[HTTP_WAITS] = {
	    [HTTP_WAIT_NONE] = PLACE_BUSY,    [HTTP_WAIT_REQUEST] = PLACE_IDLE,
	    [HTTP_WAIT_HEAD] = PLACE_SLOW,    [HTTP_WAIT_BODY] = PLACE_WAITING,
	    [HTTP_WAIT_TAKE] = PLACE_WAITING, [HTTP_WAIT_END] = PLACE_WAITING,
	};
	struct http_server *s = p->server;
	int64_t since_us = 0;
	enum http_wait wait;
	enum place_rank rank;

	if (p->closing)
		return;
	http_socket_wait(&p->socket, &p->conn, on_event);
	wait = http_conn_waits(&p->conn, &since_us);
	/* A client in the ready queue is waiting for the server, so it does not count as slow. */
	rank = queue_empty(&p->ready) ? ranks[wait] : PLACE_BUSY;
	if (wait != p->wait || since_us != p->since_us) {
		queue_remove(&p->due);
		if (wait != HTTP_WAIT_NONE)
			queue_push(&s->due[wait], &p->due);
		p->wait = wait;
		p->since_us = since_us;
	}
	if (p->asked && p->conn.is_long)
		rank = PLACE_KEPT;
	if (rank == p->place.rank && rank >= PLACE_BUSY)
		return;
	places_move(s->places, &p->place, rank, (rank >= PLACE_BUSY ? now_of(s) : since_us) / 1000);
}

/* Add the client to the ready queue unless it is already there. */
static void make_ready(struct peer *p)
{
	if (!p->closing && queue_empty(&p->ready))
		queue_push(&p->server->ready, &p->ready);
}

static void run(struct http_server *s);

static void on_event(uv_poll_t *poll, int status, int events)
{
	struct peer *p = poll->data;
	struct http_server *s = p->server;

	/* A hangup while a request is being served means that the client abandoned the response. */
	if (status != 0 || (events & UV_DISCONNECT) != 0 ||
	    ((events & UV_READABLE) != 0 &&
	     !http_socket_receive(&p->socket, &p->conn, now_of(s), s->chunk)))
		peer_close(p);
	make_ready(p);
	settle(p);
	run(s);
}

/* Pass the request headers to the application, which sets limits or responds immediately. */
static void decide(struct peer *p)
{
	struct http_server *s = p->server;
	struct http_terms terms = {0};

	p->asked = true;
	s->ops.head(s->ops.arg, p->place.number, &p->conn.request->head, &terms);
	if (p->conn.state != HTTP_CONN_DECIDE)
		return;
	p->asked = false;
	http_conn_accept(&p->conn, now_of(s), &terms);
}

static void ask(struct peer *p)
{
	static const struct http_field later[] = {{"Retry-After", "1"}, {NULL, NULL}};
	static const char text[] = "Service Unavailable: too many requests are being served\n";
	static const struct http_answer full = {.code = 503,
	                                        .type = "text/plain; charset=utf-8",
	                                        .fields = later,
	                                        .body = text,
	                                        .len = sizeof text - 1};
	struct http_server *s = p->server;

	if (p->conn.is_long && places_kept(s->places) >= s->kept_max) {
		s->refused++;
		http_conn_answer(&p->conn, now_of(s), &full);
		return;
	}
	p->asked = true;
	s->ops.request(s->ops.arg, p->place.number, p->conn.request);
}

/* Update the memory accounting, and shed this connection if it is large and the total exceeds the
 * limit. */
static void weigh(struct peer *p)
{
	struct http_server *s = p->server;
	const size_t held = http_conn_held(&p->conn);

	s->held += held - p->held;
	p->held = held;
	if (s->held <= HTTP_HELD_MAX || held < HEAVY || !http_conn_shed(&p->conn, now_of(s)))
		return;
	s->refused++;
	s->shed++;
	make_ready(p);
}

/* Parse buffered input and invoke the application's callbacks, which may respond synchronously. */
static void present(struct peer *p)
{
	const struct http_server *s = p->server;
	enum http_conn_state state = http_conn_next(&p->conn, now_of(s));

	if (state == HTTP_CONN_DECIDE) {
		decide(p);
		if (p->closing || p->conn.state != HTTP_CONN_BODY)
			return;
		state = http_conn_next(&p->conn, now_of(s));
	}
	if (state == HTTP_CONN_ASKED && !p->asked)
		ask(p);
}

/* Process at most one request, then send as much output as the socket accepts. */
static void serve(struct peer *p)
{
	struct http_server *s = p->server;
	size_t unsent;

	present(p);
	if (p->closing)
		return;
	if (!http_socket_send(&p->socket, &p->conn, now_of(s))) {
		peer_close(p);
		return;
	}
	weigh(p);
	if (p->conn.state == HTTP_CONN_CLOSED) {
		peer_close(p);
		return;
	}
	(void)http_conn_out(&p->conn, &unsent);
	if (p->full && unsent <= ROOM) {
		p->full = false;
		if (p->asked && s->ops.drained != NULL)
			s->ops.drained(s->ops.arg, p->place.number);
	}
	if (!p->closing && http_conn_is_ready(&p->conn))
		make_ready(p);
	settle(p);
}

static void on_turn(uv_idle_t *turn)
{
	(void)uv_idle_stop(turn);
	run(turn->data);
}

static void on_rested(uv_timer_t *timer)
{
	run(timer->data);
}

/* Yield to other work on the event loop at the end of a time slice. */
static void pause_running(struct http_server *s)
{
	s->spent_us = 0;
	if (s->config.alone) {
		(void)uv_idle_start(&s->turn, on_turn);
		return;
	}
	uv_update_time(s->loop);
	(void)uv_timer_start(&s->rest, on_rested, HTTP_REST_MS, 0);
}

/* Serve ready clients round-robin, one request each, because a client can pipeline thousands of
 * requests. */
static void run(struct http_server *s)
{
	struct queue *front;

	if (s->running || s->closing || uv_is_active((uv_handle_t *)&s->rest))
		return;
	s->running = true;
	while (s->spent_us < HTTP_SLICE_US && !s->closing &&
	       (front = queue_front(&s->ready)) != NULL) {
		struct peer *p = CONTAINER_OF(front, struct peer, ready);
		const int64_t since_us = now_of(s);

		queue_remove(&p->ready);
		serve(p);
		s->spent_us += now_of(s) - since_us;
	}
	s->running = false;
	if (s->spent_us >= HTTP_SLICE_US && !s->closing)
		pause_running(s);
}

/* Find a connection whose request the application owns, and schedule it so that its output is sent
 * in one batch on the next loop iteration. Returns NULL if the connection is closed or closing. */
static struct peer *owned(struct http_server *s, uint64_t connection)
{
	struct place *place = places_find(s->places, connection);
	struct peer *p;

	if (place == NULL)
		return NULL;
	p = CONTAINER_OF(place, struct peer, place);
	assert(p->asked);
	make_ready(p);
	if (!s->running)
		(void)uv_idle_start(&s->turn, on_turn);
	return p;
}

void http_server_answer(struct http_server *s, uint64_t connection,
                        const struct http_answer *answer)
{
	struct peer *p = owned(s, connection);

	if (p == NULL)
		return;
	p->asked = false;
	/* The request may have been aborted in the meantime. */
	if (p->conn.state == HTTP_CONN_ASKED || p->conn.state == HTTP_CONN_DECIDE)
		http_conn_answer(&p->conn, now_of(s), answer);
}

void http_server_begin(struct http_server *s, uint64_t connection, const struct http_answer *head)
{
	struct peer *p = owned(s, connection);

	if (p != NULL && p->conn.state == HTTP_CONN_ASKED)
		http_conn_begin(&p->conn, now_of(s), head);
}

void http_server_pass(struct http_server *s, uint64_t connection)
{
	struct peer *p = owned(s, connection);

	if (p != NULL && p->conn.state == HTTP_CONN_ASKED)
		http_conn_pass(&p->conn, now_of(s));
}

bool http_server_write(struct http_server *s, uint64_t connection, const void *bytes, size_t len)
{
	struct peer *p = owned(s, connection);
	size_t unsent;

	if (p == NULL)
		return false;
	http_conn_write(&p->conn, now_of(s), bytes, len);
	(void)http_conn_out(&p->conn, &unsent);
	p->full = unsent > HTTP_AHEAD_MAX;
	return !p->full;
}

void http_server_end(struct http_server *s, uint64_t connection)
{
	struct peer *p = owned(s, connection);

	if (p == NULL)
		return;
	p->asked = false;
	http_conn_end(&p->conn, now_of(s));
}

bool http_server_is_local(const struct http_server *s, uint64_t connection)
{
	struct place *place = places_find(s->places, connection);

	return place != NULL && CONTAINER_OF(place, struct peer, place)->local;
}

/* Handle expired timeouts. Each queue is in deadline order, so the scan stops at the first
 * unexpired client. */
static void on_tick(uv_timer_t *timer)
{
	struct http_server *s = timer->data;
	const int64_t now_us = now_of(s);
	struct queue *front;

	for (enum http_wait wait = HTTP_WAIT_NONE; wait < HTTP_WAITS; wait++) {
		while ((front = queue_front(&s->due[wait])) != NULL) {
			struct peer *p = CONTAINER_OF(front, struct peer, due);

			if (now_us - p->since_us < http_wait_max_us[wait])
				break;
			queue_remove(&p->due);
			p->wait = HTTP_WAIT_NONE;
			/* Do not time out a client that is waiting for the server. */
			if (queue_empty(&p->ready))
				http_conn_tick(&p->conn, now_us);
			make_ready(p);
		}
	}
	run(s);
}

static enum status on_came(void *arg, int fd, const union address *from)
{
	struct http_server *s = arg;
	struct peer *p = calloc(1, sizeof *p);
	const int64_t now_us = now_of(s);

	if (p == NULL || http_socket_open(&p->socket, s->loop, fd) != ST_OK) {
		s->refused++;
		free(p);
		return ST_NOMEM;
	}
	p->socket.poll.data = p;
	p->server = s;
	queue_init(&p->ready);
	queue_init(&p->due);
	http_conn_init(&p->conn, now_us);
	p->local = address_is_loopback(from);
	s->open_handles++;
	places_enter(s->places, &p->place, address_network(from), now_us / 1000);
	if (!uv_is_active((uv_handle_t *)&s->tick))
		(void)uv_timer_start(&s->tick, on_tick, HTTP_TICK_MS, HTTP_TICK_MS);
	settle(p);
	return ST_OK;
}

static void on_leave(void *arg, struct place *place)
{
	struct http_server *s = arg;

	s->displaced++;
	peer_close(CONTAINER_OF(place, struct peer, place));
}

static void on_refused(void *arg, const union address *from)
{
	struct http_server *s = arg;

	(void)from;
	s->refused++;
}

static int64_t now_ms_of(void *arg)
{
	return now_of(arg) / 1000;
}

static void on_handle_closed(uv_handle_t *handle)
{
	handle_closed(handle->data);
}

static void on_listener_closed(void *arg)
{
	handle_closed(arg);
}

static unsigned smaller(unsigned a, unsigned b)
{
	return a < b ? a : b;
}

/* Create a server on the listening socket fd. Takes ownership of fd on success. */
static enum status serve_on(struct uv_loop_s *loop, int fd, const struct http_server_config *config,
                            const struct http_server_ops *ops, struct http_server **ret)
{
	const unsigned most = listener_places_http(config->connections + HTTP_PLACES_LOANED);
	const struct places_limits limits = {most, most, most, PLACES_GRACE_MS};
	struct http_server *s = calloc(1, sizeof *s);
	const struct listener_ops accepts = {.arg = s,
	                                     .came = on_came,
	                                     .leave = on_leave,
	                                     .refused = on_refused,
	                                     .now_ms = now_ms_of};
	enum status st;

	if (s == NULL)
		return ST_NOMEM;
	s->ops = *ops;
	s->loop = loop;
	s->config = *config;
	s->places_max = most;
	s->kept_max = most - smaller(most / LOANED_PART, HTTP_PLACES_LOANED);
	s->kept_max = smaller(s->kept_max, config->connections);
	queue_init(&s->ready);
	for (enum http_wait wait = HTTP_WAIT_NONE; wait < HTTP_WAITS; wait++)
		queue_init(&s->due[wait]);
	st = places_new(&limits, &s->places);
	if (st == ST_OK)
		st = listener_open(loop, fd, s->places, &accepts, &s->listener);
	if (st != ST_OK) {
		http_server_free(s);
		return st;
	}
	/* These libuv initializers cannot fail. */
	(void)uv_timer_init(loop, &s->tick);
	(void)uv_timer_init(loop, &s->rest);
	(void)uv_idle_init(loop, &s->turn);
	s->tick.data = s;
	s->rest.data = s;
	s->turn.data = s;
	s->open_handles = 4;
	*ret = s;
	return ST_OK;
}

enum status http_server_open(struct uv_loop_s *loop, const struct http_server_config *config,
                             const struct http_server_ops *ops, struct http_server **ret)
{
	enum status st;
	int fd;

	assert(config->connections > 0 && config->connections <= HTTP_CONNECTIONS_MAX);
	st = net_socket_listen(config->interface, config->port, &fd);
	if (st != ST_OK)
		return st;
	net_socket_tune_clients(fd);
	st = serve_on(loop, fd, config, ops, ret);
	if (st != ST_OK)
		close(fd);
	return st;
}

enum status http_server_share(const struct http_server *of, struct uv_loop_s *loop,
                              const struct http_server_ops *ops, struct http_server **ret)
{
	const int fd = listener_share(of->listener);
	enum status st = ST_IO;

	if (fd < 0)
		return st;
	st = serve_on(loop, fd, &of->config, ops, ret);
	if (st != ST_OK)
		close(fd);
	return st;
}

void http_server_leave(struct http_server *s)
{
	if (s->listener != NULL)
		listener_close(s->listener, on_listener_closed, s);
	s->listener = NULL;
}

void http_server_close_idle(struct http_server *s)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &s->due[HTTP_WAIT_REQUEST]) {
		struct peer *p = CONTAINER_OF(pos, struct peer, due);

		if (http_conn_is_idle(&p->conn))
			peer_close(p);
	}
}

void http_server_counts(const struct http_server *s, struct http_server_counts *ret)
{
	*ret = (struct http_server_counts){.connections = places_taken(s->places),
	                                   .places = s->places_max,
	                                   .displaced = s->displaced,
	                                   .refused = s->refused,
	                                   .shed = s->shed};
	ret->busiest_places = places_busiest(s->places, &ret->busiest);
}

void http_server_close(struct http_server *s, void (*closed_cb)(void *arg), void *arg)
{
	struct place *place;
	size_t at = 0;

	assert(!s->closing);
	s->closing = true;
	s->closed_cb = closed_cb;
	s->closed_arg = arg;
	while ((place = places_next(s->places, &at)) != NULL) {
		struct peer *p = CONTAINER_OF(place, struct peer, place);

		(void)http_socket_send(&p->socket, &p->conn, now_of(s));
		peer_close(p);
	}
	http_server_leave(s);
	uv_close((uv_handle_t *)&s->tick, on_handle_closed);
	uv_close((uv_handle_t *)&s->rest, on_handle_closed);
	uv_close((uv_handle_t *)&s->turn, on_handle_closed);
}

void http_server_free(struct http_server *s)
{
	if (s == NULL)
		return;
	places_free(s->places);
	free(s);
}
