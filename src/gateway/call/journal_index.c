/* Lookup and eviction of the call journals in a session. See mcp/journal.h for their format. */
#include <string.h>

#include "gateway/internal.h"
#include "mcp/journal.h"

static bool has_ended(const struct port_stream *s)
{
	return s->last == RECORD_END || s->last == RECORD_CANCEL || s->last == RECORD_TAKEN;
}

/* Advance to the next journal of an unfinished call. Returns false if there are no more. */
static bool next_open(struct port_session *session, struct port_stream *ret,
                      struct record_event *ret_begin)
{
	while (port_next_stream(session, ret)) {
		if (record_read(ret->first, ret_begin) == ST_OK &&
		    ret_begin->type == RECORD_BEGIN && !has_ended(ret))
			return true;
	}
	return false;
}

bool records_with_id(struct port_session session, struct bytes_view id, uint32_t *ret)
{
	struct record_event begin;
	struct port_stream s;

	while (next_open(&session, &s, &begin)) {
		*ret = s.id;
		if (begin.id.len == id.len && memcmp(begin.id.at, id.at, id.len) == 0)
			return true;
	}
	return false;
}

bool records_has(struct port_session session, uint32_t stream)
{
	struct record_event begin;
	struct port_stream s;

	while (next_open(&session, &s, &begin)) {
		if (s.id == stream)
			return true;
	}
	return false;
}

/* The stream ID is derived from the digest, so two nodes that receive the same mutating request use
 * the same journal and only the first executes it. Once a call is delivered or canceled, an
 * identical request counts as a new call unless it has an idempotency key. */
bool records_place(struct port_session session, uint64_t digest, bool named, uint32_t *ret)
{
	static const uint32_t step = 0x9e3779b9; /* odd, so probing visits every ID */
	struct record_event begin;
	struct port_stream s;
	bool again = true;

	*ret = (uint32_t)digest | MCP_RECORD;
	while (again) {
		struct port_session from = session;

		again = false;
		while (!again && port_next_stream(&from, &s)) {
			if (s.id != *ret)
				continue;
			if ((named || (s.last != RECORD_TAKEN && s.last != RECORD_CANCEL)) &&
			    record_read(s.first, &begin) == ST_OK && begin.digest == digest)
				return true;
			again = true;
		}
		if (again)
			*ret = (*ret + step) | MCP_RECORD;
	}
	return false;
}

/* Find the oldest evictable journal that started after after_ms. A journal is evictable if its call
 * was delivered or canceled, or if it has an undelivered result and started no later than
 * until_ms. */
static bool find_ended(struct port_session session, int64_t behind_ms, int64_t until_ms,
                       struct port_stream *ret, int64_t *ret_ms)
{
	struct record_event begin;
	struct port_stream s;

	*ret_ms = INT64_MAX;
	while (port_next_stream(&session, &s)) {
		if (!has_ended(&s) || record_read(s.first, &begin) != ST_OK ||
		    begin.wall_ms <= behind_ms || begin.wall_ms >= *ret_ms ||
		    (s.last == RECORD_END && begin.wall_ms > until_ms))
			continue;
		*ret_ms = begin.wall_ms;
		*ret = s;
	}
	return *ret_ms != INT64_MAX;
}

static size_t count_streams(struct port_session session)
{
	struct port_stream s;
	size_t n = 0;

	while (port_next_stream(&session, &s))
		n++;
	return n;
}

/* A session limits both streams and bytes. Half of the bytes are reserved for active calls, so
 * completed journals, including those left by failed nodes, are evicted before that half is
 * used. */
void records_make_room(struct mcp *m, const struct session_id *id, struct port_session session)
{
	const int64_t until_ms = frontend_wall_ms(m->frontend) - MCP_KEPT_US / 1000;
	bool many = count_streams(session) >= MCP_RECORDS_MAX;
	int64_t at_ms = INT64_MIN;
	struct port_stream s;

	while ((many || session.bytes > session.bytes_max / 2) &&
	       find_ended(session, at_ms, many ? INT64_MAX : until_ms, &s, &at_ms)) {
		exchange_remove(m, id, s.id);
		session.bytes -= s.bytes < session.bytes ? s.bytes : session.bytes;
		many = false;
	}
}
