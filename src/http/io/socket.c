#include "http/io/socket.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

enum status http_socket_open(struct http_socket *sock, struct uv_loop_s *loop, int fd)
{
	sock->fd = fd;
	return uv_poll_init(loop, &sock->poll, fd) == 0 ? ST_OK : ST_IO;
}

void http_socket_close(struct http_socket *sock, uv_close_cb closed_cb)
{
	uv_close((uv_handle_t *)&sock->poll, closed_cb);
	close(sock->fd);
}

bool http_socket_receive(struct http_socket *sock, struct http_conn *c, int64_t now_us,
                         uint8_t *read_buf)
{
	const size_t max_len = http_conn_read_capacity(c);
	ssize_t n;

	if (max_len == 0)
		return true;
	n = recv(sock->fd, read_buf, max_len, 0);
	if (n < 0)
		return errno == EAGAIN || errno == EINTR;
	if (n == 0)
		http_conn_feed_eof(c);
	else
		http_conn_feed(c, now_us, read_buf, (size_t)n);
	return true;
}

/* Half-close after the final response, so that a client reading until EOF need not wait for the
 * server to drain its input. */
static void shutdown_write(struct http_socket *sock)
{
	if (sock->half_closed)
		return;
	sock->half_closed = true;
	(void)shutdown(sock->fd, SHUT_WR); /* fails if the client has disconnected */
}

bool http_socket_send(struct http_socket *sock, struct http_conn *c, int64_t now_us)
{
	const uint8_t *bytes;
	size_t len;

	while ((bytes = http_conn_pending_output(c, &len)) != NULL) {
		const ssize_t n = send(sock->fd, bytes, len, MSG_NOSIGNAL);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return errno == EAGAIN;
		http_conn_consume_output(c, now_us, (size_t)n);
	}
	if (c->state == HTTP_CONN_DRAIN)
		shutdown_write(sock);
	return true;
}

void http_socket_update_poll(struct http_socket *sock, const struct http_conn *c,
                             uv_poll_cb event_cb)
{
	int events = http_conn_read_capacity(c) > 0 ? UV_READABLE
	             : http_conn_aborts_on_eof(c)   ? UV_DISCONNECT
	                                            : 0;
	size_t unsent;

	if (http_conn_pending_output(c, &unsent) != NULL)
		events |= UV_WRITABLE;
	if (events == sock->events)
		return;
	sock->events = events;
	/* Neither call can fail with these arguments. */
	if (events == 0)
		(void)uv_poll_stop(&sock->poll);
	else
		(void)uv_poll_start(&sock->poll, events, event_cb);
}
