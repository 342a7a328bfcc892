/* The upstreams and recently failed calls of every member, collected for the status page and
 * for rollout_watch.h.
 *
 * Members are queried only while one of those polls, and at a fixed interval regardless of the
 * number of viewers. All functions run on the main loop. */
#ifndef NODE_STATUS_SERVICE_VIEW_H
#define NODE_STATUS_SERVICE_VIEW_H

#include "lib/base/json.h"

struct cluster_status;
struct node;
struct service_view;

/* Query the reachable members of cluster whose data is due for a refresh, without waiting for them.
 * Returns a new reference to an array with the latest data of each member:
 *
 *   name       node name
 *   age_ms     age of the data, or null if the member has never responded
 *   error      why the latest query failed, or null
 *   upstreams  as in upstreams_json()
 *   failures   audit records of its latest failed calls, without arguments or client addresses.
 *              One element has only "before_ms": earlier failures may be missing.
 *   events     of another member's flight recorder (peer_events.h), or null; they are refreshed
 * only if with_events is true events_until_ms  up to when they are known, by its clock
 *
 * Allocates n->service_view on first use. */
json_t *service_view_poll(struct node *n, const struct cluster_status *cluster, bool with_events);

/* Free the collected data, after net_close() has ended the pending queries. Accepts NULL. */
void service_view_free(struct service_view *view);

#endif
