/* Gathers the statistics of an upstream from all parts. */
#ifndef UPSTREAM_STATS_H
#define UPSTREAM_STATS_H

#include "lib/base/json.h"
#include "telemetry/metrics/upstream_stats.h"

struct upstream;
struct upstream_set;

/* Fill in stats for an upstream. */
void upstream_get_stats(struct upstream *up, struct upstream_stats *stats);
/* Fill in stats for a member of upstream_file.skipped. It is reported as a failed upstream, so that
 * it is not overlooked. */
void upstream_get_skipped_stats(const struct upstream_set *set, const char *name,
                                const json_t *skip, struct upstream_stats *stats);
/* Check only the upstream's program and package. stats is from upstream_get_stats(), and receives
 * the check_error. */
enum upstream_check upstream_check_installation(struct upstream *up, struct upstream_stats *stats);

#endif
