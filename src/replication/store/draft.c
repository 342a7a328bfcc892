#include "replication/store/draft.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "replication/store/blob.h"

void gather_buf_init(struct gather_buf *d)
{
	memset(d, 0, sizeof *d);
	buf_init(&d->buf, SIZE_MAX);
}

void gather_buf_reset(struct gather_buf *d)
{
	size_t i;

	for (i = 0; i < d->n; i++)
		blob_unref(d->slices[i].blob);
	d->n = 0;
	d->slice_bytes = 0;
	buf_reset(&d->buf);
}

void gather_buf_close(struct gather_buf *d)
{
	gather_buf_reset(d);
	free(d->slices);
	buf_close(&d->buf);
	d->slices = NULL;
	d->cap = 0;
}

size_t gather_buf_len(const struct gather_buf *d)
{
	return d->buf.len + d->slice_bytes;
}

static struct blob_slice *reserve_slices(struct gather_buf *d, size_t extra)
{
	size_t cap = d->cap == 0 ? 4 : d->cap;
	struct blob_slice *slices;

	if (d->n + extra <= d->cap)
		return d->slices;
	while (cap < d->n + extra)
		cap *= 2;
	slices = realloc(d->slices, cap * sizeof *slices);
	if (slices == NULL)
		return NULL;
	d->slices = slices;
	d->cap = cap;
	return slices;
}

void gather_buf_add_blob(struct gather_buf *d, const uint8_t *blob, const uint8_t *src, size_t len)
{
	if (d->buf.st != ST_OK)
		return;
	if (reserve_slices(d, 1) == NULL) {
		d->buf.st = ST_NOMEM;
		return;
	}
	blob_ref(blob);
	d->slices[d->n++] = (struct blob_slice){d->buf.len, blob, src, len};
	d->slice_bytes += len;
}

void gather_buf_add_value(struct gather_buf *d, const uint8_t *value, size_t len)
{
	if (!is_blob_size(len)) {
		buf_bytes(&d->buf, value, len);
		return;
	}
	buf_u64(&d->buf, blob_hash(value));
	gather_buf_add_blob(d, value, value, len);
}

void gather_buf_append(struct gather_buf *d, const struct gather_buf *src)
{
	const size_t start = d->buf.len;
	size_t i;

	buf_bytes(&d->buf, src->buf.base, src->buf.len);
	if (d->buf.st != ST_OK)
		return;
	if (reserve_slices(d, src->n) == NULL && src->n > 0) {
		d->buf.st = ST_NOMEM;
		return;
	}
	for (i = 0; i < src->n; i++) {
		blob_ref(src->slices[i].blob);
		d->slices[d->n] = src->slices[i];
		d->slices[d->n++].offset += start;
	}
	d->slice_bytes += src->slice_bytes;
}

size_t gather_buf_read(const struct gather_buf *d, struct gather_buf_pos *p, uint8_t *dst,
                       size_t max)
{
	size_t copied = 0;

	while (copied < max && p->offset < gather_buf_len(d)) {
		const struct blob_slice *slice = p->slice < d->n ? &d->slices[p->slice] : NULL;
		size_t len;

		if (slice != NULL && slice->offset == p->buf_offset) {
			len = MIN(max - copied, slice->len - p->slice_offset);
			memcpy(dst + copied, slice->start + p->slice_offset, len);
			p->slice_offset += len;
			if (p->slice_offset == slice->len) {
				p->slice++;
				p->slice_offset = 0;
			}
		} else {
			len = MIN(max - copied,
			          (slice != NULL ? slice->offset : d->buf.len) - p->buf_offset);
			memcpy(dst + copied, d->buf.base + p->buf_offset, len);
			p->buf_offset += len;
		}
		copied += len;
		p->offset += len;
	}
	return copied;
}
