/* One-shot TCP client: connects, sends a request, and streams the response to a callback until the
 * connection closes. */
#ifndef NET_TCP_REQUEST_H
#define NET_TCP_REQUEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/address.h"
#include "base/buf.h"
#include "base/status.h"

struct errand;
struct uv_loop_s;

enum { ERRAND_READ_MAX = 64 * 1024 }; /* maximum bytes per on_data call */

/* Callbacks and read buffer for the response to a one-shot TCP request. */
struct errand_ops {
	void *arg;
	void (*came)(void *arg, const uint8_t *bytes, size_t len);
	/* Called when the server closes the connection or the connection fails. No more data
	 * follows. */
	void (*over)(void *arg);
	uint8_t *chunk; /* TCP_REQUEST_READ_MAX bytes; requests may share it */
};

/* Connect to `to`, send bytes and deliver the response through ops. Copies ops and borrows bytes
 * until tcp_request_close(). No callback runs before this function returns. Returns ST_OK,
 * ST_NOMEM, or ST_IO if no file descriptor or local port is available. */
CHECKED enum status errand_begin(struct uv_loop_s *loop, const union address *to,
                                 const struct buf *bytes, const struct errand_ops *ops,
                                 struct errand **ret);
/* Pause or resume reading the response. */
void errand_pause(struct errand *e, bool pause);
/* Close the connection and free the request. Must be called exactly once, even after on_close. No
 * callbacks run afterward. req may be NULL. */
void errand_drop(struct errand *e);

#endif
