/* Plain sockets for libuv: those whose errors are wanted before a handle exists, and the
 * options that keep a link prompt. */
#ifndef NET_SOCKET_H
#define NET_SOCKET_H

#include <stdbool.h>
#include <stdint.h>

#include "base/status.h"

union address;
struct link_path;

/* A listening TCP socket on an address of this host, IPv4 or IPv6; "": on all of both, or of IPv4
 * where there is no IPv6. ST_EXISTS: the port is in use; ST_INVALID: it is no address of this host;
 * ST_REFUSED: permission denied; ST_IO: anything else. */
CHECKED enum status net_socket_listen(const char *address, uint16_t port, int *ret_fd);
/* Return a static description of a failure of net_socket_listen(). */
const char *net_socket_listen_error(enum status st);
/* No delay, little in the kernel, no exponential retries. user_timeout_ms: see tcp(7). */
void net_socket_tune(int fd, unsigned user_timeout_ms);
/* For clients who stay for hours, set on the socket that accepts them: no delay, and who is lost
 * without a word is found within a minute. */
void net_socket_tune_clients(int fd);
/* Round trips and unacknowledged bytes; zeros where the system does not tell. */
void net_socket_path(int fd, struct link_path *ret);
/* The ends of a connection. False: it has none any more. */
bool net_socket_ends(int fd, union address *ret_own, union address *ret_other);
/* The other side ended this connection in good order, whatever became of it since. A read that says
 * "end of file" is no proof: it says so too after a reset that a write has noticed. */
bool net_socket_ended(int fd);
/* libuv writes without MSG_NOSIGNAL: a peer that hangs up must not end this process. */
void net_socket_no_sigpipe(void);
/* Bytes from the operating system's random source. */
void net_socket_random(void *ret, size_t len);

#endif
