#include "replication/store/principals.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "lib/base/array.h"
#include "lib/base/principal.h"
#include "replication/store/session.h"

enum { BUCKET_INITIAL_CAP = 4 };

static bool has_principal(const struct object *o)
{
	return o->kind == OBJECT_SESSION && session_of_const(o)->principal_len > 0;
}

/* The principal that a session is charged to. */
struct payer {
	uint64_t hash;
	bool is_internal;
	bool is_user;
};

static struct payer payer_of_attrs(const struct session_attrs *a)
{
	const size_t prefix = sizeof PRINCIPAL_INTERNAL_PREFIX - 1;
	const bool internal = a->principal_len > prefix &&
	                      memcmp(a->principal, PRINCIPAL_INTERNAL_PREFIX, prefix) == 0;
	const char *name = (const char *)a->principal + (internal ? prefix : 0);
	const size_t len = a->principal_len - (internal ? prefix : 0);

	return (struct payer){XXH64(name, len, 0), internal, principal_is_user(name, len)};
}

/* The gateway's own sessions have principals too, such as that of the tables. */
static bool belongs_to_client(const struct object *o)
{
	static const char *const shared[] = {"anonymous", "token"};
	struct session_attrs a;

	session_get_attrs(session_of_const(o), &a);
	for (size_t i = 0; i < ARRAY_LEN(shared); i++) {
		if (a.principal_len == strlen(shared[i]) &&
		    memcmp(a.principal, shared[i], a.principal_len) == 0)
			return true;
	}
	return principal_is_user((const char *)a.principal, a.principal_len);
}

static struct payer payer_of(const struct object *o)
{
	struct session_attrs attrs;

	session_get_attrs(session_of_const(o), &attrs);
	return payer_of_attrs(&attrs);
}

bool principals_is_internal_session(const struct session *session)
{
	return payer_of(&session->object).is_internal;
}

bool principals_is_mcp_session(const struct session *session)
{
	return principals_is_internal_session(session) || belongs_to_client(&session->object);
}

/* Return the index of the first item whose hash is >= hash. *ret_found reports an exact match. */
static uint32_t bucket_lower_bound(const struct principal_bucket *b, uint64_t hash, bool *ret_found)
{
	uint32_t low = 0;
	uint32_t high = b->n;

	while (low < high) {
		const uint32_t mid = low + (high - low) / 2;

		if (b->items[mid].hash < hash)
			low = mid + 1;
		else
			high = mid;
	}
	*ret_found = low < b->n && b->items[low].hash == hash;
	return low;
}

static enum status bucket_grow(struct principal_bucket *b)
{
	const uint32_t cap = b->cap == 0 ? BUCKET_INITIAL_CAP : b->cap + b->cap / 2;
	struct principal_count *items = realloc(b->items, cap * sizeof *items);

	if (items == NULL)
		return ST_NOMEM;
	b->items = items;
	b->cap = cap;
	return ST_OK;
}

enum status principals_add(struct principals *p, const struct object *o)
{
	struct principal_bucket *b;
	struct principal_count *item;
	uint64_t hash;
	bool found;
	uint32_t at;

	if (!has_principal(o))
		return ST_OK;
	hash = payer_of(o).hash;
	b = &p->buckets[hash % PRINCIPAL_BUCKETS];
	at = bucket_lower_bound(b, hash, &found);
	if (!found) {
		if (b->n == b->cap && bucket_grow(b) != ST_OK)
			return ST_NOMEM;
		item = &b->items[at];
		memmove(item + 1, item, (b->n - at) * sizeof *item);
		*item = (struct principal_count){.hash = hash};
		b->n++;
	}
	b->items[at].sessions[payer_of(o).is_internal]++;
	p->client_sessions += belongs_to_client(o);
	return ST_OK;
}

void principals_remove(struct principals *p, const struct object *o)
{
	struct principal_bucket *b;
	struct principal_count *item;
	uint64_t hash;
	bool found;

	if (!has_principal(o))
		return;
	hash = payer_of(o).hash;
	b = &p->buckets[hash % PRINCIPAL_BUCKETS];
	item = &b->items[bucket_lower_bound(b, hash, &found)];
	assert(found);
	item->sessions[payer_of(o).is_internal]--;
	p->client_sessions -= belongs_to_client(o);
	if (item->sessions[false] > 0 || item->sessions[true] > 0)
		return;
	if (item->expendable != NULL) /* the session's own marks are unlinked later */
		queue_remove(item->expendable);
	free(item->expendable);
	b->n--;
	memmove(item, item + 1, (size_t)(&b->items[b->n] - item) * sizeof *item);
	if (b->n > 0)
		return;
	free(b->items);
	*b = (struct principal_bucket){.n = 0};
}

void principals_charge(struct principals *p, const struct object *o, int64_t bytes)
{
	struct principal_bucket *b;
	struct principal_count *item;
	uint64_t hash;
	bool found;

	if (!has_principal(o))
		return;
	hash = payer_of(o).hash;
	b = &p->buckets[hash % PRINCIPAL_BUCKETS];
	item = &b->items[bucket_lower_bound(b, hash, &found)];
	assert(found);
	item->bytes = (uint64_t)((int64_t)item->bytes + bytes);
}

struct principal_usage principals_usage(const struct principals *p, const struct session_attrs *a)
{
	struct principal_usage u = {.bytes = 0};
	const struct principal_bucket *b;
	struct payer payer;
	bool found;
	uint32_t at;

	if (a->principal_len == 0)
		return u;
	payer = payer_of_attrs(a);
	u.is_internal = payer.is_internal;
	u.is_user = payer.is_user;
	b = &p->buckets[payer.hash % PRINCIPAL_BUCKETS];
	at = bucket_lower_bound(b, payer.hash, &found);
	if (found) {
		u.sessions = b->items[at].sessions[payer.is_internal];
		u.bytes = b->items[at].bytes;
	}
	return u;
}

enum status principals_expendable(struct principals *p, const struct session_attrs *a,
                                  struct queue **ret)
{
	struct principal_bucket *b;
	struct principal_count *item;
	uint64_t hash;
	bool found;
	uint32_t at;

	if (a->principal_len == 0)
		return ST_NOT_FOUND;
	hash = payer_of_attrs(a).hash;
	b = &p->buckets[hash % PRINCIPAL_BUCKETS];
	at = bucket_lower_bound(b, hash, &found);
	if (!found)
		return ST_NOT_FOUND;
	item = &b->items[at];
	if (item->expendable == NULL) {
		item->expendable = malloc(sizeof *item->expendable);
		if (item->expendable == NULL)
			return ST_NOMEM;
		queue_init(item->expendable);
	}
	*ret = item->expendable;
	return ST_OK;
}

void principals_close(struct principals *p)
{
	for (unsigned i = 0; i < PRINCIPAL_BUCKETS; i++) {
		for (uint32_t k = 0; k < p->buckets[i].n; k++)
			free(p->buckets[i].items[k].expendable);
		free(p->buckets[i].items);
	}
	memset(p, 0, sizeof *p);
}
