/* Which route a request takes, and what it is told when there is none. */
#ifndef FRONTEND_ROUTER_H
#define FRONTEND_ROUTER_H

#include "frontend/frontend.h"

/* NULL: no path leads there. */
const struct route *route_of(const struct frontend *f, const struct http_head *head);
/* r: NULL, or a route that does not take the request's method. */
void route_refuse(struct frontend *f, uint64_t connection, const struct route *r);

#endif
