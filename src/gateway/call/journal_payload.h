/* Sealing of the payloads of journal events (gateway/core/sealing.h). The rest of an event stays
 * readable. HTTP thread only. */
#ifndef GATEWAY_CALL_JOURNAL_PAYLOAD_H
#define GATEWAY_CALL_JOURNAL_PAYLOAD_H

#include "gateway/call/journal.h"

struct gateway;

/* Append the encoding of an event of a journal in session to out, with its payload sealed if `seal`
 * is set. Returns false if that is impossible; the event then has no payload. */
bool journal_event_store(const struct gateway *gw, const struct session_id *session,
                         const struct journal_event *e, bool seal, struct buf *out);

/* If the payload of a decoded event is sealed, append the original to plain, which must be empty,
 * and make it the payload. Returns false, leaving the payload empty, if that is impossible. */
CHECKED bool journal_event_unseal(const struct gateway *gw, const struct session_id *session,
                                  struct journal_event *e, struct buf *plain);

#endif
