/* Lookup of the call journals in a session. See gateway/call/journal.h for their format. */
#include "gateway/call/journal_index.h"

#include <string.h>

#include "gateway/call/journal.h"
#include "gateway/core/session.h"

/* Return whether the call was delivered or canceled, so that no client waits for it. A
 * dropped attempt (gateway/call/outcome.h) still accepts the client's input responses. */
static bool is_settled(const struct ipc_stream *s)
{
	struct journal_event last;

	return journal_event_decode(s->last, &last) == ST_OK &&
	       ((last.type == JOURNAL_DELIVERED && last.payload.len == 0) ||
	        last.type == JOURNAL_CANCEL || last.is_delivered);
}

static bool has_ended(const struct ipc_stream *s)
{
	struct journal_event last;

	return is_settled(s) || (journal_event_decode(s->last, &last) == ST_OK &&
	                         (last.type == JOURNAL_END || last.type == JOURNAL_COMPLETED));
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

bool journal_next_by_request_id(struct ipc_session *session, struct bytes_view id, uint32_t *ret,
                                bool *ret_is_task)
{
	struct journal_event begin;
	struct ipc_stream s;

	while (next_active_journal(session, &s, &begin)) {
		*ret = s.id;
		*ret_is_task = begin.task;
		if (begin.id.len == id.len && memcmp(begin.id.at, id.at, id.len) == 0)
			return true;
	}
	return false;
}

bool journal_stream_is_active(struct ipc_session session, uint32_t stream,
                              struct journal_event *ret_begin)
{
	struct ipc_stream s;

	while (next_active_journal(&session, &s, ret_begin)) {
		if (s.id == stream)
			return true;
	}
	return false;
}

bool journal_awaits_delivery(struct ipc_session session, struct bytes_view id, bool may_be_brief)
{
	struct journal_event begin;
	struct ipc_stream s;

	while (ipc_next_stream(&session, &s)) {
		if (is_settled(&s) || (!may_be_brief && !has_ended(&s)))
			continue;
		if (journal_event_decode(s.first, &begin) == ST_OK && begin.type == JOURNAL_BEGIN &&
		    begin.id.len == id.len && memcmp(begin.id.at, id.at, id.len) == 0)
			return true;
	}
	return false;
}

bool journal_has_unsettled_mutation(struct ipc_session session)
{
	struct journal_event begin;
	struct ipc_stream s;

	while (ipc_next_stream(&session, &s)) {
		if (journal_event_decode(s.first, &begin) == ST_OK && begin.type == JOURNAL_BEGIN &&
		    !begin.retryable && !is_settled(&s))
			return true;
	}
	return false;
}

/* The stream ID is derived from the digest, so two nodes that receive the same mutating request use
 * the same journal and only the first executes it. Once a call is delivered or canceled, an
 * identical request counts as a new call unless it has an idempotency key. Its stream then follows
 * that of the newest such call, because other nodes may still be deleting those of older ones. */
bool journal_select_stream(struct ipc_session session, uint64_t digest, bool has_key, uint32_t *ret)
{
	static const uint32_t step = 0x9e3779b9; /* odd, so probing visits every ID */
	struct ipc_session from = session;
	int64_t newest_ms = INT64_MIN;
	struct journal_event begin;
	struct ipc_stream s;

	*ret = (uint32_t)digest | MCP_STREAM_JOURNAL_BIT;
	while (ipc_next_stream(&from, &s)) {
		if (journal_event_decode(s.first, &begin) != ST_OK || begin.digest != digest)
			continue;
		if (has_key || !is_settled(&s)) {
			*ret = s.id;
			return true;
		}
		if (begin.wall_ms > newest_ms) {
			newest_ms = begin.wall_ms;
			*ret = s.id;
		}
	}
	while (ipc_has_stream(session, *ret))
		*ret = (*ret + step) | MCP_STREAM_JOURNAL_BIT;
	return false;
}
