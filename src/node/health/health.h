/* Readiness evaluation. Produces a machine-readable reason code and a human-readable message and
 * remedy. Performs no I/O. The reason codes are a stable interface, documented in
 * doc/reference/http.md. */
#ifndef NODE_HEALTH_HEALTH_H
#define NODE_HEALTH_HEALTH_H

#include "lib/base/buf.h"
#include "replication/cluster/cluster.h"

/* The node conditions from which health_evaluate() determines readiness. All pointers are
 * borrowed. */
struct health_inputs {
	const char *node;
	bool loading;                  /* loading state from disk */
	bool starting;                 /* startup has not finished */
	bool stopping;                 /* shutdown was requested */
	bool draining;                 /* draining, and not fenced */
	bool may_serve;                /* result of core_may_serve() */
	bool version_agreed;           /* result of core_has_state_version() */
	bool reads_failing;            /* result of core_reads_are_failing() */
	bool corrupted;                /* memory corruption was detected */
	bool data_dir_missing;         /* the data directory was deleted or moved */
	bool disk_stalled;             /* the disk is not responding */
	bool disk_full;                /* a majority is out of space; writes are rejected */
	bool http_at_limit;            /* the HTTP connection limit was reached */
	bool http_stalled;             /* the HTTP thread has stopped processing events */
	bool catalog_loading;          /* clients would get "unknown tool" errors */
	bool upstreams_unloaded;       /* the upstream file has been unusable since startup */
	bool awaits_files;             /* see struct prerequisites */
	const char *upstream_obstacle; /* result of rollout_watch_obstacle() */
	bool upstream_missing;         /* that obstacle has raised an alarm */
	bool held_back;                /* that obstacle is a prerequisite that has failed */
	unsigned n_alarms;
	const char *leader; /* leader's name, or NULL if unknown */
	int64_t uptime_ms;
	/* Cluster status. While loading, only its reason text, which holds the progress, is
	 * meaningful. */
	const struct cluster_status *cluster;
};

/* Result of a readiness check. */
struct health {
	bool ready;
	bool fenced;         /* not ready, and unable to confirm that it is part of a quorum */
	const char *reason;  /* machine-readable reason code; static */
	const char *message; /* description; static or borrowed from the inputs */
	const char *remedy;  /* suggested operator action; static */
};

/* Determine whether the node is ready for requests, and why. The message in the result may point
 * into v->cluster or v->upstream_obstacle. */
struct health health_evaluate(const struct health_inputs *v);

/* Append the health report for inputs v and result h to b as one line of JSON. Sets the status of b
 * to ST_NOMEM if allocation fails. */
void health_json(const struct health_inputs *v, const struct health *h, struct buf *b);

#endif
