#include "replication/store/session.h"

#include <assert.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "replication/store/blob.h"
#include "replication/store/internal.h"
#include "replication/store/stream.h"

static uint64_t session_hash(const struct session *session, uint64_t info_hash, uint64_t attrs_hash)
{
	uint64_t fields[10];

	memcpy(fields, session->object.id.bytes, SESSION_ID_BYTES);
	fields[2] = (uint64_t)session->created_ms;
	fields[3] = (uint64_t)session->active_ms;
	fields[4] = session->epoch;
	fields[5] = session->revision;
	fields[6] = info_hash;
	fields[7] = session->owner;
	fields[8] = session->ttl_ms;
	fields[9] = attrs_hash;
	return XXH64(fields, sizeof fields, SEED_SESSION);
}

static uint64_t entry_hash(const struct session_id *id, const struct kv_entry *entry,
                           bool recompute)
{
	uint64_t hash = XXH64(id->bytes, SESSION_ID_BYTES, SEED_ENTRY);

	hash = XXH64(entry->bytes, entry->key_len, hash);
	hash = value_hash(entry->value, entry->value_len, hash, recompute);
	if (entry->expires_ms != 0)
		hash = XXH64(&entry->expires_ms, sizeof entry->expires_ms, hash);
	return XXH64(&entry->revision, sizeof entry->revision, hash);
}

static uint64_t compute_info_hash(const struct session *session)
{
	return XXH64(session->attr_data, session->info_len, SEED_SESSION);
}

/* Hash the protocol version, capabilities and principal. Returns 0 if all three are empty. */
static uint64_t compute_attrs_hash(const struct session *session)
{
	const uint64_t lens[] = {session->protocol_len, session->capabilities_len,
	                         session->principal_len};
	size_t len =
	    (size_t)session->protocol_len + session->capabilities_len + session->principal_len;

	if (len == 0)
		return 0;
	return XXH64(session->attr_data + session->info_len, len, XXH64(lens, sizeof lens, 0));
}

static uint8_t *append_bytes(uint8_t *at, const uint8_t *text, size_t len)
{
	if (len > 0)
		memcpy(at, text, len);
	return at + len;
}

enum status session_new(const struct session_id *id, const struct session_attrs *a,
                        struct session **ret)
{
	size_t len = a->info_len + a->protocol_len + a->capabilities_len + a->principal_len;
	struct session *session = calloc(1, sizeof *session + len);
	uint8_t *at;

	if (session == NULL)
		return ST_NOMEM;
	assert(a->info_len <= SESSION_INFO_MAX && a->protocol_len <= SESSION_PROTOCOL_MAX &&
	       a->capabilities_len <= SESSION_CAPABILITIES_MAX &&
	       a->principal_len <= SESSION_PRINCIPAL_MAX);
	session->object.id = *id;
	session->object.kind = OBJECT_SESSION;
	session->epoch = 1;
	session->due_ms = INT64_MAX;
	session->owner = a->owner;
	session->ttl_ms = a->ttl_ms;
	session->info_len = (uint16_t)a->info_len;
	session->protocol_len = (uint8_t)a->protocol_len;
	session->capabilities_len = (uint16_t)a->capabilities_len;
	session->principal_len = (uint16_t)a->principal_len;
	at = append_bytes(session->attr_data, a->info, a->info_len);
	at = append_bytes(at, a->protocol, a->protocol_len);
	at = append_bytes(at, a->capabilities, a->capabilities_len);
	append_bytes(at, a->principal, a->principal_len);
	session->info_hash = compute_info_hash(session);
	session->attrs_hash = compute_attrs_hash(session);
	session->bytes = (uint32_t)(SESSION_OVERHEAD + len);
	*ret = session;
	return ST_OK;
}

void session_get_attrs(const struct session *session, struct session_attrs *ret)
{
	const uint8_t *at = session->attr_data;

	ret->info = at;
	ret->info_len = session->info_len;
	ret->protocol = at + session->info_len;
	ret->protocol_len = session->protocol_len;
	ret->capabilities = ret->protocol + session->protocol_len;
	ret->capabilities_len = session->capabilities_len;
	ret->principal = ret->capabilities + session->capabilities_len;
	ret->principal_len = session->principal_len;
	ret->owner = session->owner;
	ret->ttl_ms = session->ttl_ms;
}

static void session_free(struct object *o)
{
	struct session *session = session_of(o);
	unsigned i;
	uint32_t k;

	if (session == NULL)
		return;
	for (k = 0; k < session->n_keys; k++)
		kv_entry_free(session->keys[k]);
	free(session->keys);
	for (i = 0; session->parts != NULL && i < PART_KINDS; i++) {
		if (session->parts[i] != NULL)
			part_ops_of(i)->free(session->parts[i]);
	}
	free(session->parts);
	free(session);
}

size_t session_bytes(const struct session *session)
{
	size_t bytes = session->bytes;
	unsigned i;

	for (i = 0; session->parts != NULL && i < PART_KINDS; i++) {
		if (session->parts[i] != NULL)
			bytes += part_ops_of(i)->bytes(session->parts[i]);
	}
	return bytes;
}

static uint64_t parts_digest(const struct session *session, bool recompute)
{
	uint64_t fields[4];
	uint64_t sum = 0;
	unsigned i;

	memcpy(fields, session->object.id.bytes, SESSION_ID_BYTES);
	for (i = 0; session->parts != NULL && i < PART_KINDS; i++) {
		const struct part_ops *ops = part_ops_of(i);

		if (session->parts[i] == NULL)
			continue;
		fields[2] = i;
		fields[3] = (recompute ? ops->recompute_digest : ops->digest)(session->parts[i]);
		if (fields[3] != 0)
			sum += XXH64(fields, sizeof fields, SEED_PART);
	}
	return sum;
}

static uint64_t session_digest(const struct object *o)
{
	const struct session *session = session_of_const(o);

	return session_hash(session, session->info_hash, session->attrs_hash) +
	       session->keys_digest + parts_digest(session, false);
}

static uint64_t session_recompute_digest(const struct object *o)
{
	const struct session *session = session_of_const(o);
	uint64_t sum =
	    session_hash(session, compute_info_hash(session), compute_attrs_hash(session));
	uint32_t i;

	for (i = 0; i < session->n_keys; i++)
		sum += entry_hash(&session->object.id, session->keys[i], true);
	return sum + parts_digest(session, true);
}

static int64_t session_expiry_ms(const struct object *o)
{
	const struct session *session = session_of_const(o);
	int64_t due;

	if (session->ttl_ms == 0 || ckd_add(&due, session->active_ms, (int64_t)session->ttl_ms))
		return INT64_MAX;
	return due;
}

static struct object_version session_version(const struct object *o)
{
	const struct session *session = session_of_const(o);
	const struct object_version seen = {session->active_ms, session->revision};

	return seen;
}

static void **session_sequence_slot(struct object *o, bool create)
{
	struct session *session = session_of(o);

	if (session->parts == NULL && create)
		session->parts = calloc(PART_KINDS, sizeof(void *));
	return session->parts == NULL ? NULL : &session->parts[PART_SEQUENCE];
}

static size_t session_object_bytes(const struct object *o)
{
	return session_bytes(session_of_const(o));
}

enum status kv_entry_new(const struct session_id *id, const struct command_key *key,
                         const struct bytes_view *value, uint64_t revision, struct kv_entry **ret)
{
	struct kv_entry *entry = malloc(sizeof *entry + key->len + value_inline_size(value->len));

	assert(key->len > 0 && key->len <= SESSION_KEY_MAX && value->len <= VALUE_BYTES_MAX);
	if (entry == NULL)
		return ST_NOMEM;
	entry->key_len = (uint16_t)key->len;
	entry->value_len = (uint32_t)value->len;
	entry->revision = revision;
	entry->expires_ms = 0;
	memcpy(entry->bytes, key->bytes, key->len);
	entry->value = value_retain(entry->bytes + key->len, value->at, value->len);
	entry->hash = entry_hash(id, entry, false);
	*ret = entry;
	return ST_OK;
}

void kv_entry_free(struct kv_entry *entry)
{
	value_release(entry->value, entry->value_len);
	free(entry);
}

static int key_compare(const struct kv_entry *entry, const uint8_t *key, size_t key_len)
{
	size_t len = entry->key_len < key_len ? entry->key_len : key_len;
	int order = len == 0 ? 0 : memcmp(entry->bytes, key, len);

	if (order != 0)
		return order;
	return (entry->key_len > key_len) - (entry->key_len < key_len);
}

uint32_t session_key_search(const struct session *session, const uint8_t *key, size_t key_len,
                            bool *ret_found)
{
	uint32_t low = 0;
	uint32_t high = session->n_keys;
	bool found = false;

	while (low < high) {
		uint32_t mid = low + (high - low) / 2;
		int order = key_compare(session->keys[mid], key, key_len);

		if (order < 0)
			low = mid + 1;
		else
			high = mid;
		found = found || order == 0;
	}
	*ret_found = found;
	return low;
}

/* Ensure capacity for one more key. The array is doubled whenever n_keys is a power of two. */
static enum status keys_grow(struct session *session)
{
	size_t n = session->n_keys;
	struct kv_entry **keys;

	if ((n & (n - 1)) != 0)
		return ST_OK;
	keys = realloc(session->keys, (n == 0 ? 1 : 2 * n) * sizeof(struct kv_entry *));
	if (keys == NULL)
		return ST_NOMEM;
	session->keys = keys;
	return ST_OK;
}

static uint32_t entry_bytes(const struct kv_entry *entry)
{
	return ENTRY_OVERHEAD + entry->key_len + entry->value_len;
}

enum status session_key_put(struct session *session, uint32_t pos, bool replace,
                            struct kv_entry *entry)
{
	struct kv_entry **at;

	if (!replace && keys_grow(session) != ST_OK)
		return ST_NOMEM;
	at = &session->keys[pos];
	if (replace) {
		session->keys_digest -= (*at)->hash;
		session->bytes -= entry_bytes(*at);
		kv_entry_free(*at);
	} else {
		memmove(at + 1, at, (session->n_keys - pos) * sizeof(struct kv_entry *));
		session->n_keys++;
	}
	*at = entry;
	session->keys_digest += entry->hash;
	session->bytes += entry_bytes(entry);
	return ST_OK;
}

static void discard_entry(struct session *session, struct kv_entry *entry)
{
	session->keys_digest -= entry->hash;
	session->bytes -= entry_bytes(entry);
	kv_entry_free(entry);
}

static void shorten_keys(struct session *session, uint32_t n)
{
	session->n_keys = n;
	if (n > 0)
		return;
	free(session->keys);
	session->keys = NULL;
}

void session_key_remove(struct session *session, uint32_t pos)
{
	struct kv_entry **at = &session->keys[pos];

	assert(pos < session->n_keys);
	discard_entry(session, *at);
	memmove(at, at + 1, (session->n_keys - 1 - pos) * sizeof(struct kv_entry *));
	shorten_keys(session, session->n_keys - 1);
}

void session_note_expiry(struct session *session, int64_t expires_ms)
{
	if (expires_ms != 0 && expires_ms < session->due_ms)
		session->due_ms = expires_ms;
}

void session_set_key_expiry(struct session *session, struct kv_entry *entry, int64_t expires_ms)
{
	if (expires_ms == entry->expires_ms)
		return;
	session->keys_digest -= entry->hash;
	entry->expires_ms = expires_ms;
	entry->hash = entry_hash(&session->object.id, entry, false);
	session->keys_digest += entry->hash;
	session_note_expiry(session, expires_ms);
}

void session_expire_keys(struct session *session, int64_t now_ms)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < session->n_keys; i++) {
		struct kv_entry *entry = session->keys[i];

		if (entry->expires_ms != 0 && entry->expires_ms <= now_ms)
			discard_entry(session, entry);
		else
			session->keys[kept++] = entry;
	}
	shorten_keys(session, kept);
}

void session_update_due(struct session *session)
{
	const struct streams *streams = session_part(session, PART_STREAMS);

	session->due_ms = streams == NULL ? INT64_MAX : streams_next_expiry(streams);
	for (uint32_t i = 0; i < session->n_keys; i++)
		session_note_expiry(session, session->keys[i]->expires_ms);
}

const struct object_ops session_ops = {
    .bytes = session_object_bytes,
    .digest = session_digest,
    .recompute_digest = session_recompute_digest,
    .expiry_ms = session_expiry_ms,
    .version = session_version,
    .sequence_slot = session_sequence_slot,
    .encode = session_encode,
    .decode = session_decode,
    .free = session_free,
};
