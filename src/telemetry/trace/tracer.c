#include "telemetry/trace/tracer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/base/alloc.h"
#include "lib/base/backoff.h"
#include "lib/base/prng.h"
#include "lib/base/queue.h"
#include "lib/http/io/client.h"

enum {
	BATCH_BYTES_MAX = 1 << 20, /* well below the request limits of collectors */
	RESPONSE_MAX = 4096,
	BACKOFF_MIN_MS = 500,
	BACKOFF_MAX_MS = 8000,
	FLUSH_BATCHES_MAX = 16, /* each takes a connection */
	WARNING_INTERVAL_MS = 60000,
};

/* Encoded spans that are exported in one request. */
struct batch {
	struct queue link;
	struct buf spans;
	size_t count;
	bool sealed; /* accepts no more spans */
	int64_t created_ms;
	int64_t expires_ms; /* when retries end; 0 until the first attempt */
};

struct tracer {
	const struct trace_config *config;
	struct tracer_ops ops;
	struct http_client *client;
	struct prng random[2];
	struct queue batches; /* oldest first; only the oldest is being sent */
	struct batch *newest; /* NULL if there is none */
	struct span_stats stats;
	uint64_t requests; /* sent so far */
	bool sending;
	unsigned http_status;   /* of the current response */
	int64_t retry_after_ms; /* likewise; 0 if it has none */
	struct buf response;
	int64_t backoff_ms; /* 0 unless the last attempt failed */
	int64_t next_attempt_ms;
	int64_t next_warning_ms;
};

static int64_t now_ms(const struct tracer *t)
{
	return t->ops.now_us(t->ops.arg) / 1000;
}

static void warn(struct tracer *t, const char *problem, const char *cause)
{
	char text[512];

	if (now_ms(t) < t->next_warning_ms)
		return;
	t->next_warning_ms = now_ms(t) + WARNING_INTERVAL_MS;
	(void)snprintf(text, sizeof text, "%s: %.300s", problem, cause);
	t->ops.warn(t->ops.arg, text);
}

/* --- Queue ----------------------------------------------------------------------------------- */

static struct batch *oldest_batch(struct tracer *t)
{
	return QUEUE_FIRST(struct batch, &t->batches, link);
}

/* Remove a batch, of which the collector has not accepted `lost` spans. */
static void remove_batch(struct tracer *t, struct batch *batch, uint64_t lost)
{
	lost = lost < batch->count ? lost : batch->count;
	t->stats.dropped_export += lost;
	t->stats.exported += batch->count - lost;
	t->stats.queued -= batch->count;
	if (t->newest == batch)
		t->newest = NULL;
	queue_remove(&batch->link);
	buf_close(&batch->spans);
	free(batch);
}

/* Return the batch for the next span, or NULL if the queue is full. */
static struct batch *open_batch(struct tracer *t)
{
	struct batch *batch = t->newest;

	if (t->stats.queued >= t->config->queue_max)
		return NULL;
	if (batch != NULL && !batch->sealed)
		return batch;
	batch = xcalloc(1, sizeof *batch);
	buf_init(&batch->spans, SIZE_MAX);
	batch->created_ms = now_ms(t);
	queue_push(&t->batches, &batch->link);
	t->newest = batch;
	return batch;
}

/* --- Export ---------------------------------------------------------------------------------- */

static bool send_batch(struct tracer *t, const struct batch *batch, int64_t timeout_ms)
{
	struct http_client_request request = {.id = ++t->requests,
	                                      .arg = t,
	                                      .method = "POST",
	                                      .url = t->config->url,
	                                      .headers = t->config->headers,
	                                      .timeout_ms = timeout_ms};
	AUTO_BUF body = buf_with_limit(SIZE_MAX);

	otlp_write_request(&body, t->config->encoding, t->config->resource,
	                   buf_view(&batch->spans));
	request.body = buf_view(&body);
	return buf_status(&batch->spans) == ST_OK && buf_status(&body) == ST_OK &&
	       http_client_send(t->client, &request) == ST_OK;
}

static void export_if_due(void *arg)
{
	struct tracer *t = arg;
	struct batch *batch = t->sending ? NULL : oldest_batch(t);
	const int64_t now = batch == NULL ? 0 : now_ms(t);
	int64_t left_ms;

	if (batch == NULL || now < t->next_attempt_ms ||
	    (!batch->sealed && now - batch->created_ms < t->config->delay_ms))
		return;
	batch->sealed = true;
	if (batch->expires_ms == 0)
		batch->expires_ms = now + t->config->retry_limit_ms;
	left_ms = batch->expires_ms - now;
	t->http_status = 0;
	t->retry_after_ms = 0;
	buf_reset(&t->response);
	t->sending =
	    left_ms > 0 &&
	    send_batch(t, batch, left_ms < t->config->timeout_ms ? left_ms : t->config->timeout_ms);
	if (!t->sending)
		remove_batch(t, batch, batch->count);
}

static void on_headers(void *arg, uint64_t request_id, const struct http_client_head *head)
{
	struct tracer *t = arg;

	(void)request_id;
	t->http_status = head->code;
	t->retry_after_ms = head->retry_after_ms;
}

static void on_body(void *arg, uint64_t request_id, const void *bytes, size_t len)
{
	struct tracer *t = arg;

	(void)request_id;
	buf_bytes(&t->response, bytes, len);
}

/* Exponential backoff with jitter, unless the collector asks for more ("OTLP/HTTP Throttling"). */
static void schedule_retry(struct tracer *t, struct batch *batch)
{
	int64_t delay_ms;

	t->backoff_ms = backoff_next(t->backoff_ms, BACKOFF_MIN_MS, BACKOFF_MAX_MS);
	delay_ms = prng_range(&t->random[0], t->backoff_ms / 2, t->backoff_ms);
	t->next_attempt_ms =
	    now_ms(t) + (t->retry_after_ms > delay_ms ? t->retry_after_ms : delay_ms);
	if (t->next_attempt_ms >= batch->expires_ms)
		remove_batch(t, batch, batch->count);
}

static void on_complete(void *arg, uint64_t request_id, const char *failure, bool sent)
{
	struct tracer *t = arg;
	struct batch *batch = oldest_batch(t);
	const unsigned status = t->http_status;
	char cause[64];

	(void)request_id;
	(void)sent;
	t->sending = false;
	if (status >= 200 && status < 300) {
		const uint64_t rejected =
		    otlp_rejected_spans(t->config->encoding, buf_view(&t->response));

		if (rejected > 0)
			warn(t, "The collector rejected some spans", "see its log for the reason");
		t->backoff_ms = 0;
		remove_batch(t, batch, rejected);
		return;
	}
	(void)snprintf(cause, sizeof cause, "the collector returned HTTP status %u", status);
	warn(t, "Cannot export spans (check the OTEL_EXPORTER_OTLP_* variables)",
	     status == 0 && failure != NULL ? failure : cause);
	if (status == 0 || status == 429 || (status >= 502 && status <= 504))
		schedule_retry(t, batch);
	else
		remove_batch(t, batch, batch->count);
}

/* --- Interface ------------------------------------------------------------------------------- */

enum status tracer_open(struct uv_loop_s *loop, const struct trace_config *config,
                        const struct tracer_ops *ops, const uint64_t seed[2], struct tracer **ret)
{
	struct tracer *t = xcalloc(1, sizeof *t);
	const struct http_client_config client = {.connect_timeout_ms = config->timeout_ms,
	                                          .ca_file = config->ca_file};
	const struct http_client_ops client_ops = {.on_headers = on_headers,
	                                           .on_body = on_body,
	                                           .on_complete = on_complete,
	                                           .on_batch_end = export_if_due,
	                                           .batch_arg = t};

	if (http_client_open(loop, &client, &client_ops, &t->client) != ST_OK) {
		free(t);
		return ST_NOMEM;
	}
	t->config = config;
	t->ops = *ops;
	t->random[0].state = seed[0];
	t->random[1].state = seed[1];
	t->stats.enabled = true;
	queue_init(&t->batches);
	buf_init(&t->response, RESPONSE_MAX);
	*ret = t;
	return ST_OK;
}

void tracer_close(struct tracer *t, int64_t flush_ms)
{
	unsigned flushed = 0;

	if (t == NULL)
		return;
	/* The current request may have a long timeout, so it is sent again with a short one. */
	http_client_cancel(t->client, t->requests);
	QUEUE_EACH (struct batch, batch, &t->batches, link) {
		if (flushed < FLUSH_BATCHES_MAX)
			flushed += send_batch(t, batch, flush_ms);
		remove_batch(t, batch, 0);
	}
	http_client_close_gracefully(t->client);
	buf_close(&t->response);
	free(t);
}

struct span_context tracer_start_span(struct tracer *t, const struct span_context *parent)
{
	struct span_context context = *parent;
	const uint64_t id = prng_next(&t->random[0]) | 1; /* zero is invalid */

	if (!span_context_is_valid(parent)) {
		const uint64_t trace[2] = {prng_next(&t->random[0]) | 1, prng_next(&t->random[1])};

		memcpy(context.trace_id, trace, sizeof context.trace_id);
	}
	memcpy(context.span_id, &id, sizeof context.span_id);
	context.sampled = trace_config_samples(t->config, parent, context.trace_id);
	return context;
}

void tracer_end_span(struct tracer *t, struct span *span, int64_t duration_us)
{
	struct batch *batch = open_batch(t);
	struct timespec now;

	if (batch == NULL) {
		t->stats.dropped_queue++;
		warn(t, "Dropping spans because the queue is full",
		     "raise OTEL_BSP_MAX_QUEUE_SIZE or sample fewer with OTEL_TRACES_SAMPLER");
		return;
	}
	(void)clock_gettime(CLOCK_REALTIME, &now);
	span->end_ns = (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
	span->start_ns = span->end_ns - (uint64_t)duration_us * 1000;
	otlp_append_span(&batch->spans, t->config->encoding, span);
	batch->count++;
	t->stats.queued++;
	batch->sealed = batch->count >= t->config->batch_max || batch->spans.len >= BATCH_BYTES_MAX;
	if (batch->sealed)
		export_if_due(t);
}

void tracer_tick(struct tracer *t)
{
	export_if_due(t);
}

struct span_stats tracer_stats(const struct tracer *t)
{
	return t->stats;
}
