#include <errno.h>
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "disk_node.h"
#include "lib/base/prng.h"
#include "replication/consensus/crc.h"
#include "replication/consensus/disk_format.h"
#include "replication/consensus/segment.h"
#include "testing.h"

enum { EXTENTS = 64, BYTES = 1024 * 1024 + 4096 };

static int create_file(const char *dir, const char *name)
{
	char path[DISK_DIR_MAX + 32];
	int fd;

	snprintf(path, sizeof path, "%s/%s", dir, name);
	fd = open(path, O_WRONLY | O_CREAT | O_EXCL, 0600);
	assert_true(fd >= 0);
	return fd;
}

/* Return true if the file has extents and none is marked unwritten. *known is set to false if the
 * FIEMAP ioctl fails. */
static bool is_written(int fd, bool *known)
{
	struct fiemap *map = calloc(1, sizeof *map + EXTENTS * sizeof map->fm_extents[0]);
	bool written = true;

	assert_non_null(map);
	map->fm_length = FIEMAP_MAX_OFFSET;
	map->fm_flags = FIEMAP_FLAG_SYNC;
	map->fm_extent_count = EXTENTS;
	*known = ioctl(fd, FS_IOC_FIEMAP, map) == 0;
	for (unsigned i = 0; *known && i < map->fm_mapped_extents; i++)
		written &= (map->fm_extents[i].fe_flags & FIEMAP_EXTENT_UNWRITTEN) == 0;
	written &= map->fm_mapped_extents > 0;
	free(map);
	return written;
}

TEST(open_segment_has_no_unwritten_extents)
{
	char dir[DISK_DIR_MAX];
	bool known;
	int fd;

	disk_dir_make(dir);
	fd = create_file(dir, "open-7");
	assert_true(segment_is_open(fd));
	assert_int_equal(segment_allocate(fd, 0, BYTES), 0);
	assert_int_equal(lseek(fd, 0, SEEK_END), BYTES);
	assert_true((fcntl(fd, F_GETFL) & O_DIRECT) == 0);
	assert_true(is_written(fd, &known) || !known);
	close(fd);
	disk_dir_remove(dir);
}

/* Allocate a segment after `large` commands of 20 kB and `small` ones of 256 bytes. */
static void expect_fill(unsigned large, unsigned small, bool filled)
{
	char dir[DISK_DIR_MAX];
	bool known;
	int fd;

	for (unsigned i = 0; i < large + small; i++)
		segment_count_command(i < large ? 20000 : 256);
	disk_dir_make(dir);
	fd = create_file(dir, "open-7");
	assert_int_equal(segment_allocate(fd, 0, BYTES), 0);
	assert_true(is_written(fd, &known) == filled || !known);
	close(fd);
	disk_dir_remove(dir);
}

TEST(segment_is_not_filled_after_mostly_large_commands)
{
	expect_fill(100, 200, false);
	expect_fill(1, 100, true);
}

TEST(other_files_are_only_allocated)
{
	char dir[DISK_DIR_MAX];
	bool known;
	int fd;

	disk_dir_make(dir);
	fd = create_file(dir, "metadata1");
	assert_false(segment_is_open(fd));
	assert_int_equal(segment_allocate(fd, 0, BYTES), 0);
	assert_int_equal(lseek(fd, 0, SEEK_END), BYTES);
	assert_true(!is_written(fd, &known) || !known);
	close(fd);
	disk_dir_remove(dir);
}

TEST(failed_allocation_returns_errno)
{
	char dir[DISK_DIR_MAX];
	int fd;

	disk_dir_make(dir);
	fd = create_file(dir, "open-7");
	assert_int_equal(segment_allocate(fd, 0, 0), EINVAL);
	close(fd);
	assert_int_equal(segment_allocate(fd, 0, BYTES), EBADF);
	disk_dir_remove(dir);
}

/* Without a spare file descriptor, the segment would be left half-created and stop the node, so the
 * allocation must fail. */
TEST(allocation_fails_without_spare_descriptor)
{
	char dir[DISK_DIR_MAX];
	struct rlimit before;
	struct rlimit none;
	int fd;

	disk_dir_make(dir);
	fd = create_file(dir, "open-7");
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
	none = before;
	none.rlim_cur = 3;
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &none), 0);
	assert_int_equal(segment_allocate(fd, 0, BYTES), EMFILE);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
	assert_int_equal(segment_allocate(fd, 0, BYTES), 0);
	close(fd);
	disk_dir_remove(dir);
}

/* Checks that the linker routes libraft's own allocation call to segment_allocate(). */
TEST(segments_created_by_libraft_are_zero_filled)
{
	static const uint8_t zeros[4096];
	char dir[DISK_DIR_MAX];
	char path[DISK_DIR_MAX + 32];
	uint8_t block[sizeof zeros];
	struct disk_group g;
	const char *reason = "";
	bool known;
	int fd;

	disk_dir_make(dir);
	disk_group_init(&g, 1, dir);
	assert_int_equal(disk_node_start(&g, 0, &reason), ST_OK);
	snprintf(path, sizeof path, "%s/0/open-2", dir);
	assert_true(segment_exists(dir, "0"));
	fd = open(path, O_RDONLY);
	assert_true(fd >= 0);
	assert_int_equal(lseek(fd, 0, SEEK_END), SEGMENT_BYTES_MAX);
	assert_true(is_written(fd, &known) || !known);
	for (off_t at = 0; at < SEGMENT_BYTES_MAX; at += (off_t)sizeof block) {
		assert_int_equal(pread(fd, block, sizeof block, at), sizeof block);
		assert_memory_equal(block, zeros, sizeof block);
	}
	close(fd);
	disk_group_close(&g);
	disk_dir_remove(dir);
}

/* libraft's own function, and the one that the linker gives to libraft instead. */
unsigned original_crc(const void *bytes, size_t len, unsigned initial) __asm__("__real_byteCrc32");
unsigned linked_crc(const void *bytes, size_t len, unsigned initial) __asm__("byteCrc32");

/* Every length and alignment divides the bytes differently into slices. */
TEST(checksum_equals_that_of_libraft)
{
	uint8_t *bytes = malloc(BYTES);
	struct prng generator = {0};

	for (size_t i = 0; i < BYTES; i++)
		bytes[i] = (uint8_t)prng_next(&generator);
	for (size_t len = 0; len < BYTES - 64; len += len < 2100 ? 1 : len / 3) {
		const uint8_t *at = bytes + prng_next(&generator) % 64;
		const unsigned initial = (unsigned)prng_next(&generator);

		assert_int_equal(crc_compute(at, len), original_crc(at, len, 0));
		assert_int_equal(linked_crc(at, len, initial), original_crc(at, len, initial));
	}
	free(bytes);
}
