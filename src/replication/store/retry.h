/* Deduplication of commands that a client retries, possibly through another node. A retry is
 * identified by the sequence number or request ID in struct command_header.
 *
 * Rejections are recorded too, so that a delayed attempt cannot succeed after a reported failure.
 * The exceptions are those that a repeated attempt would get again: NOT_FOUND, WRONG_PRINCIPAL,
 * STALE_EPOCH, NO_UPLOAD and UPLOAD_INCOMPLETE.
 *
 * Identifiers are scoped to a session. A create has no session yet, so its request ID must be 128
 * random bits. The result of a delete is always kept in the request ID table, because the session's
 * own results are deleted with it.
 *
 * With global identifiers, clients could receive each other's results. Unlike in the Raft thesis,
 * 6.3, a client need not report its lowest unanswered number. Request IDs share one table of a
 * fixed size, because a table for each session would be too small for a busy one, or unbounded in
 * total. A retry executes again once its request ID has been evicted. */
#ifndef REPLICATION_STORE_RETRY_H
#define REPLICATION_STORE_RETRY_H

#include "replication/store/command.h"

struct store;

/* Check whether cmd is a client retry. Returns true if it must not be executed, with *reply set to
 * the original result or to an error (an invalid, reused or outdated identifier). Returns false if
 * it should be processed normally. */
bool retry_lookup(const struct store *s, const struct command *cmd, struct store_reply *reply);

/* Record the reply to a newly executed command so that retry_lookup() can return it for retries.
 * Does nothing if the command has no sequence number or request ID, or was permanently rejected.
 * Returns ST_OK or ST_NOMEM. */
CHECKED enum status retry_record(struct store *s, const struct command *cmd,
                                 const struct store_reply *reply);

#endif
