/* A node can lose its quorum after it has confirmed a request, and before its next read. If the
 * call may have started elsewhere, the error must say so, or a model would repeat the call. The
 * tests play the replica, because no cluster test can place a fault between two reads. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "gateway/call/call.h"
#include "gateway/call/calls.h"
#include "gateway/call/deadline.h"
#include "gateway/call/listeners.h"
#include "gateway/call/route.h"
#include "gateway/placement/placement.h"
#include "gateway/transport/response.h"
#include "gateway/transport/sessionless.h"
#include "mcp/resume_token.h"

#include "gateway/transport/attempt.h"
#include "gateway/transport/rejection.h"
#include "testing.h" /* must follow headers with a struct member named "fail" */

static const struct mcp_session session = {.id = {{1}}, .version = MCP_2025_11_25};

static uv_loop_t loop;
static struct gateway gateway;
static struct mcp_request request;
static int64_t queued_ms; /* for how much longer replies wait in the node's own queue */
static char error[512];   /* that the client has received */

/* --- The environment, to which the linker redirects the gateway (--wrap) --------------------- */

int64_t __wrap_frontend_now_us(const struct frontend *f);
bool __wrap_frontend_is_rejecting(const struct frontend *f);
int64_t __wrap_frontend_message_delay_us(const struct frontend *f);
void __wrap_frontend_cancel_request(struct frontend *f, struct replica_request *req);
void __wrap_frontend_read_session(struct frontend *f, struct replica_request *req,
                                  const struct session_id *id, const char *key_prefix,
                                  size_t peek_bytes);
void __wrap_placement_find(struct gateway *gw, const struct placement_key *key,
                           struct failed_owner failed, struct placement_lookup *lookup);
void __wrap_response_send_error(struct response *response, unsigned http_status, const json_t *id,
                                int rpc_code, const char *reason);

/* Let the transport word a 503 for the request. */
static void reject_request(const char *cause)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	request.protocol = &session_based_ops;
	rejection_put(&request, &text, NULL,
	              &(struct rejection){.http_status = 503, .cause = cause});
	(void)snprintf(error, sizeof error, "%s", buf_text(&text));
	error_clear(&request.failure);
}

int64_t __wrap_frontend_now_us(const struct frontend *f)
{
	(void)f;
	return 1;
}

int64_t __wrap_frontend_message_delay_us(const struct frontend *f)
{
	(void)f;
	return queued_ms > 0 ? 1000000 : 0;
}

bool __wrap_frontend_is_rejecting(const struct frontend *f)
{
	(void)f;
	return false;
}

void __wrap_frontend_cancel_request(struct frontend *f, struct replica_request *req)
{
	(void)f;
	(void)req;
}

void __wrap_frontend_read_session(struct frontend *f, struct replica_request *req,
                                  const struct session_id *id, const char *key_prefix,
                                  size_t peek_bytes)
{
	(void)f;
	(void)id;
	(void)key_prefix;
	(void)peek_bytes;
	req->on_reply(req, &(struct ipc_reply){.outcome = IPC_REJECTED, .st = ST_FENCED});
}

void __wrap_placement_find(struct gateway *gw, const struct placement_key *key,
                           struct failed_owner failed, struct placement_lookup *lookup)
{
	(void)gw;
	(void)key;
	(void)failed;
	lookup->on_complete(lookup, 0, ST_FENCED);
}

void __wrap_response_send_error(struct response *response, unsigned http_status, const json_t *id,
                                int rpc_code, const char *reason)
{
	(void)response;
	(void)id;
	(void)rpc_code;
	assert_int_equal(http_status, 503);
	reject_request(reason);
}

static void on_abort(struct subscriber *s, const json_t *id, enum abort_reason reason,
                     const char *message)
{
	(void)id;
	assert_int_equal(reason, ABORT_UNAVAILABLE);
	request.dispatched = s->effect != EFFECT_NONE;
	request.is_read_only = s->effect == EFFECT_UNSTATED;
	reject_request(message);
}

BEFORE_ALL_TESTS()
{
	assert_int_equal(uv_loop_init(&loop), 0);
	calls_open(&gateway, &loop);
}

AFTER_ALL_TESTS()
{
	calls_close(&gateway);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	calls_free(gateway.calls);
	assert_int_equal(uv_loop_close(&loop), 0);
}

/* Consume the client's error, which must give its cause, and return whether it has the warning. */
static bool take_warning(void)
{
	const bool has_warning = strstr(error, "may have taken effect") != NULL;

	assert_non_null(strstr(error, status_text(ST_FENCED)));
	error[0] = '\0';
	return has_warning;
}

/* --- Looking up the owner -------------------------------------------------------------------- */

/* Return a mutating call, with a reference. */
static struct gateway_call *new_call(void)
{
	struct gateway_call *call = gateway_call_new(&gateway, &session);

	assert_non_null(call);
	gateway_call_ref(call);
	call->request = json_pack("{s:i, s:s}", "id", 7, "method", "tools/call");
	call->id = json_object_get(call->request, "id");
	call->undispatched = true;
	call->audit.recorded = true;
	return call;
}

/* Route the call to a stateful provider, and release it. */
static bool failed_lookup_warns(struct gateway_call *call, enum call_attempt attempt)
{
	static const struct subscriber_ops ops = {.abort = on_abort};
	static const struct provider_affinity affinity = {.name = "stateful"};
	struct provider provider = {.affinity = &affinity};
	const struct catalog_entry tool = {.kind = CATALOG_TOOL, .provider = &provider};
	struct subscriber client = {.ops = &ops};

	request = (struct mcp_request){.content = CONTENT_TOOL_CALL, .attempt = attempt};
	call->invocation.entry = &tool;
	gateway_call_subscribe(call, &client);
	gateway_call_route(call);
	call->invocation.entry = NULL;
	gateway_call_unref(call);
	return take_warning();
}

TEST(failed_lookup_warns_if_a_proxy_may_have_resent_the_call)
{
	assert_true(failed_lookup_warns(new_call(), ATTEMPT_UNMARKED));
	assert_true(failed_lookup_warns(new_call(), ATTEMPT_RESEND));
}

TEST(failed_lookup_warns_if_the_call_has_been_forwarded)
{
	struct gateway_call *forwarded = new_call();

	forwarded->begin.after = 1;
	assert_true(failed_lookup_warns(forwarded, ATTEMPT_FIRST));
}

TEST(failed_lookup_does_not_warn_of_a_first_attempt_or_a_read_only_call)
{
	struct gateway_call *read_only = new_call();

	read_only->retryable = true;
	assert_false(failed_lookup_warns(read_only, ATTEMPT_RESEND));
	assert_false(failed_lookup_warns(new_call(), ATTEMPT_FIRST));
}

/* --- Reading the journal that a token names -------------------------------------------------- */

static bool failed_read_warns(const char *method)
{
	struct response response = {.gateway = &gateway};
	json_auto_t *message = json_pack("{s:s, s:i, s:s, s:{s:s}}", "jsonrpc", "2.0", "id", 7,
	                                 "method", method, "params", "requestState", "token");

	request = (struct mcp_request){.protocol = &sessionless_ops, .attempt = ATTEMPT_FIRST};
	attempt_read_message(&request, message);
	sessionless_resume(&response, &session, &(struct resume_token){.stream = 1});
	json_decref(request.rpc_id);
	return take_warning();
}

TEST(failed_read_warns_a_client_that_continues_a_call)
{
	assert_true(failed_read_warns("tools/call"));
}

TEST(failed_read_does_not_warn_a_client_that_polls_a_task)
{
	assert_false(failed_read_warns("tasks/get"));
}

/* --- Waiting for a commit -------------------------------------------------------------------- */

static void on_released(struct subscriber *s, const json_t *id, enum abort_reason reason,
                        const char *message)
{
	(void)id;
	(void)message;
	assert_int_equal(reason, ABORT_NODE_UNAVAILABLE);
	assert_int_equal(s->effect, EFFECT_UNKNOWN);
}

/* Return how long a client waits for a claim that is never committed. */
static int64_t claim_wait_ms(int64_t delay_ms)
{
	enum { TICK_MS = 100, WAIT_MAX_MS = 60000 };
	static const struct subscriber_ops ops = {.abort = on_released};
	struct subscriber client = {.ops = &ops, .delay_us = delay_ms * 1000};
	struct gateway_call *call = new_call();
	int64_t waited_ms = 0;

	call->state = CALL_CLAIMING;
	call->replication = CALL_JOURNALED;
	gateway_call_subscribe(call, &client);
	for (; client.call != NULL && waited_ms < WAIT_MAX_MS; waited_ms += TICK_MS) {
		gateway_call_check_deadlines(&gateway, (int64_t)TICK_MS * 1000);
		queued_ms -= TICK_MS;
	}
	gateway_call_enter(call, CALL_DONE);
	gateway_call_unref(call);
	return waited_ms;
}

TEST(delay_of_a_request_counts_toward_the_stall_limit)
{
	assert_int_equal(claim_wait_ms(0), 5000);
	assert_int_equal(claim_wait_ms(2000), 3000);
	assert_int_equal(claim_wait_ms(5000), 2500);
}

TEST(queued_replies_do_not_count_toward_the_stall_limit)
{
	queued_ms = 20000;
	assert_int_equal(claim_wait_ms(0), 25000);
}
