#include "replication/store/store.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "replication/store/internal.h"
#include "replication/store/stream.h"
#include "replication/store/watch.h"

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
	queue_init(&s->expendable);
	dedup_init(&s->by_origin, DEDUP_ENTRIES_MAX, SEED_BY_ORIGIN);
	dedup_init(&s->by_request_id, DEDUP_ENTRIES_MAX, SEED_BY_REQUEST_ID);
	s->limits = (struct store_limits){.sessions = SESSIONS_MAX,
	                                  .bytes = STORE_BYTES_MAX,
	                                  .session_bytes = SESSION_BYTES_DEFAULT,
	                                  .value_bytes = VALUE_BYTES_MAX,
	                                  .principal_sessions = PRINCIPAL_SESSIONS_DEFAULT,
	                                  .principal_bytes = PRINCIPAL_BYTES_AUTO};
	s->max_version = state_version_newest;
	table_changes_forget(s);
	*ret = s;
	return ST_OK;
err_store:
	free(s);
	return ST_NOMEM;
}

bool store_limits_valid(const struct store_limits *l)
{
	return l->sessions > 0 && l->sessions <= SESSIONS_MAX && l->bytes > 0 &&
	       l->bytes <= STORE_BYTES_MAX && l->session_bytes >= SESSION_BYTES_MIN &&
	       l->session_bytes <= SESSION_BYTES_MAX && l->value_bytes >= INLINE_VALUE_MAX &&
	       l->value_bytes <= VALUE_BYTES_MAX && l->principal_sessions > 0 &&
	       l->principal_sessions <= SESSIONS_MAX && l->principal_bytes > 0;
}

/* For every 8 units of the limit, large writes leave two free, and new client sessions leave one.
 * Like the values in limits.h, these are part of the state version. */
enum { STORE_RESERVE_UNIT = 1024 * 1024, STORE_SMALL_WRITE_MAX = 4096 };

bool store_has_room(const struct store *s, uint64_t bytes, bool new_session)
{
	const uint64_t eighth = s->limits.bytes / 8 / STORE_RESERVE_UNIT * STORE_RESERVE_UNIT;
	uint64_t reserve = 0;

	if (new_session)
		reserve = eighth;
	else if (bytes > STORE_SMALL_WRITE_MAX)
		reserve = 2 * eighth;
	return s->bytes + bytes <= s->limits.bytes - reserve;
}

uint64_t store_principal_bytes_max(const struct store_limits *l, bool is_user)
{
	if (l->principal_bytes != PRINCIPAL_BYTES_AUTO)
		return l->principal_bytes;
	return is_user ? l->bytes / 4 : UINT64_MAX;
}

/* Each kind of growth may fill only part of the quota, so that a principal that can no longer start
 * anything can still complete and cancel its calls. */
static unsigned usable_eighths(enum store_growth growth, uint64_t bytes)
{
	if (growth == GROWTH_CLIENT_SESSION)
		return 4;
	if (growth == GROWTH_NEW_CALL)
		return 6;
	return bytes > STORE_SMALL_WRITE_MAX ? 7 : 8;
}

bool store_principal_has_room(const struct store *s, const struct session_attrs *a,
                              uint64_t uncounted, uint64_t bytes, enum store_growth growth)
{
	const struct principal_usage u = principals_usage(&s->principals, a);
	const uint64_t limit = store_principal_bytes_max(&s->limits, u.is_user);
	const unsigned eighths = usable_eighths(growth, bytes);

	return a->principal_len == 0 || u.bytes + uncounted + bytes <= limit / 8 * eighths;
}

static void store_close(struct store *s)
{
	unsigned i;

	for (i = 0; i < STORE_BUCKETS; i++)
		bucket_close(&s->buckets[i], object_free);
	free(s->buckets);
	dedup_close(&s->by_origin);
	dedup_close(&s->by_request_id);
	principals_close(&s->principals);
	free(s->checkpoints);
	free(s->table_changes);
}

void store_free(struct store *s)
{
	if (s == NULL)
		return;
	snapshot_abort_all(s);
	store_close(s);
	free(s);
}

uint64_t store_result_count(const struct store *s, enum store_result result)
{
	assert(result < RESULT_COUNT);
	return s->result_counts[result];
}

void store_replace(struct store *s, struct store *fresh)
{
	assert(fresh->n_snapshots == 0);
	snapshot_abort_all(s);
	store_close(s);
	fresh->max_version = s->max_version;
	fresh->unsupported_version = s->unsupported_version;
	fresh->watches = s->watches;
	memcpy(fresh->result_counts, s->result_counts, sizeof fresh->result_counts);
	fresh->events_cut = s->events_cut;
	fresh->table_position = s->table_position;
	table_changes_forget(fresh);
	*s = *fresh;
	queue_push(&fresh->expendable, &s->expendable); /* the new head replaces the old one */
	queue_remove(&fresh->expendable);
	store_observe_version(s, s->version);
	free(fresh);
	watch_table_mark_changed(s->watches, NULL);
}

void store_set_watches(struct store *s, struct watch_table *w)
{
	s->watches = w;
}

void store_set_max_version(struct store *s, uint32_t max_version)
{
	assert(max_version >= STATE_VERSION_FIRST);
	s->max_version = max_version;
}

uint32_t store_max_version(const struct store *s)
{
	return s->max_version;
}

void store_observe_version(struct store *s, uint32_t version)
{
	if (version > s->max_version && version > s->unsupported_version)
		s->unsupported_version = version;
}

void store_reject_version(struct store *s, uint32_t version)
{
	s->unsupported_version = version;
}

uint32_t store_unsupported_version(const struct store *s)
{
	return s->unsupported_version;
}

uint32_t store_version(const struct store *s)
{
	return s->version;
}

struct object *store_find_object(const struct store *s, const struct session_id *id)
{
	return bucket_find(&s->buckets[store_bucket_of(id)], id);
}

struct session *store_find_session(const struct store *s, const struct session_id *id)
{
	struct object *o = store_find_object(s, id);

	return o != NULL && o->kind == OBJECT_SESSION ? session_of(o) : NULL;
}

void store_foreach_session(struct store *s,
                           void (*cb)(struct store *s, struct session *session, void *arg),
                           void *arg)
{
	for (unsigned at = 0; at < STORE_BUCKETS * SUB_BUCKETS; at++) {
		const struct sub_bucket *sub_bucket =
		    &s->buckets[at / SUB_BUCKETS].sub_buckets[at % SUB_BUCKETS];

		for (uint32_t i = 0; i < sub_bucket->n; i++) {
			if (sub_bucket->items[i].object->kind == OBJECT_SESSION)
				cb(s, session_of(sub_bucket->items[i].object), arg);
		}
	}
}

int64_t object_due_ms(const struct object *o)
{
	const int64_t expiry_ms = object_ops_of(o->kind)->expiry_ms(o);

	if (o->kind == OBJECT_SESSION && session_of_const(o)->due_ms < expiry_ms)
		return session_of_const(o)->due_ms;
	return expiry_ms;
}

static size_t object_expendable_bytes(const struct object *o)
{
	if (o->kind != OBJECT_SESSION)
		return 0;
	return streams_expendable_bytes(session_part(session_of_const(o), PART_STREAMS));
}

/* Add an object to the digests and byte totals, and update its sub-bucket's earliest expiry
 * time. */
static void account_object(struct store *s, struct bucket *b, const struct object *o)
{
	const uint64_t digest = object_digest(o);
	const size_t bytes = object_ops_of(o->kind)->bytes(o);
	const int64_t due_ms = object_due_ms(o);
	struct sub_bucket *sub_bucket = &b->sub_buckets[sub_bucket_of(&o->id)];

	b->digest += digest;
	s->digest += digest;
	s->kind_bytes[o->kind] += bytes;
	s->bytes += bytes;
	s->expendable_bytes += object_expendable_bytes(o);
	principals_charge(&s->principals, o, (int64_t)bytes);
	if (due_ms < sub_bucket->due_ms)
		sub_bucket->due_ms = due_ms;
}

static void unaccount_object(struct store *s, struct bucket *b, const struct object *o)
{
	const uint64_t digest = object_digest(o);
	const size_t bytes = object_ops_of(o->kind)->bytes(o);

	b->digest -= digest;
	s->digest -= digest;
	s->kind_bytes[o->kind] -= bytes;
	s->bytes -= bytes;
	s->expendable_bytes -= object_expendable_bytes(o);
	principals_charge(&s->principals, o, -(int64_t)bytes);
}

/* Mark the bucket for id as modified and return it. Active snapshots first save o, the current
 * object, which is NULL if the ID is being added. */
static struct bucket *prepare_bucket_write(struct store *s, const struct session_id *id,
                                           const struct object *o)
{
	unsigned at = store_bucket_of(id);

	if (s->n_snapshots > 0)
		snapshot_preserve_object(s, id, o);
	s->buckets[at].changed_index = s->index;
	return &s->buckets[at];
}

void store_begin_change(struct store *s, struct object *o)
{
	unaccount_object(s, prepare_bucket_write(s, &o->id, o), o);
}

void store_end_change(struct store *s, struct object *o)
{
	account_object(s, &s->buckets[store_bucket_of(&o->id)], o);
	watch_table_mark_changed(s->watches, &o->id);
}

enum status store_add(struct store *s, struct object *o)
{
	struct bucket *b = prepare_bucket_write(s, &o->id, NULL);
	enum status st = principals_add(&s->principals, o);

	if (st != ST_OK)
		return st;
	st = bucket_add(b, o);
	if (st != ST_OK) {
		principals_remove(&s->principals, o);
		return st;
	}
	s->n[o->kind]++;
	account_object(s, b, o);
	watch_table_mark_changed(s->watches, &o->id);
	return ST_OK;
}

void store_drop(struct store *s, struct object *o)
{
	struct bucket *b = prepare_bucket_write(s, &o->id, o);

	watch_table_mark_changed(s->watches, &o->id);
	if (is_tables_session(&o->id))
		table_changes_forget(s);
	unaccount_object(s, b, o);
	bucket_remove(b, o);
	principals_remove(&s->principals, o);
	s->n[o->kind]--;
	object_free(o);
}

void store_begin_meta_change(struct store *s)
{
	if (s->n_snapshots > 0)
		snapshot_preserve_meta(s);
	s->meta_changed_index = s->index;
}

uint64_t origin_hash(const struct origin_floor *o)
{
	const uint64_t fields[] = {o->id, o->seq, o->last_index};

	return XXH64(fields, sizeof fields, SEED_ORIGINS);
}

uint64_t store_meta_digest(const struct store *s)
{
	const uint64_t fields[] = {s->version,
	                           s->limits.sessions,
	                           s->limits.bytes,
	                           s->limits.session_bytes,
	                           s->limits.value_bytes,
	                           s->limits.principal_sessions,
	                           s->limits.principal_bytes,
	                           (uint64_t)s->time_ms,
	                           (uint64_t)s->wall_ms,
	                           s->by_origin.digest,
	                           s->by_origin.n,
	                           s->by_request_id.digest,
	                           s->by_request_id.n,
	                           s->origins_digest,
	                           s->n_origins};

	return XXH64(fields, sizeof fields, SEED_META);
}

/* The sums are maintained incrementally, so only a few fields need hashing here. */
uint64_t store_digest(const struct store *s)
{
	const uint64_t fields[] = {
	    s->index, s->digest,           s->n[OBJECT_SESSION], s->n[OBJECT_UPLOAD],
	    s->bytes, store_meta_digest(s)};

	return XXH64(fields, sizeof fields, SEED_STATE);
}

uint64_t store_bucket_digest(const struct store *s, unsigned bucket)
{
	assert(bucket < STORE_BUCKETS);
	return s->buckets[bucket].digest;
}

uint64_t store_new_epoch(const struct store *s)
{
	return s->index << EPOCH_POSITION_BITS | s->entry_pos;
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
