#include "telemetry/metrics/exposition.h"

#include <assert.h>
#include <inttypes.h>
#include <math.h>
#include <string.h>

/* Return the length of the metric family name. In OpenMetrics, it excludes a counter's _total
 * suffix. */
static size_t family_len(const struct exposition *x)
{
	const size_t len = strlen(x->metric->name);
	const size_t total = sizeof "_total" - 1;

	return x->format == FORMAT_OPENMETRICS && x->metric->type == METRIC_COUNTER ? len - total
	                                                                            : len;
}

/* Write the metadata lines once per metric. Help text is not escaped: a test checks that it
 * contains no backslashes or newlines. */
static void write_header(struct exposition *x)
{
	const struct metric *m = x->metric;
	const int len = (int)family_len(x);

	if (x->header_written)
		return;
	x->header_written = true;
	buf_printf(x->out, "# HELP %.*s %s\n# TYPE %.*s %s\n", len, m->name, m->help, len, m->name,
	           metric_type_name(m->type));
	if (x->format == FORMAT_OPENMETRICS && m->unit[0] != '\0')
		buf_printf(x->out, "# UNIT %.*s %s\n", len, m->name, m->unit);
}

static void write_escaped(struct buf *b, const char *text)
{
	for (const char *c = text; *c != '\0'; c++) {
		if (*c == '"' || *c == '\\')
			buf_u8(b, '\\');
		if (*c == '\n')
			buf_bytes(b, "\\n", 2);
		else
			buf_u8(b, (uint8_t)*c);
	}
}

static void write_labels(struct buf *b, const struct exposition_label *labels, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		buf_printf(b, "%s%s=\"", i == 0 ? "" : ",", labels[i].name);
		write_escaped(b, labels[i].value);
		buf_u8(b, '"');
	}
}

static void write_number(struct buf *b, double value)
{
	if (value == floor(value) && fabs(value) < 9e15)
		buf_printf(b, " %.0f\n", value);
	else
		buf_printf(b, " %.15g\n", value);
}

void exposition_write_sample(struct exposition *x, const struct exposition_label *labels,
                             size_t n_labels, double value)
{
	if (isnan(value))
		return;
	write_header(x);
	buf_printf(x->out, "%s", x->metric->name);
	if (n_labels > 0) {
		buf_u8(x->out, '{');
		write_labels(x->out, labels, n_labels);
		buf_u8(x->out, '}');
	}
	write_number(x->out, value);
}

void exposition_write_value(struct exposition *x, const char *label, const char *label_value,
                            double value)
{
	const struct exposition_label pair = {label, label_value};

	exposition_write_sample(x, &pair, label == NULL ? 0 : 1, value);
}

static void write_suffixed_sample(struct exposition *x, const char *suffix,
                                  const struct exposition_label *labels, size_t n_labels,
                                  double value)
{
	buf_printf(x->out, "%s_%s", x->metric->name, suffix);
	if (n_labels > 0) {
		buf_u8(x->out, '{');
		write_labels(x->out, labels, n_labels);
		buf_u8(x->out, '}');
	}
	write_number(x->out, value);
}

void exposition_write_histogram(struct exposition *x, const struct exposition_label *labels,
                                size_t n_labels, const struct histogram *h)
{
	const int64_t *bounds = histogram_bounds_us(h->scale);
	uint64_t sum = 0;
	AUTO_BUF prefix = buf_with_limit(SIZE_MAX);

	assert(x->metric->type == METRIC_HISTOGRAM);
	write_header(x);
	buf_printf(&prefix, "%s_bucket{", x->metric->name);
	write_labels(&prefix, labels, n_labels);
	buf_printf(&prefix, "%sle=", n_labels == 0 ? "" : ",");
	for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++) {
		const double s = (double)bounds[i] / 1e6;

		sum += h->counts[i];
		buf_bytes(x->out, prefix.base, prefix.len);
		buf_printf(x->out,
		           s == floor(s) ? "\"%.1f\"} %" PRIu64 "\n" : "\"%.9g\"} %" PRIu64 "\n", s,
		           sum);
	}
	buf_bytes(x->out, prefix.base, prefix.len);
	buf_printf(x->out, "\"+Inf\"} %" PRIu64 "\n", h->n);
	write_suffixed_sample(x, "sum", labels, n_labels, (double)h->sum_us / 1e6);
	write_suffixed_sample(x, "count", labels, n_labels, (double)h->n);
}
