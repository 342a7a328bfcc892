/* What becomes of a mutating call when its journal cannot be written or read. It must not run
 * unless its BEGIN event has won, and its client must learn whether it may have run. The tests play
 * the store and the provider. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "auth/vault/keyring.h"
#include "gateway/access/rules.h"
#include "gateway/call/brief.h"
#include "gateway/call/call.h"
#include "gateway/call/calls.h"
#include "gateway/call/journal_payload.h"
#include "gateway/call/journal_read.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/listeners.h"
#include "gateway/call/outcome.h"
#include "gateway/call/peer.h"
#include "gateway/call/route.h"
#include "gateway/core/append.h"
#include "gateway/core/digest.h"
#include "gateway/core/sealing.h"
#include "replication/store/command.h"
#include "replication/store/limits.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

enum {
	SELF = 1,
	OTHER = 2,
	STREAM = 0x100,
	APPENDS_MAX = 256,
	BEGIN_ATTEMPTS = 50,
	NOT_ABORTED = -1,
};

#define OWN_KEY     "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
#define REMOVED_KEY "BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBA"
#define RESPONSE    "{\"jsonrpc\":\"2.0\",\"id\":7,\"result\":{}}"
#define MINUTE_US   INT64_C(60000000)

static const struct mcp_session session = {
    .id = {{1}}, .version = MCP_2025_11_25, .capabilities = CLIENT_CAP_ELICITATION};

static struct fixture {
	uv_loop_t loop;
	struct gateway gateway;
	int64_t now_us;
	uint32_t state_version;
	bool is_fenced;
	bool is_draining;
	struct keyring keyring;
	struct sealing_keys keys;

	/* The store */
	struct append *appends[APPENDS_MAX]; /* pending, oldest first */
	size_t n_appends;
	struct buf unread; /* committed events, in the format of IPC_EVENTS */
	uint64_t last_event;
	uint64_t request_id_floor;
	struct replica_request *read;         /* the pending read of the journal, or NULL */
	struct state_write *session_creation; /* likewise */
	bool journal_deleted;

	/* The provider */
	struct provider provider;
	struct catalog_entry tool;
	struct call *running;
	unsigned runs;
	bool lacks_input; /* it was told that there is no answer to its question */

	/* The client */
	struct subscriber client;
	unsigned notifications;
	char received[4096]; /* its response, or the reason why it was aborted */
	int abort_reason;
	char checked_target[CALL_RECORD_TEXT_MAX]; /* what the access rules were asked about */
} fixture;

/* --- The environment, to which the linker redirects the gateway (--wrap) --------------------- */

#define WRAP(type, name, parameters)   \
	type __wrap_##name parameters; \
	type __wrap_##name parameters

#define UNUSED __attribute__((unused))

WRAP(int64_t, frontend_now_us, (UNUSED const struct frontend *f))
{
	return fixture.now_us;
}

WRAP(int64_t, frontend_wall_ms, (UNUSED const struct frontend *f))
{
	return fixture.now_us / 1000;
}

WRAP(uint64_t, frontend_random, (UNUSED const struct frontend *f))
{
	return 1;
}

WRAP(uint64_t, frontend_process_id, (UNUSED const struct frontend *f))
{
	return SELF;
}

WRAP(uint32_t, frontend_state_version, (UNUSED const struct frontend *f))
{
	return fixture.state_version;
}

WRAP(bool, frontend_is_rejecting, (UNUSED const struct frontend *f))
{
	return fixture.is_fenced;
}

WRAP(bool, frontend_is_draining, (UNUSED const struct frontend *f))
{
	return fixture.is_draining;
}

WRAP(bool, audit_log_has_file, (UNUSED const struct audit_log *log))
{
	return false;
}

WRAP(bool, gateway_record_call,
     (UNUSED struct gateway * gw, UNUSED const struct call_record *record))
{
	return true;
}

WRAP(int64_t, gateway_call_duration_max_ms, (UNUSED const struct gateway_call *call))
{
	return 1000;
}

WRAP(void, gateway_call_notify_status, (UNUSED const struct gateway_call *call))
{
}

/* No other node can be reached. */
WRAP(bool, forward_attach, (UNUSED struct gateway_call * call))
{
	return false;
}

WRAP(void, journal_report_no_room, (UNUSED struct gateway * gw, UNUSED enum store_result result))
{
}

WRAP(void, journal_make_room,
     (UNUSED struct gateway * gw, UNUSED const struct mcp_session *s, UNUSED uint64_t principal))
{
}

WRAP(void, journal_delete,
     (UNUSED struct gateway * gw, UNUSED const struct session_id *id, UNUSED uint32_t stream))
{
	fixture.journal_deleted = true;
}

WRAP(void, gateway_create_internal_session,
     (UNUSED struct gateway * gw, struct state_write *write, UNUSED const char *principal,
      UNUSED const char *protocol, UNUSED uint64_t ttl_ms))
{
	fixture.session_creation = write;
}

WRAP(void, frontend_begin_writes, (UNUSED struct frontend * f))
{
}

WRAP(void, frontend_end_writes, (UNUSED struct frontend * f))
{
}

WRAP(void, frontend_read_events,
     (UNUSED struct frontend * f, struct replica_request *req, const struct stream_cursor *cursor))
{
	req->id = 1;
	req->cursor = *cursor;
	fixture.read = req;
}

WRAP(void, frontend_cancel_request, (UNUSED struct frontend * f, struct replica_request *req))
{
	req->id = 0;
	if (fixture.read == req)
		fixture.read = NULL;
}

WRAP(void, append_retry, (struct append * append))
{
	assert_true(fixture.n_appends < APPENDS_MAX);
	append->attempts++;
	fixture.appends[fixture.n_appends++] = append;
}

WRAP(void, append_begin, (struct append * append))
{
	queue_init(&append->retry_link);
	__wrap_append_retry(append);
}

/* --- The store ------------------------------------------------------------------------------- */

static void store_encoded(struct bytes_view event)
{
	buf_u64(&fixture.unread, ++fixture.last_event);
	buf_u32(&fixture.unread, (uint32_t)event.len);
	buf_bytes(&fixture.unread, event.at, event.len);
}

/* Commit an event of another node. It is sealed if this node has a key. */
static void store_event(struct journal_event event)
{
	AUTO_BUF encoded = buf_with_limit(SIZE_MAX);

	assert_true(journal_event_store(&fixture.gateway, &session.id, &event,
	                                fixture.keys.keyring != NULL, &encoded));
	store_encoded(buf_view(&encoded));
}

/* Return the event of the oldest pending append. */
static struct journal_event pending_event(void)
{
	struct journal_event event;

	assert_true(fixture.n_appends > 0);
	assert_int_equal(journal_event_decode(buf_view(&fixture.appends[0]->event), &event), ST_OK);
	return event;
}

/* Complete an attempt of the oldest pending append. */
static void finish_append(enum status st, enum store_result result)
{
	struct append *append = fixture.appends[0];

	assert_true(fixture.n_appends > 0);
	fixture.n_appends--;
	for (size_t i = 0; i < fixture.n_appends; i++)
		fixture.appends[i] = fixture.appends[i + 1];
	if (st == ST_OK && result == RESULT_OK && append->marker_principal[0] == '\0')
		store_encoded(buf_view(&append->event));
	append->done(append, st,
	             &(struct store_reply){.result = result, .detail = fixture.last_event});
}

static void finish_creation(enum status st, enum store_result result)
{
	struct state_write *creation = fixture.session_creation;

	assert_non_null(creation);
	fixture.session_creation = NULL;
	creation->done(creation, st, &(struct store_reply){.result = result});
}

static void reply_to_read(enum ipc_outcome outcome)
{
	struct replica_request *read = fixture.read;
	struct ipc_reply *reply = ipc_reply_of(0, outcome, &fixture.unread);

	assert_non_null(read);
	reply->request_id_floor = fixture.request_id_floor;
	buf_reset(&fixture.unread);
	fixture.read = NULL;
	read->id = 0;
	read->on_reply(read, reply);
	free(reply);
}

/* Commit all appends and deliver all events, until the gateway has nothing left to do. */
static void settle(void)
{
	while (fixture.n_appends > 0 || (fixture.read != NULL && fixture.unread.len > 0)) {
		if (fixture.n_appends > 0)
			finish_append(ST_OK, RESULT_OK);
		else
			reply_to_read(IPC_EVENTS);
	}
}

static struct sealing_keys get_keys(void)
{
	return fixture.keys;
}

/* key is NULL for a node that cannot use the cluster's key file. */
static void use_key(const char *key)
{
	const char *cause;

	fixture.keys = (struct sealing_keys){.required = true};
	if (key == NULL)
		return;
	assert_int_equal(keyring_parse(text_view(key), &fixture.keyring, &cause), ST_OK);
	fixture.keys.usable = true;
	fixture.keys.keyring = &fixture.keyring;
}

/* --- The provider and the client ------------------------------------------------------------- */

static void on_start(UNUSED struct provider *provider, struct call *call)
{
	fixture.running = call;
	fixture.runs++;
}

static void on_cancel(UNUSED struct provider *provider, UNUSED struct call *call)
{
	fixture.running = NULL;
}

static void on_input(UNUSED struct call *call, json_t *responses)
{
	fixture.lacks_input = json_is_null(json_object_get(responses, "q"));
}

static void ask_for_input(void)
{
	call_request_input(fixture.running,
	                   json_pack("{s:{s:s}}", "q", "method", "elicitation/create"), on_input);
}

/* Complete the running call with a result that contains "secret" and has at least len bytes. */
static void complete_call(int len)
{
	AUTO_BUF result = buf_with_limit(SIZE_MAX);

	buf_printf(&result, "{\"secret\":\"%*s\"}", len, "");
	call_complete(fixture.running, buf_view(&result));
}

static bool is_allowed(UNUSED struct subscriber *s, const struct access_target *target)
{
	const char *name = "(unknown call)";

	if (target != NULL)
		name = target->name != NULL ? target->name : "(unknown name)";
	(void)snprintf(fixture.checked_target, sizeof fixture.checked_target, "%s", name);
	return true;
}

static void on_journaled(UNUSED struct subscriber *s)
{
}

static void on_message(UNUSED struct subscriber *s, UNUSED struct bytes_view message,
                       UNUSED bool is_progress)
{
	assert_string_equal(fixture.received, "");
	fixture.notifications++;
}

static void on_response(UNUSED struct subscriber *s, UNUSED const json_t *id,
                        UNUSED const struct journal_position *outcome, struct bytes_view response)
{
	(void)snprintf(fixture.received, sizeof fixture.received, "%.*s", (int)response.len,
	               (const char *)response.at);
}

/* The message is completed as the transport would do it for a first attempt. */
static void on_abort(struct subscriber *s, UNUSED const json_t *id, enum abort_reason reason,
                     const char *message)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	fixture.abort_reason = (int)reason;
	(void)snprintf(fixture.received, sizeof fixture.received, "%s",
	               effect_describe(&text, s->effect, message, NULL));
}

static void assert_received(const char *text)
{
	if (strstr(fixture.received, text) == NULL)
		fail_msg("expected \"%s\" in \"%s\"", text, fixture.received);
}

enum call_option {
	KEYED = 1,       /* the request has an Idempotency-Key */
	FORWARDED = 2,   /* an earlier attempt to forward the call may still write BEGIN */
	TASK = 4,        /* the client waits for the result of a task */
	SESSIONLESS = 8, /* its journal needs a session of its own */
	RESENT = 16,     /* a proxy has marked it as a resend */
	READ_ONLY = 32,  /* it runs at once, and gets a journal only if it is slow */
	BRIEF = 64,      /* the state version allows brief calls */
};

/* Start a call. If it is mutating, it waits for its first write. The result is not referenced. */
static struct gateway_call *start_call(unsigned options)
{
	const struct mcp_session none = {.version = MCP_2026_07_28};
	struct gateway_call *call =
	    gateway_call_new(&fixture.gateway, (options & SESSIONLESS) != 0 ? &none : &session);
	json_auto_t *request = json_pack("{s:i, s:s, s:s*}", "id", 7, "method", "tools/call",
	                                 MCP_IDEMPOTENCY_KEY, (options & KEYED) != 0 ? "k" : NULL);

	if ((options & BRIEF) != 0)
		fixture.state_version = STATE_VERSION_0_12;
	assert_true(call_context_attach(request, &(struct call_context){.request_id = NULL}));
	if ((options & RESENT) != 0)
		assert_true(call_context_set_attempt(request, ATTEMPT_RESEND));
	else if ((options & KEYED) == 0)
		assert_true(call_context_set_attempt(request, ATTEMPT_FIRST));
	gateway_call_subscribe(call, &fixture.client);
	gateway_call_set_request(call, request);
	gateway_call_set_entry(call, &fixture.tool);
	gateway_call_set_stream(call, STREAM);
	call->undispatched = true;
	call->retryable = call->late_journal = (options & READ_ONLY) != 0;
	call->begin.after = (options & FORWARDED) != 0;
	call->is_task = fixture.client.awaits_result = (options & TASK) != 0;
	gateway_call_route(call);
	return call;
}

static struct gateway_call *run_call(unsigned options)
{
	struct gateway_call *call = start_call(options);

	settle();
	assert_int_equal(fixture.runs, 1);
	return call;
}

static void store_begin(bool retryable, const char *payload)
{
	store_event((struct journal_event){.type = JOURNAL_BEGIN,
	                                   .retryable = retryable,
	                                   .owner = OTHER,
	                                   .execution = 3,
	                                   .id = text_view("7"),
	                                   .payload = text_view(payload)});
}

/* Let the client resume the call of another node from the events that have been stored. */
static void resume_call(void)
{
	gateway_call_resume(&fixture.gateway, &fixture.client, &session, NULL);
	settle();
}

static int setup(UNUSED void **state)
{
	static const struct subscriber_ops ops = {.is_allowed = is_allowed,
	                                          .on_journaled = on_journaled,
	                                          .send = on_message,
	                                          .respond = on_response,
	                                          .abort = on_abort};

	fixture = (struct fixture){
	    .gateway = {.config = {.sealing_keys = get_keys, .replay_bytes_max = 1 << 20},
	                .process = SELF,
	                .quotas = quota_table_new(&(struct quota_config){0})},
	    .now_us = MINUTE_US,
	    .state_version = STATE_VERSION_0_11,
	    .unread = buf_with_limit(SIZE_MAX),
	    .provider = {.start = on_start, .cancel = on_cancel},
	    .tool = {.name = "push",
	             .provider = &fixture.provider,
	             .self = &fixture.tool,
	             .refcount = 1},
	    .client = {.ops = &ops, .stream = STREAM},
	    .abort_reason = NOT_ABORTED};
	assert_int_equal(uv_loop_init(&fixture.loop), 0);
	gateway_digests_open(&fixture.gateway);
	calls_open(&fixture.gateway, &fixture.loop);
	return 0;
}

static int teardown(UNUSED void **state)
{
	while (fixture.n_appends > 0)
		finish_append(ST_CLOSED, RESULT_OK);
	calls_close(&fixture.gateway);
	assert_int_equal(uv_run(&fixture.loop, UV_RUN_DEFAULT), 0);
	calls_free(fixture.gateway.calls);
	gateway_digests_close(&fixture.gateway);
	quota_table_free(fixture.gateway.quotas);
	buf_close(&fixture.unread);
	return uv_loop_close(&fixture.loop);
}

TEST_FIXTURE(setup, teardown);

/* Prepare for the next row of a table. */
static void reset(void)
{
	assert_int_equal(teardown(NULL), 0);
	assert_int_equal(setup(NULL), 0);
}

static void assert_never_runs(const char *message)
{
	settle();
	assert_int_equal(fixture.runs, 0);
	assert_received(message);
}

/* --- Before the call runs -------------------------------------------------------------------- */

TEST(call_runs_once_its_marker_exists)
{
	(void)start_call(KEYED);
	finish_append(ST_OK, RESULT_OK);
	reply_to_read(IPC_EVENTS);
	finish_append(ST_NO_LEADER, RESULT_OK);
	assert_int_equal(fixture.runs, 0);
	settle();
	assert_int_equal(fixture.runs, 1);
	complete_call(0);
	settle();
	assert_received("secret");
}

TEST(call_does_not_run_without_its_marker)
{
	static const struct {
		enum status st;
		enum store_result result;
		const char *message;
	} cases[] = {{ST_OK, RESULT_EXISTS, CALL_DUPLICATE_MESSAGE},
	             {ST_OK, RESULT_STORE_LIMIT, "did not run"},
	             {ST_OK, RESULT_PRINCIPAL_BYTES_LIMIT, "principal_state_bytes_max"},
	             {ST_INVALID, RESULT_OK, "did not run"}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)start_call(KEYED);
		finish_append(ST_OK, RESULT_OK);
		finish_append(cases[i].st, cases[i].result);
		assert_never_runs(cases[i].message);
		reset();
	}
}

TEST(call_does_not_run_without_its_begin_event)
{
	static const struct {
		unsigned options;
		enum status st;
		enum store_result result;
		const char *message;
	} cases[] = {{0, ST_OK, RESULT_STORE_LIMIT, "did not run"},
	             {0, ST_OK, RESULT_NOT_FOUND, "did not run"},
	             {0, ST_OK, RESULT_PRINCIPAL_BYTES_LIMIT, "principal_state_bytes_max"},
	             {0, ST_INVALID, RESULT_OK, "did not run"},
	             {0, ST_CLOSED, RESULT_OK, "did not run"},
	             {0, ST_DISK_STALLED, RESULT_OK, "did not run"},
	             {KEYED, ST_OK, RESULT_STORE_LIMIT, "An earlier attempt"},
	             {KEYED, ST_OK, RESULT_PRINCIPAL_BYTES_LIMIT, "An earlier attempt"},
	             {KEYED | RESENT, ST_OK, RESULT_STORE_LIMIT, "Outcome unknown"},
	             {KEYED | RESENT, ST_OK, RESULT_PRINCIPAL_BYTES_LIMIT, "Outcome unknown"},
	             {FORWARDED, ST_OK, RESULT_NOT_FOUND, "Outcome unknown"},
	             {FORWARDED, ST_FENCED, RESULT_OK, "Outcome unknown"}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)start_call(cases[i].options);
		finish_append(cases[i].st, cases[i].result);
		assert_never_runs(cases[i].message);
		reset();
	}
}

TEST(begin_event_is_retried_only_for_a_while)
{
	static const struct {
		enum status st;
		enum store_result result;
	} cases[] = {{ST_NO_LEADER, RESULT_OK},
	             {ST_OK, RESULT_SESSION_LIMIT},
	             {ST_OK, RESULT_STREAMS_LIMIT}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)start_call(0);
		for (size_t attempt = 0; attempt < BEGIN_ATTEMPTS; attempt++)
			finish_append(cases[i].st, cases[i].result);
		assert_never_runs("did not run");
		reset();
	}
}

TEST(sessionless_call_does_not_run_without_a_session_for_its_journal)
{
	static const struct {
		enum status st;
		enum store_result result;
	} cases[] = {{ST_OK, RESULT_STORE_LIMIT}, {ST_FENCED, RESULT_OK}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)start_call(SESSIONLESS);
		finish_creation(cases[i].st, cases[i].result);
		finish_append(ST_OK, RESULT_NOT_FOUND);
		finish_creation(cases[i].st, cases[i].result);
		assert_never_runs("did not run");
		reset();
	}
}

TEST(begin_event_shares_the_commit_of_its_session)
{
	(void)start_call(SESSIONLESS);
	assert_int_equal(pending_event().type, JOURNAL_BEGIN);
	finish_creation(ST_OK, RESULT_OK);
	settle();
	assert_int_equal(fixture.runs, 1);
}

TEST(begin_event_that_overtakes_its_session_is_repeated_once)
{
	for (int is_lost = 0; is_lost <= 1; is_lost++) {
		(void)start_call(SESSIONLESS);
		finish_creation(ST_UNKNOWN, RESULT_OK);
		finish_append(ST_OK, RESULT_NOT_FOUND);
		finish_creation(ST_OK, RESULT_EXISTS);
		finish_append(ST_OK, is_lost ? RESULT_NOT_FOUND : RESULT_OK);
		settle();
		assert_null(fixture.session_creation);
		assert_int_equal(fixture.runs, is_lost ? 0 : 1);
		reset();
	}
}

TEST(call_does_not_run_if_another_attempt_has_begun)
{
	store_begin(false, "");
	store_event((struct journal_event){.type = JOURNAL_END, .payload = text_view(RESPONSE)});
	(void)start_call(FORWARDED);
	finish_append(ST_OK, RESULT_REUSED);
	assert_never_runs(RESPONSE);
}

TEST(call_does_not_run_if_the_store_may_have_forgotten_an_attempt)
{
	fixture.request_id_floor = 2;
	(void)start_call(FORWARDED);
	assert_never_runs(CALL_DUPLICATE_MESSAGE);
}

TEST(call_does_not_run_after_its_client_was_told_so)
{
	gateway_call_on_write_stalled(start_call(0));
	assert_int_equal(fixture.abort_reason, ABORT_NOT_EXECUTED);
	assert_never_runs("did not run");
}

TEST(call_whose_begin_event_is_in_doubt_runs_only_within_a_minute)
{
	for (unsigned is_late = 0; is_late <= 1; is_late++) {
		(void)start_call(FORWARDED);
		finish_append(ST_OK, RESULT_STALE);
		fixture.now_us += MINUTE_US + is_late;
		finish_append(ST_FENCED, RESULT_OK);
		assert_received("may still do so");
		settle();
		assert_int_equal(fixture.runs, !is_late);
		reset();
	}
}

/* --- Storing the outcome --------------------------------------------------------------------- */

TEST(large_result_without_room_stays_with_its_owner)
{
	(void)run_call(0);
	complete_call(EXPENDABLE_BYTES_MIN);
	finish_append(ST_OK, RESULT_SESSION_LIMIT);
	assert_int_equal(pending_event().type, JOURNAL_COMPLETED);
	assert_true(pending_event().no_room);
	assert_string_equal(fixture.received, "");
	settle();
	assert_received("secret");
}

TEST(journal_that_accepts_no_outcome_is_deleted)
{
	(void)run_call(0);
	complete_call(0);
	finish_append(ST_OK, RESULT_STORE_LIMIT);
	assert_received("secret");
	assert_true(fixture.journal_deleted);
}

TEST(journal_that_cannot_record_its_delivery_is_deleted)
{
	(void)run_call(0);
	complete_call(0);
	finish_append(ST_OK, RESULT_OK);
	reply_to_read(IPC_EVENTS);
	assert_int_equal(pending_event().type, JOURNAL_DELIVERED);
	assert_false(fixture.journal_deleted);
	finish_append(ST_OK, RESULT_SESSION_LIMIT);
	assert_true(fixture.journal_deleted);
}

TEST(sessionless_call_records_only_the_delivery_of_a_result_that_can_be_cut)
{
	for (int is_large = 0; is_large <= 1; is_large++) {
		(void)start_call(SESSIONLESS);
		finish_creation(ST_OK, RESULT_OK);
		settle();
		complete_call(is_large ? EXPENDABLE_BYTES_MIN : 0);
		settle();
		assert_received("secret");
		assert_int_equal(fixture.last_event, is_large ? 3 : 2);
		reset();
	}
}

TEST(provider_does_not_wait_for_a_question_that_was_not_stored)
{
	(void)run_call(0);
	ask_for_input();
	finish_append(ST_OK, RESULT_STORE_LIMIT);
	assert_true(fixture.lacks_input);
}

TEST(task_reports_that_its_result_was_not_kept)
{
	static const struct {
		enum status st;
		const char *message;
	} cases[] = {{ST_OK, "had no room"}, {ST_INVALID, "was too long"}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)run_call(TASK);
		complete_call(EXPENDABLE_BYTES_MIN);
		finish_append(cases[i].st, RESULT_STORE_LIMIT);
		settle();
		assert_received("The call completed");
		assert_received(cases[i].message);
		reset();
	}
}

TEST(result_is_not_delivered_after_its_session_has_ended)
{
	(void)run_call(0);
	complete_call(0);
	finish_append(ST_OK, RESULT_NOT_FOUND);
	assert_int_equal(fixture.abort_reason, ABORT_SESSION_GONE);
}

TEST(result_is_not_stored_without_a_key)
{
	use_key(OWN_KEY);
	(void)run_call(0);
	use_key(NULL);
	complete_call(0);
	assert_int_equal(pending_event().type, JOURNAL_COMPLETED);
	settle();
	assert_received("secret");
}

TEST(task_without_a_key_loses_its_result)
{
	use_key(OWN_KEY);
	(void)run_call(TASK);
	use_key(NULL);
	complete_call(0);
	settle();
	assert_received("its result cannot be kept");
}

TEST(status_updates_of_a_task_are_limited)
{
	json_auto_t *message = json_string("working");

	(void)run_call(TASK);
	for (size_t i = 0; i < APPENDS_MAX + 1; i++)
		call_promote_to_task(fixture.running, message);
	while (fixture.n_appends > 1)
		finish_append(ST_CLOSED, RESULT_OK);
	assert_int_equal(pending_event().payload.len, 0); /* the message would become outdated */
}

/* --- Reading the journal --------------------------------------------------------------------- */

TEST(malformed_event_is_skipped)
{
	store_begin(false, "");
	store_encoded(text_view("an event of a later release"));
	store_encoded(text_view("x"));
	store_event((struct journal_event){.type = JOURNAL_END, .payload = text_view(RESPONSE)});
	resume_call();
	assert_received(RESPONSE);
}

/* A rule's exclusion would miss a name that has been cut off. */
TEST(access_rules_get_no_target_that_the_journal_lacks)
{
#define RECORD "{\"time\":\"2026-01-01T00:00:00.000Z\",\"outcome\":\"unknown\""
	static const struct {
		const char *record;
		int name_len; /* if not 0, the record gets a tool */
		const char *target;
	} cases[] = {
	    {"", 0, "(unknown call)"},
	    {RECORD "}", 0, "(unknown call)"},
	    {RECORD ",\"method\":\"x/y\"}", 0, "(unknown name)"},
	    {RECORD ",\"method\":\"tools/call\"", 4, "0000"},
	    {RECORD ",\"method\":\"tools/call\"", CALL_RECORD_TEXT_MAX - 8, "(unknown name)"}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		AUTO_BUF record = buf_with_limit(SIZE_MAX);

		buf_printf(&record, "%s", cases[i].record);
		if (cases[i].name_len > 0)
			buf_printf(&record, ",\"tool\":\"%0*d\"}", cases[i].name_len, 0);
		store_begin(false, buf_text(&record));
		resume_call();
		assert_string_equal(fixture.checked_target, cases[i].target);
		reset();
	}
}

TEST(lost_result_is_reported_and_the_call_does_not_run_again)
{
	static const char *const causes[] = {"too large to replicate", "no room to store it"};

	for (unsigned no_room = 0; no_room <= 1; no_room++) {
		store_begin(false, "");
		store_event((struct journal_event){
		    .type = JOURNAL_COMPLETED, .owner = OTHER, .no_room = no_room});
		resume_call();
		assert_never_runs(causes[no_room]);
		reset();
	}
}

TEST(client_stops_waiting_for_a_claim_that_has_no_room)
{
	store_begin(false, "");
	resume_call();
	reply_to_read(IPC_OWNER_LOST);
	while (fixture.n_appends > 0)
		finish_append(ST_OK, RESULT_SESSION_LIMIT);
	assert_string_equal(fixture.received, "");
	fixture.now_us += MINUTE_US;
	gateway_call_continue(fixture.client.call);
	reply_to_read(IPC_OWNER_LOST);
	finish_append(ST_OK, RESULT_SESSION_LIMIT);
	assert_never_runs("no room to record a takeover");
}

static void claim_from_lost_owner(bool read_only)
{
	store_begin(read_only, read_only ? "{\"id\":7,\"method\":\"tools/call\"}" : "");
	resume_call();
	reply_to_read(IPC_OWNER_LOST);
	assert_int_equal(pending_event().type, JOURNAL_CLAIM);
}

/* It was this node that was cut off, and the owner is still running the call. */
TEST(fenced_node_withdraws_its_claim_of_a_read_only_call)
{
	claim_from_lost_owner(true);
	finish_append(ST_FENCED, RESULT_OK);
	assert_int_equal(fixture.n_appends, 0);
	store_event((struct journal_event){.type = JOURNAL_END, .payload = text_view(RESPONSE)});
	assert_never_runs(RESPONSE);
}

/* The journal then names this node, so no other would end the call. The stored request is
 * unusable, so that the takeover needs no catalog. */
TEST(withdrawn_claim_that_is_committed_takes_the_call_over)
{
	store_begin(true, "");
	resume_call();
	reply_to_read(IPC_OWNER_LOST);
	store_encoded(buf_view(&fixture.appends[0]->event));
	finish_append(ST_UNKNOWN, RESULT_OK);
	finish_append(ST_FENCED, RESULT_OK);
	assert_int_equal(fixture.n_appends, 0);
	assert_never_runs("send it again");
}

TEST(other_failed_claims_are_retried)
{
	claim_from_lost_owner(true);
	finish_append(ST_NO_LEADER, RESULT_OK);
	assert_int_equal(pending_event().type, JOURNAL_CLAIM);
	reset();
	claim_from_lost_owner(false);
	finish_append(ST_FENCED, RESULT_OK);
	assert_never_runs("Outcome unknown");
}

TEST(read_only_call_is_not_restarted_without_end)
{
	store_begin(true, "{\"id\":7,\"method\":\"tools/call\"}");
	for (uint32_t claims = 0; claims < JOURNAL_ATTEMPTS_MAX - 1; claims++)
		store_event((struct journal_event){.type = JOURNAL_CLAIM,
		                                   .owner = OTHER,
		                                   .prev_owner = OTHER,
		                                   .number = claims,
		                                   .failover = true});
	resume_call();
	reply_to_read(IPC_OWNER_LOST);
	assert_never_runs("It will not be retried");
}

/* --- Events that cannot be decrypted --------------------------------------------------------- */

static void store_sealed_result(void)
{
	store_begin(false, "");
	use_key(REMOVED_KEY);
	store_event((struct journal_event){.type = JOURNAL_END, .payload = text_view(RESPONSE)});
}

TEST(result_of_a_removed_key_is_reported_as_unavailable)
{
	store_sealed_result();
	use_key(OWN_KEY);
	resume_call();
	assert_never_runs(UNDECRYPTABLE_MESSAGE);
}

TEST(node_without_a_key_sends_the_client_elsewhere)
{
	store_sealed_result();
	use_key(NULL);
	resume_call();
	assert_int_equal(fixture.abort_reason, ABORT_NODE_UNAVAILABLE);
	assert_never_runs("secrets_key_file");
}

TEST(request_of_a_removed_key_is_not_restarted)
{
	use_key(REMOVED_KEY);
	store_begin(true, "{\"id\":7,\"method\":\"tools/call\"}");
	use_key(OWN_KEY);
	resume_call();
	reply_to_read(IPC_OWNER_LOST);
	assert_never_runs("send it again");
}

/* The provider would take a missing answer for a refusal. */
TEST(input_of_a_removed_key_ends_the_call)
{
	use_key(OWN_KEY);
	(void)run_call(0);
	ask_for_input();
	settle();
	use_key(REMOVED_KEY);
	store_event((struct journal_event){
	    .type = JOURNAL_INPUT_RESPONSE, .number = 1, .payload = text_view(RESPONSE)});
	use_key(OWN_KEY);
	settle();
	assert_null(fixture.running);
	assert_false(fixture.lacks_input);
	assert_received("cannot decrypt the client's input");
}

/* --- Notifications --------------------------------------------------------------------------- */

/* Emit count log messages of at least len bytes. */
static void emit_logs(unsigned count, int len)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	buf_printf(&text, "%*s", len, "");
	while (count-- > 0) {
		fixture.running->ops->log(fixture.running, json_pack("{s:s, s:s}", "level", "error",
		                                                     "data", buf_text(&text)));
	}
}

/* Let JOURNAL_DELAY_MS pass for a call. */
static void expire_timer(struct gateway_call *call)
{
	timer_queue_cancel(&call->timer);
	call->timer.on_expire(&call->timer);
}

TEST(fast_call_with_notifications_needs_no_journal)
{
	(void)run_call(READ_ONLY);
	emit_logs(50, 1);
	assert_int_equal(fixture.n_appends, 0);
	assert_int_equal(fixture.notifications, 0);
	complete_call(0);
	assert_int_equal(fixture.notifications, 50);
	assert_received("secret");
}

TEST(notification_of_a_slow_call_waits_only_for_its_journal)
{
	for (int is_early = 0; is_early <= 1; is_early++) {
		struct gateway_call *call = run_call(READ_ONLY);

		emit_logs(is_early ? 1 : 0, 1);
		expire_timer(call);
		emit_logs(is_early ? 0 : 1, 1);
		assert_int_equal(pending_event().type, JOURNAL_BEGIN);
		assert_int_equal(fixture.notifications, 0);
		settle();
		assert_int_equal(fixture.notifications, 1);
		reset();
	}
}

TEST(notifications_arrive_although_the_journal_is_rejected)
{
	static const int lengths[] = {1, NOTIFICATION_BUFFER_PAUSE};

	for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
		expire_timer(run_call(READ_ONLY));
		emit_logs(2, lengths[i]);
		finish_append(ST_OK, RESULT_STORE_LIMIT);
		complete_call(0);
		assert_int_equal(fixture.notifications, 2);
		assert_received("secret");
		reset();
	}
}

TEST(notifications_of_a_provider_that_does_not_pause_all_arrive)
{
	enum { COUNT = NOTIFICATION_BUFFER_MAX / NOTIFICATION_BUFFER_PAUSE + 2 };

	(void)run_call(READ_ONLY);
	emit_logs(COUNT, NOTIFICATION_BUFFER_PAUSE);
	assert_true(call_is_congested(fixture.running));
	settle();
	assert_int_equal(fixture.notifications, COUNT);
}

/* Until then, the client must be left free to repeat the call elsewhere. */
TEST(entry_node_holds_notifications_until_the_journal_or_the_response)
{
	static const enum peer_message_type types[] = {FORWARD_STARTED, FORWARD_RESPONSE};

	for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
		struct gateway_call *call = gateway_call_new(&fixture.gateway, &session);
		struct forwarded_message message = {
		    .type = FORWARD_NOTIFY, .relay = 1, .stream = STREAM};
		AUTO_BUF batch = buf_with_limit(SIZE_MAX);

		gateway_call_subscribe(call, &fixture.client);
		gateway_call_set_stream(call, STREAM);
		call->retryable = true;
		call->state = CALL_FORWARDED;
		call->forward = (struct call_forward){.target = OTHER, .relay = 1};
		buf_bytes(&batch, &(double){-1}, sizeof(double));
		buf_u32(&batch, 2);
		buf_bytes(&batch, "{}", 2);
		memcpy(message.session, session.id.bytes, sizeof message.session);
		message.payload = buf_view(&batch);
		peer_on_message(&fixture.gateway, OTHER, &message);
		assert_int_equal(fixture.notifications, 0);
		message.type = types[i];
		message.payload = text_view(RESPONSE);
		peer_on_message(&fixture.gateway, OTHER, &message);
		assert_int_equal(fixture.notifications, 1);
		call = gateway_call_next_at(&fixture.gateway, &session.id, STREAM, NULL);
		if (call != NULL)
			call->forward.relay = 0; /* there is no link to detach on */
		reset();
	}
}

/* --- Brief calls ----------------------------------------------------------------------------- */

/* Run a brief call up to its response, after which its SENT event is pending. */
static struct gateway_call *respond_briefly(int len)
{
	struct gateway_call *call = run_call(BRIEF);

	complete_call(len);
	assert_received("secret");
	assert_true(pending_event().is_delivered);
	return call;
}

static void assert_stores_undelivered_result(uint64_t last_event)
{
	assert_int_equal(pending_event().type, JOURNAL_END);
	assert_false(pending_event().is_delivered);
	assert_true(fixture.appends[0]->is_conditional);
	assert_int_equal(fixture.appends[0]->target.after, last_event);
}

TEST(brief_call_waits_for_one_commit_and_reads_nothing)
{
	(void)respond_briefly(0);
	assert_null(fixture.read);
	assert_int_equal(fixture.last_event, 1);
	assert_int_equal(pending_event().payload.len, strlen(fixture.received));
	assert_true(fixture.appends[0]->is_conditional);
	settle();
	assert_int_equal(fixture.last_event, 2);
	assert_true(queue_empty(&fixture.gateway.calls->all));
}

TEST(brief_call_does_not_run_if_its_journal_exists)
{
	store_begin(false, "");
	store_event((struct journal_event){
	    .type = JOURNAL_END, .is_delivered = true, .payload = text_view(RESPONSE)});
	(void)start_call(BRIEF);
	assert_true(fixture.appends[0]->is_conditional);
	finish_append(ST_OK, RESULT_CONFLICT);
	assert_false(fixture.appends[0]->is_conditional);
	assert_never_runs(RESPONSE);
}

TEST(forwarded_brief_call_does_not_run_if_the_store_may_have_forgotten_an_attempt)
{
	fixture.request_id_floor = 2;
	(void)start_call(BRIEF | FORWARDED);
	assert_never_runs(CALL_DUPLICATE_MESSAGE);
}

TEST(call_that_is_not_brief_commits_its_result_first)
{
	static const struct {
		unsigned options;
		int len;
		int64_t duration_us;
		bool is_fenced;
		bool is_draining;
	} rows[] = {{.options = 0},
	            {.options = BRIEF | KEYED},
	            {.options = BRIEF | KEYED | RESENT},
	            {.options = BRIEF, .len = 32 << 10},
	            {.options = BRIEF, .duration_us = 1000000},
	            {.options = BRIEF, .is_fenced = true},
	            {.options = BRIEF, .is_draining = true}};

	for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
		(void)run_call(rows[i].options);
		fixture.now_us += rows[i].duration_us;
		fixture.is_fenced = rows[i].is_fenced;
		fixture.is_draining = rows[i].is_draining;
		complete_call(rows[i].len);
		assert_string_equal(fixture.received, "");
		assert_false(pending_event().is_delivered);
		settle();
		assert_received("secret");
		reset();
	}
}

TEST(unwatched_call_reads_its_journal_once_it_is_old)
{
	struct gateway_call *call = run_call(BRIEF);

	brief_check_call(call);
	assert_null(fixture.read);
	fixture.now_us += 1000000;
	brief_check_call(call);
	assert_true(fixture.read->cursor.confirm);
}

TEST(unwatched_call_does_not_adopt_the_journal_that_has_replaced_its_own)
{
	struct gateway_call *call = run_call(BRIEF);
	struct replica_request *read;

	gateway_call_cancel_local(&fixture.gateway, &session.id, call->id);
	read = fixture.read;
	assert_non_null(read);
	read->on_gap(read, 5);
	assert_received(CALL_DUPLICATE_MESSAGE);
}

TEST(fenced_node_does_not_record_a_delivery)
{
	struct gateway_call *call = respond_briefly(0);

	finish_append(ST_FENCED, RESULT_OK);
	assert_int_equal(fixture.n_appends, 0);
	brief_check_call(call);
	assert_stores_undelivered_result(1);
}

TEST(sent_result_is_stored_after_an_event_that_is_no_outcome)
{
	struct gateway_call *call = respond_briefly(0);

	store_begin(false, "");
	finish_append(ST_OK, RESULT_CONFLICT);
	assert_int_equal(pending_event().type, JOURNAL_DELIVERED);
	settle();
	brief_check_call(call);
	assert_stores_undelivered_result(3);
}

TEST(sent_result_without_room_still_settles_its_journal)
{
	(void)respond_briefly(EXPENDABLE_BYTES_MIN);
	finish_append(ST_OK, RESULT_STORE_LIMIT);
	assert_true(pending_event().is_delivered);
	assert_int_equal(pending_event().payload.len, 0);
}

TEST(sent_result_is_sealed)
{
	use_key(OWN_KEY);
	(void)respond_briefly(0);
	assert_null(memmem(pending_event().payload.at, pending_event().payload.len, "secret", 6));
}
