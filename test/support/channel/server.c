#include "channel/server.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/queue.h"
#include "lib/net/listener.h"
#include "lib/net/socket.h"

enum { READ_CHUNK = 256 * 1024, COOKIE_MAX = 512 };

struct client {
	uv_tcp_t tcp;      /* must be first; handles are identified by their data pointer */
	uv_write_t write;  /* at most one write is in flight */
	struct queue link; /* in channel_server.dirty while responses are queued */
	struct channel_server *server;
	struct conn_slot slot; /* protected from eviction once authenticated */
	bool writing;
	bool paused; /* reading is stopped for backpressure */
	bool closing;
	unsigned in_flight;               /* requests awaiting a response */
	uint8_t nonce[CLIENT_NONCE_SIZE]; /* the server's handshake nonce */
	struct buf in;                    /* received bytes not yet processed */
	struct buf out;                   /* queued responses */
	struct buf sending;               /* data of the write in flight */
};

struct channel_server {
	struct uv_loop_s *loop;
	struct listener *listener;
	struct conn_limiter *limiter;
	struct channel_server_ops ops;
	char node_name[CLIENT_NAME_MAX];
	char cookie[COOKIE_MAX];
	char previous_cookie[COOKIE_MAX]; /* or empty */
	struct queue dirty;
	unsigned open_handles;
	bool closing;
	void (*closed_cb)(void *arg);
	void *closed_arg;
	uint8_t read_buf[READ_CHUNK]; /* read buffer shared by all connections */
};

static void maybe_finish_close(struct channel_server *server)
{
	if (server->closing && server->open_handles == 0)
		server->closed_cb(server->closed_arg);
}

static void client_close_cb(uv_handle_t *handle)
{
	struct client *conn = handle->data;
	struct channel_server *server = conn->server;

	queue_remove(&conn->link);
	buf_close(&conn->in);
	buf_close(&conn->out);
	buf_close(&conn->sending);
	free(conn);
	server->open_handles--;
	maybe_finish_close(server);
}

static void client_close(struct client *conn)
{
	if (conn->closing)
		return;
	conn->closing = true;
	conn_limiter_remove(conn->server->limiter, &conn->slot);
	uv_close((uv_handle_t *)&conn->tcp, client_close_cb);
}

static bool is_authenticated(const struct client *conn)
{
	return conn->slot.priority == CONN_PRIORITY_PROTECTED;
}

static bool needs_backpressure(const struct client *conn)
{
	return conn->in_flight >= CHANNEL_IN_FLIGHT_MAX ||
	       conn->out.len + conn->sending.len >= CHANNEL_OUTPUT_MAX;
}

static void maybe_resume_reading(struct client *conn);
static void client_flush(struct client *conn);

static void write_cb(uv_write_t *write, int status)
{
	struct client *conn = write->data;

	conn->writing = false;
	buf_reset(&conn->sending);
	if (status != 0) {
		client_close(conn);
		return;
	}
	client_flush(conn);
	maybe_resume_reading(conn);
}

/* Send all queued output in a single write, unless a write is already in flight. */
static void client_flush(struct client *conn)
{
	struct buf swap = conn->sending;
	uv_buf_t bytes;
	int n;

	if (conn->closing || conn->writing || conn->out.len == 0)
		return;
	bytes = uv_buf_init((char *)conn->out.base, (unsigned)conn->out.len);
	n = uv_try_write((uv_stream_t *)&conn->tcp, &bytes, 1);
	if (n == (int)conn->out.len) {
		buf_reset(&conn->out);
		return;
	}
	if (n < 0 && n != UV_EAGAIN) {
		client_close(conn);
		return;
	}
	if (n > 0)
		buf_consume(&conn->out, (size_t)n);
	conn->sending = conn->out;
	conn->out = swap;
	bytes = uv_buf_init((char *)conn->sending.base, (unsigned)conn->sending.len);
	conn->write.data = conn;
	conn->writing = true;
	if (uv_write(&conn->write, (uv_stream_t *)&conn->tcp, &bytes, 1, write_cb) != 0) {
		conn->writing = false;
		client_close(conn);
	}
}

static void queue_frame(struct client *conn, const struct client_frame *frame)
{
	client_frame_encode(&conn->out, frame);
	if (buf_status(&conn->out) != ST_OK) {
		client_close(conn);
		return;
	}
	queue_remove(&conn->link);
	queue_push(&conn->server->dirty, &conn->link);
}

static void reject_client(struct client *conn, const char *reason)
{
	const struct client_frame frame = {
	    .type = CLIENT_REFUSED, .bytes = (const uint8_t *)reason, .len = strlen(reason)};

	queue_frame(conn, &frame);
	client_flush(conn);
	client_close(conn);
}

static bool proves_cookie(const struct client *conn, const struct client_frame *frame,
                          const char *cookie)
{
	uint8_t expected[CLIENT_PROOF_SIZE];

	return client_proof_compute(cookie, false, conn->nonce, frame->nonce, expected) == ST_OK &&
	       client_proof_equal(expected, frame->proof);
}

static void on_proof(struct client *conn, const struct client_frame *frame)
{
	struct channel_server *server = conn->server;
	struct client_frame welcome = {.type = CLIENT_WELCOME};
	const char *cookie = server->cookie;
	uint8_t server_proof[CLIENT_PROOF_SIZE];

	if (server->previous_cookie[0] != '\0' &&
	    proves_cookie(conn, frame, server->previous_cookie)) {
		cookie = server->previous_cookie;
	} else if (!proves_cookie(conn, frame, cookie)) {
		reject_client(conn, "the cookie does not match this node's");
		return;
	}
	if (client_proof_compute(cookie, true, frame->nonce, conn->nonce, server_proof) != ST_OK) {
		client_close(conn);
		return;
	}
	conn_limiter_set_priority(server->limiter, &conn->slot, CONN_PRIORITY_PROTECTED,
	                          (int64_t)uv_now(server->loop));
	welcome.proof = server_proof;
	queue_frame(conn, &welcome);
	client_flush(conn);
}

static void on_frame(struct client *conn, const struct client_frame *frame)
{
	if (is_authenticated(conn) && (frame->type == CLIENT_WRITE || frame->type == CLIENT_READ)) {
		conn->in_flight++;
		conn->server->ops.on_request(conn->server->ops.arg, conn->slot.id, frame);
	} else if (!is_authenticated(conn) && frame->type == CLIENT_PROVE) {
		on_proof(conn, frame);
	} else {
		reject_client(conn, is_authenticated(conn) ? "expected a read or write request"
		                                           : "cookie authentication required");
	}
}

/* Dispatch the complete frames at the start of bytes. Returns the number of bytes consumed. */
static size_t process_frames(struct client *conn, const uint8_t *bytes, size_t len)
{
	struct client_frame frame;
	size_t consumed = 0;
	size_t n;

	while (!conn->closing && !needs_backpressure(conn)) {
		enum status st = client_frame_length(
		    bytes + consumed, len - consumed,
		    is_authenticated(conn) ? CLIENT_FRAME_MAX : CLIENT_PROVE_MAX, &n);

		if (st == ST_AGAIN)
			break;
		if (st == ST_OK)
			st = client_frame_decode(bytes + consumed, n, &frame);
		if (st != ST_OK) {
			reject_client(conn, "malformed frame");
			break;
		}
		on_frame(conn, &frame);
		consumed += n;
	}
	return consumed;
}

static void alloc_cb(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct client *conn = handle->data;

	(void)suggested;
	*ret = uv_buf_init((char *)conn->server->read_buf, READ_CHUNK);
}

static void process_buffered_input(struct client *conn)
{
	buf_consume(&conn->in, process_frames(conn, conn->in.base, conn->in.len));
}

static void read_cb(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct client *conn = stream->data;
	const uint8_t *bytes = (const uint8_t *)chunk->base;
	size_t consumed = 0;

	if (n == 0 || conn->closing)
		return;
	if (n < 0) {
		client_close(conn);
		return;
	}
	/* Parse complete frames directly from the read buffer and copy only the remainder. */
	if (conn->in.len == 0)
		consumed = process_frames(conn, bytes, (size_t)n);
	if (conn->closing)
		return;
	buf_bytes(&conn->in, bytes + consumed, (size_t)n - consumed);
	if (buf_status(&conn->in) != ST_OK) {
		client_close(conn);
		return;
	}
	if (consumed == 0)
		process_buffered_input(conn);
	if (!conn->closing && needs_backpressure(conn)) {
		conn->paused = true;
		uv_read_stop(stream);
	}
}

/* Resume reading from a paused client once its in-flight requests and queued output are down to
 * half of their limits. */
static void maybe_resume_reading(struct client *conn)
{
	if (!conn->paused || conn->closing || conn->in_flight > CHANNEL_IN_FLIGHT_MAX / 2 ||
	    conn->out.len + conn->sending.len > CHANNEL_OUTPUT_MAX / 2)
		return;
	conn->paused = false;
	process_buffered_input(conn);
	if (conn->closing)
		return;
	if (needs_backpressure(conn))
		conn->paused = true;
	else if (uv_read_start((uv_stream_t *)&conn->tcp, alloc_cb, read_cb) != 0)
		client_close(conn);
}

static struct client *find_client(const struct channel_server *server, uint64_t id)
{
	struct conn_slot *slot = conn_limiter_find(server->limiter, id);

	return slot == NULL ? NULL : CONTAINER_OF(slot, struct client, slot);
}

void channel_server_respond(struct channel_server *server, uint64_t client_id, uint64_t tag,
                            enum client_outcome outcome, const uint8_t *bytes, size_t len)
{
	struct client_frame frame = {.type = CLIENT_DONE,
	                             .tag = tag,
	                             .outcome = (uint8_t)outcome,
	                             .bytes = bytes,
	                             .len = len};
	struct client *conn = find_client(server, client_id);

	if (conn == NULL)
		return;
	assert(conn->in_flight > 0);
	conn->in_flight--;
	/* The output buffer has space for only one blob beyond its normal limit. */
	if (len > CLIENT_FRAME_MAX && conn->out.len + conn->sending.len >= CHANNEL_OUTPUT_MAX) {
		frame.outcome = CLIENT_BUSY;
		frame.len = 0;
	}
	queue_frame(conn, &frame);
}

void channel_server_flush(struct channel_server *server)
{
	struct queue *front;

	while ((front = queue_front(&server->dirty)) != NULL) {
		struct client *conn = CONTAINER_OF(front, struct client, link);

		queue_remove(&conn->link);
		client_flush(conn);
		maybe_resume_reading(conn);
	}
}

static void start_handshake(struct client *conn)
{
	struct channel_server *server = conn->server;
	const struct client_frame hello = {.type = CLIENT_HELLO,
	                                   .version = CLIENT_VERSION,
	                                   .nonce = conn->nonce,
	                                   .bytes = (const uint8_t *)server->node_name,
	                                   .len = strlen(server->node_name)};
	int fd;

	if (uv_fileno((uv_handle_t *)&conn->tcp, &fd) == 0)
		net_socket_tune(fd, CHANNEL_HANDSHAKE_TIMEOUT_MS);
	net_socket_random(conn->nonce, sizeof conn->nonce);
	queue_frame(conn, &hello);
	client_flush(conn);
	if (!conn->closing && uv_read_start((uv_stream_t *)&conn->tcp, alloc_cb, read_cb) != 0)
		client_close(conn);
}

static enum status on_accept(void *arg, int fd, const union address *from)
{
	struct channel_server *server = arg;
	struct client *conn = calloc(1, sizeof *conn);

	if (conn == NULL)
		return ST_NOMEM;
	listener_adopt_socket(server->loop, fd, &conn->tcp);
	conn->tcp.data = conn;
	conn->server = server;
	queue_init(&conn->link);
	buf_init(&conn->in, 4 + CLIENT_FRAME_MAX + READ_CHUNK);
	buf_init(&conn->out, CHANNEL_OUTPUT_MAX + CHANNEL_BLOB_MAX +
	                         CHANNEL_IN_FLIGHT_MAX * (size_t)CLIENT_FRAME_MAX);
	buf_init(&conn->sending, conn->out.max);
	server->open_handles++;
	conn_limiter_add(server->limiter, &conn->slot, address_network(from),
	                 (int64_t)uv_now(server->loop));
	start_handshake(conn);
	return ST_OK;
}

static void on_evict(void *arg, struct conn_slot *slot)
{
	(void)arg;
	client_close(CONTAINER_OF(slot, struct client, slot));
}

static void on_listener_closed(void *arg)
{
	struct channel_server *server = arg;

	server->open_handles--;
	maybe_finish_close(server);
}

static enum status start_listener(struct channel_server *server,
                                  const struct channel_server_config *config)
{
	const unsigned max_unauth =
	    listener_conn_limit(CHANNEL_UNAUTHENTICATED_MAX, LISTENER_UNAUTH_DIVISOR);
	const struct conn_limits limits = {
	    listener_conn_limit(CHANNEL_CONNECTIONS_MAX, LISTENER_CLIENT_DIVISOR), max_unauth,
	    max_unauth, CONN_EVICTION_GRACE_MS};
	const struct listener_ops ops = {.arg = server,
	                                 .on_accept = on_accept,
	                                 .evict = on_evict,
	                                 .idle_timeout_ms = CHANNEL_HANDSHAKE_TIMEOUT_MS};
	enum status st = conn_limiter_new(&limits, &server->limiter);
	int fd;

	if (st != ST_OK)
		return st;
	st = net_socket_listen(config->interface, config->port, &fd);
	if (st != ST_OK)
		return st;
	st = listener_open(server->loop, fd, server->limiter, &ops, &server->listener);
	if (st != ST_OK)
		close(fd);
	return st;
}

enum status channel_server_open(struct uv_loop_s *loop, const struct channel_server_config *config,
                                const struct channel_server_ops *ops, struct channel_server **ret)
{
	const char *previous = config->previous_cookie != NULL ? config->previous_cookie : "";
	struct channel_server *server;
	enum status st;

	if (strlen(config->node_name) >= CLIENT_NAME_MAX || strlen(config->cookie) >= COOKIE_MAX ||
	    strlen(previous) >= COOKIE_MAX)
		return ST_INVALID;
	server = calloc(1, sizeof *server);
	if (server == NULL)
		return ST_NOMEM;
	server->ops = *ops;
	memcpy(server->node_name, config->node_name, strlen(config->node_name) + 1);
	memcpy(server->cookie, config->cookie, strlen(config->cookie) + 1);
	memcpy(server->previous_cookie, previous, strlen(previous) + 1);
	queue_init(&server->dirty);
	server->loop = loop;
	server->open_handles = 1;
	st = start_listener(server, config);
	if (st != ST_OK)
		channel_server_free(server);
	else
		*ret = server;
	return st;
}

size_t channel_server_client_count(const struct channel_server *server)
{
	return conn_limiter_protected_count(server->limiter);
}

void channel_server_close(struct channel_server *server, void (*closed_cb)(void *arg), void *arg)
{
	struct conn_slot *slot;
	size_t at = 0;

	server->closing = true;
	server->closed_cb = closed_cb;
	server->closed_arg = arg;
	while ((slot = conn_limiter_next(server->limiter, &at)) != NULL)
		on_evict(server, slot);
	listener_close(server->listener, on_listener_closed, server);
}

void channel_server_free(struct channel_server *server)
{
	if (server == NULL)
		return;
	conn_limiter_free(server->limiter);
	free(server);
}
