/* Fuzz the distribution services through the frames of an authenticated peer: pings, monitors,
 * links and overlapping calls. The first byte selects the protocol options and the read size. */
#include <stdlib.h>

#include "erlang/dist/control.h"
#include "erlang/dist/link_in.h"
#include "erlang/dist/services.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void finish_call(struct services *s, struct arena *a, uint64_t id)
{
	static const char *const classes[] = {NULL, "error", "exit", "throw"};
	struct service_outcome outcome = {classes[id % 4], term_atom(a, "value")};
	struct service_result result;

	if (services_complete_call(s, a, id, &outcome, &result) == ST_OK &&
	    s->n_calls > SERVICE_CALLS_MAX)
		abort();
}

static void dispatch_message(struct services *s, const struct link_body *body, uint64_t id)
{
	struct service_result result;
	struct dist_message message;
	struct arena a;
	const uint8_t *bytes;
	size_t len;

	if (dist_decode_member_payload(body, &bytes, &len) && len > body->len)
		abort();
	arena_init(&a, 1 << 22);
	if (link_decode(body, &a, &message) == ST_OK &&
	    services_receive(s, &a, &message, id, &result) == ST_OK &&
	    result.event == SERVICE_CALL && id % 2 == 0)
		finish_call(s, &a, id);
	arena_close(&a);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct dist_identity self = {"self@host", 7};
	const struct link_body *body = NULL;
	enum link_item item;
	struct services s;
	struct link_in in;
	uint64_t id = 0;
	size_t step;
	enum status st = ST_AGAIN;

	if (size == 0)
		return 0;
	link_in_init(&in, (data[0] & 1) == 0);
	services_init(&s, &self, (data[0] & 2) == 0);
	step = 1 + data[0] / 4U;
	for (size_t at = 1; at < size && st == ST_AGAIN; at += step) {
		st = link_in_feed(&in, data + at, size - at < step ? size - at : step);
		while (st == ST_OK) {
			st = link_in_next(&in, &item, &body);
			if (st == ST_OK && item == LINK_MESSAGE)
				dispatch_message(&s, body, ++id);
		}
		if (st == ST_AGAIN && link_in_feed_end(&in) != ST_OK)
			st = ST_LIMIT;
	}
	services_close(&s);
	link_in_close(&in);
	return 0;
}
