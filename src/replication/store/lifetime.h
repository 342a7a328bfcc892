/* Applies the lifetimes (struct lifetime) of keys and streams, and deletes those that are over.
 * Private to the store.
 *
 * Lifetimes are in the store because a timer in a node's memory is lost with that node. They run on
 * the log clock, which stops during an outage, so they govern only deletion: credentials are
 * refused by their wall-clock expiry. A log that began at state version 1 has records without a
 * lifetime, whose retention starts with its upgrade entry. */
#ifndef REPLICATION_STORE_LIFETIME_H
#define REPLICATION_STORE_LIFETIME_H

#include "replication/store/command.h"
#include "replication/store/session.h"

/* Return the time on the log clock at which the key that a put command writes is deleted, or 0 for
 * never. old_ms is that time for the key that it replaces, or 0. */
int64_t lifetime_of_put(const struct store *s, const struct command *cmd, int64_t old_ms);

/* Apply the lifetime of an append command that has just added the event with this number to the
 * session. Call it before store_end_change(). Returns ST_OK or ST_NOMEM. */
CHECKED enum status lifetime_after_append(struct store *s, struct session *session,
                                          const struct command *cmd, uint64_t event);

/* Delete the keys, streams and events of a session that are due at now_ms on the log clock. */
void lifetime_expire(struct store *s, struct session *session, int64_t now_ms);

/* Give a lifetime to the call journals, messages and table rows of state version 1, which had none.
 * head is that of the upgrade command. Returns ST_OK or ST_NOMEM. */
CHECKED enum status lifetime_adopt_all(struct store *s, const struct command_header *head);

#endif
