/* Client side of a simulated MCP tool call: request, elicitation, cancellation and stream
 * resumption. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "mcp/jsonrpc.h"
#include "sim/checkers/check.h"
#include "sim/workloads/key_holder.h"
#include "sim/workloads/mcp_client.h"

enum {
	GAP_MAX_US = 400000,      /* maximum delay between two calls */
	RETRY_US = 1000000,       /* reconnect delay if the server specifies none */
	REJECTIONS_MAX = 2,       /* consecutive failures before the client stops resuming */
	OFFLINE_MIN_US = 1000000, /* minimum time offline, as when a laptop is closed */
	OFFLINE_MAX_US = 6000000, /* maximum time offline */
	OFFLINE_PERCENT = 4,
	LATE_PERCENT = 30,    /* chance of going offline when a connection breaks */
	ENDLESS_PERCENT = 15, /* chance of keeping the choice of a tool that never ends */
	CANCEL_PERCENT = 4,
	TASK_PERCENT = 70,         /* chance of asking for a task if the tool allows it */
	REPLAY_PERCENT = 50,       /* chance of resending a call that has succeeded, with its key */
	REPEAT_PERCENT = 10,       /* chance of repeating the previous request verbatim */
	REPEAT_DELAY_US = 100000,  /* minimum time before that */
	EAGER_REPEAT_PERCENT = 70, /* with plan.repeats, which also removes that minimum */
	EAGER_GAP_MAX_US = 20000,  /* likewise instead of GAP_MAX_US */
	CANCEL_LINGER_US = 3000000, /* the connection is closed this long after canceling */
	BODY_MAX = 4096,
};

static struct prng *caller_prng(const struct tool_call *t)
{
	return &t->caller->world->mcp_clients->random;
}

void tool_call_set_timer(struct tool_call *t, int64_t delay_us)
{
	caller_set_timer(t->caller, (unsigned)(t - t->caller->calls), delay_us);
}

/* Send the request again after a while, as a client does that has mislaid the response. */
static void schedule_replay(struct tool_call *t)
{
	const int64_t delay_us = prng_range(caller_prng(t), OFFLINE_MIN_US, OFFLINE_MAX_US);

	sim_http_close(&t->conn);
	t->state = TOOL_CALL_WAITING;
	t->replayed = true;
	t->ended = false;
	t->last_event_id[0] = '\0';
	t->timeout_base_us = t->caller->world->now_us + delay_us;
	tool_call_set_timer(t, delay_us);
}

static void become_idle(struct tool_call *t)
{
	const int64_t gap_max_us = t->caller->world->plan.repeats ? EAGER_GAP_MAX_US : GAP_MAX_US;

	if (t->caller->world->plan.retention && t->succeeded && t->key[0] != '\0' && !t->replayed &&
	    world_chance(caller_prng(t), REPLAY_PERCENT)) {
		schedule_replay(t);
		return;
	}
	t->state = TOOL_CALL_IDLE;
	sim_http_close(&t->conn);
	sim_http_close(&t->side_conn);
	tool_call_set_timer(t, prng_range(caller_prng(t), 0, gap_max_us));
}

/* --- Completion ------------------------------------------------------------------------------ */

void tool_call_fail(struct tool_call *t, const char *reason)
{
	struct world *w = t->caller->world;

	t->failure_reason = reason;
	world_hash_event(w, 450, t->number, t->caller->index);
	world_trace(w, NULL, "call-", "c%u: %s %" PRIu64 ", %s, %s: %s", t->caller->index + 1,
	            tools_ledger_entry(w, t->number)->name, t->number,
	            mcp_version_name(t->caller->version), balancer_name(t->caller->balancer),
	            reason);
	if (!t->cancelled)
		check_call_failed(t, reason);
	become_idle(t);
}

/* Return the text of a result or error without a leading note from the gateway, or NULL. */
static const char *response_text(const json_t *message)
{
	static const char end_of_note[] = " The call's error: ";
	const json_t *content = json_object_get(json_object_get(message, "result"), "content");
	const char *first = json_get_str(json_array_get(content, 0), "text");
	const char *error = json_opt_str(json_object_get(message, "error"), "message");
	const bool starts_with_note =
	    json_array_size(content) > 1 && text_starts_with(first, "Note: ");

	if (error == NULL)
		return json_opt_str(json_array_get(content, starts_with_note ? 1 : 0), "text");
	if (strstr(error, end_of_note) != NULL)
		return strstr(error, end_of_note) + strlen(end_of_note);
	return error;
}

void tool_call_complete(struct tool_call *t, const json_t *message)
{
	const json_t *result = json_object_get(message, "result");
	const char *text = response_text(message);
	struct world *w = t->caller->world;

	if (t->ended)
		world_fail(w, CHECK_CALL_STREAM, "call %" PRIu64 " received two responses",
		           t->number);
	t->ended = true;
	t->succeeded = !t->cancelled && text != NULL && tools_returned(w, t->number, text);
	t->ended_us = w->now_us;
	world_hash_event(w, 451, t->number, result == NULL);
	world_trace(w, NULL, "call+", "c%u: %s %" PRIu64 ": %s", t->caller->index + 1,
	            tools_ledger_entry(w, t->number)->name, t->number, text);
	if (!t->cancelled)
		check_call_ended(t, text == NULL ? "" : text, result);
}

/* --- Sending --------------------------------------------------------------------------------- */

static void send_post(struct tool_call *t, struct sim_http_conn *conn, const struct buf *body)
{
	const struct mcp_caller *c = t->caller;
	const bool has_key = conn == &t->conn && t->key[0] != '\0';
	const bool is_marked = has_key && t->resent && !conn->omits_marks;

	sim_http_send(conn,
	              &(struct sim_http_request){.http_method = HTTP_METHOD_POST,
	                                         .key = has_key ? t->key : NULL,
	                                         .mark = is_marked ? SIM_MARK_AGAIN : SIM_MARK_NONE,
	                                         .version = mcp_version_name(c->version),
	                                         .session = c->session,
	                                         .body = (const char *)body->base});
}

static void send_call(struct tool_call *t)
{
	struct world *w = t->caller->world;
	struct buf body;

	buf_init(&body, BODY_MAX);
	buf_printf(&body,
	           "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64 ",\"method\":\"tools/call\",\"params\":"
	           "{\"name\":\"%s\",\"arguments\":{\"call\":%" PRIu64 "}",
	           t->id, tools_ledger_entry(w, t->number)->name, t->number);
	/* A resent request must be identical. */
	if (t->wants_task)
		buf_printf(&body, ",\"task\":{}");
	else if (t->key[0] != '\0' ? t->number % 4 != 0 : world_chance(caller_prng(t), 70))
		buf_printf(&body, ",\"_meta\":{\"progressToken\":%" PRIu64 "}", t->id);
	buf_printf(&body, "}}");
	(void)buf_text(&body);
	send_post(t, &t->conn, &body);
	buf_close(&body);
}

void tool_call_send_cancel(struct tool_call *t)
{
	struct buf body;

	t->cancelled = true;
	t->caller->world->stats.calls[SIM_CALL_CANCELLED]++;
	world_trace(t->caller->world, NULL, "cancel", "c%u: %" PRIu64, t->caller->index + 1,
	            t->number);
	buf_init(&body, BODY_MAX);
	buf_printf(&body,
	           "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\",\"params\":"
	           "{\"requestId\":%" PRIu64 "}}",
	           t->id);
	(void)buf_text(&body);
	sim_http_close(&t->side_conn);
	send_post(t, &t->side_conn, &body);
	buf_close(&body);
	tool_call_set_timer(t, CANCEL_LINGER_US);
}

/* Return true if `params` is the call's next elicitation. A sessionless client or that of a task
 * may also receive the previous one again, until its response has been recorded. */
static bool is_expected_elicitation(const struct tool_call *t, const json_t *params)
{
	const json_int_t n = json_integer_value(json_object_get(params, "question"));
	const uint64_t call = (uint64_t)json_integer_value(json_object_get(params, "call"));
	const struct ledger_entry *own = tools_ledger_entry(t->caller->world, t->number);
	const struct ledger_entry *asking = tools_ledger_entry(t->caller->world, call);

	/* An upstream's elicitation names no call, so any call of its client may carry it. */
	if (own->tool->upstream)
		return asking->tool->upstream && asking->upstream == own->upstream &&
		       asking->owner == own->owner;
	return call == t->number &&
	       (n == t->elicitations + 1 || (n > 0 && n == t->elicitations &&
	                                     (t->caller->version == MCP_2026_07_28 || t->is_task)));
}

uint64_t tool_call_on_elicitation(struct tool_call *t, const json_t *request)
{
	const json_t *params = json_object_get(request, "params");

	if (!is_expected_elicitation(t, params))
		world_fail(t->caller->world, CHECK_CALL_STREAM,
		           "call %" PRIu64
		           ": after %u elicitations, received unexpected elicitation %" PRIu64
		           " of call %" PRIu64,
		           t->number, t->elicitations,
		           (uint64_t)json_integer_value(json_object_get(params, "question")),
		           (uint64_t)json_integer_value(json_object_get(params, "call")));
	t->elicitations = (unsigned)json_integer_value(json_object_get(params, "question"));
	t->last_input_us = t->caller->world->now_us;
	t->caller->world->stats.calls[SIM_CALL_ELICITATION]++;
	t->variant = (unsigned)json_integer_value(json_object_get(params, "variant"));
	t->elicited_by = (uint64_t)json_integer_value(json_object_get(params, "call"));
	return tools_expected_input(t->elicited_by, t->elicitations, t->variant);
}

static void send_input_response(struct tool_call *t, const json_t *request)
{
	const char *id = json_string_value(json_object_get(request, "id"));
	const uint64_t value = tool_call_on_elicitation(t, request);
	struct buf body;

	buf_init(&body, BODY_MAX);
	buf_printf(&body,
	           "{\"jsonrpc\":\"2.0\",\"id\":\"%s\",\"result\":"
	           "{\"action\":\"accept\",\"content\":{\"value\":%" PRIu64 "}}}",
	           id, value);
	(void)buf_text(&body);
	sim_http_close(&t->side_conn);
	send_post(t, &t->side_conn, &body);
	buf_close(&body);
}

static void on_side_response(struct sim_http_conn *conn, const struct sim_http_part *p)
{
	struct tool_call *t = CONTAINER_OF(conn, struct tool_call, side_conn);

	if (p->type == SIM_HTTP_RESPONSE && p->code == 202)
		return;
	world_trace(conn->world, NULL, "call-", "c%u: message for call %" PRIu64 ": HTTP %u %s",
	            t->caller->index + 1, t->number, p->code, p->bytes);
	t->side_post_failed = true; /* the client does not retry the POST */
	if (p->code == 404)
		tool_call_fail(t, "unknown session (HTTP 404)");
	else if (!t->cancelled)
		tool_call_fail(t, "elicitation response was rejected");
}

/* --- Receiving ------------------------------------------------------------------------------- */

static void handle_progress(struct tool_call *t, const json_t *params)
{
	const double progress = json_number_value(json_object_get(params, "progress"));
	const json_t *token = json_object_get(params, "progressToken");
	const char *call = json_string_value(json_object_get(params, "message"));

	if (json_integer_value(token) != (json_int_t)t->id || t->ended ||
	    (call != NULL && strtoull(call, NULL, 10) != t->number))
		world_fail(t->caller->world, CHECK_CALL_STREAM,
		           "call %" PRIu64 " received a progress notification for another call",
		           t->number);
	if (progress <= t->progress)
		world_fail(t->caller->world, CHECK_CALL_STREAM,
		           "progress of call %" PRIu64 " did not increase: %g, then %g", t->number,
		           t->progress, progress);
	t->progress = progress;
}

static void handle_message(struct tool_call *t, const char *text)
{
	json_t *message = json_loads(text, 0, NULL);
	const json_t *id = json_object_get(message, "id");
	const char *method = json_string_value(json_object_get(message, "method"));

	if (message == NULL)
		world_fail(t->caller->world, CHECK_CALL_STREAM,
		           "client of call %" PRIu64 " received invalid JSON", t->number);
	else if (method != NULL && strcmp(method, "ping") == 0)
		world_trace(t->caller->world, NULL, "ping", "call %" PRIu64, t->number);
	else if (method != NULL && id != NULL)
		send_input_response(t, message);
	else if (method != NULL)
		handle_progress(t, json_object_get(message, "params"));
	else if (json_integer_value(id) != (json_int_t)t->id)
		world_fail(t->caller->world, CHECK_CALL_STREAM,
		           "call %" PRIu64 " received the response to another request", t->number);
	else if (t->caller->version == MCP_2026_07_28)
		sessionless_call_on_response(t, message);
	else if (t->wants_task)
		session_task_on_response(t, message);
	else
		tool_call_complete(t, message);
	json_decref(message);
}

static void handle_sse_event(struct tool_call *t, const struct sim_http_part *p)
{
	struct caller_sse_event event;

	caller_parse_event(p, &event);
	if (event.id[0] != '\0')
		memcpy(t->last_event_id, event.id, sizeof t->last_event_id);
	if (event.retry_ms >= 0)
		t->retry_us = event.retry_ms * 1000;
	if (event.data != NULL)
		handle_message(t, event.data);
}

/* --- Resumption ------------------------------------------------------------------------------ */

static void schedule_resume(struct tool_call *t, int64_t delay_us)
{
	t->state = TOOL_CALL_WAITING;
	tool_call_set_timer(t, delay_us);
}

static void go_offline(struct tool_call *t, int64_t offline_us)
{
	sim_http_close(&t->conn);
	t->timeout_base_us += offline_us;
	t->rejections = 0;
	schedule_resume(t, offline_us);
}

static void resend_call(struct tool_call *t)
{
	t->caller->world->stats.calls[SIM_CALL_RESENT]++;
	world_trace(t->caller->world, NULL, "call", "c%u: %" PRIu64 ", again", t->caller->index + 1,
	            t->number);
	t->state = TOOL_CALL_ACTIVE;
	t->resent = true;
	t->streaming = t->resuming = false;
	t->progress = -1;
	send_call(t);
}

static void resume_stream(struct tool_call *t)
{
	const struct mcp_caller *c = t->caller;

	c->world->stats.calls[SIM_CALL_RESUMED]++;
	t->state = TOOL_CALL_ACTIVE;
	t->resuming = true;
	t->streaming = false;
	sim_http_send(&t->conn, &(struct sim_http_request){.http_method = HTTP_METHOD_GET,
	                                                   .version = mcp_version_name(c->version),
	                                                   .session = c->session,
	                                                   .last_event = t->last_event_id});
}

/* A client that returns only after a partition has healed finds the owner alive, so no other node
 * takes its call over. */
static bool returns_late(const struct tool_call *t)
{
	return t->caller->world->plan.mcp >= 4 && t->streaming &&
	       world_chance(caller_prng(t), LATE_PERCENT);
}

/* Handle the end of the call's connection. If the response is still outstanding, schedule
 * resumption if possible, or fail the call. */
static void handle_disconnect(struct tool_call *t, bool broken)
{
	if (t->ended || t->cancelled) {
		become_idle(t);
	} else if (t->caller->version == MCP_2026_07_28) {
		sessionless_call_on_error(t, 0);
	} else if (t->is_task) {
		session_task_on_error(t);
	} else if (t->key[0] != '\0' && !t->resent) {
		t->last_event_id[0] = '\0'; /* resend instead of resuming */
		go_offline(t, prng_range(caller_prng(t), 0, OFFLINE_MAX_US));
	} else if (t->last_event_id[0] != '\0' && returns_late(t)) {
		go_offline(t, prng_range(caller_prng(t), 0, OFFLINE_MAX_US));
	} else if (!t->streaming && !t->resuming) {
		tool_call_fail(t, "connection closed before the response");
	} else if (!mcp_supports_resumption(t->caller->version) || t->last_event_id[0] == '\0') {
		tool_call_fail(t, broken ? "stream was interrupted"
		                         : "stream ended without a response");
	} else if (t->streaming) {
		t->rejections = 0;
		schedule_resume(t, t->retry_us);
	} else if (++t->rejections == REJECTIONS_MAX) {
		tool_call_fail(t, "stream resumption was rejected");
	} else {
		schedule_resume(t, t->retry_us * 3 / 2);
	}
}

static void handle_http_response(struct tool_call *t, const struct sim_http_part *p)
{
	if (p->code != 200)
		world_trace(t->caller->world, NULL, "call-", "c%u: %" PRIu64 ": HTTP %u %s",
		            t->caller->index + 1, t->number, p->code, p->bytes);
	if (p->code != 200 && !p->from_balancer)
		check_call_rejected(t, p);
	if (t->caller->version == MCP_2026_07_28 && p->code != 200) {
		sessionless_call_on_error(t, p->code);
	} else if (p->code == 404) {
		tool_call_fail(t, "unknown session (HTTP 404)");
	} else if (t->is_task && p->code != 200) {
		session_task_on_error(t);
	} else if (t->resuming && p->code == 405) {
		tool_call_fail(t, "stream can no longer be resumed (HTTP 405)");
	} else if (t->resuming) {
		handle_disconnect(t, true);
	} else if (p->code == 200) {
		handle_message(t, p->bytes);
		if (t->state == TOOL_CALL_ACTIVE)
			become_idle(t);
	} else {
		tool_call_fail(t, p->code == 202 ? "received HTTP 202 instead of a response"
		                                 : "request was rejected");
	}
}

static void on_call_response(struct sim_http_conn *conn, const struct sim_http_part *p)
{
	struct tool_call *t = CONTAINER_OF(conn, struct tool_call, conn);

	if (p->type == SIM_HTTP_RESPONSE)
		handle_http_response(t, p);
	else if (p->type == SIM_HTTP_STREAM_BEGIN)
		t->streaming = true;
	else if (p->type == SIM_HTTP_STREAM_EVENT)
		handle_sse_event(t, p);
	else
		handle_disconnect(t, p->type == SIM_HTTP_DISCONNECTED);
}

/* --- Timers ---------------------------------------------------------------------------------- */

/* Randomly decide whether to repeat the previous request verbatim. A client that restarts its
 * request IDs can do this, and the gateway must treat it as a new call. */
static bool should_repeat_call(const struct tool_call *t)
{
	const struct mcp_caller *c = t->caller;
	const bool is_eager = c->world->plan.repeats != 0;

	if (!t->ended || t->cancelled || t->wants_task || c->version == MCP_2026_07_28)
		return false;
	if (!is_eager && c->world->now_us - t->ended_us < REPEAT_DELAY_US)
		return false;
	if (!world_chance(caller_prng(t), is_eager ? EAGER_REPEAT_PERCENT : REPEAT_PERCENT))
		return false;
	for (unsigned i = 0; i < CALLER_CONCURRENCY; i++) {
		if (&c->calls[i] != t && c->calls[i].id == t->id)
			return false;
	}
	return true;
}

static bool can_call(const struct tool_call *t, const struct tool *tool, enum plan_state state)
{
	if (tool->behavior == TOOL_ENDLESS && !world_chance(caller_prng(t), ENDLESS_PERCENT))
		return false;
	if (state == PLAN_STATE_SESSION)
		return t->caller->version != MCP_2026_07_28;
	return state == PLAN_STATE_USER || tool->elicitations == 0;
}

static uint64_t owner_of_state(const struct mcp_caller *c, enum plan_state state)
{
	if (state == PLAN_STATE_SESSION)
		return c->session_number;
	return state == PLAN_STATE_USER ? 1 + c->index % SIM_USERS : 0;
}

/* A client's first call is often slow. Its other one stays fast, and moves the instance meanwhile
 * if the owner is isolated. */
static const struct tool *choose_tool(const struct tool_call *t)
{
	const struct world *w = t->caller->world;
	const unsigned fast = tools_up_to_level(w->plan.mcp < 4 ? w->plan.mcp : 3);
	const unsigned slow = tools_up_to_level(w->plan.mcp) - fast;

	if (slow > 0 && t == t->caller->calls && prng_next(caller_prng(t)) & 1)
		return &tools_all[fast + prng_next(caller_prng(t)) % slow];
	return &tools_all[prng_next(caller_prng(t)) % fast];
}

static void choose_call(struct tool_call *t)
{
	struct world *w = t->caller->world;
	const struct tool *tool;
	unsigned upstream;

	if (should_repeat_call(t)) {
		tools_repeat_call(w, t->number);
		return;
	}
	do {
		tool = choose_tool(t);
		upstream = tool->upstream
		               ? (unsigned)(prng_next(caller_prng(t)) % w->plan.n_upstreams)
		               : 0;
	} while (tool->upstream && !can_call(t, tool, w->plan.upstreams[upstream].state));
	t->number = tools_new_call(w, tool, upstream,
	                           owner_of_state(t->caller, w->plan.upstreams[upstream].state));
	t->id = t->caller->next_id++;
	t->wants_task = w->plan.retention && t->caller->version == MCP_2025_11_25 &&
	                tool->task_support != NULL && world_chance(caller_prng(t), TASK_PERCENT);
}

/* A resent call would receive its elicitations again, so such calls are not resent. */
static void choose_key(struct tool_call *t)
{
	const struct mcp_caller *c = t->caller;
	const struct tool *tool = tools_ledger_entry(c->world, t->number)->tool;

	t->key[0] = '\0';
	if ((c->world->plan.mcp >= 4 || c->world->plan.retention) && !t->wants_task &&
	    c->version != MCP_2026_07_28 && !tool->read_only && tool->elicitations == 0 &&
	    (c->world->plan.budget != PLAN_BUDGET_AMPLE || prng_next(caller_prng(t)) & 1))
		(void)snprintf(t->key, sizeof t->key, "%016" PRIx64, prng_next(caller_prng(t)));
}

static void start_call(struct tool_call *t)
{
	struct mcp_caller *c = t->caller;
	struct world *w = c->world;

	choose_call(t);
	choose_key(t);
	t->state = TOOL_CALL_ACTIVE;
	t->started_us = t->timeout_base_us = t->last_input_us = w->now_us;
	t->started_healthy = check_all_nodes_healthy(w);
	t->previous_server = c->servers[tools_ledger_entry(w, t->number)->upstream];
	t->resuming = t->streaming = t->ended = t->is_task = t->resent = false;
	t->cancelled = t->side_post_failed = t->input_ready = false;
	t->succeeded = t->replayed = t->fetching = t->must_be_stored = false;
	t->failure_reason = NULL;
	t->rejections = t->elicitations = 0;
	t->progress = -1;
	t->retry_us = RETRY_US;
	t->last_event_id[0] = t->resume_token[0] = '\0';
	world_trace(w, NULL, "call", "c%u: %s %" PRIu64, c->index + 1,
	            tools_ledger_entry(w, t->number)->name, t->number);
	c->calls_left--;
	if (c->version == MCP_2026_07_28)
		sessionless_call_send(t);
	else
		send_call(t);
	if (!sim_http_is_idle(&t->conn) &&
	    world_chance(caller_prng(t), CANCEL_PERCENT + OFFLINE_PERCENT))
		tool_call_set_timer(t, prng_range(caller_prng(t), 0, GAP_MAX_US));
}

/* Interrupt an active call: the user either cancels it or goes offline for a while. */
static void interrupt_call(struct tool_call *t)
{
	const int64_t offline_us = prng_range(caller_prng(t), OFFLINE_MIN_US, OFFLINE_MAX_US);

	if (t->cancelled) {
		become_idle(t);
	} else if (t->ended) {
		return;
	} else if (t->caller->version == MCP_2026_07_28) {
		t->caller->world->stats.calls[SIM_CALL_CANCELLED]++;
		world_trace(t->caller->world, NULL, "cancel", "c%u: %" PRIu64 ", by disconnecting",
		            t->caller->index + 1, t->number);
		become_idle(t);
	} else if (t->streaming && t->last_event_id[0] != '\0' && prng_next(caller_prng(t)) & 1) {
		go_offline(t, offline_us);
	} else {
		tool_call_send_cancel(t);
	}
}

void tool_call_on_timer(struct tool_call *t)
{
	const struct mcp_caller *c = t->caller;

	if (t->state == TOOL_CALL_ACTIVE)
		interrupt_call(t);
	else if (t->state == TOOL_CALL_WAITING && c->version == MCP_2026_07_28)
		sessionless_call_continue(t);
	else if (t->state == TOOL_CALL_WAITING && t->is_task)
		session_task_continue(t);
	else if (t->state == TOOL_CALL_WAITING && t->last_event_id[0] == '\0')
		resend_call(t);
	else if (t->state == TOOL_CALL_WAITING)
		resume_stream(t);
	else if (!c->deleting && c->calls_left > 0)
		start_call(t);
}

/* While a running node has the request, the client leaves the verdict to check_call_deadline(). */
void tool_call_tick(struct tool_call *t)
{
	const struct ledger_entry *entry;

	check_call_deadline(t);
	if (t->state == TOOL_CALL_IDLE)
		return;
	check_call_window(t);
	entry = tools_ledger_entry(t->caller->world, t->number);
	if (entry->tool->behavior >= TOOL_SLOW && t->timeout_base_us < entry->active_us)
		t->timeout_base_us = entry->active_us; /* the user waits while a slow tool works */
	if (t->watched_attempt == 0 &&
	    t->caller->world->now_us - t->timeout_base_us > CALLER_TIMEOUT_US)
		tool_call_fail(t, "request timed out");
	else if (t->state == TOOL_CALL_ACTIVE && !t->ended && !t->cancelled)
		check_call_not_stuck(t);
}

void tool_call_init(struct tool_call *t, struct mcp_caller *c)
{
	t->caller = c;
	t->conn = (struct sim_http_conn){.on_part = on_call_response,
	                                 .omits_marks = (c->world->plan.seed + c->index) % 3 == 0,
	                                 .world = c->world,
	                                 .balancer = c->balancer,
	                                 .authorization = &c->authorization};
	t->side_conn = (struct sim_http_conn){.on_part = on_side_response,
	                                      .world = c->world,
	                                      .balancer = c->balancer,
	                                      .authorization = &c->authorization};
}

void tool_call_close(struct tool_call *t)
{
	sim_http_close(&t->conn);
	sim_http_close(&t->side_conn);
}
