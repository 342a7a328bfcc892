/* Names to addresses of both kinds, afresh at each call: they may change. */
#ifndef NET_RESOLVER_H
#define NET_RESOLVER_H

#include "base/status.h"

struct address_list;
struct uv_loop_s;
struct net_resolve;

/* found has at least one, or is NULL. */
typedef void (*net_resolve_cb)(void *arg, const struct address_list *found);

/* Ask the resolver. cb comes later, unless cancelled. */
CHECKED enum status net_resolve_start(struct uv_loop_s *loop, const char *host, net_resolve_cb cb,
                                      void *arg, struct net_resolve **ret);
/* The answer is no longer wanted; cb will not be called, and nothing waits for the resolver. */
void net_resolve_cancel(struct net_resolve *r);

#endif
