/* Client side of a simulated task in a session (MCP 2025-11-25, "Tasks"). The client polls with
 * tasks/get on any node, and calls tasks/result once the task needs input or has ended. */
#include <inttypes.h>
#include <string.h>

#include "sim/checkers/check.h"
#include "sim/workloads/mcp_client.h"

enum {
	POLL_US = 500000, /* matches the gateway's pollInterval */
	CANCEL_PERCENT = 8,
	EARLY_FETCH_PERCENT = 20, /* chance of waiting for the result instead of polling */
	BODY_MAX = 1024,
};

static void schedule_continue(struct tool_call *t, int64_t delay_us)
{
	t->state = TOOL_CALL_WAITING;
	tool_call_set_timer(t, delay_us);
}

static const char *choose_method(struct tool_call *t)
{
	struct world *w = t->caller->world;

	if (!t->fetching && !t->cancelled &&
	    world_chance(&w->mcp_clients->random, CANCEL_PERCENT)) {
		t->cancelled = true;
		w->stats.calls[SIM_CALL_CANCELLED]++;
		return "tasks/cancel";
	}
	t->fetching = t->fetching || world_chance(&w->mcp_clients->random, EARLY_FETCH_PERCENT);
	return t->fetching ? "tasks/result" : "tasks/get";
}

void session_task_continue(struct tool_call *t)
{
	struct mcp_caller *c = t->caller;
	const char *method = choose_method(t);
	struct buf body;

	t->id = c->next_id++;
	t->state = TOOL_CALL_ACTIVE;
	t->streaming = t->resuming = false;
	world_trace(c->world, NULL, "call", "c%u: %" PRIu64 ", %s", c->index + 1, t->number,
	            method);
	buf_init(&body, BODY_MAX);
	buf_printf(&body,
	           "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64
	           ",\"method\":\"%s\",\"params\":{\"taskId\":\"%s\"}}",
	           t->id, method, t->resume_token);
	sim_http_close(&t->conn); /* the previous stream may not have ended yet */
	sim_http_send(&t->conn, &(struct sim_http_request){.http_method = HTTP_METHOD_POST,
	                                                   .version = mcp_version_name(c->version),
	                                                   .session = c->session,
	                                                   .body = buf_text(&body)});
	buf_close(&body);
}

static void on_created(struct tool_call *t, const char *id)
{
	struct world *w = t->caller->world;

	w->stats.calls[SIM_CALL_SESSION_TASK]++;
	t->is_task = true;
	(void)snprintf(t->resume_token, sizeof t->resume_token, "%s", id);
	/* Clients should use tasks/cancel, but some cancel the request instead. */
	if (!t->cancelled && world_chance(&w->mcp_clients->random, CANCEL_PERCENT))
		tool_call_send_cancel(t);
	schedule_continue(t, prng_range(&w->mcp_clients->random, 0, POLL_US));
}

static void on_status(struct tool_call *t, const char *status)
{
	if (strcmp(status, "cancelled") == 0) {
		tool_call_fail(t, "task was canceled");
	} else if (strcmp(status, "working") == 0) {
		if (!t->cancelled)
			check_task_not_stuck(t);
		schedule_continue(t, POLL_US);
	} else {
		t->fetching = true;
		schedule_continue(t, 0);
	}
}

void session_task_on_response(struct tool_call *t, const json_t *message)
{
	const json_t *result = json_object_get(message, "result");
	const char *id =
	    json_string_value(json_object_get(json_object_get(result, "task"), "taskId"));
	const char *status = json_string_value(json_object_get(result, "status"));

	if (id != NULL)
		on_created(t, id);
	else if (status != NULL)
		on_status(t, status);
	else
		tool_call_complete(t, message);
}

void session_task_on_error(struct tool_call *t)
{
	if (t->state == TOOL_CALL_WAITING)
		return; /* the next request is already scheduled */
	t->fetching = false;
	schedule_continue(t, POLL_US);
}
