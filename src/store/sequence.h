/* What a session or object remembers of a client that counts its commands there: 1, 2, 3, ...
 *
 * The newest SEQUENCE_WINDOW numbers are remembered with their results, and everything below them
 * is too old: refused, never carried out again (Raft thesis, section 6.3). So what is remembered
 * grows with clients, not with writes, and no time limits it. Numbers may come out of order, and
 * some may be left out.
 *
 * A part of a session: see part.h. */
#ifndef STORE_SEQUENCE_H
#define STORE_SEQUENCE_H

#include <stdint.h>

#include "base/status.h"
#include "store/part.h"
#include "store/store.h"

struct sequence;

/* *ret: a struct sequence, as a part is kept. ST_NOMEM. */
CHECKED enum status sequence_new(void **ret);

/* Whether this number was used. body: hash of what the command asks for. ST_NOT_FOUND: it is new.
 * ST_OK: *ret is what the first one was answered (without an id). ST_EXISTS: by another command.
 * ST_UNKNOWN: it is too old to tell. */
CHECKED enum status sequence_find(const struct sequence *s, uint64_t number, uint64_t body,
                                  struct store_answer *ret);

/* Remember what a new one was answered; forgets what is out of the window. ST_NOMEM. */
CHECKED enum status sequence_add(struct sequence *s, uint64_t number, uint64_t body,
                                 const struct store_answer *answer);

/* u64 highest number, u8 n, n times six u64. */
void sequence_encode(const struct sequence *s, struct buf *b);

#endif
