/* Deletion of call journals. All functions are asynchronous, run on the HTTP thread and report no
 * errors: a journal that remains is evicted later, or deleted with its session. */
#ifndef GATEWAY_CALL_EVICTION_H
#define GATEWAY_CALL_EVICTION_H

#include <stdint.h>

struct gateway;
struct gateway_call;
struct ipc_session;
struct mcp_session;
struct session_id;

/* Delete the journal in a stream of a session, or the whole session if stream is 0. */
void journal_delete(struct gateway *gw, const struct session_id *session, uint32_t stream);

/* Delete a finished call's journal after JOURNAL_RETENTION_US. */
void journal_schedule_deletion(struct gateway_call *call);

/* Start the scheduled deletions that are due at the monotonic time now_us. */
void journal_delete_expired(struct gateway *gw, int64_t now_us);

/* Forget all scheduled deletions, at shutdown. */
void journal_cancel_deletions(struct gateway *gw);

/* Evict finished journals if the session uses 3/4 of its streams or half of its bytes. stored is
 * the session as read with JOURNAL_HEADER_BYTES, and principal its gateway_principal_digest().
 *
 * Journals that no client waits for go first, then those of read-only calls. The undelivered
 * result of a mutating call is kept for JOURNAL_RETENTION_US, because a resend must find it. */
void journal_evict(struct gateway *gw, const struct mcp_session *session, uint64_t principal,
                   const struct ipc_session *stored);

/* Like journal_evict(), for a session that has rejected a write. Reads the session first. */
void journal_make_room(struct gateway *gw, const struct mcp_session *session, uint64_t principal);

#endif
