#include "store/content.h"

#include <assert.h>

#include <xxhash.h>

#include "store/objects.h"

/* Context of one content_hash_page() call. */
struct visit {
	const struct store *store;
	content_cb cb;
	void *arg;
};

static void add_number(uint64_t *sum, uint64_t number)
{
	*sum = XXH64(&number, sizeof number, *sum);
}

/* Include the length, so that the boundaries between strings affect the hash. */
static void add_bytes(uint64_t *sum, const uint8_t *bytes, size_t len)
{
	add_number(sum, len);
	if (len > 0)
		*sum = XXH64(bytes, len, *sum);
}

static void add_key(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                    size_t value_len)
{
	add_bytes(arg, key, key_len);
	add_bytes(arg, value, value_len);
}

static bool add_event(void *arg, const struct event_view *event)
{
	add_number(arg, event->number);
	add_bytes(arg, event->bytes, event->len);
	return true;
}

static void add_streams(uint64_t *sum, const struct streams *streams)
{
	struct stream_view stream;
	uint64_t first;
	size_t i;

	if (streams == NULL)
		return;
	for (i = 0; i < streams_count(streams); i++) {
		enum status st;

		streams_at(streams, i, &stream);
		add_number(sum, stream.id);
		add_number(sum, stream.next);
		st = streams_replay(streams, stream.id, stream.first - 1, add_event, sum, &first);
		assert(st == ST_OK);
	}
}

static void visit_session(void *arg, const struct session_view *session)
{
	const struct visit *v = arg;
	uint64_t sum = 0;
	enum status st;

	add_bytes(&sum, session->info, session->info_len);
	add_bytes(&sum, session->protocol, session->protocol_len);
	add_bytes(&sum, session->capabilities, session->capabilities_len);
	add_bytes(&sum, session->principal, session->principal_len);
	add_number(&sum, session->ttl_ms);
	add_number(&sum, session->n_keys);
	st = store_keys(v->store, &session->id, add_key, &sum);
	assert(st == ST_OK);
	add_streams(&sum, store_streams(v->store, &session->id));
	v->cb(v->arg, &session->id, sum);
}

size_t content_page(const struct store *s, const struct session_id *after, size_t max,
                    content_cb cb, void *arg)
{
	struct visit v = {s, cb, arg};

	return store_page(s, after, max, visit_session, &v);
}
