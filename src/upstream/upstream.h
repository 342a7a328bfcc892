/* Upstreams: unmodified MCP servers behind the gateway, reached over stdio or HTTP. They are
 * configured in the "mcpServers" format of desktop clients; see doc/guides/upstream-servers.md.
 *
 * An upstream's tools, prompts and resources enter the catalog as soon as it lists them. By
 * default, each client session gets its own instance on its first call, so that clients never share
 * upstream state. The instance runs on one node (struct provider_affinity in provider/provider.h).
 * The "state" setting can instead select one instance per node ("shared"), per cluster ("cluster")
 * or per principal ("user"). */
#ifndef UPSTREAM_UPSTREAM_H
#define UPSTREAM_UPSTREAM_H

#include <stdint.h>

#include "base/budget.h"
#include "base/status.h"
#include "mcp/catalog.h"
#include "metrics/upstream_stats.h"
#include "provider/provider.h"

struct upstream_set;
struct uv_loop_s;

/* Buffer size for an error message about an upstream, including the NUL. */
enum { UPSTREAM_REASON_MAX = 1024 };

/* Severity of a log message about an upstream. */
enum upstream_log_level { UPSTREAM_LOG_INFO, UPSTREAM_LOG_NOTICE, UPSTREAM_LOG_WARNING };

/* Callbacks from the upstream set to the gateway. Each receives arg as its first argument. */
struct upstream_set_ops {
	void *arg;
	void (*log)(void *arg, enum upstream_log_level level, const char *text);
	/* A list in the catalog of p changed: "tools", "resources" or "prompts". */
	void (*on_list_changed)(void *arg, const struct provider *p, const char *list);
	/* Pass a notification on to the client of an instance, or to all clients if owner is NULL.
	 * change is {"uri": URI} for a subscribed resource, otherwise {"method": ..., "params":
	 * ...}. The callback takes ownership of it. */
	void (*on_notification)(void *arg, const struct provider *p,
	                        const struct affinity_key *owner, json_t *change);
	/* Called on every tick for each upstream. Look up the lists that other nodes have published
	 * and pass them to upstream_import_lists(). For a cluster-wide upstream, also ensure that
	 * it has an owner; placed_here is true if that is this node. */
	void (*poll_cluster)(void *arg, struct provider *p, bool placed_here);
	/* Return whether another node is better suited to start an instance of the upstream, given
	 * that this one has no room or fails to start it. Optional. */
	bool (*has_better_node)(void *arg, struct provider *p);
	/* Publish to other nodes the lists that this node fetched from the upstream. lists is
	 * borrowed. */
	void (*publish_lists)(void *arg, struct provider *p, json_t *lists);
	/* Make the overrides of a client's instance known to all nodes (upstream/catalog.h).
	 * overrides is borrowed and may be NULL. If this returns true, it must call
	 * upstream_overrides_stored() later. */
	bool (*store_overrides)(void *arg, struct provider *p, const struct affinity_key *owner,
	                        const json_t *overrides);
	/* Return the capabilities that the client of a session's instance declared, borrowed, or
	 * NULL if they are unknown. */
	json_t *(*client_capabilities)(void *arg, struct provider *p,
	                               const struct affinity_key *owner);
	/* Return the record of an instance that is placed on this node (upstream/remote_session.h),
	 * borrowed. Returns NULL if it may not account for an earlier owner. */
	json_t *(*load_record)(void *arg, struct provider *p, const struct affinity_key *owner);
	/* Replicate a borrowed record. If this returns true, it calls upstream_record_stored()
	 * later, unless the node shuts down. */
	bool (*store_record)(void *arg, struct provider *p, const struct affinity_key *owner,
	                     json_t *record);
	bool (*is_serving)(void *arg); /* false while this node has no quorum */
	int64_t (*now_us)(void *arg);  /* a monotonic clock */
	struct budget *buffers;        /* for transports; must outlive the loop, or be NULL */
};

/* Node-wide limits on the processes of stdio upstreams. */
struct upstream_limits {
	uint32_t processes;           /* running at once; 0 for no limit */
	uint32_t principal_processes; /* running at once for one principal; 0 gives a user half */
	uint32_t starts;              /* competing for the CPU at startup; 0 for one per CPU */
	uint64_t memory; /* bytes for all process trees; 0 for 60% of host_memory_limit() */
};

/* Node-wide settings of the sandbox for stdio upstreams (doc/guides/sandbox.md). */
struct upstream_sandbox_options {
	bool by_default;   /* applies to entries without "sandbox" */
	unsigned abi;      /* Landlock ABI version to use, or 0 if Landlock is not available */
	const char *homes; /* parent of the private home directories; borrowed */
	json_t *protected_paths; /* the node's data and secrets; the set takes a reference */
};

/* Properties of the node that affect how the configuration file is interpreted. */
struct upstream_set_options {
	bool local; /* loopback-only `erlmcp serve` or `erlmcp stdio`, which has a single user */
	bool temporary; /* a local node without peers, whose sessions end with it */
	/* for entries without "state"; borrowed; NULL means "session" */
	const char *default_state;
	int64_t idle_timeout_ms; /* for entries without "idleTimeout"; 0 means never */
	uint32_t log_lines_max;  /* lines of output logged per upstream in 10 s */
	struct upstream_limits limits;
	struct upstream_sandbox_options sandbox;
};

/* Return whether text is a valid value for an upstream's "state" setting, which selects the clients
 * that share an instance: "session", "user", "shared" or "cluster". */
bool upstream_is_valid_scope(const char *text);

/* Create the upstream set from the configuration file at path. Ignored entries and keys are
 * reported through ops->log.
 *
 * No upstream is started yet, but this forks the guard process that kills leftover subprocesses if
 * the node is killed, so call it while memory usage is low. Returns ST_INVALID for a configuration
 * error that leaves no usable entry, with the file, upstream and problem in reason, or ST_NOMEM. On
 * success, free *ret with upstream_set_free(). */
CHECKED enum status upstream_set_open(const char *path, const struct upstream_set_options *options,
                                      const struct upstream_set_ops *ops, struct upstream_set **ret,
                                      char reason[UPSTREAM_REASON_MAX]);
/* Attach the upstreams to an event loop. catalog is the node's own, whose names take precedence.
 * ops replaces the callbacks given to upstream_set_open(). From then on, use the set only on the
 * loop's thread. */
void upstream_set_start(struct upstream_set *set, struct uv_loop_s *loop,
                        const struct upstream_set_ops *ops, struct catalog *catalog);
/* Run periodic upstream work: discovery, timeouts and configuration reload. Call about ten times
 * per second. */
void upstream_set_tick(struct upstream_set *set);

/* Whether an upstream can serve sessionless (2026-07-28) clients. */
enum upstream_sessions {
	UPSTREAM_SESSIONS_OPTIONAL,
	UPSTREAM_SESSIONS_UNDECIDED, /* it is an HTTP upstream that is still starting */
	UPSTREAM_SESSIONS_REQUIRED,  /* it keeps state per session */
};

/* Check the upstream with this name. If it requires sessions, ret_reason receives the error message
 * for a sessionless client. */
enum upstream_sessions upstream_set_requires_sessions(const struct upstream_set *set,
                                                      const char *name,
                                                      char ret_reason[UPSTREAM_REASON_MAX]);
/* Subscribed URIs of one user on one instance. Beyond that, the user's oldest is dropped. */
enum { UPSTREAM_USER_SUBSCRIPTIONS_MAX = 4096 };
/* Subscribe the client identified by key to updates of upstream p's resource uri, or unsubscribe
 * it. Starts its instance if necessary. The subscription and a client's own instance are charged to
 * principal, which is copied. An instance with several clients stays subscribed. Does nothing if
 * the upstream's filter denies uri, or if the instance cannot be started for this client. */
void upstream_subscribe(struct provider *p, const struct affinity_key *key, const char *principal,
                        const char *uri, bool subscribe);
/* Send notifications/roots/list_changed to the instance of upstream p that belongs to key. Does
 * nothing if it is not running, or if the upstream does not have "forwardRoots". */
void upstream_roots_changed(struct provider *p, const struct affinity_key *key);

/* Return whether provider p is an upstream that is reached over HTTP. */
bool upstream_is_remote(const struct provider *p);
/* Report the end of store_record() for the instance of upstream p that belongs to key. With ST_OK,
 * the borrowed record is committed and this node was still the owner afterward. ST_LIMIT means that
 * the store rejected it. */
void upstream_record_stored(struct provider *p, const struct affinity_key *key,
                            const json_t *record, enum status st);
/* Delete the HTTP session of the instance for key, whose client is gone for good. Call this before
 * detaching the instance, which otherwise leaves the session to the next owner. Does nothing for
 * other providers. */
void upstream_end_session(struct provider *p, const struct affinity_key *key);
/* Delete the HTTP session in the borrowed record of an instance that no node is running. Does
 * nothing if it has none, or needs a user's credentials or other settings than the current ones. */
void upstream_end_recorded_session(struct provider *p, const json_t *record);

/* This node's capacity for a new instance of an upstream. The values are sent to other nodes. */
enum upstream_capacity {
	UPSTREAM_HAS_ROOM,       /* an instance can start without displacing another */
	UPSTREAM_WOULD_EVICT,    /* a limit is reached, but an idle instance could be stopped */
	UPSTREAM_NO_ROOM,        /* a limit is reached, and a call would probably be rejected */
	UPSTREAM_START_FAILING,  /* the most recent attempt to start it on this node failed */
	UPSTREAM_FAILED_EARLIER, /* cluster-wide only: its last start failed, but may be retried */
};

/* Report whether this node can take a new instance of provider p, for the placement policy. A
 * provider that is not an upstream always has room. The result is advisory: nothing is reserved. It
 * does no I/O, and takes time linear in the number of running and queued processes. */
enum upstream_capacity upstream_get_capacity(const struct provider *p);
/* Fill ret with the statistics of up to UPSTREAMS_MAX configured upstreams. Returns the number of
 * entries written. */
size_t upstream_set_get_stats(struct upstream_set *set, struct upstream_stats ret[UPSTREAMS_MAX]);
/* Stop all upstream instances and close the HTTP pool. No calls may be in flight or be started
 * afterward. */
void upstream_set_close(struct upstream_set *set);

/* Free the upstream set and stop its guard process. If the set was started, call
 * upstream_set_close() and let the event loop finish first. Accepts NULL. */
void upstream_set_free(struct upstream_set *set);

#endif
