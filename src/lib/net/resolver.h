/* Asynchronous resolution of host names to IPv4 and IPv6 addresses. Results are not cached, because
 * addresses can change. */
#ifndef LIB_NET_RESOLVER_H
#define LIB_NET_RESOLVER_H

#include <stddef.h>

#include "lib/base/status.h"

struct address_list;
struct uv_loop_s;
struct net_resolve;

/* Called on the loop thread with the result of a host name lookup. addresses is non-empty and valid
 * only during the call, or NULL if the lookup failed. */
typedef void (*net_resolve_cb)(void *arg, const struct address_list *addresses);

/* Start resolving host on a background thread. cb is called later from the event loop, unless the
 * lookup is canceled. The handle in *ret is valid until then and is freed automatically. Returns
 * ST_OK or ST_IO. */
CHECKED enum status net_resolve_start(struct uv_loop_s *loop, const char *host, net_resolve_cb cb,
                                      void *arg, struct net_resolve **ret);

/* A blocking lookup, which stores the addresses that it finds for query. */
typedef void (*net_lookup_fn)(const void *query, struct address_list *ret);
/* The net_lookup_fn that resolves a host name, given as a string. */
void net_lookup_host(const void *host, struct address_list *ret);

/* A lookup function and the size bytes of its query. */
struct net_lookup {
	net_lookup_fn run;
	const void *query;
	size_t size;
};

/* Like net_resolve_start(), for any lookup. Copies the query. */
CHECKED enum status net_lookup_start(struct uv_loop_s *loop, const struct net_lookup *lookup,
                                     net_resolve_cb cb, void *arg, struct net_resolve **ret);

/* Cancel a pending lookup and release its handle. The callback will not be called. Does not wait
 * for the resolver thread. */
void net_resolve_cancel(struct net_resolve *r);

#endif
