/* Passes resource subscriptions on to the upstreams that serve them. HTTP thread only. */
#ifndef GATEWAY_CATALOG_SUBSCRIBE_H
#define GATEWAY_CATALOG_SUBSCRIBE_H

#include <stdint.h>

#include "gateway/core/session.h"
#include "gateway/placement/notice.h"
#include "lib/base/json.h"

struct catalog_client;
struct gateway;
struct notice_group;

/* Return a new object that maps each string in the array uris to its target, in the format of
 * subscriptions_put_target(). A denied URI gets the target of an unknown one, and its upstream's
 * name, or "" for the node's own providers, becomes a key of the object `denied` unless that is
 * NULL. */
json_t *catalog_route_subscriptions(const struct gateway *gw, const struct catalog_client *client,
                                    const json_t *uris, json_t *denied);

/* A client's request to start or stop receiving the updates of resources. */
struct subscription_request {
	struct mcp_session session; /* only the ID and the version are used */
	const char *principal;
	enum notice_type type;        /* NOTICE_SUBSCRIBE, NOTICE_UNSUBSCRIBE or NOTICE_RESTORE */
	struct notice_group *notices; /* receives the notices, and any failure */
};

/* Pass a request on to the upstreams of targets, an object like the result of
 * catalog_route_subscriptions(). A session must have stored the change already. */
void catalog_send_subscriptions(struct gateway *gw, const struct subscription_request *request,
                                json_t *targets);

/* Return whether the array of URIs of one subscriptions/listen request is small enough to route. */
bool catalog_subscriptions_within_limits(const struct gateway *gw,
                                         const struct catalog_client *client, const json_t *uris);

#endif
