/* IPC_SESSION requests: reads a session with one linearizable read and serializes it into a single
 * reply for another thread. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "replica/ipc_internal.h"
#include "store/objects.h"
#include "store/stream.h"

enum { SESSION_TEXT_MAX = 16 << 20 }; /* reply size limit, including the requested keys */

struct session_read {
	struct state_look read;
	struct port *port;
	struct port_request *request; /* owned */
	enum port_outcome found;
	struct buf text;
};

static void put_text(struct buf *b, const uint8_t *at, size_t len)
{
	buf_u32(b, (uint32_t)len);
	buf_bytes(b, at, len);
}

static void put_key(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                    size_t value_len)
{
	struct session_read *r = arg;
	const struct port_request *q = r->request;
	struct value_view v = {.revision = 0};

	if (key_len < q->len || memcmp(key, q->bytes, q->len) != 0)
		return;
	if (store_value_view(state_store(r->port->state), &q->id, key, key_len, &v) != ST_OK)
		r->text.st = ST_CORRUPT;
	buf_u8(&r->text, 1);
	put_text(&r->text, key, key_len);
	put_text(&r->text, value, value_len);
	buf_u64(&r->text, v.revision);
}

static bool put_first(void *arg, const struct event_view *event)
{
	struct session_read *r = arg;

	put_text(&r->text, event->bytes,
	         event->len < r->request->max ? event->len : r->request->max);
	return false;
}

static bool put_last(void *arg, const struct event_view *event)
{
	struct session_read *r = arg;

	buf_u8(&r->text, event->len == 0 ? 0 : event->bytes[0]);
	return false;
}

static void put_stream(struct session_read *r, const struct streams *streams, size_t i)
{
	struct stream_view s;
	uint64_t none;

	streams_at(streams, i, &s);
	if (s.first == s.next)
		return; /* omit streams whose events have all been trimmed */
	buf_u32(&r->text, s.id);
	buf_u64(&r->text, s.next);
	buf_u64(&r->text, s.bytes);
	if (streams_replay(streams, s.id, s.first - 1, put_first, r, &none) != ST_OK ||
	    streams_replay(streams, s.id, s.next - 2, put_last, r, &none) != ST_OK)
		r->text.st = ST_CORRUPT;
}

static void look(struct state_look *l, const struct store *store)
{
	struct session_read *r = CONTAINER_OF(l, struct session_read, read);
	const struct session_id *id = &r->request->id;
	const struct streams *streams;
	struct store_usage usage;
	struct session_view v;

	buf_reset(&r->text);
	r->found = PORT_NO_SESSION;
	if (store_get(store, id, &v) != ST_OK)
		return;
	r->found = PORT_DONE;
	put_text(&r->text, v.protocol, v.protocol_len);
	put_text(&r->text, v.capabilities, v.capabilities_len);
	put_text(&r->text, v.principal, v.principal_len);
	store_usage(store, &usage);
	buf_u64(&r->text, v.bytes);
	buf_u64(&r->text, usage.limits.session_bytes);
	if (store_keys(store, id, put_key, r) != ST_OK)
		r->text.st = ST_CORRUPT;
	buf_u8(&r->text, 0);
	streams = r->request->max == 0 ? NULL : store_streams(store, id);
	for (size_t i = 0; streams != NULL && i < streams_count(streams); i++)
		put_stream(r, streams, i);
}

static void done(struct state_look *l, enum status st)
{
	struct session_read *r = CONTAINER_OF(l, struct session_read, read);
	struct port_reply *reply = NULL;
	const bool there = st == ST_OK && r->found == PORT_DONE;

	if (buf_status(&r->text) == ST_OK)
		reply = port_reply_new(r->request->ticket, st == ST_OK ? r->found : PORT_REFUSED,
		                       r->text.base, there ? r->text.len : 0);
	if (reply != NULL) {
		reply->st = st;
		reply->first = state_process(r->port->state);
	}
	if (there)
		state_used(r->port->state, &r->request->id);
	port_reply(r->port, r->request->ticket, reply);
	buf_close(&r->text);
	free(r->request);
	free(r);
}

void port_take_session(struct port *p, struct port_request *q)
{
	struct session_read *r = calloc(1, sizeof *r);

	if (r == NULL) {
		port_reply(p, q->ticket, NULL);
		free(q);
		return;
	}
	r->port = p;
	r->request = q;
	r->read.look = look;
	r->read.done = done;
	buf_init(&r->text, SESSION_TEXT_MAX);
	state_read(p->state, &r->read);
}

/* --- Decoding -------------------------------------------------------------------------------- */

static enum status take_text(struct cursor *c, struct bytes_view *ret)
{
	uint32_t len;

	if (cursor_u32(c, &len) != ST_OK)
		return ST_MALFORMED;
	ret->len = len;
	return cursor_bytes(c, len, &ret->at);
}

/* Decode one key-value pair. Returns false at the end of the list. */
static bool take_key(struct cursor *c, struct port_key *ret)
{
	uint8_t more;

	return cursor_u8(c, &more) == ST_OK && more == 1 && take_text(c, &ret->name) == ST_OK &&
	       take_text(c, &ret->value) == ST_OK && cursor_u64(c, &ret->revision) == ST_OK;
}

enum status port_session(const struct port_reply *r, struct port_session *ret)
{
	struct cursor c = cursor_of(r->bytes, r->len);
	struct port_key key;

	if (take_text(&c, &ret->protocol) != ST_OK || take_text(&c, &ret->capabilities) != ST_OK ||
	    take_text(&c, &ret->principal) != ST_OK || cursor_u64(&c, &ret->bytes) != ST_OK ||
	    cursor_u64(&c, &ret->bytes_max) != ST_OK)
		return ST_MALFORMED;
	ret->keys = c;
	while (take_key(&c, &key))
		;
	ret->streams = c;
	return ST_OK;
}

bool port_next_key(struct port_session *s, struct port_key *ret)
{
	return take_key(&s->keys, ret);
}

bool port_next_stream(struct port_session *s, struct port_stream *ret)
{
	return cursor_u32(&s->streams, &ret->id) == ST_OK &&
	       cursor_u64(&s->streams, &ret->next) == ST_OK &&
	       cursor_u64(&s->streams, &ret->bytes) == ST_OK &&
	       take_text(&s->streams, &ret->first) == ST_OK &&
	       cursor_u8(&s->streams, &ret->last) == ST_OK;
}
