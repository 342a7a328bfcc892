#include "gateway/transport/reconnection.h"

#include <stdlib.h>
#include <sys/param.h>

#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/transport/request.h"
#include "lib/base/alloc.h"
#include "mcp/sse.h"

enum {
	/* Each reconnection costs two TLS handshakes, which must leave time for the calls. */
	STREAMS_PER_STEP = 6,
	STEP_MS = 100,
	RETRY_MAX_MS = 60000,
	/* With more streams than a team's, the schedule starts late. The load balancer spends that
	 * time closing their connections, and the calls that the failure has held up go first. */
	FEW_STREAMS_MAX = 150,
	LATE_START_MS = 3500,
	STEPS = (RETRY_MAX_MS - SSE_RETRY_MS - LATE_START_MS) / STEP_MS + 1,
	LONG_OUTAGE_MS = 20000, /* the delay stops growing, at 10 to 25 seconds */

	REPORT_INTERVAL_US = 1000000, /* for a call that keeps running */
	REPORT_BYTES_MAX = 8192,
	/* From a report. A node that hangs sends none, and its load balancer takes some seconds to
	 * close its connections. */
	BUSY_US = 8000000,
	/* Sessions that share a bucket are busy together, which only shortens a delay. */
	BUSY_BUCKETS = 8192,
};

struct reconnections {
	unsigned streams[STEPS]; /* the schedule: the number of idle streams at each step */
	size_t count;
	size_t serving_count; /* count, when the node last served */
	int64_t serving_us;   /* when that was, or its first tick */

	struct queue by_session[GATEWAY_BUCKETS]; /* idle streams that may share their delay */
	struct queue restores;                    /* idle streams, by restore_us */
	struct queue calls;                       /* call streams, by reported_us */
	int64_t busy_until_us[BUSY_BUCKETS];
	struct buf report; /* the digests to send in this tick */
};

/* Session IDs are random. Bytes are combined singly, so that all architectures agree. */
static uint64_t session_digest(const struct mcp_request *request)
{
	uint64_t digest = 0;

	for (size_t i = 0; i < sizeof digest; i++)
		digest = digest << 8 | request->session.id.bytes[i];
	return digest;
}

/* Clients of the earlier versions would take a delay without a message for an invalid event. */
static bool may_share_delay(const struct mcp_request *request)
{
	return mcp_supports_priming(request->session.version) && !request->legacy_sse &&
	       request->sink == NULL;
}

static bool is_busy(const struct mcp_request *request)
{
	const struct gateway *gw = request->gateway;

	return gw->reconnections->busy_until_us[session_digest(request) % BUSY_BUCKETS] >
	       frontend_now_us(gw->frontend);
}

static void send_delay(const struct idle_stream *stream, int delay_ms)
{
	const struct bytes_view no_message = {NULL, 0};
	AUTO_BUF event = buf_with_limit(SIZE_MAX);

	sse_append_event(&event, NULL, delay_ms, no_message);
	if (buf_status(&event) == ST_OK)
		request_write_event(stream->request, buf_view(&event), no_message);
}

/* --- The schedule ---------------------------------------------------------------------------- */

static int scheduled_delay_ms(const struct idle_stream *stream)
{
	const struct reconnections *r = stream->request->gateway->reconnections;
	const int start_ms = r->count > FEW_STREAMS_MAX ? LATE_START_MS : 0;

	return SSE_RETRY_MS + start_ms + (int)stream->step * STEP_MS;
}

/* Return the first step with room, or else the emptiest one. */
static size_t find_step(const struct reconnections *r)
{
	size_t emptiest = 0;

	for (size_t step = 0; step < STEPS; step++) {
		if (r->streams[step] < STREAMS_PER_STEP)
			return step;
		if (r->streams[step] < r->streams[emptiest])
			emptiest = step;
	}
	return emptiest;
}

void idle_stream_open(struct idle_stream *stream, struct mcp_request *request)
{
	struct reconnections *r = request->gateway->reconnections;

	*stream = (struct idle_stream){.request = request, .step = find_step(r)};
	r->streams[stream->step]++;
	r->count++;
	queue_init(&stream->session_link);
	queue_init(&stream->restore_link);
	if (may_share_delay(request))
		queue_push(&r->by_session[session_digest(request) % GATEWAY_BUCKETS],
		           &stream->session_link);
}

void idle_stream_close(struct idle_stream *stream)
{
	struct reconnections *r;

	if (stream->request == NULL)
		return;
	r = stream->request->gateway->reconnections;
	r->streams[stream->step]--;
	r->count--;
	queue_remove(&stream->session_link);
	queue_remove(&stream->restore_link);
}

static void restore_later(struct idle_stream *stream)
{
	const struct gateway *gw = stream->request->gateway;

	stream->restore_us = frontend_now_us(gw->frontend) + BUSY_US;
	queue_remove(&stream->restore_link);
	queue_push(&gw->reconnections->restores, &stream->restore_link);
}

int idle_stream_take_delay_ms(struct idle_stream *stream)
{
	const int delay_ms = scheduled_delay_ms(stream);

	if (may_share_delay(stream->request) && is_busy(stream->request)) {
		restore_later(stream);
		return SSE_RETRY_MS;
	}
	if (delay_ms > SSE_RETRY_MS)
		stream->sent_us = frontend_now_us(stream->request->gateway->frontend);
	return delay_ms;
}

void idle_stream_advance(struct idle_stream *stream)
{
	struct reconnections *r = stream->request->gateway->reconnections;
	const size_t needed_steps = r->count / STREAMS_PER_STEP + 1;

	if (stream->step <= 2 * needed_steps || !may_share_delay(stream->request))
		return;
	r->streams[stream->step]--;
	stream->step = find_step(r);
	r->streams[stream->step]++;
	send_delay(stream, idle_stream_take_delay_ms(stream));
}

/* Return for how long this node has been unable to serve, up to LONG_OUTAGE_MS. */
static int64_t outage_length_ms(const struct gateway *gw)
{
	const int64_t serving_us = gw->reconnections->serving_us;

	if (frontend_is_serving(gw->frontend) || serving_us == 0)
		return 0;
	return MIN((frontend_now_us(gw->frontend) - serving_us) / 1000, LONG_OUTAGE_MS);
}

int reconnection_refusal_ms(const struct mcp_request *request)
{
	const struct gateway *gw = request->gateway;
	const int64_t outage_ms = outage_length_ms(gw);
	const int64_t shortest_ms = MAX(SSE_RETRY_MS, outage_ms / 2);
	const int64_t pacing_ms =
	    (int64_t)(gw->reconnections->serving_count / STREAMS_PER_STEP) * STEP_MS;
	const int64_t longest_ms = MAX(shortest_ms + pacing_ms, outage_ms * 5 / 4);
	const int64_t choices = MIN(longest_ms, RETRY_MAX_MS) - shortest_ms + 1;

	if (is_busy(request))
		return SSE_RETRY_MS;
	return (int)(shortest_ms + (int64_t)(frontend_random(gw->frontend) % (uint64_t)choices));
}

/* --- Busy sessions --------------------------------------------------------------------------- */

static void mark_busy(struct gateway *gw, uint64_t session)
{
	struct reconnections *r = gw->reconnections;
	const int64_t now_us = frontend_now_us(gw->frontend);

	r->busy_until_us[session % BUSY_BUCKETS] = now_us + BUSY_US;
	QUEUE_EACH (struct idle_stream, stream, &r->by_session[session % GATEWAY_BUCKETS],
	            session_link) {
		if (session_digest(stream->request) != session)
			continue;
		/* A long delay may have crossed this report, and replaced that of the call. */
		if (stream->sent_us != 0 && now_us - stream->sent_us < BUSY_US)
			send_delay(stream, SSE_RETRY_MS);
		stream->sent_us = 0;
		restore_later(stream);
	}
}

void reconnections_on_peer_message(void *gateway, uint64_t from, struct bytes_view message)
{
	struct cursor c = cursor_of(message.at + 1, message.len - 1);
	uint64_t session;

	(void)from;
	while (cursor_u64(&c, &session) == ST_OK)
		mark_busy(gateway, session);
}

static void send_report(struct gateway *gw)
{
	struct buf *report = &gw->reconnections->report;

	if (report->len > 0)
		frontend_peer_broadcast(gw->frontend, BUSY_SESSIONS, report->base, report->len);
	buf_reset(report);
}

static void report_call(struct gateway *gw, struct call_stream *stream)
{
	struct reconnections *r = gw->reconnections;

	stream->reported_us = frontend_now_us(gw->frontend);
	queue_remove(&stream->link);
	queue_push(&r->calls, &stream->link);
	mark_busy(gw, stream->session);
	buf_u64(&r->report, stream->session);
	if (r->report.len >= REPORT_BYTES_MAX)
		send_report(gw);
}

void call_stream_open(struct call_stream *stream, const struct mcp_request *request)
{
	/* A resumption counts even if this node could not read the session's version. */
	const bool resumes = request->last_event.stream != 0 || request->restart.active;
	const bool starts = request->http_method == HTTP_METHOD_POST && may_share_delay(request);

	if (!starts && !resumes)
		return;
	stream->session = session_digest(request);
	report_call(request->gateway, stream);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

void reconnections_tick(struct gateway *gw)
{
	struct reconnections *r = gw->reconnections;
	const int64_t now_us = frontend_now_us(gw->frontend);
	struct call_stream *call;
	struct idle_stream *idle;

	if (frontend_is_serving(gw->frontend) || r->serving_us == 0) {
		r->serving_us = now_us;
		r->serving_count = r->count;
	}
	while ((call = QUEUE_FIRST(struct call_stream, &r->calls, link)) != NULL &&
	       now_us - call->reported_us >= REPORT_INTERVAL_US)
		report_call(gw, call);
	send_report(gw);
	while ((idle = QUEUE_FIRST(struct idle_stream, &r->restores, restore_link)) != NULL &&
	       idle->restore_us <= now_us) {
		int delay_ms;

		queue_remove(&idle->restore_link);
		delay_ms = idle_stream_take_delay_ms(idle);
		if (delay_ms > SSE_RETRY_MS)
			send_delay(idle, delay_ms);
	}
}

void reconnections_new(struct gateway *gw)
{
	struct reconnections *r = xcalloc(1, sizeof *r);

	for (size_t i = 0; i < GATEWAY_BUCKETS; i++)
		queue_init(&r->by_session[i]);
	queue_init(&r->restores);
	queue_init(&r->calls);
	buf_init(&r->report, SIZE_MAX);
	gw->reconnections = r;
}

void reconnections_free(struct gateway *gw)
{
	buf_close(&gw->reconnections->report);
	free(gw->reconnections);
}
