/* Tests for the table of node processes. */
#include "testing.h"

#include "lib/base/peer_table.h"

struct peer {
	struct peer_entry entry;
	unsigned *releases;
};

static void release_peer(void *entry)
{
	++*((struct peer *)entry)->releases;
}

static struct peer *touch(struct peer_table *table, uint64_t process, int64_t now_us)
{
	return peer_table_touch(table, process, now_us, sizeof(struct peer));
}

TEST(a_process_keeps_its_entry)
{
	struct peer_table table = {0};
	struct peer *peer;

	assert_null(peer_table_find(&table, 7));
	peer = touch(&table, 7, 10);
	assert_int_equal(peer->entry.process, 7);
	assert_null(peer->releases);
	assert_ptr_not_equal(touch(&table, 8, 20), peer);
	assert_ptr_equal(peer_table_find(&table, 7), peer);
	assert_int_equal(peer->entry.touched_us, 10);
	assert_ptr_equal(touch(&table, 7, 30), peer);
	assert_int_equal(peer->entry.touched_us, 30);
	peer_table_close(&table);
	assert_null(peer_table_find(&table, 7));
}

TEST(a_full_table_drops_the_entry_that_was_touched_longest_ago)
{
	unsigned releases[PEER_TABLE_MAX + 1] = {0};
	struct peer_table table = {0};

	for (unsigned process = 1; process <= PEER_TABLE_MAX; process++) {
		struct peer *peer = touch(&table, process, process);

		peer->entry.release = release_peer;
		peer->releases = &releases[process];
	}
	(void)touch(&table, 1, 100);
	assert_null(touch(&table, 99, 101)->releases);
	for (unsigned process = 1; process <= PEER_TABLE_MAX; process++) {
		assert_int_equal(peer_table_find(&table, process) == NULL, process == 2);
		assert_int_equal(releases[process], process == 2);
	}
	peer_table_close(&table);
	for (unsigned process = 1; process <= PEER_TABLE_MAX; process++)
		assert_int_equal(releases[process], 1);
}
