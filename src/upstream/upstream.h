/* Upstreams: unmodified MCP servers behind the gateway, reached over stdio or HTTP. They are
 * configured in the "mcpServers" format of desktop clients; see doc/gateway.md.
 *
 * An upstream's tools, prompts and resources enter the catalog as soon as it lists them. By
 * default, each client session gets its own instance on its first call, so that clients never share
 * upstream state. The instance runs on one node (struct provider_memory in provider/provider.h).
 * The "state" setting can instead select one instance per node ("shared"), per cluster ("cluster")
 * or per principal ("user"). */
#ifndef UPSTREAM_UPSTREAM_H
#define UPSTREAM_UPSTREAM_H

#include <stdint.h>

#include "base/status.h"
#include "mcp/catalog.h"
#include "metrics/upstream_stats.h"
#include "provider/provider.h"

struct servers;
struct uv_loop_s;

enum { SERVERS_WHY_MAX = 1024 };

/* Severity of a log message about an upstream. */
enum servers_weight { SERVERS_INFO, SERVERS_NOTICE, SERVERS_WARNING };

/* Callbacks from the upstream set to the gateway. Each receives arg as its first argument. */
struct servers_ops {
	void *arg;
	void (*log)(void *arg, enum servers_weight weight, const char *text);
	/* list is "tools", "resources" or "prompts" */
	void (*changed)(void *arg, const char *list);
	void (*updated)(void *arg, const char *uri);  /* a subscribed resource changed */
	/* Called on every tick for each upstream. Look up the lists that other nodes have published
	 * and pass them to upstream_import_lists(). For a cluster-wide upstream, also ensure that
	 * it has an owner; placed_here is true if that is this node. */
	void (*settle)(void *arg, struct provider *p, const char *name, bool here);
	/* Publish to other nodes the lists that this node fetched from the upstream. lists is
	 * borrowed. */
	void (*told)(void *arg, const char *name, json_t *lists);
	int64_t (*now_us)(void *arg); /* a monotonic clock */
};

/* Properties of the node that affect how the configuration file is interpreted. */
struct servers_options {
	bool local; /* loopback-only `erlmcp serve` or `erlmcp stdio`, which has a single user */
	/* for entries without "state"; borrowed; NULL means "session" */
	const char *default_state;
};

/* Return whether text is a valid value of an upstream's "state". */
bool servers_is_state(const char *text);

/* Create the upstream set from the configuration file at path. Ignored entries and keys are
 * reported through ops->log.
 *
 * No upstream is started yet, but this forks the guard process that kills leftover subprocesses if
 * the node is killed, so call it while memory usage is low. Returns ST_INVALID for a configuration
 * error, with the file, upstream and problem in reason, or ST_NOMEM. On success, free *ret with
 * upstream_set_free(). */
CHECKED enum status servers_open(const char *path, const struct servers_options *options,
                                 const struct servers_ops *ops, struct servers **ret,
                                 char why[SERVERS_WHY_MAX]);
/* Attach the upstreams to an event loop and to the catalog that receives their entries. ops
 * replaces the callbacks given to upstream_set_open(). From then on, use the set only on the loop's
 * thread. */
void servers_run_on(struct servers *all, struct uv_loop_s *loop, const struct servers_ops *ops,
                    struct catalog *into);
/* Append the upstreams' MCP "instructions" to b, for the gateway's initialize result. If there are
 * several sources, each text gets a heading that names its upstream. */
void servers_put_instructions(const struct servers *all, struct buf *b);
/* Run periodic upstream work: discovery, timeouts and configuration reload. Call about ten times
 * per second. */
void servers_tick(struct servers *all);
/* Update the catalog with the tool, resource and prompt lists that another node fetched from
 * upstream p. lists is borrowed, or NULL if no node has published any. */
void servers_learn(struct provider *p, json_t *lists);
/* Return whether every upstream's lists are either known or have been looked up in the cluster (see
 * upstream_import_lists()). */
bool servers_are_known(const struct servers *all);
/* Return whether sessionless (2026-07-28) clients must be rejected because an upstream keeps state
 * per session. If so, ret_reason receives the error message for the client. */
bool servers_require_sessions(const struct servers *all, char ret_why[SERVERS_WHY_MAX]);
/* Subscribe the client identified by key to updates of the resource uri, or unsubscribe it. Starts
 * its upstream instance if necessary. An instance with several clients stays subscribed. Does
 * nothing if no upstream provides uri. */
void servers_watch(struct servers *all, const struct call_owner *c, const char *uri, bool wanted);
/* Fill ret with the statistics of up to UPSTREAMS_MAX configured upstreams. Returns the number of
 * entries written. */
size_t servers_figures(struct servers *all, struct upstream_figures ret[UPSTREAMS_MAX]);
/* Stop all upstream instances and close the HTTP pool. No calls may be in flight or be started
 * afterward. */
void servers_close(struct servers *all);

/* Free the upstream set and stop its guard process. If the set was started, call
 * upstream_set_close() and let the event loop finish first. Accepts NULL. */
void servers_free(struct servers *all);

#endif
