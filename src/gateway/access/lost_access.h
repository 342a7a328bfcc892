/* Decides whether the owner of an upstream instance can still use it. See "Losing access" in
 * doc/guides/access-control.md. HTTP thread only. */
#ifndef GATEWAY_ACCESS_LOST_ACCESS_H
#define GATEWAY_ACCESS_LOST_ACCESS_H

#include <stdbool.h>

struct caller;
struct gateway;

/* Return whether no valid credential of owner's principal has a grant for the named upstream. owner
 * is as in upstream_set_ops.has_lost_access. Returns false whenever this node cannot tell, as while
 * it is fenced: stopping an instance destroys its state, and requests are checked anyway. */
bool owner_has_lost_access(struct gateway *gw, const struct caller *owner, const char *upstream);

#endif
