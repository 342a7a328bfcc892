#include "telemetry/metrics/metrics_render.h"

#include <assert.h>
#include <string.h>

static double double_at(const void *base, size_t offset)
{
	double value;

	memcpy(&value, (const char *)base + offset, sizeof value);
	return value;
}

static void write_metric(struct exposition *x, const struct metrics_view *v)
{
	const struct metric *m = x->metric;

	switch (m->source) {
	case METRIC_FROM_VIEW:
		exposition_write_value(x, NULL, NULL, double_at(v, m->offset));
		break;
	case METRIC_FROM_PEER:
		for (size_t i = 0; i < v->n_peers; i++)
			exposition_write_value(x, "node", v->peers[i].node,
			                       double_at(&v->peers[i], m->offset));
		break;
	case METRIC_FROM_HISTOGRAM:
		exposition_write_histogram(
		    x, NULL, 0, (const struct histogram *)((const char *)v->recorded + m->offset));
		break;
	case METRIC_FROM_FUNCTION:
		m->write_samples(x, v);
		break;
	case METRIC_FROM_FEATURE:
		if (v->loading == 0)
			m->write_feature_samples(x);
		break;
	}
}

void metrics_render(const struct metrics_view *v, enum exposition_format format,
                    const char *pattern, struct buf *b)
{
	struct exposition x = {.out = b, .format = format};

	assert(v->recorded != NULL);
	for (size_t i = 0; i < metrics_table_len; i++) {
		if (pattern != NULL && strstr(metrics_table[i].name, pattern) == NULL)
			continue;
		x.metric = &metrics_table[i];
		x.header_written = false;
		write_metric(&x, v);
	}
	if (format == FORMAT_OPENMETRICS)
		buf_printf(b, "# EOF\n");
}
