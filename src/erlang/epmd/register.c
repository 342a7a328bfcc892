/* EPMD registration state machine. See register.h. */
#include "erlang/epmd/register.h"

#include <assert.h>
#include <stdlib.h>
#include <uv.h>

#include "erlang/epmd/server.h"
#include "lib/base/address.h"
#include "lib/base/alloc.h"
#include "lib/base/buf.h"
#include "lib/net/limits.h"
#include "lib/net/outgoing.h"

enum register_state {
	REGISTER_IDLE,    /* waiting for the retry timer */
	REGISTER_PENDING, /* connecting or waiting for the response */
	REGISTER_DONE,    /* registered for as long as the connection stays open */
	REGISTER_SERVING,
	REGISTER_STATES,
};

#define BIT(n) (1U << (n))

static const unsigned valid_transitions[REGISTER_STATES] = {
    [REGISTER_IDLE] = BIT(REGISTER_PENDING) | BIT(REGISTER_IDLE),
    [REGISTER_PENDING] = BIT(REGISTER_IDLE) | BIT(REGISTER_DONE) | BIT(REGISTER_SERVING),
    [REGISTER_DONE] = BIT(REGISTER_IDLE),
    [REGISTER_SERVING] = 0,
};

/* A connection to EPMD. It is allocated separately because closing is asynchronous, and the next
 * attempt may start before the close completes. */
struct register_conn {
	struct epmd_register *owner; /* the connection is stale if owner->conn differs */
	bool ipv6;                   /* connecting to ::1 because 127.0.0.1 failed */
	uv_tcp_t tcp;
	uv_connect_t connect;
	struct buf in;
	char chunk[256];
};

struct epmd_register {
	enum register_state state; /* changed only by set_state() */
	struct uv_loop_s *loop;
	uint16_t port;
	struct epmd_node node;
	uv_timer_t timer;              /* timeout when pending, retry delay when idle */
	struct register_conn *conn;    /* set when pending or registered */
	struct epmd_service *embedded; /* embedded EPMD, set when serving */
	bool conflict_reported;        /* the name conflict was reported through cb */
	unsigned unanswered;           /* consecutive attempts without a response */
	epmd_register_cb cb;
	void *arg;
	bool closing;
	size_t n_open; /* handles, connections and servers not yet closed */
	void (*closed_cb)(void *arg);
	void *closed_arg;
};

static void start_registration(struct epmd_register *r, bool ipv6);

static void set_state(struct epmd_register *r, enum register_state next)
{
	assert(valid_transitions[r->state] & BIT(next));
	r->state = next;
}

static void register_unref(void *arg)
{
	struct epmd_register *r = arg;

	r->n_open--;
	if (!r->closing || r->n_open > 0)
		return;
	if (r->closed_cb != NULL)
		r->closed_cb(r->closed_arg);
	free(r);
}

static void on_timer_closed(uv_handle_t *handle)
{
	register_unref(handle->data);
}

static void on_conn_closed(uv_handle_t *handle)
{
	struct register_conn *c = handle->data;
	struct epmd_register *r = c->owner;

	buf_close(&c->in);
	free(c);
	register_unref(r);
}

static void conn_drop(struct epmd_register *r)
{
	struct register_conn *c = r->conn;

	r->conn = NULL;
	if (c != NULL)
		uv_close((uv_handle_t *)&c->tcp, on_conn_closed);
}

/* Count an attempt that got no response. Repeated failures are reported once, since they suggest
 * that another program is using the EPMD port. */
static void count_unanswered_attempt(struct epmd_register *r)
{
	if (++r->unanswered == EPMD_WARN_AFTER_ATTEMPTS)
		r->cb(r->arg, true,
		      "the process on the local EPMD port is not responding, so peers cannot "
		      "discover this node; stop that process");
}

static void on_timer(uv_timer_t *timer)
{
	struct epmd_register *r = timer->data;

	if (r->state == REGISTER_PENDING) {
		count_unanswered_attempt(r);
		conn_drop(r);
		set_state(r, REGISTER_IDLE);
	}
	start_registration(r, false);
}

static void schedule_retry(struct epmd_register *r, uint64_t ms)
{
	int rc;

	conn_drop(r);
	set_state(r, REGISTER_IDLE);
	if (r->closing)
		return;
	rc = uv_timer_start(&r->timer, on_timer, ms, 0);
	assert(rc == 0);
}

static void start_embedded_epmd(struct epmd_register *r)
{
	if (epmd_service_open(r->loop, &(struct epmd_endpoint){.port = r->port}, false, NULL, NULL,
	                      &r->embedded) != ST_OK) {
		/* Another node bound the port first, or is not accepting connections yet. */
		schedule_retry(r, EPMD_RETRY_MS);
		return;
	}
	r->n_open++;
	conn_drop(r);
	uv_timer_stop(&r->timer);
	set_state(r, REGISTER_SERVING);
	if (epmd_service_register(r->embedded, &r->node) != ST_OK)
		r->cb(r->arg, true, "cannot register the node name with the embedded EPMD");
	else
		r->cb(r->arg, false, "no EPMD is running on this host; started the embedded EPMD");
}

static void handle_alive_response(struct epmd_register *r)
{
	struct register_conn *c = r->conn;
	uint32_t creation;

	switch (epmd_alive_response_decode(c->in.base, c->in.len, &creation)) {
	case ST_OK:
		uv_timer_stop(&r->timer);
		set_state(r, REGISTER_DONE);
		r->conflict_reported = false;
		r->unanswered = 0;
		buf_reset(&c->in);
		r->cb(r->arg, false, "registered with the EPMD of this host");
		return;
	case ST_AGAIN:
		return;
	case ST_REFUSED:
		if (!r->conflict_reported)
			r->cb(r->arg, true,
			      "cannot register with EPMD: node name is in use on this host; stop "
			      "the other node or choose another name");
		r->conflict_reported = true;
		break;
	default:
		break;
	}
	schedule_retry(r, EPMD_NAME_IN_USE_RETRY_MS);
}

static void on_conn_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct register_conn *c = handle->data;

	(void)suggested;
	*ret = uv_buf_init(c->chunk, sizeof c->chunk);
}

static void on_conn_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct register_conn *c = stream->data;
	struct epmd_register *r = c->owner;

	if (c != r->conn)
		return;
	if (n < 0) {
		if (r->state == REGISTER_PENDING)
			count_unanswered_attempt(r);
		/* If EPMD exited after registration, retry immediately to take over its port. */
		schedule_retry(r, r->state == REGISTER_DONE ? 0 : EPMD_RETRY_MS);
		return;
	}
	buf_bytes(&c->in, chunk->base, (size_t)n);
	if (r->state == REGISTER_PENDING)
		handle_alive_response(r);
	else
		buf_reset(&c->in); /* no data is expected after registration */
}

static void on_connect(uv_connect_t *req, int status)
{
	struct register_conn *c = req->data;
	struct epmd_register *r = c->owner;
	struct epmd_request request = {.type = EPMD_ALIVE2};
	AUTO_BUF out = buf_with_limit(EPMD_REQUEST_MAX);
	uv_buf_t bytes;
	bool sent;

	if (c != r->conn)
		return;
	if (status != 0 && !c->ipv6) {
		conn_drop(r);
		set_state(r, REGISTER_IDLE);
		start_registration(r, true);
		return;
	}
	if (status != 0) {
		start_embedded_epmd(r);
		return;
	}
	request.node = r->node;
	epmd_request_encode(&out, &request);
	bytes = uv_buf_init((char *)out.base, (unsigned)out.len);
	sent = buf_status(&out) == ST_OK &&
	       uv_try_write((uv_stream_t *)&c->tcp, &bytes, 1) == (int)out.len &&
	       uv_read_start((uv_stream_t *)&c->tcp, on_conn_alloc, on_conn_read) == 0;
	if (!sent)
		schedule_retry(r, EPMD_RETRY_MS);
}

static void start_registration(struct epmd_register *r, bool ipv6)
{
	const union address to = ipv6 ? (union address){.v6 = {.sin6_family = AF_INET6,
	                                                       .sin6_port = htons(r->port),
	                                                       .sin6_addr = IN6ADDR_LOOPBACK_INIT}}
	                              : address_loopback(1, r->port);
	struct register_conn *c = xcalloc(1, sizeof *c);
	int rc;

	assert(r->conn == NULL);
	if (uv_tcp_init(r->loop, &c->tcp) != 0) {
		free(c);
		schedule_retry(r, EPMD_RETRY_MS);
		return;
	}
	buf_init(&c->in, sizeof c->chunk);
	c->owner = r;
	c->ipv6 = ipv6;
	c->tcp.data = c;
	c->connect.data = c;
	r->conn = c;
	r->n_open++;
	set_state(r, REGISTER_PENDING);
	rc = uv_timer_start(&r->timer, on_timer, EPMD_ATTEMPT_MS, 0);
	assert(rc == 0);
	if (outgoing_connect(&c->connect, &c->tcp, &to, on_connect))
		return;
	if (ipv6)
		start_embedded_epmd(r); /* this host has no IPv6 */
	else
		schedule_retry(r, EPMD_RETRY_MS);
}

struct epmd_register *epmd_register_open(struct uv_loop_s *loop, uint16_t port,
                                         const struct epmd_node *node, epmd_register_cb cb,
                                         void *arg)
{
	struct epmd_register *r = xcalloc(1, sizeof *r);
	int rc;

	rc = uv_timer_init(loop, &r->timer);
	assert(rc == 0);
	r->timer.data = r;
	r->n_open = 1;
	r->loop = loop;
	r->port = port;
	r->node = *node;
	r->cb = cb;
	r->arg = arg;
	start_registration(r, false);
	return r;
}

void epmd_register_close(struct epmd_register *r, void (*closed_cb)(void *arg), void *arg)
{
	assert(!r->closing);
	r->closing = true;
	r->closed_cb = closed_cb;
	r->closed_arg = arg;
	conn_drop(r);
	if (r->embedded != NULL)
		epmd_service_close(r->embedded, register_unref, r);
	uv_close((uv_handle_t *)&r->timer, on_timer_closed);
}
