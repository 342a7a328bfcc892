/* Per-session deduplication window for clients that number their commands 1, 2, 3 and so on (Raft
 * thesis, 6.3).
 *
 * The window holds the results for the highest SEQUENCE_WINDOW sequence numbers. A command below
 * the window is rejected and never executed again. Memory use therefore grows with the number of
 * clients, not of writes, and entries need no TTL. Numbers may arrive out of order and may have
 * gaps.
 *
 * The window is a session part (see part.h). */
#ifndef REPLICATION_STORE_SEQUENCE_H
#define REPLICATION_STORE_SEQUENCE_H

#include <stdint.h>

#include "lib/base/status.h"
#include "replication/store/part.h"
#include "replication/store/store.h"

struct sequence_window;

/* Allocate an empty struct sequence_window, returned as void * like other session parts. Free it
 * with sequence_ops.free(). Returns ST_OK or ST_NOMEM. */
CHECKED enum status sequence_new(void **ret);

/* Look up a client's sequence number. fingerprint is a hash of the command's content.
 *
 * Returns ST_OK for a retry, with the original reply (except its id) in *ret; ST_NOT_FOUND if the
 * number is unused; ST_EXISTS if a different command used it; or ST_UNKNOWN if it is below the
 * window. */
CHECKED enum status sequence_find(const struct sequence_window *s, uint64_t number,
                                  uint64_t fingerprint, struct store_reply *ret);

/* Record the reply for an unused, nonzero sequence number, and evict entries that fall below the
 * window. Returns ST_OK or ST_NOMEM. */
CHECKED enum status sequence_add(struct sequence_window *s, uint64_t number, uint64_t fingerprint,
                                 const struct store_reply *reply);

#endif
