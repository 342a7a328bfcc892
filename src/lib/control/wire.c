#include "lib/control/wire.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/cursor.h"

enum status control_frame_length(const uint8_t *bytes, size_t len, size_t max, size_t *ret)
{
	struct cursor c = cursor_of(bytes, len);
	uint32_t rest;

	if (cursor_u32(&c, &rest) != ST_OK)
		return ST_AGAIN;
	if (rest > max - CONTROL_LENGTH_SIZE)
		return ST_LIMIT;
	if (c.left < rest)
		return ST_AGAIN;
	*ret = CONTROL_LENGTH_SIZE + (size_t)rest;
	return ST_OK;
}

/* Fill in the length prefix of the frame that begins at offset start in b. */
static void finish_frame(struct buf *b, size_t start)
{
	const size_t rest = b->len - start - CONTROL_LENGTH_SIZE;

	if (buf_status(b) != ST_OK)
		return;
	assert(rest <= UINT32_MAX);
	for (size_t i = 0; i < CONTROL_LENGTH_SIZE; i++)
		b->base[start + i] = (uint8_t)(rest >> (24 - 8 * i));
}

void control_request_encode(struct buf *b, const char *command, const char *const *args,
                            size_t n_args)
{
	const size_t start = b->len;

	assert(n_args <= CONTROL_ARGS_MAX);
	buf_u32(b, 0);
	buf_u8(b, CONTROL_VERSION);
	buf_u8(b, CONTROL_REQUEST);
	buf_text16(b, command);
	buf_u16(b, (uint16_t)n_args);
	for (size_t i = 0; i < n_args; i++)
		buf_bytes32(b, args[i], strlen(args[i]));
	finish_frame(b, start);
}

void control_reply_encode(struct buf *b, const struct control_reply_frame *reply)
{
	const size_t start = b->len;

	buf_u32(b, 0);
	buf_u8(b, CONTROL_VERSION);
	buf_u8(b, CONTROL_REPLY);
	buf_u8(b, (uint8_t)reply->exit_code);
	buf_bytes32(b, reply->out, reply->out_len);
	buf_bytes32(b, reply->err, reply->err_len);
	finish_frame(b, start);
}

static enum status decode_header(struct cursor *c, enum control_frame_type expected)
{
	uint32_t rest;
	uint8_t version;
	uint8_t type;

	if (cursor_u32(c, &rest) != ST_OK || rest != c->left || cursor_u8(c, &version) != ST_OK)
		return ST_MALFORMED;
	if (version != CONTROL_VERSION)
		return ST_UNSUPPORTED;
	if (cursor_u8(c, &type) != ST_OK || type != expected)
		return ST_MALFORMED;
	return ST_OK;
}

static enum status decode_bytes32(struct cursor *c, const uint8_t **ret, size_t *ret_len)
{
	const uint8_t *bytes;
	uint32_t len;

	if (cursor_u32(c, &len) != ST_OK || cursor_bytes(c, len, &bytes) != ST_OK)
		return ST_MALFORMED;
	*ret = bytes;
	*ret_len = len;
	return ST_OK;
}

static enum status decode_args(struct cursor *c, struct control_request_frame *request)
{
	char *to = request->arg_storage;

	for (size_t i = 0; i < request->n_args; i++) {
		const uint8_t *bytes;
		size_t len;

		if (decode_bytes32(c, &bytes, &len) != ST_OK || memchr(bytes, 0, len) != NULL)
			return ST_MALFORMED;
		memcpy(to, bytes, len);
		to[len] = '\0';
		request->args[i] = to;
		to += len + 1;
	}
	return c->left == 0 ? ST_OK : ST_MALFORMED;
}

enum status control_request_decode(const uint8_t *frame, size_t len,
                                   struct control_request_frame *ret)
{
	struct cursor c = cursor_of(frame, len);
	struct control_request_frame request;
	uint16_t count;
	enum status st;

	memset(&request, 0, sizeof request);
	st = decode_header(&c, CONTROL_REQUEST);
	if (st != ST_OK)
		return st;
	st = cursor_text16(&c, request.command, sizeof request.command);
	if (st != ST_OK)
		return st;
	if (cursor_u16(&c, &count) != ST_OK)
		return ST_MALFORMED;
	if (count > CONTROL_ARGS_MAX)
		return ST_LIMIT;
	request.n_args = count;
	/* Each argument drops a 4-byte length prefix, which leaves space for its NUL. */
	request.arg_storage = malloc(c.left + 1);
	if (request.arg_storage == NULL)
		return ST_NOMEM;
	st = decode_args(&c, &request);
	if (st != ST_OK) {
		free(request.arg_storage);
		return st;
	}
	*ret = request;
	return ST_OK;
}

void control_request_frame_close(struct control_request_frame *request)
{
	free(request->arg_storage);
	request->arg_storage = NULL;
}

enum status control_reply_decode(const uint8_t *frame, size_t len, struct control_reply_frame *ret)
{
	struct cursor c = cursor_of(frame, len);
	struct control_reply_frame reply;
	uint8_t code;
	enum status st = decode_header(&c, CONTROL_REPLY);

	if (st != ST_OK)
		return st;
	if (cursor_u8(&c, &code) != ST_OK ||
	    decode_bytes32(&c, &reply.out, &reply.out_len) != ST_OK ||
	    decode_bytes32(&c, &reply.err, &reply.err_len) != ST_OK || c.left != 0)
		return ST_MALFORMED;
	reply.exit_code = code;
	*ret = reply;
	return ST_OK;
}

void control_secret_encode(const uint8_t secret[CONTROL_SECRET_SIZE],
                           uint8_t ret[CONTROL_SECRET_FRAME_SIZE])
{
	static const uint8_t header[] = {0,
	                                 0,
	                                 0,
	                                 CONTROL_SECRET_FRAME_SIZE - CONTROL_LENGTH_SIZE,
	                                 CONTROL_VERSION,
	                                 CONTROL_SECRET};

	memcpy(ret, header, sizeof header);
	memcpy(ret + sizeof header, secret, CONTROL_SECRET_SIZE);
}

enum status control_socket_address(const char *data_dir, struct sockaddr_un *ret, int *ret_dir_fd)
{
	struct sockaddr_un sa = {.sun_family = AF_UNIX};
	int len = snprintf(sa.sun_path, sizeof sa.sun_path, "%s/" CONTROL_SOCKET, data_dir);
	int dir = -1;

	if (len < 0 || (size_t)len >= sizeof sa.sun_path) {
		dir = open(data_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
		if (dir < 0)
			return errno == ENOENT || errno == ENOTDIR ? ST_NOT_FOUND : ST_IO;
		(void)snprintf(sa.sun_path, sizeof sa.sun_path, "/proc/self/fd/%d/" CONTROL_SOCKET,
		               dir);
	}
	*ret = sa;
	*ret_dir_fd = dir;
	return ST_OK;
}
