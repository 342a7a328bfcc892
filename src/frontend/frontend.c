#include "frontend/frontend.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "frontend/internal.h"
#include "frontend/router.h"
#include "os/loop_thread.h"

/* --- Clients -------------------------------------------------------------------------------- */

static struct frontend_client *find_client(struct frontend *f, uint64_t connection)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &f->clients[connection % BUCKETS]) {
		struct frontend_client *c = CONTAINER_OF(pos, struct frontend_client, link);

		if (c->connection == connection)
			return c;
	}
	return NULL;
}

void frontend_attach(struct frontend *f, struct frontend_client *c, uint64_t connection)
{
	assert(c->gone != NULL);
	c->frontend = f;
	c->connection = connection;
	queue_push(&f->clients[connection % BUCKETS], &c->link);
}

void frontend_detach(struct frontend_client *c)
{
	queue_remove(&c->link);
}

static void on_gone(void *arg, uint64_t connection)
{
	struct frontend_client *c = find_client(arg, connection);

	if (c == NULL)
		return;
	frontend_detach(c);
	c->gone(c);
}

static void on_drained(void *arg, uint64_t connection)
{
	struct frontend_client *c = find_client(arg, connection);

	if (c != NULL && c->drained != NULL)
		c->drained(c);
}

static bool is_refusing(const struct frontend *f)
{
	return atomic_load_explicit(&f->refusing, memory_order_relaxed);
}

static void complete(struct frontend *f, struct http_answer *a)
{
	a->wall_s = f->ops.wall_ms(f->ops.arg) / 1000;
	a->close = a->close || a->code == 503 || is_refusing(f);
	metrics_http(f->counts.codes, a->code);
}

void frontend_answer(struct frontend *f, uint64_t connection, struct http_answer *answer)
{
	complete(f, answer);
	http_server_answer(f->http, connection, answer);
}

void frontend_begin(struct frontend *f, uint64_t connection, struct http_answer *head)
{
	complete(f, head);
	http_server_begin(f->http, connection, head);
}

bool frontend_write(struct frontend *f, uint64_t connection, const void *bytes, size_t len)
{
	return http_server_write(f->http, connection, bytes, len);
}

void frontend_end(struct frontend *f, uint64_t connection)
{
	http_server_end(f->http, connection);
}

/* --- Routes --------------------------------------------------------------------------------- */

static void on_head(void *arg, uint64_t connection, const struct http_head *head,
                    struct http_terms *ret)
{
	const struct route *r = route_of(arg, head);

	if (r == NULL || (r->verbs & 1U << head->verb) == 0)
		route_refuse(arg, connection, r);
	else if (r->admit == NULL || r->admit(arg, connection, head))
		*ret = r->terms;
}

static void on_request(void *arg, uint64_t connection, const struct http_request *q)
{
	route_of(arg, &q->head)->request(arg, connection, q);
}

/* --- Thread lifecycle and messaging ---------------------------------------------------------- */

static enum status open_services(struct frontend *f, struct uv_loop_s *loop)
{
	for (; f->n_services < FRONTEND_SERVICES_MAX; f->n_services++) {
		const struct frontend_service *service = &f->config.services[f->n_services];
		enum status st;

		if (service->ops == NULL)
			break;
		st = service->ops->open(service->arg, f, loop);
		if (st != ST_OK)
			return st;
	}
	return ST_OK;
}

static void close_services(struct frontend *f)
{
	while (f->n_services > 0) {
		const struct frontend_service *service = &f->config.services[--f->n_services];

		if (service->ops->close != NULL)
			service->ops->close(service->arg);
	}
}

static enum status on_open(void *arg, struct uv_loop_s *loop)
{
	struct frontend *f = arg;
	const struct http_server_ops ops = {.arg = f,
	                                    .head = on_head,
	                                    .request = on_request,
	                                    .gone = on_gone,
	                                    .drained = on_drained,
	                                    .now_us = f->ops.now_us};
	enum status st = open_services(f, loop);

	if (st == ST_OK)
		st = http_server_open(loop, &f->config.http, &ops, &f->http);
	if (st != ST_OK)
		close_services(f);
	return st;
}

static void on_tick(void *arg)
{
	struct frontend *f = arg;

	/* Repeat this on every tick, because a stream that began earlier leaves an idle connection
	 * when it ends. */
	if (is_refusing(f))
		http_server_close_idle(f->http);
	atomic_fetch_add_explicit(&f->ticks, 1, memory_order_relaxed);
	http_server_counts(f->http, &f->counts.http);
	if (!frontend_is_loading(f) && memcmp(&f->counts, &f->told, sizeof f->counts) != 0)
		asks_send_counts(f, 0, FRONTEND_PAGE_COUNTS);
	asks_refuse_late(f);
	asks_again(f);
	for (size_t i = 0; i < f->n_services; i++)
		f->config.services[i].ops->tick(f->config.services[i].arg);
}

static void nothing_left(void *arg)
{
	(void)arg; /* memory is released after the thread has ended */
}

/* Shut down the HTTP thread. Disconnect all clients and fail all pending replica requests, so that
 * the route handlers release their state. */
static void on_close(void *arg)
{
	struct frontend *f = arg;
	struct queue *one;

	for (size_t i = 0; i < BUCKETS; i++) {
		while ((one = queue_front(&f->clients[i])) != NULL)
			on_gone(f, CONTAINER_OF(one, struct frontend_client, link)->connection);
	}
	frontend_hold(f, false);
	/* Repeat, because completing an append submits the next one queued for its stream. */
	while (asks_refuse_all(f))
		;
	close_services(f);
	http_server_close(f->http, nothing_left, f);
}

static struct letter *on_requests(void *arg, struct letter *oldest)
{
	struct frontend *f = arg;
	const int64_t until_us = frontend_now_us(f) + SLICE_US;

	while (oldest != NULL) {
		struct port_request *r = CONTAINER_OF(oldest, struct port_request, letter);

		oldest = oldest->next;
		port_take(f->port, r);
		if (frontend_now_us(f) >= until_us)
			break;
	}
	return oldest;
}

static void on_reply(void *arg, struct port_reply *reply)
{
	struct frontend *f = arg;

	if (f->over) {
		free(reply);
		return;
	}
	atomic_fetch_add_explicit(&f->told_bytes, reply->len, memory_order_relaxed);
	thread_send_to(f->thread, &reply->letter);
}

static bool on_room(void *arg)
{
	const struct frontend *f = arg;

	return atomic_load_explicit(&f->told_bytes, memory_order_relaxed) < TOLD_BYTES_MAX;
}

static uint64_t on_page(void *arg, uint32_t page, const uint8_t *bytes, size_t len, struct buf *ret)
{
	const struct frontend *f = arg;

	return f->ops.page(f->ops.arg, page, bytes, len, ret);
}

enum status frontend_open(struct uv_loop_s *loop, const struct frontend_config *config,
                          const struct frontend_ops *ops, struct state *state,
                          struct frontend **ret)
{
	struct frontend *f = calloc(1, sizeof *f);
	const struct port_ops port = {
	    .arg = f, .reply = on_reply, .page = on_page, .room = on_room};
	const struct thread_ops thread = {.arg = f,
	                                  .open = on_open,
	                                  .take = asks_take_replies,
	                                  .tick = on_tick,
	                                  .close = on_close,
	                                  .hear = on_requests};
	enum status st;

	if (f == NULL)
		return ST_NOMEM;
	f->ops = *ops;
	f->calls.scale = SCALE_REQUEST;
	f->config = *config;
	for (size_t i = 0; i < BUCKETS; i++) {
		queue_init(&f->asks[i]);
		queue_init(&f->clients[i]);
	}
	queue_init(&f->pages);
	queue_init(&f->late);
	st = port_new(state, &port, &f->port);
	if (st == ST_OK)
		st = state_new_remote(config->owner, config->secret, asks_write, f, &f->state);
	if (st == ST_OK)
		st = thread_start(loop, &thread, &f->thread);
	if (st == ST_OK)
		*ret = f;
	else
		frontend_free(f);
	return st;
}

void frontend_turned(struct frontend *f, int64_t due_us)
{
	if (f == NULL)
		return;
	atomic_store_explicit(&f->due_us, due_us > 0 ? due_us : 1, memory_order_relaxed);
	port_turn(f->port, f->ops.now_us(f->ops.arg));
}

void frontend_set_refusing(struct frontend *f, bool refusing)
{
	if (f != NULL)
		atomic_store_explicit(&f->refusing, refusing, memory_order_relaxed);
}

uint64_t frontend_ticks(const struct frontend *f)
{
	return atomic_load_explicit(&f->ticks, memory_order_relaxed);
}

bool frontend_close(struct frontend *f)
{
	if (f == NULL)
		return true;
	f->over = thread_end(f->thread);
	return f->over;
}

void frontend_free(struct frontend *f)
{
	if (f == NULL)
		return;
	http_server_free(f->http);
	state_free(f->state);
	port_free(f->port);
	free(f);
}

/* Accessors for route handlers */

struct state *frontend_state(struct frontend *f)
{
	return f->state;
}

bool frontend_is_local(const struct frontend *f, uint64_t connection)
{
	return http_server_is_local(f->http, connection);
}

uint64_t frontend_random(const struct frontend *f)
{
	return f->ops.random(f->ops.arg);
}

void *frontend_service_arg(const struct frontend *f, const struct frontend_service_ops *ops)
{
	for (size_t i = 0; i < FRONTEND_SERVICES_MAX; i++) {
		if (f->config.services[i].ops == ops)
			return f->config.services[i].arg;
	}
	return NULL;
}

bool frontend_services_ready(const struct frontend *f)
{
	for (size_t i = 0; i < f->n_services; i++) {
		const struct frontend_service *service = &f->config.services[i];

		if (service->ops->is_ready != NULL && !service->ops->is_ready(service->arg))
			return false;
	}
	return true;
}

void frontend_note_call(struct frontend *f, int64_t us)
{
	histogram_add(&f->calls, us);
	memcpy(f->counts.calls, f->calls.counts, sizeof f->counts.calls);
}

int64_t frontend_now_us(const struct frontend *f)
{
	return f->ops.now_us(f->ops.arg);
}

int64_t frontend_wall_ms(const struct frontend *f)
{
	return f->ops.wall_ms(f->ops.arg);
}

bool frontend_is_loading(const struct frontend *f)
{
	return atomic_load_explicit(&f->due_us, memory_order_relaxed) == 0;
}

int64_t frontend_still_us(const struct frontend *f)
{
	const int64_t due_us = atomic_load_explicit(&f->due_us, memory_order_relaxed);
	const int64_t still_us = frontend_now_us(f) - due_us;

	return due_us == 0 || still_us < (int64_t)FRONTEND_STILL_MS * 1000 ? 0 : still_us;
}

int64_t frontend_hung_us(const struct frontend *f)
{
	return f->config.hung_us;
}
