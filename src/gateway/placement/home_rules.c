#include "gateway/placement/home_rules.h"

#include <sys/param.h>

static const struct home_place nowhere;

/* --- Changing rows --------------------------------------------------------------------------- */

static bool is_history_over(const struct home_row *row, int64_t now_ms)
{
	return row->told_ms != 0 && now_ms - row->told_ms >= HOME_HISTORY_MS;
}

/* Call this before adding to the history. What the model is still being told stays. */
static void reopen_history(struct home_row *row, int64_t now_ms)
{
	if (is_history_over(row, now_ms)) {
		row->loss = HOME_LOSS_NONE;
		row->loss_ms = 0;
		row->has_set_aside = false;
	}
	row->told_ms = 0;
}

static void record_loss(struct home_row *row, enum home_loss loss, int64_t loss_ms, int64_t now_ms)
{
	reopen_history(row, now_ms);
	row->loss = loss;
	row->loss_ms = loss_ms;
}

static void record_set_aside(struct home_row *row, int64_t now_ms)
{
	reopen_history(row, now_ms);
	row->has_set_aside = true;
}

/* A result may have told of the loss before the row says so, unless nobody has used the successor.
 */
static void undo_loss(struct home_row *row, bool may_be_known, int64_t now_ms)
{
	record_loss(row, may_be_known ? HOME_LOSS_UNDONE : HOME_LOSS_NONE, 0, now_ms);
}

/* A rank of 0 makes a pack the original. Its entry will have a rank that no other has. */
static void replace_original(struct home_row *row, struct home_place place, int64_t rank,
                             int64_t now_ms)
{
	row->generation = MAX(row->generation + 1, (uint64_t)now_ms);
	row->former_rank = row->rank;
	row->original = place;
	row->rank = rank != 0 ? rank : (int64_t)row->generation;
	row->is_packed = rank == 0;
	row->is_provisional = row->may_return = false;
	row->imported_bytes = row->stand_in = row->claimant = 0;
	row->copy = nowhere;
}

/* A packed original has had no entry, so its predecessor is still the one that may return. */
static void replace_with_pack(struct home_row *row, struct home_place place, int64_t now_ms)
{
	const struct home_row before = *row;

	replace_original(row, place, 0, now_ms);
	if (before.is_packed) {
		row->former_rank = before.former_rank;
		row->may_return = before.may_return;
	}
}

static enum home_step import(const struct home_facts *facts, struct home_row *row)
{
	replace_original(row, facts->self, facts->rank, facts->now_ms);
	row->former_rank = 0;
	row->is_provisional = !facts->is_unwarned && !facts->is_table_whole;
	row->imported_bytes = (uint32_t)MIN(facts->bytes, (int64_t)UINT32_MAX);
	return HOME_STEP_WRITE;
}

static enum home_step restore(const struct home_facts *facts, struct home_row *row)
{
	/* The former original of a handover is no better than the pack that was handed over. */
	const bool may_return = !row->is_packed || row->may_return;

	replace_with_pack(row, facts->self, facts->now_ms);
	row->may_return = may_return;
	record_loss(row, HOME_LOSS_RESTORED, facts->pack_ms, facts->now_ms);
	row->loss_generation = (int64_t)facts->pack_generation;
	return HOME_STEP_WRITE;
}

static void give_back(struct home_row *row, struct home_place place, int64_t rank, int64_t now_ms)
{
	undo_loss(row, !row->is_packed, now_ms);
	replace_original(row, place, rank, now_ms);
}

void home_rules_answer_claim(struct home_row *row, struct home_place claimant, bool has_changed,
                             int64_t now_ms)
{
	if (!has_changed) {
		give_back(row, claimant, row->former_rank, now_ms);
		return;
	}
	row->may_return = false;
	row->claimant = 0;
	record_set_aside(row, now_ms);
}

void home_rules_hand_over(struct home_row *row, int64_t now_ms)
{
	const uint32_t stand_in = row->stand_in;

	replace_with_pack(row, row->copy, now_ms);
	row->stand_in = stand_in;
}

void home_rules_make_original(struct home_row *row, struct home_place place, int64_t rank,
                              int64_t now_ms)
{
	replace_original(row, place, rank, now_ms);
	if (row->former_rank == rank)
		row->former_rank = 0;
	record_loss(row, HOME_LOSS_NONE, 0, now_ms);
	row->has_set_aside = true;
}

/* A predecessor goes too if the original was made from it, but not if it has files of its own. */
struct home_deletion home_rules_delete(const struct home_row *row, int64_t rank, int64_t now_ms)
{
	struct home_deletion deletion = {.rank = rank};

	if (row == NULL) {
		deletion.generation = (uint64_t)now_ms;
	} else if (row->rank == rank) {
		deletion.generation = row->generation;
		if (!row->has_set_aside && row->loss != HOME_LOSS_TOTAL)
			deletion.former_rank = row->former_rank;
	}
	return deletion;
}

struct home_status home_rules_tell(const struct home_row *row, int64_t now_ms)
{
	struct home_status status = {.has_moved = row->former_rank != 0 && row->stand_in == 0};

	if (!is_history_over(row, now_ms)) {
		status.loss = row->loss;
		status.loss_ms = row->loss_ms;
		status.has_set_aside = row->has_set_aside;
	}
	return status;
}

/* --- Deciding -------------------------------------------------------------------------------- */

static bool has_original(const struct home_facts *facts, const struct home_row *row)
{
	return facts->rank == row->rank;
}

/* A table from a backup does not know the originals since then, and may have fallen back on a pack
 * before their nodes had reported them. */
static bool is_newer_than_restored_pack(const struct home_facts *facts, const struct home_row *row)
{
	return row->loss == HOME_LOSS_RESTORED && facts->generation < row->generation &&
	       (int64_t)facts->generation > MAX(row->loss_generation, row->former_rank);
}

/* A row that was made from a pack does not know the rank of the home that was packed. */
static bool has_turned_up(const struct home_facts *facts, const struct home_row *row)
{
	if (!row->may_return || facts->rank == 0)
		return false;
	if (is_newer_than_restored_pack(facts, row))
		return true;
	return row->former_rank == 0 ? facts->rank < row->rank : facts->rank == row->former_rank;
}

static enum home_step reclaim(const struct home_facts *facts, struct home_row *row)
{
	const bool is_guess = row->former_rank == 0;

	if (row->is_packed) {
		give_back(row, facts->self, facts->rank, facts->now_ms);
		row->is_provisional = is_guess;
		return HOME_STEP_WRITE;
	}
	if (row->claimant != 0)
		return HOME_STEP_NONE;
	row->claimant = facts->self.member;
	row->former_rank = facts->rank;
	return HOME_STEP_WRITE;
}

static enum home_step stand_in(const struct home_facts *facts, struct home_row *row)
{
	if (!facts->is_wanted || facts->rank == 0 || row->stand_in == facts->self.member)
		return HOME_STEP_NONE;
	row->stand_in = facts->self.member;
	return HOME_STEP_WRITE;
}

static enum home_step declare_missing(struct home_row *row)
{
	row->original = nowhere;
	row->claimant = 0;
	return HOME_STEP_WRITE;
}

/* Members on shared storage have the same disk. The one that runs the instance keeps the row. */
static enum home_step decide_on_shared_disk(const struct home_facts *facts, struct home_row *row)
{
	const bool can_serve = row->is_packed || has_original(facts, row);

	if (!facts->is_holder_gone && !(facts->is_wanted && can_serve))
		return HOME_STEP_NONE;
	row->original = facts->self;
	return HOME_STEP_WRITE;
}

static enum home_step decide_on_own(const struct home_facts *facts, struct home_row *row)
{
	if (row->original.member != facts->self.member)
		return decide_on_shared_disk(facts, row);
	if (has_original(facts, row)) {
		if (row->claimant != 0)
			return HOME_STEP_COMPARE;
		if (!row->is_packed && !(row->is_provisional && facts->is_table_whole))
			return HOME_STEP_NONE;
		row->is_packed = row->is_provisional = false;
		return HOME_STEP_WRITE;
	}
	if (row->is_packed && has_turned_up(facts, row))
		return reclaim(facts, row);
	if (!facts->is_wanted)
		return HOME_STEP_NONE;
	if (row->is_packed)
		return facts->pack_ms != 0 ? HOME_STEP_UNPACK : declare_missing(row);
	return facts->has_renamed_original ? HOME_STEP_BRING_BACK : declare_missing(row);
}

bool home_rules_is_lost(const struct home_row *row)
{
	return row->original.disk == 0 && row->loss == HOME_LOSS_TOTAL && row->copy.disk == 0 &&
	       row->loss_ms >= (int64_t)row->generation;
}

static enum home_step decide_on_loss(const struct home_facts *facts, struct home_row *row)
{
	if (!facts->is_wanted)
		return HOME_STEP_NONE;
	if (!home_rules_is_lost(row)) {
		row->original = row->copy = nowhere;
		record_loss(row, HOME_LOSS_TOTAL, MAX(facts->now_ms, (int64_t)row->generation),
		            facts->now_ms);
		return HOME_STEP_WRITE;
	}
	if (facts->rank == 0)
		return HOME_STEP_NONE;
	replace_original(row, facts->self, facts->rank, facts->now_ms);
	row->generation = MAX(row->generation, (uint64_t)row->loss_ms + 1);
	row->may_return = true;
	return HOME_STEP_WRITE;
}

static enum home_step decide_on_gone(const struct home_facts *facts, struct home_row *row)
{
	const bool is_copy_here = row->copy.disk == facts->self.disk;
	/* The table is from a backup, and this entry has become the original since. */
	const bool is_later_original = facts->generation > row->generation;

	if (has_original(facts, row) || (facts->has_renamed_original && !row->is_packed)) {
		if (home_rules_is_lost(row))
			undo_loss(row, true, facts->now_ms);
		row->original = facts->self;
		if (is_copy_here)
			row->copy = nowhere;
		return HOME_STEP_WRITE;
	}
	if (is_later_original) {
		row->generation = facts->generation;
		replace_original(row, facts->self, facts->rank, facts->now_ms);
		return HOME_STEP_WRITE;
	}
	if (row->is_packed && has_turned_up(facts, row))
		return reclaim(facts, row);
	if (!is_copy_here && !facts->is_copy_gone)
		return stand_in(facts, row);
	if (facts->pack_ms != 0)
		return restore(facts, row);
	if (!is_copy_here)
		return decide_on_loss(facts, row);
	row->copy = nowhere;
	return HOME_STEP_WRITE;
}

/* No search keeps the ranks of a "cluster" server's homes in order. Only a home from before the
 * table has a negative rank. */
static bool overrules(const struct home_facts *facts, const struct home_row *row)
{
	return row->is_provisional && facts->rank < row->rank &&
	       (facts->rank < 0 || !facts->is_cluster_wide);
}

/* A stand-in is newer than the original, and its results had a note. Any other home was written
 * before the table knew of the original. */
static bool is_unexpected(const struct home_facts *facts, const struct home_row *row)
{
	if (facts->is_unwarned)
		return true;
	return !row->may_return && facts->rank < row->rank && row->former_rank == 0;
}

static enum home_step decide_on_other(const struct home_facts *facts, struct home_row *row)
{
	const bool has_newer_pack =
	    row->is_packed && row->may_return && row->loss == HOME_LOSS_RESTORED &&
	    facts->pack_ms != 0 && home_row_lacks_pack(row, facts->pack_generation, facts->pack_ms);

	if (has_turned_up(facts, row))
		return reclaim(facts, row);
	if (has_newer_pack)
		return restore(facts, row);
	if (facts->rank == 0 || has_original(facts, row))
		return HOME_STEP_NONE;
	if (facts->rank == row->former_rank)
		return HOME_STEP_SET_ASIDE;
	if (overrules(facts, row))
		return import(facts, row);
	if (!is_unexpected(facts, row))
		return stand_in(facts, row);
	row->former_rank = facts->rank;
	row->may_return = false;
	record_set_aside(row, facts->now_ms);
	return HOME_STEP_WRITE;
}

enum home_step home_rules_decide(const struct home_facts *facts, struct home_row *row)
{
	if (!facts->has_row && facts->rank != 0)
		return import(facts, row);
	if (!facts->has_row)
		return facts->pack_ms != 0 ? restore(facts, row) : HOME_STEP_NONE;
	if (row->original.disk == facts->self.disk)
		return decide_on_own(facts, row);
	return facts->is_original_gone ? decide_on_gone(facts, row) : decide_on_other(facts, row);
}
