#include "replication/store/content.h"

#include <assert.h>

#include <xxhash.h>

#include "replication/store/objects.h"

/* Context of one content_hash_page() call. */
struct page_context {
	const struct store *store;
	content_hash_cb cb;
	void *arg;
};

static void hash_number(uint64_t *hash, uint64_t number)
{
	*hash = XXH64(&number, sizeof number, *hash);
}

/* Include the length, so that the boundaries between strings affect the hash. */
static void hash_bytes(uint64_t *hash, const uint8_t *bytes, size_t len)
{
	hash_number(hash, len);
	if (len > 0)
		*hash = XXH64(bytes, len, *hash);
}

static void hash_key(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                     size_t value_len)
{
	hash_bytes(arg, key, key_len);
	hash_bytes(arg, value, value_len);
}

static bool hash_event(void *arg, const struct event_view *event)
{
	hash_number(arg, event->number);
	hash_bytes(arg, event->bytes, event->len);
	return true;
}

static void hash_streams(uint64_t *hash, const struct streams *streams)
{
	struct stream_view stream;
	uint64_t first;
	size_t i;

	if (streams == NULL)
		return;
	for (i = 0; i < streams_count(streams); i++) {
		enum status st;

		streams_at(streams, i, &stream);
		hash_number(hash, stream.id);
		hash_number(hash, stream.next);
		st = streams_replay(streams, stream.id, stream.first - 1, hash_event, hash, &first);
		assert(st == ST_OK);
	}
}

static void visit_session(void *arg, const struct session_view *session)
{
	const struct page_context *v = arg;
	uint64_t hash = 0;
	enum status st;

	hash_bytes(&hash, session->info, session->info_len);
	hash_bytes(&hash, session->protocol, session->protocol_len);
	hash_bytes(&hash, session->capabilities, session->capabilities_len);
	hash_bytes(&hash, session->principal, session->principal_len);
	hash_number(&hash, session->ttl_ms);
	hash_number(&hash, session->n_keys);
	st = store_foreach_key(v->store, &session->id, hash_key, &hash);
	assert(st == ST_OK);
	hash_streams(&hash, store_streams(v->store, &session->id));
	v->cb(v->arg, &session->id, hash);
}

size_t content_hash_page(const struct store *s, const struct session_id *after, size_t max,
                         content_hash_cb cb, void *arg)
{
	struct page_context v = {s, cb, arg};

	return store_list_sessions(s, after, max, visit_session, &v);
}
