#include "gateway/call/journal_payload.h"

#include "gateway/core/sealing.h"

/* Only these events can have the text format. */
static unsigned flags_of(const struct journal_event *e)
{
	return e->type == JOURNAL_END || e->type == JOURNAL_INPUT_REQUEST ? SEAL_MAY_BE_TEXT : 0;
}

bool journal_event_store(const struct gateway *gw, const struct session_id *session,
                         const struct journal_event *e, bool seal, struct buf *out)
{
	struct journal_event header = *e;

	if (!seal || e->payload.len == 0) {
		journal_event_encode(out, e);
		return true;
	}
	header.payload.len = 0; /* the payload ends the event */
	journal_event_encode(out, &header);
	return message_seal(gw, session, NULL, e->payload, out);
}

bool journal_event_unseal(const struct gateway *gw, const struct session_id *session,
                          struct journal_event *e, struct buf *plain)
{
	bool unsealed;

	if (!message_is_sealed(e->payload, flags_of(e)))
		return true;
	unsealed = message_unseal(gw, session, e->payload, plain);
	e->payload = buf_view(plain);
	return unsealed;
}
