#include "mcp/journal.h"

enum { CLAIM_FAILOVER = 1 }; /* optional last byte of a CLAIM */

void record_put(struct buf *b, const struct record_event *e)
{
	buf_u8(b, (uint8_t)e->type);
	buf_u64(b, (uint64_t)e->wall_ms);
	switch (e->type) {
	case RECORD_BEGIN:
		buf_u8(b, (uint8_t)(e->again | e->task << 1));
		buf_u64(b, e->owner);
		buf_u64(b, e->digest);
		buf_u16(b, (uint16_t)e->id.len);
		buf_bytes(b, e->id.at, e->id.len);
		break;
	case RECORD_CLAIM:
		buf_u64(b, e->owner);
		buf_u64(b, e->before);
		if (e->number != RECORD_ANY_CLAIM)
			buf_u32(b, e->number);
		if (e->failover)
			buf_u8(b, CLAIM_FAILOVER);
		break;
	case RECORD_ANSWER:
		buf_u32(b, e->number);
		break;
	case RECORD_SAID:
	case RECORD_QUESTION:
	case RECORD_LATER:
	case RECORD_CANCEL:
	case RECORD_END:
	case RECORD_TAKEN:
		break;
	}
	buf_bytes(b, e->text.at, e->text.len);
}

static enum status read_begin(struct cursor *c, struct record_event *e)
{
	uint8_t flags;
	uint16_t len;

	if (cursor_u8(c, &flags) != ST_OK || flags > 3)
		return ST_MALFORMED;
	e->again = (flags & 1) != 0;
	e->task = (flags & 2) != 0;
	if (cursor_u64(c, &e->owner) != ST_OK || cursor_u64(c, &e->digest) != ST_OK ||
	    cursor_u16(c, &len) != ST_OK)
		return ST_MALFORMED;
	e->id.len = len;
	return cursor_bytes(c, len, &e->id.at);
}

static enum status read_claim(struct cursor *c, struct record_event *e)
{
	uint8_t reason;

	if (cursor_u64(c, &e->owner) != ST_OK || cursor_u64(c, &e->before) != ST_OK)
		return ST_MALFORMED;
	e->number = RECORD_ANY_CLAIM;
	if (c->left == 0)
		return ST_OK;
	if (cursor_u32(c, &e->number) != ST_OK || e->number == RECORD_ANY_CLAIM)
		return ST_MALFORMED;
	if (cursor_u8(c, &reason) != ST_OK)
		return ST_OK;
	e->failover = true;
	return reason == CLAIM_FAILOVER ? ST_OK : ST_MALFORMED;
}

enum status record_read(struct bytes_view bytes, struct record_event *ret)
{
	struct cursor c = cursor_of(bytes.at, bytes.len);
	struct record_event e = {.number = 0};
	enum status st = ST_OK;
	uint64_t wall_ms;
	uint8_t type;

	if (cursor_u8(&c, &type) != ST_OK || cursor_u64(&c, &wall_ms) != ST_OK)
		return ST_MALFORMED;
	e.wall_ms = (int64_t)wall_ms;
	e.type = (enum record_type)type;
	switch (e.type) {
	case RECORD_BEGIN:
		st = read_begin(&c, &e);
		break;
	case RECORD_CLAIM:
		st = read_claim(&c, &e);
		break;
	case RECORD_ANSWER:
		st = cursor_u32(&c, &e.number);
		break;
	case RECORD_SAID:
	case RECORD_QUESTION:
	case RECORD_LATER:
	case RECORD_CANCEL:
	case RECORD_END:
	case RECORD_TAKEN:
		break;
	default:
		st = ST_MALFORMED;
	}
	if (st != ST_OK)
		return st;
	e.text = (struct bytes_view){c.at, c.left};
	*ret = e;
	return ST_OK;
}

bool record_take(struct record *r, const struct record_event *e)
{
	if (r->begun == (e->type == RECORD_BEGIN) || r->ended)
		return false;
	switch (e->type) {
	case RECORD_BEGIN:
		r->begun = true;
		r->again = e->again;
		r->task = e->task;
		r->begun_ms = e->wall_ms;
		r->owner = e->owner;
		break;
	case RECORD_CLAIM:
		if (e->before != r->owner ||
		    (e->number != r->claims && e->number != RECORD_ANY_CLAIM))
			return false;
		r->owner = e->owner;
		r->claims++;
		r->failovers += e->failover;
		break;
	case RECORD_SAID:
		break;
	case RECORD_QUESTION:
		r->questions++;
		break;
	case RECORD_ANSWER:
		if (e->number == 0 || e->number > r->questions)
			return false;
		break;
	case RECORD_LATER:
		r->task = true;
		break;
	case RECORD_CANCEL:
	case RECORD_END:
		r->ended = true;
		break;
	case RECORD_TAKEN:
		return false; /* the call has not ended, so there is no response to deliver */
	}
	r->changed_ms = e->wall_ms;
	return true;
}
