/* Routes resource subscription changes to the node that owns the upstream instance. */
#include "gateway/placement/watch.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/core/state.h"
#include "gateway/placement/placement.h"
#include "upstream/upstream.h"

struct subscription_change {
	struct placement_lookup lookup;
	struct gateway *gateway;
	struct placement_key key;
	bool subscribe;
	size_t len;
	uint8_t list[];
};

void placement_subscribe_locally(const struct placement_key *key, struct bytes_view list,
                                 bool subscribe)
{
	const char *principal = (const char *)list.at;

	if (list.len == 0 || list.at[list.len - 1] != '\0')
		return;
	for (const char *uri = principal + strlen(principal) + 1; uri < principal + list.len;
	     uri += strlen(uri) + 1)
		upstream_subscribe(key->provider, &key->affinity, principal, uri, subscribe);
}

static void on_owner_found(struct placement_lookup *p, uint64_t process, enum status st)
{
	struct subscription_change *change = CONTAINER_OF(p, struct subscription_change, lookup);
	const struct bytes_view list = {change->list, change->len};

	(void)st; /* on failure, the next call restores the subscription from the session */
	if (process == change->gateway->process && process != 0)
		placement_subscribe_locally(&change->key, list, change->subscribe);
	else if (process != 0)
		placement_send_subscriptions(change->gateway, &change->key, process, list,
		                             change->subscribe);
	free(change);
}

void placement_set_subscriptions(struct gateway *gw, const struct placement_key *key,
                                 struct bytes_view list, bool subscribe)
{
	struct subscription_change *change;

	if (key->provider->affinity == NULL) {
		placement_subscribe_locally(key, list, subscribe);
		return;
	}
	change = calloc(1, sizeof *change + list.len);
	if (change == NULL)
		return;
	change->lookup.on_complete = on_owner_found;
	change->gateway = gw;
	change->key = *key;
	change->subscribe = subscribe;
	change->len = list.len;
	memcpy(change->list, list.at, list.len);
	placement_find(gw, &change->key, (struct failed_owner){0}, &change->lookup);
}
