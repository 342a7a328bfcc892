/* Socket I/O for one lib/http/conn.h connection.
 *
 * The socket is polled instead of being wrapped in a libuv stream. This detects disconnects while
 * reading is paused, avoids copying pending output, and keeps idle connections small. */
#ifndef LIB_HTTP_IO_SOCKET_H
#define LIB_HTTP_IO_SOCKET_H

#include <uv.h>

#include "lib/http/conn.h"
#include "lib/net/tls.h"

/* Nonblocking socket of an HTTP connection and its libuv poll state. */
struct http_socket {
	uv_poll_t poll; /* poll.data is for the caller's use */
	int fd;
	int events;             /* libuv events currently polled for */
	bool half_closed;       /* shutdown(SHUT_WR) has been called */
	struct tls_stream *tls; /* NULL without TLS, and until the client's first byte */
};

/* Initialize a zeroed sock to poll fd on loop. Takes ownership of fd on success; returns ST_IO on
 * failure. */
CHECKED enum status http_socket_open(struct http_socket *sock, struct uv_loop_s *loop, int fd);
/* Close the socket. sock must remain allocated until the event loop calls closed_cb. */
void http_socket_close(struct http_socket *sock, uv_close_cb closed_cb);

/* Advance the TLS handshake of a new connection c. Returns ST_AGAIN after arranging for event_cb to
 * be called when it can continue. Returns ST_OK when c can be served: either the handshake is
 * complete, or the client sent plain HTTP and c holds an error response. Any other status means
 * that the connection must be closed. */
CHECKED enum status http_socket_handshake(struct http_socket *sock, struct tls_context *context,
                                          struct http_conn *c, int64_t now_us, uv_poll_cb event_cb);
/* Stop reporting events until the next http_socket_handshake(). Before its first call, a hangup is
 * still reported as UV_DISCONNECT, so that no handshake is computed for a client that gave up. */
void http_socket_pause_handshake(struct http_socket *sock, uv_poll_cb event_cb);
/* Return true if http_socket_receive() has input for c although the socket may not be readable. */
bool http_socket_has_input(const struct http_socket *sock, const struct http_conn *c);

/* Read once from the socket and feed the data, or EOF, to connection c. read_buf is scratch space
 * of HTTP_READ_MAX bytes. Returns false on a socket error. */
bool http_socket_receive(struct http_socket *sock, struct http_conn *c, int64_t now_us,
                         uint8_t *read_buf);

/* Send the pending output of connection c until the socket would block. Shuts down the write side
 * after the final response. Returns false on a socket error. */
bool http_socket_send(struct http_socket *sock, struct http_conn *c, int64_t now_us);

/* Poll for the events that connection c can currently handle. If reading is paused while the client
 * awaits a response, a hangup is still reported to event_cb as UV_DISCONNECT. */
void http_socket_update_poll(struct http_socket *sock, const struct http_conn *c,
                             uv_poll_cb event_cb);

/* Return whether the unread ClientHello offers the ALPN protocol "erlmcp-check", with which a load
 * balancer marks its health checks. The protocol is never selected, and proves nothing. */
bool http_socket_announces_probe(const struct http_socket *sock);

#endif
