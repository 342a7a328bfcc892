#include "gateway/call/execute.h"

#include <assert.h>
#include <string.h>

#include "gateway/audit/write_ahead.h"
#include "gateway/call/input.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/listeners.h"
#include "gateway/call/notify.h"
#include "gateway/call/outcome.h"
#include "gateway/call/policy_hook.h"
#include "gateway/call/record.h"
#include "gateway/call/route.h"
#include "gateway/call/timeout.h"
#include "gateway/catalog/changes.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "gateway/frontend/internal.h"
#include "gateway/placement/placement.h"
#include "gateway/placement/policy.h"
#include "gateway/telemetry/telemetry.h"
#include "lib/base/json_text.h"
#include "mcp/note.h"
#include "mcp/payload.h"
#include "upstream/catalog.h"

/* Per call and node. The instance stays if another call restarts it before it has been moved, so a
 * call can see several failed starts. From the second one on, the backoff delay prevents that. */
enum { REROUTES_MAX = 4 };

static void on_result_decision(struct gateway_call *call, const char *denial)
{
	if (denial != NULL)
		gateway_call_block_result(call, denial);
	else
		gateway_call_complete(call);
}

/* Until the decision, the call stays in CALL_RUNNING, in which nothing reads its response. */
static void check_response(struct gateway_call *call)
{
	if (!policy_hook_checks_result(call)) {
		gateway_call_complete(call);
		return;
	}
	gateway_call_clear_input(call);
	policy_hook_ask(call, buf_view(&call->response), on_result_decision);
}

/* The call has run, so the note never turns its result into an error. */
static void add_unrecorded_note(struct gateway_call *call)
{
	static const char note[] =
	    "Note: the gateway could not record where this server keeps its files. If its node "
	    "fails, they may be missing without another note.";
	const struct catalog_entry *entry = call->invocation.entry;
	json_auto_t *result = NULL;
	json_auto_t *noted = NULL;
	struct bytes_view text;
	enum note_room room;

	if (entry->kind != CATALOG_TOOL ||
	    !payload_find(buf_view(&call->response), "result", &text))
		return;
	result = payload_new(text);
	if (result == NULL || !note_fits_result(result))
		return;
	room = note_find_room(entry->definition);
	noted = note_needs_error(result, room) ? note_add_text(result, note)
	                                       : note_add(result, note, room);
	if (noted == NULL)
		return;
	buf_reset(&call->response);
	rpc_put_result(&call->response, call->id, payload_bytes(noted));
}

static void on_home_hold_end(struct home_hold *hold, bool is_recorded)
{
	struct gateway_call *call = CONTAINER_OF(hold, struct gateway_call, home_hold);

	if (!is_recorded)
		add_unrecorded_note(call);
	check_response(call);
}

static void on_response(struct gateway_call *call)
{
	call->home_hold.on_end = on_home_hold_end;
	call->home_hold.is_write = !call->retryable;
	if (placement_hold_response(call->admission, &call->home_hold))
		gateway_call_clear_input(call);
	else
		check_response(call);
}

static void on_result(struct call *c, struct bytes_view result)
{
	struct gateway_call *call = gateway_call_of(c);

	buf_reset(&call->response);
	rpc_put_result(&call->response, call->id, result);
	on_response(call);
}

static void on_fail(struct call *c, json_t *error)
{
	struct gateway_call *call = gateway_call_of(c);

	buf_reset(&call->response);
	rpc_put_error_object(&call->response, call->id, error);
	json_decref(error);
	on_response(call);
}

static void on_progress(struct call *c, json_t *params)
{
	struct gateway_call *call = gateway_call_of(c);

	gateway_call_ref(call);
	if (gateway_call_progress(call, params))
		gateway_call_start_journal(call);
	gateway_call_unref(call);
}

static void on_log(struct call *c, json_t *params)
{
	struct gateway_call *call = gateway_call_of(c);

	gateway_call_ref(call);
	if (gateway_call_log(call, params))
		gateway_call_start_journal(call);
	gateway_call_unref(call);
}

static void on_changed(struct call *c, const char *list, const char *uri)
{
	catalog_change_broadcast(gateway_call_of(c)->gateway, list, uri);
}

static void on_promote_to_task(struct call *c, json_t *message)
{
	struct gateway_call *call = gateway_call_of(c);
	const bool status_stays_empty = message == NULL && call->status_message == NULL;

	if (!call->is_task && !call->may_be_task)
		return;
	if (call->is_task && status_stays_empty)
		return;
	gateway_call_ref(call);
	call->is_task = true;
	json_decref(call->status_message);
	call->status_message = json_incref(message);
	if (call->journal.started)
		gateway_call_journal_task(call);
	else
		gateway_call_start_journal(call); /* the rest is written once BEGIN has been read */
	gateway_call_unref(call);
}

/* The lookup with this process as the failed owner moves the instance. */
static bool on_reroute(struct call *c, enum reroute_cause cause)
{
	struct gateway_call *call = gateway_call_of(c);
	const bool must_move = cause == REROUTE_CANNOT_START;

	if (call->gateway->closing || call->reroutes >= REROUTES_MAX)
		return false;
	if (!must_move && c->entry->provider->affinity == NULL)
		return false;
	if (must_move && gateway_call_start_is_overdue(call))
		return false;
	if (must_move &&
	    !placement_policy_should_move(placement_policy_of(call->gateway), c->entry->provider))
		return false;
	gateway_call_ref(call);
	call->reroutes++;
	gateway_call_set_state(call, CALL_ROUTING);
	call->undispatched = true;
	call->owner = (struct placement_owner){0, 0};
	call->failed_owner =
	    (struct failed_owner){.process = must_move ? call->gateway->process : 0};
	gateway_call_route(call);
	gateway_call_unref(call);
	return true;
}

/* A node that cannot serve closes its clients' streams, which is no sign that they have left. */
static enum client_presence get_presence(struct call *c)
{
	const struct gateway_call *call = gateway_call_of(c);

	if (frontend_is_rejecting(call->gateway->frontend))
		return CLIENT_CONNECTED;
	if (gateway_call_is_awaited(call))
		return call->session.version == MCP_2024_11_05 ? CLIENT_SESSION_STREAM
		                                               : CLIENT_CONNECTED;
	return call->client.sessionless || call->is_task ? CLIENT_DETACHED : CLIENT_DISCONNECTED;
}

static bool is_congested(struct call *c)
{
	return gateway_call_is_congested(gateway_call_of(c));
}

static const struct call_ops call_ops = {.complete = on_result,
                                         .fail = on_fail,
                                         .progress = on_progress,
                                         .log = on_log,
                                         .request_input = gateway_call_request_input,
                                         .notify_changed = on_changed,
                                         .promote_to_task = on_promote_to_task,
                                         .reroute = on_reroute,
                                         .presence = get_presence,
                                         .is_congested = is_congested};

static void start_provider(struct gateway_call *call)
{
	struct provider *provider = call->invocation.entry->provider;

	call->dispatched_us = client_span_start(call->gateway, &call->invocation);
	if (!call->retryable)
		placement_on_write(call->admission);
	provider->start(provider, &call->invocation);
}

/* The instance may have left this node while the engine was deciding. */
static void on_call_decision(struct gateway_call *call, const char *denial)
{
	if (denial != NULL) {
		gateway_call_deny(call, denial);
	} else if (call->admission == NULL ||
	           placement_is_attached(call->admission, call->owner.epoch)) {
		start_provider(call);
	} else if (!on_reroute(&call->invocation, REROUTE_MOVED)) {
		gateway_call_set_state(call, CALL_ROUTING);
		call->undispatched = true;
		gateway_call_fail(call, RPC_REJECTED,
		                  "the upstream kept moving between nodes; retry later");
	}
}

void gateway_call_dispatch(struct gateway_call *call)
{
	const struct catalog_entry *entry = call->invocation.entry;
	json_t *params = json_object_get(call->request, "params");
	const bool was_interrupted =
	    call->retryable && (call->invocation.was_interrupted || call->journal.failovers > 0);

	assert(!gateway_call_needs_write_ahead(call) && !write_ahead_is_pending(call->audit.entry));
	gateway_call_enter(call, CALL_RUNNING);
	call->audit.recorded = false;
	call->progress = -1;
	call->inputs_completed = 0;
	call->invocation = (struct call){
	    .entry = entry,
	    .method = json_opt_str(call->request, "method"),
	    .affinity_key = gateway_affinity_key(entry->provider, &call->session, call->principal),
	    .params = params,
	    .context = call_context_get(call->request),
	    .client_capabilities =
	        call_context_capabilities(call->request, call->client.sessionless),
	    .was_interrupted = was_interrupted,
	    .ops = &call_ops};
	if (!call->client.sessionless)
		memcpy(&call->invocation.session, call->session.id.bytes,
		       sizeof call->invocation.session);
	if (policy_hook_checks_call(call))
		policy_hook_ask(call, (struct bytes_view){NULL, 0}, on_call_decision);
	else
		start_provider(call);
}
