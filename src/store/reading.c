#include "store/reading.h"

#include <stdlib.h>

#include "store/blob.h"

void reading_close(struct reading *r)
{
	for (size_t i = 0; i < r->n; i++)
		large_release(r->parts[i].large);
	free(r->parts);
	r->parts = NULL;
	r->n = 0;
	r->cap = 0;
	r->done = 0;
}

enum status reading_add(struct reading *r, uint8_t *large, size_t part, const uint8_t *from)
{
	if (r->n == r->cap) {
		const size_t cap = r->cap == 0 ? 16 : 2 * r->cap;
		struct reading_part *parts = realloc(r->parts, cap * sizeof *parts);

		if (parts == NULL)
			return ST_NOMEM;
		r->parts = parts;
		r->cap = cap;
	}
	large_hold(large);
	r->parts[r->n++] = (struct reading_part){large, part, from};
	return ST_OK;
}

enum status reading_text(struct reading *r, struct cursor *c, size_t len, size_t max,
                         const uint8_t **ret)
{
	const uint8_t *bytes;
	enum status st = ST_OK;
	uint64_t sum = 0;
	uint8_t *large;

	if (len > max || (is_large(len) && cursor_u64(c, &sum) != ST_OK) ||
	    cursor_bytes(c, len, &bytes) != ST_OK)
		return ST_MALFORMED;
	if (!is_large(len)) {
		*ret = bytes;
		return ST_OK;
	}
	large = large_new(len);
	if (large == NULL)
		return ST_NOMEM;
	large_claim(large, sum);
	for (size_t i = 0; i < large_parts(len) && st == ST_OK; i++)
		st = reading_add(r, large, i, bytes + i * UPLOAD_PART_BYTES);
	if (st != ST_OK) {
		large_release(large);
		return st;
	}
	*ret = large;
	return ST_OK;
}

enum status reading_step(struct reading *r, size_t bytes)
{
	for (size_t did = 0; r->done < r->n; did += UPLOAD_PART_BYTES) {
		const struct reading_part *p = &r->parts[r->done];

		if (did >= bytes)
			return ST_BUSY;
		large_prove(p->large, p->part, p->from);
		r->done++;
	}
	for (size_t i = 0; i < r->n; i++) {
		if (!large_is_proved(r->parts[i].large))
			return ST_MALFORMED;
	}
	return ST_OK;
}
