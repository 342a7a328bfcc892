#include "upstream/diagnostics/streak.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/base/alloc.h"
#include "lib/base/peer_table.h"
#include "lib/base/principal.h"

enum { CALLS_KEPT = STREAK_FAILURES + 1 }; /* the extra one is for a second user */

#define NEVER      INT64_MIN
#define AGE_MAX_US ((uint64_t)1 << 60)

struct ended_call {
	int64_t at_us;
	uint32_t user; /* a hash of the principal, or 0 if it is not one user */
};

/* Calls with the same outcome, latest first. */
struct call_list {
	size_t n;
	struct ended_call calls[CALLS_KEPT];
};

/* The latest calls of one node process. */
struct record {
	struct peer_entry entry;
	struct call_list lists[STREAK_OUTCOMES];
};

/* The times of the first and the last of some calls. */
struct period {
	int64_t first_us;
	int64_t last_us;
};

struct streak {
	struct record own; /* touched when a call ends */
	struct peer_table peers;
	enum streak_flag flag;
	int64_t failed_us; /* this node's latest failure in the streak that raised the flag */
	bool is_confirmed;
	struct period claimed; /* until then, the failures that are taken to be in a row */
};

/* Some calls of all nodes. */
struct tally {
	size_t n;
	uint32_t user;      /* of any one of them */
	bool several_users; /* they are not all that user's */
	int64_t own_us;     /* this node's latest, or NEVER */
	struct period period;
};

static const struct tally no_calls = {.own_us = NEVER, .period = {INT64_MAX, NEVER}};

struct streak *streak_new(void)
{
	struct streak *streak = xcalloc(1, sizeof *streak);

	streak->own.entry.touched_us = NEVER;
	return streak;
}

void streak_free(struct streak *streak)
{
	peer_table_close(&streak->peers);
	free(streak);
}

/* --- Judging --------------------------------------------------------------------------------- */

static const struct record *next_record(const struct streak *streak, const struct record *record)
{
	return record == &streak->own ? streak->peers.first : record->entry.next;
}

static struct ended_call find_last_success(const struct streak *streak)
{
	struct ended_call last = {.at_us = NEVER};

	for (const struct record *r = &streak->own; r != NULL; r = next_record(streak, r)) {
		const struct call_list *list = &r->lists[STREAK_SUCCESS];

		if (list->n > 0 && list->calls[0].at_us > last.at_us)
			last = list->calls[0];
	}
	return last;
}

static struct tally count_after(const struct streak *streak, enum streak_outcome outcome,
                                int64_t after_us)
{
	struct tally tally = no_calls;

	for (const struct record *r = &streak->own; r != NULL; r = next_record(streak, r)) {
		const struct call_list *list = &r->lists[outcome];

		for (size_t j = 0; j < list->n && list->calls[j].at_us > after_us; j++) {
			if (tally.n++ == 0)
				tally.user = list->calls[j].user;
			if (list->calls[j].user == 0 || list->calls[j].user != tally.user)
				tally.several_users = true;
			if (r == &streak->own && j == 0)
				tally.own_us = list->calls[j].at_us;
			tally.period.first_us = MIN(tally.period.first_us, list->calls[j].at_us);
			tally.period.last_us = MAX(tally.period.last_us, list->calls[j].at_us);
		}
	}
	return tally;
}

static bool has_success_within(const struct streak *streak, struct period period)
{
	return count_after(streak, STREAK_SUCCESS, period.first_us).n >
	       count_after(streak, STREAK_SUCCESS, period.last_us).n;
}

static void raise_flag_if_due(struct streak *streak, int64_t now_ms)
{
	const struct ended_call success = find_last_success(streak);
	const struct tally failures = count_after(streak, STREAK_FAILURE, success.at_us);
	struct tally tool_errors = count_after(streak, STREAK_TOOL_ERROR, success.at_us);
	const bool others_succeed =
	    !failures.several_users && !tool_errors.several_users && failures.user != success.user;
	const int64_t wait_ms = others_succeed ? STREAK_ONE_USER_MS : STREAK_SETTLE_MS;

	if (!tool_errors.several_users)
		tool_errors = no_calls;
	if (failures.n + tool_errors.n < STREAK_FAILURES)
		return;
	if (failures.own_us == NEVER && tool_errors.own_us == NEVER)
		return;
	if (success.at_us > (now_ms - wait_ms) * 1000)
		return;
	/* Further failures must not put off the confirmation. */
	if (streak->flag == STREAK_CLEAR || has_success_within(streak, streak->claimed))
		streak->claimed =
		    (struct period){MIN(failures.period.first_us, tool_errors.period.first_us),
		                    MAX(failures.period.last_us, tool_errors.period.last_us)};
	streak->flag = tool_errors.n == 0 ? STREAK_OF_FAILURES : STREAK_WITH_TOOL_ERRORS;
	streak->failed_us = MAX(failures.own_us, tool_errors.own_us);
}

enum streak_flag streak_judge(struct streak *streak, int64_t now_ms)
{
	raise_flag_if_due(streak, now_ms);
	if (streak->failed_us <= (now_ms - STREAK_EXPIRY_MS) * 1000 ||
	    count_after(streak, STREAK_SUCCESS, streak->failed_us).n >= STREAK_SUCCESSES)
		streak->flag = STREAK_CLEAR;
	if (streak->flag == STREAK_CLEAR) {
		streak->is_confirmed = false;
		return STREAK_CLEAR;
	}
	if (streak->claimed.last_us / 1000 <= now_ms - STREAK_SETTLE_MS &&
	    !has_success_within(streak, streak->claimed))
		streak->is_confirmed = true;
	return streak->is_confirmed ? streak->flag : STREAK_UNCONFIRMED;
}

/* --- This node's calls ----------------------------------------------------------------------- */

/* Return whether the oldest call of a full list is all that shows a second user. */
static bool must_keep_oldest(const struct call_list *list, uint32_t user)
{
	for (size_t i = 0; i < CALLS_KEPT - 1; i++) {
		if (list->calls[i].user != user)
			return false;
	}
	return list->calls[CALLS_KEPT - 1].user != user;
}

void streak_add(struct streak *streak, int64_t now_ms, enum streak_outcome outcome,
                const char *principal)
{
	struct record *own = &streak->own;
	struct call_list *list = &own->lists[outcome];
	const uint32_t user =
	    principal_group(principal) == 0 ? 0 : MAX(principal_name_hash(principal), 1);
	const bool follows_success = list->n > 0 && list->calls[0].at_us == own->entry.touched_us;
	size_t moved = MIN(list->n, CALLS_KEPT - 1);

	/* A streak counts even if it ends before it is next judged. */
	if (outcome == STREAK_SUCCESS && !follows_success)
		raise_flag_if_due(streak, now_ms);
	if (list->n == CALLS_KEPT && must_keep_oldest(list, user))
		moved--;
	memmove(&list->calls[1], &list->calls[0], moved * sizeof list->calls[0]);
	list->n = MIN(list->n + 1, CALLS_KEPT);
	/* Calls within one millisecond keep their order. */
	own->entry.touched_us = MAX(now_ms * 1000, own->entry.touched_us + 1);
	list->calls[0] = (struct ended_call){own->entry.touched_us, user};
}

bool streak_has_news(const struct streak *streak, int64_t now_ms, int64_t span_ms)
{
	return streak->own.entry.touched_us > (now_ms - span_ms) * 1000;
}

/* --- Other nodes ----------------------------------------------------------------------------- */

void streak_encode(const struct streak *streak, int64_t now_ms, struct buf *b)
{
	const struct record *own = &streak->own;
	const int64_t now_us = MAX(now_ms * 1000, own->entry.touched_us);

	for (enum streak_outcome outcome = 0; outcome < STREAK_OUTCOMES; outcome++) {
		const struct call_list *list = &own->lists[outcome];

		buf_u8(b, (uint8_t)list->n);
		for (size_t i = 0; i < list->n; i++) {
			buf_u64(b, (uint64_t)(now_us - list->calls[i].at_us));
			buf_u32(b, list->calls[i].user);
		}
	}
}

static bool decode_list(struct cursor *c, int64_t now_us, struct call_list *ret)
{
	uint8_t n;

	if (cursor_u8(c, &n) != ST_OK || n > CALLS_KEPT)
		return false;
	for (ret->n = 0; ret->n < n; ret->n++) {
		struct ended_call *call = &ret->calls[ret->n];
		uint64_t age_us;

		if (cursor_u64(c, &age_us) != ST_OK || cursor_u32(c, &call->user) != ST_OK ||
		    age_us > AGE_MAX_US)
			return false;
		call->at_us = now_us - (int64_t)age_us;
	}
	return true;
}

bool streak_merge(struct streak *streak, int64_t now_ms, uint64_t process, struct cursor *c)
{
	struct call_list lists[STREAK_OUTCOMES] = {0};
	struct record *record;

	for (enum streak_outcome outcome = 0; outcome < STREAK_OUTCOMES; outcome++) {
		if (!decode_list(c, now_ms * 1000, &lists[outcome]))
			return false;
	}
	if (streak == NULL)
		return true;
	record = peer_table_touch(&streak->peers, process, now_ms * 1000, sizeof *record);
	memcpy(record->lists, lists, sizeof lists);
	return true;
}
