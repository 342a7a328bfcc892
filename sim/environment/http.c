#include "sim/environment/http.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sim/environment/loop.h"
#include "sim/environment/process.h"
#include "sim/environment/system.h"
#include "sim/workloads/key_holder.h"
#include "sim/workloads/tool.h"

enum {
	LATENCY_MIN_US = 100,
	LATENCY_MAX_US = 1500,
	ATTEMPTS_MAX = 6,            /* haproxy.cfg: retries 5 */
	HEALTH_INTERVAL_US = 200000, /* haproxy.cfg: inter */
	UNHEALTHY_THRESHOLD = 2,     /* haproxy.cfg: fall */
	DETECT_MIN_US = 400000,      /* minimum time to detect that a machine lost power */
	DETECT_MAX_US = 900000,      /* maximum time to detect it */
	RETRANSMIT_US = 20000,       /* retransmission interval during a partition */
	BODY_MAX = 1 << 20,
};

struct sim_http {
	struct prng random;
	struct queue list;              /* active connections */
	uint64_t last_id;               /* last connection ID assigned */
	int64_t check_us;               /* time of the next health check */
	unsigned failed[SIM_NODES_MAX]; /* consecutive failed health checks per node */
	bool draining[SIM_NODES_MAX];   /* the last health check returned 404 */
	int partitions[SIM_NODES_MAX];  /* active client partitions per node */
	int64_t partition_us;           /* when a partition last started or ended */
	struct {
		bool is_armed;
		int64_t crash_delay_us;
	} result_loss[SIM_NODES_MAX]; /* see sim_http_lose_next_result() */
};

const char *balancer_name(enum balancer b)
{
	static const char *const names[BALANCERS] = {"plain", "checks", "repeats"};

	return names[b];
}

static struct sim_http_conn *find_conn(const struct world *w, uint64_t connection)
{
	QUEUE_EACH (struct sim_http_conn, conn, &w->http->list, link) {
		if (conn->id == connection)
			return conn;
	}
	return NULL;
}

/* --- Building requests ----------------------------------------------------------------------- */

/* Add a header unless value is NULL. build_request() sets the value pointer later, because the
 * buffer may still be reallocated. */
static void add_header(struct sim_http_conn *conn, const char *name, const char *value)
{
	struct http_head *h = &conn->request.head;

	if (value == NULL)
		return;
	assert(h->n_headers < HTTP_HEADERS_MAX);
	h->headers[h->n_headers].name = (struct http_text){name, strlen(name)};
	h->headers[h->n_headers++].value = (struct http_text){NULL, strlen(value)};
	buf_bytes(&conn->text, value, strlen(value));
}

static const char *authorization_of(const struct sim_http_conn *conn,
                                    const struct sim_http_request *request)
{
	if (request->authorization != NULL)
		return request->authorization;
	if (conn->authorization != NULL && *conn->authorization != NULL)
		return *conn->authorization;
	if (conn->world->plan.keys || conn->world->plan.denials)
		return "Bearer " SIM_SHARED_TOKEN;
	return NULL;
}

static void build_request(struct sim_http_conn *conn, const struct sim_http_request *request)
{
	static const char path[] = "/mcp";
	char key[17];
	struct http_head *h = &conn->request.head;
	const char *at;

	memset(&conn->request, 0, sizeof conn->request);
	buf_reset(&conn->text);
	h->method = request->http_method;
	h->path = (struct http_text){path, sizeof path - 1};
	add_header(conn, "Host", "localhost");
	add_header(conn, "Authorization", authorization_of(conn, request));
	add_header(conn, "Accept", "application/json, text/event-stream");
	add_header(conn, "Content-Type", request->body == NULL ? NULL : "application/json");
	add_header(conn, "Mcp-Protocol-Version", request->version);
	add_header(conn, "Mcp-Session-Id", request->session);
	add_header(conn, "Last-Event-ID", request->last_event);
	add_header(conn, "Mcp-Method", request->method);
	add_header(conn, "Mcp-Name", request->name);
	/* As in haproxy.cfg, add a key that lets the cluster recognize a retried request. */
	(void)snprintf(key, sizeof key, "%016" PRIx64, prng_next(&conn->world->http->random));
	add_header(conn, "Idempotency-Key",
	           request->key == NULL && conn->balancer == BALANCER_RETRIES ? key : request->key);
	conn->request.body_len = request->body == NULL ? 0 : strlen(request->body);
	buf_bytes(&conn->text, request->body, conn->request.body_len);
	assert(buf_status(&conn->text) == ST_OK);
	at = (const char *)conn->text.base;
	for (size_t i = 0; i < h->n_headers; i++) {
		h->headers[i].value.at = at;
		at += h->headers[i].value.len;
	}
	conn->request.body = (const uint8_t *)at;
}

/* --- Load balancer --------------------------------------------------------------------------- */

static bool marks_attempts(const struct sim_http_conn *conn)
{
	return conn->balancer == BALANCER_RETRIES && !conn->omits_marks;
}

/* Add or replace Erlmcp-Attempt, which is the last header. */
static void set_mark(struct sim_http_conn *conn, enum sim_http_mark mark)
{
	static const char name[] = "Erlmcp-Attempt";
	const char *value = mark == SIM_MARK_FIRST ? "first" : "again";
	struct http_head *head = &conn->request.head;

	if (conn->mark == SIM_MARK_NONE)
		head->n_headers++;
	conn->mark = mark;
	head->headers[head->n_headers - 1].name = (struct http_text){name, sizeof name - 1};
	head->headers[head->n_headers - 1].value = (struct http_text){value, strlen(value)};
}

enum sim_http_mark sim_http_last_mark(const struct sim_http_conn *conn)
{
	if (http_header(&conn->request.head, "idempotency-key") == NULL)
		return SIM_MARK_FIRST;
	return conn->mark;
}

static bool is_partitioned(const struct node *n)
{
	return n->world->http->partitions[n->index] > 0;
}

static bool accepts_connections(const struct node *n)
{
	return n->state != PROCESS_DOWN && n->http_loop != NULL && !is_partitioned(n);
}

/* Model the /readyz health check: return true if the node is serving, is about to, or is
 * draining. */
static bool is_ready(const struct node *n)
{
	enum status reason;

	return (n->state == PROCESS_UP || n->drain.phase != DRAIN_OFF) && accepts_connections(n) &&
	       !n->paused && !process_is_stalled(n) && !core_rejects_requests(n->core, &reason);
}

static bool is_in_rotation(const struct sim_http_conn *conn, const struct node *n)
{
	const struct sim_http *http = conn->world->http;

	return accepts_connections(n) && !n->http_refusing &&
	       (conn->balancer == BALANCER_TCP ||
	        (http->failed[n->index] < UNHEALTHY_THRESHOLD && !http->draining[n->index]));
}

/* Pick a random available node, preferring one that has not yet received this request. Returns NULL
 * if none is available. */
static struct node *choose_node(const struct sim_http_conn *conn)
{
	struct world *w = conn->world;
	const unsigned first = (unsigned)(prng_next(&w->http->random) % w->n);
	struct node *best = NULL;

	for (unsigned i = 0; i < w->n; i++) {
		struct node *n = &w->nodes[(first + i) % w->n];

		if (!is_in_rotation(conn, n))
			continue;
		if (!(conn->tried >> n->index & 1))
			return n;
		best = n;
	}
	return best;
}

static int64_t random_latency_us(const struct world *w)
{
	return prng_range(&w->http->random, LATENCY_MIN_US, LATENCY_MAX_US);
}

static struct sim_http_part *part_new(enum sim_http_part_type type, const void *bytes, size_t len)
{
	struct sim_http_part *p = calloc(1, sizeof *p + len + 1);

	assert(p != NULL);
	p->type = type;
	p->len = len;
	if (len > 0)
		memcpy(p->bytes, bytes, len);
	return p;
}

static void queue_part_at(struct sim_http_conn *conn, struct sim_http_part *p, int64_t at_us)
{
	if (at_us < conn->last_us)
		at_us = conn->last_us;
	conn->last_us = p->at_us = at_us;
	queue_push(&conn->parts, &p->link);
	world_schedule(conn->world, at_us, EVENT_HTTP_DATA, conn->id, false);
}

static void queue_part(struct sim_http_conn *conn, struct sim_http_part *p)
{
	queue_part_at(conn, p, conn->world->now_us + random_latency_us(conn->world));
}

static void drop_parts(struct sim_http_conn *conn)
{
	struct queue *front;

	while ((front = queue_front(&conn->parts)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct sim_http_part, link));
	}
}

static void dispatch_request(struct sim_http_conn *conn)
{
	struct world *w = conn->world;
	struct sim_http_part *unavailable;

	drop_parts(conn); /* left over from the previous attempt */
	conn->id = ++w->http->last_id;
	conn->attempts++;
	conn->accepted = conn->in_progress = false;
	conn->node = choose_node(conn);
	if (conn->node != NULL) {
		conn->generation = conn->node->generation;
		conn->tried |= 1U << conn->node->index;
		world_schedule(w, w->now_us + random_latency_us(w), EVENT_HTTP_DATA, conn->id,
		               true);
		return;
	}
	conn->attempts = ATTEMPTS_MAX;
	unavailable = part_new(
	    conn->balancer == BALANCER_TCP ? SIM_HTTP_DISCONNECTED : SIM_HTTP_RESPONSE, NULL, 0);
	unavailable->code = 503;
	unavailable->from_balancer = true;
	queue_part(conn, unavailable);
}

void sim_http_send(struct sim_http_conn *conn, const struct sim_http_request *request)
{
	assert(conn->id == 0 && conn->on_part != NULL);
	if (conn->text.max == 0)
		buf_init(&conn->text, BODY_MAX);
	build_request(conn, request);
	conn->mark = SIM_MARK_NONE;
	if (request->mark != SIM_MARK_NONE)
		set_mark(conn, request->mark);
	else if (marks_attempts(conn) && request->key == NULL)
		set_mark(conn, SIM_MARK_FIRST);
	conn->last_activity_us = conn->world->now_us;
	conn->response_started = false;
	conn->attempts = 0;
	conn->tried = 0;
	queue_init(&conn->parts);
	queue_push(&conn->world->http->list, &conn->link);
	dispatch_request(conn);
}

static void set_idle(struct sim_http_conn *conn)
{
	drop_parts(conn);
	queue_remove(&conn->link);
	conn->id = 0;
	conn->node = NULL;
}

bool sim_http_is_idle(const struct sim_http_conn *conn)
{
	return conn->id == 0;
}

static bool is_connected_to(const struct sim_http_conn *conn, const struct node *node)
{
	return conn->node == node && conn->generation == node->generation;
}

static void notify_disconnect(const struct sim_http_conn *conn)
{
	const struct node *n = conn->node;

	if (n != NULL && is_connected_to(conn, n) && accepts_connections(n))
		loop_post_conn_event(conn->node, conn->id, true);
}

void sim_http_close(struct sim_http_conn *conn)
{
	if (conn->id != 0) {
		notify_disconnect(conn);
		set_idle(conn);
	}
	buf_close(&conn->text);
}

const struct node *sim_http_serving_node(const struct sim_http_conn *conn)
{
	const struct node *n = conn->node;

	return n != NULL && is_connected_to(conn, n) && is_ready(n) ? n : NULL;
}

uint64_t sim_http_live_attempt(const struct sim_http_conn *conn)
{
	const struct node *n = conn->node;

	return n != NULL && is_connected_to(conn, n) && accepts_connections(n) && !n->paused &&
	               !process_is_stalled(n)
	           ? conn->id
	           : 0;
}

/* --- Server side ----------------------------------------------------------------------------- */

const struct http_request *sim_http_get_request(const struct world *w, uint64_t connection)
{
	const struct sim_http_conn *conn = find_conn(w, connection);

	return conn == NULL ? NULL : &conn->request;
}

void sim_http_on_accepted(struct node *node, uint64_t connection)
{
	struct sim_http_conn *conn = find_conn(node->world, connection);

	conn->accepted = conn->in_progress = true;
	conn->arrived_us = system_core_ops(node).now_us(node);
}

void sim_http_each_request(struct node *node,
                           void (*visit)(void *arg, uint64_t connection, int64_t arrived_us),
                           void *arg)
{
	QUEUE_EACH (const struct sim_http_conn, conn, &node->world->http->list, link) {
		if (conn->in_progress && is_connected_to(conn, node))
			visit(arg, conn->id, conn->arrived_us);
	}
}

/* Return the connection to respond on, or NULL if the client has disconnected or the process has
 * crashed. */
static struct sim_http_conn *find_writable_conn(struct node *node, uint64_t connection)
{
	struct sim_http_conn *conn = find_conn(node->world, connection);

	return conn != NULL && is_connected_to(conn, node) && process_fault_point(node) ? conn
	                                                                                : NULL;
}

void sim_http_lose_next_result(struct node *node, int64_t crash_delay_us)
{
	struct sim_http *http = node->world->http;

	http->result_loss[node->index].is_armed = true;
	http->result_loss[node->index].crash_delay_us = crash_delay_us;
}

/* Queue a part that may have the result of a mutating call. If it is lost, the node notices
 * nothing, and the client's connection breaks with the crash. */
static void queue_message(struct sim_http_conn *conn, struct sim_http_part *p)
{
	struct world *w = conn->world;
	struct node *node = conn->node;
	const uint64_t call = tools_find_mutation_result(w, p->bytes);
	const int64_t crash_us = w->now_us + w->http->result_loss[node->index].crash_delay_us;

	if (call != 0)
		tools_report_sender(call, node);
	if (call == 0 || !w->http->result_loss[node->index].is_armed ||
	    crash_us >= w->plan.length_us) {
		queue_part(conn, p);
		return;
	}
	world_trace(w, node, "fault", "the result of call %" PRIu64 " is lost", call);
	w->stats.calls[SIM_CALL_RESPONSE_LOST]++;
	w->http->result_loss[node->index].is_armed = false;
	free(p);
	conn->node = NULL;
	queue_part_at(conn, part_new(SIM_HTTP_DISCONNECTED, NULL, 0),
	              crash_us + random_latency_us(w));
	world_schedule(w, crash_us, EVENT_CRASH, node->index, node->generation);
}

void sim_http_respond(struct node *node, uint64_t connection, const struct http_response *response)
{
	struct sim_http_conn *conn = find_writable_conn(node, connection);
	struct sim_http_part *p;

	if (conn == NULL)
		return;
	conn->in_progress = false;
	p = part_new(SIM_HTTP_RESPONSE, response->body, response->len);
	p->code = response->code;
	for (const struct http_field *f = response->headers; f != NULL && f->name != NULL; f++) {
		if (strcmp(f->name, "Mcp-Session-Id") == 0)
			(void)snprintf(p->session, sizeof p->session, "%s", f->value);
		if (strcmp(f->name, "Erlmcp-Dispatched") == 0)
			p->undispatched = strcmp(f->value, "no") == 0;
	}
	queue_message(conn, p);
}

void sim_http_stream_begin(struct node *node, uint64_t connection,
                           const struct http_response *response)
{
	struct sim_http_conn *conn = find_writable_conn(node, connection);
	struct sim_http_part *p;

	if (conn == NULL)
		return;
	p = part_new(SIM_HTTP_STREAM_BEGIN, NULL, 0);
	p->code = response->code;
	queue_part(conn, p);
}

void sim_http_stream_write(struct node *node, uint64_t connection, const void *bytes, size_t len)
{
	struct sim_http_conn *conn = find_writable_conn(node, connection);

	if (conn != NULL)
		queue_message(conn, part_new(SIM_HTTP_STREAM_EVENT, bytes, len));
}

void sim_http_stream_end(struct node *node, uint64_t connection)
{
	struct sim_http_conn *conn = find_writable_conn(node, connection);

	if (conn == NULL)
		return;
	conn->in_progress = false;
	queue_part(conn, part_new(SIM_HTTP_STREAM_END, NULL, 0));
}

/* --- Event handling -------------------------------------------------------------------------- */

static void deliver_request(struct sim_http_conn *conn)
{
	struct node *n = conn->node;

	if (n == NULL)
		return; /* the load balancer dropped the connection */
	if (is_connected_to(conn, n) && accepts_connections(n))
		loop_post_conn_event(n, conn->id, false);
	else
		queue_part(conn, part_new(SIM_HTTP_DISCONNECTED, NULL, 0));
}

static bool should_retry(const struct sim_http_conn *conn, const struct sim_http_part *p)
{
	return conn->balancer == BALANCER_RETRIES && !conn->response_started &&
	       conn->attempts < ATTEMPTS_MAX &&
	       (p->type == SIM_HTTP_DISCONNECTED ||
	        (p->type == SIM_HTTP_RESPONSE && p->code == 503));
}

void sim_http_deliver(struct world *w, uint64_t connection, bool to_node)
{
	struct sim_http_conn *conn = find_conn(w, connection);
	struct queue *front = conn == NULL ? NULL : queue_front(&conn->parts);
	struct sim_http_part *p;

	if (conn != NULL && conn->node != NULL && is_partitioned(conn->node)) {
		world_schedule(w, w->now_us + RETRANSMIT_US, EVENT_HTTP_DATA, connection, to_node);
		return;
	}
	if (conn != NULL && to_node)
		deliver_request(conn);
	if (to_node || front == NULL)
		return;
	p = CONTAINER_OF(front, struct sim_http_part, link);
	if (p->at_us > w->now_us)
		return; /* the part scheduled for this time was dropped */
	queue_remove(front);
	world_hash_event(w, 430 + p->type, connection, p->len << 16 | p->code);
	check_response_part(w, p);
	if (should_retry(conn, p)) {
		if (marks_attempts(conn) && !p->undispatched)
			set_mark(conn, SIM_MARK_AGAIN);
		dispatch_request(conn);
	} else {
		conn->last_activity_us = w->now_us;
		if (!conn->accepted)
			conn->unread_us = w->now_us;
		conn->response_started = true;
		if (p->type != SIM_HTTP_STREAM_BEGIN && p->type != SIM_HTTP_STREAM_EVENT)
			set_idle(conn);
		conn->on_part(conn, p);
	}
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it was unlinked earlier and not freed */
	free(p);
}

/* Close both sides of a connection from the load balancer. The client notices at at_us. */
static void drop_conn(struct sim_http_conn *conn, int64_t at_us)
{
	notify_disconnect(conn);
	conn->node = NULL;
	queue_part_at(conn, part_new(SIM_HTTP_DISCONNECTED, NULL, 0), at_us);
}

void sim_http_break(struct sim_http_conn *conn)
{
	drop_parts(conn);
	drop_conn(conn, conn->world->now_us);
}

void sim_http_tick(struct world *w)
{
	struct sim_http *http = w->http;

	if (w->now_us < http->check_us)
		return;
	http->check_us = w->now_us + HEALTH_INTERVAL_US;
	/* A closed listener does not fail the check. A node closes it early only for clients that
	 * bypass health checks, and here each client stands for a different deployment. */
	for (unsigned i = 0; i < w->n; i++) {
		http->failed[i] = is_ready(&w->nodes[i]) ? 0 : http->failed[i] + 1;
		http->draining[i] = http->failed[i] == 0 && w->nodes[i].drain.phase != DRAIN_OFF;
	}
	QUEUE_EACH (struct sim_http_conn, conn, &http->list, link) {
		if (conn->balancer != BALANCER_TCP && conn->node != NULL &&
		    http->failed[conn->node->index] >= UNHEALTHY_THRESHOLD)
			drop_conn(conn, w->now_us);
	}
}

void sim_http_partition(struct world *w, unsigned node, int delta)
{
	w->http->partitions[node] += delta;
	w->http->partition_us = w->now_us;
}

void sim_http_heal(struct world *w)
{
	memset(w->http->partitions, 0, sizeof w->http->partitions);
}

bool sim_http_any_reachable(const struct world *w, unsigned mask)
{
	for (unsigned i = 0; i < w->n; i++) {
		if ((mask >> i & 1) && !is_partitioned(&w->nodes[i]))
			return true;
	}
	return false;
}

bool sim_http_all_reachable_since(const struct world *w, int64_t since_us)
{
	for (unsigned i = 0; i < w->n; i++) {
		if (is_partitioned(&w->nodes[i]))
			return false;
	}
	return w->http->partition_us < since_us;
}

void sim_http_on_process_exit(struct node *node, bool notify)
{
	struct world *w = node->world;
	struct prng *random = &w->http->random;

	notify = notify && !is_partitioned(node);
	QUEUE_EACH (struct sim_http_conn, conn, &w->http->list, link) {
		if (conn->node != node)
			continue;
		/* A TCP reset discards unread data. A drained node has closed its sockets. */
		if (!notify || (!node->drain.finished && world_chance(random, 30)))
			drop_parts(conn);
		if (notify)
			drop_conn(conn, w->now_us + random_latency_us(w));
		else if (conn->balancer != BALANCER_TCP)
			drop_conn(conn,
			          w->now_us + prng_range(random, DETECT_MIN_US, DETECT_MAX_US));
	}
}

struct sim_http *sim_http_new(struct world *w)
{
	struct sim_http *http = calloc(1, sizeof *http);

	assert(http != NULL);
	http->random = world_derive_prng(w->plan.seed, 32);
	queue_init(&http->list);
	return http;
}

void sim_http_free(struct sim_http *http)
{
	free(http);
}
