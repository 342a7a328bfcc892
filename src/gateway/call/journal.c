#include "gateway/call/journal.h"

#include "gateway/core/state.h"
#include "replication/store/limits.h"

enum { SENT_TYPE = 'f' };

void journal_event_encode(struct buf *b, const struct journal_event *e)
{
	buf_u8(b, e->is_delivered ? SENT_TYPE : (uint8_t)e->type);
	buf_u64(b, (uint64_t)e->wall_ms);
	switch (e->type) {
	case JOURNAL_BEGIN:
		buf_u8(b, (uint8_t)(e->retryable | e->task << 1 | e->cluster_wide << 2 |
		                    e->sealed << 3));
		buf_u64(b, e->owner);
		buf_u64(b, e->execution);
		buf_u64(b, e->digest);
		buf_u16(b, (uint16_t)e->id.len);
		buf_bytes(b, e->id.at, e->id.len);
		break;
	case JOURNAL_CLAIM:
		buf_u64(b, e->owner);
		buf_u64(b, e->execution);
		buf_u64(b, e->prev_owner);
		buf_u32(b, e->number);
		buf_u8(b, e->failover);
		break;
	case JOURNAL_COMPLETED:
		buf_u64(b, e->owner);
		if (e->no_room)
			buf_u8(b, 1);
		break;
	case JOURNAL_INPUT_REQUEST:
	case JOURNAL_INPUT_RESPONSE:
		buf_u32(b, e->number);
		break;
	case JOURNAL_TASK:
	case JOURNAL_RENEW:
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

	if (cursor_u8(c, &flags) != ST_OK || flags > 15)
		return ST_MALFORMED;
	e->retryable = (flags & 1) != 0;
	e->task = (flags & 2) != 0;
	e->cluster_wide = (flags & 4) != 0;
	e->sealed = (flags & 8) != 0;
	if (cursor_u64(c, &e->owner) != ST_OK || cursor_u64(c, &e->execution) != ST_OK ||
	    cursor_u64(c, &e->digest) != ST_OK || cursor_u16(c, &len) != ST_OK)
		return ST_MALFORMED;
	e->id.len = len;
	return cursor_bytes(c, len, &e->id.at);
}

static enum status decode_claim(struct cursor *c, struct journal_event *e)
{
	uint8_t failover;

	if (cursor_u64(c, &e->owner) != ST_OK || cursor_u64(c, &e->execution) != ST_OK ||
	    cursor_u64(c, &e->prev_owner) != ST_OK || cursor_u32(c, &e->number) != ST_OK ||
	    cursor_u8(c, &failover) != ST_OK || failover > 1)
		return ST_MALFORMED;
	e->failover = failover != 0;
	return ST_OK;
}

/* The flag is written only if it is set. */
static enum status decode_completed(struct cursor *c, struct journal_event *e)
{
	uint8_t no_room = 0;

	if (cursor_u64(c, &e->owner) != ST_OK ||
	    (c->left > 0 && (cursor_u8(c, &no_room) != ST_OK || no_room != 1)))
		return ST_MALFORMED;
	e->no_room = no_room != 0;
	return ST_OK;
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
	e.is_delivered = type == SENT_TYPE;
	e.type = e.is_delivered ? JOURNAL_END : (enum journal_event_type)type;
	switch (e.type) {
	case JOURNAL_BEGIN:
		st = decode_begin(&c, &e);
		break;
	case JOURNAL_CLAIM:
		st = decode_claim(&c, &e);
		break;
	case JOURNAL_COMPLETED:
		st = decode_completed(&c, &e);
		break;
	case JOURNAL_INPUT_REQUEST:
	case JOURNAL_INPUT_RESPONSE:
		st = cursor_u32(&c, &e.number);
		break;
	case JOURNAL_TASK:
	case JOURNAL_RENEW:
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

/* The store cannot tell which events are valid. A losing claim therefore must not shorten the
 * lifetime, and nothing may change it once the call has ended for good. */
struct lifetime journal_lifetime(const struct journal_event *e, int64_t duration_ms)
{
	const uint64_t retention_ms = e->task ? TASK_RETENTION_MS : JOURNAL_RETENTION_MS;
	const uint64_t attempt_ms = (uint64_t)duration_ms + retention_ms;

	if (e->is_delivered)
		return (struct lifetime){LIFETIME_FINAL_EXPENDABLE, retention_ms};
	switch (e->type) {
	case JOURNAL_BEGIN:
	case JOURNAL_CLAIM:
	case JOURNAL_TASK:
	case JOURNAL_RENEW:
		return (struct lifetime){
		    LIFETIME_AT_LEAST, attempt_ms < LIFETIME_MAX_MS ? attempt_ms : LIFETIME_MAX_MS};
	case JOURNAL_END:
	case JOURNAL_CANCEL:
		return (struct lifetime){LIFETIME_FINAL, retention_ms};
	case JOURNAL_COMPLETED:
		return (struct lifetime){e->retryable ? LIFETIME_RENEWABLE : LIFETIME_FINAL,
		                         retention_ms};
	case JOURNAL_DELIVERED:
		if (e->outcome == 0)
			return (struct lifetime){LIFETIME_RENEWABLE, retention_ms};
		/* A read-only call can run again, so its stored request can go too. */
		return (struct lifetime){e->retryable && !e->task ? LIFETIME_DISPOSABLE
		                                                  : LIFETIME_EXPENDABLE,
		                         e->outcome};
	case JOURNAL_INPUT_REQUEST:
	case JOURNAL_INPUT_RESPONSE:
		break;
	}
	/* An append that arrives after the journal was deleted creates its stream again. */
	return (struct lifetime){LIFETIME_AT_LEAST, retention_ms};
}

/* A late outcome returns the call to its former owner, which invalidates pending claims. */
static void apply_completed(struct journal *journal, const struct journal_event *e)
{
	if (e->owner != journal->owner) {
		journal->owner = e->owner;
		journal->execution = 0;
		journal->claims++;
	}
	journal->completed = true;
	journal->no_room = e->no_room;
	journal->ended = !journal->retryable;
}

bool journal_apply(struct journal *journal, const struct journal_event *e)
{
	if (journal->started == (e->type == JOURNAL_BEGIN) || journal->ended)
		return false;
	if (journal->completed && e->type != JOURNAL_CLAIM && e->type != JOURNAL_CANCEL)
		return false;
	switch (e->type) {
	case JOURNAL_BEGIN:
		journal->started = true;
		journal->retryable = e->retryable;
		journal->task = e->task;
		journal->cluster_wide = e->cluster_wide;
		journal->sealed = e->sealed;
		journal->failovers = e->retryable && e->digest != 0;
		journal->started_ms = e->wall_ms;
		journal->owner = e->owner;
		journal->execution = e->execution;
		break;
	case JOURNAL_CLAIM:
		if (e->prev_owner != journal->owner || e->number != journal->claims)
			return false;
		journal->owner = e->owner;
		journal->execution = e->execution;
		journal->completed = false;
		journal->claims++;
		journal->failovers += e->failover;
		break;
	case JOURNAL_COMPLETED:
		apply_completed(journal, e);
		break;
	case JOURNAL_INPUT_REQUEST:
		if (e->number != journal->input_requests + 1)
			return false; /* a delayed write of a former owner */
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
		journal->completed = false;
		journal->ended = true;
		break;
	case JOURNAL_RENEW:
	case JOURNAL_DELIVERED: /* the call has not ended, so there is no response to deliver */
		return false;
	}
	journal->updated_ms = e->wall_ms;
	return true;
}
