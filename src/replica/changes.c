#include "replica/changes.h"

#include <stdlib.h>
#include <string.h>

#include "replica/state.h"

enum { CHANGES_KEPT = 64 }; /* events retained; subscribers never lag further */

const struct session_id changes_session = {"erlmcp changes."};
static const char protocol[] = "changes"; /* distinct from every client's protocol version */

struct change {
	struct state_call call;
	struct state *state;
	bool making; /* the reserved session did not exist yet */
	struct buf text;
};

static void on_told(struct state_call *call, enum status st, const struct store_answer *answer);

static void send(struct change *c)
{
	memset(&c->call, 0, sizeof c->call);
	c->call.id = changes_session;
	c->call.done = on_told;
	if (c->making)
		state_create(c->state, &c->call,
		             &(struct session_attrs){.protocol = (const uint8_t *)protocol,
		                                     .protocol_len = sizeof protocol - 1});
	else
		state_append(c->state, &c->call, CHANGES_STREAM, CHANGES_KEPT, buf_view(&c->text));
}

static void on_told(struct state_call *call, enum status st, const struct store_answer *answer)
{
	struct change *c = CONTAINER_OF(call, struct change, call);

	if (st == ST_OK && c->making != (answer->result == RESULT_NOT_FOUND) &&
	    (c->making || answer->result == RESULT_NOT_FOUND)) {
		c->making = !c->making;
		send(c);
		return;
	}
	buf_close(&c->text);
	free(c);
}

void changes_tell(struct state *s, struct bytes_view text)
{
	struct change *c = calloc(1, sizeof *c);

	if (c == NULL)
		return;
	c->state = s;
	buf_init(&c->text, SIZE_MAX);
	buf_bytes(&c->text, text.at, text.len);
	if (buf_status(&c->text) == ST_OK) {
		send(c);
		return;
	}
	buf_close(&c->text);
	free(c);
}
