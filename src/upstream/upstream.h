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
	/* list is "tools", "resources" or "prompts" */
	void (*on_list_changed)(void *arg, const char *list);
	void (*on_resource_updated)(void *arg, const char *uri); /* a subscribed resource changed */
	/* Called on every tick for each upstream. Look up the lists that other nodes have published
	 * and pass them to upstream_import_lists(). For a cluster-wide upstream, also ensure that
	 * it has an owner; placed_here is true if that is this node. */
	void (*poll_cluster)(void *arg, struct provider *p, const char *name, bool placed_here);
	/* Publish to other nodes the lists that this node fetched from the upstream. lists is
	 * borrowed. */
	void (*publish_lists)(void *arg, const char *name, json_t *lists);
	int64_t (*now_us)(void *arg); /* a monotonic clock */
};

/* Node-wide limits on the processes of stdio upstreams. */
struct upstream_limits {
	uint32_t processes;           /* running at once; 0 for no limit */
	uint32_t principal_processes; /* running at once for one principal; 0 for no limit */
	uint32_t starts;              /* competing for the CPU at startup; 0 for one per CPU */
	uint64_t memory; /* bytes for all process trees; 0 for 60% of host_memory_limit() */
};

/* Properties of the node that affect how the configuration file is interpreted. */
struct upstream_set_options {
	bool local; /* loopback-only `erlmcp serve` or `erlmcp stdio`, which has a single user */
	/* for entries without "state"; borrowed; NULL means "session" */
	const char *default_state;
	int64_t idle_timeout_ms; /* for entries without "idleTimeout"; 0 means never */
	struct upstream_limits limits;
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
/* Attach the upstreams to an event loop and to the catalog that receives their entries. ops
 * replaces the callbacks given to upstream_set_open(). From then on, use the set only on the loop's
 * thread. */
void upstream_set_start(struct upstream_set *set, struct uv_loop_s *loop,
                        const struct upstream_set_ops *ops, struct catalog *catalog);
/* Append the upstreams' MCP "instructions" to b, for the gateway's initialize result. If there are
 * several sources, each text gets a heading that names its upstream. */
void upstream_set_append_instructions(const struct upstream_set *set, struct buf *b);
/* Run periodic upstream work: discovery, timeouts and configuration reload. Call about ten times
 * per second. */
void upstream_set_tick(struct upstream_set *set);
/* Update the catalog with the tool, resource and prompt lists that another node fetched from
 * upstream p. lists is borrowed, or NULL if no node has published any. */
void upstream_import_lists(struct provider *p, json_t *lists);
/* Return whether every upstream's lists are either known or have been looked up in the cluster (see
 * upstream_import_lists()). */
bool upstream_set_catalog_ready(const struct upstream_set *set);
/* Return whether sessionless (2026-07-28) clients must be rejected because an upstream keeps state
 * per session. If so, ret_reason receives the error message for the client. */
bool upstream_set_requires_sessions(const struct upstream_set *set,
                                    char ret_reason[UPSTREAM_REASON_MAX]);
/* Subscribe the client identified by key to updates of the resource uri, or unsubscribe it. Starts
 * its upstream instance if necessary. An instance with several clients stays subscribed. Does
 * nothing if no upstream provides uri. */
void upstream_set_subscribe(struct upstream_set *set, const struct affinity_key *key,
                            const char *uri, bool subscribe);

/* This node's ability to run a new instance of an upstream, from best to worst. */
enum upstream_capacity {
	UPSTREAM_HAS_ROOM,      /* an instance can start without displacing another */
	UPSTREAM_WOULD_EVICT,   /* a limit is reached, but an idle instance could be stopped */
	UPSTREAM_NO_ROOM,       /* a limit is reached, and a call would probably be rejected */
	UPSTREAM_START_FAILING, /* the most recent attempt to start it on this node failed */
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
