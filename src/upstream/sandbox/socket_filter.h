/* What the IP sockets of a sandbox never receive. The kernel applies these filters to every packet,
 * so they hold however and whenever a socket got its port. The sandbox cannot change them. */
#ifndef UPSTREAM_SANDBOX_SOCKET_FILTER_H
#define UPSTREAM_SANDBOX_SOCKET_FILTER_H

#include "upstream/sandbox/network.h"

/* Set whether sandboxes discard what a socket sends from now on (lib/base/hop_limit.h). Everything
 * must be marked, unless it is for the sandbox's own port. Returns false on failure. */
bool socket_filter_mark(int fd, int family, bool is_marked);
/* Make a TCP socket discard the packets of nodes' and other sandboxes' outgoing connections.
 * Returns false on failure. */
bool socket_filter_tcp(int fd, int family);
/* Make a new UDP socket discard what another sandbox on this host sends, what is sent to the single
 * local port of one of the policy's rules and, without a network, what comes from another host.
 * Returns false on failure. */
bool socket_filter_udp(int fd, const struct network_policy *policy);

#endif
