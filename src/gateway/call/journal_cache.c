#include "gateway/call/journal_cache.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/call/journal.h"
#include "lib/base/alloc.h"

void gateway_call_cache_event(struct gateway_call *call, const struct journal_event *e,
                              uint64_t event)
{
	struct journal_entry *t = xmalloc(sizeof *t + e->payload.len);

	t->type = e->type;
	t->event = event;
	t->input_number =
	    e->type == JOURNAL_INPUT_RESPONSE ? e->number : call->journal.input_requests;
	t->len = e->payload.len;
	if (t->len > 0)
		memcpy(t->text, e->payload.at, t->len);
	queue_push(&call->entries, &t->link);
}

void gateway_call_clear_cache(struct gateway_call *call)
{
	struct queue *front;

	while ((front = queue_front(&call->entries)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct journal_entry, link));
	}
}

const struct journal_entry *gateway_call_find_event(const struct gateway_call *call,
                                                    enum journal_event_type type,
                                                    uint32_t input_number)
{
	QUEUE_EACH (const struct journal_entry, entry, &call->entries, link) {
		if (entry->type == type && entry->input_number == input_number)
			return entry;
	}
	return NULL;
}
