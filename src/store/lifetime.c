#include "store/lifetime.h"

#include <stdlib.h>
#include <string.h>

#include "store/blob.h"
#include "store/sequence.h"

void life_use(struct life *l, int64_t now_ms)
{
	if (now_ms > l->active_ms)
		l->active_ms = now_ms;
}

int64_t life_due_ms(const struct life *l)
{
	if (l->ttl_ms == 0 || l->active_ms > INT64_MAX - l->ttl_ms)
		return INT64_MAX;
	return l->active_ms + l->ttl_ms;
}

struct object_seen life_seen(const struct life *l)
{
	const struct object_seen seen = {l->active_ms, l->revision};

	return seen;
}

size_t life_sequence_bytes(const struct life *l)
{
	return l->sequence == NULL ? 0 : sequence_ops.bytes(l->sequence);
}

uint64_t life_sequence_digest(const struct life *l, bool recount)
{
	if (l->sequence == NULL)
		return 0;
	return (recount ? sequence_ops.recount : sequence_ops.digest)(l->sequence);
}

void life_release(struct life *l)
{
	sequence_ops.free(l->sequence);
	l->sequence = NULL;
}

void life_encode(const struct life *l, struct buf *b)
{
	size_t at;

	buf_u64(b, (uint64_t)l->created_ms);
	buf_u64(b, (uint64_t)l->active_ms);
	buf_u64(b, (uint64_t)l->ttl_ms);
	buf_u64(b, l->revision);
	at = b->len;
	buf_u32(b, 0);
	if (l->sequence != NULL)
		sequence_encode(l->sequence, b);
	buf_u32_at(b, at, (uint32_t)(b->len - at - 4));
}

enum status life_decode(struct cursor *c, struct life *ret)
{
	const uint8_t *bytes;
	struct cursor body;
	uint64_t times[3];
	uint64_t revision;
	uint32_t len;

	if (cursor_u64(c, &times[0]) != ST_OK || cursor_u64(c, &times[1]) != ST_OK ||
	    cursor_u64(c, &times[2]) != ST_OK || cursor_u64(c, &revision) != ST_OK ||
	    times[2] > INT64_MAX || cursor_u32(c, &len) != ST_OK ||
	    cursor_bytes(c, len, &bytes) != ST_OK)
		return ST_MALFORMED;
	ret->created_ms = (int64_t)times[0];
	ret->active_ms = (int64_t)times[1];
	ret->ttl_ms = (int64_t)times[2];
	ret->revision = revision;
	if (len == 0)
		return ST_OK;
	body = cursor_of(bytes, len);
	return sequence_ops.decode(&body, NULL, &ret->sequence);
}

/* --- Texts ----------------------------------------------------------------------------- */

enum status text_set(struct text *t, const struct bytes_view *from, size_t max)
{
	const size_t room = text_room(from->len);
	const uint8_t *kept;
	uint8_t *copy = NULL;

	if (from->len > max)
		return ST_LIMIT;
	if (room > 0) {
		copy = malloc(room);
		if (copy == NULL)
			return ST_NOMEM;
	}
	kept = text_keep(copy, from->at, from->len);
	text_close(t);
	t->at = kept;
	t->len = from->len;
	return ST_OK;
}

struct bytes_view text_view(const struct text *t)
{
	const struct bytes_view v = {t->at, t->len};

	return v;
}

void text_close(struct text *t)
{
	if (is_large(t->len))
		large_release(t->at);
	else
		free((void *)(uintptr_t)t->at); /* NOLINT(performance-no-int-to-ptr): const */
	t->at = NULL;
	t->len = 0;
}

void text_encode(const struct text *t, struct draft *d)
{
	buf_u32(&d->text, (uint32_t)t->len);
	draft_text(d, t->at, t->len);
}

enum status text_decode(struct cursor *c, struct reading *r, struct text *t, size_t max)
{
	struct bytes_view view;
	enum status st;
	uint32_t len;

	if (cursor_u32(c, &len) != ST_OK)
		return ST_MALFORMED;
	view.len = len;
	st = reading_text(r, c, len, max, &view.at);
	if (st != ST_OK)
		return st;
	st = text_set(t, &view, max);
	text_drop(view.at, view.len);
	return st;
}
