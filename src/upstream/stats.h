/* Gathers the statistics of an upstream from all parts. */
#ifndef UPSTREAM_STATS_H
#define UPSTREAM_STATS_H

#include <jansson.h>

struct upstream;
struct upstream_set;
struct upstream_stats;

/* Fill in stats for an upstream. */
void upstream_get_stats(struct upstream *up, struct upstream_stats *stats);
/* Fill in stats for a member of upstream_file.skipped. It is reported as a failed upstream, so that
 * it is not overlooked. */
void upstream_get_skipped_stats(const struct upstream_set *set, const char *name,
                                const json_t *skip, struct upstream_stats *stats);

#endif
