/* Starts spans, and exports finished ones in batches over OTLP/HTTP. Nothing here waits for the
 * collector: spans that do not fit in the queue are dropped and counted. All functions run on the
 * thread of the tracer's loop. */
#ifndef TELEMETRY_TRACE_TRACER_H
#define TELEMETRY_TRACE_TRACER_H

#include "lib/base/status.h"
#include "telemetry/metrics/call_stats.h"
#include "telemetry/trace/config.h"

struct tracer;
struct uv_loop_s;

/* What a tracer needs from its host. */
struct tracer_ops {
	void *arg;
	int64_t (*now_us)(void *arg); /* monotonic */
	/* Report that spans are being lost. Called at most once per minute. */
	void (*warn)(void *arg, const char *text);
};

/* Create a tracer. config must outlive it, and ops is copied. seed must be random, because span
 * IDs are derived from it. Returns ST_OK or ST_NOMEM. */
CHECKED enum status tracer_open(struct uv_loop_s *loop, const struct trace_config *config,
                                const struct tracer_ops *ops, const uint64_t seed[2],
                                struct tracer **ret);
/* Free the tracer. The queued spans are sent without retries, which keeps the loop running for at
 * most flush_ms. Accepts NULL. */
void tracer_close(struct tracer *t, int64_t flush_ms);

/* Return the context of a new child of parent, or of a new root span if parent is zero. */
struct span_context tracer_start_span(struct tracer *t, const struct span_context *parent);
/* Set the times of a sampled span that ends now, and queue a copy for export. */
void tracer_end_span(struct tracer *t, struct span *span, int64_t duration_us);

/* Send a batch whose delay has passed. Call about ten times per second. */
void tracer_tick(struct tracer *t);
/* Return the tracer's counters. */
struct span_stats tracer_stats(const struct tracer *t);

#endif
