/* Streams on which clients receive list and resource changes (catalog/changes.h). */
#ifndef GATEWAY_TRANSPORT_SUBSCRIPTIONS_H
#define GATEWAY_TRANSPORT_SUBSCRIPTIONS_H

#include <stdbool.h>

#include <jansson.h>

#include "gateway/catalog/changes.h"

struct gateway;
struct response;

/* Send change notifications on r until its client disconnects. filter is an object such as
 * {"toolsListChanged": true}, to which r adds a reference. NULL selects all list changes and the
 * session's resource subscriptions. */
void subscriptions_listen(struct response *r, json_t *filter);

/* Read the session of a GET stream, which renews its TTL, and then send the resource updates that
 * are pending for r. Does nothing if such a read is in flight. */
void subscriptions_read_session(struct response *r);

/* Passes changes on to the subscribed clients. */
extern const struct change_observer subscriptions_observer;

/* Retry the session reads that have failed. Called on every tick. */
void subscriptions_tick(struct gateway *gw);

#endif
