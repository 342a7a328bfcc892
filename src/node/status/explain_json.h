/* JSON explanation of a node's cluster state, read by `erlmcp-admin explain`.
 *
 * The format has version 1, and replication/cluster/explain.h lists its causes. Key names include
 * the unit, and unknown values are null. */
#ifndef NODE_STATUS_EXPLAIN_JSON_H
#define NODE_STATUS_EXPLAIN_JSON_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "node/status/status_json.h"
#include "node/status/timing_advice.h"
#include "replication/cluster/explain.h"
#include "replication/replica/core.h"

/* A node's most recent cluster state transition and the inputs that caused it. */
struct explain_transition {
	bool valid; /* false until the first transition */
	enum cluster_state from;
	int64_t boot_us; /* time of the transition (CLOCK_BOOTTIME) */
	int64_t wall_ms; /* time of the transition (Unix time) */
	struct cluster_explanation inputs;
};

/* Node-level inputs to explain_json() that the cluster module does not track. All pointers are
 * borrowed. */
struct explain_context {
	const char *node;
	int64_t now_us;
	int64_t wall_ms;
	bool corrupted;  /* in-memory state differs from the other replicas */
	bool has_served; /* has been serving at some point since startup */
	const char *data_dir;
	int64_t disk_free_bytes; /* -1 if unknown */
	int64_t disk_total_bytes;
	enum core_disk disk;   /* whether there is space for new writes */
	uint64_t stored_index; /* last log index persisted to disk */
	uint64_t commit_index; /* last committed log index */
	struct health health;  /* supplies the remedy */
	const struct cluster_config *settings;
	const struct explain_transition *last_transition;
	const struct status_alarm *alarms; /* alarms active on this node */
	size_t n_alarms;
	json_t *link_errors; /* see link_watch_errors(); may be NULL */
	bool reads_failing;  /* result of core_reads_are_failing() */
	struct timing_advice timing;
	struct {
		unsigned max_fds;          /* open file limit of the process */
		unsigned max_conns;        /* effective connection limit; 0 if HTTP is off */
		unsigned configured_conns; /* limit implied by the configuration */
	} http;
	/* For the Helm chart's apply.sh, which follows a rollout from another pod. */
	struct {
		const char *checksum; /* of the pod's template; NULL outside the chart */
		bool empty;           /* the node belongs to no cluster */
	} pod;
};

/* Append one line of JSON to b that explains why the node is in its current cluster state. Performs
 * no I/O. Sets the status of b to ST_NOMEM if allocation fails. */
void explain_json(const struct explain_context *ctx, const struct cluster_explanation *e,
                  const struct cluster_status *status, const struct raft_view *raft, struct buf *b);

#endif
