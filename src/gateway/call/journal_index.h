/* Lookup of the call journals in a session. See gateway/call/journal.h for their format. */
#ifndef GATEWAY_CALL_JOURNAL_INDEX_H
#define GATEWAY_CALL_JOURNAL_INDEX_H

#include <stdint.h>

#include "replication/replica/ipc.h"

struct journal_event;

/* Advance to the next journal of an unfinished call whose serialized JSON-RPC ID is id, and store
 * its stream ID in *ret and whether it is a task in *ret_is_task. Returns false if there are no
 * more. */
bool journal_next_by_request_id(struct ipc_session *session, struct bytes_view id, uint32_t *ret,
                                bool *ret_is_task);

/* Return whether the session's stored event stream with this ID is the journal (replicated event
 * log) of a call that has not finished. If so, *ret_begin is its BEGIN event, as far as it was
 * read.
 */
bool journal_stream_is_active(struct ipc_session session, uint32_t stream,
                              struct journal_event *ret_begin);

/* Return whether a call whose serialized JSON-RPC ID is id has no record of its delivery. It must
 * have an outcome unless may_be_brief, because a brief call's is recorded with its delivery. */
bool journal_awaits_delivery(struct ipc_session session, struct bytes_view id, bool may_be_brief);

/* Select the journal stream for a mutating call from its request digest, and store its ID in *ret.
 * Returns true if the stream already holds this call's journal, meaning that the request is a
 * retry. Delivered and canceled calls match only if the client sent an idempotency key
 * (has_key). */
bool journal_select_stream(struct ipc_session session, uint64_t digest, bool has_key,
                           uint32_t *ret);

/* Return whether the session has a mutating call that was neither delivered nor canceled. */
bool journal_has_unsettled_mutation(struct ipc_session session);

#endif
