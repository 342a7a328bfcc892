/* Lookup and eviction of the call journals in a session. See mcp/journal.h for their format. */
#include <string.h>

#include "gateway/internal.h"
#include "mcp/journal.h"

/* Return whether the call has an outcome that no client is known to have received. */
static bool is_undelivered(const struct ipc_stream *s)
{
	return s->last == JOURNAL_END || s->last == JOURNAL_COMPLETED;
}

static bool has_ended(const struct ipc_stream *s)
{
	return is_undelivered(s) || s->last == JOURNAL_CANCEL || s->last == JOURNAL_DELIVERED;
}

/* Advance to the next journal of an unfinished call. Returns false if there are no more. */
static bool next_active_journal(struct ipc_session *session, struct ipc_stream *ret,
                                struct journal_event *ret_begin)
{
	while (ipc_next_stream(session, ret)) {
		if (journal_event_decode(ret->first, ret_begin) == ST_OK &&
		    ret_begin->type == JOURNAL_BEGIN && !has_ended(ret))
			return true;
	}
	return false;
}

bool journal_find_by_request_id(struct ipc_session session, struct bytes_view id, uint32_t *ret)
{
	struct journal_event begin;
	struct ipc_stream s;

	while (next_active_journal(&session, &s, &begin)) {
		*ret = s.id;
		if (begin.id.len == id.len && memcmp(begin.id.at, id.at, id.len) == 0)
			return true;
	}
	return false;
}

bool journal_stream_is_active(struct ipc_session session, uint32_t stream)
{
	struct journal_event begin;
	struct ipc_stream s;

	while (next_active_journal(&session, &s, &begin)) {
		if (s.id == stream)
			return true;
	}
	return false;
}

/* The stream ID is derived from the digest, so two nodes that receive the same mutating request use
 * the same journal and only the first executes it. Once a call is delivered or canceled, an
 * identical request counts as a new call unless it has an idempotency key. */
bool journal_select_stream(struct ipc_session session, uint64_t digest, bool has_key, uint32_t *ret)
{
	static const uint32_t step = 0x9e3779b9; /* odd, so probing visits every ID */
	struct journal_event begin;
	struct ipc_stream s;
	bool occupied = true;

	*ret = (uint32_t)digest | MCP_STREAM_JOURNAL_BIT;
	while (occupied) {
		struct ipc_session from = session;

		occupied = false;
		while (!occupied && ipc_next_stream(&from, &s)) {
			if (s.id != *ret)
				continue;
			if ((has_key ||
			     (s.last != JOURNAL_DELIVERED && s.last != JOURNAL_CANCEL)) &&
			    journal_event_decode(s.first, &begin) == ST_OK &&
			    begin.digest == digest)
				return true;
			occupied = true;
		}
		if (occupied)
			*ret = (*ret + step) | MCP_STREAM_JOURNAL_BIT;
	}
	return false;
}

/* Find the oldest evictable journal that started after after_ms. A journal is evictable if its call
 * was delivered or canceled, or if it has an undelivered result and started no later than
 * expires_ms. */
static bool find_oldest_evictable(struct ipc_session session, int64_t after_ms, int64_t until_ms,
                                  struct ipc_stream *ret, int64_t *ret_ms)
{
	struct journal_event begin;
	struct ipc_stream s;

	*ret_ms = INT64_MAX;
	while (ipc_next_stream(&session, &s)) {
		if (!has_ended(&s) || journal_event_decode(s.first, &begin) != ST_OK ||
		    begin.wall_ms <= after_ms || begin.wall_ms >= *ret_ms ||
		    (is_undelivered(&s) && begin.wall_ms > until_ms))
			continue;
		*ret_ms = begin.wall_ms;
		*ret = s;
	}
	return *ret_ms != INT64_MAX;
}

static size_t count_streams(struct ipc_session session)
{
	struct ipc_stream s;
	size_t n = 0;

	while (ipc_next_stream(&session, &s))
		n++;
	return n;
}

/* A session limits both streams and bytes. Half of the bytes are reserved for active calls, so
 * completed journals, including those left by failed nodes, are evicted before that half is
 * used. */
void journal_evict_completed(struct gateway *gw, const struct session_id *id,
                             struct ipc_session session)
{
	const int64_t until_ms = frontend_wall_ms(gw->frontend) - JOURNAL_RETENTION_US / 1000;
	bool too_many = count_streams(session) >= SESSION_JOURNALS_MAX;
	int64_t at_ms = INT64_MIN;
	struct ipc_stream s;

	while ((too_many || session.bytes > session.bytes_max / 2) &&
	       find_oldest_evictable(session, at_ms, too_many ? INT64_MAX : until_ms, &s, &at_ms)) {
		journal_delete(gw, id, s.id);
		session.bytes -= s.bytes < session.bytes ? s.bytes : session.bytes;
		too_many = false;
	}
}
