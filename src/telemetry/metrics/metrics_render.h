/* Renders the metrics in metrics_table as text. Performs no I/O. */
#ifndef TELEMETRY_METRICS_METRICS_RENDER_H
#define TELEMETRY_METRICS_METRICS_RENDER_H

#include "lib/base/buf.h"
#include "telemetry/metrics/exposition.h"
#include "telemetry/metrics/metrics_view.h"

/* Append the metrics in `v` to `b` in the given format. If `pattern` is not NULL, include only
 * metrics whose names contain that substring. */
void metrics_render(const struct metrics_view *v, enum exposition_format format,
                    const char *pattern, struct buf *b);

#endif
