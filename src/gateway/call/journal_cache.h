/* A call's copies of the journal events that it has read. */
#ifndef GATEWAY_CALL_JOURNAL_CACHE_H
#define GATEWAY_CALL_JOURNAL_CACHE_H

#include "gateway/call/call.h"

/* An event of a call's journal, cached for replay to clients that attach later. */
struct journal_entry {
	struct queue link;
	enum journal_event_type type;
	uint64_t event;        /* event number in the journal stream */
	uint32_t input_number; /* for input requests and responses: request number, from 1 */
	size_t len;
	uint8_t text[] __attribute__((counted_by(len)));
};

/* Free this node's in-memory copies of the call's journal events. The replicated journal is not
 * affected. */
void gateway_call_clear_cache(struct gateway_call *call);

/* Return the first cached journal entry with the given type and input request number, or NULL if
 * there is none. The call owns the entry. */
const struct journal_entry *gateway_call_find_event(const struct gateway_call *call,
                                                    enum journal_event_type type,
                                                    uint32_t input_number);

/* Keep a copy of the journal event with this number, which has just been applied. */
void gateway_call_cache_event(struct gateway_call *call, const struct journal_event *e,
                              uint64_t event);

#endif
