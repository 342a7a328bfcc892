#include "replication/consensus/disk_format.h"

#include <string.h>

#include "replication/consensus/crc.h"
#include "replication/consensus/entry_index.h"
#include "replication/consensus/limits.h"

enum {
	DISK_FORMAT_VERSION = 1,              /* libraft's only disk format */
	CHECKSUMS_BYTES = 8,                  /* header and data checksums of a batch */
	COUNT_BYTES = 8,                      /* entry count of a batch */
	ENTRY_HEADER_BYTES = 16,              /* term, type, zeros, length */
	ENTRY_TYPE_MAX = 3,                   /* command, barrier, change */
	META_HEADER_BYTES = 32,               /* format, checksum, configuration index and length */
	META_CONFIGURATION_MAX = 1024 * 1024, /* libraft's limit */
};

static uint32_t disk_get_u32(const uint8_t *bytes)
{
	return (uint32_t)bytes[0] | (uint32_t)bytes[1] << 8 | (uint32_t)bytes[2] << 16 |
	       (uint32_t)bytes[3] << 24;
}

uint64_t disk_get_u64(const uint8_t *bytes)
{
	return (uint64_t)disk_get_u32(bytes) | (uint64_t)disk_get_u32(bytes + 4) << 32;
}

void disk_put_u64(uint8_t *bytes, uint64_t value)
{
	size_t i;

	for (i = 0; i < 8; i++)
		bytes[i] = (uint8_t)(value >> (8 * i));
}

enum status metadata_decode(const uint8_t *bytes, size_t len, struct metadata *ret)
{
	if (len < METADATA_BYTES)
		return ST_NOT_FOUND;
	if (len > METADATA_BYTES || disk_get_u64(bytes) != DISK_FORMAT_VERSION ||
	    disk_get_u64(bytes + 8) == 0)
		return ST_CORRUPT;
	ret->version = disk_get_u64(bytes + 8);
	ret->term = disk_get_u64(bytes + 16);
	ret->vote = disk_get_u64(bytes + 24);
	return ST_OK;
}

static bool all_zeros(const uint8_t *bytes, size_t len)
{
	return len == 0 || (bytes[0] == 0 && memcmp(bytes, bytes + 1, len - 1) == 0);
}

/* Validate n entry headers and store the total length of their data in *ret. */
static bool entry_headers_valid(const uint8_t *headers, uint64_t n, uint64_t *ret)
{
	uint64_t data_len = 0;
	uint64_t i;

	for (i = 0; i < n; i++) {
		const uint8_t *header = headers + i * ENTRY_HEADER_BYTES;
		const uint64_t term = disk_get_u64(header);
		const uint32_t len = disk_get_u32(header + 12);

		if (term == 0 || term > TERM_MAX || header[8] == 0 || header[8] > ENTRY_TYPE_MAX ||
		    !all_zeros(header + 9, 3) || len % SEGMENT_WORD != 0)
			return false;
		data_len += len;
	}
	*ret = data_len;
	return true;
}

enum batch_state {
	BATCH_NONE,      /* no valid batch header */
	BATCH_CORRUPT,   /* intact header, so the size is known, but corrupt data */
	BATCH_TRUNCATED, /* intact header, but the file ends within the data */
	BATCH_INTACT,
};

/* Classify the batch at the start of bytes. Sets *ret_len for BATCH_INTACT and BATCH_CORRUPT. */
static enum batch_state classify_batch(const uint8_t *bytes, size_t len, size_t *ret_len)
{
	const size_t fixed = CHECKSUMS_BYTES + COUNT_BYTES;
	uint64_t n;
	uint64_t data_len;
	size_t header;

	if (len < fixed)
		return BATCH_NONE;
	n = disk_get_u64(bytes + CHECKSUMS_BYTES);
	if (n == 0 || n > (len - fixed) / ENTRY_HEADER_BYTES ||
	    !entry_headers_valid(bytes + fixed, n, &data_len))
		return BATCH_NONE;
	header = COUNT_BYTES + (size_t)n * ENTRY_HEADER_BYTES;
	if (crc_compute(bytes + CHECKSUMS_BYTES, header) != disk_get_u32(bytes))
		return BATCH_NONE;
	if (data_len > len - CHECKSUMS_BYTES - header)
		return BATCH_TRUNCATED;
	*ret_len = CHECKSUMS_BYTES + header + (size_t)data_len;
	if (crc_compute(bytes + CHECKSUMS_BYTES + header, (size_t)data_len) !=
	    disk_get_u32(bytes + 4))
		return BATCH_CORRUPT;
	return BATCH_INTACT;
}

/* Search for an intact batch after a damaged region, starting at offset. */
static void find_later_batch(const uint8_t *bytes, size_t len, size_t offset,
                             struct segment_scan *scan)
{
	size_t size;

	while (offset < len) {
		if (classify_batch(bytes + offset, len - offset, &size) == BATCH_INTACT) {
			scan->has_later_batch = true;
			scan->later_batch_offset = offset;
			return;
		}
		offset += SEGMENT_WORD;
	}
}

/* Count the entries of an intact batch, and derive the segment's first index from them. */
static void scan_entries(const uint8_t *batch, struct segment_scan *scan)
{
	const uint64_t n = disk_get_u64(batch + CHECKSUMS_BYTES);
	const uint8_t *header = batch + CHECKSUMS_BYTES + COUNT_BYTES;
	const uint8_t *data = header + n * ENTRY_HEADER_BYTES;

	for (uint64_t i = 0; i < n; i++) {
		const uint32_t len = disk_get_u32(header + 12);
		const uint64_t index = entry_index_get(header[8], data, len);

		if (scan->first_index == 0 && index > scan->entries)
			scan->first_index = index - scan->entries;
		scan->entries++;
		header += ENTRY_HEADER_BYTES;
		data += len;
	}
}

void segment_scan(const uint8_t *bytes, size_t len, struct segment_scan *ret)
{
	struct segment_scan scan = {0};
	enum batch_state found = BATCH_NONE;
	size_t size = SEGMENT_WORD;
	size_t offset = 0;

	if (len >= SEGMENT_WORD && disk_get_u64(bytes) == DISK_FORMAT_VERSION) {
		offset = SEGMENT_WORD;
		while ((found = classify_batch(bytes + offset, len - offset, &size)) ==
		       BATCH_INTACT) {
			scan.batches++;
			scan_entries(bytes + offset, &scan);
			offset += size;
		}
		scan.valid_len = offset;
		if (found != BATCH_CORRUPT)
			size = SEGMENT_WORD;
	}
	scan.dirty = !all_zeros(bytes + offset, len - offset);
	if (scan.dirty) {
		scan.truncated =
		    found == BATCH_TRUNCATED || (len != SEGMENT_BYTES_MAX && scan.batches > 0);
		find_later_batch(bytes, len, offset + size, &scan);
	}
	*ret = scan;
}

enum status snapshot_meta_check(const uint8_t *bytes, size_t len)
{
	uint64_t configuration;

	if (len < META_HEADER_BYTES || disk_get_u64(bytes) != DISK_FORMAT_VERSION)
		return ST_CORRUPT;
	configuration = disk_get_u64(bytes + 24);
	if (configuration == 0 || configuration > META_CONFIGURATION_MAX ||
	    configuration != len - META_HEADER_BYTES)
		return ST_CORRUPT;
	return crc_compute(bytes + 16, len - 16) == disk_get_u64(bytes + 8) ? ST_OK : ST_CORRUPT;
}
