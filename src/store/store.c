#include "store/store.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "store/digest_checkpoint.h"
#include "store/internal.h"
#include "store/watch.h"

static void buckets_init(struct bucket *buckets)
{
	unsigned i;
	unsigned k;

	for (i = 0; i < STORE_BUCKETS; i++) {
		for (k = 0; k < SUB_BUCKETS; k++)
			buckets[i].sub_buckets[k].due_ms = INT64_MAX;
	}
}

enum status store_new(struct store **ret)
{
	struct store *s = calloc(1, sizeof *s);

	if (s == NULL)
		return ST_NOMEM;
	s->buckets = calloc(STORE_BUCKETS, sizeof *s->buckets);
	if (s->buckets == NULL)
		goto err_store;
	buckets_init(s->buckets);
	recent_init(&s->pairs, RECENT_MAX, SEED_PAIRS);
	recent_init(&s->named, RECENT_MAX, SEED_NAMED);
	s->limits = (struct store_limits){.sessions = SESSIONS_MAX,
	                                  .bytes = STORE_BYTES_MAX,
	                                  .session_bytes = SESSION_BYTES_NEW,
	                                  .value_bytes = VALUE_BYTES_MAX,
	                                  .principal_sessions = PRINCIPAL_SESSIONS_NEW};
	s->newest = state_version_newest;
	*ret = s;
	return ST_OK;
err_store:
	free(s);
	return ST_NOMEM;
}

bool limits_possible(const struct store_limits *l)
{
	return l->sessions > 0 && l->sessions <= SESSIONS_MAX && l->bytes > 0 &&
	       l->bytes <= STORE_BYTES_MAX && l->session_bytes >= SESSION_BYTES_MIN &&
	       l->session_bytes <= SESSION_BYTES_MAX && l->value_bytes >= TEXT_BYTES_MAX &&
	       l->value_bytes <= VALUE_BYTES_MAX && l->principal_sessions > 0 &&
	       l->principal_sessions <= SESSIONS_MAX;
}

static void store_close(struct store *s)
{
	unsigned i;

	for (i = 0; i < STORE_BUCKETS; i++)
		bucket_close(&s->buckets[i], object_free);
	free(s->buckets);
	recent_close(&s->pairs);
	recent_close(&s->named);
	principals_close(&s->principals);
	free(s->marks);
}

void store_free(struct store *s)
{
	if (s == NULL)
		return;
	image_spoil_all(s);
	store_close(s);
	free(s);
}

uint64_t store_answered(const struct store *s, enum store_result how)
{
	assert(how < RESULT_COUNT);
	return s->answered[how];
}

void store_become(struct store *s, struct store *fresh)
{
	assert(fresh->n_images == 0);
	image_spoil_all(s);
	store_close(s);
	fresh->newest = s->newest;
	fresh->met = s->met;
	fresh->watches = s->watches;
	memcpy(fresh->answered, s->answered, sizeof fresh->answered);
	*s = *fresh;
	store_meet(s, s->version);
	free(fresh);
	watches_note(s->watches, NULL);
}

void store_set_watches(struct store *s, struct watches *w)
{
	s->watches = w;
}

void store_take_up_to(struct store *s, uint32_t newest)
{
	assert(newest >= STATE_VERSION_FIRST);
	s->newest = newest;
}

uint32_t store_newest(const struct store *s)
{
	return s->newest;
}

void store_meet(struct store *s, uint32_t version)
{
	if (version > s->newest && version > s->met)
		s->met = version;
}

uint32_t store_beyond(const struct store *s)
{
	return s->met;
}

uint32_t store_version(const struct store *s)
{
	return s->version;
}

struct object *store_object(const struct store *s, const struct session_id *id)
{
	return bucket_find(&s->buckets[store_bucket_of(id)], id);
}

struct session *store_find(const struct store *s, const struct session_id *id)
{
	struct object *o = store_object(s, id);

	return o != NULL && o->kind == OBJECT_SESSION ? session_of(o) : NULL;
}

/* Add an object to the digests and byte totals, and update its sub-bucket's earliest expiry
 * time. */
static void bucket_came(struct store *s, struct bucket *b, const struct object *o)
{
	const uint64_t digest = object_digest(o);
	const size_t bytes = object_ops_of(o->kind)->bytes(o);
	const int64_t due_ms = object_ops_of(o->kind)->due_ms(o);
	struct sub_bucket *sub_bucket = &b->sub_buckets[sub_bucket_of(&o->id)];

	b->digest += digest;
	s->digest += digest;
	s->kind_bytes[o->kind] += bytes;
	s->bytes += bytes;
	if (due_ms < sub_bucket->due_ms)
		sub_bucket->due_ms = due_ms;
}

static void bucket_went(struct store *s, struct bucket *b, const struct object *o)
{
	const uint64_t digest = object_digest(o);
	const size_t bytes = object_ops_of(o->kind)->bytes(o);

	b->digest -= digest;
	s->digest -= digest;
	s->kind_bytes[o->kind] -= bytes;
	s->bytes -= bytes;
}

/* Mark the bucket for id as modified and return it. Active snapshots first save o, the current
 * object, which is NULL if the ID is being added. */
static struct bucket *bucket_change(struct store *s, const struct session_id *id,
                                    const struct object *o)
{
	unsigned at = store_bucket_of(id);

	if (s->n_images > 0)
		image_keep(s, id, o);
	s->buckets[at].changed = s->index;
	return &s->buckets[at];
}

void store_change(struct store *s, struct object *o)
{
	bucket_went(s, bucket_change(s, &o->id, o), o);
}

void store_changed(struct store *s, struct object *o)
{
	bucket_came(s, &s->buckets[store_bucket_of(&o->id)], o);
	watches_note(s->watches, &o->id);
}

enum status store_add(struct store *s, struct object *o)
{
	struct bucket *b = bucket_change(s, &o->id, NULL);
	enum status st = principals_add(&s->principals, o);

	if (st != ST_OK)
		return st;
	st = bucket_add(b, o);
	if (st != ST_OK) {
		principals_remove(&s->principals, o);
		return st;
	}
	s->n[o->kind]++;
	bucket_came(s, b, o);
	watches_note(s->watches, &o->id);
	return ST_OK;
}

void store_drop(struct store *s, struct object *o)
{
	struct bucket *b = bucket_change(s, &o->id, o);

	watches_note(s->watches, &o->id);
	bucket_went(s, b, o);
	bucket_remove(b, o);
	principals_remove(&s->principals, o);
	s->n[o->kind]--;
	object_free(o);
}

void store_change_rest(struct store *s)
{
	if (s->n_images > 0)
		image_keep_rest(s);
	s->rest_changed = s->index;
}

uint64_t origin_hash(const struct origin_floor *o)
{
	const uint64_t fields[] = {o->id, o->seq, o->used};

	return XXH64(fields, sizeof fields, SEED_ORIGINS);
}

uint64_t store_rest_digest(const struct store *s)
{
	const uint64_t fields[] = {s->version,
	                           s->limits.sessions,
	                           s->limits.bytes,
	                           s->limits.session_bytes,
	                           s->limits.value_bytes,
	                           s->limits.principal_sessions,
	                           (uint64_t)s->time_ms,
	                           (uint64_t)s->wall_ms,
	                           s->pairs.digest,
	                           s->pairs.n,
	                           s->named.digest,
	                           s->named.n,
	                           s->origins_digest,
	                           s->n_origins};

	return XXH64(fields, sizeof fields, SEED_REST);
}

/* The sums are maintained incrementally, so only a few fields need hashing here. */
uint64_t store_digest(const struct store *s)
{
	const uint64_t fields[] = {
	    s->index, s->digest,           s->n[OBJECT_SESSION], s->n[OBJECT_UPLOAD],
	    s->bytes, store_rest_digest(s)};

	return XXH64(fields, sizeof fields, SEED_STATE);
}

uint64_t store_bucket_digest(const struct store *s, unsigned bucket)
{
	assert(bucket < STORE_BUCKETS);
	return s->buckets[bucket].digest;
}

uint64_t store_fence(const struct store *s)
{
	return s->index << FENCE_BITS | s->nth;
}

uint64_t store_index(const struct store *s)
{
	return s->index;
}

int64_t store_time_ms(const struct store *s)
{
	return s->time_ms;
}

int64_t store_wall_ms(const struct store *s, int64_t time_ms)
{
	return s->wall_ms - (s->time_ms - time_ms);
}
