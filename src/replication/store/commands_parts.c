/* Event stream commands. The server issues them, so they do not extend the session's TTL. */
#include "replication/store/commands.h"
#include "replication/store/lifetime.h"
#include "replication/store/stream.h"

/* Context of a command that modifies a session. */
struct session_change {
	struct store *store;
	const struct command *cmd;
	struct session *session;
	struct store_reply *reply;
};

/* Return the limit that adding `grow` bytes to a stream would exceed, or RESULT_OK. */
static enum store_result check_growth_limits(const struct session_change *c, uint32_t stream,
                                             int64_t grow)
{
	const struct streams *streams = session_part(c->session, PART_STREAMS);
	const size_t cost = grow > 0 ? (size_t)grow : 0;
	struct session_attrs attrs;
	struct stream_view view;

	if (cost == 0)
		return RESULT_OK;
	if (session_bytes(c->session) + cost > c->store->limits.session_bytes)
		return RESULT_SESSION_LIMIT;
	session_get_attrs(c->session, &attrs);
	/* During a change, the session's own bytes are not included in its principal's. */
	if (!store_principal_has_room(
	        c->store, &attrs, session_bytes(c->session), cost,
	        streams != NULL && streams_get(streams, stream, &view) == ST_OK ? GROWTH_OTHER
	                                                                        : GROWTH_NEW_CALL))
		return RESULT_PRINCIPAL_BYTES_LIMIT;
	if (!store_has_room(c->store, cost, false))
		return RESULT_STORE_LIMIT;
	return RESULT_OK;
}

/* Check the command's guards, then run apply between store_begin_change() and
 * store_end_change(). */
static enum status modify_session(struct store *s, const struct command *cmd,
                                  struct store_reply *reply,
                                  enum status (*apply)(struct session_change *c))
{
	struct session_change c = {s, cmd, command_session(s, cmd, reply), reply};
	enum status st;

	if (c.session == NULL)
		return ST_OK;
	store_begin_change(s, &c.session->object);
	st = apply(&c);
	session_free_empty_parts(c.session);
	if (st == ST_OK && reply->result == RESULT_OK) {
		c.session->revision = s->index;
		reply->revision = s->index;
		reply->epoch = c.session->epoch;
	}
	store_end_change(s, &c.session->object);
	return st;
}

/* Get the command's stream ID. Fails with RESULT_NO_STREAM if it does not fit in 32 bits. */
static bool get_stream_id(const struct session_change *c, uint32_t *ret)
{
	if (c->cmd->fields.numbers[0] > UINT32_MAX) {
		c->reply->result = RESULT_NO_STREAM;
		return false;
	}
	*ret = (uint32_t)c->cmd->fields.numbers[0];
	return true;
}

static enum store_result append_result(enum stream_limit limit)
{
	switch (limit) {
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

/* Apply GUARD_LAST_EVENT. Returns false, with the reply set, if it rejects the append. */
static bool follows_expected_event(const struct session_change *c, uint32_t stream)
{
	const struct streams *streams = session_part(c->session, PART_STREAMS);
	const uint64_t expected = c->cmd->head.last_event;
	struct stream_view view = {.first = 1, .next = 1};
	uint64_t last;

	if ((c->cmd->head.guards & GUARD_LAST_EVENT) == 0)
		return true;
	last = streams != NULL && streams_get(streams, stream, &view) == ST_OK ? view.next - 1 : 0;
	if (last == expected)
		return true;
	if (expected != 0 && (expected < view.first || expected > last)) {
		c->reply->result = RESULT_NO_STREAM;
	} else {
		c->reply->result = RESULT_CONFLICT;
		c->reply->detail = last;
	}
	return false;
}

static enum status append_event(struct session_change *c)
{
	const struct command_fields *f = &c->cmd->fields;
	const uint64_t keep = f->numbers[1] < EVENTS_MAX ? f->numbers[1] : EVENTS_MAX;
	struct stream_append_args a = {.keep = (uint32_t)keep,
	                               .revision = c->store->index,
	                               .bytes = f->strings[0].at,
	                               .len = f->strings[0].len};
	enum stream_limit limit = STREAM_LIMIT_NONE;
	enum status st;

	if (!get_stream_id(c, &a.stream) || !follows_expected_event(c, a.stream))
		return ST_OK;
	if (a.len > command_value_max(c->store, c->cmd)) {
		c->reply->result = RESULT_EVENT_LIMIT;
		return ST_OK;
	}
	c->reply->result = check_growth_limits(
	    c, a.stream, streams_append_cost(session_part(c->session, PART_STREAMS), &a));
	if (c->reply->result != RESULT_OK)
		return ST_OK;
	st = session_ensure_part(c->session, PART_STREAMS);
	if (st == ST_OK)
		st = streams_append(session_part(c->session, PART_STREAMS), &a, &c->reply->detail,
		                    &limit);
	c->reply->result = append_result(limit);
	if (st == ST_OK)
		st = lifetime_after_append(c->store, c->session, c->cmd, c->reply->detail);
	return st == ST_LIMIT ? ST_OK : st;
}

enum status execute_append(struct store *s, const struct command *cmd, struct store_reply *reply)
{
	return modify_session(s, cmd, reply, append_event);
}

/* Convert ST_NOT_FOUND from a stream operation to the result RESULT_NO_STREAM. */
static enum status map_stream_status(struct session_change *c, enum status st)
{
	if (st == ST_NOT_FOUND) {
		c->reply->result = RESULT_NO_STREAM;
		return ST_OK;
	}
	return st;
}

static enum status trim_stream(struct session_change *c)
{
	struct streams *streams = session_part(c->session, PART_STREAMS);
	uint32_t stream;

	if (!get_stream_id(c, &stream))
		return ST_OK;
	return map_stream_status(c, streams == NULL
	                                ? ST_NOT_FOUND
	                                : streams_trim(streams, stream, c->cmd->fields.numbers[1]));
}

enum status execute_trim(struct store *s, const struct command *cmd, struct store_reply *reply)
{
	return modify_session(s, cmd, reply, trim_stream);
}

static enum status close_stream(struct session_change *c)
{
	struct streams *streams = session_part(c->session, PART_STREAMS);
	uint32_t stream;

	if (!get_stream_id(c, &stream))
		return ST_OK;
	return map_stream_status(c,
	                         streams == NULL ? ST_NOT_FOUND : streams_remove(streams, stream));
}

enum status execute_close(struct store *s, const struct command *cmd, struct store_reply *reply)
{
	return modify_session(s, cmd, reply, close_stream);
}
