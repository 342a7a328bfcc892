#include "gateway/transport/subscriber.h"

#include <inttypes.h>
#include <stdio.h>

#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/call/calls.h"
#include "gateway/call/subscriber.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/transport/attempt.h"
#include "gateway/transport/reissue.h"
#include "gateway/transport/rejection.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "gateway/transport/restart.h"
#include "gateway/transport/result.h"
#include "gateway/transport/session_tasks.h"
#include "gateway/transport/tasks.h"
#include "lib/base/json_text.h"
#include "upstream/catalog.h"
#include "upstream/provider/context.h"
#include "upstream/withdrawal.h"

#define RESUME_DENIED_CAUSE \
	"Access denied: this call is no longer allowed, so its result is withheld"
#define RESUME_DENIED_MESSAGE RESUME_DENIED_CAUSE ". It may have taken effect."

static struct response *response_of(struct subscriber *s)
{
	return CONTAINER_OF(s, struct response, subscriber);
}

static struct sse_event_id event_id_of(const struct subscriber *s)
{
	return (struct sse_event_id){s->stream, s->event, s->progress};
}

/* --- Messages -------------------------------------------------------------------------------- */

/* The responses to a batch share one stream, which no position in a single journal describes.
 * A resumed response would have the ID of the call, so tasks/result is restarted instead. */
static bool is_resumable(const struct response *response)
{
	return mcp_supports_resumption(response->version) && response->subscriber.stream != 0 &&
	       response->request->sink == NULL && response->task != TASKS_RESULT;
}

/* The response becomes an SSE stream. The event has an ID if the client can resume from it. */
static void send_event(struct response *response, struct bytes_view message)
{
	const struct sse_event_id position = event_id_of(&response->subscriber);
	const bool resumable = is_resumable(response);
	const bool sets_retry = resumable && !response->has_event_id;

	response->has_event_id = resumable;
	response_start_sse(response);
	response_send_event(response, resumable ? &position : NULL, sets_retry ? SSE_RETRY_MS : -1,
	                    message);
}

/* Switch to SSE and, if the client can resume the stream, send an event ID.
 *
 * Clients of the versions without priming events parse every event as a message. A ping is the only
 * one that all of them accept and that has no effect. handle_input_response() ignores the reply. */
static void prime(struct response *response)
{
	char ping[80] = "";

	response_start_sse(response);
	if (!is_resumable(response))
		return;
	if (!mcp_supports_priming(response->version))
		(void)snprintf(ping, sizeof ping,
		               "{\"jsonrpc\":\"2.0\",\"id\":\"ping-%" PRIx64
		               "\",\"method\":\"ping\"}",
		               frontend_random(response->gateway->frontend));
	send_event(response, text_view(ping));
}

static void on_slow(struct subscriber *s, json_t *message, uint64_t owner)
{
	struct response *response = response_of(s);
	AUTO_BUF event = buf_with_limit(SIZE_MAX);

	if (restart_put_event(&event, message, owner,
	                      (uint32_t)frontend_random(response->gateway->frontend))) {
		response->has_restart_id = true;
		response_start_sse(response);
		request_write_event(response->request, buf_view(&event),
		                    (struct bytes_view){NULL, 0});
	}
}

static void on_journaled(struct subscriber *s)
{
	struct response *response = response_of(s);

	if (response->task == TASKS_RESULT)
		return;
	response->has_restart_id = false;
	if (mcp_supports_priming(response->version) || response->streaming)
		prime(response);
}

/* Each sessionless request that delivers input responses has a different progress token than the
 * original request. Sends nothing if the response has no token. */
static void send_progress_with_token(struct response *response, struct bytes_view text)
{
	json_auto_t *message = rpc_parse_trusted(text.at, text.len, NULL);
	AUTO_BUF rewritten = buf_with_limit(SIZE_MAX);

	if (response->progress_token != NULL &&
	    json_object_set(json_object_get(message, "params"), "progressToken",
	                    response->progress_token) == 0)
		rpc_put_value(&rewritten, message);
	if (rewritten.len > 0 && buf_status(&rewritten) == ST_OK)
		send_event(response, buf_view(&rewritten));
}

static void start_late_stream(struct mcp_request *request)
{
	struct response *response = response_of_request(request);

	if (response->streaming)
		return;
	prime(response);
	if (response->held_progress.len > 0)
		send_progress_with_token(response, buf_view(&response->held_progress));
	buf_close(&response->held_progress);
}

/* If the client's version has no priming events, its response switches to SSE after SSE_UPGRADE_MS,
 * so that keep-alive comments stop proxies from closing the connection. Until then, a load balancer
 * can retry a silent call, which also helps the clients that never resume. A sessionless write
 * first gets the stream record that protects it from then on. */
static void on_upgrade_timer(struct timer_queue_entry *timer)
{
	struct response *response = CONTAINER_OF(timer, struct response, upgrade_timer);
	const struct journal_position at = gateway_call_position_of(&response->subscriber);

	if (!reissue_store_record(response->request, &at, start_late_stream))
		start_late_stream(response->request);
}

/* A sessionless stream cannot be resumed, but a load balancer resends a request whose response has
 * not started. One that does so adds an Idempotency-Key. */
static bool holds_back(const struct response *response)
{
	const struct mcp_request *request = response->request;

	return response->id != NULL && !response->streaming && !request->is_read_only &&
	       request->has_idempotency_key && !request->resends_streams;
}

/* The notice has the level of the first message that it replaces, which the client has accepted. */
static void cut_held_logs(struct response *response, struct bytes_view message)
{
	json_auto_t *patch = json_pack(
	    "{s:{s:s, s:s}}", "params", "logger", "erlmcp", "data",
	    "Log messages are missing here: only 64 KiB are kept until the response starts.");
	AUTO_BUF notice = buf_with_limit(SIZE_MAX);

	payload_patch(&notice, message, patch);
	if (buf_status(&notice) == ST_OK && notice.len <= HELD_BYTES_MAX)
		sse_append_event(&response->held_logs, NULL, -1, buf_view(&notice));
	response->has_cut_logs = true;
}

static void hold_back(struct response *response, struct bytes_view message, bool is_progress)
{
	if (is_progress) {
		buf_reset(&response->held_progress);
		buf_bytes(&response->held_progress, message.at, message.len);
		return;
	}
	if (response->has_cut_logs)
		return;
	if (response->held_logs.len + message.len <= HELD_BYTES_MAX)
		sse_append_event(&response->held_logs, NULL, -1, message);
	else
		cut_held_logs(response, message);
}

static void send_task_message(struct response *response, struct bytes_view message, bool is_final)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	session_tasks_put_message(&text, response, message);
	if (is_final)
		response_send_final(response, response->has_restart_id ? &final_event_id : NULL,
		                    buf_view(&text));
	else
		send_event(response, buf_view(&text));
}

static void send_message(struct subscriber *s, struct bytes_view message, bool is_progress)
{
	struct response *response = response_of(s);

	if (holds_back(response))
		hold_back(response, message, is_progress);
	else if (is_progress && response->id != NULL)
		send_progress_with_token(response, message);
	else if (response->task == TASKS_RESULT)
		send_task_message(response, message, false);
	else
		send_event(response, message);
}

/* --- Outcomes -------------------------------------------------------------------------------- */

/* If text is a limit error, which may come from the owner, report it as such. The owner has worded
 * it for what it can prove. Returns true if the response has been sent 429 and is freed. */
static bool respond_limited(struct response *response, struct bytes_view text)
{
	struct limit_rejection rejection;
	json_auto_t *error = limit_error_parse(text, &rejection);
	struct buf body = buf_with_limit(SIZE_MAX);
	const char *effect = json_opt_str(json_object_get(error, "data"), "effect");
	char seconds[16];
	struct http_field fields[REQUEST_EXTRA_FIELDS_MAX + 1] = {{"Retry-After", seconds}};

	if (error == NULL)
		return false;
	request_note_limited(response->request, rejection.limit);
	if (response->streaming)
		return false;
	(void)snprintf(seconds, sizeof seconds, "%" PRIu32, limit_rejection_delay_s(rejection));
	rpc_put_error_object(&body, response->request->rpc_id, error);
	if (effect != NULL) /* an owner of 0.11.0 states it only in the message */
		fields[1] = (struct http_field){EFFECT_HEADER, effect_name(effect_parse(effect))};
	request_send_buf(response_detach(response), 429, fields, &body);
	return true;
}

static void respond(struct subscriber *s, const json_t *id, const struct journal_position *outcome,
                    struct bytes_view text)
{
	const struct sse_event_id position = {outcome->stream, outcome->event, -1};
	struct response *response = response_of(s);

	(void)id;
	if (response->task != TASKS_RESULT && respond_limited(response, text))
		return;
	if (response->id != NULL)
		sessionless_send_response(response, text);
	else if (response->task == TASKS_RESULT)
		send_task_message(response, text, true);
	else if (outcome->event != 0 && mcp_supports_resumption(response->version))
		response_send_final(response, &position, text);
	else
		response_send_final(response, response->has_restart_id ? &final_event_id : NULL,
		                    text);
}

static void require_input(struct subscriber *s, const struct journal_position *at,
                          uint32_t input_number, struct bytes_view requests)
{
	sessionless_send_input_required(response_of(s), &at->session, at->stream, at->event,
	                                input_number, requests);
}

static void send_task(struct subscriber *s, const json_t *id,
                      const struct journal_position *journal)
{
	if (response_of(s)->id != NULL)
		tasks_send_created(response_of(s), journal);
	else
		session_tasks_send_created(response_of(s), id, journal);
}

static void send_status(struct subscriber *s, const struct task_status *status)
{
	if (response_of(s)->id != NULL)
		tasks_send_status(response_of(s), status);
	else
		session_tasks_send_status(response_of(s), status);
}

/* The delay is random, so that the clients of a node do not all reconnect at once. */
static void send_reconnection_delay(struct response *response)
{
	const struct sse_event_id position = event_id_of(&response->subscriber);
	const uint64_t random = frontend_random(response->gateway->frontend);
	const int retry_ms =
	    UNAVAILABLE_RETRY_MIN_MS +
	    (int)(random % (uint64_t)(UNAVAILABLE_RETRY_MAX_MS - UNAVAILABLE_RETRY_MIN_MS));

	response_send_event(response, &position, retry_ms, (struct bytes_view){NULL, 0});
}

/* End a task method of a session. Unless the task is gone, tasks/result is repeated elsewhere. */
static void abort_task_request(struct response *response, enum abort_reason reason,
                               const char *message)
{
	const bool is_gone = reason == ABORT_TASK_GONE || reason == ABORT_SESSION_GONE;

	if (response->has_restart_id && !is_gone && reason != ABORT_CANCELED) {
		response_close(response);
		return;
	}
	if (is_gone)
		session_tasks_send_status(response, NULL);
	else
		response_send_error(response, reason == ABORT_CANCELED ? 200 : 503,
		                    response->task_request_id, RPC_REJECTED, message);
}

/* Without a session, a broken stream cancels a call too, and its resend still needs an answer. */
static bool is_own_cancellation(const struct response *response, enum abort_reason reason)
{
	if (reason != ABORT_CANCELED)
		return false;
	return response->version != MCP_2026_07_28 || !attempt_may_repeat_call(response->request);
}

/* Return whether to end a stream without a response, because its client needs none or will ask
 * another node. Any other client would keep waiting, or repeat a mutating call. */
static bool closes_silently(const struct response *response, enum abort_reason reason)
{
	const struct mcp_request *request = response->request;

	if (is_own_cancellation(response, reason))
		return true;
	if (reason == ABORT_SESSION_GONE)
		return false;
	if (response->has_restart_id)
		return true;
	if (reason == ABORT_RESEND || reason == ABORT_NOT_EXECUTED)
		return false;
	if (request->resends_streams && reason != ABORT_CANCELED)
		return true;
	return response_can_resume(response) || (request->is_read_only && request->sink == NULL);
}

static void close_aborted_stream(struct response *response, enum abort_reason reason)
{
	if (response->has_restart_id && reason == ABORT_CANCELED)
		response_send_event(response, &final_event_id, -1, (struct bytes_view){NULL, 0});
	else if (!response->has_restart_id && reason == ABORT_NODE_UNAVAILABLE &&
	         mcp_supports_priming(response->version))
		send_reconnection_delay(response);
	response_close(response);
}

/* The call knows better than the request whether it is mutating, and whether it has started. */
static void adopt_effect(struct mcp_request *request, enum call_effect effect)
{
	request->dispatched = effect != EFFECT_NONE;
	request->is_read_only = effect == EFFECT_UNSTATED;
	if (request->http_method == HTTP_METHOD_GET && request->content == CONTENT_OTHER)
		request->content = CONTENT_MUTATING_METHOD;
}

static void abort_response(struct subscriber *s, const json_t *id, enum abort_reason reason,
                           const char *message)
{
	static const struct {
		unsigned http_status;
		int rpc_code;
		const char *advice;
	} errors[] = {
	    [ABORT_CANCELED] = {200, RPC_REJECTED, NULL},
	    [ABORT_SESSION_GONE] = {404, RPC_SESSION_NOT_FOUND, NULL},
	    [ABORT_TASK_GONE] = {200, RPC_INVALID_PARAMS, NULL},
	    [ABORT_UNAVAILABLE] = {503, RPC_REJECTED, "try again"},
	    [ABORT_NODE_UNAVAILABLE] = {503, RPC_REJECTED, "try another node"},
	    [ABORT_RESEND] = {503, RPC_REJECTED,
	                      "send the request again, preferably to another node"},
	    [ABORT_NOT_EXECUTED] = {200, RPC_REJECTED, "retry later"},
	};
	const struct rejection rejection = {.http_status = errors[reason].http_status,
	                                    .rpc_code = errors[reason].rpc_code,
	                                    .cause = message,
	                                    .advice = errors[reason].advice};
	struct response *response = response_of(s);
	struct mcp_request *request = response->request;
	const bool is_unavailable = reason == ABORT_UNAVAILABLE || reason == ABORT_NODE_UNAVAILABLE;
	const bool may_have_run = s->effect != EFFECT_NONE || attempt_may_repeat_call(request);
	/* The client must reissue a call whose stream ends without a response. */
	const bool awaits_reissue = is_unavailable && may_have_run && reissue_abandon(request);

	if (response->task_request_id != NULL) {
		abort_task_request(response, reason, message);
		return;
	}
	/* A client that has canceled a call ignores its response. */
	adopt_effect(request, is_own_cancellation(response, reason) ? EFFECT_UNSTATED : s->effect);
	if (request->rpc_id != NULL)
		id = request->rpc_id;
	if (response->streaming &&
	    (id == NULL || awaits_reissue || closes_silently(response, reason)))
		close_aborted_stream(response, reason);
	else
		response_reject(response, id, &rejection);
}

/* --- Authorization --------------------------------------------------------------------------- */

bool gateway_may_deliver(const struct gateway *gw, const struct caller *caller,
                         const struct access_target *target)
{
	return access_allows(gw, caller, target) &&
	       !upstream_set_has_withdrawn(gw->config.upstreams, target->upstream, target->kind,
	                                   target->name);
}

static bool is_allowed(struct subscriber *s, const struct access_target *target)
{
	const struct response *response = response_of(s);

	/* Stopping one's own task reveals nothing, and is most useful once access is lost. */
	if (response->task == TASKS_CANCEL)
		return true;
	if (target == NULL)
		return !access_has_rules(response->gateway);
	return gateway_may_deliver(response->gateway, response->request->caller, target);
}

/* A tool's client gets a result, because some clients keep resuming after a JSON-RPC error. */
void gateway_put_withheld_result(struct buf *text, const struct response *response,
                                 const json_t *id, bool is_tool)
{
	AUTO_BUF quoted = buf_with_limit(SIZE_MAX);
	const char *message =
	    call_record_quote_id(&quoted, RESUME_DENIED_MESSAGE, response->request->id);
	json_auto_t *result = NULL;

	if (is_tool) {
		result = json_pack("{s:s, s:O?, s:{s:[{s:s, s:s}], s:b}}", "jsonrpc", "2.0", "id",
		                   id, "result", "content", "type", "text", "text", message,
		                   "isError", true);
		rpc_put_value(text, result);
	} else {
		rpc_put_error(text, id, RPC_REJECTED, message, NULL);
	}
}

static void deny(struct subscriber *s, const json_t *id, bool is_tool)
{
	struct response *response = response_of(s);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (response->task != TASKS_LIST)
		response->request->denial = DENIAL_FORBIDDEN;
	if (response->task_request_id != NULL) {
		session_tasks_send_status(response, NULL);
		return;
	}
	if (response->request->content == CONTENT_TOOL_CALL && !response->request->is_read_only) {
		response_send_error(response, 200, NULL, RPC_REJECTED, RESUME_DENIED_CAUSE);
		return;
	}
	if (response->id != NULL) {
		response_send_error(response, 200, response->id, RPC_INVALID_PARAMS,
		                    response->task != TASKS_NONE ? "task not found"
		                                                 : RESUME_DENIED_MESSAGE);
		return;
	}
	gateway_put_withheld_result(&text, response, id, is_tool);
	response_send_final(response,
	                    mcp_supports_resumption(response->version) ? &final_event_id : NULL,
	                    buf_view(&text));
}

/* --- Subscribing ----------------------------------------------------------------------------- */

/* Headers that are forwarded to the upstream may be missing from the client's GET. */
static bool can_restart(const struct mcp_request *request)
{
	return mcp_supports_priming(request->session.version) && request->sink == NULL &&
	       !request->restart.active && request->body_len <= RESTART_BODY_MAX &&
	       json_object_size(call_context_get(request->root).headers) == 0;
}

static int64_t request_age_us(const struct mcp_request *request)
{
	if (request->received_us == 0)
		return 0;
	return frontend_now_us(request->gateway->frontend) - request->received_us;
}

static bool has_lost_owner(const struct mcp_request *request)
{
	return request->restart.active &&
	       !frontend_process_is_available(request->gateway->frontend, request->restart.owner);
}

/* Prepare the response to wait for a call, and return its subscriber. The call that takes it frees
 * the response. */
static struct subscriber *response_subscriber(struct response *response)
{
	static const struct subscriber_ops ops = {.is_allowed = is_allowed,
	                                          .on_slow = on_slow,
	                                          .on_journaled = on_journaled,
	                                          .send = send_message,
	                                          .respond = respond,
	                                          .require_input = require_input,
	                                          .send_task = send_task,
	                                          .send_status = send_status,
	                                          .deny = deny,
	                                          .abort = abort_response};

	response->request->has_call = true;
	response->request->dispatched = true;
	response->subscriber = (struct subscriber){
	    .ops = &ops,
	    .principal = response->principal,
	    .accepts_task = response->task == TASKS_CREATE,
	    .awaits_result = response->task == TASKS_RESULT,
	    .collects_result = response->task == TASKS_GET && response->id != NULL,
	    .can_restart = response->task != TASKS_RESULT && can_restart(response->request),
	    .second_attempt = has_lost_owner(response->request),
	    .delay_us = request_age_us(response->request),
	    .input_responses = response->input_responses,
	    .input_number = response->input_number,
	    .progress = -1};
	response->upgrade_timer.on_expire = on_upgrade_timer;
	if (!mcp_supports_priming(response->version) &&
	    (response->task == TASKS_NONE || response->task == TASKS_CREATE))
		timer_queue_add(response->gateway->transport->sse_timers, &response->upgrade_timer);
	return &response->subscriber;
}

static struct subscriber *subscriber_at(struct response *response, const struct sse_event_id *at)
{
	struct subscriber *s = response_subscriber(response);

	s->stream = at->stream;
	s->event = at->number;
	s->progress = at->progress;
	return s;
}

void response_start_call(struct response *response, const struct call_params *params)
{
	struct subscriber *s = response_subscriber(response);

	/* With a session, the client has asked for a task. */
	s->starts_task = s->accepts_task &&
	                 (response->id == NULL || !(params->entry->task_deferred ||
	                                            provider_is_upstream(params->entry->provider)));
	if (gateway_call_start(response->gateway, s, params))
		return;
	response->request->has_call = false;
	response->request->dispatched = false;
	response_send_error(response, 503, json_object_get(params->request, "id"), RPC_REJECTED,
	                    status_text(ST_NOMEM));
}

void response_resume_call(struct response *response, const struct mcp_session *session,
                          const struct sse_event_id *at, json_t *resent_id)
{
	struct subscriber *s = subscriber_at(response, at);

	if (mcp_supports_priming(response->version))
		prime(response);
	gateway_call_resume(response->gateway, s, session, resent_id);
}

void response_await_task(struct response *response, uint32_t stream)
{
	const struct mcp_session session = response->request->session;
	struct subscriber *s = subscriber_at(response, &(struct sse_event_id){stream, 0, -1});

	if (response->request->body_len <= RESTART_BODY_MAX)
		on_slow(s, response->request->root, response->gateway->process);
	response_start_sse(response);
	gateway_call_resume(response->gateway, s, &session, NULL);
}

void response_query_task(struct response *response, const struct mcp_session *session,
                         const struct sse_event_id *at)
{
	gateway_call_query_status(response->gateway, subscriber_at(response, at), session);
}
