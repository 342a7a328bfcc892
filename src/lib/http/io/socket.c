#include "lib/http/io/socket.h"

#include <errno.h>
#include <string.h>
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
	if (sock->tls != NULL)
		tls_stream_shutdown(sock->tls);
	tls_stream_free(sock->tls);
	sock->tls = NULL;
	close(sock->fd);
}

static void poll_for(struct http_socket *sock, int events, uv_poll_cb event_cb)
{
	if (events == sock->events)
		return;
	sock->events = events;
	/* Neither call can fail with these arguments. */
	if (events == 0)
		(void)uv_poll_stop(&sock->poll);
	else
		(void)uv_poll_start(&sock->poll, events, event_cb);
}

void http_socket_pause_handshake(struct http_socket *sock, uv_poll_cb event_cb)
{
	poll_for(sock, sock->tls == NULL ? UV_DISCONNECT : 0, event_cb);
}

bool http_socket_announces_probe(const struct http_socket *sock)
{
	static const char protocol[] = "\014erlmcp-check"; /* with its length (RFC 7301, 3.1) */
	uint8_t hello[2048];
	const ssize_t len = recv(sock->fd, hello, sizeof hello, MSG_PEEK);

	return len > 0 && memmem(hello, (size_t)len, protocol, sizeof protocol - 1) != NULL;
}

enum status http_socket_handshake(struct http_socket *sock, struct tls_context *context,
                                  struct http_conn *c, int64_t now_us, uv_poll_cb event_cb)
{
	static const struct http_error plaintext = {400, "this port requires TLS; use https://"};
	enum status st;
	uint8_t first;

	if (sock->tls == NULL) {
		if (recv(sock->fd, &first, 1, MSG_PEEK) != 1)
			return ST_CLOSED;
		if (first != TLS_RECORD_HANDSHAKE) {
			http_conn_reject(c, now_us, &plaintext);
			return ST_OK;
		}
		sock->tls = tls_stream_on_socket(context, sock->fd);
		if (sock->tls == NULL)
			return ST_NOMEM;
	}
	st = tls_stream_handshake(sock->tls);
	if (st == ST_AGAIN)
		poll_for(sock, tls_stream_wants_write(sock->tls) ? UV_WRITABLE : UV_READABLE,
		         event_cb);
	return st;
}

bool http_socket_has_input(const struct http_socket *sock, const struct http_conn *c)
{
	return sock->tls != NULL && tls_stream_has_input(sock->tls) &&
	       http_conn_read_capacity(c) > 0;
}

static bool receive_record(struct http_socket *sock, struct http_conn *c, int64_t now_us,
                           uint8_t *read_buf)
{
	size_t len;
	const enum status st =
	    tls_stream_read(sock->tls, read_buf, http_conn_read_capacity(c), &len);

	if (st == ST_OK)
		http_conn_feed(c, now_us, read_buf, len);
	else if (st == ST_CLOSED)
		http_conn_feed_eof(c);
	return st != ST_IO;
}

bool http_socket_receive(struct http_socket *sock, struct http_conn *c, int64_t now_us,
                         uint8_t *read_buf)
{
	const size_t max_len = http_conn_read_capacity(c);
	ssize_t n;

	if (max_len == 0)
		return true;
	if (sock->tls != NULL)
		return receive_record(sock, c, now_us, read_buf);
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
	if (sock->tls != NULL)
		tls_stream_shutdown(sock->tls);
	(void)shutdown(sock->fd, SHUT_WR); /* fails if the client has disconnected */
}

/* Returns ST_OK with the number of bytes sent, ST_AGAIN if the socket is full, or ST_IO. */
static enum status send_some(struct http_socket *sock, const uint8_t *bytes, size_t len,
                             size_t *ret_sent)
{
	ssize_t n;

	if (sock->tls != NULL)
		return tls_stream_send(sock->tls, bytes, len, ret_sent);
	do
		n = send(sock->fd, bytes, len, MSG_NOSIGNAL);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return errno == EAGAIN ? ST_AGAIN : ST_IO;
	*ret_sent = (size_t)n;
	return ST_OK;
}

bool http_socket_send(struct http_socket *sock, struct http_conn *c, int64_t now_us)
{
	const uint8_t *bytes;
	size_t len;

	while ((bytes = http_conn_pending_output(c, &len)) != NULL) {
		size_t sent = 0;
		const enum status st = send_some(sock, bytes, len, &sent);

		if (st != ST_OK)
			return st == ST_AGAIN;
		http_conn_consume_output(c, now_us, sent);
	}
	if (c->state == HTTP_CONN_DRAIN)
		shutdown_write(sock);
	return true;
}

void http_socket_update_poll(struct http_socket *sock, const struct http_conn *c,
                             uv_poll_cb event_cb)
{
	int events = 0;
	size_t unsent;

	if (http_conn_read_capacity(c) > 0)
		events = UV_READABLE;
	else if (http_conn_aborts_on_eof(c))
		events = UV_DISCONNECT;
	if (http_conn_pending_output(c, &unsent) != NULL)
		events |= UV_WRITABLE;
	poll_for(sock, events, event_cb);
}
