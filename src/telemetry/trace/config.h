/* Tracing configuration from the standard OpenTelemetry environment variables
 * (opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables and
 * opentelemetry.io/docs/specs/otel/protocol/exporter). Performs no I/O. */
#ifndef TELEMETRY_TRACE_CONFIG_H
#define TELEMETRY_TRACE_CONFIG_H

#include <stdint.h>

#include "lib/base/json.h"
#include "telemetry/trace/otlp.h"

/* Where trace_config_load() gets variables and reports problems. */
struct trace_environment {
	void *arg;
	/* Return the value of a variable, or NULL. It must stay valid during the load. */
	const char *(*get)(void *arg, const char *name);
	/* Report an invalid or unsupported value. text never contains a header or URL. */
	void (*warn)(void *arg, const char *text);
	const char *node; /* default service.instance.id */
};

/* How spans are sampled and exported. Owns its pointers. */
struct trace_config {
	char *url;
	char *headers; /* one "Name: value\n" line per header, including Content-Type */
	char *ca_file; /* NULL for the system trust store */
	enum otlp_encoding encoding;
	json_t *resource;       /* {KEY: STRING} */
	bool parent_based;      /* a span with a parent inherits its sampling decision */
	double sample_ratio;    /* 0 to 1; for all other spans */
	int64_t timeout_ms;     /* for one HTTP request */
	int64_t retry_limit_ms; /* for all attempts to export one batch */
	int64_t delay_ms;       /* longest wait for a batch to fill */
	size_t queue_max;       /* spans */
	size_t batch_max;       /* spans; at most queue_max */
};

/* Read the configuration. As the specification requires, an invalid value is reported and replaced
 * with its default, except that one that would misdirect the spans disables tracing. Returns false
 * if tracing is off. Otherwise release *ret with trace_config_close(). */
bool trace_config_load(const struct trace_environment *env, struct trace_config *ret);
/* Free the members of config. */
void trace_config_close(struct trace_config *config);

/* Decide whether a span in the given trace is exported. parent is zero for a root span. All nodes
 * with the same configuration make the same decision for a trace. */
bool trace_config_samples(const struct trace_config *config, const struct span_context *parent,
                          const uint8_t trace_id[TRACE_ID_BYTES]);

#endif
