/* The values have these fields. A place is a u32 member and a u64 disk, and a time has 48 bits.
 *
 *   homes           u8 flags, u8 loss, time removal_ms, original, u64 rank, u64 generation,
 *                   u32 imported_bytes, copy, u32 stand_in, u64 former_rank, u32 claimant,
 *                   time loss_ms, time loss_generation, time told_ms, user with a u16 length
 *   home_members    u64 disk, u64 process, u8 is_retired
 *   home_deletions  u64 rank, u64 former_rank, u64 generation */
#include "gateway/placement/home_row.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/fnv.h"

enum { IS_PACKED = 1, IS_PROVISIONAL = 2, MAY_RETURN = 4, HAS_SET_ASIDE = 8 };

static bool take_i64(struct cursor *c, int64_t *ret)
{
	uint64_t value = 0;
	const bool is_taken = cursor_u64(c, &value) == ST_OK;

	*ret = (int64_t)value;
	return is_taken;
}

static void put_time(struct buf *b, int64_t unix_ms)
{
	buf_u16(b, (uint16_t)(unix_ms >> 32));
	buf_u32(b, (uint32_t)unix_ms);
}

static bool take_time(struct cursor *c, int64_t *ret)
{
	uint16_t high = 0;
	uint32_t low = 0;
	const bool is_taken = cursor_u16(c, &high) == ST_OK && cursor_u32(c, &low) == ST_OK;

	*ret = (int64_t)high << 32 | low;
	return is_taken;
}

static void put_place(struct buf *b, struct home_place place)
{
	buf_u32(b, place.member);
	buf_u64(b, place.disk);
}

static bool take_place(struct cursor *c, struct home_place *ret)
{
	return cursor_u32(c, &ret->member) == ST_OK && cursor_u64(c, &ret->disk) == ST_OK;
}

uint32_t home_member_id(const char *name)
{
	const uint32_t id = fnv32_text(FNV32_BASIS, name);

	return id == 0 ? 1 : id;
}

bool home_names_equal(const struct home_name *a, const struct home_name *b)
{
	return strcmp(a->owner, b->owner) == 0 && strcmp(a->server, b->server) == 0;
}

bool home_row_lacks_pack(const struct home_row *row, uint64_t generation, int64_t time_ms)
{
	if (generation != (uint64_t)row->loss_generation)
		return generation > (uint64_t)row->loss_generation;
	return time_ms > row->loss_ms;
}

const char *home_row_key(const struct home_name *name, char ret[HOME_KEY_SIZE])
{
	(void)snprintf(ret, HOME_KEY_SIZE, "%s/%s", name->owner, name->server);
	return ret;
}

bool home_row_parse_key(struct bytes_view key, struct home_name *ret)
{
	*ret = (struct home_name){0};
	if (key.len <= HOME_OWNER_SIZE || key.len >= HOME_KEY_SIZE ||
	    key.at[HOME_OWNER_SIZE - 1] != '/')
		return false;
	memcpy(ret->owner, key.at, HOME_OWNER_SIZE - 1);
	memcpy(ret->server, key.at + HOME_OWNER_SIZE, key.len - HOME_OWNER_SIZE);
	return true;
}

void home_row_encode(const struct home_row *row, struct buf *out)
{
	buf_u8(out, (row->is_packed ? IS_PACKED : 0) | (row->is_provisional ? IS_PROVISIONAL : 0) |
	                (row->may_return ? MAY_RETURN : 0) |
	                (row->has_set_aside ? HAS_SET_ASIDE : 0));
	buf_u8(out, (uint8_t)row->loss);
	put_time(out, row->removal_ms);
	put_place(out, row->original);
	buf_u64(out, (uint64_t)row->rank);
	buf_u64(out, row->generation);
	buf_u32(out, row->imported_bytes);
	put_place(out, row->copy);
	buf_u32(out, row->stand_in);
	buf_u64(out, (uint64_t)row->former_rank);
	buf_u32(out, row->claimant);
	put_time(out, row->loss_ms);
	put_time(out, row->loss_generation);
	put_time(out, row->told_ms);
	buf_text16(out, row->user);
}

bool home_row_decode(const struct table_row *stored, struct home_row *ret)
{
	struct cursor c = cursor_of(stored->value.at, stored->value.len);
	uint8_t flags;
	uint8_t loss;

	*ret = (struct home_row){.revision = stored->revision};
	if (!home_row_parse_key(stored->key, &ret->name) || cursor_u8(&c, &flags) != ST_OK ||
	    cursor_u8(&c, &loss) != ST_OK || loss > HOME_LOSS_UNDONE)
		return false;
	ret->is_packed = (flags & IS_PACKED) != 0;
	ret->is_provisional = (flags & IS_PROVISIONAL) != 0;
	ret->may_return = (flags & MAY_RETURN) != 0;
	ret->has_set_aside = (flags & HAS_SET_ASIDE) != 0;
	ret->loss = loss;
	return take_time(&c, &ret->removal_ms) && take_place(&c, &ret->original) &&
	       take_i64(&c, &ret->rank) && cursor_u64(&c, &ret->generation) == ST_OK &&
	       cursor_u32(&c, &ret->imported_bytes) == ST_OK && take_place(&c, &ret->copy) &&
	       cursor_u32(&c, &ret->stand_in) == ST_OK && take_i64(&c, &ret->former_rank) &&
	       cursor_u32(&c, &ret->claimant) == ST_OK && take_time(&c, &ret->loss_ms) &&
	       take_time(&c, &ret->loss_generation) && take_time(&c, &ret->told_ms) &&
	       cursor_text16(&c, ret->user, sizeof ret->user) == ST_OK;
}

enum member_flag { IS_RETIRED = 1, HAS_REPORTED = 2 };

void home_member_encode(const struct home_member *member, struct buf *out)
{
	buf_u64(out, member->disk);
	buf_u64(out, member->process);
	buf_u8(out,
	       (member->is_retired ? IS_RETIRED : 0) | (member->has_reported ? HAS_REPORTED : 0));
}

bool home_member_decode(const struct table_row *stored, struct home_member *ret)
{
	struct cursor c = cursor_of(stored->value.at, stored->value.len);
	uint8_t flags;

	*ret = (struct home_member){.revision = stored->revision};
	if (stored->key.len >= sizeof ret->name || cursor_u64(&c, &ret->disk) != ST_OK ||
	    cursor_u64(&c, &ret->process) != ST_OK || cursor_u8(&c, &flags) != ST_OK)
		return false;
	memcpy(ret->name, stored->key.at, stored->key.len);
	ret->id = home_member_id(ret->name);
	ret->is_retired = (flags & IS_RETIRED) != 0;
	ret->has_reported = (flags & HAS_REPORTED) != 0;
	return true;
}

const char *home_deletion_key(const struct home_name *name, int64_t rank,
                              char ret[HOME_DELETION_KEY_SIZE])
{
	(void)snprintf(ret, HOME_DELETION_KEY_SIZE, "%s/%s/%016" PRIx64, name->owner, name->server,
	               (uint64_t)rank);
	return ret;
}

void home_deletion_encode(const struct home_deletion *deletion, struct buf *out)
{
	buf_u64(out, (uint64_t)deletion->rank);
	buf_u64(out, (uint64_t)deletion->former_rank);
	buf_u64(out, deletion->generation);
}

bool home_deletion_decode(const struct table_row *stored, struct home_deletion *ret)
{
	struct cursor c = cursor_of(stored->value.at, stored->value.len);

	return take_i64(&c, &ret->rank) && take_i64(&c, &ret->former_rank) &&
	       cursor_u64(&c, &ret->generation) == ST_OK;
}
