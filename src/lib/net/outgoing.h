/* Every TCP connection that a node opens passes through this file, which keeps it away from
 * sandboxed processes (lib/base/hop_limit.h) and reports the ports on this host that the node uses.
 */
#ifndef LIB_NET_OUTGOING_H
#define LIB_NET_OUTGOING_H

#include <stdint.h>

union address;
struct uv_connect_s;
struct uv_tcp_s;

/* Receives a port of this host to which the process is about to connect, on any thread. */
typedef void (*outgoing_port_cb)(uint16_t port);

/* Set the process's callback, or remove it with NULL. */
void outgoing_watch_local_ports(outgoing_port_cb on_port);
/* Pass the port of a normalized destination to that callback if the address belongs to this host.
 * Do not call it for a destination that a client has chosen. Does not block. */
void outgoing_report(const union address *to);

/* Mark a TCP socket of the given address family before it connects. If this returns false, the
 * socket must not be used. */
bool outgoing_mark(int fd, int family);

/* Like uv_tcp_connect(), but report the destination and mark the socket. tcp must not have a socket
 * yet. Returns whether the attempt has started. The caller closes tcp in either case. */
bool outgoing_connect(struct uv_connect_s *request, struct uv_tcp_s *tcp, const union address *to,
                      void (*on_connect)(struct uv_connect_s *request, int status));

#endif
