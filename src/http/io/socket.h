/* The socket of one connection of http/conn.h: its bytes, and what the loop waits for.
 *
 * It is polled rather than read by libuv: so the end of a client is heard while nothing is read
 * from it, nothing is copied that waits to be sent, and a quiet connection costs few bytes. */
#ifndef HTTP_IO_SOCKET_H
#define HTTP_IO_SOCKET_H

#include <stdbool.h>
#include <uv.h>

#include "http/conn.h"

struct http_socket {
	uv_poll_t poll; /* its data is the owner's */
	int fd;
	int events;    /* that are waited for */
	bool finished; /* the peer was told that nothing more comes */
};

/* Takes fd on success. ST_IO. */
CHECKED enum status http_socket_open(struct http_socket *k, struct uv_loop_s *loop, int fd);
/* closed_cb comes from the loop; then the memory may go. */
void http_socket_close(struct http_socket *k, uv_close_cb closed_cb);

/* Read once, through chunk, of HTTP_READ_MAX bytes; send what there is. False: it is broken. */
bool http_socket_receive(struct http_socket *k, struct http_conn *c, int64_t now_us,
                         uint8_t *chunk);
bool http_socket_send(struct http_socket *k, struct http_conn *c, int64_t now_us);

/* Wait for what the connection can use now. While its end would mean that it left, wait for that in
 * any case: event_cb hears of it as UV_DISCONNECT when nothing is read. */
void http_socket_wait(struct http_socket *k, const struct http_conn *c, uv_poll_cb event_cb);

#endif
