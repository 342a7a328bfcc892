/* Call metrics and tracing. gateway/telemetry collects both on the HTTP thread. Tracing is
 * configured with the standard OTEL_* variables instead of settings. */
#include "node/feature/telemetry/feature.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "config/log.h"
#include "lib/base/array.h"
#include "node/feature/list.h"
#include "telemetry/metrics/call_stats.h"
#include "telemetry/metrics/exposition.h"
#include "telemetry/trace/config.h"

struct telemetry_state {
	struct trace_config tracing; /* zero if tracing is off */
	struct call_stats stats;     /* the latest copy from the HTTP thread */
};

static void log_warning(void *arg, const char *text)
{
	log_line(arg, LOG_WARNING, "Tracing: %s", text);
}

static const char *get_variable(void *arg, const char *name)
{
	(void)arg;
	return getenv(name);
}

static enum status start_telemetry(struct feature_context *self)
{
	struct telemetry_state *state = self->state;
	struct feature_host *host = self->host;
	const struct trace_environment env = {.arg = host->log,
	                                      .get = get_variable,
	                                      .warn = log_warning,
	                                      .node = host->config->node_name};

	host->gateway_config.telemetry = true;
	if (trace_config_load(&env, &state->tracing)) {
		log_line(host->log, LOG_INFO, "Tracing: exporting spans over OTLP/HTTP");
		host->gateway_config.tracing = &state->tracing;
	}
	return ST_OK;
}

static void stop_telemetry(struct feature_context *self)
{
	struct telemetry_state *state = self->state;

	trace_config_close(&state->tracing);
}

void telemetry_store_call_stats(const void *stats, size_t len)
{
	struct telemetry_state *state = feature_context(&telemetry_feature)->state;

	assert(len <= sizeof state->stats);
	memcpy(&state->stats, stats, len);
}

/* --- Metrics --------------------------------------------------------------------------------- */

static const struct call_stats *latest_stats(void)
{
	const struct telemetry_state *state = feature_context(&telemetry_feature)->state;

	return &state->stats;
}

static void write_summary(struct exposition *x, const struct call_summary *summary)
{
	struct exposition_label labels[] = {{"server", summary->server},
	                                    {"method", CALL_LABEL_OTHER},
	                                    {"tool", CALL_LABEL_OTHER},
	                                    {"outcome", CALL_LABEL_OTHER}};
	const size_t n_labels = ARRAY_LEN(labels);

	if (x->metric->type == METRIC_HISTOGRAM) {
		exposition_write_histogram(x, labels, n_labels, &summary->duration);
		return;
	}
	for (size_t i = 0; i < CALL_OUTCOMES_MAX && summary->outcomes[i].label != NULL; i++) {
		labels[n_labels - 1].value = summary->outcomes[i].label;
		exposition_write_sample(x, labels, n_labels, (double)summary->outcomes[i].count);
	}
}

/* Write the histogram of each series or, for the counter, its count. */
static void write_calls(struct exposition *x)
{
	const struct call_stats *stats = latest_stats();

	for (size_t i = 0; i < stats->n_series; i++) {
		const struct call_series *s = &stats->series[i];
		const struct exposition_label labels[] = {{"server", s->server},
		                                          {"method", s->method},
		                                          {"tool", s->tool},
		                                          {"outcome", s->outcome}};
		const size_t n_labels = ARRAY_LEN(labels);

		if (x->metric->type == METRIC_HISTOGRAM)
			exposition_write_histogram(x, labels, n_labels, &s->duration);
		else
			exposition_write_sample(x, labels, n_labels, (double)s->duration.n);
	}
	for (size_t i = 0; i < stats->n_summaries; i++)
		write_summary(x, &stats->summaries[i]);
}

static void write_denials(struct exposition *x)
{
	const struct call_stats *stats = latest_stats();

	for (size_t i = 0; i < CALL_OUTCOMES_MAX; i++) {
		if (stats->denials[i].label != NULL)
			exposition_write_value(x, "reason", stats->denials[i].label,
			                       (double)stats->denials[i].count);
	}
}

static void write_spans_exported(struct exposition *x)
{
	const struct span_stats *spans = &latest_stats()->spans;

	if (spans->enabled)
		exposition_write_value(x, NULL, NULL, (double)spans->exported);
}

static void write_spans_dropped(struct exposition *x)
{
	const struct span_stats *spans = &latest_stats()->spans;

	if (!spans->enabled)
		return;
	exposition_write_value(x, "reason", "queue_full", (double)spans->dropped_queue);
	exposition_write_value(x, "reason", "export_failed", (double)spans->dropped_export);
}

/* clang-format off */
static const struct metric metrics[] = {
	FEATURE_METRIC(COUNTER, "erlmcp_calls_total", "", "server method tool outcome",
		"Finished MCP calls. Each is counted on one node. Names beyond the cardinality limit are reported as (other).",
		write_calls),
	FEATURE_METRIC(HISTOGRAM, "erlmcp_call_duration_seconds", "seconds", "server method tool outcome",
		"Duration of finished MCP calls, including those that timed out.",
		write_calls),
	FEATURE_METRIC(COUNTER, "erlmcp_denials_total", "", "reason",
		"MCP requests denied by authentication, authorization or a limit.",
		write_denials),
	FEATURE_METRIC(COUNTER, "erlmcp_spans_exported_total", "", "",
		"Spans that the OTLP collector accepted. Absent when tracing is off.",
		write_spans_exported),
	FEATURE_METRIC(COUNTER, "erlmcp_spans_dropped_total", "", "reason",
		"Spans lost because the queue was full or their export failed. Absent when tracing is off.",
		write_spans_dropped),
	{0},
};
/* clang-format on */

const struct feature telemetry_feature = {
    .metrics = metrics,
    .state_size = sizeof(struct telemetry_state),
    .start = start_telemetry,
    .stop = stop_telemetry,
};
