/* Blocking client for the control socket. Sends one request and reads its reply, under a single
 * deadline. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "lib/control/server.h"
#include "lib/control/wire.h"
#include "lib/os/clock.h"

/* Wait until fd is ready for the given poll events. Returns ST_TIMEOUT at the monotonic
 * deadline. */
static enum status poll_until(int fd, short events, int64_t deadline_ms)
{
	struct pollfd p = {.fd = fd, .events = events};
	int64_t left;
	int rc;

	do {
		left = deadline_ms - clock_ms(CLOCK_MONOTONIC);
		if (left <= 0)
			return ST_TIMEOUT;
		rc = poll(&p, 1, (int)left);
	} while (rc < 0 && errno == EINTR);
	if (rc < 0)
		return ST_IO;
	return rc == 0 ? ST_TIMEOUT : ST_OK;
}

static enum status status_from_connect_errno(int error)
{
	switch (error) {
	case ENOENT:
	case ENOTDIR:
		return ST_NOT_FOUND;
	case ECONNREFUSED:
	case EACCES:
	case EPERM:
		return ST_REFUSED;
	default:
		return ST_IO;
	}
}

/* Connect to the control socket and store the descriptor in *ret. EAGAIN means that the node is
 * busy and its backlog is full, so retry until the deadline. */
static enum status connect_with_retry(const struct sockaddr_un *sa, int64_t deadline_ms, int *ret)
{
	const struct timespec pause = {.tv_nsec = 10 * 1000000L};
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	if (fd < 0)
		return ST_IO;
	while (connect(fd, (const struct sockaddr *)sa, sizeof *sa) != 0) {
		const int error = errno;

		if (error != EAGAIN || clock_ms(CLOCK_MONOTONIC) >= deadline_ms) {
			close(fd);
			return error == EAGAIN ? ST_TIMEOUT : status_from_connect_errno(error);
		}
		(void)nanosleep(&pause, NULL);
	}
	*ret = fd;
	return ST_OK;
}

static enum status send_all(int fd, const struct buf *b, int64_t deadline_ms)
{
	size_t done = 0;

	while (done < b->len) {
		const ssize_t n = send(fd, b->base + done, b->len - done, MSG_NOSIGNAL);
		enum status st;

		if (n > 0) {
			done += (size_t)n;
			continue;
		}
		if (n < 0 && errno != EAGAIN && errno != EINTR)
			return errno == EPIPE || errno == ECONNRESET ? ST_CLOSED : ST_IO;
		st = poll_until(fd, POLLOUT, deadline_ms);
		if (st != ST_OK)
			return st;
	}
	return ST_OK;
}

/* The secret is read after connecting, so it is that of the running node. If it cannot be read, the
 * node's reply to the request says so. */
static enum status send_secret(int fd, const char *data_dir, int64_t deadline_ms)
{
	uint8_t frame[CONTROL_SECRET_FRAME_SIZE];
	uint8_t secret[CONTROL_SECRET_SIZE];
	char path[PATH_MAX];
	ssize_t n;
	int file;

	(void)snprintf(path, sizeof path, "%s/" CONTROL_SECRET_FILE, data_dir);
	file = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (file < 0)
		return ST_OK;
	n = read(file, secret, sizeof secret);
	close(file);
	if (n != sizeof secret)
		return ST_OK;
	control_secret_encode(secret, frame);
	return send_all(fd, &(struct buf){.base = frame, .len = sizeof frame}, deadline_ms);
}

static enum status receive_frame(int fd, struct buf *b, int64_t deadline_ms, size_t *ret_len)
{
	enum status st;
	char chunk[16384];
	ssize_t n;

	for (;;) {
		st = control_frame_length(b->base, b->len, b->max, ret_len);
		if (st != ST_AGAIN)
			return st == ST_LIMIT ? ST_MALFORMED : st;
		st = poll_until(fd, POLLIN, deadline_ms);
		if (st != ST_OK)
			return st;
		n = recv(fd, chunk, sizeof chunk, 0);
		if (n == 0 || (n < 0 && errno == ECONNRESET))
			return ST_CLOSED;
		if (n < 0 && errno != EAGAIN && errno != EINTR)
			return ST_IO;
		if (n > 0)
			buf_bytes(b, chunk, (size_t)n);
		st = buf_status(b);
		if (st != ST_OK)
			return st;
	}
}

static enum status copy_reply(const struct control_reply_frame *reply, struct control_result *ret)
{
	struct control_result result = {.exit_code = reply->exit_code};

	buf_init(&result.out, CONTROL_REPLY_MAX);
	buf_init(&result.err, CONTROL_REPLY_MAX);
	buf_bytes(&result.out, reply->out, reply->out_len);
	buf_bytes(&result.err, reply->err, reply->err_len);
	if (buf_text(&result.out) == NULL || buf_text(&result.err) == NULL) {
		control_result_close(&result);
		return ST_NOMEM;
	}
	*ret = result;
	return ST_OK;
}

static enum status round_trip(int fd, const struct buf *frame, int64_t deadline_ms,
                              struct control_result *ret)
{
	struct control_reply_frame reply;
	AUTO_BUF in = buf_with_limit(CONTROL_REPLY_MAX);
	size_t len;
	enum status st = send_all(fd, frame, deadline_ms);

	if (st == ST_OK)
		st = receive_frame(fd, &in, deadline_ms, &len);
	if (st == ST_OK)
		st = control_reply_decode(in.base, len, &reply);
	if (st == ST_OK)
		st = copy_reply(&reply, ret);
	return st;
}

enum status control_call(const struct control_request *request, struct control_result *ret)
{
	const int64_t deadline_ms = clock_ms(CLOCK_MONOTONIC) + request->timeout_ms;
	struct sockaddr_un sa;
	struct buf frame;
	enum status st;
	int dir;
	int fd;

	if (request->n_args > CONTROL_ARGS_MAX || strlen(request->command) >= CONTROL_COMMAND_MAX)
		return ST_INVALID;
	buf_init(&frame, CONTROL_REQUEST_MAX);
	control_request_encode(&frame, request->command, request->args, request->n_args);
	st = buf_status(&frame);
	if (st == ST_LIMIT)
		st = ST_INVALID;
	if (st != ST_OK)
		goto err_frame;
	st = control_socket_address(request->data_dir, &sa, &dir);
	if (st != ST_OK)
		goto err_frame;
	st = connect_with_retry(&sa, deadline_ms, &fd);
	if (st != ST_OK)
		goto err_dir;
	st = send_secret(fd, request->data_dir, deadline_ms);
	if (st == ST_OK)
		st = round_trip(fd, &frame, deadline_ms, ret);
	close(fd);
err_dir:
	if (dir >= 0)
		close(dir);
err_frame:
	buf_close(&frame);
	return st;
}

void control_result_close(struct control_result *result)
{
	buf_close(&result->out);
	buf_close(&result->err);
}
