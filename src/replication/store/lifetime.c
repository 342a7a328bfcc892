#include "replication/store/lifetime.h"

#include <string.h>

#include "replication/store/expendable.h"
#include "replication/store/internal.h"
#include "replication/store/stream.h"

/* --- Records of state version 1 -------------------------------------------------------------- */

/* A log can begin at state version 1, and every replica must replay it to the same state.
 *
 * A command that was sent just before the upgrade has no lifetime either, so these rules also apply
 * to later writes. They are part of STATE_VERSION_LIFETIMES. */
enum {
	ADOPTED_JOURNAL_MS = 3600 * 1000, /* the longest retention, that of a task */
	ADOPTED_ENDED_MS = 300 * 1000,    /* that of other calls and of messages */
};
#define DAY_MS ((int64_t)86400 * 1000)

static bool is_journal(const struct session *session, uint32_t stream)
{
	return (stream & STREAM_JOURNAL_BIT) != 0 && principals_is_mcp_session(session);
}

static bool starts_with(struct bytes_view key, const char *prefix)
{
	return key.len >= strlen(prefix) && memcmp(key.at, prefix, strlen(prefix)) == 0;
}

/* A row that expires is named "/TABLE/KEY", and its value starts with a Unix time other than 0
 * (replication/table/layout.h). The leader's wall clock may be wrong, so the row gets the longest
 * lifetime that its table has at that version. */
static int64_t adopted_row_expiry_ms(const struct session_id *id, struct bytes_view key,
                                     struct bytes_view value, const struct command_header *head)
{
	struct cursor in = cursor_of(value.at, value.len);
	uint64_t wall_ms;

	if (!is_tables_session(id) || key.at[0] != '/' || cursor_u64(&in, &wall_ms) != ST_OK ||
	    wall_ms == 0)
		return 0;
	if (starts_with(key, "/browser_sessions/"))
		return log_time_after(head->now_ms, DAY_MS / 3);
	return log_time_after(head->now_ms,
	                      starts_with(key, "/secrets_keys/") ? DAY_MS : 30 * DAY_MS);
}

/* --- Setting lifetimes ----------------------------------------------------------------------- */

int64_t lifetime_of_put(const struct store *s, const struct command *cmd, int64_t old_ms)
{
	const struct command_header *head = &cmd->head;
	const int64_t expires_ms = log_time_after(head->now_ms, (int64_t)head->lifetime.value);

	if (head->lifetime.kind == LIFETIME_AT_LEAST && old_ms > expires_ms)
		return old_ms;
	if (head->lifetime.kind != LIFETIME_NONE)
		return expires_ms;
	if (s->version < STATE_VERSION_LIFETIMES)
		return 0;
	return adopted_row_expiry_ms(&cmd->id, (struct bytes_view){cmd->key.bytes, cmd->key.len},
	                             cmd->fields.strings[0], head);
}

/* An internal session exists only for its journal, so it gets the same lifetime. */
static void set_stream_lifetime(struct session *session, uint32_t stream, struct lifetime lifetime,
                                int64_t now_ms)
{
	const int64_t expires_ms = log_time_after(now_ms, (int64_t)lifetime.value);
	struct streams *streams = session_part(session, PART_STREAMS);
	struct stream_view view;

	if (streams_get(streams, stream, &view) != ST_OK || view.is_final ||
	    (lifetime.kind == LIFETIME_AT_LEAST && view.expires_ms > expires_ms))
		return;
	streams_set_expiry(streams, stream, expires_ms, lifetime.kind == LIFETIME_FINAL);
	session_note_expiry(session, expires_ms);
	if (principals_is_internal_session(session)) {
		session->active_ms = now_ms;
		session->ttl_ms = lifetime.value;
	}
}

static void adopt_stream(struct session *session, const struct stream_view *stream, int64_t now_ms)
{
	if (stream->expires_ms == 0 && is_journal(session, stream->id))
		set_stream_lifetime(session, stream->id,
		                    (struct lifetime){LIFETIME_RENEWABLE, ADOPTED_JOURNAL_MS},
		                    now_ms);
}

enum status lifetime_after_append(struct store *s, struct session *session,
                                  const struct command *cmd, uint64_t event)
{
	const struct lifetime lifetime = cmd->head.lifetime;
	const uint32_t id = (uint32_t)cmd->fields.numbers[0];
	struct streams *streams = session_part(session, PART_STREAMS);
	const int64_t now_ms = cmd->head.now_ms;
	struct stream_view stream;

	if (lifetime.kind == LIFETIME_FINAL_EXPENDABLE) {
		set_stream_lifetime(session, id, (struct lifetime){LIFETIME_FINAL, lifetime.value},
		                    now_ms);
		return expendable_add(s, session, id,
		                      (struct lifetime){LIFETIME_EXPENDABLE, event});
	}
	if (lifetime.kind == LIFETIME_RENEWABLE || lifetime.kind == LIFETIME_AT_LEAST ||
	    lifetime.kind == LIFETIME_FINAL) {
		set_stream_lifetime(session, id, lifetime, now_ms);
	} else if (lifetime.kind == LIFETIME_EVENT) {
		const int64_t expires_ms = log_time_after(now_ms, (int64_t)lifetime.value);

		streams_set_event_expiry(streams, id, expires_ms);
		session_note_expiry(session, expires_ms);
	} else if (s->version >= STATE_VERSION_LIFETIMES &&
	           streams_get(streams, id, &stream) == ST_OK) {
		adopt_stream(session, &stream, now_ms);
	}
	return lifetime.kind >= LIFETIME_EXPENDABLE ? expendable_add(s, session, id, lifetime)
	                                            : ST_OK;
}

/* What the events of a journal say about its call (gateway/call/journal.h). */
struct journal_summary {
	bool retryable;
	bool task;
	bool ended;
	uint64_t outcome; /* number of its first END event, else of the last COMPLETED; or 0 */
	bool has_result;  /* that is an END event */
	bool delivered;
};

static bool summarize_event(void *arg, const struct event_view *event)
{
	enum { FLAGS_OFFSET = 9 };
	const uint8_t type = event->len > 0 ? event->bytes[0] : 0;
	const uint8_t flags =
	    type == 'b' && event->len > FLAGS_OFFSET ? event->bytes[FLAGS_OFFSET] : 0;
	struct journal_summary *summary = arg;

	summary->retryable = summary->retryable || (flags & 1) != 0;
	summary->task = summary->task || (flags & 2) != 0 || type == 'l';
	if (type == 't')
		summary->delivered = summary->outcome != 0;
	else
		summary->ended = type == 'e' || type == 'd' || type == 'x';
	if ((type == 'e' || type == 'd') && !summary->has_result) {
		summary->outcome = event->number;
		summary->has_result = type == 'e';
	}
	return true;
}

/* A busy cluster arrives with a full store, so its delivered results must be able to make room. */
static enum status adopt_journal(struct store *s, struct session *session,
                                 const struct stream_view *stream, int64_t now_ms)
{
	struct journal_summary summary = {.outcome = 0};
	uint64_t first;

	if (streams_replay(session_part(session, PART_STREAMS), stream->id, stream->first - 1,
	                   summarize_event, &summary, &first) != ST_OK)
		return ST_OK;
	set_stream_lifetime(session, stream->id,
	                    (struct lifetime){LIFETIME_RENEWABLE, summary.ended && !summary.task
	                                                              ? ADOPTED_ENDED_MS
	                                                              : ADOPTED_JOURNAL_MS},
	                    now_ms);
	if (!summary.delivered)
		return ST_OK;
	return expendable_add(s, session, stream->id,
	                      (struct lifetime){summary.retryable && !summary.task && summary.ended
	                                            ? LIFETIME_DISPOSABLE
	                                            : LIFETIME_EXPENDABLE,
	                                        summary.outcome});
}

/* The other streams of clients, and that of replication/replica/changes.h, hold recent messages. */
static bool holds_messages(const struct session *session)
{
	static const struct session_id changes = {"erlmcp changes."};

	return principals_is_mcp_session(session) ||
	       memcmp(&session->object.id, &changes, sizeof changes) == 0;
}

struct adoption {
	const struct command_header *head;
	enum status st;
};

static void adopt_session(struct store *s, struct session *session, void *arg)
{
	struct adoption *adoption = arg;
	const struct command_header *head = adoption->head;
	const int64_t messages_ms = log_time_after(head->now_ms, ADOPTED_ENDED_MS);
	struct streams *streams = session_part(session, PART_STREAMS);
	struct stream_view stream;

	if (streams == NULL && !is_tables_session(&session->object.id))
		return;
	store_begin_change(s, &session->object);
	for (size_t i = 0; streams != NULL && i < streams_count(streams) && adoption->st == ST_OK;
	     i++) {
		streams_at(streams, i, &stream);
		if (is_journal(session, stream.id)) {
			adoption->st = adopt_journal(s, session, &stream, head->now_ms);
		} else if (holds_messages(session) && stream.first < stream.next) {
			streams_set_event_expiry(streams, stream.id, messages_ms);
			session_note_expiry(session, messages_ms);
		}
	}
	for (uint32_t i = 0; i < session->n_keys; i++) {
		struct kv_entry *entry = session->keys[i];

		session_set_key_expiry(
		    session, entry,
		    adopted_row_expiry_ms(
		        &session->object.id, (struct bytes_view){entry->bytes, entry->key_len},
		        (struct bytes_view){entry->value, entry->value_len}, head));
	}
	store_end_change(s, &session->object);
}

enum status lifetime_adopt_all(struct store *s, const struct command_header *head)
{
	struct adoption adoption = {head, ST_OK};

	store_foreach_session(s, adopt_session, &adoption);
	return adoption.st;
}

/* --- Expiry ---------------------------------------------------------------------------------- */

/* session->due_ms is only a lower bound, which differs between replicas, so it must not decide
 * whether the session changes. */
void lifetime_expire(struct store *s, struct session *session, int64_t now_ms)
{
	session_update_due(session);
	if (session->due_ms > now_ms)
		return;
	store_begin_change(s, &session->object);
	for (uint32_t i = 0; i < session->n_keys; i++) {
		const struct kv_entry *entry = session->keys[i];

		if (entry->expires_ms != 0 && entry->expires_ms <= now_ms)
			table_changes_add(s, &session->object.id,
			                  (struct bytes_view){entry->bytes, entry->key_len},
			                  (int32_t)entry->value_len, -1);
	}
	session_expire_keys(session, now_ms);
	if (session_part(session, PART_STREAMS) != NULL)
		streams_expire(session_part(session, PART_STREAMS), now_ms);
	session_free_empty_parts(session);
	session_update_due(session);
	session->revision = s->index;
	store_end_change(s, &session->object);
}
