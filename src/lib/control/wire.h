/* Frame format of the control socket, version 1. Integers are big-endian.
 *
 *   u32 length of the rest of the frame
 *   u8 version, u8 type
 *   SECRET:  the contents of the secret file; precedes the first request and has no reply
 *   REQUEST: u16 length and command, u16 count, then per argument: u32 length and text
 *   REPLY:   u8 exit code, u32 length and stdout text, u32 length and stderr text */
#ifndef LIB_CONTROL_WIRE_H
#define LIB_CONTROL_WIRE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/un.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"
#include "lib/control/server.h"

/* Protocol version of the control socket, and the size in bytes of a frame's length prefix. */
enum { CONTROL_VERSION = 1, CONTROL_LENGTH_SIZE = 4 };
/* Type byte of a control socket frame: a client's command or the node's reply. */
enum control_frame_type { CONTROL_REQUEST = 1, CONTROL_REPLY = 2, CONTROL_SECRET = 3 };
/* Sizes in bytes of the secret, and of the frame that carries it. */
enum {
	CONTROL_SECRET_SIZE = 32,
	CONTROL_SECRET_FRAME_SIZE = CONTROL_LENGTH_SIZE + 2 + CONTROL_SECRET_SIZE
};

/* A decoded control socket request: a command and its string arguments. */
struct control_request_frame {
	char command[CONTROL_COMMAND_MAX];
	size_t n_args;
	char *args[CONTROL_ARGS_MAX]; /* pointers into arg_storage */
	char *arg_storage;            /* owned; release with control_request_frame_close() */
};

/* A control socket reply: an exit code and borrowed stdout and stderr text. */
struct control_reply_frame {
	int exit_code;
	const uint8_t *out; /* points into the frame after decoding */
	size_t out_len;
	const uint8_t *err; /* points into the frame after decoding */
	size_t err_len;
};

/* Store in *ret the length of the control socket frame at the start of the input, including its
 * length prefix. Returns ST_AGAIN if the frame is incomplete, or ST_LIMIT if it is longer than
 * max. */
CHECKED enum status control_frame_length(const uint8_t *bytes, size_t len, size_t max, size_t *ret);

/* Append a control socket request frame with a command and its arguments to b. n_args must not
 * exceed CONTROL_ARGS_MAX. Errors are reported by buf_status(). */
void control_request_encode(struct buf *b, const char *command, const char *const *args,
                            size_t n_args);

/* Write the frame that authenticates a connection to ret. */
void control_secret_encode(const uint8_t secret[CONTROL_SECRET_SIZE],
                           uint8_t ret[CONTROL_SECRET_FRAME_SIZE]);

/* Append a control socket reply frame to b. Errors are reported by buf_status(). */
void control_reply_encode(struct buf *b, const struct control_reply_frame *reply);

/* Decode one complete control socket request frame. On success, release *ret with
 * control_request_frame_close(). Fails with ST_MALFORMED, ST_LIMIT, ST_NOMEM, or ST_UNSUPPORTED for
 * another protocol version. */
CHECKED enum status control_request_decode(const uint8_t *frame, size_t len,
                                           struct control_request_frame *ret);

/* Decode one complete control socket reply frame. *ret points into frame. Fails with ST_MALFORMED,
 * or ST_UNSUPPORTED for another protocol version. */
CHECKED enum status control_reply_decode(const uint8_t *frame, size_t len,
                                         struct control_reply_frame *ret);

/* Free the argument strings of a decoded request. */
void control_request_frame_close(struct control_request_frame *request);

/* Build the address of the control socket in data_dir. If the path is too long for sockaddr_un, the
 * address goes through /proc/self/fd, and *ret_dir_fd is a directory descriptor that the caller
 * must keep open while using the address; otherwise it is -1. Returns ST_NOT_FOUND or ST_IO if the
 * directory cannot be opened. */
CHECKED enum status control_socket_address(const char *data_dir, struct sockaddr_un *ret,
                                           int *ret_dir_fd);

#endif
