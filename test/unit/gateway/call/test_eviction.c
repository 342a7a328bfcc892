/* A busy session evicts a journal as soon as its call has an outcome, possibly before a node has
 * read any of it. A connected client must get a response nevertheless, and only that of its own
 * call. The tests play the replica and the other nodes, so they choose the order of events. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "gateway/call/backlog.h"
#include "gateway/call/call.h"
#include "gateway/call/calls.h"
#include "gateway/call/journal_read.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/listeners.h"
#include "gateway/call/outcome.h"
#include "gateway/call/peer.h"
#include "gateway/core/append.h"
#include "replication/store/command.h"
#include "testing.h"

enum { SELF = 1, OWNER = 2, RELAY = 3, STREAM = 0x100, BEGIN_EVENT = 500 };

static const char result[] = "{\"jsonrpc\":\"2.0\",\"id\":7,\"result\":{}}";
static const struct mcp_session session = {.id = {{1}}, .version = MCP_2025_11_25};

static struct fixture {
	uv_loop_t loop;
	struct gateway gateway;
	struct subscriber client;
	char received[512];           /* the client's response, or empty */
	int abort_reason;             /* -1 unless the client was aborted */
	struct replica_request *read; /* the pending read of the journal, or NULL */
	struct append *append;        /* the pending write to it, or NULL */
} fixture;

/* --- The environment, to which the linker redirects the gateway (--wrap) --------------------- */

int64_t __wrap_frontend_now_us(const struct frontend *f);
int64_t __wrap_frontend_wall_ms(const struct frontend *f);
uint64_t __wrap_frontend_random(const struct frontend *f);
void __wrap_frontend_read_events(struct frontend *f, struct replica_request *req,
                                 const struct stream_cursor *cursor);
void __wrap_frontend_cancel_request(struct frontend *f, struct replica_request *req);
void __wrap_frontend_begin_writes(struct frontend *f);
void __wrap_frontend_end_writes(struct frontend *f);
void __wrap_append_begin(struct append *a);
bool __wrap_backlog_send(struct gateway *gw, uint64_t process, const struct forwarded_message *f);

int64_t __wrap_frontend_now_us(const struct frontend *f)
{
	(void)f;
	return 1;
}

int64_t __wrap_frontend_wall_ms(const struct frontend *f)
{
	(void)f;
	return 1;
}

void __wrap_frontend_begin_writes(struct frontend *f)
{
	(void)f;
}

void __wrap_frontend_end_writes(struct frontend *f)
{
	(void)f;
}

uint64_t __wrap_frontend_random(const struct frontend *f)
{
	(void)f;
	return 1;
}

void __wrap_frontend_read_events(struct frontend *f, struct replica_request *req,
                                 const struct stream_cursor *cursor)
{
	(void)f;
	req->id = 1;
	req->cursor = *cursor;
	fixture.read = req;
}

void __wrap_frontend_cancel_request(struct frontend *f, struct replica_request *req)
{
	(void)f;
	req->id = 0;
	fixture.read = NULL;
}

void __wrap_append_begin(struct append *a)
{
	assert_null(fixture.append);
	queue_init(&a->retry_link);
	fixture.append = a;
}

/* Messages to other nodes are lost. */
bool __wrap_backlog_send(struct gateway *gw, uint64_t process, const struct forwarded_message *f)
{
	(void)gw;
	(void)process;
	(void)f;
	return true;
}

static void reply_to_read(enum ipc_outcome outcome)
{
	const struct ipc_reply reply = {.outcome = outcome};
	struct replica_request *read = fixture.read;

	assert_non_null(read);
	fixture.read = NULL;
	read->id = 0;
	if (outcome == IPC_TRIMMED)
		read->on_gap(read, BEGIN_EVENT - 1);
	else
		read->on_reply(read, &reply);
}

/* As in the replica, a reader at position 0 keeps waiting unless it requires the stream. */
static void evict_journal(void)
{
	if (fixture.read->cursor.after > 0 || fixture.read->cursor.require_stream)
		reply_to_read(IPC_CLOSED);
}

/* Let the pending read find the BEGIN event of the owner's call with this JSON-RPC ID. */
static void read_begin_event(const char *id)
{
	const struct journal_event begin = {.type = JOURNAL_BEGIN,
	                                    .owner = OWNER,
	                                    .execution = 3,
	                                    .id = {(const uint8_t *)id, strlen(id)}};
	struct replica_request *read = fixture.read;
	struct ipc_reply *reply;
	AUTO_BUF event = buf_with_limit(SIZE_MAX);
	AUTO_BUF events = buf_with_limit(SIZE_MAX);

	journal_event_encode(&event, &begin);
	buf_u64(&events, BEGIN_EVENT);
	buf_u32(&events, (uint32_t)event.len);
	buf_bytes(&events, event.base, event.len);
	reply = calloc(1, sizeof *reply + events.len);
	assert_non_null(reply);
	reply->outcome = IPC_EVENTS;
	reply->len = events.len;
	memcpy(reply->bytes, events.base, events.len);
	fixture.read = NULL;
	read->id = 0;
	read->on_reply(read, reply);
	free(reply);
}

static void finish_append(enum status st, const struct store_reply *reply)
{
	struct append *append = fixture.append;

	assert_non_null(append);
	fixture.append = NULL;
	append->done(append, st, reply);
}

static void commit_append(uint64_t event)
{
	finish_append(ST_OK, &(struct store_reply){.result = RESULT_OK, .detail = event});
}

static void send_from_owner(enum peer_message_type type)
{
	struct forwarded_message message = {.type = type,
	                                    .relay = RELAY,
	                                    .stream = STREAM,
	                                    .payload = {(const uint8_t *)result, strlen(result)}};

	memcpy(message.session, session.id.bytes, sizeof message.session);
	peer_on_message(&fixture.gateway, OWNER, &message);
}

/* --- The client ------------------------------------------------------------------------------ */

static void on_journaled(struct subscriber *s)
{
	(void)s;
}

static void on_response(struct subscriber *s, const json_t *id,
                        const struct journal_position *outcome, struct bytes_view response)
{
	(void)s;
	(void)id;
	(void)outcome;
	(void)snprintf(fixture.received, sizeof fixture.received, "%.*s", (int)response.len,
	               (const char *)response.at);
}

static void on_abort(struct subscriber *s, const json_t *id, enum abort_reason reason,
                     const char *message)
{
	(void)s;
	(void)id;
	(void)message;
	fixture.abort_reason = (int)reason;
}

static int setup(void **state)
{
	static const struct subscriber_ops ops = {
	    .on_journaled = on_journaled, .respond = on_response, .abort = on_abort};

	(void)state;
	fixture = (struct fixture){.gateway = {.process = SELF},
	                           .client = {.ops = &ops, .stream = STREAM},
	                           .abort_reason = -1};
	assert_int_equal(uv_loop_init(&fixture.loop), 0);
	calls_open(&fixture.gateway, &fixture.loop);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	calls_close(&fixture.gateway);
	assert_int_equal(uv_run(&fixture.loop, UV_RUN_DEFAULT), 0);
	calls_free(fixture.gateway.calls);
	return uv_loop_close(&fixture.loop);
}

TEST_FIXTURE(setup, teardown);

/* Return the client's read-only call in state CALL_ROUTING, without a reference. */
static struct gateway_call *start_read_only_call(void)
{
	struct gateway_call *call = gateway_call_new(&fixture.gateway, &session);

	assert_non_null(call);
	call->request = json_pack("{s:i, s:s}", "id", 7, "method", "ping");
	call->id = json_object_get(call->request, "id");
	call->retryable = true;
	gateway_call_subscribe(call, &fixture.client);
	gateway_call_set_stream(call, STREAM);
	gateway_call_enter(call, CALL_ROUTING);
	return call;
}

/* The provider responds while BEGIN is in flight, so COMPLETED follows it immediately. */
static void complete_as_owner(void)
{
	struct gateway_call *call = start_read_only_call();

	gateway_call_start_journal(call);
	buf_bytes(&call->response, result, strlen(result));
	call->provider_response = true;
	gateway_call_enter(call, CALL_COMPLETING);
	commit_append(BEGIN_EVENT);
}

static void forward_to_owner(void)
{
	struct gateway_call *call = start_read_only_call();

	gateway_call_enter(call, CALL_FORWARDED);
	call->forward = (struct call_forward){.target = OWNER, .relay = RELAY};
	gateway_call_follow_journal(call);
}

/* --- Tests ----------------------------------------------------------------------------------- */

TEST(resend_reports_that_the_call_did_not_run_again)
{
	json_t *id = json_integer(7);

	gateway_call_resume(&fixture.gateway, &fixture.client, &session, id);
	json_decref(id);
	evict_journal();
	assert_non_null(strstr(fixture.received, CALL_DUPLICATE_MESSAGE));
	assert_non_null(strstr(fixture.received, "\"id\":7"));
}

TEST(owner_responds_without_having_read_begin)
{
	complete_as_owner();
	reply_to_read(IPC_TRIMMED);
	evict_journal();
	assert_string_equal(fixture.received, ""); /* no quorum has confirmed it yet */
	commit_append(BEGIN_EVENT + 1);
	assert_string_equal(fixture.received, result);
}

TEST(owner_responds_without_having_seen_the_journal)
{
	complete_as_owner();
	commit_append(BEGIN_EVENT + 1);
	evict_journal();
	assert_string_equal(fixture.received, result);
}

TEST(owner_withholds_a_result_that_was_not_committed)
{
	complete_as_owner();
	reply_to_read(IPC_TRIMMED);
	finish_append(ST_CLOSED, NULL);
	evict_journal();
	assert_string_equal(fixture.received, "");
	assert_int_equal(fixture.abort_reason, ABORT_RESEND);
}

TEST(entry_node_follows_the_journal_of_its_own_call)
{
	forward_to_owner();
	read_begin_event("7");
	send_from_owner(FORWARD_RESPONSE);
	assert_string_equal(fixture.received, result);
}

TEST(entry_node_leaves_the_journal_of_another_call)
{
	forward_to_owner();
	read_begin_event("8");
	assert_non_null(strstr(fixture.received, "another call uses the journal"));
}

TEST(entry_node_waits_for_a_relay_that_lags_behind_the_log)
{
	forward_to_owner();
	reply_to_read(IPC_TRIMMED);
	evict_journal();
	send_from_owner(FORWARD_STARTED);
	send_from_owner(FORWARD_RESPONSE);
	assert_string_equal(fixture.received, result);
}

/* Any other reason would only close the stream, which can no longer be resumed. */
TEST(client_must_resend_if_the_relay_fails_too)
{
	forward_to_owner();
	send_from_owner(FORWARD_STARTED);
	reply_to_read(IPC_TRIMMED);
	evict_journal();
	send_from_owner(FORWARD_GONE);
	assert_int_equal(fixture.abort_reason, ABORT_RESEND);
}
