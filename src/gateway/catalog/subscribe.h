/* Passes resource subscriptions on to the upstreams that serve them. HTTP thread only. */
#ifndef GATEWAY_CATALOG_SUBSCRIBE_H
#define GATEWAY_CATALOG_SUBSCRIBE_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

struct buf;
struct catalog_client;
struct gateway;
struct mcp_session;

/* A client's request to start or stop receiving the updates of a resource. */
struct subscription_request {
	const struct mcp_session *session;
	uint64_t principal; /* from gateway_principal_digest() */
	const char *uri;    /* as the client sent it */
	bool subscribe;
};

/* Pass a subscription on to the upstream that serves its URI, if any. Appends the target of the
 * subscription to ret_target, in the format of subscriptions_put_target(). */
void catalog_set_subscription(struct gateway *gw, const struct catalog_client *client,
                              const struct subscription_request *request, struct buf *ret_target);

/* Like catalog_set_subscription() for the strings in the array uris; request->uri is ignored.
 * Returns a new object with the target of each URI. The name of each upstream that has a denied URI
 * is appended to the array `denied`, with null for the node's own providers. */
json_t *catalog_listen(struct gateway *gw, const struct catalog_client *client,
                       const struct subscription_request *request, const json_t *uris,
                       json_t *denied);

/* Return whether the array of URIs of one subscriptions/listen request is small enough to route. */
bool catalog_subscriptions_within_limits(const struct gateway *gw,
                                         const struct catalog_client *client, const json_t *uris);

#endif
