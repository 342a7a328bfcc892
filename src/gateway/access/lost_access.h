/* Decides whether the owner of an upstream instance can still use it. See "Losing access" in
 * doc/guides/access-control.md. HTTP thread only.
 *
 * The owner has access as long as a rule grants any part of the upstream to one of these
 * credentials, depending on what the instance was used with:
 *
 * - any API key of the user that is neither revoked nor expired;
 * - any login of the account, while the user may sign in;
 * - the JWT of the instance's latest call, even after it has expired.
 *
 * Rotating a key, renewing a token and an outage of the identity provider therefore stop
 * nothing. A node that is fenced or cannot load the rules stops nothing either, and checks
 * again when it has recovered. Without an API key, an instance that has served only
 * subscriptions may run until its "idleTimeout".
 *
 * An idle session with an HTTP server can take 15 seconds to stop. Running calls and tasks
 * delay the stop by at most ten times the upstream's timeout. */
#ifndef GATEWAY_ACCESS_LOST_ACCESS_H
#define GATEWAY_ACCESS_LOST_ACCESS_H

struct caller;
struct gateway;

/* Return whether no valid credential of owner's principal has a grant for the named upstream. owner
 * is as in upstream_set_ops.has_lost_access. Returns false whenever this node cannot tell, as while
 * it is fenced: stopping an instance destroys its state, and requests are checked anyway. */
bool owner_has_lost_access(struct gateway *gw, const struct caller *owner, const char *upstream);

#endif
