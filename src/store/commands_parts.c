/* Event stream commands. The server issues them, so they do not extend the session's TTL. */
#include "store/commands.h"
#include "store/stream.h"

/* Context of a command that modifies a session. */
struct change {
	struct store *store;
	const struct command *cmd;
	struct session *session;
	struct store_answer *answer;
};

/* Return the limit that adding `grow` bytes to the session would exceed, or RESULT_OK. */
static enum store_result grow_limit(const struct change *c, int64_t grow)
{
	const size_t cost = grow > 0 ? (size_t)grow : 0;

	if (cost == 0)
		return RESULT_OK;
	if (session_bytes(c->session) + cost > c->store->limits.session_bytes)
		return RESULT_SESSION_LIMIT;
	if (c->store->bytes + cost > c->store->limits.bytes)
		return RESULT_STORE_LIMIT;
	return RESULT_OK;
}

/* Check the command's guards, then run apply between store_begin_change() and
 * store_end_change(). */
static enum status change(struct store *s, const struct command *cmd, struct store_answer *answer,
                          enum status (*deed)(struct change *c))
{
	struct change c = {s, cmd, command_session(s, cmd, answer), answer};
	enum status st;

	if (c.session == NULL)
		return ST_OK;
	store_change(s, &c.session->object);
	st = deed(&c);
	session_settle(c.session);
	if (st == ST_OK && answer->result == RESULT_OK) {
		c.session->revision = s->index;
		answer->revision = s->index;
		answer->epoch = c.session->epoch;
	}
	store_changed(s, &c.session->object);
	return st;
}

/* Get the command's stream ID. Fails with RESULT_NO_STREAM if it does not fit in 32 bits. */
static bool stream_of(const struct change *c, uint32_t *ret)
{
	if (c->cmd->fields.numbers[0] > UINT32_MAX) {
		c->answer->result = RESULT_NO_STREAM;
		return false;
	}
	*ret = (uint32_t)c->cmd->fields.numbers[0];
	return true;
}

static enum store_result append_result(enum stream_limit what)
{
	switch (what) {
	case STREAM_LIMIT_NONE:
		break;
	case STREAM_LIMIT_LENGTH:
		return RESULT_EVENT_LIMIT;
	case STREAM_LIMIT_EVENTS:
		return RESULT_EVENTS_LIMIT;
	case STREAM_LIMIT_STREAMS:
		return RESULT_STREAMS_LIMIT;
	}
	return RESULT_OK;
}

static enum status append(struct change *c)
{
	const struct command_fields *f = &c->cmd->fields;
	const uint64_t keep = f->numbers[1] < EVENTS_MAX ? f->numbers[1] : EVENTS_MAX;
	struct append a = {.keep = (uint32_t)keep,
	                   .revision = c->store->index,
	                   .bytes = f->texts[0].at,
	                   .len = f->texts[0].len};
	enum stream_limit what = STREAM_LIMIT_NONE;
	enum status st;

	if (!stream_of(c, &a.stream))
		return ST_OK;
	if (a.len > command_text_max(c->store, c->cmd)) {
		c->answer->result = RESULT_EVENT_LIMIT;
		return ST_OK;
	}
	c->answer->result = grow_limit(c, streams_cost(session_part(c->session, PART_STREAMS), &a));
	if (c->answer->result != RESULT_OK)
		return ST_OK;
	st = session_part_make(c->session, PART_STREAMS);
	if (st == ST_OK)
		st = streams_append(session_part(c->session, PART_STREAMS), &a, &c->answer->detail,
		                    &what);
	c->answer->result = append_result(what);
	return st == ST_LIMIT ? ST_OK : st;
}

enum status do_append(struct store *s, const struct command *cmd, struct store_answer *answer)
{
	return change(s, cmd, answer, append);
}

/* Convert ST_NOT_FOUND from a stream operation to the result RESULT_NO_STREAM. */
static enum status stream_found(struct change *c, enum status st)
{
	if (st == ST_NOT_FOUND) {
		c->answer->result = RESULT_NO_STREAM;
		return ST_OK;
	}
	return st;
}

static enum status trim(struct change *c)
{
	struct streams *streams = session_part(c->session, PART_STREAMS);
	uint32_t stream;

	if (!stream_of(c, &stream))
		return ST_OK;
	return stream_found(c, streams == NULL
	                           ? ST_NOT_FOUND
	                           : streams_trim(streams, stream, c->cmd->fields.numbers[1]));
}

enum status do_trim(struct store *s, const struct command *cmd, struct store_answer *answer)
{
	return change(s, cmd, answer, trim);
}

static enum status close_stream(struct change *c)
{
	struct streams *streams = session_part(c->session, PART_STREAMS);
	uint32_t stream;

	if (!stream_of(c, &stream))
		return ST_OK;
	return stream_found(c, streams == NULL ? ST_NOT_FOUND : streams_drop(streams, stream));
}

enum status do_close(struct store *s, const struct command *cmd, struct store_answer *answer)
{
	return change(s, cmd, answer, close_stream);
}
