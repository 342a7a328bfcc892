#include "upstream/diagnostics/call_history.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "lib/base/alloc.h"
#include "lib/base/peer_table.h"
#include "lib/base/principal.h"

enum {
	CALLS_KEPT = HISTORY_CALLS + 1, /* the extra one is for a second user */
	STALLS_EXPIRY_MS = 5000,
};

#define NEVER      INT64_MIN
#define AGE_MAX_US ((uint64_t)1 << 60)

/* Calls with the same ending, latest first. */
struct call_list {
	size_t n;
	struct ended_call calls[CALLS_KEPT];
};

/* The latest calls of one node process. */
struct record {
	struct peer_entry entry;
	struct call_list lists[CALL_ENDINGS];
	uint32_t stalls;
	int64_t stalls_ms; /* when that number arrived */
};

struct call_history {
	struct record own; /* touched when a call ends */
	struct peer_table peers;
};

struct call_history *call_history_new(void)
{
	struct call_history *history = xcalloc(1, sizeof *history);

	history->own.entry.touched_us = NEVER;
	return history;
}

void call_history_free(struct call_history *history)
{
	peer_table_close(&history->peers);
	free(history);
}

/* --- All nodes' calls ------------------------------------------------------------------------ */

static const struct record *next_record(const struct call_history *history,
                                        const struct record *record)
{
	return record == &history->own ? history->peers.first : record->entry.next;
}

/* Add a call to n sorted ones, drop the oldest if there is no room, and return the new number. */
static size_t insert_by_time(struct ended_call calls[HISTORY_LIST_MAX], size_t n,
                             struct ended_call call)
{
	size_t index = n;

	for (; index > 0 && calls[index - 1].at_us < call.at_us; index--) {
		if (index < HISTORY_LIST_MAX)
			calls[index] = calls[index - 1];
	}
	if (index < HISTORY_LIST_MAX)
		calls[index] = call;
	return MIN(n + 1, HISTORY_LIST_MAX);
}

size_t call_history_list(const struct call_history *history,
                         struct ended_call ret[HISTORY_LIST_MAX])
{
	size_t n = 0;

	for (const struct record *r = &history->own; r != NULL; r = next_record(history, r)) {
		for (enum call_ending ending = 0; ending < CALL_ENDINGS; ending++) {
			for (size_t i = 0; i < r->lists[ending].n; i++)
				n = insert_by_time(ret, n, r->lists[ending].calls[i]);
		}
	}
	return n;
}

int64_t call_history_last_success_ms(const struct call_history *history)
{
	int64_t last_us = NEVER;

	for (const struct record *r = &history->own; r != NULL; r = next_record(history, r)) {
		if (r->lists[ENDING_SUCCESS].n > 0)
			last_us = MAX(last_us, r->lists[ENDING_SUCCESS].calls[0].at_us);
	}
	return last_us / 1000;
}

bool call_history_has_success(const struct call_history *history)
{
	return call_history_last_success_ms(history) != NEVER / 1000;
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

void call_history_add(struct call_history *history, int64_t now_ms, enum call_ending ending,
                      const char *principal)
{
	struct record *own = &history->own;
	struct call_list *list = &own->lists[ending];
	const uint32_t user =
	    principal_group(principal) == 0 ? 0 : MAX(principal_name_hash(principal), 1);
	size_t moved = MIN(list->n, CALLS_KEPT - 1);

	if (list->n == CALLS_KEPT && must_keep_oldest(list, user))
		moved--;
	memmove(&list->calls[1], &list->calls[0], moved * sizeof list->calls[0]);
	list->n = MIN(list->n + 1, CALLS_KEPT);
	/* Calls within one millisecond keep their order. */
	own->entry.touched_us = MAX(now_ms * 1000, own->entry.touched_us + 1);
	list->calls[0] = (struct ended_call){own->entry.touched_us, user, ending, .is_own = true};
}

bool call_history_has_news(const struct call_history *history, int64_t now_ms, int64_t span_ms)
{
	return history->own.entry.touched_us > (now_ms - span_ms) * 1000;
}

/* --- Other nodes ----------------------------------------------------------------------------- */

void call_history_encode(const struct call_history *history, int64_t now_ms, struct buf *b)
{
	const struct record *own = &history->own;
	const int64_t now_us = MAX(now_ms * 1000, own->entry.touched_us);

	for (enum call_ending ending = 0; ending < CALL_ENDINGS; ending++) {
		const struct call_list *list = &own->lists[ending];

		buf_u8(b, (uint8_t)list->n);
		for (size_t i = 0; i < list->n; i++) {
			buf_u64(b, (uint64_t)(now_us - list->calls[i].at_us));
			buf_u32(b, list->calls[i].user);
		}
	}
}

static bool decode_list(struct cursor *c, int64_t now_us, enum call_ending ending,
                        struct call_list *ret)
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
		call->ending = ending;
	}
	return true;
}

bool call_history_merge(struct call_history *history, int64_t now_ms, uint64_t process,
                        struct cursor *c)
{
	struct call_list lists[CALL_ENDINGS] = {0};
	struct record *record;

	for (enum call_ending ending = 0; ending < CALL_ENDINGS; ending++) {
		if (!decode_list(c, now_ms * 1000, ending, &lists[ending]))
			return false;
	}
	if (history == NULL)
		return true;
	record = peer_table_touch(&history->peers, process, now_ms * 1000, sizeof *record);
	memcpy(record->lists, lists, sizeof lists);
	return true;
}

void call_history_set_peer_stalls(struct call_history *history, int64_t now_ms, uint64_t process,
                                  uint32_t calls)
{
	struct record *record =
	    peer_table_touch(&history->peers, process, now_ms * 1000, sizeof *record);

	record->stalls = calls;
	record->stalls_ms = now_ms;
}

uint64_t call_history_count_peer_stalls(const struct call_history *history, int64_t now_ms)
{
	uint64_t calls = 0;

	for (const struct record *r = history->peers.first; r != NULL; r = r->entry.next) {
		if (now_ms - r->stalls_ms < STALLS_EXPIRY_MS)
			calls += r->stalls;
	}
	return calls;
}
