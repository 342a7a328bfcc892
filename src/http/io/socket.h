/* Socket I/O for one http/conn.h connection.
 *
 * The socket is polled instead of being wrapped in a libuv stream. This detects disconnects while
 * reading is paused, avoids copying pending output, and keeps idle connections small. */
#ifndef HTTP_IO_SOCKET_H
#define HTTP_IO_SOCKET_H

#include <stdbool.h>
#include <uv.h>

#include "http/conn.h"

/* Nonblocking socket of an HTTP connection and its libuv poll state. */
struct http_socket {
	uv_poll_t poll; /* poll.data is for the caller's use */
	int fd;
	int events;       /* libuv events currently polled for */
	bool half_closed; /* shutdown(SHUT_WR) has been called */
};

/* Initialize a zeroed sock to poll fd on loop. Takes ownership of fd on success; returns ST_IO on
 * failure. */
CHECKED enum status http_socket_open(struct http_socket *sock, struct uv_loop_s *loop, int fd);
/* Close the socket. sock must remain allocated until the event loop calls closed_cb. */
void http_socket_close(struct http_socket *sock, uv_close_cb closed_cb);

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

#endif
