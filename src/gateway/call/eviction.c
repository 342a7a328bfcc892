#include "gateway/call/eviction.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/call.h"
#include "gateway/call/journal.h"
#include "gateway/call/journal_read.h"
#include "gateway/call/journal_write.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "lib/base/alloc.h"

enum {
	/* Eviction starts at this many streams, which leaves room for the calls that begin while it
	 * is in flight. It stops a batch lower, so that not every request repeats it. */
	EVICTION_START_STREAMS = STREAMS_MAX * 3 / 4,
	EVICTION_STOP_STREAMS = EVICTION_START_STREAMS - 16,
	NO_ROOM_ALARM_US = 120000000, /* the alarm outlasts the last rejection by this long */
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

/* Return a new eviction with one reference, or NULL if the session has one. */
static struct eviction *eviction_new(struct gateway *gw, const struct mcp_session *session,
                                     uint64_t principal)
{
	struct eviction *eviction;

	QUEUE_EACH (struct eviction, existing, &gw->calls->evictions, link) {
		if (memcmp(&existing->session.id, &session->id, sizeof session->id) == 0)
			return NULL;
	}
	eviction = xmalloc(sizeof *eviction);
	*eviction = (struct eviction){
	    .gateway = gw, .session = *session, .principal = principal, .refs = 1};
	queue_push(&gw->calls->evictions, &eviction->link);
	return eviction;
}

/* --- Deletion -------------------------------------------------------------------------------- */

static void on_deleted(struct state_write *write, enum status st, const struct store_reply *reply)
{
	struct deletion *deletion = CONTAINER_OF(write, struct deletion, write);

	(void)st; /* on failure, the journal is evicted later or expires */
	(void)reply;
	eviction_unref(deletion->eviction);
	free(deletion);
}

static void start_deletion(struct gateway *gw, const struct session_id *session, uint32_t stream,
                           struct eviction *eviction)
{
	struct deletion *deletion = xcalloc(1, sizeof *deletion);

	deletion->write.id = *session;
	deletion->write.done = on_deleted;
	deletion->eviction = eviction;
	if (eviction != NULL)
		eviction->refs++;
	state_close_stream(frontend_state(gw->frontend), &deletion->write, stream);
}

void journal_delete(struct gateway *gw, const struct session_id *session, uint32_t stream)
{
	start_deletion(gw, session, stream, NULL);
}

/* --- Alarm ----------------------------------------------------------------------------------- */

static const char *exceeded_setting(enum store_result result)
{
	if (result == RESULT_STORE_LIMIT)
		return "state_bytes_max";
	return result == RESULT_SESSION_LIMIT ? "session_bytes_max" : "principal_state_bytes_max";
}

void journal_report_no_room(struct gateway *gw, enum store_result result)
{
	char detail[320];

	(void)snprintf(detail, sizeof detail,
	               "%s, even without the results that were delivered. New calls are rejected, "
	               "or lose their result if their node fails. Raise %s, or look for clients "
	               "that do not collect their results",
	               store_result_text(result), exceeded_setting(result));
	gw->calls->no_room_us = frontend_now_us(gw->frontend);
	frontend_set_alarm(gw->frontend, ALARM_STATE_FULL, detail);
}

void journal_check_room(struct gateway *gw, int64_t now_us)
{
	if (gw->calls->no_room_us == 0 || now_us - gw->calls->no_room_us < NO_ROOM_ALARM_US)
		return;
	gw->calls->no_room_us = 0;
	frontend_set_alarm(gw->frontend, ALARM_STATE_FULL, NULL);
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

/* Return whether JOURNAL_RETENTION_MS has passed since a call ended. Only the journals that were
 * written in state version 1 depend on a wall clock. */
static bool is_past_retention(const struct gateway *gw, const struct ipc_stream *stream,
                              const struct journal_event *first, const struct journal_event *last)
{
	if (stream->final_ttl_ms == 0)
		return last->wall_ms <= frontend_wall_ms(gw->frontend) - JOURNAL_RETENTION_MS;
	return first->task && stream->final_ttl_ms <= TASK_RETENTION_MS - JOURNAL_RETENTION_MS;
}

/* Return whether a stream may be evicted, and if so describe it in *ret. */
static bool examine_stream(const struct eviction *eviction, const struct ipc_stream *stream,
                           struct victim *ret)
{
	struct journal_event first;
	struct journal_event last;

	if ((stream->id & MCP_STREAM_JOURNAL_BIT) == 0 ||
	    journal_event_decode(stream->first, &first) != ST_OK)
		return false;
	if (journal_event_decode(stream->last, &last) != ST_OK) /* BEGIN or CLAIM, truncated */
		last = (struct journal_event){.type = JOURNAL_BEGIN};
	*ret =
	    (struct victim){.ended_ms = last.wall_ms, .stream = stream->id, .bytes = stream->bytes};
	if (last.type == JOURNAL_DELIVERED || last.type == JOURNAL_CANCEL || last.is_delivered)
		return true;
	if (last.type == JOURNAL_END || last.type == JOURNAL_COMPLETED) {
		ret->awaited = !is_past_retention(eviction->gateway, stream, &first, &last);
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
