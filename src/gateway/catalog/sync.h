/* Replicates each upstream's catalog to all nodes, as the latest event of a stream in the
 * upstream's internal session. A restarted node can thus list an upstream's tools before its
 * process runs, and every node knows the tools of an upstream that has a single cluster-wide
 * instance.
 *
 * This file also keeps such an instance running: if its owner fails, another node restarts it. */
#ifndef GATEWAY_CATALOG_SYNC_H
#define GATEWAY_CATALOG_SYNC_H

#include <stdint.h>

#include "lib/base/json.h"

struct gateway;
struct provider;

/* Keep this node's copy of upstream p's replicated catalog up to date. If the upstream has
 * a single cluster-wide instance, also ensure that some node runs it; is_local is true if this node
 * does. Called periodically. */
void catalog_sync_poll(struct gateway *gw, struct provider *p, bool is_local);

/* Replicate the tool, prompt and resource lists of upstream p to all nodes, asynchronously.
 * lists is borrowed. */
void catalog_sync_publish(struct gateway *gw, struct provider *p, json_t *lists);

/* Look up the owners of all cluster-wide instances again on the next tick. Call this when one may
 * have moved although its owner is alive. */
void catalog_sync_recheck_owners(struct gateway *gw);

/* Keep a borrowed change of a list of upstream p (changes.h) from this node's clients until the
 * list has been replicated, because they may request it from any node. Returns false on failure. */
bool catalog_sync_defer_change(struct gateway *gw, const struct provider *p, json_t *change);
/* Send the deferred changes that have been replicated. Call on every gateway tick. */
void catalog_sync_announce_changes(struct gateway *gw);

/* Return whether no catalog has been in transit to or from this node since a monotonic time. */
bool catalog_sync_is_quiet(const struct gateway *gw, int64_t since_us);

/* Free the catalog replication state of all upstreams at shutdown. */
void catalog_sync_close_all(struct gateway *gw);

#endif
