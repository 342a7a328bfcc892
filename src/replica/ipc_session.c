/* IPC_SESSION requests: reads a session with one linearizable read and serializes it into a single
 * reply for another thread. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "replica/ipc_internal.h"
#include "store/objects.h"
#include "store/stream.h"

enum { SESSION_REPLY_MAX = 16 << 20 }; /* reply size limit, including the requested keys */

struct session_read {
	struct state_query read;
	struct ipc_server *server;
	struct ipc_request *request; /* owned */
	enum ipc_outcome outcome;
	struct buf payload;
};

static void encode_bytes(struct buf *b, const uint8_t *at, size_t len)
{
	buf_u32(b, (uint32_t)len);
	buf_bytes(b, at, len);
}

static void encode_key(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                       size_t value_len)
{
	struct session_read *r = arg;
	const struct ipc_request *q = r->request;
	struct value_view v = {.revision = 0};

	if (key_len < q->len || memcmp(key, q->bytes, q->len) != 0)
		return;
	if (store_get_value_view(state_store(r->server->state), &q->id, key, key_len, &v) != ST_OK)
		r->payload.st = ST_CORRUPT;
	buf_u8(&r->payload, 1);
	encode_bytes(&r->payload, key, key_len);
	encode_bytes(&r->payload, value, value_len);
	buf_u64(&r->payload, v.revision);
}

static bool encode_first_event(void *arg, const struct event_view *event)
{
	struct session_read *r = arg;

	encode_bytes(&r->payload, event->bytes,
	             event->len < r->request->max ? event->len : r->request->max);
	return false;
}

static bool encode_last_event(void *arg, const struct event_view *event)
{
	struct session_read *r = arg;

	buf_u8(&r->payload, event->len == 0 ? 0 : event->bytes[0]);
	return false;
}

static void encode_stream(struct session_read *r, const struct streams *streams, size_t i)
{
	struct stream_view s;
	uint64_t unused;

	streams_at(streams, i, &s);
	if (s.first == s.next)
		return; /* omit streams whose events have all been trimmed */
	buf_u32(&r->payload, s.id);
	buf_u64(&r->payload, s.next);
	buf_u64(&r->payload, s.bytes);
	if (streams_replay(streams, s.id, s.first - 1, encode_first_event, r, &unused) != ST_OK ||
	    streams_replay(streams, s.id, s.next - 2, encode_last_event, r, &unused) != ST_OK)
		r->payload.st = ST_CORRUPT;
}

static void encode_session(struct state_query *op, const struct store *store)
{
	struct session_read *r = CONTAINER_OF(op, struct session_read, read);
	const struct session_id *id = &r->request->id;
	const struct streams *streams;
	struct store_usage usage;
	struct session_view v;

	buf_reset(&r->payload);
	r->outcome = IPC_NO_SESSION;
	if (store_get_session(store, id, &v) != ST_OK)
		return;
	r->outcome = IPC_DONE;
	encode_bytes(&r->payload, v.protocol, v.protocol_len);
	encode_bytes(&r->payload, v.capabilities, v.capabilities_len);
	encode_bytes(&r->payload, v.principal, v.principal_len);
	store_usage(store, &usage);
	buf_u64(&r->payload, v.bytes);
	buf_u64(&r->payload, usage.limits.session_bytes);
	if (store_foreach_key(store, id, encode_key, r) != ST_OK)
		r->payload.st = ST_CORRUPT;
	buf_u8(&r->payload, 0);
	streams = r->request->max == 0 ? NULL : store_streams(store, id);
	for (size_t i = 0; streams != NULL && i < streams_count(streams); i++)
		encode_stream(r, streams, i);
}

static void on_read_done(struct state_query *op, enum status st)
{
	struct session_read *r = CONTAINER_OF(op, struct session_read, read);
	struct ipc_reply *reply = NULL;
	const bool found = st == ST_OK && r->outcome == IPC_DONE;

	if (buf_status(&r->payload) == ST_OK)
		reply = ipc_reply_new(r->request->ticket, st == ST_OK ? r->outcome : IPC_REJECTED,
		                      r->payload.base, found ? r->payload.len : 0);
	if (reply != NULL) {
		reply->st = st;
		reply->first = state_process_id(r->server->state);
	}
	if (found)
		state_touch(r->server->state, &r->request->id);
	ipc_send_reply(r->server, r->request->ticket, reply);
	buf_close(&r->payload);
	free(r->request);
	free(r);
}

void ipc_handle_session(struct ipc_server *server, struct ipc_request *request)
{
	struct session_read *r = calloc(1, sizeof *r);

	if (r == NULL) {
		ipc_send_reply(server, request->ticket, NULL);
		free(request);
		return;
	}
	r->server = server;
	r->request = request;
	r->read.on_read = encode_session;
	r->read.done = on_read_done;
	buf_init(&r->payload, SESSION_REPLY_MAX);
	state_read(server->state, &r->read);
}

/* --- Decoding -------------------------------------------------------------------------------- */

static enum status decode_bytes(struct cursor *c, struct bytes_view *ret)
{
	uint32_t len;

	if (cursor_u32(c, &len) != ST_OK)
		return ST_MALFORMED;
	ret->len = len;
	return cursor_bytes(c, len, &ret->at);
}

/* Decode one key-value pair. Returns false at the end of the list. */
static bool decode_key(struct cursor *c, struct ipc_key *ret)
{
	uint8_t more;

	return cursor_u8(c, &more) == ST_OK && more == 1 && decode_bytes(c, &ret->name) == ST_OK &&
	       decode_bytes(c, &ret->value) == ST_OK && cursor_u64(c, &ret->revision) == ST_OK;
}

enum status ipc_decode_session(const struct ipc_reply *r, struct ipc_session *ret)
{
	struct cursor c = cursor_of(r->bytes, r->len);
	struct ipc_key key;

	if (decode_bytes(&c, &ret->protocol) != ST_OK ||
	    decode_bytes(&c, &ret->capabilities) != ST_OK ||
	    decode_bytes(&c, &ret->principal) != ST_OK || cursor_u64(&c, &ret->bytes) != ST_OK ||
	    cursor_u64(&c, &ret->bytes_max) != ST_OK)
		return ST_MALFORMED;
	ret->keys = c;
	while (decode_key(&c, &key))
		;
	ret->streams = c;
	return ST_OK;
}

bool ipc_next_key(struct ipc_session *s, struct ipc_key *ret)
{
	return decode_key(&s->keys, ret);
}

bool ipc_next_stream(struct ipc_session *s, struct ipc_stream *ret)
{
	return cursor_u32(&s->streams, &ret->id) == ST_OK &&
	       cursor_u64(&s->streams, &ret->next) == ST_OK &&
	       cursor_u64(&s->streams, &ret->bytes) == ST_OK &&
	       decode_bytes(&s->streams, &ret->first) == ST_OK &&
	       cursor_u8(&s->streams, &ret->last) == ST_OK;
}
