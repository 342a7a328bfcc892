#include "store/blob.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "base/queue.h"

struct large {
	uint64_t hash;    /* sum of the hashes of the parts written so far */
	uint64_t claimed; /* expected hash minus the hashes of the loaded parts */
	size_t len;       /* size of bytes[] */
	size_t holders;
	uint8_t bytes[];
};

static struct large *of(const uint8_t *large)
{
	/* Readers have const bytes; only the count of holders changes once all parts are there.
	 * NOLINTNEXTLINE(performance-no-int-to-ptr) */
	return (struct large *)(uintptr_t)(large - offsetof(struct large, bytes));
}

/* --- Blobs ----------------------------------------------------------------------------------- */

uint8_t *large_new(size_t len)
{
	struct large *l = calloc(1, sizeof *l + len);

	if (l == NULL)
		return NULL;
	l->len = len;
	l->holders = 1;
	return l->bytes;
}

void large_hold(const uint8_t *large)
{
	assert(of(large)->holders > 0);
	of(large)->holders++;
}

void large_release(const uint8_t *large)
{
	struct large *l;

	if (large == NULL)
		return;
	l = of(large);
	assert(l->holders > 0);
	if (--l->holders == 0)
		free(l);
}

size_t large_parts(size_t len)
{
	return (len + UPLOAD_PART_BYTES - 1) / UPLOAD_PART_BYTES;
}

size_t large_part_len(size_t len, size_t part)
{
	const size_t left = len - part * UPLOAD_PART_BYTES;

	assert(part < large_parts(len));
	return left < UPLOAD_PART_BYTES ? left : UPLOAD_PART_BYTES;
}

static uint64_t part_hash(const uint8_t *text, size_t len, size_t part)
{
	return XXH64(text + part * UPLOAD_PART_BYTES, large_part_len(len, part), part + 1);
}

uint64_t large_sum(const uint8_t *text, size_t len)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < large_parts(len); i++)
		sum += part_hash(text, len, i);
	return sum;
}

static uint64_t put_part(uint8_t *large, size_t part, const uint8_t *bytes)
{
	memcpy(large + part * UPLOAD_PART_BYTES, bytes, large_part_len(of(large)->len, part));
	return large_part_hash(large, part);
}

void large_write(uint8_t *large, size_t part, const uint8_t *bytes)
{
	of(large)->hash += put_part(large, part, bytes);
}

void large_claim(uint8_t *large, uint64_t sum)
{
	of(large)->hash = sum;
	of(large)->claimed = sum;
}

void large_prove(uint8_t *large, size_t part, const uint8_t *bytes)
{
	of(large)->claimed -= put_part(large, part, bytes);
}

bool large_is_proved(const uint8_t *large)
{
	return of(large)->claimed == 0;
}

uint64_t large_hash(const uint8_t *large)
{
	return of(large)->hash;
}

uint64_t large_part_hash(const uint8_t *large, size_t part)
{
	return part_hash(large, of(large)->len, part);
}

/* --- Values of any size ---------------------------------------------------------------------- */

size_t text_room(size_t len)
{
	return is_large(len) ? 0 : len;
}

const uint8_t *text_keep(uint8_t *room, const uint8_t *from, size_t len)
{
	if (is_large(len)) {
		large_hold(from);
		return from;
	}
	if (len > 0)
		memcpy(room, from, len);
	return room;
}

void text_drop(const uint8_t *text, size_t len)
{
	if (is_large(len))
		large_release(text);
}

uint64_t text_hash(const uint8_t *text, size_t len, uint64_t seed, bool recount)
{
	uint64_t sum;

	if (!is_large(len))
		return XXH64(text, len, seed);
	sum = recount ? large_sum(text, len) : large_hash(text);
	return XXH64(&sum, sizeof sum, seed);
}
