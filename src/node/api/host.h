/* The interface through which API handlers access the node. */
#ifndef NODE_API_HOST_H
#define NODE_API_HOST_H

#include <stdint.h>

#include "config/config.h"
#include "config/log.h"
#include "erlang/net/net.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/os/loop.h"
#include "replication/replica/core.h"
#include "replication/table/request.h"
#include "telemetry/metrics/metrics.h"

struct api_call;
struct term;

/* Callbacks that the node provides to API handlers. Each receives api_host.arg. */
struct api_host_ops {
	int64_t (*now_us)(void *arg); /* CLOCK_BOOTTIME */
	int64_t (*wall_ms)(void *arg);
	uint64_t (*random)(void *arg);
	void (*stop)(void *arg, const char *reason); /* shut down gracefully */
	/* Stop the node, move its data aside and wait to be added to another cluster. */
	void (*abandon_cluster)(void *arg, const char *reason);
	void (*status)(void *arg, struct buf *b);  /* append status_json() */
	void (*explain)(void *arg, struct buf *b); /* append explain_json() */
	/* Append the flight recorder events since since_ms to b. Returns false on a read error. */
	bool (*read_flight_log)(void *arg, int64_t since_ms, struct buf *b);
	void (*upstreams)(void *arg, struct buf *b); /* append upstreams_json() */
	/* Request an update of an upstream's package. Returns its ticket, or 0 on failure. */
	uint64_t (*update_upstream)(void *arg, const char *name);
	/* Append the output that matches filter (upstream/diagnostics/output_log.h) to b. */
	void (*upstream_logs)(void *arg, const json_t *filter, struct buf *b);
	/* Append the named part of a bug report to b. Returns false if there is no such part. */
	bool (*diagnostics)(void *arg, const char *part, struct buf *b);
	/* Like core_change_membership(), but a member that is removed first hands over its users'
	 * files, unless accepts_loss is set. done may get ST_OK while that is still going on. */
	void (*change_membership)(void *arg, const struct membership_command *command,
	                          bool accepts_loss, core_membership_cb done, void *done_arg);
	/* Return what such a handover is waiting for, or "". The text is valid until the loop
	 * continues. */
	const char *(*describe_handover)(void *arg);
	/* Add a finished call to the audit log. ok and value are those of api_done_cb. */
	void (*record_change)(void *arg, const struct api_call *call, bool ok,
	                      const struct term *value);
};

/* The node components that API handlers use. Must be initialized before the first call. All
 * pointers are borrowed. */
struct api_host {
	struct core *core;
	struct state *state;
	struct tables *tables;
	struct net *net;
	struct loop *loop;
	struct log *log;
	struct metrics *metrics;
	const struct node_config *config;
	const struct api_host_ops *ops;
	void *arg;
	const json_t *local_entries; /* catalog_names() of the locally configured entries */
	bool closed;                 /* the node is shutting down */
	bool backing_up;             /* a backup is in progress */
	unsigned pack_requests;      /* reads of packs in progress */
};

#endif
