/* Upstreams: unmodified MCP servers behind the gateway, reached over stdio or HTTP. They are
 * configured in the "mcpServers" format of desktop clients; see doc/reference/servers.md.
 *
 * An upstream's tools, prompts and resources enter the catalog as soon as it lists them. By
 * default, each client session gets its own instance on its first call, so that clients never share
 * upstream state. The instance runs on one node (struct provider_affinity in
 * upstream/provider/provider.h). The "state" setting can instead select one instance per node
 * ("shared"), per cluster ("cluster") or per principal ("user").
 *
 * Other modules include only the headers in this directory. Its parts, each of which may use the
 * earlier ones, are:
 *
 *   core/         options, callbacks and the state that all parts share
 *   auth/         credentials for HTTP upstreams, and the redaction of secrets
 *   config/       the configuration file and the settings of each upstream
 *   diagnostics/  stderr, crash reports and the outcomes of calls
 *   process/      the limits and the sandbox of processes
 *   package/      the installation of npx and uvx packages, once per node
 *   transport/    messages over stdio or HTTP
 *   catalog/      an upstream's lists, conflicts and overrides
 *   instance/     the lifecycle of one process or HTTP session, and its calls */
#ifndef UPSTREAM_UPSTREAM_H
#define UPSTREAM_UPSTREAM_H

#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/status.h"
#include "mcp/catalog.h"
#include "telemetry/metrics/upstream_stats.h"
#include "upstream/core/capacity.h"
#include "upstream/core/ops.h"
#include "upstream/core/options.h"
#include "upstream/provider/provider.h"

struct upstream_set;
struct uv_loop_s;

/* Create the upstream set from the configuration file at path, or an empty one if path is "".
 * Ignored entries and keys are reported through ops->log.
 *
 * No upstream is started yet, but this forks the guard process that kills leftover subprocesses if
 * the node is killed, so call it while memory usage is low. Returns ST_INVALID for a configuration
 * error that leaves no usable entry, with the file, upstream and problem in reason, or ST_NOMEM. On
 * success, free *ret with upstream_set_free(). */
CHECKED enum status upstream_set_open(const char *path, const struct upstream_set_options *options,
                                      const struct upstream_set_ops *ops, struct upstream_set **ret,
                                      char reason[UPSTREAM_REASON_MAX]);
/* Like upstream_set_open(), after that has returned ST_INVALID with the message cause. The set has
 * no upstreams, and its catalog is not ready, until a reload finds the file fixed. Returns ST_OK,
 * or another status with a message in reason, which may be the same buffer as cause. */
CHECKED enum status upstream_set_open_unloaded(const char *path,
                                               const struct upstream_set_options *options,
                                               const struct upstream_set_ops *ops,
                                               const char *cause, struct upstream_set **ret,
                                               char reason[UPSTREAM_REASON_MAX]);
/* Attach the upstreams to an event loop. catalog is the node's own, whose names take precedence.
 * ops replaces the callbacks given to upstream_set_open(). From then on, use the set only on the
 * loop's thread. */
void upstream_set_start(struct upstream_set *set, struct uv_loop_s *loop,
                        const struct upstream_set_ops *ops, struct catalog *catalog);
/* Run periodic upstream work: discovery, timeouts and configuration reload. Call about ten times
 * per second. */
void upstream_set_tick(struct upstream_set *set);
/* Stop the instances of blocked users (upstream_set_ops.is_blocked), and fail their calls. Shared
 * instances keep running. Call it when the blocks have changed. */
void upstream_set_stop_blocked(struct upstream_set *set);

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
/* Subscribe the client identified by key to updates of the upstream's resource uri, or unsubscribe
 * it. Starts its instance if necessary. The subscription and a client's own instance are charged to
 * principal, which is copied. An instance with several clients stays subscribed. Does nothing if
 * the upstream's filter denies uri, or if the instance cannot be started for this client. */
void upstream_subscribe(struct provider *provider, const struct affinity_key *key,
                        const char *principal, const char *uri, bool subscribe);
/* Return an object whose keys are the URIs to which principal has subscribed on the instance for
 * key, or NULL if there are none. It is borrowed, and changes with upstream_subscribe(). */
json_t *upstream_subscriptions(struct provider *provider, const struct affinity_key *key,
                               const char *principal);
/* Send notifications/roots/list_changed to the instance of the upstream that belongs to key. Does
 * nothing if it is not running, or if the upstream does not have "forwardRoots". */
void upstream_roots_changed(struct provider *provider, const struct affinity_key *key);

/* Return whether the provider is an upstream that is reached over HTTP. */
bool upstream_is_remote(const struct provider *provider);
/* Report the end of store_record() for the instance of the upstream that belongs to key. With
 * ST_OK, the borrowed record is committed and this node was still the owner afterward. ST_LIMIT
 * means that the store rejected it. */
void upstream_record_stored(struct provider *provider, const struct affinity_key *key,
                            const json_t *record, enum status st);
/* Delete the HTTP session of the instance for key, whose client is gone for good. Call this before
 * detaching the instance, which otherwise leaves the session to the next owner. Does nothing for
 * other providers. */
void upstream_end_session(struct provider *provider, const struct affinity_key *key);
/* Delete the HTTP session in the borrowed record of an instance that no node is running. Does
 * nothing if it has none, or needs a user's credentials or other settings than the current ones. */
void upstream_end_recorded_session(struct provider *provider, const json_t *record);

/* Report whether this node can take a new instance of the provider, for the placement policy. A
 * provider that is not an upstream always has room. The result is advisory: nothing is reserved. It
 * does no I/O, and takes time linear in the number of running and queued processes. */
enum upstream_capacity upstream_get_capacity(const struct provider *provider);
/* Test whether the upstream can still be started or reached, because another node cannot start it.
 * Affects no client, and does nothing if it last did so within a minute. */
void upstream_recheck(struct provider *provider);
/* Fill ret with the statistics of up to UPSTREAMS_MAX configured upstreams. Returns the number of
 * entries written. */
size_t upstream_set_get_stats(struct upstream_set *set, struct upstream_stats ret[UPSTREAMS_MAX]);
/* Append the recent output of upstream processes that matches filter to b; see output_log_find().
 * May be called from any thread. */
void upstream_set_find_output(const struct upstream_set *set, const json_t *filter,
                              const char *node, struct buf *b);
/* Have an upstream install its package again; see package_set_request_update(). */
void upstream_set_request_update(struct upstream_set *set, const char *name, uint64_t ticket);
/* Replace the secrets of every upstream in the NUL-terminated text with "[redacted]". The result is
 * cut off at cap bytes, including the NUL. */
void upstream_set_redact(const struct upstream_set *set, char *text, size_t cap);

/* Stop all upstream instances and close the HTTP pool. No calls may be in flight or be started
 * afterward. */
void upstream_set_close(struct upstream_set *set);

/* Free the upstream set and stop its guard process. If the set was started, call
 * upstream_set_close() and let the event loop finish first. Accepts NULL. */
void upstream_set_free(struct upstream_set *set);

#endif
