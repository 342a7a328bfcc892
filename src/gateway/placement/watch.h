/* Routing of resource subscriptions to the node that owns an upstream instance. HTTP thread only.
 *
 * A subscription list is the principal that subscribes, followed by the upstream's URIs. Each of
 * these strings ends with a NUL. */
#ifndef GATEWAY_PLACEMENT_WATCH_H
#define GATEWAY_PLACEMENT_WATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/buf.h"

struct gateway;
struct placement_key;

/* Append a principal or a URI to a subscription list. */
static inline void subscription_list_add(struct buf *list, const char *text)
{
	buf_bytes(list, text, strlen(text) + 1);
}

/* Subscribe to or unsubscribe from the resources in a subscription list, which is copied, on
 * whichever node runs the instance for key. Failures are not reported. */
void placement_set_subscriptions(struct gateway *gw, const struct placement_key *key,
                                 struct bytes_view list, bool subscribe);

/* Apply a subscription list to the instance for key, which this node owns. A malformed list is
 * ignored. */
void placement_subscribe_locally(const struct placement_key *key, struct bytes_view list,
                                 bool subscribe);

/* Ask the process that owns the instance for key to apply a subscription list. The notice is one
 * append to a replicated stream, and is retried until it is stored (placement.c). */
void placement_send_subscriptions(struct gateway *gw, const struct placement_key *key,
                                  uint64_t process, struct bytes_view list, bool subscribe);

#endif
