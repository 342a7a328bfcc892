/* One-shot TCP client: connects, sends a request, and streams the response to a callback until the
 * connection closes. */
#ifndef LIB_NET_TCP_REQUEST_H
#define LIB_NET_TCP_REQUEST_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/address.h"
#include "lib/base/buf.h"
#include "lib/base/status.h"

struct tcp_request;
struct uv_loop_s;

enum { TCP_REQUEST_READ_MAX = 64 * 1024 }; /* maximum bytes per on_data call */

/* Callbacks and read buffer for the response to a one-shot TCP request. */
struct tcp_request_ops {
	void *arg;
	void (*on_data)(void *arg, const uint8_t *bytes, size_t len);
	/* Called when the server closes the connection or the connection fails. No more data
	 * follows. */
	void (*on_close)(void *arg);
	uint8_t *read_buf; /* TCP_REQUEST_READ_MAX bytes; requests may share it */
};

/* Connect to `to`, send bytes and deliver the response through ops. Copies ops and borrows bytes
 * until tcp_request_close(). No callback runs before this function returns. Returns ST_OK, or ST_IO
 * if no file descriptor or local port is available. */
CHECKED enum status tcp_request_start(struct uv_loop_s *loop, const union address *to,
                                      const struct buf *bytes, const struct tcp_request_ops *ops,
                                      struct tcp_request **ret);
/* Return true if the connection was ever established. If not, the server has received nothing. */
bool tcp_request_has_connected(const struct tcp_request *req);
/* Pause or resume reading the response to a TCP request, to apply backpressure to the server. */
void tcp_request_set_paused(struct tcp_request *req, bool pause);
/* Close the connection and free the request. Must be called exactly once, even after on_close. No
 * callbacks run afterward. req may be NULL. */
void tcp_request_close(struct tcp_request *req);

#endif
