#include "replication/replica/changes.h"

#include <stdlib.h>
#include <string.h>

#include "replication/replica/state.h"

const struct session_id changes_session = {"erlmcp changes."};
static const char protocol[] = "changes"; /* distinct from every client's protocol version */

struct pending_change {
	struct state_write call;
	struct state *state;
	bool creating_session; /* the reserved session did not exist yet */
	struct buf text;
};

static void on_write_done(struct state_write *call, enum status st,
                          const struct store_reply *reply);

static void submit_change(struct pending_change *c)
{
	memset(&c->call, 0, sizeof c->call);
	c->call.id = changes_session;
	c->call.done = on_write_done;
	if (c->creating_session)
		state_create(c->state, &c->call,
		             &(struct session_attrs){.protocol = (const uint8_t *)protocol,
		                                     .protocol_len = sizeof protocol - 1});
	else
		state_append(c->state, &c->call, CHANGES_STREAM, CHANGES_RETAINED,
		             buf_view(&c->text));
}

static void on_write_done(struct state_write *call, enum status st, const struct store_reply *reply)
{
	struct pending_change *c = CONTAINER_OF(call, struct pending_change, call);

	if (st == ST_OK && c->creating_session != (reply->result == RESULT_NOT_FOUND) &&
	    (c->creating_session || reply->result == RESULT_NOT_FOUND)) {
		c->creating_session = !c->creating_session;
		submit_change(c);
		return;
	}
	buf_close(&c->text);
	free(c);
}

void changes_publish(struct state *s, struct bytes_view text)
{
	struct pending_change *c = calloc(1, sizeof *c);

	if (c == NULL)
		return;
	c->state = s;
	buf_init(&c->text, SIZE_MAX);
	buf_bytes(&c->text, text.at, text.len);
	if (buf_status(&c->text) == ST_OK) {
		submit_change(c);
		return;
	}
	buf_close(&c->text);
	free(c);
}
