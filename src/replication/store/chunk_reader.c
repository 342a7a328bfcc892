#include "replication/store/chunk_reader.h"

#include <stdlib.h>

#include "replication/store/blob.h"

void chunk_reader_close(struct chunk_reader *r)
{
	for (size_t i = 0; i < r->n; i++)
		blob_unref(r->copies[i].blob);
	free(r->copies);
	r->copies = NULL;
	r->n = 0;
	r->cap = 0;
	r->done = 0;
}

enum status chunk_reader_defer_copy(struct chunk_reader *r, uint8_t *blob, size_t part,
                                    const uint8_t *src)
{
	if (r->n == r->cap) {
		const size_t cap = r->cap == 0 ? 16 : 2 * r->cap;
		struct deferred_copy *copies = realloc(r->copies, cap * sizeof *copies);

		if (copies == NULL)
			return ST_NOMEM;
		r->copies = copies;
		r->cap = cap;
	}
	blob_ref(blob);
	r->copies[r->n++] = (struct deferred_copy){blob, part, src};
	return ST_OK;
}

enum status chunk_reader_read_value(struct chunk_reader *r, struct cursor *c, size_t len,
                                    size_t max, const uint8_t **ret)
{
	const uint8_t *bytes;
	enum status st = ST_OK;
	uint64_t checksum = 0;
	uint8_t *blob;

	if (len > max || (is_blob_size(len) && cursor_u64(c, &checksum) != ST_OK) ||
	    cursor_bytes(c, len, &bytes) != ST_OK)
		return ST_MALFORMED;
	if (!is_blob_size(len)) {
		*ret = bytes;
		return ST_OK;
	}
	blob = blob_new(len);
	if (blob == NULL)
		return ST_NOMEM;
	blob_expect_hash(blob, checksum);
	for (size_t i = 0; i < blob_part_count(len) && st == ST_OK; i++)
		st = chunk_reader_defer_copy(r, blob, i, bytes + i * UPLOAD_PART_BYTES);
	if (st != ST_OK) {
		blob_unref(blob);
		return st;
	}
	*ret = blob;
	return ST_OK;
}

enum status chunk_reader_step(struct chunk_reader *r, size_t budget)
{
	for (size_t copied = 0; r->done < r->n; copied += UPLOAD_PART_BYTES) {
		const struct deferred_copy *p = &r->copies[r->done];

		if (copied >= budget)
			return ST_BUSY;
		blob_load_part(p->blob, p->part, p->src);
		r->done++;
	}
	for (size_t i = 0; i < r->n; i++) {
		if (!blob_is_verified(r->copies[i].blob))
			return ST_MALFORMED;
	}
	return ST_OK;
}
