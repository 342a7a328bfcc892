/* One connection to a server: some bytes go there, and what comes back is told until it ends. */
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

enum { ERRAND_READ_MAX = 64 * 1024 }; /* told at once */

struct errand_ops {
	void *arg;
	void (*came)(void *arg, const uint8_t *bytes, size_t len);
	/* Nothing more comes: the server ended it, or is not there. */
	void (*over)(void *arg);
	uint8_t *chunk; /* of ERRAND_READ_MAX bytes, which many may share */
};

/* Copies ops; borrows the bytes until it is dropped. Nothing is told from within this call.
 * ST_NOMEM; ST_IO: there are no descriptors or ports. */
CHECKED enum status errand_begin(struct uv_loop_s *loop, const union address *to,
                                 const struct buf *bytes, const struct errand_ops *ops,
                                 struct errand **ret);
/* true: read nothing until it is false. */
void errand_pause(struct errand *e, bool pause);
/* Once, also when it is over. It is not heard of any more. NULL: none. */
void errand_drop(struct errand *e);

#endif
