/* Control socket server. Each connection has at most one request in progress; further input is
 * buffered, up to CONTROL_REQUEST_MAX bytes. Requests that arrive together take turns with the rest
 * of the loop, whose heartbeats would otherwise wait for all of them. */
#include "lib/control/server.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/alloc.h"
#include "lib/base/queue.h"
#include "lib/control/wire.h"
#include "lib/net/listener.h"

enum { READ_BUFFER_SIZE = 16384 };

/* One connection to the control socket. */
struct client {
	uv_pipe_t pipe;        /* must be first; handles are identified by their data field */
	uv_write_t write;      /* at most one reply is being written */
	struct conn_slot slot; /* protected from eviction while a request is pending */
	struct control_server *server; /* owning server */
	struct buf in;                 /* the frame being received */
	struct buf out;                /* the reply being written */
	uint64_t request_id;           /* ID of the pending request, or 0 */
	struct queue link;             /* in server->waiting, or empty */
	bool authenticated;
	bool closing;
};

struct control_server {
	struct uv_loop_s *loop;
	struct listener *listener; /* NULL once the server stops accepting */
	struct conn_limiter *limiter;
	struct control_server_ops ops;
	uv_idle_t turn;       /* active from a request until the next iteration of the loop */
	struct queue waiting; /* clients whose request has arrived during that time */
	uint64_t last_request_id;
	const struct client *requester;                  /* during on_request, or NULL */
	uint8_t secret_frame[CONTROL_SECRET_FRAME_SIZE]; /* what a client must send first */
	int dir_fd;              /* keeps a /proc/self/fd/N address valid; -1 if unused */
	struct sockaddr_un path; /* bound address; empty if another server owns the socket */
	unsigned open_handles;   /* listener, turn and clients not yet closed */
	bool closing;
	void (*closed_cb)(void *arg);
	void *closed_arg;
	char read_buffer[READ_BUFFER_SIZE]; /* shared libuv read buffer; copied after each read */
};

static void maybe_finish_close(struct control_server *c)
{
	if (!c->closing || c->open_handles > 0)
		return;
	if (c->dir_fd >= 0)
		close(c->dir_fd);
	c->dir_fd = -1;
	c->closed_cb(c->closed_arg);
}

static void client_closed_cb(uv_handle_t *handle)
{
	struct client *client = handle->data;
	struct control_server *c = client->server;

	buf_close(&client->in);
	buf_close(&client->out);
	free(client);
	c->open_handles--;
	maybe_finish_close(c);
}

static void client_close(struct client *client)
{
	struct control_server *c = client->server;

	if (client->closing)
		return;
	client->closing = true;
	queue_remove(&client->link);
	if (client->request_id != 0 && c->ops.on_disconnect != NULL && !c->closing)
		c->ops.on_disconnect(c->ops.arg, client->request_id);
	client->request_id = 0;
	conn_limiter_remove(c->limiter, &client->slot);
	uv_close((uv_handle_t *)&client->pipe, client_closed_cb);
}

/* Record activity on a connection. It is exempt from eviction and the idle timeout only while it
 * has a pending request. */
static void client_record_activity(struct client *client)
{
	const bool is_idle = client->request_id == 0 && queue_empty(&client->link);

	conn_limiter_set_priority(client->server->limiter, &client->slot,
	                          is_idle ? CONN_PRIORITY_IDLE : CONN_PRIORITY_PROTECTED,
	                          (int64_t)uv_now(client->pipe.loop));
}

static void dispatch_next_request(struct client *client);

static void write_cb(uv_write_t *write, int status)
{
	struct client *client = write->data;

	buf_reset(&client->out);
	if (client->closing)
		return;
	if (status != 0)
		client_close(client);
	else
		dispatch_next_request(client);
}

static void send_reply(struct client *client, const struct control_reply_frame *reply)
{
	uv_buf_t bytes;

	assert(client->out.len == 0);
	client->request_id = 0;
	client_record_activity(client);
	control_reply_encode(&client->out, reply);
	if (buf_status(&client->out) != ST_OK) {
		static const char text[] =
		    "the reply exceeds the size limit of the control socket\n";
		const struct control_reply_frame error_reply = {1, NULL, 0, (const uint8_t *)text,
		                                                sizeof text - 1};

		buf_reset(&client->out);
		control_reply_encode(&client->out, &error_reply);
	}
	client->write.data = client;
	bytes = uv_buf_init((char *)client->out.base, (unsigned)client->out.len);
	if (buf_status(&client->out) != ST_OK ||
	    uv_write(&client->write, (uv_stream_t *)&client->pipe, &bytes, 1, write_cb) != 0)
		client_close(client);
}

static void reject_request(struct client *client, enum status st)
{
	char text[128];
	const int len = snprintf(
	    text, sizeof text,
	    "the node cannot read this request: %s (expected control protocol version %d)\n",
	    status_text(st), CONTROL_VERSION);
	const struct control_reply_frame reply = {1, NULL, 0, (const uint8_t *)text, (size_t)len};

	send_reply(client, &reply);
}

/* Consume the secret at the start of the input. Returns false if the secret is incomplete or
 * the client has been rejected. */
static bool authenticate(struct client *client)
{
	static const char text[] =
	    "permission denied: the client did not present the node's secret. It must be able to "
	    "read " CONTROL_SECRET_FILE " in the data directory, and be of the same release\n";
	const struct control_reply_frame denial = {1, NULL, 0, (const uint8_t *)text,
	                                           sizeof text - 1};
	size_t len = 0;

	if (control_frame_length(client->in.base, client->in.len, CONTROL_SECRET_FRAME_SIZE,
	                         &len) == ST_AGAIN)
		return false;
	client->authenticated =
	    len == CONTROL_SECRET_FRAME_SIZE &&
	    CRYPTO_memcmp(client->in.base, client->server->secret_frame, len) == 0;
	if (client->authenticated) {
		buf_consume(&client->in, len);
	} else {
		buf_reset(&client->in);
		send_reply(client, &denial);
	}
	return client->authenticated;
}

static void on_next_turn(uv_idle_t *turn)
{
	struct control_server *c = turn->data;

	(void)uv_idle_stop(turn);
	while (!queue_empty(&c->waiting) && !uv_is_active((uv_handle_t *)turn)) {
		struct client *client = CONTAINER_OF(c->waiting.next, struct client, link);

		queue_remove(&client->link);
		client_record_activity(client);
		dispatch_next_request(client);
	}
}

/* Return whether the client's request may run now, or else make it wait. */
static bool take_turn(struct client *client)
{
	struct control_server *c = client->server;

	if (!uv_is_active((uv_handle_t *)&c->turn)) {
		(void)uv_idle_start(&c->turn, on_next_turn);
		return true;
	}
	if (queue_empty(&client->link))
		queue_push(&c->waiting, &client->link);
	client_record_activity(client);
	return false;
}

/* Dispatch the next complete request in the input buffer, unless one is still in progress. */
static void dispatch_next_request(struct client *client)
{
	struct control_server *c = client->server;
	struct control_request_frame request;
	size_t len;
	enum status st;

	if (client->request_id != 0 || client->out.len > 0 || client->closing ||
	    (!client->authenticated && !authenticate(client)))
		return;
	st = control_frame_length(client->in.base, client->in.len, CONTROL_REQUEST_MAX, &len);
	if (st == ST_AGAIN || (st == ST_OK && !take_turn(client)))
		return;
	if (st == ST_OK)
		st = control_request_decode(client->in.base, len, &request);
	if (st != ST_OK) {
		/* Framing is lost after an invalid frame, so discard the remaining input. */
		buf_reset(&client->in);
		reject_request(client, st);
		return;
	}
	buf_consume(&client->in, len);
	client->request_id = ++c->last_request_id;
	client_record_activity(client);
	c->requester = client;
	c->ops.on_request(c->ops.arg, client->request_id, request.command,
	                  (const char *const *)request.args, request.n_args);
	c->requester = NULL;
	control_request_frame_close(&request);
}

static uid_t find_login_uid(const struct ucred *peer)
{
	char text[48];
	uid_t uid = (uid_t)-1;
	FILE *file;

	(void)snprintf(text, sizeof text, "/proc/%d/loginuid", peer->pid);
	file = fopen(text, "re");
	if (file != NULL && fgets(text, sizeof text, file) != NULL)
		uid = (uid_t)strtoul(text, NULL, 10);
	if (file != NULL)
		(void)fclose(file);
	return uid != (uid_t)-1 ? uid : peer->uid;
}

void control_get_operator(const struct control_server *c, char *ret, size_t size)
{
	struct ucred peer;
	socklen_t len = sizeof peer;
	struct passwd entry;
	struct passwd *next;
	char line[1024];
	FILE *accounts;
	uid_t uid;
	int fd;

	ret[0] = '\0';
	if (c == NULL || c->requester == NULL ||
	    uv_fileno((const uv_handle_t *)&c->requester->pipe, &fd) != 0 ||
	    getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) != 0)
		return;
	uid = find_login_uid(&peer);
	(void)snprintf(ret, size, "uid %u", uid);
	accounts = fopen("/etc/passwd", "re"); /* getpwuid() could wait for a directory server */
	if (accounts == NULL)
		return;
	while (fgetpwent_r(accounts, &entry, line, sizeof line, &next) == 0) {
		if (entry.pw_uid == uid)
			(void)snprintf(ret, size, "%s", entry.pw_name);
	}
	(void)fclose(accounts);
}

static void alloc_cb(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct client *client = handle->data;

	(void)suggested;
	*ret = uv_buf_init(client->server->read_buffer, READ_BUFFER_SIZE);
}

static void read_cb(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	struct client *client = stream->data;

	if (n == 0)
		return;
	if (n < 0) {
		client_close(client);
		return;
	}
	client_record_activity(client);
	buf_bytes(&client->in, chunk->base, (size_t)n);
	if (buf_status(&client->in) != ST_OK)
		client_close(client);
	else
		dispatch_next_request(client);
}

static enum status on_accept(void *arg, int fd, const union address *from)
{
	struct control_server *c = arg;
	struct client *client = xcalloc(1, sizeof *client);
	int rc;

	(void)from;
	rc = uv_pipe_init(c->loop, &client->pipe, 0);
	assert(rc == 0);
	rc = uv_pipe_open(&client->pipe, fd);
	assert(rc == 0);
	client->server = c;
	queue_init(&client->link);
	client->pipe.data = client;
	buf_init(&client->in, (size_t)CONTROL_REQUEST_MAX + READ_BUFFER_SIZE);
	buf_init(&client->out, CONTROL_REPLY_MAX);
	c->open_handles++;
	conn_limiter_add(c->limiter, &client->slot, 0, (int64_t)uv_now(c->loop));
	if (uv_read_start((uv_stream_t *)&client->pipe, alloc_cb, read_cb) != 0)
		client_close(client);
	return ST_OK;
}

static void on_evict(void *arg, struct conn_slot *slot)
{
	(void)arg;
	client_close(CONTAINER_OF(slot, struct client, slot));
}

/* Return true if a process is listening on the Unix socket address. */
static bool socket_is_in_use(const struct sockaddr_un *sa)
{
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	bool in_use = fd >= 0 && (connect(fd, (const struct sockaddr *)sa, sizeof *sa) == 0 ||
	                          errno == EAGAIN);

	if (fd >= 0)
		close(fd);
	return in_use;
}

/* Create a listening socket at sa, setting mode 0600 before it is bound. Returns the descriptor, or
 * -1 with errno set. */
static int listen_socket(const struct sockaddr_un *sa)
{
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int saved;

	if (fd < 0)
		return -1;
	(void)unlink(sa->sun_path);
	if (fchmod(fd, S_IRUSR | S_IWUSR) == 0 &&
	    bind(fd, (const struct sockaddr *)sa, sizeof *sa) == 0 &&
	    listen(fd, LISTENER_BACKLOG) == 0)
		return fd;
	saved = errno;
	close(fd);
	errno = saved;
	return -1;
}

/* Start accepting connections on the listening socket fd. Takes ownership of fd on success. */
static enum status start_accepting(struct control_server *c, struct uv_loop_s *loop, int fd)
{
	const struct conn_limits limits = {CONTROL_CLIENTS_MAX, CONTROL_CLIENTS_MAX,
	                                   CONTROL_CLIENTS_MAX, 0};
	const struct listener_ops ops = {.arg = c,
	                                 .on_accept = on_accept,
	                                 .evict = on_evict,
	                                 .idle_timeout_ms = CONTROL_IDLE_TIMEOUT_MS};
	enum status st = conn_limiter_new(&limits, &c->limiter);

	if (st != ST_OK)
		return st;
	c->loop = loop;
	st = listener_open(loop, fd, c->limiter, &ops, &c->listener);
	if (st != ST_OK) {
		conn_limiter_free(c->limiter);
		return st;
	}
	(void)uv_idle_init(loop, &c->turn);
	c->turn.data = c;
	queue_init(&c->waiting);
	c->open_handles = 2;
	return ST_OK;
}

/* The file is overwritten in place, which also works on a full disk. Returns false with errno
 * set. */
static bool create_secret(struct control_server *c, const char *data_dir)
{
	uint8_t secret[CONTROL_SECRET_SIZE];
	char path[PATH_MAX];
	bool ok;
	int fd;

	if (getrandom(secret, sizeof secret, 0) != sizeof secret)
		return false;
	control_secret_encode(secret, c->secret_frame);
	(void)snprintf(path, sizeof path, "%s/" CONTROL_SECRET_FILE, data_dir);
	fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
	if (fd < 0)
		return false;
	(void)fchmod(fd, S_IRUSR | S_IWUSR);
	ok = write(fd, secret, sizeof secret) == sizeof secret;
	return close(fd) == 0 && ok;
}

static enum status listen_in_data_dir(struct control_server *c, const char *data_dir, int *ret,
                                      char *errmsg, size_t errmsg_size)
{
	int fd;

	if (control_socket_address(data_dir, &c->path, &c->dir_fd) != ST_OK) {
		(void)snprintf(errmsg, errmsg_size, "cannot open data directory %s: %s", data_dir,
		               strerror(errno));
		return ST_IO;
	}
	if (socket_is_in_use(&c->path)) {
		(void)snprintf(errmsg, errmsg_size,
		               "another node is running in the data directory %s: give each node "
		               "its own (ERLMCP_DATA_DIR)",
		               data_dir);
		return ST_EXISTS;
	}
	fd = create_secret(c, data_dir) ? listen_socket(&c->path) : -1;
	if (fd < 0) {
		(void)snprintf(errmsg, errmsg_size, "cannot create the control socket in %s: %s",
		               data_dir, strerror(errno));
		return ST_IO;
	}
	*ret = fd;
	return ST_OK;
}

enum status control_server_open(struct uv_loop_s *loop, const char *data_dir,
                                const struct control_server_ops *ops, struct control_server **ret,
                                char *errmsg, size_t errmsg_size)
{
	struct control_server *c = xcalloc(1, sizeof *c);
	enum status st;
	int fd;

	assert(ops->on_request != NULL);
	c->ops = *ops;
	c->dir_fd = -1;
	st = listen_in_data_dir(c, data_dir, &fd, errmsg, errmsg_size);
	if (st != ST_OK)
		goto err_control;
	st = start_accepting(c, loop, fd);
	if (st != ST_OK)
		goto err_socket;
	*ret = c;
	return ST_OK;
err_socket:
	(void)snprintf(errmsg, errmsg_size, "cannot listen on the control socket in %s: %s",
	               data_dir, status_text(st));
	(void)unlink(c->path.sun_path);
	close(fd);
err_control:
	if (c->dir_fd >= 0)
		close(c->dir_fd);
	free(c);
	return st;
}

enum status control_server_share(const struct control_server *primary, struct uv_loop_s *loop,
                                 const struct control_server_ops *ops, struct control_server **ret)
{
	struct control_server *c = xcalloc(1, sizeof *c);
	enum status st = ST_IO;
	int fd;

	assert(ops->on_request != NULL);
	c->ops = *ops;
	c->dir_fd = -1;
	memcpy(c->secret_frame, primary->secret_frame, sizeof c->secret_frame);
	fd = listener_dup_fd(primary->listener);
	if (fd >= 0)
		st = start_accepting(c, loop, fd);
	if (st == ST_OK) {
		*ret = c;
		return ST_OK;
	}
	if (fd >= 0)
		close(fd);
	free(c);
	return st;
}

static void on_handle_closed(void *arg)
{
	struct control_server *c = arg;

	c->open_handles--;
	maybe_finish_close(c);
}

static void on_turn_closed(uv_handle_t *turn)
{
	on_handle_closed(turn->data);
}

void control_server_stop_accepting(struct control_server *c)
{
	if (c->listener != NULL)
		listener_close(c->listener, on_handle_closed, c);
	c->listener = NULL;
}

size_t control_server_client_count(const struct control_server *c)
{
	return conn_limiter_count(c->limiter);
}

void control_server_close(struct control_server *c, void (*closed_cb)(void *arg), void *arg)
{
	struct conn_slot *slot;
	size_t pos = 0;

	assert(!c->closing);
	c->closing = true;
	c->closed_cb = closed_cb;
	c->closed_arg = arg;
	/* A server created by control_server_share() does not own the socket file. */
	if (c->path.sun_path[0] != '\0')
		(void)unlink(c->path.sun_path);
	while ((slot = conn_limiter_next(c->limiter, &pos)) != NULL)
		on_evict(c, slot);
	uv_close((uv_handle_t *)&c->turn, on_turn_closed);
	control_server_stop_accepting(c);
}

void control_server_free(struct control_server *c)
{
	if (c == NULL)
		return;
	assert(c->open_handles == 0);
	conn_limiter_free(c->limiter);
	free(c);
}

void control_reply(struct control_server *c, uint64_t id, int exit_code, const struct buf *out,
                   const struct buf *err)
{
	const struct control_reply_frame reply = {
	    exit_code, out == NULL ? NULL : out->base, out == NULL ? 0 : out->len,
	    err == NULL ? NULL : err->base, err == NULL ? 0 : err->len};
	struct conn_slot *slot;
	size_t pos = 0;

	assert(id != 0);
	while ((slot = conn_limiter_next(c->limiter, &pos)) != NULL) {
		struct client *client = CONTAINER_OF(slot, struct client, slot);

		if (client->request_id == id) {
			send_reply(client, &reply);
			return;
		}
	}
}

void control_reply_text(struct control_server *c, uint64_t id, int exit_code, const char *out,
                        const char *err)
{
	AUTO_BUF o = buf_with_limit(CONTROL_REPLY_MAX);
	AUTO_BUF e = buf_with_limit(CONTROL_REPLY_MAX);

	buf_printf(&o, "%s", out == NULL ? "" : out);
	buf_printf(&e, "%s", err == NULL ? "" : err);
	control_reply(c, id, exit_code, &o, &e);
}
