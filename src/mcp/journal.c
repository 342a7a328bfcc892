#include "mcp/journal.h"

enum { CLAIM_FAILOVER = 1 }; /* optional last byte of a CLAIM */

void journal_event_encode(struct buf *b, const struct journal_event *e)
{
	buf_u8(b, (uint8_t)e->type);
	buf_u64(b, (uint64_t)e->wall_ms);
	switch (e->type) {
	case JOURNAL_BEGIN:
		buf_u8(b, (uint8_t)(e->retryable | e->task << 1));
		buf_u64(b, e->owner);
		buf_u64(b, e->digest);
		buf_u16(b, (uint16_t)e->id.len);
		buf_bytes(b, e->id.at, e->id.len);
		break;
	case JOURNAL_CLAIM:
		buf_u64(b, e->owner);
		buf_u64(b, e->prev_owner);
		if (e->number != JOURNAL_ANY_CLAIM)
			buf_u32(b, e->number);
		if (e->failover)
			buf_u8(b, CLAIM_FAILOVER);
		break;
	case JOURNAL_INPUT_RESPONSE:
		buf_u32(b, e->number);
		break;
	case JOURNAL_NOTIFICATION:
	case JOURNAL_INPUT_REQUEST:
	case JOURNAL_TASK:
	case JOURNAL_CANCEL:
	case JOURNAL_END:
	case JOURNAL_DELIVERED:
		break;
	}
	buf_bytes(b, e->payload.at, e->payload.len);
}

static enum status decode_begin(struct cursor *c, struct journal_event *e)
{
	uint8_t flags;
	uint16_t len;

	if (cursor_u8(c, &flags) != ST_OK || flags > 3)
		return ST_MALFORMED;
	e->retryable = (flags & 1) != 0;
	e->task = (flags & 2) != 0;
	if (cursor_u64(c, &e->owner) != ST_OK || cursor_u64(c, &e->digest) != ST_OK ||
	    cursor_u16(c, &len) != ST_OK)
		return ST_MALFORMED;
	e->id.len = len;
	return cursor_bytes(c, len, &e->id.at);
}

static enum status decode_claim(struct cursor *c, struct journal_event *e)
{
	uint8_t reason;

	if (cursor_u64(c, &e->owner) != ST_OK || cursor_u64(c, &e->prev_owner) != ST_OK)
		return ST_MALFORMED;
	e->number = JOURNAL_ANY_CLAIM;
	if (c->left == 0)
		return ST_OK;
	if (cursor_u32(c, &e->number) != ST_OK || e->number == JOURNAL_ANY_CLAIM)
		return ST_MALFORMED;
	if (cursor_u8(c, &reason) != ST_OK)
		return ST_OK;
	e->failover = true;
	return reason == CLAIM_FAILOVER ? ST_OK : ST_MALFORMED;
}

enum status journal_event_decode(struct bytes_view bytes, struct journal_event *ret)
{
	struct cursor c = cursor_of(bytes.at, bytes.len);
	struct journal_event e = {.number = 0};
	enum status st = ST_OK;
	uint64_t wall_ms;
	uint8_t type;

	if (cursor_u8(&c, &type) != ST_OK || cursor_u64(&c, &wall_ms) != ST_OK)
		return ST_MALFORMED;
	e.wall_ms = (int64_t)wall_ms;
	e.type = (enum journal_event_type)type;
	switch (e.type) {
	case JOURNAL_BEGIN:
		st = decode_begin(&c, &e);
		break;
	case JOURNAL_CLAIM:
		st = decode_claim(&c, &e);
		break;
	case JOURNAL_INPUT_RESPONSE:
		st = cursor_u32(&c, &e.number);
		break;
	case JOURNAL_NOTIFICATION:
	case JOURNAL_INPUT_REQUEST:
	case JOURNAL_TASK:
	case JOURNAL_CANCEL:
	case JOURNAL_END:
	case JOURNAL_DELIVERED:
		break;
	default:
		st = ST_MALFORMED;
	}
	if (st != ST_OK)
		return st;
	e.payload = (struct bytes_view){c.at, c.left};
	*ret = e;
	return ST_OK;
}

bool journal_apply(struct journal *journal, const struct journal_event *e)
{
	if (journal->started == (e->type == JOURNAL_BEGIN) || journal->ended)
		return false;
	switch (e->type) {
	case JOURNAL_BEGIN:
		journal->started = true;
		journal->retryable = e->retryable;
		journal->task = e->task;
		journal->started_ms = e->wall_ms;
		journal->owner = e->owner;
		break;
	case JOURNAL_CLAIM:
		if (e->prev_owner != journal->owner ||
		    (e->number != journal->claims && e->number != JOURNAL_ANY_CLAIM))
			return false;
		journal->owner = e->owner;
		journal->claims++;
		journal->failovers += e->failover;
		break;
	case JOURNAL_NOTIFICATION:
		break;
	case JOURNAL_INPUT_REQUEST:
		journal->input_requests++;
		break;
	case JOURNAL_INPUT_RESPONSE:
		if (e->number == 0 || e->number > journal->input_requests)
			return false;
		break;
	case JOURNAL_TASK:
		journal->task = true;
		break;
	case JOURNAL_CANCEL:
	case JOURNAL_END:
		journal->ended = true;
		break;
	case JOURNAL_DELIVERED:
		return false; /* the call has not ended, so there is no response to deliver */
	}
	journal->updated_ms = e->wall_ms;
	return true;
}
