/* A busy instance keeps taking new calls during a drain. If the node is stopping, such a call
 * has only the rest of drain_timeout to finish. New calls wait for the instance's replacement in
 * two cases:
 *
 * - Too little of drain_timeout remains: 30 seconds, plus the longest time for which the drain
 *   has had to wait for one of the instance's calls.
 * - The calls from before the drain have ended, but later ones keep the instance busy. New calls
 *   then wait for up to 2 seconds. If that is not enough, they run on the old instance, and the
 *   node tries again when the calls that were in the way have ended. Each wait is twice as long
 *   as the previous one, up to 30 seconds.
 *
 * If a load balancer is polling /readyz, even an idle node drains for two seconds when it stops,
 * so that it is out of rotation before it exits. It skips this if no other member could take its
 * requests. It also skips it after init:stop(), because RB-010 follows that with docker start,
 * which has no effect on a running container. */
#include "gateway/frontend/drain.h"

#include <sys/param.h>

#include "gateway/frontend/internal.h"
#include "lib/os/loop_thread.h"

enum {
	/* A connection that was opened or used this recently may have a request in flight. */
	SETTLE_US = 50000,
	SLOW_REQUEST_US = 1000000, /* a request this old is at risk of missing the deadline */
	STREAM_BATCH = 10, /* listening streams that are ended in one tick, if there is time */
	TICK_US = LOOP_THREAD_TICK_MS * 1000,
	PACING_MARGIN_US = 1000000, /* this close to the deadline, nothing waits for its turn */
};

/* The client requests in progress. A request is late if it arrived after DRAIN_NOTICE_US. */
struct request_count {
	struct frontend *frontend;
	int64_t now_us;
	unsigned listening; /* streams, which are not among the total */
	uint64_t total;
	uint64_t late;
	uint64_t late_and_slow;
};

void frontend_drain(struct frontend *f, struct drain_request request)
{
	frontend_send_notification(f, TO_FRONTEND_DRAIN, &request, sizeof request);
}

const struct drain_status *frontend_drain_status(const struct frontend *f)
{
	return &f->drain.status;
}

bool frontend_is_draining(const struct frontend *f)
{
	return f->drain.status.phase != DRAIN_OFF;
}

int64_t frontend_drain_elapsed_us(const struct frontend *f)
{
	return frontend_is_draining(f) ? frontend_now_us(f) - f->drain.since_us : 0;
}

static uint64_t awaited_calls(const struct frontend_drain *d)
{
	return d->status.calls - d->status.overdue_calls;
}

static void count_request(void *arg, uint64_t connection, int64_t arrived_us)
{
	struct request_count *count = arg;
	const struct frontend_client *client = frontend_find_client(count->frontend, connection);
	const struct frontend_client *observer =
	    frontend_find_observer(count->frontend, connection);

	if ((client != NULL && client->listening) || (observer != NULL && observer->listening)) {
		count->listening++;
		return;
	}
	count->total++;
	if (arrived_us - count->frontend->drain.since_us < DRAIN_NOTICE_US)
		return;
	count->late++;
	if (count->now_us - arrived_us >= SLOW_REQUEST_US)
		count->late_and_slow++;
}

/* Return whether to close the listener while requests are still running. Clients that ignore
 * /readyz, such as nginx, would otherwise keep the node busy until the deadline cuts their calls. A
 * refused connection sends them to another node, as it would after the exit. */
static bool must_stop_accepting(const struct frontend_drain *d, const struct request_count *count)
{
	const int64_t halfway_us = d->since_us + (d->status.deadline_us - d->since_us) / 2;

	/* HAProxy would cut all remaining streams, so a stray request is no reason. */
	if (d->status.is_pacing && count->now_us - d->batch_us < DRAIN_NOTICE_US)
		return false;
	if (count->total == 0 && awaited_calls(d) == 0)
		return true; /* only queued requests and handshakes remain */
	if (count->late == 0)
		return false;
	if (count->late >= count->total && awaited_calls(d) <= count->total)
		return true; /* nothing else delays the exit */
	return count->late_and_slow > 0 && count->now_us >= halfway_us;
}

static void set_phase(struct frontend *f, enum drain_phase phase)
{
	f->drain.status.phase = phase;
	for (size_t i = 0; i < f->n_services; i++) {
		const struct frontend_service *service = &f->config.services[i];

		if (service->ops->on_drain_change != NULL)
			service->ops->on_drain_change(service->arg);
	}
}

/* End up to `max` listening streams properly. Clients report a broken connection as an error. */
static void end_listening_streams(struct frontend *f, size_t max)
{
	for (size_t i = 0; i < FRONTEND_BUCKETS; i++) {
		QUEUE_EACH (struct frontend_client, c, &f->clients[i], link) {
			const uint64_t connection = c->connection;

			if (!c->listening)
				continue;
			if (max-- == 0)
				return;
			frontend_abandon_response(f, connection);
			frontend_end_stream(f, connection);
		}
	}
}

static int64_t pacing_ticks_left(const struct frontend_drain *d, const struct request_count *count)
{
	return (d->status.deadline_us - PACING_MARGIN_US - count->now_us) / TICK_US;
}

/* Thousands of streams and instances should not arrive at the other nodes at once. */
static bool needs_pacing(const struct frontend_drain *d, const struct request_count *count)
{
	if (pacing_ticks_left(d, count) <= 0 || !d->may_pace)
		return false;
	return d->streams_left > STREAM_BATCH || d->status.has_deferred_moves;
}

static void end_stream_batch(struct frontend *f, const struct request_count *count)
{
	struct frontend_drain *d = &f->drain;
	const size_t needed = d->streams_left / (size_t)pacing_ticks_left(d, count);
	const size_t batch = MIN(d->streams_left, MAX(needed, STREAM_BATCH));

	end_listening_streams(f, batch);
	d->streams_left -= batch;
	d->batch_us = count->now_us;
}

static void close_when_idle(struct frontend *f, const struct request_count *count)
{
	struct frontend_drain *d = &f->drain;
	const bool has_work = count->total > 0 || awaited_calls(d) > 0;

	d->streams_left = MIN(d->streams_left, count->listening);
	d->status.is_pacing = needs_pacing(d, count);
	/* The stream of an HTTP+SSE client also carries the results of its calls. */
	if (d->status.is_pacing && !has_work)
		end_stream_batch(f, count);
	if (has_work || d->status.is_pacing || http_server_queue_delay_us(f->http) > 0) {
		d->busy_us = count->now_us;
		if (must_stop_accepting(d, count)) {
			http_server_stop_accepting(f->http);
			/* Each connection in a proxy's pool could still bring one more call. */
			http_server_close_idle(f->http);
		}
		return;
	}
	if (count->now_us - d->busy_us < SETTLE_US &&
	    http_server_expects_request(f->http, count->now_us - SETTLE_US))
		return;
	end_listening_streams(f, SIZE_MAX);
	http_server_disconnect_all(f->http);
	set_phase(f, DRAIN_CLOSED);
}

static bool status_equals(const struct drain_status *a, const struct drain_status *b)
{
	return a->phase == b->phase && a->deadline_us == b->deadline_us &&
	       a->requests == b->requests && a->calls == b->calls && a->instances == b->instances &&
	       a->overdue_calls == b->overdue_calls && a->is_pacing == b->is_pacing &&
	       a->has_deferred_moves == b->has_deferred_moves;
}

void drain_tick(struct frontend *f)
{
	struct frontend_drain *d = &f->drain;
	struct request_count count = {.frontend = f};

	if (d->status.phase == DRAIN_OFF || d->status.phase == DRAIN_CLOSED)
		return;
	count.now_us = frontend_now_us(f);
	http_server_each_long_running(f->http, count_request, &count);
	d->status.requests = count.total;
	d->status.calls = d->status.instances = 0;
	d->status.has_deferred_moves = false;
	d->status.overdue_calls = d->status.overdue_requests = 0;
	for (size_t i = 0; i < f->n_services; i++) {
		const struct frontend_service *service = &f->config.services[i];

		if (service->ops->count_work != NULL)
			service->ops->count_work(service->arg, &d->status);
	}
	/* The calls of a batch share a request, and those of the HTTP+SSE transport have none. */
	if (d->status.overdue_requests > count.total)
		d->status.overdue_requests = count.total;
	count.total -= d->status.overdue_requests;
	if (d->status.phase == DRAIN_STOPPING)
		close_when_idle(f, &count);
	if (status_equals(&d->status, &d->reported))
		return;
	d->reported = d->status;
	frontend_notify_node(f, TO_NODE_DRAIN_STATUS, &d->status, sizeof d->status);
}

void drain_on_request(struct frontend_request *request)
{
	const struct drain_request wanted = *(const struct drain_request *)request->payload;
	struct frontend *f = request->frontend;
	struct frontend_drain *d = &f->drain;

	frontend_reply(request, ST_OK, NULL);
	if (d->status.phase == DRAIN_CLOSED)
		return;
	d->may_pace = wanted.may_pace;
	if (wanted.deadline_us != d->status.deadline_us)
		d->since_us = d->busy_us = frontend_now_us(f);
	if (wanted.phase != d->status.phase || wanted.deadline_us != d->status.deadline_us) {
		d->status.deadline_us = wanted.deadline_us;
		d->streams_left = SIZE_MAX;
		d->batch_us = frontend_now_us(f);
		d->status.is_pacing = false;
		set_phase(f, wanted.phase);
	}
	/* The node repeats its request many times per tick, which must not speed up the batches. */
	if (!d->status.is_pacing)
		drain_tick(f);
}
