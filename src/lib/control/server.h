/* Control socket: the administrative endpoint of a node, a Unix domain stream socket in its data
 * directory.
 *
 * `erlmcp eval`, `status`, `stop` and erlmcp-admin use it to reach the running node. A request is a
 * command with string arguments; the reply is an exit code and the text for stdout and stderr. A
 * client has full access once it has presented the secret in the data directory, which sandboxed
 * upstreams cannot read. Both files have mode 0600. See wire.h for the frame format.
 *
 * The server runs on the node's event loop and never blocks it. The client is a blocking call with
 * a deadline, for command-line tools. A data directory whose path is too long for a socket address
 * is accessed through /proc/self/fd. */
#ifndef LIB_CONTROL_SERVER_H
#define LIB_CONTROL_SERVER_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"

struct uv_loop_s;
struct control_server;

enum {
	CONTROL_CLIENTS_MAX = 32,        /* concurrent client connections per node */
	CONTROL_IDLE_TIMEOUT_MS = 10000, /* idle timeout for clients with no pending request */
	CONTROL_REQUEST_MAX = 4 * 1024 * 1024, /* bytes; fits the largest files of an `apply` */
	/* bytes; a larger reply is replaced by an error */
	CONTROL_REPLY_MAX = 64 * 1024 * 1024,
	CONTROL_ARGS_MAX = 64,
	CONTROL_COMMAND_MAX = 64,
};

/* File name of the control socket in the data directory. */
#define CONTROL_SOCKET "control.sock"
/* File name of the secret that clients must present. It changes each time the server opens. */
#define CONTROL_SECRET_FILE "control.secret"

/* Callbacks of a control socket server, invoked on its event loop. */
struct control_server_ops {
	void *arg;
	/* Called for each request. Reply exactly once with control_reply(), immediately or later.
	 * The strings are valid only during the callback. */
	void (*on_request)(void *arg, uint64_t id, const char *command, const char *const *args,
	                   size_t n_args);
	/* Called if the client disconnects while request id is pending. The reply will be
	 * discarded. May be NULL. */
	void (*on_disconnect)(void *arg, uint64_t id);
};

/* Start the node's administrative server on the Unix socket data_dir/control.sock, replacing any
 * stale socket file. Copies ops. On failure, writes a message to errmsg and returns ST_EXISTS
 * (another node is listening on the socket), ST_IO or ST_NOMEM. */
CHECKED enum status control_server_open(struct uv_loop_s *loop, const char *data_dir,
                                        const struct control_server_ops *ops,
                                        struct control_server **ret, char *errmsg,
                                        size_t errmsg_size);

/* Create a second server that accepts connections from primary's socket on another event loop, for
 * use while primary's loop is not running. Call on the thread of loop; primary must not be used
 * concurrently. Copies ops. Returns ST_OK or ST_IO. */
CHECKED enum status control_server_share(const struct control_server *primary,
                                         struct uv_loop_s *loop,
                                         const struct control_server_ops *ops,
                                         struct control_server **ret);

/* Stop accepting connections but keep existing ones. New clients wait for another server that
 * shares the socket. */
void control_server_stop_accepting(struct control_server *c);
/* Return the number of clients connected to the control server. */
size_t control_server_client_count(const struct control_server *c);

/* During on_request, store the name of the account that the client's process logged in with, which
 * sudo does not change, or else runs as. It is "uid N" unless /etc/passwd has it. At other times,
 * or if c is NULL, store "". */
void control_get_operator(const struct control_server *c, char *ret, size_t size);

/* Stop listening, disconnect all clients without sending pending replies, and remove the socket
 * file if this server created it. Calls closed_cb once all handles are closed; then call
 * control_server_free(). */
void control_server_close(struct control_server *c, void (*closed_cb)(void *arg), void *arg);

/* Free a server after control_server_close() has completed. Accepts NULL. */
void control_server_free(struct control_server *c);

/* Reply to the control socket request id with an exit code and text for the client's stdout and
 * stderr. The buffers are copied and may be NULL. Does nothing if the client has disconnected. */
void control_reply(struct control_server *c, uint64_t id, int exit_code, const struct buf *out,
                   const struct buf *err);

/* Reply to the control socket request id with an exit code and NUL-terminated text for the client's
 * stdout and stderr. The strings are copied; NULL is treated as empty. Does nothing if the client
 * has disconnected. */
void control_reply_text(struct control_server *c, uint64_t id, int exit_code, const char *out,
                        const char *err);

/* --- Client ---------------------------------------------------------------------------------- */

/* A command for control_call() to send to the node that runs in data_dir. */
struct control_request {
	const char *data_dir;
	const char *command;
	const char *const *args;
	size_t n_args;
	int timeout_ms; /* total time to connect, send and receive */
};

/* Result of control_call(): the command's exit code and its stdout and stderr text. */
struct control_result {
	int exit_code;
	struct buf out;
	struct buf err;
};

/* Free the buffers of a result, which may be zeroed. */
void control_result_close(struct control_result *result);

/* The type of a local result that is closed when it goes out of scope. Initialize it with {0}. */
#define AUTO_CONTROL_RESULT __attribute__((cleanup(control_result_close))) struct control_result

/* Send a request to a node's control socket and block until it replies. On success, the caller must
 * release *ret with control_result_close(). Errors:
 *
 *   ST_NOT_FOUND    the socket does not exist
 *   ST_REFUSED      no process is listening, or permission was denied
 *   ST_TIMEOUT      the node did not reply in time
 *   ST_CLOSED       the node closed the connection
 *   ST_MALFORMED    the reply is invalid
 *   ST_UNSUPPORTED  the reply uses another protocol version
 *   ST_INVALID      the request exceeds a size limit
 *   ST_IO           a system call failed */
CHECKED enum status control_call(const struct control_request *request, struct control_result *ret);

#endif
