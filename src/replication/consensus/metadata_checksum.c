#include "replication/consensus/metadata_checksum.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/os/atomic_file.h"
#include "replication/consensus/crc.h"

enum {
	SLOTS = 2,         /* libraft alternates between metadata1 and metadata2 */
	PATH_BYTES = 1024, /* directory plus file name; enforced by storage_open() */
};

#define METADATA_CHECKSUM_MAGIC UINT64_C(0x314c414553524c45) /* "ELRSEAL1" */

/* A metadata file and its checksum file, as read from disk. */
struct slot {
	enum status metadata_st; /* ST_OK, ST_NOT_FOUND (missing or short) or ST_CORRUPT */
	enum status record_st;   /* same values as metadata_st */
	struct metadata metadata;
	struct metadata_checksum record;
};

/* Odd versions are in metadata1. */
static unsigned slot_for_version(uint64_t version)
{
	return version % 2 == 1 ? 0 : 1;
}

void metadata_checksum_encode(const struct metadata_checksum *record,
                              uint8_t ret[METADATA_CHECKSUM_BYTES])
{
	disk_put_u64(ret, METADATA_CHECKSUM_MAGIC);
	disk_put_u64(ret + 8, record->metadata.version);
	disk_put_u64(ret + 16, record->metadata.term);
	disk_put_u64(ret + 24, record->metadata.vote);
	disk_put_u64(ret + 32, record->placeholder ? 1 : 0);
	disk_put_u64(ret + 40, crc_compute(ret, 40));
}

enum status metadata_checksum_decode(const uint8_t *bytes, size_t len,
                                     struct metadata_checksum *ret)
{
	if (len < METADATA_CHECKSUM_BYTES)
		return ST_NOT_FOUND;
	if (len > METADATA_CHECKSUM_BYTES || disk_get_u64(bytes) != METADATA_CHECKSUM_MAGIC ||
	    disk_get_u64(bytes + 32) > 1 || disk_get_u64(bytes + 40) != crc_compute(bytes, 40))
		return ST_CORRUPT;
	ret->metadata.version = disk_get_u64(bytes + 8);
	ret->metadata.term = disk_get_u64(bytes + 16);
	ret->metadata.vote = disk_get_u64(bytes + 24);
	ret->placeholder = disk_get_u64(bytes + 32) == 1;
	return ST_OK;
}

static void slot_path(const char *dir, unsigned slot, const char *suffix, char ret[PATH_BYTES])
{
	(void)snprintf(ret, PATH_BYTES, "%s/metadata%u%s", dir, slot + 1, suffix);
}

/* Read up to cap bytes of a file. A missing file is treated as empty. */
static enum status read_small_file(const char *path, uint8_t *ret, size_t cap, size_t *ret_len)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n;

	if (fd < 0 && errno != ENOENT)
		return ST_IO;
	n = fd < 0 ? 0 : read(fd, ret, cap);
	if (fd >= 0)
		close(fd);
	if (n < 0)
		return ST_IO;
	*ret_len = (size_t)n;
	return ST_OK;
}

static enum status read_slot(const char *dir, unsigned i, struct slot *ret)
{
	uint8_t bytes[METADATA_CHECKSUM_BYTES + 1];
	char path[PATH_BYTES];
	size_t len;

	slot_path(dir, i, "", path);
	if (read_small_file(path, bytes, METADATA_BYTES + 1, &len) != ST_OK)
		return ST_IO;
	ret->metadata_st = metadata_decode(bytes, len, &ret->metadata);
	slot_path(dir, i, ".seal", path);
	if (read_small_file(path, bytes, sizeof bytes, &len) != ST_OK)
		return ST_IO;
	ret->record_st = metadata_checksum_decode(bytes, len, &ret->record);
	if (ret->metadata_st == ST_OK && slot_for_version(ret->metadata.version) != i)
		ret->metadata_st = ST_CORRUPT;
	if (ret->record_st == ST_OK && slot_for_version(ret->record.metadata.version) != i)
		ret->record_st = ST_CORRUPT;
	return ST_OK;
}

static bool metadata_equal(const struct metadata *a, const struct metadata *b)
{
	return a->version == b->version && a->term == b->term && a->vote == b->vote;
}

static enum status report_corruption(unsigned slot, const char *suffix, const char *reason,
                                     char errmsg[METADATA_ERRMSG_MAX])
{
	(void)snprintf(errmsg, METADATA_ERRMSG_MAX, "metadata%u%s, byte 0: %s", slot + 1, suffix,
	               reason);
	return ST_CORRUPT;
}

/* Return the slot of the newest valid checksum record that is not a placeholder, or -1. */
static int newest_checksum_slot(const struct slot slots[SLOTS])
{
	int newest = -1;
	int i;

	for (i = 0; i < SLOTS; i++) {
		if (slots[i].record_st != ST_OK || slots[i].record.placeholder)
			continue;
		if (newest < 0 ||
		    slots[i].record.metadata.version > slots[newest].record.metadata.version)
			newest = i;
	}
	return newest;
}

/* Accept the metadata that libraft would load. Used if the directory is new, predates checksum
 * files, or their creation was interrupted. */
static enum status verify_without_checksums(const struct slot slots[SLOTS], struct metadata *ret,
                                            char errmsg[METADATA_ERRMSG_MAX])
{
	struct metadata newest = {0};
	unsigned i;

	for (i = 0; i < SLOTS; i++) {
		if (slots[i].metadata_st == ST_CORRUPT)
			return report_corruption(i, "", "invalid term and vote record", errmsg);
		if (slots[i].metadata_st == ST_OK && slots[i].metadata.version > newest.version)
			newest = slots[i].metadata;
	}
	*ret = newest;
	return ST_OK;
}

/* Verify both slots, given the one with the newest checksum record. Sets *undo if the other holds
 * an update whose checksum was never written. */
static enum status verify_with_checksums(const struct slot slots[SLOTS], unsigned newest,
                                         bool *undo, char errmsg[METADATA_ERRMSG_MAX])
{
	const struct slot *n = &slots[newest];
	const struct slot *o = &slots[1 - newest];
	const uint64_t version = n->record.metadata.version;

	if (n->metadata_st != ST_OK || !metadata_equal(&n->metadata, &n->record.metadata))
		return report_corruption(newest, "", "term and vote do not match the checksum file",
		                         errmsg);
	if (o->record_st != ST_OK || o->record.metadata.version + 1 != version)
		return report_corruption(1 - newest, ".seal",
		                         "checksum file is missing or out of sequence", errmsg);
	*undo = o->metadata_st == ST_OK && o->metadata.version == version + 1;
	if (*undo || o->metadata_st == ST_NOT_FOUND)
		return ST_OK;
	if (o->metadata_st != ST_OK || o->metadata.version + 1 != version ||
	    (!o->record.placeholder && !metadata_equal(&o->metadata, &o->record.metadata)))
		return report_corruption(1 - newest, "",
		                         "term and vote do not match the checksum file", errmsg);
	return ST_OK;
}

static enum status roll_back_update(const char *dir, unsigned slot,
                                    char errmsg[METADATA_ERRMSG_MAX])
{
	char path[PATH_BYTES];

	slot_path(dir, slot, "", path);
	if (unlink(path) == 0 && fsync_directory(dir) == ST_OK)
		return ST_OK;
	(void)snprintf(errmsg, METADATA_ERRMSG_MAX, "cannot roll back metadata%u: %s", slot + 1,
	               strerror(errno));
	return ST_IO;
}

enum status metadata_checksum_verify(const char *dir, struct metadata *ret, bool *has_checksums,
                                     char errmsg[METADATA_ERRMSG_MAX])
{
	struct slot slots[SLOTS];
	bool undo = false;
	int newest;
	int i;

	for (i = 0; i < SLOTS; i++) {
		if (read_slot(dir, (unsigned)i, &slots[i]) != ST_OK) {
			(void)snprintf(errmsg, METADATA_ERRMSG_MAX, "cannot read metadata%d: %s",
			               i + 1, strerror(errno));
			return ST_IO;
		}
	}
	for (i = 0; i < SLOTS; i++) {
		if (slots[i].record_st == ST_CORRUPT)
			return report_corruption((unsigned)i, ".seal",
			                         "the checksum does not match", errmsg);
	}
	newest = newest_checksum_slot(slots);
	*has_checksums = newest >= 0;
	if (newest < 0)
		return verify_without_checksums(slots, ret, errmsg);
	if (verify_with_checksums(slots, (unsigned)newest, &undo, errmsg) != ST_OK)
		return ST_CORRUPT;
	*ret = slots[newest].record.metadata;
	return undo ? roll_back_update(dir, 1 - (unsigned)newest, errmsg) : ST_OK;
}

static enum status write_checksum_file(const char *dir, unsigned slot,
                                       const struct metadata_checksum *record)
{
	uint8_t bytes[METADATA_CHECKSUM_BYTES];
	char path[PATH_BYTES];
	bool ok;
	int fd;

	metadata_checksum_encode(record, bytes);
	slot_path(dir, slot, ".seal", path);
	fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		return ST_IO;
	ok = file_write_all(fd, bytes, sizeof bytes) == ST_OK && fdatasync(fd) == 0;
	close(fd);
	return ok ? ST_OK : ST_IO;
}

enum status metadata_checksum_store(const char *dir, const struct metadata *metadata, bool first,
                                    char errmsg[METADATA_ERRMSG_MAX])
{
	const struct metadata_checksum record = {.metadata = *metadata};
	const struct metadata_checksum placeholder = {
	    .metadata = {.version = metadata->version - 1}, .placeholder = true};
	const unsigned slot = slot_for_version(metadata->version);
	enum status st = ST_OK;

	if (first)
		st = write_checksum_file(dir, 1 - slot, &placeholder);
	if (st == ST_OK)
		st = write_checksum_file(dir, slot, &record);
	if (st == ST_OK && first)
		st = fsync_directory(dir);
	if (st != ST_OK)
		(void)snprintf(errmsg, METADATA_ERRMSG_MAX, "metadata%u.seal: %s", slot + 1,
		               strerror(errno));
	return st;
}
