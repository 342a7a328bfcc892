/* The ranks of homes. test/sandbox/test_homes.py covers how the nodes use them. */
#include "testing.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/array.h"
#include "upstream/sandbox/deletion.h"
#include "upstream/sandbox/home_entry.h"

#define ENTRY "homes/id"
#define HOME  ENTRY "/home"

static char top[PATH_MAX];

static void make_directory(const char *path)
{
	assert_int_equal(mkdir(path, S_IRWXU), 0);
}

static void make_file(const char *path, time_t written_s)
{
	const struct timespec times[2] = {{.tv_sec = written_s}, {.tv_sec = written_s}};
	const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);

	assert_true(fd >= 0);
	assert_int_equal(close(fd), 0);
	assert_int_equal(utimensat(AT_FDCWD, path, times, 0), 0);
}

static void make_entry(bool is_placed)
{
	(void)snprintf(top, sizeof top, "/tmp/erlmcp-home-entry-XXXXXX");
	assert_non_null(mkdtemp(top));
	assert_int_equal(chdir(top), 0);
	make_directory("homes");
	make_directory("homes/" HOME_CLAIMS_DIRECTORY);
	make_directory(ENTRY);
	make_directory(HOME);
	if (is_placed)
		assert_int_equal(home_fact_create(ENTRY, HOME_FACT_REMOVAL, "0"), 0);
}

static void remove_entry(void)
{
	assert_int_equal(chdir("/"), 0);
	assert_int_equal(deletion_empty_directory(top), 0);
	assert_int_equal(rmdir(top), 0);
}

static int64_t find_rank(void)
{
	int64_t rank;

	assert_int_equal(home_entry_rank(ENTRY, &rank), 0);
	return rank;
}

TEST(caches_and_packages_are_not_the_users_files)
{
	make_entry(true);
	make_directory(HOME "/go");
	make_directory(HOME "/go/pkg");
	make_directory(HOME "/go/pkg/mod");
	make_file(HOME "/go/pkg/mod/module", 1);
	make_directory(HOME "/.cache");
	make_file(HOME "/.cache/index", 1);
	assert_int_equal(symlink("/homes/.packages/tool", HOME "/go/tool"), 0);
	assert_int_equal(find_rank(), 0);
	make_file(HOME "/go/pkg/notes", 1);
	assert_true(find_rank() > 0);
	remove_entry();
}

TEST(new_home_ranks_after_the_original_whatever_the_clocks_say)
{
	make_entry(true);
	assert_int_equal(
	    home_fact_create("homes/" HOME_CLAIMS_DIRECTORY, "id", "0 9000000000000000 other"), 0);
	make_file(HOME "/notes", 1);
	assert_true(find_rank() > 9000000000000000);
	remove_entry();
}

TEST(old_home_ranks_by_its_latest_write)
{
	make_entry(false);
	make_directory(HOME "/directory");
	make_file(HOME "/a", 1000);
	make_file(HOME "/directory/b", 3000);
	make_file(HOME "/c", 2000);
	assert_int_equal(find_rank(), -3000000);
	remove_entry();
}

TEST(file_dated_in_the_future_does_not_promote_an_old_home)
{
	const time_t next_year_s = time(NULL) + (time_t)365 * 86400;

	make_entry(false);
	make_file(HOME "/notes", next_year_s);
	assert_in_range(-find_rank() / 1000, 1, next_year_s - 86400);
	remove_entry();
}

/* Return the rank of an entry that was created at the time 1000, and has one file and a cache. */
static int64_t rank_old_home(off_t bytes, time_t written_s)
{
	const struct timespec created[2] = {{.tv_sec = 1000}, {.tv_sec = 1000}};
	int64_t rank;

	make_entry(false);
	assert_int_equal(home_fact_create(ENTRY, HOME_FACT_OWNER, "01"), 0);
	assert_int_equal(utimensat(AT_FDCWD, ENTRY "/owner", created, AT_SYMLINK_NOFOLLOW), 0);
	make_directory(HOME "/.cache");
	make_file(HOME "/.cache/index", 1);
	assert_int_equal(truncate(HOME "/.cache/index", bytes == 0 ? 1000 : 0), 0);
	make_file(HOME "/notes", 1);
	assert_int_equal(truncate(HOME "/notes", bytes), 0);
	make_file(HOME "/notes", written_s);
	assert_int_equal(find_rank(), -written_s * 1000);
	assert_int_equal(home_entry_rank_by_size(ENTRY, false), 0);
	rank = find_rank();
	assert_int_equal(truncate(HOME "/notes", 77), 0);
	assert_int_equal(home_entry_rank_by_size(ENTRY, false), 0);
	assert_int_equal(find_rank(), rank);
	remove_entry();
	return rank;
}

TEST(larger_old_home_precedes_a_newer_one)
{
	const off_t sizes[] = {0, 1, 8 << 20, (8 << 20) + 16384, 1L << 30, 1L << 36, 1L << 38};

	assert_true(rank_old_home(0, 1000) < 0);
	for (size_t i = 1; i < ARRAY_LEN(sizes); i++)
		assert_true(rank_old_home(sizes[i], 1000) < rank_old_home(sizes[i - 1], 9000000));
}

TEST(old_home_that_was_used_precedes_one_that_was_only_set_up)
{
	assert_true(rank_old_home(8192, 1060) < rank_old_home(8192, 1001));
}

TEST(rank_by_size_follows_a_rank_by_time)
{
	assert_true(rank_old_home(1L << 38, 9000000) > -1700000000000);
}

TEST(chosen_old_home_keeps_its_rank)
{
	make_entry(false);
	make_file(HOME "/notes", 3000);
	assert_int_equal(find_rank(), -3000000);
	assert_int_equal(home_fact_create("homes/" HOME_CLAIMS_DIRECTORY, "id", "0 -3000000 a"), 0);
	assert_int_equal(home_entry_rank_by_size(ENTRY, false), 0);
	assert_int_equal(find_rank(), -3000000);
	assert_int_equal(home_fact_replace("homes/" HOME_CLAIMS_DIRECTORY, "id", NULL), 0);
	assert_int_equal(home_fact_create(ENTRY, HOME_FACT_REMOVAL, "0"), 0);
	assert_int_equal(home_entry_rank_by_size(ENTRY, false), 0);
	assert_int_equal(find_rank(), -3000000);
	remove_entry();
}

TEST(deep_tree_is_not_searched_again)
{
	make_entry(true);
	assert_int_equal(chdir(HOME), 0);
	for (int i = 0; i < 20; i++) {
		make_directory("d");
		assert_int_equal(chdir("d"), 0);
	}
	assert_int_equal(chdir(top), 0);
	assert_true(find_rank() > 0);
	remove_entry();
}

TEST(wide_tree_is_not_searched_again)
{
	char path[64];

	make_entry(true);
	for (int i = 0; i < 1100; i++) {
		(void)snprintf(path, sizeof path, HOME "/%d", i);
		make_directory(path);
	}
	assert_true(find_rank() > 0);
	remove_entry();
}
