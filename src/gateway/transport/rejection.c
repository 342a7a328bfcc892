#include "gateway/transport/rejection.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/core/sealing.h"
#include "gateway/transport/attempt.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/quarantine.h"

/* --- What the client is told ----------------------------------------------------------------- */

/* A resumption cannot start a call, so a client should repeat it after a temporary error. */
static bool should_be_retried(const struct mcp_request *request, unsigned http_status)
{
	if (request->http_method == HTTP_METHOD_GET && (http_status == 401 || http_status == 429))
		return true;
	return http_status == 503;
}

/* Return the same error in a form that clients show to their model, and do not retry. */
static struct rejection make_final(const struct mcp_request *request, const char *cause)
{
	struct rejection final = {.http_status = 200, .rpc_code = RPC_REJECTED, .cause = cause};

	if (request->content == CONTENT_TOOL_CALL) {
		final.form = REJECTION_TOOL_ERROR;
	} else if (request->content != CONTENT_TASK_CALL) {
		final.form = REJECTION_TEXT;
		final.http_status = 409;
	}
	return final;
}

static void note_failure(struct mcp_request *request, const char *cause)
{
	if (request->failure.message == NULL)
		(void)error_set(&request->failure, ST_REFUSED, "%s", cause);
}

/* Set request->effect, and return the error that is true of it. */
static struct rejection make_truthful(struct mcp_request *request,
                                      const struct rejection *rejection, bool has_status)
{
	const bool is_retried = has_status && should_be_retried(request, rejection->http_status);

	note_failure(request, rejection->cause);
	request->effect = attempt_find_effect(request, rejection->http_status, rejection->rpc_code);
	/* An error such as "Unknown tool" leaves no doubt by itself. */
	if (request->effect == EFFECT_NONE && rejection->advice == NULL)
		request->effect = EFFECT_UNSTATED;
	if (is_retried && request->http_method == HTTP_METHOD_GET)
		request->effect = EFFECT_UNSTATED;
	if (request->effect == EFFECT_UNKNOWN && attempt_may_call_tool(request) && !is_retried)
		return make_final(request, rejection->cause);
	return *rejection;
}

static void put_tool_error(const struct mcp_request *request, struct buf *body, const json_t *id,
                           const char *message)
{
	json_auto_t *result = json_pack("{s:[{s:s, s:o}], s:b}", "content", "type", "text", "text",
	                                json_text(message), "isError", true);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (request->protocol->versions == METHOD_SESSIONLESS)
		(void)mcp_add_result_meta(result);
	rpc_put_value(&text, result);
	rpc_put_result(body, id, buf_view(&text));
}

static void put_oauth_error(struct buf *body, const char *code, const char *message)
{
	json_auto_t *error =
	    json_pack("{s:s, s:o}", "error", code, "error_description", json_text(message));

	rpc_put_value(body, error);
	buf_u8(body, '\n');
}

static void put_body(const struct mcp_request *request, struct buf *body, const json_t *id,
                     const struct rejection *rejection)
{
	AUTO_BUF described = buf_with_limit(SIZE_MAX);
	AUTO_BUF quoted = buf_with_limit(SIZE_MAX);
	const char *message =
	    effect_describe(&described, request->effect, rejection->cause, rejection->advice);

	message = call_record_quote_id(&quoted, message, request->id);
	if (id == NULL)
		id = request->rpc_id;
	switch (rejection->form) {
	case REJECTION_RPC_ERROR:
		rpc_put_error(body, id, rejection->rpc_code, message, json_incref(rejection->data));
		break;
	case REJECTION_TOOL_ERROR:
		put_tool_error(request, body, id, message);
		break;
	case REJECTION_TEXT:
		buf_printf(body, "%s\n", message);
		break;
	case REJECTION_OAUTH_ERROR:
		put_oauth_error(body, rejection->oauth_error, message);
		break;
	}
}

void rejection_put(struct mcp_request *request, struct buf *text, const json_t *id,
                   const struct rejection *rejection)
{
	const struct rejection truthful = make_truthful(request, rejection, false);

	put_body(request, text, id, &truthful);
}

/* --- Sending --------------------------------------------------------------------------------- */

static void respond(struct mcp_request *request, const struct rejection *rejection,
                    const char *content_type, const struct buf *body)
{
	struct http_field fields[8] = {
	    {"Access-Control-Allow-Origin", "*"},
	    {"Access-Control-Expose-Headers", "WWW-Authenticate, X-Request-Id, Retry-After"},
	    {EFFECT_HEADER, effect_name(request->effect)}};
	size_t n = 3;
	char seconds[16];

	(void)snprintf(seconds, sizeof seconds, "%" PRIu32, rejection->retry_after_s);
	if (rejection->retry_after_s != 0)
		fields[n++] = (struct http_field){"Retry-After", seconds};
	if (rejection->challenge != NULL)
		fields[n++] = (struct http_field){"WWW-Authenticate", rejection->challenge};
	if (rejection->http_status == 405)
		fields[n++] = (struct http_field){"Allow", "POST, DELETE"};
	if (rejection->http_status == 503 && !request->dispatched)
		fields[n] = (struct http_field){"Erlmcp-Dispatched", "no"};
	request_respond(request,
	                &(struct http_response){.code = rejection->http_status,
	                                        .content_type = content_type,
	                                        .headers = fields,
	                                        .body = body->base,
	                                        .len = buf_status(body) == ST_OK ? body->len : 0});
}

static void respond_with_event(struct mcp_request *request, const struct rejection *rejection,
                               const struct buf *message)
{
	AUTO_BUF event = buf_with_limit(SIZE_MAX);
	char event_id[SSE_EVENT_ID_MAX];

	sse_event_id_format(&final_event_id, "", event_id);
	sse_append_event(&event, event_id, -1, buf_view(message));
	respond(request, rejection, "text/event-stream", &event);
}

static void send_now(struct mcp_request *request, const json_t *id,
                     const struct rejection *rejection)
{
	struct rejection truthful = make_truthful(request, rejection, true);
	AUTO_BUF body = buf_with_limit(SIZE_MAX);
	const bool lacks_id = request->content == CONTENT_UNREAD && request->phase < PHASE_PARSE;

	/* Some clients ignore a JSON-RPC error without an ID, and keep waiting. */
	if (truthful.form == REJECTION_RPC_ERROR && lacks_id)
		truthful.form = REJECTION_TEXT;
	put_body(request, &body, id, &truthful);
	if (truthful.form == REJECTION_TEXT)
		respond(request, &truthful, "text/plain; charset=utf-8", &body);
	else if (request->http_method == HTTP_METHOD_GET && truthful.http_status == 200)
		respond_with_event(request, &truthful, &body);
	else
		respond(request, &truthful, "application/json", &body);
}

/* --- Waiting for the body -------------------------------------------------------------------- */

struct postponed_rejection {
	struct rejection rejection; /* points into strings */
	json_t *strings;            /* an object */
};

/* The user is in quarantine, or has been blocked after becoming the suspect of a crash. */
static bool body_may_crash_node(const struct mcp_request *request)
{
	const struct quarantine *quarantine = request->gateway->config.quarantine;
	const char *user = request->caller->identity.user;

	if (request->denial == DENIAL_FORBIDDEN)
		return quarantine_suspects_user(quarantine, user);
	return quarantine_check_user(quarantine, user) != NULL;
}

/* The body tells whether a resend is a tool call, and has the ID of any request. It is not read for
 * the first attempt of a client that fails to authenticate. */
static bool needs_body(const struct mcp_request *request, const struct rejection *rejection)
{
	const struct http_head *head = request->head;

	if (request->phase > PHASE_READ_BODY || head->method != HTTP_METHOD_POST)
		return false;
	if (body_may_crash_node(request))
		return false;
	if (request->http != NULL && request->http->body_len > REJECTED_BODY_MAX)
		return false;
	if (request->http == NULL && (head->chunked || head->content_length > REJECTED_BODY_MAX))
		return false;
	if (attempt_may_repeat_call(request))
		return true;
	return rejection->form == REJECTION_RPC_ERROR && request->denial != DENIAL_UNAUTHENTICATED;
}

/* Returns false if a text of the rejection is not UTF-8. */
static bool postpone(struct mcp_request *request, const struct rejection *rejection)
{
	json_auto_t *strings = json_pack("{s:s, s:s*, s:s*}", "cause", rejection->cause, "advice",
	                                 rejection->advice, "challenge", rejection->challenge);
	struct postponed_rejection *postponed;

	if (strings == NULL)
		return false;
	postponed = xmalloc(sizeof *postponed);
	*postponed = (struct postponed_rejection){*rejection, json_incref(strings)};
	postponed->rejection.cause = json_opt_str(strings, "cause");
	postponed->rejection.advice = json_opt_str(strings, "advice");
	postponed->rejection.challenge = json_opt_str(strings, "challenge");
	postponed->rejection.data = json_incref(rejection->data);
	note_failure(request, rejection->cause);
	request->postponed = postponed;
	request->phase = PHASE_READ_BODY;
	return true;
}

void rejection_send_postponed(struct mcp_request *request)
{
	send_now(request, NULL, &request->postponed->rejection);
}

void rejection_free_postponed(struct postponed_rejection *postponed)
{
	if (postponed == NULL)
		return;
	json_decref(postponed->rejection.data);
	json_decref(postponed->strings);
	free(postponed);
}

void rejection_send(struct mcp_request *request, const json_t *id,
                    const struct rejection *rejection)
{
	if (request->head != NULL && needs_body(request, rejection) && postpone(request, rejection))
		return;
	send_now(request, id, rejection);
}

/* --- Common errors --------------------------------------------------------------------------- */

void request_send_error(struct mcp_request *request, unsigned http_status, const json_t *id,
                        int rpc_code, const char *reason)
{
	const struct rejection rejection = {
	    .http_status = http_status, .rpc_code = rpc_code, .cause = reason};

	rejection_send(request, id, &rejection);
}

bool request_reject(struct mcp_request *request, unsigned http_status, int rpc_code,
                    const char *reason)
{
	request_send_error(request, http_status, request->message.id, rpc_code, reason);
	return false;
}

static void send_to_another_node(struct mcp_request *request, const json_t *id, const char *cause)
{
	const struct rejection rejection = {.http_status = 503,
	                                    .rpc_code = RPC_REJECTED,
	                                    .cause = cause,
	                                    .advice = "try another node"};

	rejection_send(request, id, &rejection);
}

void request_send_unavailable(struct mcp_request *request, const json_t *id, enum status st)
{
	send_to_another_node(request, id, status_text(st));
}

void request_send_keyless(struct mcp_request *request, const json_t *id)
{
	send_to_another_node(request, id, SEALING_UNAVAILABLE_MESSAGE);
}

void request_note_limited(struct mcp_request *request, enum principal_limit limit)
{
	frontend_count_limited(request->gateway->frontend, limit);
	if (request->has_call) /* a call is recorded by the node that rejected it */
		return;
	request->denial = DENIAL_LIMITED;
	note_failure(request, principal_limit_name(limit));
}

void request_send_limited(struct mcp_request *request, const json_t *id,
                          struct limit_rejection limit)
{
	json_auto_t *data = limit_error_data(limit);
	char advice[LIMIT_ADVICE_SIZE];
	const struct rejection rejection = {.http_status = 429,
	                                    .rpc_code = RPC_REJECTED,
	                                    .cause = principal_limit_cause(limit.limit),
	                                    .advice = limit_rejection_advice(limit, advice),
	                                    .data = data,
	                                    .retry_after_s = limit_rejection_delay_s(limit)};

	request_note_limited(request, limit.limit);
	rejection_send(request, id, &rejection);
}

void request_send_store_error(struct mcp_request *request, const json_t *id,
                              enum store_result result)
{
	const struct limit_rejection limit = {principal_limit_of_result(result), 0};

	if (limit.limit != PRINCIPAL_LIMIT_NONE)
		request_send_limited(request, id, limit);
	else
		request_send_error(request, 503, id, RPC_REJECTED, store_result_text(result));
}
