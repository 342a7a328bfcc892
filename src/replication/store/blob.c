#include "replication/store/blob.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

struct blob_header {
	uint64_t hash;       /* sum of the hashes of the parts written so far */
	uint64_t unverified; /* expected hash minus the hashes of the loaded parts */
	size_t len;          /* size of bytes[] */
	size_t refcount;
	uint8_t bytes[];
};

static struct blob_header *header_of(const uint8_t *blob)
{
	/* Readers hold const pointers; only the reference count of a complete blob changes.
	 * NOLINTNEXTLINE(performance-no-int-to-ptr) */
	return (struct blob_header *)(uintptr_t)(blob - offsetof(struct blob_header, bytes));
}

/* --- Blobs ----------------------------------------------------------------------------------- */

uint8_t *blob_new(size_t len)
{
	struct blob_header *header = calloc(1, sizeof *header + len);

	if (header == NULL)
		return NULL;
	header->len = len;
	header->refcount = 1;
	return header->bytes;
}

void blob_ref(const uint8_t *blob)
{
	assert(header_of(blob)->refcount > 0);
	header_of(blob)->refcount++;
}

void blob_unref(const uint8_t *blob)
{
	struct blob_header *header;

	if (blob == NULL)
		return;
	header = header_of(blob);
	assert(header->refcount > 0);
	if (--header->refcount == 0)
		free(header);
}

size_t blob_part_count(size_t len)
{
	return (len + UPLOAD_PART_BYTES - 1) / UPLOAD_PART_BYTES;
}

size_t blob_part_len(size_t len, size_t part)
{
	const size_t left = len - part * UPLOAD_PART_BYTES;

	assert(part < blob_part_count(len));
	return left < UPLOAD_PART_BYTES ? left : UPLOAD_PART_BYTES;
}

static uint64_t part_hash(const uint8_t *data, size_t len, size_t part)
{
	return XXH64(data + part * UPLOAD_PART_BYTES, blob_part_len(len, part), part + 1);
}

uint64_t blob_compute_hash(const uint8_t *data, size_t len)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < blob_part_count(len); i++)
		sum += part_hash(data, len, i);
	return sum;
}

static uint64_t copy_part(uint8_t *blob, size_t part, const uint8_t *bytes)
{
	memcpy(blob + part * UPLOAD_PART_BYTES, bytes, blob_part_len(header_of(blob)->len, part));
	return blob_part_hash(blob, part);
}

void blob_write_part(uint8_t *blob, size_t part, const uint8_t *bytes)
{
	header_of(blob)->hash += copy_part(blob, part, bytes);
}

void blob_expect_hash(uint8_t *blob, uint64_t hash)
{
	header_of(blob)->hash = hash;
	header_of(blob)->unverified = hash;
}

void blob_load_part(uint8_t *blob, size_t part, const uint8_t *bytes)
{
	header_of(blob)->unverified -= copy_part(blob, part, bytes);
}

bool blob_is_verified(const uint8_t *blob)
{
	return header_of(blob)->unverified == 0;
}

uint64_t blob_hash(const uint8_t *blob)
{
	return header_of(blob)->hash;
}

uint64_t blob_part_hash(const uint8_t *blob, size_t part)
{
	return part_hash(blob, header_of(blob)->len, part);
}

/* --- Values of any size ---------------------------------------------------------------------- */

size_t value_inline_size(size_t len)
{
	return is_blob_size(len) ? 0 : len;
}

const uint8_t *value_retain(uint8_t *inline_buf, const uint8_t *src, size_t len)
{
	if (is_blob_size(len)) {
		blob_ref(src);
		return src;
	}
	if (len > 0)
		memcpy(inline_buf, src, len);
	return inline_buf;
}

void value_release(const uint8_t *data, size_t len)
{
	if (is_blob_size(len))
		blob_unref(data);
}

uint64_t value_hash(const uint8_t *data, size_t len, uint64_t seed, bool recompute)
{
	uint64_t sum;

	if (!is_blob_size(len))
		return XXH64(data, len, seed);
	sum = recompute ? blob_compute_hash(data, len) : blob_hash(data);
	return XXH64(&sum, sizeof sum, seed);
}
