/* The table of all metrics served at /metrics. It drives the output, the reference
 * (doc/reference/metrics.md) and the tests. A metric of the core is a row in metrics_table.c with
 * the field or callback that supplies its value. Features define their own
 * (node/feature/feature.h).
 *
 * Names follow the Prometheus conventions: base units, and a _total suffix for counters. A released
 * name must keep its meaning, because alerts and dashboards depend on it. */
#ifndef TELEMETRY_METRICS_METRICS_TABLE_H
#define TELEMETRY_METRICS_METRICS_TABLE_H

#include <stddef.h>

#include "lib/base/buf.h"

/* Prometheus type of a metric, as written on its TYPE line. */
enum metric_type { METRIC_GAUGE, METRIC_COUNTER, METRIC_HISTOGRAM };

/* Sections of the metrics reference, in order. */
#define METRIC_GROUP_MAP(X)                                     \
	X(RUNBOOK, "Runbook alerts and targets")                \
	X(NODE, "Node state and quorum")                        \
	X(PARTITION, "Partition detection and recovery")        \
	X(MEMBERS, "Members and links")                         \
	X(RAFT, "Raft and the disk")                            \
	X(STATE, "Sessions, limits and the replicated state")   \
	X(CONSISTENCY, "Consistency checks and state transfer") \
	X(REQUESTS, "Requests")                                 \
	X(PROCESS, "Process and host")

/* The section of doc/reference/metrics.md that lists a metric. Generated from METRIC_GROUP_MAP. */
enum metric_group {
#define METRIC_GROUP_ENUM(name, title) METRICS_##name,
	METRIC_GROUP_MAP(METRIC_GROUP_ENUM)
#undef METRIC_GROUP_ENUM
	    METRIC_GROUPS
};

/* Where a metric's samples come from. */
enum metric_source {
	METRIC_FROM_VIEW,      /* a double field of struct metrics_view */
	METRIC_FROM_PEER,      /* a double field of struct metrics_peer; one sample per member */
	METRIC_FROM_HISTOGRAM, /* a histogram field of struct metrics */
	METRIC_FROM_FUNCTION,
	METRIC_FROM_FEATURE, /* a function that needs no view; see FEATURE_METRIC() */
};

struct exposition;
struct metrics_view;

/* Definition of one exported Prometheus metric. */
struct metric {
	enum metric_group group;
	enum metric_type type;
	const char *name;   /* includes the _total suffix for counters */
	const char *unit;   /* "seconds", "bytes" or "ratio", as in the name; empty for counts */
	const char *labels; /* space-separated label names; may be empty */
	const char *help;   /* one-line HELP text */
	enum metric_source source;
	size_t offset; /* offset of the source field; unused for METRIC_FROM_FUNCTION */
	/* writes the samples for METRIC_FROM_FUNCTION */
	void (*write_samples)(struct exposition *x, const struct metrics_view *v);
	/* the same for METRIC_FROM_FEATURE; called on the node's loop, once the node has loaded */
	void (*write_feature_samples)(struct exposition *x);
};

/* An entry for metrics_register(). type is GAUGE, COUNTER or HISTOGRAM. */
#define FEATURE_METRIC(type, name, unit, labels, help, write)                                      \
	{                                                                                          \
		METRICS_REQUESTS, METRIC_##type, name, unit, labels, help, METRIC_FROM_FEATURE, 0, \
		    NULL, write                                                                    \
	}

/* Definitions of all metrics served at /metrics. */
extern const struct metric *metrics_table;
/* Number of entries in metrics_table. */
extern size_t metrics_table_len;

/* Append a table that ends with a zero entry to metrics_table. Call it before any thread is
 * started. */
void metrics_register(const struct metric *table);

/* Return the Prometheus name of a metric type, as a static string. */
const char *metric_type_name(enum metric_type type);

/* Append the Markdown reference of all metrics to `b`. `erlmcp-admin metrics --reference` uses this
 * to generate doc/reference/metrics.md. */
void metrics_print_reference(struct buf *b);

#endif
