#include "http/io/socket.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

enum status http_socket_open(struct http_socket *k, struct uv_loop_s *loop, int fd)
{
	k->fd = fd;
	return uv_poll_init(loop, &k->poll, fd) == 0 ? ST_OK : ST_IO;
}

void http_socket_close(struct http_socket *k, uv_close_cb closed_cb)
{
	uv_close((uv_handle_t *)&k->poll, closed_cb);
	close(k->fd);
}

bool http_socket_receive(struct http_socket *k, struct http_conn *c, int64_t now_us, uint8_t *chunk)
{
	const size_t most = http_conn_reads(c);
	ssize_t n;

	if (most == 0)
		return true;
	n = recv(k->fd, chunk, most, 0);
	if (n < 0)
		return errno == EAGAIN || errno == EINTR;
	if (n == 0)
		http_conn_ended(c);
	else
		http_conn_take(c, now_us, chunk, (size_t)n);
	return true;
}

/* Half-close after the final response, so that a client reading until EOF need not wait for the
 * server to drain its input. */
static void finish(struct http_socket *k)
{
	if (k->finished)
		return;
	k->finished = true;
	(void)shutdown(k->fd, SHUT_WR); /* fails if the client has disconnected */
}

bool http_socket_send(struct http_socket *k, struct http_conn *c, int64_t now_us)
{
	const uint8_t *bytes;
	size_t len;

	while ((bytes = http_conn_out(c, &len)) != NULL) {
		const ssize_t n = send(k->fd, bytes, len, MSG_NOSIGNAL);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return errno == EAGAIN;
		http_conn_sent(c, now_us, (size_t)n);
	}
	if (c->state == HTTP_CONN_DRAIN)
		finish(k);
	return true;
}

void http_socket_wait(struct http_socket *k, const struct http_conn *c, uv_poll_cb event_cb)
{
	int events = http_conn_reads(c) > 0    ? UV_READABLE
	             : http_conn_is_awaited(c) ? UV_DISCONNECT
	                                       : 0;
	size_t unsent;

	if (http_conn_out(c, &unsent) != NULL)
		events |= UV_WRITABLE;
	if (events == k->events)
		return;
	k->events = events;
	/* Neither call can fail with these arguments. */
	if (events == 0)
		(void)uv_poll_stop(&k->poll);
	else
		(void)uv_poll_start(&k->poll, events, event_cb);
}
