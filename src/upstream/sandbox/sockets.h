/* Supervises the creation and addressing of sockets. The functions are handlers as described in
 * caller.h, and never let the kernel continue a call. */
#ifndef UPSTREAM_SANDBOX_SOCKETS_H
#define UPSTREAM_SANDBOX_SOCKETS_H

#include "upstream/sandbox/caller.h"
#include "upstream/sandbox/destinations.h"

/* Handle socket(). Only TCP, UDP, connection-oriented Unix sockets and the netlink routing protocol
 * are available. */
long sockets_create(const struct caller *caller, const struct destinations *destinations);
/* Handle bind(). Abstract Unix names that start with "erlmcp-" fail with EACCES. */
long sockets_bind(const struct caller *caller, const struct destinations *destinations);
/* Handle listen(). */
long sockets_listen(const struct caller *caller, const struct destinations *destinations);
/* Handle connect(). A blocking socket is connected on a thread of its own. */
long sockets_connect(const struct caller *caller, const struct destinations *destinations);

#endif
