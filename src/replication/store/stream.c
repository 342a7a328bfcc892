#include "replication/store/stream.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "replication/store/blob.h"

enum { SEED_STREAM = 3, SEED_EVENT = 4, SEED_START_NUMBER = 8, FIRST_EVENT_NUMBER = 1 };

/* A larger event is kept in a blob even if it is stored and hashed as an inline value. A snapshot
 * can then share it, instead of copying all results of a session on the session's next call. */
enum { EVENT_COPY_MAX = 1024 };

struct event {
	uint64_t hash;        /* contribution to the digest */
	uint64_t revision;    /* log index of the append command */
	int64_t expires_ms;   /* 0 for never */
	const uint8_t *bytes; /* points to inline_data, or holds a blob reference (blob.h) */
	size_t len;
	uint8_t inline_data[];
};

/* One event stream. It uses a plain array instead of a ring buffer because streams are short and
 * rarely trimmed. */
struct stream {
	uint32_t id;
	bool is_final;
	int64_t expires_ms;            /* 0 for never */
	struct expendable *expendable; /* owned; may be NULL */
	uint64_t first;                /* event number of events[0] */
	uint64_t next;                 /* number to assign to the next event */
	size_t bytes;                  /* total size of the events */
	struct event **events;         /* owned array of (next - first) events */
	size_t cap;                    /* capacity of events */
};

struct streams {
	struct stream *items; /* sorted by ID; owned */
	size_t n;
	size_t cap;
	size_t bytes; /* size charged to quotas */
	size_t expendable_bytes;
	uint64_t start_number; /* first event number for new streams */
	uint64_t digest;       /* sum of the hashes of the streams, events and start_number */
};

static bool has_lifetime(const struct stream *st)
{
	return st->expires_ms != 0 || st->expendable != NULL;
}

/* Without a lifetime, hashes are those of state version 1. */
static uint64_t stream_hash(const struct stream *st)
{
	const uint64_t fields[] = {st->id,
	                           st->first,
	                           st->next,
	                           (uint64_t)st->expires_ms,
	                           st->is_final,
	                           st->expendable == NULL ? 0 : st->expendable->event,
	                           st->expendable == NULL ? 0 : st->expendable->order};

	return XXH64(fields, has_lifetime(st) ? sizeof fields : 3 * sizeof fields[0], SEED_STREAM);
}

/* Hash the start number. The initial value hashes to 0 so that an empty part has digest 0. */
static uint64_t start_number_hash(uint64_t start)
{
	return start == FIRST_EVENT_NUMBER ? 0 : XXH64(&start, sizeof start, SEED_START_NUMBER);
}

static uint64_t event_hash(uint32_t stream, uint64_t number, const struct event *e, bool recompute)
{
	const uint64_t fields[] = {stream, number, e->revision, (uint64_t)e->expires_ms};
	uint64_t seed = XXH64(fields, (e->expires_ms != 0 ? 4 : 3) * sizeof fields[0], SEED_EVENT);

	return value_hash(e->bytes, e->len, seed, recompute);
}

static void event_free(struct event *e)
{
	if (e->len > EVENT_COPY_MAX)
		blob_unref(e->bytes);
	free(e);
}

static bool is_shared_inline_value(size_t len)
{
	return len > EVENT_COPY_MAX && !is_blob_size(len);
}

static size_t event_count(const struct stream *st)
{
	return (size_t)(st->next - st->first);
}

enum status streams_new(struct streams **ret)
{
	struct streams *s = calloc(1, sizeof *s);

	if (s == NULL)
		return ST_NOMEM;
	s->start_number = FIRST_EVENT_NUMBER;
	*ret = s;
	return ST_OK;
}

static void unmark_expendable(struct streams *s, struct stream *st)
{
	struct expendable *mark = st->expendable;

	if (mark == NULL)
		return;
	s->digest -= stream_hash(st);
	s->expendable_bytes -= st->events[mark->event - st->first]->len - EVENT_STUB_BYTES;
	queue_remove(&mark->store_link);
	queue_remove(&mark->principal_link);
	free(mark);
	st->expendable = NULL;
	s->digest += stream_hash(st);
}

static void stream_close(struct streams *s, struct stream *st)
{
	size_t i;

	unmark_expendable(s, st);
	/* The analyzer does not see that event_count() covers exactly the live events. */
	for (i = 0; i < event_count(st); i++)
		event_free(st->events[i]); /* NOLINT(*core.CallAndMessage,*unix.Malloc) */
	free(st->events);
}

static void streams_free(void *part)
{
	struct streams *s = part;
	size_t i;

	if (s == NULL)
		return;
	for (i = 0; i < s->n; i++)
		stream_close(s, &s->items[i]);
	free(s->items);
	free(s);
}

/* Return the index of the first stream whose ID is >= id. */
static size_t stream_lower_bound(const struct streams *s, uint32_t id)
{
	size_t low = 0;
	size_t high = s->n;

	while (low < high) {
		size_t mid = low + (high - low) / 2;

		if (s->items[mid].id < id)
			low = mid + 1;
		else
			high = mid;
	}
	return low;
}

static struct stream *find_stream(const struct streams *s, uint32_t id)
{
	size_t at = stream_lower_bound(s, id);

	return at < s->n && s->items[at].id == id ? &s->items[at] : NULL;
}

/* Ensure capacity for one more element. Returns the possibly reallocated array, or NULL if out of
 * memory, in which case the array is unchanged. */
static void *reserve_one(void *items, size_t *cap, size_t n, size_t size)
{
	size_t new_cap = *cap == 0 ? 4 : 2 * *cap;
	void *grown;

	if (n < *cap)
		return items;
	grown = realloc(items, new_cap * size);
	if (grown != NULL)
		*cap = new_cap;
	return grown;
}

static enum status add_stream(struct streams *s, uint32_t id, struct stream **ret)
{
	const struct stream fresh = {.id = id, .first = s->start_number, .next = s->start_number};
	struct stream *items = reserve_one(s->items, &s->cap, s->n, sizeof *items);
	size_t at;

	if (items == NULL)
		return ST_NOMEM;
	s->items = items;
	at = stream_lower_bound(s, id);
	memmove(&s->items[at + 1], &s->items[at], (s->n - at) * sizeof *s->items);
	s->items[at] = fresh;
	s->n++;
	s->bytes += STREAM_OVERHEAD;
	s->digest += stream_hash(&s->items[at]);
	*ret = &s->items[at];
	return ST_OK;
}

static void drop_oldest(struct streams *s, struct stream *st, size_t n)
{
	size_t i;

	if (n == 0)
		return;
	if (st->expendable != NULL && st->expendable->event < st->first + n)
		unmark_expendable(s, st);
	s->digest -= stream_hash(st);
	for (i = 0; i < n; i++) {
		struct event *e = st->events[i];

		s->digest -= e->hash;
		s->bytes -= EVENT_OVERHEAD + e->len;
		st->bytes -= e->len;
		event_free(e);
	}
	memmove(st->events, st->events + n, (event_count(st) - n) * sizeof(struct event *));
	st->first += n;
	s->digest += stream_hash(st);
}

int64_t streams_append_cost(const struct streams *s, const struct stream_append_args *a)
{
	const struct stream *st = s == NULL ? NULL : find_stream(s, a->stream);
	int64_t cost = EVENT_OVERHEAD + (int64_t)a->len;
	size_t i;

	if (st == NULL)
		return cost + STREAM_OVERHEAD;
	for (i = 0; a->keep != 0 && i + a->keep < event_count(st) + 1; i++)
		cost -= EVENT_OVERHEAD + (int64_t)st->events[i]->len;
	return cost;
}

static enum stream_limit check_append_limits(const struct streams *s,
                                             const struct stream_append_args *a)
{
	const struct stream *st = find_stream(s, a->stream);
	size_t retained;

	if (a->len > VALUE_BYTES_MAX)
		return STREAM_LIMIT_LENGTH;
	if (st == NULL && s->n >= STREAMS_MAX)
		return STREAM_LIMIT_STREAMS;
	retained = st == NULL ? 1 : event_count(st) + 1;
	if (a->keep != 0 && a->keep < retained)
		retained = a->keep;
	return retained > EVENTS_MAX ? STREAM_LIMIT_EVENTS : STREAM_LIMIT_NONE;
}

static enum status event_new(const struct stream_append_args *a, uint64_t number,
                             struct event **ret)
{
	struct event *e = malloc(sizeof *e + (a->len > EVENT_COPY_MAX ? 0 : a->len));
	uint8_t *copy;

	if (e == NULL)
		return ST_NOMEM;
	copy = is_shared_inline_value(a->len) ? blob_new(a->len) : e->inline_data;
	if (copy == NULL) {
		free(e);
		return ST_NOMEM;
	}
	e->revision = a->revision;
	e->expires_ms = 0;
	e->len = a->len;
	e->bytes = value_retain(copy, a->bytes, a->len);
	e->hash = event_hash(a->stream, number, e, false);
	*ret = e;
	return ST_OK;
}

static enum status push_event(struct streams *s, struct stream *st, struct event *e)
{
	struct event **events =
	    reserve_one(st->events, &st->cap, event_count(st), sizeof(struct event *));

	if (events == NULL)
		return ST_NOMEM;
	st->events = events;
	s->digest -= stream_hash(st);
	st->events[event_count(st)] = e;
	st->next++;
	st->bytes += e->len;
	s->bytes += EVENT_OVERHEAD + e->len;
	s->digest += stream_hash(st) + e->hash;
	return ST_OK;
}

enum status streams_append(struct streams *s, const struct stream_append_args *a,
                           uint64_t *ret_number, enum stream_limit *ret_limit)
{
	struct stream *st = find_stream(s, a->stream);
	struct event *e;

	*ret_limit = check_append_limits(s, a);
	if (*ret_limit != STREAM_LIMIT_NONE)
		return ST_LIMIT;
	if (event_new(a, st == NULL ? s->start_number : st->next, &e) != ST_OK)
		return ST_NOMEM;
	if (st == NULL && add_stream(s, a->stream, &st) != ST_OK)
		goto err_event;
	if (push_event(s, st, e) != ST_OK)
		goto err_event;
	if (a->keep != 0 && event_count(st) > a->keep)
		drop_oldest(s, st, event_count(st) - a->keep);
	*ret_number = st->next - 1;
	return ST_OK;
err_event:
	event_free(e);
	return ST_NOMEM;
}

enum status streams_trim(struct streams *s, uint32_t stream, uint64_t last)
{
	struct stream *st = find_stream(s, stream);

	if (st == NULL)
		return ST_NOT_FOUND;
	if (last >= st->next)
		drop_oldest(s, st, event_count(st));
	else if (last >= st->first)
		drop_oldest(s, st, (size_t)(last - st->first + 1));
	return ST_OK;
}

/* Raise the first event number for new streams. The first increase is charged STREAM_OVERHEAD,
 * which the stream being closed has just released, so closing a stream never exceeds a quota. */
static void raise_start_number(struct streams *s, uint64_t start)
{
	if (start <= s->start_number)
		return;
	if (s->start_number == FIRST_EVENT_NUMBER)
		s->bytes += STREAM_OVERHEAD;
	s->digest += start_number_hash(start) - start_number_hash(s->start_number);
	s->start_number = start;
}

static void remove_stream(struct streams *s, struct stream *st)
{
	size_t at;

	drop_oldest(s, st, event_count(st));
	s->digest -= stream_hash(st);
	s->bytes -= STREAM_OVERHEAD;
	raise_start_number(s, st->next);
	stream_close(s, st);
	at = (size_t)(st - s->items);
	memmove(st, st + 1, (s->n - at - 1) * sizeof *st);
	s->n--;
}

enum status streams_remove(struct streams *s, uint32_t stream)
{
	struct stream *st = find_stream(s, stream);

	if (st == NULL)
		return ST_NOT_FOUND;
	remove_stream(s, st);
	return ST_OK;
}

size_t streams_count(const struct streams *s)
{
	return s->n;
}

/* Each request reads the first and last event of every stream of its session. They are scattered
 * over the heap, so load those of the streams after the i-th while that one is processed. */
static void prefetch_following_events(const struct streams *s, size_t i)
{
	enum { DISTANCE = 4 };
	const struct stream *st;

	if (i + DISTANCE >= s->n)
		return;
	st = &s->items[i + DISTANCE];
	if (event_count(st) > 0) {
		__builtin_prefetch(&st->events[0]->len);
		__builtin_prefetch(&st->events[event_count(st) - 1]->len);
	}
	if (i + DISTANCE + DISTANCE < s->n)
		__builtin_prefetch(st[DISTANCE].events);
}

void streams_at(const struct streams *s, size_t i, struct stream_view *ret)
{
	const struct stream *st = &s->items[i];

	assert(i < s->n);
	prefetch_following_events(s, i);
	ret->id = st->id;
	ret->first = st->first;
	ret->next = st->next;
	ret->bytes = st->bytes;
	ret->expires_ms = st->expires_ms;
	ret->is_final = st->is_final;
}

enum status streams_get(const struct streams *s, uint32_t stream, struct stream_view *ret)
{
	const struct stream *st = find_stream(s, stream);

	if (st == NULL)
		return ST_NOT_FOUND;
	streams_at(s, (size_t)(st - s->items), ret);
	return ST_OK;
}

enum status streams_replay(const struct streams *s, uint32_t stream, uint64_t after,
                           stream_event_cb cb, void *arg, uint64_t *ret_first)
{
	const struct stream *st = find_stream(s, stream);
	uint64_t number;

	if (st == NULL) {
		*ret_first = 0;
		return ST_NOT_FOUND;
	}
	if (after + 1 < st->first) {
		*ret_first = st->first;
		return ST_NOT_FOUND;
	}
	for (number = after + 1; number < st->next; number++) {
		const struct event *e = st->events[number - st->first];
		const struct event_view view = {number, e->revision, e->bytes, e->len};

		if (!cb(arg, &view))
			break;
	}
	return ST_OK;
}

/* --- Lifetimes ------------------------------------------------------------------------------- */

void streams_set_expiry(struct streams *s, uint32_t stream, int64_t expires_ms, bool is_final)
{
	struct stream *st = find_stream(s, stream);

	s->digest -= stream_hash(st);
	st->expires_ms = expires_ms;
	st->is_final = is_final;
	s->digest += stream_hash(st);
}

void streams_set_event_expiry(struct streams *s, uint32_t stream, int64_t expires_ms)
{
	const struct stream *st = find_stream(s, stream);
	struct event *e = st->events[event_count(st) - 1];

	s->digest -= e->hash;
	e->expires_ms = expires_ms;
	e->hash = event_hash(stream, st->next - 1, e, false);
	s->digest += e->hash;
}

static int64_t earlier_expiry(int64_t due_ms, int64_t expires_ms)
{
	return expires_ms != 0 && expires_ms < due_ms ? expires_ms : due_ms;
}

int64_t streams_next_expiry(const struct streams *s)
{
	int64_t due_ms = INT64_MAX;

	for (size_t i = 0; i < s->n; i++) {
		const struct stream *st = &s->items[i];

		due_ms = earlier_expiry(due_ms, st->expires_ms);
		for (size_t k = 0; k < event_count(st); k++)
			due_ms = earlier_expiry(due_ms, st->events[k]->expires_ms);
	}
	return due_ms;
}

static bool is_due(int64_t expires_ms, int64_t now_ms)
{
	return expires_ms != 0 && expires_ms <= now_ms;
}

void streams_expire(struct streams *s, int64_t now_ms)
{
	for (size_t i = s->n; i > 0; i--) {
		struct stream *st = &s->items[i - 1];
		size_t n = event_count(st);

		while (n > 0 && !is_due(st->events[n - 1]->expires_ms, now_ms))
			n--;
		drop_oldest(s, st, n);
		if (is_due(st->expires_ms, now_ms))
			remove_stream(s, st);
	}
}

enum status streams_mark_expendable(struct streams *s, uint32_t stream, uint64_t event,
                                    uint64_t order, struct expendable **ret)
{
	struct stream *st = find_stream(s, stream);
	struct expendable *mark;

	if (st->expendable != NULL || event < st->first || event >= st->next ||
	    st->events[event - st->first]->len <= EXPENDABLE_BYTES_MIN)
		return ST_INVALID;
	mark = malloc(sizeof *mark);
	if (mark == NULL)
		return ST_NOMEM;
	*mark = (struct expendable){.stream = stream, .event = event, .order = order};
	queue_init(&mark->store_link);
	queue_init(&mark->principal_link);
	s->digest -= stream_hash(st);
	st->expendable = mark;
	s->digest += stream_hash(st);
	s->expendable_bytes += st->events[event - st->first]->len - EVENT_STUB_BYTES;
	*ret = mark;
	return ST_OK;
}

struct expendable *streams_expendable_at(const struct streams *s, size_t i)
{
	return s->items[i].expendable;
}

enum status streams_cut_expendable(struct streams *s, uint32_t stream)
{
	struct stream *st = find_stream(s, stream);
	const uint64_t number = st->expendable->event;
	struct event **slot = &st->events[number - st->first];
	struct event *whole = *slot;
	const struct stream_append_args a = {.stream = stream,
	                                     .revision = whole->revision,
	                                     .bytes = whole->bytes,
	                                     .len = EVENT_STUB_BYTES};
	struct event *stub;

	if (number == st->first) {
		remove_stream(s, st);
		return ST_OK;
	}
	if (event_new(&a, number, &stub) != ST_OK)
		return ST_NOMEM;
	stub->expires_ms = whole->expires_ms;
	stub->hash = event_hash(stream, number, stub, false);
	unmark_expendable(s, st);
	s->digest += stub->hash - whole->hash;
	s->bytes -= whole->len - stub->len;
	st->bytes -= whole->len - stub->len;
	*slot = stub;
	event_free(whole);
	return ST_OK;
}

size_t streams_expendable_bytes(const struct streams *s)
{
	return s == NULL ? 0 : s->expendable_bytes;
}

/* --- Session part operations ----------------------------------------------------------------- */

static size_t part_bytes(const void *part)
{
	return ((const struct streams *)part)->bytes;
}

static uint64_t part_digest(const void *part)
{
	return ((const struct streams *)part)->digest;
}

static uint64_t part_recompute_digest(const void *part)
{
	const struct streams *s = part;
	uint64_t digest = start_number_hash(s->start_number);
	size_t i;
	size_t k;

	for (i = 0; i < s->n; i++) {
		const struct stream *st = &s->items[i];

		digest += stream_hash(st);
		for (k = 0; k < event_count(st); k++)
			digest += event_hash(st->id, st->first + k, st->events[k], true);
	}
	return digest;
}

static void encode_count_and_lifetime(struct buf *b, const struct stream *st)
{
	buf_u32(b, (uint32_t)event_count(st) | (has_lifetime(st) ? ENCODED_HAS_LIFETIME : 0));
	if (!has_lifetime(st))
		return;
	buf_u64(b, (uint64_t)st->expires_ms);
	buf_u8(b, st->is_final);
	buf_u64(b, st->expendable == NULL ? 0 : st->expendable->event);
	buf_u64(b, st->expendable == NULL ? 0 : st->expendable->order);
}

static void encode_event_value(struct gather_buf *d, const struct event *e)
{
	if (is_shared_inline_value(e->len))
		gather_buf_add_blob(d, e->bytes, e->bytes, e->len);
	else
		gather_buf_add_value(d, e->bytes, e->len);
}

/* session_snapshot.c describes the format. */
static void part_encode(const void *part, struct gather_buf *d)
{
	const struct streams *s = part;
	struct buf *b = &d->buf;
	size_t i;
	size_t k;

	buf_u16(b, (uint16_t)s->n);
	for (i = 0; i < s->n; i++) {
		const struct stream *st = &s->items[i];

		buf_u32(b, st->id);
		buf_u64(b, st->first);
		encode_count_and_lifetime(b, st);
		for (k = 0; k < event_count(st); k++) {
			buf_u64(b, st->events[k]->revision);
			encode_length_and_expiry(b, st->events[k]->len, st->events[k]->expires_ms);
			encode_event_value(d, st->events[k]);
		}
	}
	if (s->start_number != FIRST_EVENT_NUMBER)
		buf_u64(b, s->start_number);
}

static enum status decode_event(struct cursor *c, struct chunk_reader *r, struct streams *s,
                                struct stream *st)
{
	struct stream_append_args a = {.stream = st->id};
	struct event *e;
	enum status status;
	int64_t expires_ms;

	if (cursor_u64(c, &a.revision) != ST_OK ||
	    !decode_length_and_expiry(c, &a.len, &expires_ms))
		return ST_MALFORMED;
	status = chunk_reader_read_value(r, c, a.len, VALUE_BYTES_MAX, &a.bytes);
	if (status != ST_OK)
		return status;
	status = event_new(&a, st->next, &e);
	value_release(a.bytes, a.len);
	if (status != ST_OK)
		return status;
	status = push_event(s, st, e);
	if (status != ST_OK)
		event_free(e);
	else if (expires_ms != 0)
		streams_set_event_expiry(s, st->id, expires_ms);
	return status;
}

/* The lifetime of a stream in a snapshot. */
struct encoded_lifetime {
	uint64_t expires_ms;
	uint8_t is_final;
	uint64_t event;
	uint64_t order;
};

static bool decode_lifetime(struct cursor *c, struct encoded_lifetime *ret)
{
	return cursor_u64(c, &ret->expires_ms) == ST_OK && cursor_u8(c, &ret->is_final) == ST_OK &&
	       cursor_u64(c, &ret->event) == ST_OK && cursor_u64(c, &ret->order) == ST_OK &&
	       ret->expires_ms <= INT64_MAX && ret->is_final <= (ret->expires_ms != 0) &&
	       (ret->event != 0 || (ret->expires_ms != 0 && ret->order == 0));
}

static enum status restore_lifetime(struct streams *s, uint32_t id,
                                    const struct encoded_lifetime *lifetime)
{
	struct expendable *mark;
	enum status st = ST_OK;

	streams_set_expiry(s, id, (int64_t)lifetime->expires_ms, lifetime->is_final != 0);
	if (lifetime->event != 0)
		st = streams_mark_expendable(s, id, lifetime->event, lifetime->order, &mark);
	return st == ST_INVALID ? ST_MALFORMED : st;
}

static enum status decode_stream(struct cursor *c, struct chunk_reader *r, struct streams *s)
{
	struct encoded_lifetime lifetime = {.event = 0};
	struct stream *st;
	enum status status = ST_OK;
	uint64_t first;
	uint32_t id;
	uint32_t n;

	if (cursor_u32(c, &id) != ST_OK || cursor_u64(c, &first) != ST_OK ||
	    cursor_u32(c, &n) != ST_OK || first == 0 || first > UINT64_MAX - EVENTS_MAX ||
	    ((n & ENCODED_HAS_LIFETIME) != 0 && !decode_lifetime(c, &lifetime)))
		return ST_MALFORMED;
	n &= ~ENCODED_HAS_LIFETIME;
	if (n > EVENTS_MAX || (s->n > 0 && s->items[s->n - 1].id >= id))
		return ST_MALFORMED;
	if (add_stream(s, id, &st) != ST_OK)
		return ST_NOMEM;
	s->digest -= stream_hash(st);
	st->first = first;
	st->next = first;
	s->digest += stream_hash(st);
	while (n-- > 0 && status == ST_OK)
		status = decode_event(c, r, s, st);
	return status == ST_OK ? restore_lifetime(s, id, &lifetime) : status;
}

static enum status decode_start_number(struct cursor *c, struct streams *s)
{
	uint64_t start;

	if (c->left == 0)
		return ST_OK;
	if (cursor_u64(c, &start) != ST_OK || c->left != 0 || start <= FIRST_EVENT_NUMBER ||
	    start > UINT64_MAX - EVENTS_MAX)
		return ST_MALFORMED;
	raise_start_number(s, start);
	return ST_OK;
}

static enum status part_decode(struct cursor *c, struct chunk_reader *r, void **ret)
{
	struct streams *s = NULL;
	enum status st;
	uint16_t n;

	if (cursor_u16(c, &n) != ST_OK || n > STREAMS_MAX)
		return ST_MALFORMED;
	st = streams_new(&s);
	while (st == ST_OK && n-- > 0)
		st = decode_stream(c, r, s);
	if (st == ST_OK)
		st = decode_start_number(c, s);
	if (st != ST_OK) {
		streams_free(s);
		return st;
	}
	*ret = s;
	return ST_OK;
}

const struct part_ops streams_ops = {
    .bytes = part_bytes,
    .digest = part_digest,
    .recompute_digest = part_recompute_digest,
    .encode = part_encode,
    .decode = part_decode,
    .free = streams_free,
};
