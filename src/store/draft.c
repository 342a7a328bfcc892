#include "store/draft.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "store/blob.h"

void draft_init(struct draft *d)
{
	memset(d, 0, sizeof *d);
	buf_init(&d->text, SIZE_MAX);
}

void draft_reset(struct draft *d)
{
	size_t i;

	for (i = 0; i < d->n; i++)
		large_release(d->gaps[i].large);
	d->n = 0;
	d->gap_bytes = 0;
	buf_reset(&d->text);
}

void draft_close(struct draft *d)
{
	draft_reset(d);
	free(d->gaps);
	buf_close(&d->text);
	d->gaps = NULL;
	d->cap = 0;
}

size_t draft_len(const struct draft *d)
{
	return d->text.len + d->gap_bytes;
}

static struct gap *roomy(struct draft *d, size_t more)
{
	size_t cap = d->cap == 0 ? 4 : d->cap;
	struct gap *gaps;

	if (d->n + more <= d->cap)
		return d->gaps;
	while (cap < d->n + more)
		cap *= 2;
	gaps = realloc(d->gaps, cap * sizeof *gaps);
	if (gaps == NULL)
		return NULL;
	d->gaps = gaps;
	d->cap = cap;
	return gaps;
}

void draft_large(struct draft *d, const uint8_t *large, const uint8_t *from, size_t len)
{
	if (d->text.st != ST_OK)
		return;
	if (roomy(d, 1) == NULL) {
		d->text.st = ST_NOMEM;
		return;
	}
	large_hold(large);
	d->gaps[d->n++] = (struct gap){d->text.len, large, from, len};
	d->gap_bytes += len;
}

void draft_text(struct draft *d, const uint8_t *text, size_t len)
{
	if (!is_large(len)) {
		buf_bytes(&d->text, text, len);
		return;
	}
	buf_u64(&d->text, large_hash(text));
	draft_large(d, text, text, len);
}

void draft_append(struct draft *d, const struct draft *from)
{
	const size_t start = d->text.len;
	size_t i;

	buf_bytes(&d->text, from->text.base, from->text.len);
	if (d->text.st != ST_OK)
		return;
	if (roomy(d, from->n) == NULL && from->n > 0) {
		d->text.st = ST_NOMEM;
		return;
	}
	for (i = 0; i < from->n; i++) {
		large_hold(from->gaps[i].large);
		d->gaps[d->n] = from->gaps[i];
		d->gaps[d->n++].at += start;
	}
	d->gap_bytes += from->gap_bytes;
}

static size_t least(size_t a, size_t b)
{
	return a < b ? a : b;
}

size_t draft_read(const struct draft *d, struct draft_place *p, uint8_t *to, size_t max)
{
	size_t done = 0;

	while (done < max && p->done < draft_len(d)) {
		const struct gap *gap = p->gap < d->n ? &d->gaps[p->gap] : NULL;
		size_t len;

		if (gap != NULL && gap->at == p->text) {
			len = least(max - done, gap->len - p->in);
			memcpy(to + done, gap->from + p->in, len);
			p->in += len;
			if (p->in == gap->len) {
				p->gap++;
				p->in = 0;
			}
		} else {
			len = least(max - done, (gap != NULL ? gap->at : d->text.len) - p->text);
			memcpy(to + done, d->text.base + p->text, len);
			p->text += len;
		}
		done += len;
		p->done += len;
	}
	return done;
}
