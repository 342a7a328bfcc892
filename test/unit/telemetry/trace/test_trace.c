#include "testing.h"

#include <stdio.h>
#include <string.h>

#include <uv.h>

#include "telemetry/trace/tracer.h"

#define ENDPOINT  "OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:1/base/"
#define LOAD(...) load((const char *[]){__VA_ARGS__, NULL})

static struct trace_config config;
static char warning[512];
static int64_t clock_us;

static const char *get_variable(void *arg, const char *name)
{
	for (const char **at = arg; *at != NULL; at += 2) {
		if (strcmp(at[0], name) == 0)
			return at[1];
	}
	return NULL;
}

static void keep_warning(void *arg, const char *text)
{
	(void)arg;
	(void)snprintf(warning, sizeof warning, "%s", text);
}

static int64_t now_us(void *arg)
{
	(void)arg;
	return clock_us;
}

static bool load(const char **variables)
{
	const struct trace_environment env = {variables, get_variable, keep_warning, "a@host"};

	warning[0] = '\0';
	trace_config_close(&config);
	return trace_config_load(&env, &config);
}

TEST(tracing_is_on_only_if_requested)
{
	assert_false(LOAD("OTEL_SERVICE_NAME", "x", "OTEL_EXPORTER_OTLP_ENDPOINT", ""));
	assert_false(LOAD(ENDPOINT, "OTEL_SDK_DISABLED", "TRUE"));
	assert_false(LOAD(ENDPOINT, "OTEL_TRACES_EXPORTER", "none"));
	assert_string_equal(warning, "");
	assert_false(LOAD(ENDPOINT, "OTEL_TRACES_EXPORTER", "zipkin"));
	assert_non_null(strstr(warning, "zipkin is not supported"));
	assert_false(LOAD("OTEL_EXPORTER_OTLP_ENDPOINT", "file:///etc/passwd"));
	assert_false(LOAD("OTEL_EXPORTER_OTLP_ENDPOINT", "http://["));
	assert_true(LOAD("OTEL_TRACES_EXPORTER", "console,otlp"));
	assert_string_equal(config.url, "http://localhost:4318/v1/traces");
	assert_true(LOAD(ENDPOINT));
	assert_string_equal(config.url, "http://127.0.0.1:1/base/v1/traces");
	assert_true(LOAD(ENDPOINT, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "https://host/x"));
	assert_string_equal(config.url, "https://host/x");
}

TEST(bad_values_are_named_without_revealing_headers)
{
	static const char *const cases[][2] = {
	    {"OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"},
	    {"OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"},
	    {"OTEL_EXPORTER_OTLP_TIMEOUT", "10s"},
	    {"OTEL_EXPORTER_OTLP_HEADERS", "key=secret%0D%0Ax: y"},
	    {"OTEL_EXPORTER_OTLP_HEADERS", "Authorization: secret=="},
	    {"OTEL_RESOURCE_ATTRIBUTES", "a=%ff"},
	    {"OTEL_TRACES_SAMPLER", "xray"},
	    {"OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "9999"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		assert_true(LOAD(ENDPOINT, cases[i][0], cases[i][1]));
		assert_non_null(strstr(warning, cases[i][0]));
		assert_null(strstr(warning, "secret"));
		assert_string_equal(config.headers, "Content-Type: application/x-protobuf\n");
	}
}

TEST(samplers_use_the_parent_or_the_ratio)
{
	const struct span_context none = {.sampled = false};
	const struct span_context low =
	    span_context_parse("00-ffffffffffffffffff10000000000000-0000000000000001-01");
	const struct span_context high =
	    span_context_parse("00-000000000000000000f0000000000000-0000000000000001-00");

	assert_true(LOAD(ENDPOINT, "OTEL_TRACES_SAMPLER", "traceidratio", "OTEL_TRACES_SAMPLER_ARG",
	                 "0.1"));
	assert_false(trace_config_samples(&config, &low, low.trace_id));
	assert_true(trace_config_samples(&config, &high, high.trace_id));
	assert_true(LOAD(ENDPOINT, "OTEL_TRACES_SAMPLER", "parentbased_always_off"));
	assert_true(trace_config_samples(&config, &low, low.trace_id));
	assert_false(trace_config_samples(&config, &none, high.trace_id));
}

TEST(partial_success_is_decoded)
{
	static const uint8_t binary[] = {0x0a, 0x03, 0x08, 0xac, 0x02};
	static const uint8_t text[] = "{\"partialSuccess\": {\"rejectedSpans\": \"7\"}}";

	assert_int_equal(otlp_rejected_spans(OTLP_PROTOBUF, (struct bytes_view){binary, 5}), 300);
	assert_int_equal(otlp_rejected_spans(OTLP_PROTOBUF, (struct bytes_view){binary, 4}), 0);
	assert_int_equal(otlp_rejected_spans(OTLP_JSON, (struct bytes_view){text, sizeof text - 1}),
	                 7);
}

/* libcurl refuses the URL, so no request is sent. */
TEST(spans_are_dropped_when_the_queue_is_full_and_when_retries_end)
{
	const struct tracer_ops ops = {.now_us = now_us, .warn = keep_warning};
	struct tracer *t = NULL;
	uv_loop_t loop;

	assert_true(LOAD(ENDPOINT, "OTEL_BSP_MAX_QUEUE_SIZE", "4"));
	config.url[strlen("http://")] = '[';
	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(tracer_open(&loop, &config, &ops, (const uint64_t[]){1, 2}, &t), ST_OK);
	for (int i = 0; i < 10; i++) {
		struct span span = {.name = "x", .kind = SPAN_SERVER};

		span.context = tracer_start_span(t, &span.parent);
		tracer_end_span(t, &span, 1);
	}
	assert_int_equal(tracer_stats(t).dropped_queue, 6);
	for (int second = 0; second < 60; second++, clock_us += 1000000) {
		tracer_tick(t);
		(void)uv_run(&loop, UV_RUN_DEFAULT);
		if (second < 20)
			assert_int_equal(tracer_stats(t).queued, 4);
	}
	assert_int_equal(tracer_stats(t).dropped_export, 4);
	assert_int_equal(tracer_stats(t).queued + tracer_stats(t).exported, 0);
	tracer_close(t, 1);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}
