#include "gateway/catalog/subscribe.h"

#include <stdlib.h>

#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/digest.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/placement/placement.h"
#include "gateway/placement/watch.h"
#include "upstream/catalog.h"

enum {
	SUBSCRIPTION_URI_MAX = 255, /* bytes */
	/* Size at which a subscription list is sent. A placement stream retains 64 of them. */
	SUBSCRIPTION_LIST_BYTES = 16 << 10,
};

/* Where a subscription goes. */
struct subscription_route {
	struct provider *upstream; /* NULL if no upstream serves the URI */
	const char *uri;           /* the upstream's; borrowed from the client's */
	bool denied;
};

/* Also appends the subscription's target to ret_target. A denied URI gets the target of an unknown
 * URI. */
static struct subscription_route route_subscription(const struct gateway *gw,
                                                    const struct catalog_client *client,
                                                    const char *uri, struct buf *ret_target)
{
	struct catalog_view view = catalog_open_view(gw, client);
	const struct catalog_route found = catalog_view_find(&view, CATALOG_RESOURCE, uri);
	struct subscription_route route = {.uri = found.name};

	if (found.source != NULL) {
		route.upstream = found.source->provider;
		route.denied =
		    !access_allows(gw, client->caller,
		                   &(struct access_target){.kind = CATALOG_RESOURCE,
		                                           .upstream = found.source->name,
		                                           .name = found.name});
	}
	free(view.sources);
	if (route.upstream == NULL || route.denied)
		subscriptions_put_target(ret_target, NULL, uri);
	else
		subscriptions_put_target(ret_target, upstream_name(route.upstream), route.uri);
	return route;
}

/* The subscriptions of one request to one upstream. */
struct subscription_batch {
	struct provider *upstream; /* NULL for the node's own providers */
	struct buf list;           /* see placement/watch.h; empty if there is nothing to send */
	bool denied;               /* the access rules deny at least one URI */
};

static void batch_add(struct subscription_batch *batch, const char *principal,
                      const struct subscription_route *route)
{
	batch->denied = batch->denied || route->denied;
	if (route->denied || route->upstream == NULL)
		return;
	if (batch->list.len == 0)
		subscription_list_add(&batch->list, principal);
	subscription_list_add(&batch->list, route->uri);
}

static void batch_send(struct gateway *gw, struct subscription_batch *batch,
                       const struct subscription_request *request)
{
	if (batch->list.len > 0 && buf_status(&batch->list) == ST_OK)
		placement_set_subscriptions(
		    gw,
		    &(struct placement_key){batch->upstream, *request->session,
		                            gateway_affinity_key(batch->upstream, request->session,
		                                                 request->principal)},
		    buf_view(&batch->list), request->subscribe);
	buf_reset(&batch->list);
}

void catalog_set_subscription(struct gateway *gw, const struct catalog_client *client,
                              const struct subscription_request *request, struct buf *ret_target)
{
	const struct subscription_route route =
	    route_subscription(gw, client, request->uri, ret_target);
	struct subscription_batch batch = {.upstream = route.upstream};

	buf_init(&batch.list, SIZE_MAX);
	batch_add(&batch, client->caller->principal, &route);
	batch_send(gw, &batch, request);
	buf_close(&batch.list);
}

/* Return the upstream's batch among the first *n, adding it if necessary. */
static struct subscription_batch *batch_of(struct subscription_batch *batches, size_t *n,
                                           struct provider *upstream)
{
	for (size_t i = 0; i < *n; i++) {
		if (batches[i].upstream == upstream)
			return &batches[i];
	}
	batches[*n].upstream = upstream;
	buf_init(&batches[*n].list, SIZE_MAX);
	return &batches[(*n)++];
}

json_t *catalog_listen(struct gateway *gw, const struct catalog_client *client,
                       const struct subscription_request *request, const json_t *uris,
                       json_t *denied)
{
	json_t *targets = json_object();
	struct subscription_batch *batches = calloc(json_array_size(uris) + 1, sizeof *batches);
	struct buf target;
	size_t n = 0;

	buf_init(&target, SIZE_MAX);
	for (size_t i = 0; batches != NULL && i < json_array_size(uris); i++) {
		const char *uri = json_string_value(json_array_get(uris, i));
		struct subscription_batch *batch;
		struct subscription_route route;

		if (uri == NULL)
			continue;
		buf_reset(&target);
		route = route_subscription(gw, client, uri, &target);
		(void)json_object_set_new(targets, uri,
		                          json_stringn((const char *)target.base, target.len));
		batch = batch_of(batches, &n, route.upstream);
		batch_add(batch, client->caller->principal, &route);
		if (batch->list.len >= SUBSCRIPTION_LIST_BYTES)
			batch_send(gw, batch, request);
	}
	for (size_t i = 0; i < n; i++) {
		const struct provider *upstream = batches[i].upstream;

		batch_send(gw, &batches[i], request);
		buf_close(&batches[i].list);
		if (batches[i].denied)
			(void)json_array_append_new(
			    denied,
			    upstream == NULL ? json_null() : json_string(upstream_name(upstream)));
	}
	buf_close(&target);
	free(batches);
	return targets;
}

/* Every subscription costs a template lookup and a request to its upstream. */
bool catalog_subscriptions_within_limits(const struct gateway *gw,
                                         const struct catalog_client *client, const json_t *uris)
{
	enum { SUBSCRIPTIONS_MAX = 1024 };
	struct catalog_view view = catalog_open_view(gw, client);
	bool fits = json_array_size(uris) <= SUBSCRIPTIONS_MAX;

	for (size_t i = 0; fits && i < json_array_size(uris); i++) {
		const json_t *uri = json_array_get(uris, i);

		if (json_is_string(uri) && json_string_length(uri) <= SUBSCRIPTION_URI_MAX)
			(void)catalog_view_find(&view, CATALOG_RESOURCE, json_string_value(uri));
		fits = json_string_length(uri) <= SUBSCRIPTION_URI_MAX && view.budget > 0;
	}
	free(view.sources);
	return fits;
}
