/* The records of identical calls are the keys of one internal session, whose ID is derived from the
 * principal and digest_call(). A key is the ID of the session that has a call's journal, and its
 * value is a struct stored_record in native byte order.
 *
 * Each of these parts upholds a guarantee. Without it:
 *
 * - The log index in each renewal: a crashed node's last renewal passes for an open stream.
 * - The holder in a record, and keeping the record of an answered reissue: a load balancer's resend
 *   of a reissue runs.
 * - Taking one's own record along in a resend or with a requestState: an answered call stays lost,
 *   and a new call gets its result.
 * - Treating a hang-up at a fenced, unready, paused or exiting node as a loss: the load balancer's
 *   disconnect cancels the call, and the reissue runs.
 * - Canceling only after the record has been removed: the old entry node cancels a call that a
 *   reissue has claimed.
 * - Repeating a write under the same request ID: a renewal with an unknown outcome makes an open
 *   stream look lost.
 * - Sorting the keys of the arguments: a model's retry with another order of keys runs.
 * - The note: the model takes an earlier result for a new execution.
 *
 * These alternatives do not work as well:
 *
 * - Ending the response every 15 seconds with input_required. A client need not continue, and the
 *   official Go SDK returns such a result as an empty success.
 * - Event IDs on sessionless streams. A client that follows the protocol would still reissue the
 *   call.
 * - Holding the headers longer. Clients and HAProxy give up after 60 seconds, and the supplied
 *   nginx configuration after 20.
 * - A replicated table, which one user could fill for everyone. An internal session is charged to
 *   its principal.
 * - Asking the entry node whether its stream is open. A node that is cut off does not answer, so
 *   the timeout would still be needed.
 *
 * A response is lost if its node crashes, freezes, is fenced or fails its readiness check. A
 * fenced node closes the stream without a response, so that the client reissues the call. The
 * order of keys is ignored in arguments of up to 16 KiB, unless they hold a value that cannot
 * be decoded exactly.
 *
 * An identical call that arrives while the first call's stream is open is a new call. If that
 * stream is older than 15 seconds, the new call waits up to about two seconds to find that out.
 *
 * The policy hook is not asked again, because nothing runs. If a reissue is rejected, the lost
 * call's outcome remains for the next one, and a 503 says that an earlier attempt may have
 * taken effect. The lost call still counts toward the principal's concurrent calls.
 *
 * If the tool's listed "outputSchema" has no room for the note, it is only in the result's
 * text, which Claude Code and Codex do not show beside "structuredContent".
 *
 * If a load balancer resends a call because it cannot reach a node that keeps working, that
 * node may not notice the closed connection until it starts the response. It then takes the
 * call for abandoned and cancels it, and the client gets "Outcome unknown". */
#include "gateway/transport/reissue.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "gateway/call/calls.h"
#include "gateway/core/digest.h"
#include "gateway/transport/request.h"
#include "gateway/transport/sessionless.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "upstream/catalog.h"
#include "upstream/forward_headers.h"

enum {
	RENEWAL_US = 1000000,
	LOST_AFTER_US = 5000000,  /* a record that stays unchanged for this long is lost */
	SORTED_BYTES_MAX = 16384, /* larger arguments are compared as they were written */
	OWN_CLAIMS_MAX = 3,       /* one may lose to a renewal by the request's first node */
	SEEN_INDEX_ANSWERED = 0,
};

/* A record as it is in the store. */
struct stored_record {
	/* A log index that was committed before this version of the record was submitted. It is
	 * SEEN_INDEX_ANSWERED if the record only remains for a resend of a reissue. */
	uint64_t seen_index;
	struct session_id holder; /* from identify_request() */
	struct resume_token call; /* where a reissue continues the call's journal */
};
static_assert(sizeof(struct stored_record) == 64, "this is a stored format");

/* The states of the search come first. */
enum record_state {
	/* The search, for which the request waits: */
	RECORD_UNREAD,
	RECORD_READING,
	RECORD_WATCHING, /* an identical call has a record that may be lost */
	RECORD_CLAIMING,
	/* Afterward: */
	RECORD_NONE,     /* the request has no record, and may get one later */
	RECORD_CREATING, /* the session for its record is being created */
	RECORD_HELD,     /* its record is stored, or is being stored */
	RECORD_REMOVING, /* its response has ended */
	RECORD_RELEASED, /* it has no record anymore; the call may belong to a reissue */
};

/* A request's search for a lost record, and then its own record. */
struct stream_record {
	struct queue link; /* in transport.stream_records */
	struct gateway *gateway;
	struct mcp_request *request; /* NULL once it has ended */
	enum record_state state;
	uint64_t principal;        /* gateway_principal_digest() of the caller */
	struct session_id session; /* which has the records of identical calls */
	struct stored_record stored;
	uint64_t revision; /* of its key, or 0 if it has not been written */
	bool is_reissue;   /* the journal is that of another request */
	bool cancels;      /* cancel the call after the removal */
	void (*on_stored)(struct mcp_request *request); /* NULL unless the request waits for that */

	uint64_t search_index; /* the log index of the search's first read, or 0 before it */
	int64_t search_us;     /* when that was */
	unsigned own_claims;   /* attempts to take its own record along */

	/* The latest write. One whose outcome is unknown is repeated under the same request ID. */
	struct state_write write;
	enum record_state write_state; /* the state in which it was first submitted */
	uint64_t request_id[2];        /* zero once its outcome is known */
	bool is_writing;
	enum status write_error;
	int64_t renewal_us; /* when the record must be written next */
};

/* --- Writing --------------------------------------------------------------------------------- */

static void submit_key_write(struct stream_record *record)
{
	struct state *state = frontend_state(record->gateway->frontend);
	const struct command_key key = {record->stored.call.session, SESSION_ID_BYTES,
	                                .conditional = record->revision != 0,
	                                .expected = record->revision};
	const struct bytes_view value = {(const uint8_t *)&record->stored, sizeof record->stored};

	if (record->write_state == RECORD_REMOVING && !record->is_reissue) {
		state_unset(state, &record->write, &key);
		return;
	}
	/* A load balancer may resend a reissue even after this node has answered it. It has no
	 * journal of its own that would stop it from running, so its record stays until it expires.
	 */
	if (record->write_state == RECORD_REMOVING)
		record->stored.seen_index = SEEN_INDEX_ANSWERED;
	record->write.head.lifetime = (struct lifetime){LIFETIME_RENEWABLE, JOURNAL_RETENTION_MS};
	state_put(state, &record->write, &key, value);
}

static void on_written(struct state_write *write, enum status st, const struct store_reply *reply);

static bool needs_write(const struct stream_record *record)
{
	if (record->is_writing)
		return false;
	if (record->state == RECORD_HELD)
		return frontend_now_us(record->gateway->frontend) >= record->renewal_us;
	return record->state == RECORD_CLAIMING || record->state == RECORD_CREATING ||
	       record->state == RECORD_REMOVING;
}

/* Repeat the latest write if its outcome is unknown, and otherwise start the one that is due. */
static void write_if_needed(struct stream_record *record)
{
	struct frontend *f = record->gateway->frontend;

	if (!needs_write(record))
		return;
	if (record->request_id[0] == 0) {
		record->request_id[0] = frontend_random(f) | 1;
		record->request_id[1] = frontend_random(f);
		record->write_state = record->state;
		record->stored.seen_index = MAX(frontend_applied_index(f), record->revision);
	}
	record->is_writing = true;
	record->write = (struct state_write){.id = record->session,
	                                     .head.request_id = (const uint8_t *)record->request_id,
	                                     .head.request_id_len = sizeof record->request_id,
	                                     .done = on_written};
	/* NOLINTBEGIN(clang-analyzer-core.NullDereference): creation ends with the request */
	if (record->write_state == RECORD_CREATING)
		gateway_create_internal_session(record->gateway, &record->write,
		                                record->request->caller->principal, NULL,
		                                JOURNAL_RETENTION_MS);
	else
		submit_key_write(record);
	/* NOLINTEND(clang-analyzer-core.NullDereference) */
}

static void on_write_succeeded(struct stream_record *record, uint64_t revision)
{
	const struct mcp_session session = {.id = sessionless_token_session(&record->stored.call),
	                                    .version = MCP_2026_07_28};

	if (record->write_state != RECORD_CREATING) {
		record->revision = revision;
		record->renewal_us = frontend_now_us(record->gateway->frontend) + RENEWAL_US;
	}
	if (record->state == RECORD_CREATING || record->state == RECORD_CLAIMING)
		record->state = RECORD_HELD;
	if (record->write_state != RECORD_REMOVING)
		return;
	record->state = RECORD_RELEASED;
	if (record->cancels)
		gateway_call_cancel_journaled(record->gateway, &session,
		                              (uint32_t)record->stored.call.stream,
		                              record->principal, false);
}

/* Either another request has claimed the record, or the store has no room for a new one. */
static void on_write_rejected(struct stream_record *record)
{
	if (record->state == RECORD_CLAIMING)
		record->state = RECORD_WATCHING;
	else if (record->request == NULL || record->revision != 0)
		record->state = RECORD_RELEASED;
	else
		record->state = RECORD_NONE;
	record->revision = 0;
}

static void on_written(struct state_write *write, enum status st, const struct store_reply *reply)
{
	struct stream_record *record = CONTAINER_OF(write, struct stream_record, write);
	void (*on_stored)(struct mcp_request * request) = record->on_stored;

	record->is_writing = false;
	record->write_error = st;
	if (st != ST_OK) /* reissue_tick() repeats the write */
		return;
	record->request_id[0] = 0;
	if (reply->result == RESULT_OK || reply->result == RESULT_EXISTS)
		on_write_succeeded(record, reply->revision);
	else
		on_write_rejected(record);
	if (needs_write(record)) {
		write_if_needed(record);
	} else if (on_stored != NULL && record->request != NULL) {
		record->on_stored = NULL;
		on_stored(record->request);
	}
}

/* --- The search ------------------------------------------------------------------------------ */

/* A model that tries again may write the same arguments in another order. Forwarded headers can
 * select a tenant at the upstream, so they are part of the call. */
static uint64_t digest_call(const struct mcp_request *request)
{
	const json_t *arguments = json_object_get(request->message.params, "arguments");
	json_auto_t *expanded = NULL;
	json_auto_t *identity = NULL;
	AUTO_BUF headers = buf_with_limit(SIZE_MAX);
	char *sorted;

	if (provider_is_upstream(request->entry->provider))
		forward_headers_put_identity(&headers, request->entry->provider,
		                             call_context_get(request->root).headers);
	if (payload_bytes(arguments).len <= SORTED_BYTES_MAX)
		expanded = payload_expand(arguments, PAYLOAD_DEPTH_MAX);
	/* This fails if a value has stayed opaque, because Jansson would alter it. */
	sorted = json_dumps(expanded, JSON_COMPACT | JSON_SORT_KEYS);
	identity =
	    json_pack("[O, s?, s?, I, s]", json_object_get(request->message.params, "name"),
	              request_endpoint_name(request), sorted,
	              (json_int_t)(sorted == NULL ? request->binding : 0), buf_text(&headers));
	assert(identity != NULL); /* with a wrong digest, a call could get another's result */
	free(sorted);
	return gateway_json_digest(request->gateway, identity);
}

/* Return what all copies of a request have in common: the session of the call that it continues, or
 * else the one that is derived from its Idempotency-Key. The result is zero if it has neither, or
 * if it will be rejected for its requestState. */
static struct session_id identify_request(const struct mcp_request *request)
{
	const char *state = json_get_str(request->message.params, "requestState");
	struct resume_token token;

	if (resume_token_parse(state, request->binding, request->gateway->digest_key, &token))
		return sessionless_token_session(&token);
	return request->continues_call ? (struct session_id){{0}} : request->session.id;
}

static struct stream_record *stream_record_new(struct mcp_request *request)
{
	struct gateway *gw = request->gateway;
	struct stream_record *record = xcalloc(1, sizeof *record);
	const uint64_t principal = gateway_principal_digest(gw, request->caller->principal);
	const uint64_t session[2] = {digest_call(request), principal};

	record->gateway = gw;
	record->request = request;
	record->principal = principal;
	memcpy(record->session.bytes, session, sizeof session);
	record->stored.holder = identify_request(request);
	queue_push(&gw->transport->stream_records, &record->link);
	return record;
}

/* The stdio bridge keeps its Idempotency-Key when it sends a call again, so it needs no record. */
static bool may_have_record(const struct mcp_request *request)
{
	return request->protocol->versions == METHOD_SESSIONLESS &&
	       request->content == CONTENT_TOOL_CALL && !request->is_read_only &&
	       !request->resends_streams;
}

bool reissue_start_read(struct mcp_request *request)
{
	const bool may_run =
	    request->entry != NULL && request->limit.exceeded.limit == PRINCIPAL_LIMIT_NONE;

	if (request->stream_record == NULL && may_have_record(request) && may_run)
		request->stream_record = stream_record_new(request);
	if (request->stream_record == NULL || request->stream_record->state != RECORD_UNREAD)
		return false;
	request->stream_record->state = RECORD_READING;
	frontend_read_session(request->gateway->frontend, &request->lookup,
	                      &request->stream_record->session, "", 0);
	return true;
}

/* Decode the next record of a session, and its revision. Returns false if there are no more. */
static bool next_record(struct ipc_session *session, struct stored_record *ret,
                        uint64_t *ret_revision)
{
	struct ipc_key key;

	do {
		if (!ipc_next_key(session, &key))
			return false;
	} while (key.value.len != sizeof *ret);
	memcpy(ret, key.value.at, sizeof *ret);
	*ret_revision = key.revision;
	return true;
}

static void claim(struct stream_record *record, const struct resume_token *call, uint64_t revision)
{
	record->revision = revision;
	record->stored.call = *call;
	record->is_reissue = memcmp(call->session, &record->stored.holder, SESSION_ID_BYTES) != 0;
	record->state = RECORD_CLAIMING;
}

/* A load balancer's resend, or a request with a requestState, takes its own record along. Otherwise
 * that would stay lost after the response. Returns false if it has none.
 *
 * Only one of several copies of a request can hold the record. The others soon follow the call
 * without it, because each attempt costs a replicated write. */
static bool claim_own_record(struct stream_record *record, struct ipc_session session)
{
	static const struct session_id none;
	const struct session_id *self = &record->stored.holder;
	struct stored_record found;
	uint64_t revision;

	if (memcmp(self, &none, sizeof none) == 0)
		return false;
	while (next_record(&session, &found, &revision)) {
		if (memcmp(&found.holder, self, sizeof *self) == 0 ||
		    memcmp(found.call.session, self, sizeof *self) == 0) {
			claim(record, &found.call, revision);
			if (++record->own_claims > OWN_CLAIMS_MAX)
				record->state = RECORD_RELEASED;
			return true;
		}
	}
	return false;
}

/* A renewal that is committed during the search may have left its node before a crash. Only one
 * that has seen a later log index shows that the stream was still open when this request arrived.
 * Wait until every record has such a renewal, or until one has not changed for LOST_AFTER_US. */
static void claim_lost_record(struct stream_record *record, struct ipc_session session)
{
	const struct frontend *f = record->gateway->frontend;
	struct stored_record found;
	uint64_t revision;
	bool is_overdue;

	if (record->search_index == 0) {
		record->search_index = frontend_applied_index(f);
		record->search_us = frontend_now_us(f);
	}
	is_overdue = frontend_now_us(f) - record->search_us >= LOST_AFTER_US;
	while (next_record(&session, &found, &revision)) {
		if (found.seen_index == SEEN_INDEX_ANSWERED ||
		    found.seen_index > record->search_index)
			continue;
		if (is_overdue && revision <= record->search_index) {
			claim(record, &found.call, revision);
			return;
		}
		record->state = RECORD_WATCHING;
	}
	if (is_overdue) /* any record in doubt has changed once, so watch it from the start */
		record->search_index = 0;
}

bool reissue_on_read(struct mcp_request *request, const struct ipc_session *stored)
{
	struct stream_record *record = request->stream_record;
	const bool has_own_call = request->continues_call || request->marker_state == MARKER_FOUND;

	if (record == NULL || record->state != RECORD_READING)
		return false;
	record->state = RECORD_NONE;
	record->is_reissue = false;
	if (stored != NULL && !claim_own_record(record, *stored) && !has_own_call)
		claim_lost_record(record, *stored);
	write_if_needed(record);
	return true;
}

enum status reissue_search_status(const struct mcp_request *request)
{
	const struct stream_record *record = request->stream_record;

	if (record == NULL || record->state >= RECORD_NONE)
		return ST_OK;
	return record->write_error == ST_OK ? ST_AGAIN : record->write_error;
}

bool reissue_is_possible(const struct mcp_request *request)
{
	if (request->stream_record == NULL)
		return may_have_record(request);
	return reissue_search_status(request) != ST_OK || request->stream_record->is_reissue;
}

const struct resume_token *reissue_lost_call(const struct mcp_request *request)
{
	const struct stream_record *record = request->stream_record;

	return record != NULL && record->is_reissue ? &record->stored.call : NULL;
}

/* --- The request's own record ---------------------------------------------------------------- */

bool reissue_store_record(struct mcp_request *request, const struct journal_position *at,
                          void (*on_stored)(struct mcp_request *request))
{
	struct stream_record *record = request->stream_record;

	if (record == NULL || record->state != RECORD_NONE)
		return false;
	record->stored.call = (struct resume_token){.stream = at->stream, .event = at->event};
	memcpy(record->stored.call.session, &at->session, SESSION_ID_BYTES);
	record->on_stored = on_stored;
	record->state = RECORD_CREATING;
	write_if_needed(record);
	return true;
}

/* Separate the request from its record, which reissue_tick() then frees. Unless removes is set, the
 * stored record stays and is lost. */
static void release(struct mcp_request *request, bool removes)
{
	struct stream_record *record = request->stream_record;

	if (record == NULL)
		return;
	request->stream_record = NULL;
	record->request = NULL;
	record->state = removes && record->state == RECORD_HELD ? RECORD_REMOVING : RECORD_RELEASED;
	write_if_needed(record);
}

bool reissue_abandon(struct mcp_request *request)
{
	const struct stream_record *record = request->stream_record;

	release(request, false);
	return record != NULL && record->revision != 0;
}

bool reissue_on_disconnect(struct mcp_request *request, bool cancels)
{
	struct stream_record *record = request->stream_record;
	bool is_hangup;

	if (record == NULL || (record->state != RECORD_HELD && record->state != RECORD_RELEASED))
		return false;
	record->cancels = cancels;
	is_hangup = !frontend_has_just_failed(request->gateway->frontend);
	release(request, is_hangup);
	return true;
}

void reissue_on_request_end(struct mcp_request *request)
{
	const bool may_be_unheard = frontend_has_just_resumed(request->gateway->frontend);

	release(request, request->has_call && !may_be_unheard);
}

void reissue_tick(struct gateway *gw)
{
	QUEUE_EACH (struct stream_record, record, &gw->transport->stream_records, link) {
		if (gw->closing || (record->request == NULL && record->state == RECORD_RELEASED &&
		                    !record->is_writing)) {
			queue_remove(&record->link);
			free(record);
		} else if (record->state == RECORD_WATCHING) {
			record->state = RECORD_UNREAD;
		} else {
			write_if_needed(record);
		}
	}
}
