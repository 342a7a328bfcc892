/* Durations in log lines and status messages. */
#ifndef REPLICATION_CLUSTER_DURATION_H
#define REPLICATION_CLUSTER_DURATION_H

#include <stdint.h>

enum { CLUSTER_DURATION_MAX = 24 };

/* Format a duration in microseconds for display, such as "250 ms", "4.2 s", "12 min" or "30.5 h".
 * Returns ret. */
const char *cluster_format_duration(int64_t us, char ret[CLUSTER_DURATION_MAX]);

#endif
