#include "auth/upstream_oauth/grant_refresh.h"

#include <assert.h>

static enum grant_action finish(struct grant_refresh *refresh, enum status st)
{
	refresh->state = GRANT_IDLE;
	refresh->status = st;
	return GRANT_DO_FINISH;
}

static enum grant_action read_row(struct grant_refresh *refresh)
{
	refresh->state = GRANT_READING;
	refresh->request = (struct table_request){.table = &grants_table, .action = TABLE_GET};
	return GRANT_DO_SUBMIT;
}

static enum grant_action wait_in(struct grant_refresh *refresh, enum grant_refresh_state state)
{
	refresh->state = state;
	return GRANT_DO_NOTHING;
}

/* Replace the revision in refresh->request with row, or delete it if row is NULL. */
static enum grant_action write_row(struct grant_refresh *refresh, const struct grant_row *row,
                                   enum grant_refresh_state state)
{
	buf_close(&refresh->value);
	buf_init(&refresh->value, SIZE_MAX);
	if (row != NULL)
		grant_row_encode(&refresh->value, row);
	if (buf_status(&refresh->value) != ST_OK)
		return finish(refresh, ST_NOMEM);
	refresh->state = state;
	refresh->request.action = row != NULL ? TABLE_PUT : TABLE_DELETE;
	refresh->request.value = buf_view(&refresh->value);
	refresh->request.conditional = true;
	return GRANT_DO_SUBMIT;
}

static bool is_claimed_by_other(const struct grant_refresh *refresh, const struct grant_row *row,
                                int64_t now_ms)
{
	return row->claim != 0 && row->claim != refresh->claim &&
	       now_ms - refresh->seen_ms < refresh->timing->claim_ms;
}

/* Decide what to do about the current row, while this node has no request in flight. */
static enum grant_action examine(struct grant_refresh *refresh, const struct table_row *stored,
                                 int64_t now_ms)
{
	struct grant_row row;

	if (stored->revision == 0 || !grant_row_decode(stored->value, &row))
		return finish(refresh, ST_NOT_FOUND);
	if (row.generation != refresh->stale)
		return finish(refresh, ST_OK);
	if (is_claimed_by_other(refresh, &row, now_ms))
		return wait_in(refresh, GRANT_WAITING);
	if (refresh->claim == 0)
		refresh->claim = prng_next(&refresh->random) | 1U;
	row.claim = refresh->claim;
	refresh->proposed_ms = now_ms;
	refresh->request.revision = stored->revision;
	return write_row(refresh, &row, GRANT_CLAIMING);
}

static enum grant_action on_claimed(struct grant_refresh *refresh, const struct table_row *stored,
                                    int64_t now_ms)
{
	/* The request could outlive a claim that took this long to commit, so renew the claim. */
	if (now_ms - refresh->proposed_ms > refresh->timing->send_ms)
		return wait_in(refresh, GRANT_WAITING);
	buf_close(&refresh->claimed);
	refresh->claimed = refresh->value;
	refresh->value = (struct buf){.base = NULL};
	(void)grant_row_decode(buf_view(&refresh->claimed), &refresh->row);
	refresh->request.revision = stored->revision;
	refresh->claim = 0; /* a claim covers one request: from now on, it can only expire */
	refresh->state = GRANT_REQUESTING;
	refresh->send_by_ms = refresh->proposed_ms + refresh->timing->send_ms;
	return GRANT_DO_SEND;
}

static enum grant_action finish_without_tokens(struct grant_refresh *refresh)
{
	return finish(refresh, refresh->outcome == OAUTH_REJECTED ? ST_REFUSED : ST_IO);
}

static enum grant_action on_committed(struct grant_refresh *refresh, enum status st,
                                      const struct table_row *stored, int64_t now_ms)
{
	struct grant_row row;

	if (st != ST_OK && st != ST_REFUSED && st != ST_NOT_FOUND)
		return wait_in(refresh, GRANT_UNCOMMITTED);
	if (stored->revision == 0 || (st == ST_OK && refresh->outcome == OAUTH_REFUSED) ||
	    !grant_row_decode(stored->value, &row))
		return finish(refresh, ST_NOT_FOUND);
	if (row.generation != refresh->stale)
		return finish(refresh, ST_OK);
	/* If the row still has the claim, it was only extended or sealed with a new key. New tokens
	 * outlive their claim, because they may be the only valid ones. */
	if (row.claim != refresh->row.claim && refresh->outcome != OAUTH_ISSUED)
		return finish_without_tokens(refresh);
	if (row.claim != refresh->row.claim && is_claimed_by_other(refresh, &row, now_ms))
		return wait_in(refresh, GRANT_UNCOMMITTED);
	refresh->request.revision = stored->revision;
	return GRANT_DO_SUBMIT;
}

void grant_refresh_observe(struct grant_refresh *refresh, const struct table_row *stored,
                           int64_t now_ms)
{
	if (stored->revision > refresh->seen_revision) {
		refresh->seen_revision = stored->revision;
		refresh->seen_ms = now_ms;
	}
}

enum grant_action grant_refresh_start(struct grant_refresh *refresh, uint64_t generation,
                                      int64_t now_ms)
{
	if (refresh->state != GRANT_IDLE)
		return GRANT_DO_NOTHING;
	if (generation == refresh->stale && now_ms < refresh->retry_at_ms)
		return finish_without_tokens(refresh);
	refresh->stale = generation;
	refresh->retry_at_ms = 0;
	return read_row(refresh);
}

enum grant_action grant_refresh_on_row(struct grant_refresh *refresh, enum status st,
                                       const struct table_row *stored, int64_t now_ms)
{
	grant_refresh_observe(refresh, stored, now_ms);
	if (refresh->state == GRANT_COMMITTING)
		return on_committed(refresh, st, stored, now_ms);
	assert(refresh->state == GRANT_READING || refresh->state == GRANT_CLAIMING);
	if (refresh->state == GRANT_CLAIMING && st == ST_OK)
		return on_claimed(refresh, stored, now_ms);
	if (st == ST_OK || st == ST_REFUSED || st == ST_NOT_FOUND)
		return examine(refresh, stored, now_ms);
	return st == ST_UNKNOWN ? wait_in(refresh, GRANT_WAITING) : finish(refresh, st);
}

enum grant_action grant_refresh_on_response(struct grant_refresh *refresh,
                                            enum oauth_outcome outcome,
                                            const struct grant_row *issued, int64_t now_ms)
{
	struct grant_row row = outcome == OAUTH_ISSUED ? *issued : refresh->row;

	assert(refresh->state == GRANT_REQUESTING);
	refresh->outcome = outcome;
	refresh->retry_at_ms = now_ms + refresh->timing->retry_ms;
	if (outcome == OAUTH_UNCERTAIN) /* the claim stays until it expires */
		return finish(refresh, ST_IO);
	if (outcome == OAUTH_ISSUED)
		row.generation = prng_next(&refresh->random) | 1U;
	row.claim = 0;
	return write_row(refresh, outcome == OAUTH_REFUSED ? NULL : &row, GRANT_COMMITTING);
}

void grant_refresh_postpone(struct grant_refresh *refresh, int64_t until_ms)
{
	if (until_ms > refresh->retry_at_ms)
		refresh->retry_at_ms = until_ms;
}

bool grant_refresh_extends(struct grant_refresh *refresh, const struct table_row *stored,
                           int64_t now_ms)
{
	struct grant_row row;

	if (refresh->state != GRANT_REQUESTING || stored == NULL ||
	    now_ms - refresh->proposed_ms < refresh->timing->request_ms / 2 ||
	    !grant_row_decode(stored->value, &row) || row.claim != refresh->row.claim)
		return false;
	refresh->proposed_ms = now_ms;
	return true;
}

enum grant_action grant_refresh_tick(struct grant_refresh *refresh)
{
	if (refresh->state == GRANT_WAITING)
		return read_row(refresh);
	if (refresh->state != GRANT_UNCOMMITTED)
		return GRANT_DO_NOTHING;
	refresh->state = GRANT_COMMITTING;
	return GRANT_DO_SUBMIT;
}

void grant_refresh_close(struct grant_refresh *refresh)
{
	buf_close(&refresh->claimed);
	buf_close(&refresh->value);
}
