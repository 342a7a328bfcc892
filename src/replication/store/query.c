/* Read-only queries on the applied state of the store. */
#include <string.h>

#include "replication/store/internal.h"
#include "replication/store/objects.h"

static void fill_session_view(const struct session *session, struct session_view *ret)
{
	struct session_attrs attrs;

	session_get_attrs(session, &attrs);
	ret->id = session->object.id;
	ret->created_ms = session->created_ms;
	ret->active_ms = session->active_ms;
	ret->epoch = session->epoch;
	ret->revision = session->revision;
	ret->info = attrs.info;
	ret->info_len = attrs.info_len;
	ret->n_keys = session->n_keys;
	ret->protocol = attrs.protocol;
	ret->protocol_len = attrs.protocol_len;
	ret->capabilities = attrs.capabilities;
	ret->capabilities_len = attrs.capabilities_len;
	ret->principal = attrs.principal;
	ret->principal_len = attrs.principal_len;
	ret->owner = attrs.owner;
	ret->ttl_ms = attrs.ttl_ms;
	ret->bytes = session_bytes(session);
}

enum status store_get_session(const struct store *s, const struct session_id *id,
                              struct session_view *ret)
{
	const struct session *session = store_find_session(s, id);

	if (session == NULL)
		return ST_NOT_FOUND;
	fill_session_view(session, ret);
	return ST_OK;
}

enum status store_foreach_key(const struct store *s, const struct session_id *id, store_key_cb cb,
                              void *arg)
{
	const struct session *session = store_find_session(s, id);
	uint32_t i;

	if (session == NULL)
		return ST_NOT_FOUND;
	for (i = 0; i < session->n_keys; i++) {
		const struct kv_entry *entry = session->keys[i];

		cb(arg, entry->bytes, entry->key_len, entry->value, entry->value_len);
	}
	return ST_OK;
}

void store_foreach_prefix(const struct store *s, const struct session_id *id, const char *prefix,
                          store_entry_cb cb, void *arg)
{
	const struct session *session = store_find_session(s, id);
	const size_t len = strlen(prefix);
	bool found;

	if (session == NULL)
		return;
	for (uint32_t i = session_key_search(session, (const uint8_t *)prefix, len, &found);
	     i < session->n_keys; i++) {
		const struct kv_entry *entry = session->keys[i];

		if (entry->key_len < len || memcmp(entry->bytes, prefix, len) != 0)
			break;
		cb(arg, (struct bytes_view){entry->bytes, entry->key_len},
		   &(struct value_view){entry->value, entry->value_len, entry->revision,
		                        entry->expires_ms});
	}
}

enum status store_get_value_view(const struct store *s, const struct session_id *id,
                                 const uint8_t *key, size_t key_len, struct value_view *ret)
{
	const struct session *session = store_find_session(s, id);
	const struct kv_entry *entry;
	uint32_t pos;
	bool found;

	if (session == NULL)
		return ST_NOT_FOUND;
	pos = session_key_search(session, key, key_len, &found);
	if (!found)
		return ST_NOT_FOUND;
	entry = session->keys[pos];
	ret->bytes = entry->value;
	ret->len = entry->value_len;
	ret->revision = entry->revision;
	ret->expires_ms = entry->expires_ms;
	return ST_OK;
}

enum status store_get_value(const struct store *s, const struct session_id *id, const uint8_t *key,
                            size_t key_len, const uint8_t **value, size_t *value_len)
{
	struct value_view view;
	enum status st = store_get_value_view(s, id, key, key_len, &view);

	if (st != ST_OK)
		return st;
	*value = view.bytes;
	*value_len = view.len;
	return ST_OK;
}

size_t store_session_count(const struct store *s)
{
	const struct session_id reserved = tables_session();
	struct session_view unused;

	return s->n[OBJECT_SESSION] - (store_get_session(s, &reserved, &unused) == ST_OK ? 1 : 0);
}

size_t store_client_session_count(const struct store *s)
{
	return s->principals.client_sessions;
}

size_t store_bytes(const struct store *s)
{
	return s->bytes;
}

void store_usage(const struct store *s, struct store_usage *ret)
{
	ret->sessions = s->n[OBJECT_SESSION];
	ret->session_bytes = s->kind_bytes[OBJECT_SESSION];
	ret->uploads = s->n[OBJECT_UPLOAD];
	ret->upload_bytes = s->kind_bytes[OBJECT_UPLOAD];
	ret->expendable_bytes = s->expendable_bytes;
	ret->events_cut = s->events_cut;
	ret->limits = s->limits;
}

/* A request to visit up to max sessions. */
struct visitor {
	size_t max;
	void *arg;
	store_session_cb session_cb;
};

static size_t visit_sub_bucket(const struct sub_bucket *sub_bucket, uint32_t at, size_t max,
                               struct visitor *v)
{
	size_t n = 0;

	for (; at < sub_bucket->n && n < max; at++) {
		struct object *o = sub_bucket->items[at].object;
		struct session_view view;

		if (o->kind != OBJECT_SESSION)
			continue;
		fill_session_view(session_of(o), &view);
		if (is_tables_session(&view.id))
			continue;
		v->session_cb(v->arg, &view);
		n++;
	}
	return n;
}

static size_t visit_objects(const struct store *s, const struct session_id *after,
                            struct visitor *v)
{
	unsigned at = 0; /* sub-bucket index across all buckets */
	uint32_t pos = 0;
	size_t n = 0;
	bool found;

	if (after != NULL) {
		unsigned bucket = store_bucket_of(after);

		at = bucket * SUB_BUCKETS + sub_bucket_of(after);
		pos = sub_bucket_search(&s->buckets[bucket].sub_buckets[sub_bucket_of(after)],
		                        after, &found);
		pos += found;
	}
	for (; at < STORE_BUCKETS * SUB_BUCKETS && n < v->max; at++, pos = 0)
		n += visit_sub_bucket(&s->buckets[at / SUB_BUCKETS].sub_buckets[at % SUB_BUCKETS],
		                      pos, v->max - n, v);
	return n;
}

size_t store_list_sessions(const struct store *s, const struct session_id *after, size_t max,
                           store_session_cb cb, void *arg)
{
	struct visitor v = {.max = max, .arg = arg, .session_cb = cb};

	return visit_objects(s, after, &v);
}

static const void *find_session_part(const struct store *s, const struct session_id *id,
                                     enum part_kind kind)
{
	const struct session *session = store_find_session(s, id);

	return session == NULL || session->parts == NULL ? NULL : session->parts[kind];
}

const struct streams *store_streams(const struct store *s, const struct session_id *id)
{
	return find_session_part(s, id, PART_STREAMS);
}

bool store_has_ttl(const struct store *s, const struct session_id *id)
{
	const struct object *o = store_find_object(s, id);

	return o != NULL && object_ops_of(o->kind)->expiry_ms(o) != INT64_MAX;
}
