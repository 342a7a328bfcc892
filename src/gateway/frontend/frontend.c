#include "gateway/frontend/frontend.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/frontend/internal.h"
#include "gateway/frontend/router.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/http/forwarding.h"
#include "lib/os/loop_thread.h"

/* --- Clients -------------------------------------------------------------------------------- */

static struct frontend_client *find_attached(struct frontend *f, uint64_t connection, bool observer)
{
	QUEUE_EACH (struct frontend_client, c, &f->clients[connection % FRONTEND_BUCKETS], link) {
		if (c->connection == connection && (c->on_complete != NULL) == observer)
			return c;
	}
	return NULL;
}

struct frontend_client *frontend_find_client(struct frontend *f, uint64_t connection)
{
	return find_attached(f, connection, false);
}

struct frontend_client *frontend_find_observer(struct frontend *f, uint64_t connection)
{
	return find_attached(f, connection, true);
}

void frontend_attach(struct frontend *f, struct frontend_client *c, uint64_t connection)
{
	assert(c->on_disconnect != NULL);
	c->frontend = f;
	c->connection = connection;
	queue_push(&f->clients[connection % FRONTEND_BUCKETS], &c->link);
}

void frontend_detach(struct frontend_client *c)
{
	queue_remove(&c->link);
}

/* Report the end of a response to the connection's on_complete callback, if it has one.
 * frontend_respond() and frontend_end_stream() do this themselves. */
static void frontend_complete(struct frontend *f, uint64_t connection, unsigned http_status)
{
	struct frontend_client *c = frontend_find_observer(f, connection);

	if (c == NULL)
		return;
	frontend_detach(c);
	c->on_complete(c, http_status);
}

static void on_disconnect(void *arg, uint64_t connection)
{
	struct frontend_client *c;

	while ((c = frontend_find_client(arg, connection)) != NULL ||
	       (c = frontend_find_observer(arg, connection)) != NULL) {
		frontend_detach(c);
		c->on_disconnect(c);
	}
}

void frontend_abandon_response(struct frontend *f, uint64_t connection)
{
	struct frontend_client *c = frontend_find_client(f, connection);

	if (c == NULL)
		return;
	frontend_detach(c);
	c->on_disconnect(c);
}

static void on_drain(void *arg, uint64_t connection)
{
	struct frontend_client *c = frontend_find_client(arg, connection);

	if (c != NULL && c->on_drain != NULL)
		c->on_drain(c);
}

bool frontend_is_rejecting(const struct frontend *f)
{
	return atomic_load_explicit(&f->rejecting, memory_order_relaxed);
}

static void prepare_response(struct frontend *f, uint64_t connection,
                             struct http_response *response)
{
	const struct frontend_client *observer = frontend_find_observer(f, connection);

	response->request_id = observer == NULL ? NULL : observer->request_id;
	response->wall_s = f->ops.wall_ms(f->ops.arg) / 1000;
	response->close = response->close || response->code == 503 || frontend_is_rejecting(f) ||
	                  frontend_is_draining(f);
	metrics_record_http_status(f->stats.status_codes, response->code);
}

void frontend_respond(struct frontend *f, uint64_t connection, struct http_response *response)
{
	prepare_response(f, connection, response);
	http_server_respond(f->http, connection, response);
	frontend_complete(f, connection, response->code);
}

void frontend_begin_stream(struct frontend *f, uint64_t connection, struct http_response *response)
{
	struct frontend_client *observer = frontend_find_observer(f, connection);

	if (observer != NULL)
		observer->streaming = true;
	prepare_response(f, connection, response);
	http_server_begin_stream(f->http, connection, response);
}

bool frontend_write(struct frontend *f, uint64_t connection, const void *bytes, size_t len)
{
	return http_server_write(f->http, connection, bytes, len);
}

void frontend_end_stream(struct frontend *f, uint64_t connection)
{
	http_server_end_stream(f->http, connection);
	frontend_complete(f, connection, 200);
}

/* --- Routes --------------------------------------------------------------------------------- */

static void on_headers(void *arg, uint64_t connection, const struct http_head *head,
                       struct http_request_limits *ret)
{
	const struct route *r = route_find(arg, head);

	if (route_is_hidden(arg, connection, head, r))
		route_reject_hidden(arg, connection);
	else if (r == NULL || (r->methods & 1U << head->method) == 0)
		route_reject(arg, connection, head, r);
	else if (route_is_oversized_form(r, head))
		route_reject_oversized_form(arg, connection);
	else if (r->admit == NULL || r->admit(arg, connection, head))
		*ret = r->limits;
}

void frontend_defer_admission(struct frontend *f, uint64_t connection)
{
	http_server_defer_headers(f->http, connection);
}

void frontend_resume_admission(struct frontend *f, uint64_t connection)
{
	http_server_resume_headers(f->http, connection);
}

static void on_request(void *arg, uint64_t connection, const struct http_request *q)
{
	route_find(arg, &q->head)->handler(arg, connection, q);
}

/* --- Thread lifecycle and messaging ---------------------------------------------------------- */

static enum status open_services(struct frontend *f, struct uv_loop_s *loop)
{
	for (; f->n_services < FRONTEND_SERVICES_MAX; f->n_services++) {
		const struct frontend_service *service = &f->config.services[f->n_services];
		enum status st;

		if (service->ops == NULL)
			break;
		st = service->ops->open == NULL ? ST_OK : service->ops->open(service->arg, f, loop);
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

/* Return whether unparsed input starts with a request for one of these endpoints. Implements
 * http_server_ops.is_probe. */
static bool probe_starts_input(const uint8_t *input, size_t len)
{
	static const char *const starts[] = {"GET /readyz ", "HEAD /readyz ", "GET /livez ",
	                                     "HEAD /livez ", "GET /health ",  "HEAD /health ",
	                                     "GET /metrics "};

	for (size_t i = 0; i < ARRAY_LEN(starts); i++) {
		if (len >= strlen(starts[i]) && memcmp(input, starts[i], strlen(starts[i])) == 0)
			return true;
	}
	return false;
}

static enum status on_thread_open(void *arg, struct uv_loop_s *loop)
{
	struct frontend *f = arg;
	const struct http_server_ops ops = {.arg = f,
	                                    .on_headers = on_headers,
	                                    .on_request = on_request,
	                                    .on_disconnect = on_disconnect,
	                                    .on_abort = on_disconnect,
	                                    .on_drain = on_drain,
	                                    .is_probe = probe_starts_input,
	                                    .now_us = f->ops.now_us};
	enum status st = open_services(f, loop);

	if (st == ST_OK)
		st = http_server_open(loop, &f->config.http, &ops, &f->http);
	if (st != ST_OK)
		close_services(f);
	return st;
}

enum {
	CATCH_UP_TICKS = 10,
	PAUSE_US = 800000,  /* no load balancer gives up on a paused node sooner */
	RESUME_US = 200000, /* to notice the connections that were closed during a pause */
};

static bool is_standalone(void *arg, uint64_t connection)
{
	const struct frontend_client *c = frontend_find_client(arg, connection);

	return c != NULL && c->standalone;
}

int64_t frontend_message_delay_us(const struct frontend *f)
{
	/* Messages also wait for a loop that is blocked, which is not overload. */
	if (frontend_replica_stall_us(f) > 0)
		return 0;
	return (int64_t)loop_thread_queue_delay_ms(f->thread) * 1000;
}

bool frontend_is_busy(const struct frontend *f)
{
	return frontend_now_us(f) < f->queue_watch.busy_until_us;
}

static void watch_queues(struct frontend *f)
{
	static const char detail[] =
	    "this node receives more requests than it can serve, so calls are slow. Look for a "
	    "runaway client (`erlmcp-admin in-flight`), or give the nodes more CPU";
	const int64_t delay_us = http_server_queue_delay_us(f->http) + frontend_message_delay_us(f);
	const bool queuing = queue_watch_sample(&f->queue_watch, frontend_now_us(f), delay_us);

	if (f->ops.idle_us != NULL && queue_watch_needs_idle_time(&f->queue_watch))
		queue_watch_sample_idle(&f->queue_watch, f->ops.idle_us(f->ops.arg));
	frontend_set_alarm(f, ALARM_QUEUING, queuing ? detail : NULL);
}

static bool is_paused_or_rejecting(const struct frontend *f, int64_t now_us)
{
	return now_us - f->tick_us >= PAUSE_US || frontend_replica_stall_us(f) >= PAUSE_US ||
	       frontend_is_rejecting(f);
}

bool frontend_has_just_resumed(const struct frontend *f)
{
	const int64_t now_us = frontend_now_us(f);

	return now_us - f->tick_us >= PAUSE_US || now_us - f->resumed_us < RESUME_US;
}

bool frontend_has_just_failed(const struct frontend *f)
{
	const int64_t now_us = frontend_now_us(f);

	return is_paused_or_rejecting(f, now_us) || now_us - f->failed_us < PAUSE_US;
}

static void on_tick(void *arg)
{
	struct frontend *f = arg;
	const int64_t now_us = frontend_now_us(f);

	if (is_paused_or_rejecting(f, now_us))
		f->failed_us = now_us;
	if (now_us - f->tick_us >= PAUSE_US)
		f->resumed_us = now_us;
	f->tick_us = now_us;
	/* Repeat this on every tick, because a stream that began earlier leaves an idle connection
	 * when it ends. */
	if (frontend_is_rejecting(f))
		http_server_close_idle(f->http);
	/* A blocked replica can neither confirm nor reject a request, so the client must go
	 * elsewhere. After a pause of the whole process, it gets a chance to catch up first. */
	f->stalled_ticks = frontend_replica_stall_us(f) > 0 ? f->stalled_ticks + 1 : 0;
	if (frontend_replica_stall_us(f) >= FRONTEND_BLOCKED_US &&
	    f->stalled_ticks > CATCH_UP_TICKS)
		http_server_close_long_running(f->http, is_standalone, f);
	atomic_fetch_add_explicit(&f->ticks, 1, memory_order_relaxed);
	if (!frontend_is_loading(f)) {
		replica_client_send_stats(f);
		watch_queues(f);
	}
	replica_client_expire_queries(f);
	replica_client_retry_reads(f);
	frontend_peers_resume(f);
	for (size_t i = 0; i < f->n_services; i++) {
		if (f->config.services[i].ops->tick != NULL)
			f->config.services[i].ops->tick(f->config.services[i].arg);
	}
	drain_tick(f);
}

static void on_http_closed(void *arg)
{
	(void)arg; /* memory is released after the thread has ended */
}

/* Shut down the HTTP thread. Disconnect all clients and fail all pending replica requests, so that
 * the route handlers release their state. */
static void on_thread_close(void *arg)
{
	struct frontend *f = arg;
	struct frontend_client *entry;

	/* The clients have not hung up; this node is leaving them. */
	frontend_set_rejecting(f, true);
	for (size_t i = 0; i < FRONTEND_BUCKETS; i++) {
		while ((entry = QUEUE_FIRST(struct frontend_client, &f->clients[i], link)) != NULL)
			on_disconnect(f, entry->connection);
	}
	/* Repeat, because completing an append submits the next one queued for its stream. */
	while (replica_client_fail_all(f))
		;
	close_services(f);
	http_server_close(f->http, on_http_closed, f);
}

/* Return whether these endpoints send queries of this type to the node's loop. */
static bool probe_sends_query(enum node_request_type type)
{
	return type == TO_NODE_READYZ || type == TO_NODE_HEALTH || type == TO_NODE_METRICS ||
	       type == TO_NODE_OPENMETRICS;
}

static void execute_ipc_request(struct frontend *f, struct ipc_request *request)
{
	if (request->type == IPC_QUERY &&
	    probe_sends_query((enum node_request_type)request->stream))
		f->probe_ticket = request->ticket;
	if (request->type == IPC_TABLE)
		frontend_tables_execute(f, request);
	else
		ipc_handle_request(f->ipc, request);
}

static struct mailbox_message *on_ipc_requests(void *arg, struct mailbox_message *oldest)
{
	struct frontend *f = arg;
	const int64_t until_us = frontend_now_us(f) + MESSAGE_SLICE_US;

	while (oldest != NULL) {
		struct mailbox_message *message = oldest;

		oldest = oldest->next;
		if (message->kind == FRONTEND_MESSAGE_REPLY)
			frontend_queries_on_reply(f, message);
		else
			execute_ipc_request(f, CONTAINER_OF(message, struct ipc_request, message));
		if (frontend_now_us(f) >= until_us)
			break;
	}
	return oldest;
}

static void on_ipc_reply(void *arg, struct ipc_reply *reply)
{
	struct frontend *f = arg;

	if (reply->outcome == IPC_PEER_ROUTES)
		memcpy(&f->watchdog.peers, reply->bytes, sizeof f->watchdog.peers);
	frontend_tables_send_mirrors(f);
	replica_client_deliver(f, reply);
}

static bool has_reply_capacity(void *arg)
{
	const struct frontend *f = arg;

	return atomic_load_explicit(&f->queued_reply_bytes, memory_order_relaxed) <
	       QUEUED_REPLY_BYTES_MAX;
}

static uint64_t on_node_request(void *arg, uint32_t type, const uint8_t *bytes, size_t len,
                                struct buf *ret)
{
	const struct frontend *f = arg;
	struct node_request request = {
	    .type = (enum node_request_type)type, .payload = bytes, .len = len, .reply = ret};

	f->ops.on_request(f->ops.arg, &request);
	return request.code;
}

enum status frontend_open(struct uv_loop_s *loop, const struct frontend_config *config,
                          const struct frontend_ops *ops, struct state *state,
                          struct frontend **ret)
{
	struct frontend *f = xcalloc(1, sizeof *f);
	const struct ipc_ops ipc = {.arg = f,
	                            .reply = on_ipc_reply,
	                            .query = on_node_request,
	                            .has_capacity = has_reply_capacity,
	                            .on_peer_dequeued = frontend_peers_on_dequeued};
	const struct loop_thread_ops thread = {.arg = f,
	                                       .open = on_thread_open,
	                                       .on_thread_messages =
	                                           replica_client_dispatch_replies,
	                                       .on_tick = on_tick,
	                                       .close = on_thread_close,
	                                       .on_parent_messages = on_ipc_requests};
	enum status st;

	f->ops = *ops;
	f->latency.scale = SCALE_CALL;
	f->config = *config;
	for (size_t i = 0; i < FRONTEND_BUCKETS; i++) {
		queue_init(&f->requests[i]);
		queue_init(&f->clients[i]);
	}
	queue_init(&f->status_queries);
	queue_init(&f->retry_queue);
	queue_init(&f->queries.pending);
	queue_init(&f->open_requests);
	st = ipc_server_new(state, &ipc, &f->ipc);
	if (st == ST_OK)
		st = state_new_remote(config->owner, config->secret, replica_client_write, f,
		                      &f->state);
	if (st == ST_OK && config->pending_write_bytes_max > 0)
		state_limit_pending(f->state, config->pending_write_bytes_max);
	if (st == ST_OK)
		st = loop_thread_start(loop, &thread, &f->thread);
	if (st == ST_OK)
		*ret = f;
	else
		frontend_free(f);
	return st;
}

void frontend_replica_tick(struct frontend *f, int64_t due_us)
{
	if (f == NULL)
		return;
	atomic_store_explicit(&f->due_us, due_us > 0 ? due_us : 1, memory_order_relaxed);
	frontend_tables_send_mirrors(f);
	ipc_server_poll(f->ipc, f->ops.now_us(f->ops.arg));
	frontend_peers_report_blocked(f);
	frontend_queries_expire(f);
}

void frontend_set_disk_hung(struct frontend *f, bool hung)
{
	if (f != NULL)
		atomic_store_explicit(&f->disk_hung, hung, memory_order_relaxed);
}

bool frontend_disk_is_hung(const struct frontend *f)
{
	return atomic_load_explicit(&f->disk_hung, memory_order_relaxed);
}

void frontend_set_rejecting(struct frontend *f, bool rejecting)
{
	if (f != NULL)
		atomic_store_explicit(&f->rejecting, rejecting, memory_order_relaxed);
}

uint64_t frontend_ticks(const struct frontend *f)
{
	return atomic_load_explicit(&f->ticks, memory_order_relaxed);
}

bool frontend_close(struct frontend *f)
{
	if (f == NULL)
		return true;
	f->stopped = loop_thread_stop(f->thread);
	return f->stopped;
}

void frontend_free(struct frontend *f)
{
	if (f == NULL)
		return;
	frontend_requests_free(f);
	http_server_free(f->http);
	state_free(f->state);
	ipc_server_free(f->ipc);
	free(f);
}

/* Accessors for route handlers */

struct state *frontend_state(struct frontend *f)
{
	return f->state;
}

bool frontend_is_local(const struct frontend *f, uint64_t connection)
{
	union address address;

	return http_server_peer_address(f->http, connection, &address) &&
	       address_is_loopback(&address);
}

bool frontend_is_remote(const struct frontend *f, uint64_t connection, const struct http_head *head)
{
	return !frontend_is_local(f, connection) || http_is_forwarded_from_remote(head);
}

void frontend_client_address(const struct frontend *f, uint64_t connection,
                             char ret[ADDRESS_TEXT_MAX])
{
	union address address;

	ret[0] = '\0';
	if (http_server_peer_address(f->http, connection, &address))
		address_text(&address, ret);
}

uint64_t frontend_random(const struct frontend *f)
{
	return f->ops.random(f->ops.arg);
}

void *frontend_service_arg(const struct frontend *f, const char *name)
{
	for (size_t i = 0; i < FRONTEND_SERVICES_MAX; i++) {
		const struct frontend_service_ops *ops = f->config.services[i].ops;

		if (ops != NULL && strcmp(ops->name, name) == 0)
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

void frontend_record_budgets(struct frontend *f, const struct budget *requests,
                             const struct budget *upstream_buffers)
{
	f->stats.requests = requests->stats;
	f->stats.upstream_buffers = upstream_buffers->stats;
}

void frontend_count_limited(struct frontend *f, unsigned limit)
{
	assert(limit < FRONTEND_LIMITS_MAX);
	f->stats.limited[limit]++;
}

void frontend_set_buffer_group(struct frontend *f, uint64_t connection, uint8_t group)
{
	http_server_set_buffer_group(f->http, connection, group);
}

void frontend_record_latency(struct frontend *f, int64_t duration_us)
{
	f->queue_watch.served_us = frontend_now_us(f);
	histogram_add(&f->latency, duration_us);
	memcpy(f->stats.latency_buckets, f->latency.counts, sizeof f->stats.latency_buckets);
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

bool frontend_is_serving(const struct frontend *f)
{
	return !frontend_is_loading(f) && !frontend_is_rejecting(f) &&
	       frontend_replica_stall_us(f) == 0;
}

int64_t frontend_replica_stall_us(const struct frontend *f)
{
	const int64_t due_us = atomic_load_explicit(&f->due_us, memory_order_relaxed);
	const int64_t stall_us = frontend_now_us(f) - due_us;

	return due_us == 0 || stall_us < (int64_t)FRONTEND_STALL_MS * 1000 ? 0 : stall_us;
}

int64_t frontend_liveness_timeout_us(const struct frontend *f)
{
	return f->config.liveness_timeout_us;
}
