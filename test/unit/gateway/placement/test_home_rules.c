/* What a node does about a home. test/sandbox/test_homes.py covers whole clusters. */
#include "testing.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/placement/home_list.h"
#include "gateway/placement/home_rules.h"
#include "lib/base/alloc.h"
#include "replication/table/list.h"

#define OWNER "01234567890123456789012345678901"

enum { RANK = 1000, PACKED_MS = 4000, NOW_MS = 5000 };

static const struct home_place first = {1, 10};
static const struct home_place second = {2, 20};
static const struct home_place third = {3, 30};

/* The first node has the original, and the second its copy. */
static struct home_row copied_row(void)
{
	return (struct home_row){.name = {OWNER, "notes"},
	                         .revision = 1,
	                         .original = first,
	                         .rank = RANK,
	                         .generation = 2000,
	                         .copy = second};
}

static struct home_facts facts_at(struct home_place self, int64_t rank)
{
	return (struct home_facts){.self = self, .now_ms = NOW_MS, .has_row = true, .rank = rank};
}

static void expect(const struct home_facts *facts, struct home_row *row, enum home_step step)
{
	assert_int_equal(home_rules_decide(facts, row), step);
}

/* The first node's disk is gone, and the second has made its copy the original. */
static struct home_row restored_row(void)
{
	struct home_facts facts = facts_at(second, 0);
	struct home_row row = copied_row();

	facts.is_original_gone = true;
	facts.pack_ms = PACKED_MS;
	expect(&facts, &row, HOME_STEP_WRITE);
	return row;
}

static struct home_row unpacked_row(void)
{
	struct home_row row = restored_row();
	const struct home_facts facts = facts_at(second, row.rank);

	expect(&facts, &row, HOME_STEP_WRITE);
	assert_false(row.is_packed);
	return row;
}

TEST(imported_home_gives_way_to_a_lower_rank_until_it_is_confirmed)
{
	struct home_facts later = facts_at(second, RANK + 1);
	struct home_facts earlier = facts_at(first, RANK);
	const struct home_facts earliest = facts_at(third, RANK - 1);
	struct home_row row = {0};

	later.has_row = false;
	expect(&later, &row, HOME_STEP_WRITE);
	assert_true(row.is_provisional);
	expect(&earlier, &row, HOME_STEP_WRITE);
	assert_int_equal(row.original.disk, first.disk);
	later.has_row = true;
	expect(&later, &row, HOME_STEP_NONE);
	assert_false(row.has_set_aside);

	earlier.is_table_whole = true;
	expect(&earlier, &row, HOME_STEP_WRITE);
	expect(&earliest, &row, HOME_STEP_WRITE);
	assert_int_equal(row.rank, RANK);
	assert_true(row.has_set_aside);
	expect(&earliest, &row, HOME_STEP_SET_ASIDE);
}

TEST(wrong_clock_does_not_promote_a_cluster_servers_home)
{
	struct home_facts facts = facts_at(third, RANK - 1);
	struct home_row row = copied_row();

	row.is_provisional = facts.is_cluster_wide = true;
	(void)home_rules_decide(&facts, &row);
	assert_int_equal(row.rank, RANK);
	facts.rank = -1;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.rank, -1);
}

TEST(loser_of_two_first_writes_is_told)
{
	struct home_facts facts = facts_at(third, RANK + 1);
	struct home_row row = copied_row();

	facts.is_unwarned = true;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.rank, RANK);
	assert_true(home_rules_tell(&row, NOW_MS).has_set_aside);
	expect(&facts, &row, HOME_STEP_SET_ASIDE);
}

TEST(copy_is_not_used_while_the_original_is_away)
{
	struct home_facts facts = facts_at(second, 0);
	struct home_row row = copied_row();

	facts.pack_ms = PACKED_MS;
	facts.is_wanted = true;
	expect(&facts, &row, HOME_STEP_NONE);
	facts.rank = RANK + 1;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.stand_in, second.member);
	assert_int_equal(row.original.disk, first.disk);
	expect(&facts, &row, HOME_STEP_NONE);
}

TEST(copy_replaces_an_original_that_is_gone)
{
	struct home_row row = restored_row();
	struct home_facts facts = facts_at(second, RANK + 1);
	const struct home_status status = home_rules_tell(&row, NOW_MS);

	assert_int_equal(row.original.disk, second.disk);
	assert_int_equal(row.copy.disk, 0);
	assert_true(row.generation > copied_row().generation);
	assert_int_equal(status.loss, HOME_LOSS_RESTORED);
	assert_int_equal(status.loss_ms, PACKED_MS);
	facts.pack_ms = PACKED_MS;
	expect(&facts, &row, HOME_STEP_NONE);
	facts.is_wanted = true;
	expect(&facts, &row, HOME_STEP_UNPACK);
}

TEST(files_are_absent_while_their_only_copy_is_away)
{
	struct home_facts facts = facts_at(third, 0);
	struct home_row row = copied_row();

	facts.is_original_gone = facts.is_wanted = true;
	facts.pack_ms = PACKED_MS - 1;
	expect(&facts, &row, HOME_STEP_NONE);
	facts.is_copy_gone = true;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.loss, HOME_LOSS_RESTORED);
}

TEST(newer_pack_wins_until_one_is_unpacked)
{
	struct home_facts facts = facts_at(third, 0);
	struct home_row row = restored_row();

	facts.pack_ms = PACKED_MS;
	expect(&facts, &row, HOME_STEP_NONE);
	facts.pack_ms++;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.original.disk, third.disk);
	assert_int_equal(row.former_rank, RANK);
	row = unpacked_row();
	expect(&facts, &row, HOME_STEP_NONE);
}

TEST(older_generation_is_not_newer_for_having_a_faster_clock)
{
	struct home_facts facts = facts_at(third, 0);
	struct home_row row = restored_row();

	row.loss_generation = 2;
	facts.pack_generation = 1;
	facts.pack_ms = PACKED_MS + 1;
	expect(&facts, &row, HOME_STEP_NONE);
	facts.pack_generation = 3;
	facts.pack_ms = PACKED_MS - 1;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.loss_generation, 3);
}

TEST(rival_first_write_after_a_loss_is_told_to_be_set_aside)
{
	struct home_row row = unpacked_row();
	struct home_facts facts = facts_at(third, row.rank + 1);

	assert_true(row.may_return);
	facts.is_unwarned = true;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_true(row.has_set_aside);
	expect(&facts, &row, HOME_STEP_SET_ASIDE);
}

TEST(files_without_a_copy_are_lost_and_each_loss_is_told)
{
	struct home_facts facts = facts_at(third, 0);
	struct home_row row = copied_row();

	facts.is_original_gone = facts.is_copy_gone = true;
	expect(&facts, &row, HOME_STEP_NONE);
	facts.is_wanted = true;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_true(home_rules_is_lost(&row));
	expect(&facts, &row, HOME_STEP_NONE);
	facts.rank = NOW_MS;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.original.disk, third.disk);
	assert_int_equal(home_rules_tell(&row, NOW_MS).loss, HOME_LOSS_TOTAL);
	assert_int_equal(home_rules_delete(&row, row.rank, NOW_MS).former_rank, 0);

	row.told_ms = NOW_MS;
	facts.self = second;
	facts.rank = 0;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_true(home_rules_is_lost(&row));
	assert_int_equal(row.told_ms, 0);
}

TEST(history_ends_a_day_after_it_was_first_told)
{
	const int64_t late_ms = NOW_MS + (30LL * HOME_HISTORY_MS);
	struct home_row row = unpacked_row();

	assert_int_equal(home_rules_tell(&row, late_ms).loss, HOME_LOSS_RESTORED);
	row.told_ms = late_ms;
	assert_int_equal(home_rules_tell(&row, late_ms + HOME_HISTORY_MS - 1).loss,
	                 HOME_LOSS_RESTORED);
	assert_int_equal(home_rules_tell(&row, late_ms + HOME_HISTORY_MS).loss, HOME_LOSS_NONE);
}

TEST(moved_directory_keeps_its_homes)
{
	struct home_facts facts = facts_at(third, RANK);
	struct home_row row = copied_row();

	expect(&facts, &row, HOME_STEP_NONE);
	facts.is_original_gone = true;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.original.disk, third.disk);
	assert_int_equal(row.generation, copied_row().generation);
	assert_int_equal(row.loss, HOME_LOSS_NONE);
}

TEST(member_on_the_same_disk_takes_over_only_with_the_files)
{
	struct home_facts facts = facts_at((struct home_place){third.member, first.disk}, 0);
	struct home_row row = copied_row();

	facts.is_wanted = true;
	expect(&facts, &row, HOME_STEP_NONE);
	facts.rank = RANK;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.original.member, third.member);
	assert_int_equal(row.loss, HOME_LOSS_NONE);
}

TEST(missing_entry_is_never_replaced_silently)
{
	struct home_facts facts = facts_at(first, 0);
	struct home_row row = copied_row();

	facts.pack_ms = PACKED_MS;
	expect(&facts, &row, HOME_STEP_NONE);
	facts.is_wanted = true;
	expect(&facts, &row, HOME_STEP_WRITE);
	facts.is_original_gone = facts.is_copy_gone = true;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.loss, HOME_LOSS_RESTORED);
}

TEST(original_wins_at_once_over_a_packed_copy)
{
	const struct home_facts facts = facts_at(first, RANK);
	struct home_row row = restored_row();

	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.rank, RANK);
	assert_false(row.is_packed);
	assert_int_equal(row.loss, HOME_LOSS_NONE);
}

TEST(original_wins_over_an_unpacked_copy_only_if_that_is_unchanged)
{
	struct home_row row = unpacked_row();
	const struct home_facts heir = facts_at(second, row.rank);
	const struct home_facts returned = facts_at(first, RANK);
	struct home_row changed;

	expect(&returned, &row, HOME_STEP_WRITE);
	expect(&returned, &row, HOME_STEP_NONE);
	expect(&heir, &row, HOME_STEP_COMPARE);
	changed = row;

	home_rules_answer_claim(&row, first, false, NOW_MS);
	assert_int_equal(row.loss, HOME_LOSS_UNDONE);
	expect(&returned, &row, HOME_STEP_NONE);
	expect(&heir, &row, HOME_STEP_SET_ASIDE);

	home_rules_answer_claim(&changed, first, true, NOW_MS);
	assert_int_equal(changed.loss, HOME_LOSS_RESTORED);
	assert_true(changed.has_set_aside);
	expect(&returned, &changed, HOME_STEP_SET_ASIDE);
	expect(&heir, &changed, HOME_STEP_NONE);
	assert_int_equal(home_rules_delete(&changed, changed.rank, NOW_MS).former_rank, 0);
}

TEST(handover_has_no_note_and_is_not_undone)
{
	struct home_facts facts = facts_at(first, RANK);
	struct home_row row = copied_row();

	home_rules_hand_over(&row, NOW_MS);
	assert_int_equal(row.original.disk, second.disk);
	assert_true(row.is_packed);
	assert_int_equal(row.loss, HOME_LOSS_NONE);
	facts.pack_ms = NOW_MS;
	expect(&facts, &row, HOME_STEP_SET_ASIDE);
	assert_int_equal(home_rules_delete(&row, row.rank, NOW_MS).former_rank, RANK);

	row = unpacked_row();
	facts = facts_at(second, row.rank);
	facts.pack_ms = NOW_MS;
	row.copy = third;
	home_rules_hand_over(&row, NOW_MS);
	expect(&facts, &row, HOME_STEP_SET_ASIDE);
}

TEST(table_from_a_backup_learns_of_a_later_original)
{
	struct home_facts facts = facts_at(second, 3000);
	struct home_row row = copied_row();

	facts.is_original_gone = true;
	facts.pack_ms = PACKED_MS;
	facts.pack_generation = row.generation;
	facts.generation = 3000;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.rank, 3000);
	assert_int_equal(row.loss, HOME_LOSS_NONE);
}

TEST(later_original_wins_over_a_pack_that_was_reported_first)
{
	struct home_facts facts = facts_at(third, 3000);
	struct home_row row = restored_row();

	row.loss_generation = 2000;
	expect(&facts, &row, HOME_STEP_NONE);
	facts.generation = 3000;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_int_equal(row.original.disk, third.disk);
	assert_int_equal(row.rank, 3000);
	assert_false(row.is_packed);
}

TEST(pack_without_a_row_gives_way_to_its_home)
{
	struct home_facts facts = facts_at(second, 0);
	const struct home_facts home = facts_at(first, RANK);
	struct home_row row = {0};

	facts.has_row = false;
	facts.pack_ms = PACKED_MS;
	expect(&facts, &row, HOME_STEP_WRITE);
	assert_true(row.is_packed);
	expect(&home, &row, HOME_STEP_WRITE);
	assert_int_equal(row.rank, RANK);
	assert_true(row.is_provisional);
}

TEST(operator_promotes_a_home_that_was_set_aside)
{
	struct home_facts facts = facts_at(third, 0);
	const struct home_facts former = facts_at(first, RANK);
	struct home_row row = copied_row();

	home_rules_make_original(&row, third, RANK + 1, NOW_MS);
	expect(&former, &row, HOME_STEP_SET_ASIDE);
	facts.is_wanted = facts.has_renamed_original = true;
	expect(&facts, &row, HOME_STEP_BRING_BACK);
	assert_true(row.has_set_aside);
}

TEST(deleting_a_home_that_is_set_aside_spares_the_packs)
{
	const struct home_row row = copied_row();

	assert_int_equal(home_rules_delete(&row, RANK + 1, NOW_MS).generation, 0);
	assert_int_equal(home_rules_delete(&row, RANK, NOW_MS).generation, row.generation);
}

TEST(row_survives_encoding_and_fifty_thousand_fit)
{
	enum { ROWS = 50000 };
	AUTO_BUF value = buf_with_limit(SIZE_MAX);
	struct home_row row = restored_row();
	char key[HOME_KEY_SIZE];
	struct table_row stored;
	struct home_row decoded;

	strcpy(row.name.server, "a-server-with-a-long-name");
	strcpy(row.user, "first-name.last-name@example.com");
	row.rank = -RANK;
	row.told_ms = row.removal_ms = NOW_MS;
	row.loss_generation = INT64_C(1800000000000);
	home_row_encode(&row, &value);
	stored =
	    (struct table_row){text_view(home_row_key(&row.name, key)), buf_view(&value), 1, 0};
	assert_true(home_row_decode(&stored, &decoded));
	assert_true(home_names_equal(&decoded.name, &row.name));
	assert_string_equal(decoded.user, row.user);
	assert_int_equal(decoded.rank, row.rank);
	assert_int_equal(decoded.original.disk, row.original.disk);
	assert_int_equal(decoded.former_rank, row.former_rank);
	assert_int_equal(decoded.loss_ms, row.loss_ms);
	assert_int_equal(decoded.loss_generation, row.loss_generation);
	assert_int_equal(decoded.told_ms, row.told_ms);
	assert_true(decoded.is_packed);
	assert_true(decoded.may_return);
	assert_true(homes_table.rows_max >= ROWS);
	assert_true(homes_table.bytes_max >= ROWS * (stored.key.len + stored.value.len));
	while (stored.value.len-- > 0)
		assert_false(home_row_decode(&stored, &decoded));
}

TEST(list_names_an_entry_and_has_one_in_use)
{
	struct home_entry seen = {.id = "a", .name = {OWNER, "notes"}, .rank = -1};
	struct home_entry *listed = xcalloc(1, sizeof *listed);
	struct home_list list = {0};

	*listed = (struct home_entry){.id = "a", .name = {OWNER, ""}, .rank = -1, .bytes = 7};
	home_list_replace(&list, listed, 1);
	assert_null(home_list_find(&list, &seen.name, 0));
	assert_true(home_list_update(&list, &seen));
	assert_false(home_list_update(&list, &seen));
	assert_int_equal(list.n, 1);
	assert_int_equal(home_list_find(&list, &seen.name, 0)->bytes, 7);

	seen = (struct home_entry){.id = "b", .name = seen.name};
	assert_true(home_list_update(&list, &seen));
	assert_null(home_list_find(&list, &seen.name, 0));
	assert_true(home_list_find(&list, &seen.name, -1)->is_renamed);
	home_list_replace(&list, NULL, 0);
}
