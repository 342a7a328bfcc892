/* Fuzz the on-disk formats: open segments, Raft metadata and its checksum files, snapshot metadata
 * and the commit checkpoint. The first byte selects the decoder. */
#include <assert.h>
#include <stdint.h>
#include <string.h>

#include "replication/consensus/commit_checkpoint_format.h"
#include "replication/consensus/disk_format.h"
#include "replication/consensus/metadata_checksum.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void fuzz_segment(const uint8_t *data, size_t size)
{
	struct segment_scan scan;

	segment_scan(data, size, &scan);
	assert(scan.valid_len <= size && (scan.batches == 0 || scan.valid_len > SEGMENT_WORD));
	assert(scan.dirty || (!scan.truncated && !scan.has_later_batch));
	assert(!scan.has_later_batch ||
	       (scan.later_batch_offset >= scan.valid_len && scan.later_batch_offset < size));
}

/* Check that decoding and encoding a metadata checksum file reproduces the input. */
static void fuzz_metadata_checksum(const uint8_t *data, size_t size)
{
	uint8_t encoded[METADATA_CHECKSUM_BYTES];
	struct metadata_checksum checksum;

	if (metadata_checksum_decode(data, size, &checksum) != ST_OK)
		return;
	metadata_checksum_encode(&checksum, encoded);
	assert(size == METADATA_CHECKSUM_BYTES && memcmp(encoded, data, size) == 0);
}

static void fuzz_commit_checkpoint(const uint8_t *data, size_t size)
{
	uint8_t encoded[COMMIT_CHECKPOINT_BYTES];
	struct commit_checkpoint checkpoint;

	if (commit_checkpoint_decode(data, size, &checkpoint) != ST_OK)
		return;
	commit_checkpoint_encode(&checkpoint, encoded);
	assert(size == COMMIT_CHECKPOINT_BYTES && memcmp(encoded, data, size) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct metadata metadata;

	if (size < 1)
		return 0;
	switch (data[0] % 5) {
	case 0:
		fuzz_segment(data + 1, size - 1);
		break;
	case 1:
		fuzz_metadata_checksum(data + 1, size - 1);
		break;
	case 2:
		if (metadata_decode(data + 1, size - 1, &metadata) == ST_OK)
			assert(metadata.version > 0);
		break;
	case 3:
		(void)!snapshot_meta_check(data + 1, size - 1);
		break;
	default:
		fuzz_commit_checkpoint(data + 1, size - 1);
	}
	return 0;
}
