/* HTTP routing: matches requests to routes and sends the 403, 404 and 405 responses. */
#ifndef GATEWAY_FRONTEND_ROUTER_H
#define GATEWAY_FRONTEND_ROUTER_H

#include "gateway/frontend/frontend.h"

/* Return the first configured route that matches the request's path, or NULL if none does. A route
 * whose path ends in "/", other than "/" itself, matches by prefix. The method is not checked. */
const struct route *route_find(const struct frontend *f, const struct http_head *head);
/* Reject a request that cannot be routed. If r is NULL, send 404 with a list of the available
 * paths. Otherwise r does not support the request's method: send 405 with an Allow header. A
 * browser gets an error page. */
void route_reject(struct frontend *f, uint64_t connection, const struct http_head *head,
                  const struct route *r);

/* Return whether frontend_config.shows_only_health forbids a request. Its route r may be NULL. */
bool route_is_hidden(const struct frontend *f, uint64_t connection, const struct http_head *head,
                     const struct route *r);
/* Respond to such a request with 403. */
void route_reject_hidden(struct frontend *f, uint64_t connection);

/* Return whether a request is a browser's form that is too long for its route. */
bool route_is_oversized_form(const struct route *r, const struct http_head *head);
/* Respond to such a request with an error page, rather than a bare 413. */
void route_reject_oversized_form(struct frontend *f, uint64_t connection);

#endif
