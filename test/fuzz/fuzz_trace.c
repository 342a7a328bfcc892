/* Fuzz the parsers of trace context, OTEL_* variables and collector responses, and check that any
 * text can be exported. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "telemetry/trace/config.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *get_variable(void *arg, const char *name)
{
	if (strcmp(name, "OTEL_TRACES_EXPORTER") == 0)
		return "otlp";
	return strstr(name, "ENDPOINT") != NULL && strncmp(arg, "http", 4) != 0 ? NULL : arg;
}

static void ignore_warning(void *arg, const char *text)
{
	(void)arg;
	(void)text;
}

static void export_text(const char *text, json_t *resource, enum otlp_encoding encoding)
{
	struct span span = {.name = text, .tracestate = text, .parent = span_context_parse(text)};
	struct buf spans;
	struct buf request;

	span_add_text(&span, "key", text);
	buf_init(&spans, SIZE_MAX);
	buf_init(&request, SIZE_MAX);
	otlp_append_span(&spans, encoding, &span);
	otlp_append_span(&spans, encoding, &span);
	otlp_write_request(&request, encoding, resource, buf_view(&spans));
	if (encoding == OTLP_JSON) {
		json_t *parsed = json_loadb((const char *)request.base, request.len, 0, NULL);

		assert(parsed != NULL);
		json_decref(parsed);
	}
	buf_close(&spans);
	buf_close(&request);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = strndup(size == 0 ? "" : (const char *)data, size);
	const struct trace_environment env = {text, get_variable, ignore_warning, "a@host"};
	struct trace_config config;

	assert(text != NULL);
	(void)otlp_rejected_spans(OTLP_PROTOBUF, (struct bytes_view){data, size});
	(void)otlp_rejected_spans(OTLP_JSON, (struct bytes_view){data, size});
	if (trace_config_load(&env, &config)) {
		assert(strchr(config.headers, '\r') == NULL);
		export_text(text, config.resource, OTLP_PROTOBUF);
		export_text(text, config.resource, OTLP_JSON);
		trace_config_close(&config);
	}
	free(text);
	return 0;
}
