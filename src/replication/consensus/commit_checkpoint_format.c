#include "replication/consensus/commit_checkpoint_format.h"

#include "replication/consensus/crc.h"
#include "replication/consensus/limits.h"

#define CHECKPOINT_MAGIC UINT64_C(0x314b52414d524c45) /* "ELRMARK1" */

void commit_checkpoint_encode(const struct commit_checkpoint *checkpoint,
                              uint8_t ret[COMMIT_CHECKPOINT_BYTES])
{
	disk_put_u64(ret, CHECKPOINT_MAGIC);
	disk_put_u64(ret + 8, checkpoint->member_id);
	disk_put_u64(ret + 16, checkpoint->index);
	disk_put_u64(ret + 24, checkpoint->term);
	disk_put_u64(ret + 32, crc_compute(ret, 32));
}

enum status commit_checkpoint_decode(const uint8_t *bytes, size_t len,
                                     struct commit_checkpoint *ret)
{
	if (len != COMMIT_CHECKPOINT_BYTES || disk_get_u64(bytes) != CHECKPOINT_MAGIC ||
	    disk_get_u64(bytes + 32) != crc_compute(bytes, 32))
		return ST_NOT_FOUND;
	ret->member_id = disk_get_u64(bytes + 8);
	ret->index = disk_get_u64(bytes + 16);
	ret->term = disk_get_u64(bytes + 24);
	if (ret->index == 0 || ret->index > INDEX_MAX || ret->term == 0 || ret->term > TERM_MAX)
		return ST_NOT_FOUND;
	return ST_OK;
}

enum { TERM_STARTS_BYTES = TERM_HISTORY_BYTES - 8 };

void term_history_encode(const struct term_history *history, uint8_t ret[TERM_HISTORY_BYTES])
{
	for (size_t i = 0; i < TERM_HISTORY_MAX; i++) {
		disk_put_u64(ret + 16 * i, history->starts[i].index);
		disk_put_u64(ret + 16 * i + 8, history->starts[i].term);
	}
	disk_put_u64(ret + TERM_STARTS_BYTES, crc_compute(ret, TERM_STARTS_BYTES));
}

void term_history_decode(const uint8_t *bytes, size_t len, struct term_history *ret)
{
	*ret = (struct term_history){0};
	if (len != TERM_HISTORY_BYTES ||
	    disk_get_u64(bytes + TERM_STARTS_BYTES) != crc_compute(bytes, TERM_STARTS_BYTES))
		return;
	for (size_t i = 0; i < TERM_HISTORY_MAX; i++) {
		ret->starts[i].index = disk_get_u64(bytes + 16 * i);
		ret->starts[i].term = disk_get_u64(bytes + 16 * i + 8);
	}
}
