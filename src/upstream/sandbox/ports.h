/* Gives the IP sockets of a sandbox their local ports. The supervisor chooses where the kernel
 * would, because the kernel does not know which ports are reserved.
 *
 * A server cannot pose as a local service. Nodes, installers and sandboxes send their packets
 * with a TTL of 56, and a sandbox's listeners discard packets with that TTL or less. A server
 * can always reach its own ports, although a full listen queue refuses it.
 *
 * The node also reserves the ports of local services until it restarts, and stops a server that
 * already listens on one. These are the ports that the node connects to, and those of the
 * proxies, registries and single-port rules of every sandboxed upstream that has run there.
 *
 * A server cannot bind an abstract Unix socket whose name starts with erlmcp-. The supplied
 * HAProxy configurations pass every request through such a socket, without encryption. */
#ifndef UPSTREAM_SANDBOX_PORTS_H
#define UPSTREAM_SANDBOX_PORTS_H

#include "upstream/sandbox/destinations.h"

enum { PORTS_RANGE_OPTION = 51 }; /* IP_LOCAL_PORT_RANGE of Linux 6.3 (ip(7)) */

/* Keep the kernel from giving a new socket a port that is kept for the node, if it can be told. */
void ports_limit(int fd);
/* Bind a socket to *at if the sandbox may, with a free port that is not reserved if *at has none.
 * May change *at. Returns 0 or a negative errno value. */
int ports_bind(const struct held_socket *held, const struct destinations *destinations,
               struct endpoint *at);
/* Give a UDP socket a port before it connects or sends, unless it has one. Returns false on
 * failure. */
bool ports_assign(const struct held_socket *held, const struct destinations *destinations);
/* Give a TCP socket a port before it connects, if the kernel might choose one of the node's.
 * Returns false on failure. */
bool ports_prepare_connect(const struct held_socket *held, const struct destinations *destinations);

#endif
