/* Makes room in a full store by cutting the events that are marked LIFETIME_EXPENDABLE to a stub,
 * in the order in which they were marked. This is part of applying a command, so all replicas cut
 * the same events. Private to the store.
 *
 * The marks are in the streams (struct expendable). The queues that order them, one for the store
 * and one per principal, are derived and not part of a snapshot.
 *
 * A sweep by the leader would need headroom, and would still reject results in a burst. */
#ifndef REPLICATION_STORE_EXPENDABLE_H
#define REPLICATION_STORE_EXPENDABLE_H

#include "replication/store/command.h"
#include "replication/store/session.h"

/* Apply LIFETIME_EXPENDABLE or LIFETIME_DISPOSABLE to a session's stream. Does nothing if the event
 * does not exist or is too small, or if the stream has a mark. One command must mark streams in the
 * order of their session's and their own IDs. Call it between store_begin_change() and
 * store_end_change(). Returns ST_OK or ST_NOMEM. */
CHECKED enum status expendable_add(struct store *s, struct session *session, uint32_t stream,
                                   struct lifetime lifetime);

/* Cut the oldest expendable event that counts toward the limit for which cmd was rejected with
 * result. Returns ST_OK, ST_NOT_FOUND if there is none or the result is not about a limit on bytes,
 * or ST_NOMEM. */
CHECKED enum status expendable_cut_one(struct store *s, const struct command *cmd,
                                       enum store_result result);

/* Build the queues of a store that has been loaded from a snapshot. Returns ST_OK or ST_NOMEM. */
CHECKED enum status expendable_rebuild(struct store *s);

#endif
