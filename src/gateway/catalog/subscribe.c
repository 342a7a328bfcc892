#include "gateway/catalog/subscribe.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "gateway/placement/outbox.h"
#include "gateway/placement/placement.h"
#include "upstream/catalog.h"

enum {
	SUBSCRIPTION_URI_MAX = 255, /* bytes */
	/* Size at which a subscription list is sent. A placement stream retains 64 of them. */
	SUBSCRIPTION_LIST_BYTES = 16 << 10,
};

/* --- Routing --------------------------------------------------------------------------------- */

/* Return the target of one URI as a new string. */
static json_t *route_subscription(const struct gateway *gw, const struct catalog_client *client,
                                  const char *uri, json_t *denied)
{
	struct catalog_view view = catalog_open_view(gw, client);
	const struct catalog_route found = catalog_view_find(&view, CATALOG_RESOURCE, uri);
	const struct provider *upstream = found.source == NULL ? NULL : found.source->provider;
	const char *name = upstream == NULL ? NULL : upstream_name(upstream);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (found.source != NULL &&
	    !access_allows(gw, client->caller,
	                   &(struct access_target){.kind = CATALOG_RESOURCE,
	                                           .upstream = found.source->name,
	                                           .name = found.name})) {
		(void)json_object_set_new(denied, name == NULL ? "" : name, json_true());
		name = NULL;
	}
	subscriptions_put_target(&text, name, name == NULL ? uri : found.name);
	json_require_memory(&text);
	free(view.sources);
	return json_stringn_nocheck((const char *)text.base, text.len);
}

json_t *catalog_route_subscriptions(const struct gateway *gw, const struct catalog_client *client,
                                    const json_t *uris, json_t *denied)
{
	json_t *targets = json_object();

	for (size_t i = 0; i < json_array_size(uris); i++) {
		const char *uri = json_string_value(json_array_get(uris, i));

		if (uri != NULL)
			(void)json_object_set_new(targets, uri,
			                          route_subscription(gw, client, uri, denied));
	}
	return targets;
}

/* --- Sending --------------------------------------------------------------------------------- */

/* The subscriptions of one request to one upstream. */
struct subscription_batch {
	struct provider *upstream;
	struct buf list; /* see placement/notice.h; empty if there is nothing to send */
};

static void batch_send(struct gateway *gw, struct subscription_batch *batch,
                       const struct subscription_request *request)
{
	struct placement_key key = {
	    .provider = batch->upstream,
	    .session = request->session,
	    .affinity = gateway_affinity_key(batch->upstream, &request->session,
	                                     gateway_principal_digest(gw, request->principal))};

	placement_key_set_principal(&key, request->principal);
	if (buf_status(&batch->list) != ST_OK)
		request->notices->st = ST_NOMEM;
	else if (batch->list.len > 0)
		outbox_send_subscriptions(gw, request->notices, &key, request->type,
		                          buf_view(&batch->list));
	buf_reset(&batch->list);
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

void catalog_send_subscriptions(struct gateway *gw, const struct subscription_request *request,
                                json_t *targets)
{
	struct subscription_batch *batches = calloc(json_object_size(targets) + 1, sizeof *batches);
	const char *client_uri;
	json_t *target;
	size_t n = 0;

	if (batches == NULL) {
		request->notices->st = ST_NOMEM;
		return;
	}
	json_object_foreach (targets, client_uri, target) {
		const char *name = json_string_value(target);
		const size_t len = strlen(name);
		struct provider *upstream =
		    gw->config.upstreams == NULL
		        ? NULL
		        : upstream_set_find(gw->config.upstreams, name, len);
		struct subscription_batch *batch;

		if (upstream == NULL || len == json_string_length(target))
			continue;
		batch = batch_of(batches, &n, upstream);
		if (batch->list.len == 0)
			buf_bytes(&batch->list, request->principal, strlen(request->principal) + 1);
		buf_bytes(&batch->list, name + len + 1, strlen(name + len + 1) + 1);
		if (batch->list.len >= SUBSCRIPTION_LIST_BYTES)
			batch_send(gw, batch, request);
	}
	for (size_t i = 0; i < n; i++) {
		batch_send(gw, &batches[i], request);
		buf_close(&batches[i].list);
	}
	free(batches);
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
