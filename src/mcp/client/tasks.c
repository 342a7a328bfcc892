#include "mcp/client/tasks.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "mcp/client/internal.h"
#include "mcp/footprint.h"
#include "mcp/protocol.h"

enum {
	POLL_DEFAULT_MS = 1000, /* if the server suggests no interval */
	POLL_MIN_MS = 100,
	POLL_MAX_MS = 30000,
	ABANDONED_WAIT_MS = 5000, /* for the task of a call that has been canceled */
};

/* The JSON-RPC ID of a call that only waits for its task. No response matches it. */
static const uint64_t no_request_id = UINT64_MAX;

static bool member_equals(const json_t *object, const char *key, const char *text)
{
	json_auto_t *value = payload_member(object, key);

	return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

/* Return the call whose task has this ID, or whose latest poll has this handle; or NULL. */
static struct request *find_call(struct mcp_client *c, const json_t *id, uint64_t poll)
{
	QUEUE_EACH (struct request, r, &c->requests, link) {
		if (r->task.id != NULL &&
		    (json_equal(r->task.id, id) || (poll != 0 && r->task.poll == poll)))
			return r;
	}
	return NULL;
}

bool client_task_is_in_flight(const struct request *r)
{
	return r->id != no_request_id;
}

/* --- Requests -------------------------------------------------------------------------------- */

void client_task_prepare(struct request *r)
{
	json_t *meta = json_object_get(r->params, "_meta");
	json_t *capabilities;

	if (!r->sessionless && r->task.options != NULL)
		(void)json_object_set(r->params, "task", r->task.options);
	if (!r->sessionless || !r->task.accepted)
		return;
	capabilities = json_deep_copy(json_object_get(meta, MCP_META("clientCapabilities")));
	if (!json_is_object(json_object_get(capabilities, "extensions")))
		(void)json_object_set_new(capabilities, "extensions", json_object());
	(void)json_object_set_new(json_object_get(capabilities, "extensions"), MCP_META("tasks"),
	                          json_object());
	(void)json_object_set_new(meta, MCP_META("clientCapabilities"), capabilities);
}

/* Requests about a task are charged to the instance, which other users may share. They therefore
 * declare the default capabilities (NULL) in place of implausibly large ones. */
static json_t *repeated_capabilities(const struct request *r)
{
	enum { BYTES_MAX = 32 << 10 };

	return r->sessionless && footprint_of(r->capabilities) <= BYTES_MAX ? r->capabilities
	                                                                    : NULL;
}

/* Send a request about r's task, with the call's headers, which may identify its user. All of these
 * requests are idempotent. Takes ownership of `responses`, which may be NULL. */
static uint64_t send_task_request(struct mcp_client *c, const struct request *r, const char *method,
                                  json_t *responses, int64_t deadline_ms)
{
	const struct mcp_client_call call = {
	    .method = method,
	    .params = json_pack("{s:O, s:o*}", "taskId", r->task.id, "inputResponses", responses),
	    .deadline_ms = deadline_ms,
	    .read_only = true,
	    .accepts_task = true,
	    .generation = r->sessionless ? MCP_GENERATION_SESSIONLESS : MCP_GENERATION_SESSION,
	    .capabilities = repeated_capabilities(r),
	    .headers = r->headers};

	return client_start_call(c, REQUEST_TASK, &call);
}

/* In MCP 2025-11-25, the response to tasks/result is that of the call, and carries its input
 * requests. It is requested no earlier than needed, because it blocks a serial server. */
static void request_result(struct mcp_client *c, struct request *r)
{
	json_auto_t *params = json_pack("{s:O}", "taskId", r->task.id);
	char *method = xstrdup("tasks/result");

	free(r->method);
	r->method = method;
	r->id = ++c->last_id;
	r->read_only = true;
	client_write_request(c, r, params);
}

void client_task_provide_input(struct request *r, const char *key, json_t *response)
{
	(void)json_object_set(r->task.responses, key, response);
	r->task.poll_ms = 0;
}

static void poll_task(struct mcp_client *c, int64_t now_ms, struct request *r)
{
	const bool updates = json_object_size(r->task.responses) > 0;

	r->task.poll_ms = now_ms + r->task.interval_ms;
	r->task.poll = send_task_request(c, r, updates ? "tasks/update" : "tasks/get",
	                                 updates ? json_copy(r->task.responses) : NULL,
	                                 now_ms + c->config.timeout_ms / 2);
}

void client_task_tick(struct mcp_client *c, int64_t now_ms)
{
	for (struct queue *pos = c->requests.next; pos != &c->requests; pos = pos->next) {
		struct request *r = CONTAINER_OF(pos, struct request, link);

		if (r->task.abandoned && r->deadline_ms > now_ms + ABANDONED_WAIT_MS)
			r->deadline_ms = now_ms + ABANDONED_WAIT_MS;
		if (r->task.id != NULL && c->state == CLIENT_READY && now_ms >= r->task.poll_ms &&
		    !(r->task.ended && client_task_is_in_flight(r)) &&
		    client_find_request(c, r->task.poll) == NULL)
			poll_task(c, now_ms, r);
	}
	c->tick_ms = now_ms;
}

/* --- Cancellation ---------------------------------------------------------------------------- */

/* The budget for requests covers a client's data only until its call ends. */
static void release_client_data(struct request *r)
{
	json_decref(r->params);
	json_decref(r->input_responses);
	json_decref(r->task.options);
	r->params = r->input_responses = r->task.options = NULL;
	if (!r->sessionless) {
		json_decref(r->capabilities);
		r->capabilities = NULL;
	}
}

/* A sessionless client cannot have the task before the server has created it. */
bool client_task_defer_cancellation(const struct mcp_client *c, struct request *r)
{
	if (c->state != CLIENT_READY || r->task.id != NULL || r->pending_inputs > 0)
		return false;
	if (r->sessionless && (!r->task.accepted || !r->session_based))
		return false;
	if (!r->sessionless && r->task.options == NULL)
		return false;
	r->kind = REQUEST_TASK;
	r->task.abandoned = true;
	release_client_data(r);
	return true;
}

void client_task_close(struct mcp_client *c, struct request *r)
{
	if (r->task.id != NULL && !r->task.ended && c->state == CLIENT_READY)
		(void)send_task_request(c, r, "tasks/cancel", NULL,
		                        c->tick_ms + c->config.timeout_ms);
	json_decref(r->task.options);
	json_decref(r->task.id);
	json_decref(r->task.status_message);
	json_decref(r->task.inputs);
	json_decref(r->task.responses);
}

/* --- Status ---------------------------------------------------------------------------------- */

static void fail_call(struct mcp_client *c, struct request *r, const char *reason,
                      const json_t *task)
{
	json_auto_t *detail = payload_member(task, "statusMessage");
	json_t *message = json_is_string(detail)
	                      ? json_sprintf("%s: %s", reason, json_string_value(detail))
	                      : json_string(reason);
	json_auto_t *error =
	    json_pack("{s:i, s:o}", "code", RPC_INTERNAL_ERROR, "message", message);

	client_finish_call(c, r, NULL, error);
}

/* In the extension, a final status includes the outcome. */
static void finish_with_outcome(struct mcp_client *c, struct request *r, const json_t *task)
{
	const bool completed = member_equals(task, "status", "completed");
	json_auto_t *outcome = payload_member(task, completed ? "result" : "error");
	json_auto_t *error = completed ? NULL : payload_expand(outcome, 1);

	if (!payload_is_object(outcome))
		fail_call(c, r, "the upstream's task ended without a result", task);
	else
		client_finish_call(c, r, completed ? outcome : NULL, error);
}

/* Every poll repeats the input requests that are still open. Emit those that are new. */
static void request_inputs(struct mcp_client *c, struct request *r, const json_t *task)
{
	json_auto_t *opaque = payload_member(task, "inputRequests");
	json_auto_t *inputs =
	    footprint_expand_small(opaque, 2); /* the params of each request stay opaque */
	json_auto_t *earlier = r->task.inputs;
	const char *key;
	json_t *input;

	r->task.inputs = json_deep_copy(inputs);
	json_object_foreach (inputs, key, input) {
		if (!json_equal(input, json_object_get(earlier, key)) &&
		    !client_sessionless_request_input(c, r, key, input))
			break; /* r has been freed */
	}
}

/* Poll at least twice per timeout, because only a poll extends the deadline. */
static void set_interval(const struct mcp_client *c, struct request *r, const json_t *task)
{
	json_auto_t *suggested =
	    payload_member(task, r->sessionless ? "pollIntervalMs" : "pollInterval");
	const int64_t third_ms = c->config.timeout_ms / 3;
	const double max_ms = third_ms < POLL_MAX_MS ? (double)third_ms : POLL_MAX_MS;
	double ms = POLL_DEFAULT_MS;

	(void)payload_number(suggested, &ms);
	ms = ms < max_ms ? ms : max_ms;
	r->task.interval_ms = ms > POLL_MIN_MS ? (int64_t)ms : POLL_MIN_MS;
}

static void report_status(struct mcp_client *c, struct request *r, const json_t *task, bool created)
{
	json_t *message = payload_member(task, "statusMessage");

	if (!json_is_string(message)) {
		json_decref(message);
		message = NULL;
	}
	if (created ||
	    (message != r->task.status_message && !json_equal(message, r->task.status_message)))
		client_emit_event(c, CLIENT_EV_TASK, json_incref(message))->request = r->handle;
	json_decref(r->task.status_message);
	r->task.status_message = message;
}

/* Act on a description of r's task. This may free r. */
static void handle_status(struct mcp_client *c, int64_t now_ms, struct request *r,
                          const json_t *task, bool created)
{
	const bool canceled = member_equals(task, "status", "cancelled");
	const bool needs_input = member_equals(task, "status", "input_required");
	const bool ended = canceled || member_equals(task, "status", "completed") ||
	                   member_equals(task, "status", "failed");

	if (!ended && !needs_input && !member_equals(task, "status", "working")) {
		fail_call(c, r, "the upstream reported an invalid task status", NULL);
		return;
	}
	if (!r->task.ended)
		r->deadline_ms = now_ms + c->config.timeout_ms;
	r->task.ended = ended;
	set_interval(c, r, task);
	if (created)
		r->task.poll_ms = ended || needs_input ? 0 : now_ms + POLL_MIN_MS;
	if (created || !ended)
		report_status(c, r, task, created);
	if (canceled)
		fail_call(c, r, "the upstream canceled the task", task);
	else if (!r->sessionless && (ended || needs_input) && !client_task_is_in_flight(r))
		request_result(c, r);
	else if (r->sessionless && !created && ended)
		finish_with_outcome(c, r, task);
	else if (r->sessionless && !created)
		request_inputs(c, r, task);
}

/* --- Responses ------------------------------------------------------------------------------- */

/* Returns false if the result of r does not announce a task. */
static bool adopt_task(struct mcp_client *c, int64_t now_ms, struct request *r, json_t *result)
{
	json_auto_t *task = NULL;
	json_t *id;

	if (r->sessionless && r->task.accepted && member_equals(result, "resultType", "task"))
		task = json_incref(result);
	else if (!r->sessionless && (r->task.options != NULL || r->task.abandoned))
		task = payload_member(result, "task");
	id = payload_member(task, "taskId");
	if (!json_is_string(id) || json_string_length(id) > CLIENT_TASK_ID_MAX) {
		const bool announced = r->sessionless ? task != NULL : id != NULL;

		json_decref(id);
		if (announced)
			client_reject_response(c, now_ms, r->id,
			                       "taskId must be valid text of at most 4 KiB");
		return announced;
	}
	r->task.id = id;
	r->task.responses = json_object();
	r->id = no_request_id;
	free(r->rejection);
	r->rejection = NULL;
	r->is_candidate = false;
	if (r->task.abandoned)
		client_free_request(c, r);
	else
		handle_status(c, now_ms, r, task, true);
	return true;
}

/* Errors other than these may be temporary, so polling continues until the deadline. */
static bool is_permanent(const json_t *error)
{
	const json_int_t code = json_get_int(error, "code");

	return code == RPC_INVALID_PARAMS || code == RPC_METHOD_NOT_FOUND;
}

static void handle_poll(struct mcp_client *c, int64_t now_ms, struct request *poll,
                        const struct rpc_message *m)
{
	struct request *r = find_call(c, NULL, poll->handle);
	json_auto_t *sent = json_incref(json_object_get(poll->params, "inputResponses"));
	const char *key;
	json_t *response;

	client_free_request(c, poll);
	if (r != NULL && m->result == NULL) {
		/* A server may forget a task as soon as it has answered tasks/result. */
		if (is_permanent(m->error) && !client_task_is_in_flight(r))
			fail_call(
			    c, r,
			    "the upstream no longer knows its task, which may have taken effect",
			    NULL);
	} else if (r != NULL && sent != NULL) {
		json_object_foreach (sent, key, response)
			(void)json_object_del(r->task.responses, key);
		r->task.poll_ms = 0;
	} else if (r != NULL) {
		handle_status(c, now_ms, r, m->result, false);
	}
}

/* A client with a session cannot declare the extension. The server has not run the call if it
 * requires that, so the call is sent again as a task. */
static bool resend_as_task(struct mcp_client *c, struct request *r, const json_t *error)
{
	json_auto_t *required = NULL;

	if (!r->sessionless || !r->session_based || r->task.accepted ||
	    json_get_int(error, "code") != RPC_MISSING_CAPABILITY)
		return false;
	required = payload_decode(json_object_get(error, "data"), NULL);
	r->task.accepted =
	    json_object_get(
	        json_object_get(json_object_get(required, "requiredCapabilities"), "extensions"),
	        MCP_META("tasks")) != NULL &&
	    r->input_rounds == 0;
	if (!r->task.accepted)
		return false;
	client_task_prepare(r);
	r->id = ++c->last_id;
	client_write_request(c, r, r->params);
	return true;
}

bool client_task_handle_response(struct mcp_client *c, int64_t now_ms, struct request *r,
                                 const struct rpc_message *m)
{
	if (r->task.id != NULL) {
		r->task.ended = r->task.ended || m->result != NULL;
		return false;
	}
	if ((r->kind == REQUEST_CALL || r->task.abandoned) && adopt_task(c, now_ms, r, m->result))
		return true;
	if (r->kind == REQUEST_CALL)
		return resend_as_task(c, r, m->error);
	handle_poll(c, now_ms, r, m);
	return true;
}

uint64_t client_task_reject(struct mcp_client *c, uint64_t id)
{
	struct request *r = client_find_request_by_id(c, id);
	struct request *call =
	    r != NULL && r->kind == REQUEST_TASK ? find_call(c, NULL, r->handle) : r;

	if (call == NULL)
		return id;
	if (call != r) {
		client_free_request(c, r);
		call->id = ++c->last_id;
	}
	call->task.unusable = true;
	return call->id;
}

/* The call has run, whatever happened to a later request. The next poll repeats that request. */
bool client_task_handle_loss(struct mcp_client *c, struct request *r)
{
	if (r->kind == REQUEST_TASK)
		client_free_request(c, r);
	else if (r->task.id != NULL && !r->task.unusable)
		r->id = no_request_id;
	else
		return false;
	return true;
}

bool client_task_handle_notification(struct mcp_client *c, const struct rpc_message *m)
{
	struct request *r;

	if (strcmp(m->method, "notifications/tasks/status") != 0 &&
	    strcmp(m->method, "notifications/tasks") != 0)
		return false;
	r = find_call(c, json_object_get(m->params, "taskId"), 0);
	if (r != NULL)
		r->task.poll_ms = 0;
	return true;
}

json_t *client_task_unwrap(struct mcp_client *c, json_t *object, uint64_t *ret_handle)
{
	json_auto_t *opaque = payload_member(object, "_meta");
	json_auto_t *related = payload_member(opaque, MCP_META("related-task"));
	json_auto_t *id = payload_member(related, "taskId");
	const struct request *r = find_call(c, id, 0);
	json_auto_t *meta = related == NULL ? NULL : payload_expand(opaque, 1);
	json_t *ret;

	if (r != NULL && ret_handle != NULL)
		*ret_handle = r->handle;
	if (related == NULL || !payload_is_opaque(object))
		ret = json_incref(object);
	else if (json_object_size(meta) == 1)
		ret = payload_patched(object, json_pack("{s:n}", "_meta"));
	else
		ret = payload_patched(object,
		                      json_pack("{s:{s:n}}", "_meta", MCP_META("related-task")));
	if (related != NULL && !payload_is_opaque(object))
		(void)json_object_del(opaque, MCP_META("related-task"));
	return ret;
}
