/* Counts and durations of MCP calls, denials and spans, with a bounded number of label values.
 * Performs no I/O. */
#ifndef TELEMETRY_METRICS_CALL_STATS_H
#define TELEMETRY_METRICS_CALL_STATS_H

#include <stddef.h>
#include <stdint.h>

#include "telemetry/metrics/histogram.h"

/* The label value that replaces a name that is unusual or no longer fits. */
#define CALL_LABEL_OTHER "(other)"

enum {
	CALL_LABEL_SIZE = 65,     /* including the NUL */
	CALL_SERVER_SIZE = 129,   /* the same, for the name of an upstream */
	CALL_SERIES_MAX = 400,    /* calls that fit none of the series go into a summary */
	CALL_SERIES_SERVER = 200, /* series of one upstream, after which new ones lose their tool */
	CALL_SUMMARIES_MAX = 320, /* for 256 upstreams, and some that have been removed */
	CALL_OUTCOMES_MAX = 32,   /* distinct outcomes, and distinct reasons for denials */
	CALL_INDEX_SLOTS = 2 * CALL_SERIES_MAX,
};

/* The labels of a call. None is NULL. */
struct call_labels {
	const char *server;  /* a configured upstream, or "" */
	const char *method;  /* one of a fixed set */
	const char *tool;    /* a tool that the catalog lists, or "" */
	const char *outcome; /* a static string, one of at most CALL_OUTCOMES_MAX */
};

/* How often a value of a label has occurred. */
struct label_count {
	const char *label; /* static; NULL if the entry is unused */
	uint64_t count;
};

/* The calls that have the same labels. */
struct call_series {
	char server[CALL_SERVER_SIZE];
	char method[CALL_LABEL_SIZE];
	char tool[CALL_LABEL_SIZE];
	const char *outcome;
	struct histogram duration;
};

/* The calls of one upstream that have no series. They share one histogram, which takes 19 lines of
 * a scrape, so that there is room to name every upstream with every outcome. */
struct call_summary {
	char server[CALL_SERVER_SIZE];
	struct label_count outcomes[CALL_OUTCOMES_MAX];
	struct histogram duration;
};

/* What became of the sampled spans of this node. */
struct span_stats {
	bool enabled; /* tracing is on */
	uint64_t queued;
	uint64_t exported;
	uint64_t dropped_queue;  /* the queue was full */
	uint64_t dropped_export; /* the collector rejected them, or retries ran out */
};

/* Zero is the initial state. The first call_stats_size() bytes can be copied to another thread for
 * reading. */
struct call_stats {
	struct span_stats spans;
	struct label_count denials[CALL_OUTCOMES_MAX]; /* by reason */
	uint16_t index[CALL_INDEX_SLOTS]; /* private: hash table of positions in series, from 1 */
	size_t n_series;
	size_t n_summaries;
	struct call_series series[CALL_SERIES_MAX];
	struct call_summary summaries[CALL_SUMMARIES_MAX];
};

/* Count a call that took duration_us. A tool with characters other than ASCII letters, digits and
 * "_-./" is counted as CALL_LABEL_OTHER, as are names beyond the limits above. */
void call_stats_add_call(struct call_stats *stats, const struct call_labels *labels,
                         int64_t duration_us);
/* Add count, which may be 0, to the denials for a reason. reason is a static string. */
void call_stats_add_denials(struct call_stats *stats, const char *reason, uint64_t count);
/* Return the size of the part of stats that is in use, in bytes. */
size_t call_stats_size(const struct call_stats *stats);

#endif
