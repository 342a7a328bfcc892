/* Making room for call journals by deleting others before they expire. All functions are
 * asynchronous, run on the HTTP thread and report no errors: a journal that remains is evicted
 * later, or expires. */
#ifndef GATEWAY_CALL_EVICTION_H
#define GATEWAY_CALL_EVICTION_H

#include <stdint.h>

#include "replication/store/store.h"

struct gateway;
struct ipc_session;
struct mcp_session;

/* Delete the journal in a stream of a session. */
void journal_delete(struct gateway *gw, const struct session_id *session, uint32_t stream);

/* Raise ALARM_STATE_FULL, because the store has rejected a call or its result with this result. */
void journal_report_no_room(struct gateway *gw, enum store_result result);

/* Clear that alarm if nothing has been rejected for a while. now_us is monotonic time. */
void journal_check_room(struct gateway *gw, int64_t now_us);

/* Evict finished journals if the session uses 3/4 of its streams or half of its bytes. stored is
 * the session as read with JOURNAL_HEADER_BYTES, and principal its gateway_principal_digest().
 *
 * Journals that no client waits for go first, then those of read-only calls. The undelivered
 * result of a mutating call is kept for JOURNAL_RETENTION_MS, because a resend must find it. */
void journal_evict(struct gateway *gw, const struct mcp_session *session, uint64_t principal,
                   const struct ipc_session *stored);

/* Like journal_evict(), for a session that has rejected a write. Reads the session first. */
void journal_make_room(struct gateway *gw, const struct mcp_session *session, uint64_t principal);

#endif
