/* The node's copy of the call statistics, from which it renders the call metrics. */
#ifndef NODE_FEATURE_TELEMETRY_FEATURE_H
#define NODE_FEATURE_TELEMETRY_FEATURE_H

#include <stddef.h>

/* Replace the copy with stats, the first len bytes of a struct call_stats. Node's loop only. */
void telemetry_store_call_stats(const void *stats, size_t len);

#endif
