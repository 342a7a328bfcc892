/* Keeps the newest flight recorder lines in memory, so that the dashboard can show them even if the
 * disk is slow or stalled. */
#ifndef NODE_RECORDER_RECENT_LINES_H
#define NODE_RECORDER_RECENT_LINES_H

#include <stdint.h>

#include "lib/base/buf.h"

enum { RECENT_LINES_BYTES = 128 << 10 }; /* about 500 events */

/* Bounded buffer of the most recent flight recorder lines, which are numbered from 1. */
struct recent_lines {
	struct buf text;
	uint64_t next_seq; /* sequence number of the next line */
};

/* Initialize an empty line buffer. Release it with recent_lines_close(). */
void recent_lines_init(struct recent_lines *r);

/* Free the buffered lines. Safe to call on a zeroed struct. */
void recent_lines_close(struct recent_lines *r);

/* Append a copy of len bytes of newline-terminated lines. The oldest lines are discarded when the
 * buffer exceeds RECENT_LINES_BYTES. */
void recent_lines_add(struct recent_lines *r, const void *lines, size_t len);
/* Append to ret the lines still in the buffer whose sequence number is at least from_seq. */
void recent_lines_read(const struct recent_lines *r, uint64_t from_seq, struct buf *ret);

#endif
