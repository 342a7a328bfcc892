/* Renders the node's status as JSON for erlmcp-admin, `erlmcp status`, scripts and health checks.
 *
 * The format (version 1) is documented in doc/reference/status-json.md. Times are in milliseconds,
 * unknown values are null, and numbers that may exceed 2^53 (Raft IDs, hashes) are hex strings. */
#ifndef NODE_STATUS_STATUS_JSON_H
#define NODE_STATUS_STATUS_JSON_H

#include <stddef.h>
#include <stdint.h>

#include "gateway/placement/copy_service.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "node/health/health.h"
#include "replication/cluster/cluster.h"

struct node;

struct replica_progress;
struct consistency_stats;
struct drain_status;
struct metrics_limit;

struct core_report;

/* An active alarm as listed in the status output. The strings are borrowed. */
struct status_alarm {
	const char *name; /* identifier from alarm_label() */
	const char *text;
	int64_t since_ms; /* when it was raised (Unix time) */
};

/* Inputs to status_json() beyond the cluster and Raft status. All pointers are borrowed. */
struct status_extra {
	const char *node; /* this node's name */
	struct health health;
	int64_t pid;
	int64_t uptime_ms;
	int64_t wall_ms;
	int64_t now_us;      /* CLOCK_BOOTTIME, as in the cluster's status */
	uint64_t cluster_id; /* 0 until the node belongs to a cluster */
	uint64_t store_index;
	uint64_t store_digest;
	uint64_t sessions;
	uint64_t revision;                   /* of the servers and rules, or 0 */
	bool force_shutdown;                 /* exit when the minority shutdown countdown expires */
	const char *warning;                 /* quorum size warning, or NULL */
	const struct cluster_config *config; /* failure detector settings, or NULL */
	const struct consistency_stats *consistency; /* consistency check totals, or NULL */
	const struct replica_progress *sync;         /* this node's sync progress, or NULL */
	const struct drain_status *drain;            /* remaining work, or NULL unless draining */
	int64_t drain_deadline_us;
	bool stopping;       /* the node exits when it has drained */
	bool http_port_busy; /* the node runs without HTTP because the port was in use */
	const char
	    *dist_address; /* where it listens for other nodes: "" for all, NULL if unknown */
	uint16_t dist_port;
	const struct status_alarm *alarms;
	size_t n_alarms;
	const struct metrics_limit *limits; /* client-facing resource limits */
	size_t n_limits;
	const struct upstream_stats *upstreams; /* per-upstream statistics */
	size_t n_upstreams;
	const char *files; /* why the node's files are not the revision; may be NULL */
	const struct upstream_config_report *upstream_config; /* may be NULL */
	const char *key_rotation; /* when older secrets keys can be deleted; may be NULL */
	json_t *link_errors;      /* see link_watch_errors(); may be NULL */
	struct copy_counts copy_counts;
	json_t *catalog_status; /* see upstream_set_catalog_status(); may be NULL */
	json_t *removals;       /* see departures_status(); may be NULL */
	/* Latest report from each member, or NULL, in the same order as in the cluster status. */
	const struct core_report *reports[MEMBERS_MAX];
};

/* Append a node's status to b as one JSON object followed by a newline. Performs no I/O. An
 * allocation failure sets the buffer's status to ST_NOMEM. */
void status_json(const struct status_extra *x, const struct cluster_status *c,
                 const struct raft_view *raft, struct buf *b);

/* Collect the current status of a running node and append it to b as one line of JSON. An
 * allocation failure sets the buffer's status to ST_NOMEM. */
void node_status_json(struct node *n, struct buf *b);

#endif
