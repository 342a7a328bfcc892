/* Socket helpers that complement libuv: creating sockets so that errors surface before a handle
 * exists, and setting low-latency TCP options. */
#ifndef LIB_NET_SOCKET_H
#define LIB_NET_SOCKET_H

#include <stdint.h>

#include "lib/base/status.h"

union address;
struct link_tcp_stats;

/* Create a non-blocking TCP socket listening on a local IPv4 or IPv6 address. An empty address
 * means all interfaces, dual-stack if IPv6 is available. The caller owns *ret_fd.
 *
 * Returns ST_EXISTS if the port is in use, ST_INVALID if the address is not local, ST_REFUSED if
 * permission is denied, ST_UNSUPPORTED if the address family is unavailable, or ST_IO for other
 * errors. */
CHECKED enum status net_socket_listen(const char *address, uint16_t port, int *ret_fd);
/* Return a static description of a failure of net_socket_listen(). */
const char *net_socket_listen_error(enum status st);
/* Tune a peer socket for low latency: disable Nagle's algorithm, limit unsent data in the kernel,
 * and retransmit quickly without exponential backoff. user_timeout_ms sets TCP_USER_TIMEOUT
 * (tcp(7)). Unsupported options are ignored. */
void net_socket_tune(int fd, unsigned user_timeout_ms);
/* Tune the socket of a long-lived HTTP connection, or a listening socket, whose connections inherit
 * its options. Disables Nagle's algorithm, and closes the connection within a minute once the other
 * side is unreachable. */
void net_socket_tune_clients(int fd);
/* Get the round-trip time and unacknowledged byte count of a TCP connection. Values that the kernel
 * does not report are zero. */
void net_socket_path_stats(int fd, struct link_tcp_stats *ret);
/* Return whether an established TCP connection is retransmitting, and has received no
 * acknowledgment for at least silence_ms. A peer that is only slow to read or respond sends them.
 */
bool net_socket_is_silent(int fd, int64_t silence_ms);
/* Get the local and remote addresses of a socket. Returns false if it is no longer connected. */
bool net_socket_addresses(int fd, union address *ret_local, union address *ret_remote);
/* Return true if the peer closed the connection gracefully (FIN), even if a reset followed. EOF
 * from read() does not prove this, because it also occurs after a write has consumed the error from
 * a reset. */
bool net_socket_received_fin(int fd);
/* Ignore SIGPIPE process-wide. libuv writes without MSG_NOSIGNAL, so a disconnecting peer would
 * otherwise kill the process. */
void net_socket_ignore_sigpipe(void);
/* Fill ret with len cryptographically secure random bytes from getrandom(2). Aborts on failure. */
void net_socket_random(void *ret, size_t len);

#endif
