#include "gateway/call/eviction.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/call/call.h"
#include "gateway/call/journal.h"
#include "gateway/call/journal_read.h"
#include "gateway/call/journal_write.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"

enum {
	/* Eviction starts at this many streams, which leaves room for the calls that begin while it
	 * is in flight. It stops a batch lower, so that not every request repeats it. */
	EVICTION_START_STREAMS = STREAMS_MAX * 3 / 4,
	EVICTION_STOP_STREAMS = EVICTION_START_STREAMS - 16,
};

/* The eviction that this node has in flight for a session. Concurrent requests read the same
 * journals, and would otherwise all delete them. */
struct eviction {
	struct queue link; /* in call_table.evictions */
	struct gateway *gateway;
	struct mcp_session session;
	uint64_t principal;
	struct replica_request read;
	unsigned refs; /* the read, or the deletions in flight */
};

struct deletion {
	struct state_write write;
	struct eviction *eviction; /* may be NULL */
};

static void eviction_unref(struct eviction *eviction)
{
	if (eviction == NULL || --eviction->refs > 0)
		return;
	queue_remove(&eviction->link);
	free(eviction);
}

/* Return a new eviction with one reference, or NULL if the session has one or memory ran out. */
static struct eviction *eviction_new(struct gateway *gw, const struct mcp_session *session,
                                     uint64_t principal)
{
	struct eviction *eviction;

	for (struct queue *pos = gw->calls->evictions.next; pos != &gw->calls->evictions;
	     pos = pos->next) {
		eviction = CONTAINER_OF(pos, struct eviction, link);
		if (memcmp(&eviction->session.id, &session->id, sizeof session->id) == 0)
			return NULL;
	}
	eviction = malloc(sizeof *eviction);
	if (eviction == NULL)
		return NULL;
	*eviction = (struct eviction){
	    .gateway = gw, .session = *session, .principal = principal, .refs = 1};
	queue_push(&gw->calls->evictions, &eviction->link);
	return eviction;
}

/* --- Deletion -------------------------------------------------------------------------------- */

static void on_deleted(struct state_write *write, enum status st, const struct store_reply *reply)
{
	struct deletion *deletion = CONTAINER_OF(write, struct deletion, write);

	(void)st; /* on failure, the journal is evicted later or deleted with its session */
	(void)reply;
	eviction_unref(deletion->eviction);
	free(deletion);
}

static void start_deletion(struct gateway *gw, const struct session_id *session, uint32_t stream,
                           struct eviction *eviction)
{
	struct deletion *deletion = calloc(1, sizeof *deletion);

	if (deletion == NULL)
		return;
	deletion->write.id = *session;
	deletion->write.done = on_deleted;
	deletion->eviction = eviction;
	if (eviction != NULL)
		eviction->refs++;
	if (stream == 0)
		state_delete(frontend_state(gw->frontend), &deletion->write);
	else
		state_close_stream(frontend_state(gw->frontend), &deletion->write, stream);
}

void journal_delete(struct gateway *gw, const struct session_id *session, uint32_t stream)
{
	start_deletion(gw, session, stream, NULL);
}

struct expiry_check {
	struct replica_request read;
	struct gateway *gateway;
};

static void on_expiry_checked(struct replica_request *read, const struct ipc_reply *reply)
{
	struct expiry_check *check = CONTAINER_OF(read, struct expiry_check, read);

	if (reply->outcome == IPC_EVENTS)
		journal_delete(check->gateway, &read->cursor.session, read->cursor.stream);
	free(check);
}

/* Delete the journal that has the event with this number, if it still exists. After an eviction,
 * its stream may belong to another call, but then starts at a higher event number. */
static void journal_expire(struct gateway *gw, const struct session_id *session, uint32_t stream,
                           uint64_t event)
{
	const struct stream_cursor cursor = {
	    .session = *session, .stream = stream, .after = event - 1, .require_stream = true};
	struct expiry_check *check = calloc(1, sizeof *check);

	if (check == NULL)
		return;
	check->gateway = gw;
	check->read.on_reply = on_expiry_checked;
	frontend_read_events(gw->frontend, &check->read, &cursor);
}

/* A finished call's journal, queued for deletion after the retention period. It may be deleted
 * earlier if its session has too many journals. */
struct finished_journal {
	struct queue link;
	bool delete_session; /* the session was created for this call only */
	struct session_id session;
	uint32_t stream;
	uint64_t event; /* number of its outcome, or 0 if it has none */
	int64_t delete_at_us;
};

void journal_schedule_deletion(struct gateway_call *call)
{
	struct finished_journal *e = calloc(1, sizeof *e);

	if (e == NULL)
		return; /* the journal is deleted with its session */
	e->session = call->session.id;
	e->stream = call->cursor.stream;
	e->event = call->appended_outcome;
	e->delete_session = call->client.sessionless;
	e->delete_at_us = frontend_now_us(call->gateway->frontend) + JOURNAL_RETENTION_US;
	queue_push(&call->gateway->calls->finished, &e->link);
}

void journal_delete_expired(struct gateway *gw, int64_t now_us)
{
	struct queue *front;

	while ((front = queue_front(&gw->calls->finished)) != NULL) {
		struct finished_journal *e = CONTAINER_OF(front, struct finished_journal, link);

		if (e->delete_at_us > now_us)
			break;
		if (e->delete_session || e->event == 0)
			journal_delete(gw, &e->session, e->delete_session ? 0 : e->stream);
		else
			journal_expire(gw, &e->session, e->stream, e->event);
		queue_remove(front);
		free(e);
	}
}

void journal_cancel_deletions(struct gateway *gw)
{
	struct queue *front;

	while ((front = queue_front(&gw->calls->finished)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct finished_journal, link));
	}
}

/* --- Eviction -------------------------------------------------------------------------------- */

struct victim {
	int64_t ended_ms; /* Unix time of its last event */
	uint64_t bytes;
	uint32_t stream;
	bool awaited; /* a client may still resume it */
};

static int compare_victims(const void *left, const void *right)
{
	const struct victim *a = left;
	const struct victim *b = right;

	if (a->awaited != b->awaited)
		return a->awaited - b->awaited;
	if (a->ended_ms != b->ended_ms)
		return a->ended_ms < b->ended_ms ? -1 : 1;
	return (a->stream > b->stream) - (a->stream < b->stream);
}

/* A call whose owner has failed ends only when a node follows its journal. Do so briefly, in case
 * its client never returns. */
static void follow_abandoned_call(const struct eviction *eviction, uint32_t stream)
{
	struct gateway *gw = eviction->gateway;
	struct gateway_call *call =
	    gateway_call_open(gw, &eviction->session, stream, eviction->principal);

	gateway_call_ref(call);
	gateway_call_keep_following(call);
	gateway_call_follow_journal(call);
	gateway_call_unref(call);
}

/* Return whether a stream may be evicted, and if so describe it in *ret. */
static bool examine_stream(const struct eviction *eviction, const struct ipc_stream *stream,
                           struct victim *ret)
{
	const int64_t now_ms = frontend_wall_ms(eviction->gateway->frontend);
	struct journal_event first;
	struct journal_event last;

	if ((stream->id & MCP_STREAM_JOURNAL_BIT) == 0 ||
	    journal_event_decode(stream->first, &first) != ST_OK)
		return false;
	if (journal_event_decode(stream->last, &last) != ST_OK) /* BEGIN or CLAIM, truncated */
		last = (struct journal_event){.type = JOURNAL_BEGIN};
	*ret =
	    (struct victim){.ended_ms = last.wall_ms, .stream = stream->id, .bytes = stream->bytes};
	if (last.type == JOURNAL_DELIVERED || last.type == JOURNAL_CANCEL)
		return true;
	if (last.type == JOURNAL_END || last.type == JOURNAL_COMPLETED) {
		ret->awaited = last.wall_ms > now_ms - JOURNAL_RETENTION_US / 1000;
		return !ret->awaited || (first.retryable && !first.task);
	}
	if (first.type == JOURNAL_BEGIN &&
	    !frontend_process_is_available(eviction->gateway->frontend, first.owner))
		follow_abandoned_call(eviction, stream->id);
	return false;
}

static size_t count_streams(struct ipc_session stored)
{
	struct ipc_stream stream;
	size_t n = 0;

	while (ipc_next_stream(&stored, &stream))
		n++;
	return n;
}

static void evict(struct eviction *eviction, struct ipc_session stored)
{
	const uint64_t stop_bytes = stored.bytes_max / 2 - stored.bytes_max / 32;
	struct victim victims[STREAMS_MAX];
	struct ipc_stream stream;
	size_t streams = 0;
	size_t n = 0;

	for (; streams < STREAMS_MAX && ipc_next_stream(&stored, &stream); streams++)
		n += examine_stream(eviction, &stream, &victims[n]);
	qsort(victims, n, sizeof victims[0], compare_victims);
	for (size_t i = 0;
	     i < n && (streams - i > EVICTION_STOP_STREAMS || stored.bytes > stop_bytes); i++) {
		start_deletion(eviction->gateway, &eviction->session.id, victims[i].stream,
		               eviction);
		stored.bytes -= victims[i].bytes < stored.bytes ? victims[i].bytes : stored.bytes;
	}
}

void journal_evict(struct gateway *gw, const struct mcp_session *session, uint64_t principal,
                   const struct ipc_session *stored)
{
	struct eviction *eviction;

	if (stored->bytes <= stored->bytes_max / 2 &&
	    count_streams(*stored) < EVICTION_START_STREAMS)
		return;
	eviction = eviction_new(gw, session, principal);
	if (eviction != NULL)
		evict(eviction, *stored);
	eviction_unref(eviction);
}

static void on_session_read(struct replica_request *read, const struct ipc_reply *reply)
{
	struct eviction *eviction = CONTAINER_OF(read, struct eviction, read);
	struct ipc_session stored;

	if (reply->outcome == IPC_DONE && ipc_decode_session(reply, &stored) == ST_OK)
		evict(eviction, stored);
	eviction_unref(eviction);
}

void journal_make_room(struct gateway *gw, const struct mcp_session *session, uint64_t principal)
{
	struct eviction *eviction = eviction_new(gw, session, principal);

	if (eviction == NULL)
		return;
	eviction->read.on_reply = on_session_read;
	frontend_read_session(gw->frontend, &eviction->read, &session->id, MCP_KEY_LEVEL,
	                      JOURNAL_HEADER_BYTES);
}
