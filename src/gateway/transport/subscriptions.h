/* List and resource change notifications. The node that detects a change publishes it to subscribed
 * clients on all nodes (replica/changes.h). Changes that predate a client's stream are not
 * replayed; the client sees them when it requests the lists.
 *
 * A change is a JSON object with "list", "uri", "resources" (any of them may have been updated), or
 * "method" and "params". If it comes from an upstream, "upstream" is its name. If it comes from a
 * client's own instance, "session" or "principal" identifies the only recipient. "all" overrides
 * every such restriction.
 *
 * An event of the stream is a change or {"changes": [...]}. A node appends one event at a time, and
 * merges what arrives in the meantime (change_queue.h). */
#ifndef GATEWAY_TRANSPORT_SUBSCRIPTIONS_H
#define GATEWAY_TRANSPORT_SUBSCRIPTIONS_H

#include <stdbool.h>

#include <jansson.h>

#include "base/cursor.h"

struct affinity_key;
struct buf;
struct gateway;
struct provider;
struct response;

/* Notify subscribed clients on all nodes of a change. If uri is not NULL, that resource was
 * updated. Otherwise list names the list that changed: "tools", "prompts" or "resources". */
void subscriptions_broadcast(struct gateway *gw, const char *list, const char *uri);

/* Send a change (see subscriptions.c) to its recipients on all nodes. upstream is its origin, or
 * NULL. owner is the only recipient, or NULL for all clients. Takes ownership of change. */
void subscriptions_publish(struct gateway *gw, const struct provider *upstream,
                           const struct affinity_key *owner, json_t *change);

/* Append the target of a subscription to b: the name of the upstream, which is NULL for the node's
 * own providers, a NUL, and the URI that the upstream uses. */
void subscriptions_put_target(struct buf *b, const char *upstream, const char *uri);

/* Return whether a subscription's target is on this upstream. If so, point *ret_uri at its URI. */
bool subscriptions_parse_target(struct bytes_view target, const char *upstream,
                                struct bytes_view *ret_uri);

/* Send change notifications on r until its client disconnects. filter is an object such as
 * {"toolsListChanged": true}, to which r adds a reference. NULL selects all list changes and the
 * session's resource subscriptions. */
void subscriptions_listen(struct response *r, json_t *filter);

/* Send a list-changed or resource-updated notification to the subscribed clients of this node only.
 * change is {"list": NAME} or {"uri": RESOURCE_URI}. */
void subscriptions_notify_local(struct gateway *gw, const json_t *change);

/* Read the session of a GET stream, which renews its TTL, and then send the resource updates that
 * are pending for r. Does nothing if such a read is in flight. */
void subscriptions_read_session(struct response *r);

/* Tell all of this node's listeners that every list has changed. */
void subscriptions_notify_all_lists(struct gateway *gw);

/* Start reading the replicated stream on which all nodes announce list and resource changes, unless
 * a read is already pending. Called periodically. */
void subscriptions_tick(struct gateway *gw);

#endif
