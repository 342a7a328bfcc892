/* Lifecycle of calls to an upstream instance, and relaying of its input requests to clients. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/principal.h"
#include "mcp/client/client.h"
#include "mcp/jsonrpc.h"
#include "mcp/params.h"
#include "provider/limit_error.h"
#include "provider/result.h"
#include "upstream/forward_headers.h"
#include "upstream/internal.h"
#include "upstream/transport.h"

/* Longest delay of a result. Clients respond to roots/list immediately or not at all. */
enum { HOLD_MS = 2000 };

/* --- Call completion ------------------------------------------------------------------------- */

static int64_t now_us(const struct instance *inst)
{
	const struct upstream_set_ops *ops = &inst->upstream->set->ops;

	return ops->now_us(ops->arg);
}

/* Release the unanswered input request of a finished call. Another call may have caused the
 * request, so requeue it if the upstream is still waiting; otherwise reject it. */
static void release_input_request(struct upstream_call *uc)
{
	struct instance *inst = uc->instance;

	if (uc->input_id == 0 || inst->client == NULL)
		return;
	if (!uc->input_is_roots && !queue_empty(&inst->calls) &&
	    mcp_client_input_pending(inst->client, uc->input_id))
		(void)json_array_insert(inst->input_requests, 0, uc->input_request);
	else
		mcp_client_provide_input(inst->client, uc->input_id, NULL);
}

static void upstream_call_free(struct upstream_call *uc)
{
	histogram_add(&uc->instance->upstream->latency, now_us(uc->instance) - uc->started_us);
	queue_remove(&uc->link);
	release_input_request(uc);
	instance_call_finished(uc->instance);
	json_decref(uc->input_request);
	json_decref(uc->result);
	free(uc);
}

/* A process that never received the call says nothing about how the upstream handles calls: it
 * could not start, which is reported separately, or a limit was reached. Nor does an HTTP upstream
 * that rejects one user's credentials. */
static bool is_upstream_at_fault(const struct upstream_call *uc)
{
	const struct upstream *up = uc->instance->upstream;

	return !uc->not_executed || (up->url != NULL && up->user_templates == NULL);
}

static void abort_call(struct upstream_call *uc, const char *reason, enum reroute_cause cause)
{
	struct call *c = uc->call;
	const bool not_executed = uc->not_executed;
	const enum principal_limit limit = uc->limit;
	char text[UPSTREAM_REASON_MAX + 256];

	c->outcome_unknown = !c->entry->read_only && !not_executed;
	(void)snprintf(
	    text, sizeof text, "%.64s: %s%s", uc->instance->upstream->name, reason,
	    !c->outcome_unknown
	        ? ""
	        : ". Outcome unknown: the call may have taken effect. Check before retrying");
	c->limited = not_executed && limit != PRINCIPAL_LIMIT_NONE;
	if (!c->limited && cause != REROUTE_MOVED)
		upstream_count_failure(uc->instance->upstream, c, reason, is_upstream_at_fault(uc));
	upstream_call_free(uc);
	if (c->limited)
		call_relay_error(c, limit_error_new((struct limit_rejection){limit, 0}, text,
		                                    c->context.request_id));
	else if ((!not_executed && cause != REROUTE_MOVED) || !call_reroute(c, cause))
		provider_result_send(c, (struct bytes_view){NULL, 0}, text);
}

void upstream_call_abort(struct upstream_call *uc, const char *reason)
{
	abort_call(uc, reason, REROUTE_CANNOT_START);
}

void upstream_call_relocate(struct upstream_call *uc, const char *reason)
{
	assert(uc->call->entry->read_only || uc->not_executed);
	abort_call(uc, reason, REROUTE_MOVED);
}

void instance_mark_calls_limited(struct instance *inst)
{
	for (struct queue *pos = inst->calls.next; pos != &inst->calls; pos = pos->next)
		CONTAINER_OF(pos, struct upstream_call, link)->limit = PRINCIPAL_LIMIT_PROCESSES;
}

uint8_t instance_request_group(void *instance, uint64_t request_id)
{
	struct instance *inst = instance;
	const struct upstream_call *uc = inst->principal != NULL || request_id == 0
	                                     ? NULL
	                                     : instance_find_call(inst, request_id);

	return principal_group(uc != NULL ? uc->call->context.caller.principal : inst->principal);
}

/* Return a new reference to the result. If a stateful upstream was restarted, it has a one-time
 * notice appended to its content. */
static json_t *with_restart_notice(struct instance *inst, const struct call *c, json_t *result)
{
	json_t *content = inst->state_lost && c->entry->kind == CATALOG_TOOL
	                      ? payload_member(result, "content")
	                      : NULL;
	json_t *items = payload_expand(content, 1);

	json_decref(content);
	if (!json_is_array(items)) {
		json_decref(items);
		return json_incref(result);
	}
	inst->state_lost = false;
	(void)json_array_append_new(
	    items, json_pack("{s:s, s:o}", "type", "text", "text",
	                     json_sprintf("Note: the server \"%s\" was restarted since your last "
	                                  "call. Its in-memory state was lost.",
	                                  inst->upstream->name)));
	return payload_patched(result, json_pack("{s:o}", "content", items));
}

void upstream_call_finish(struct upstream_call *uc)
{
	struct call *c = uc->call;
	json_t *result = json_incref(uc->result);

	upstream_call_free(uc);
	if (result != NULL)
		call_complete(c, payload_bytes(result));
	else
		call_fail(c, RPC_INTERNAL_ERROR, status_text(ST_NOMEM));
	json_decref(result);
}

/* Servers often send roots/list at startup, and we relay it on the stream of an active call. A fast
 * call would close that stream before the client could respond. And a client that has the result of
 * a call that changed a list expects to see the change in its next request. */
static bool must_hold_result(const struct upstream_call *uc)
{
	return (uc->input_id != 0 && uc->input_is_roots) ||
	       instance_lists_are_changing(uc->instance);
}

void upstream_call_handle_result(struct upstream_call *uc, json_t *result)
{
	struct instance *inst = uc->instance;
	json_t *qualified = instance_qualify_links(inst, uc->call, result);

	inst->has_state = transport_has_state(inst->transport);
	inst->backoff.failures = 0;
	upstream_count_result(inst->upstream, uc->call, result);
	uc->result = with_restart_notice(inst, uc->call, qualified);
	json_decref(qualified);
	uc->held_since_ms = upstream_set_now_ms(inst->upstream->set);
	if (uc->result == NULL || !must_hold_result(uc))
		upstream_call_finish(uc);
}

void instance_flush_held_results(struct instance *inst, int64_t now_ms)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &inst->calls) {
		struct upstream_call *uc = CONTAINER_OF(pos, struct upstream_call, link);

		if (uc->result != NULL &&
		    (now_ms - uc->held_since_ms >= HOLD_MS || !must_hold_result(uc)))
			upstream_call_finish(uc);
	}
}

void upstream_call_handle_error(struct upstream_call *uc, json_t *error)
{
	struct call *c = uc->call;
	const int64_t timeout_s = uc->instance->upstream->timeout_ms / 1000;
	char reason[128];

	if (error == NULL) {
		if (uc->made_progress)
			(void)snprintf(reason, sizeof reason,
			               "no response within %" PRId64
			               " s of the last progress, or %" PRId64 " s in total",
			               timeout_s, MCP_CLIENT_TIMEOUT_FACTOR_MAX * timeout_s);
		else
			(void)snprintf(reason, sizeof reason, "no response within %" PRId64 " s",
			               timeout_s);
		c->timed_out = true;
		upstream_call_mark_abandoned(uc);
		upstream_call_abort(uc, reason);
		return;
	}
	upstream_count_error(uc->instance->upstream, c, error);
	upstream_call_free(uc);
	call_relay_error(c, json_incref(error));
}

/* --- Call dispatch --------------------------------------------------------------------------- */

/* Build the params of the upstream request. The target is the one that the gateway resolved,
 * without its catalog prefix. */
static json_t *build_upstream_params(const struct upstream *up, const struct call *c)
{
	const bool named = c->entry->kind == CATALOG_TOOL || c->entry->kind == CATALOG_PROMPT;
	json_t *params;
	json_t *holder;
	const char *uri;

	if (c->entry->kind == CATALOG_METHOD)
		return mcp_passthrough_params(c->params);
	params = mcp_upstream_params(c->method, c->params, named ? c->entry->target : NULL);
	holder = json_object_get(params, "ref") != NULL ? json_object_get(params, "ref") : params;
	uri = json_string_value(json_object_get(holder, "uri"));
	if (upstream_unqualified_uri(up, c, uri) != uri)
		(void)json_object_set_new(holder, "uri",
		                          json_string(upstream_unqualified_uri(up, c, uri)));
	return params;
}

/* Make the call's span the parent of the upstream's, as MCP defines for _meta ("OpenTelemetry trace
 * context"). Nothing changes if tracing is off. */
static void set_trace_meta(json_t *params, const struct call *c)
{
	json_t *meta = json_object_get(params, "_meta");

	if (c->traceparent[0] == '\0')
		return;
	(void)json_object_set_new(meta, "traceparent", json_string(c->traceparent));
	if (c->context.tracestate == NULL)
		(void)json_object_del(meta, "tracestate");
	else
		(void)json_object_set_new(meta, "tracestate", json_string(c->context.tracestate));
}

/* The call's span replaces any trace context among the forwarded headers. */
static void write_call_headers(struct buf *b, const struct upstream *up, const struct call *c)
{
	json_t *forwarded;

	if (c->traceparent[0] == '\0' || up->url == NULL) {
		forward_headers_write(b, up->entry, c->context.headers);
		return;
	}
	forwarded = json_copy(c->context.headers);
	(void)json_object_del(forwarded, "traceparent");
	(void)json_object_del(forwarded, "tracestate");
	forward_headers_write(b, up->entry, forwarded);
	json_decref(forwarded);
	buf_printf(b, "traceparent: %s\n", c->traceparent);
	if (c->context.tracestate != NULL)
		buf_printf(b, "tracestate: %s\n", c->context.tracestate);
}

bool upstream_call_send(struct upstream_call *uc)
{
	const struct call *c = uc->call;
	const struct upstream *up = uc->instance->upstream;
	struct mcp_client_call request = {
	    .method = c->method,
	    .deadline_ms = upstream_set_now_ms(up->set) + up->timeout_ms,
	    .read_only = c->entry->read_only,
	    .session_based = c->session != 0,
	};
	struct buf headers;

	uc->request_id = 0;
	uc->not_executed =
	    instance_is_queued(uc->instance) || remote_session_holds_call(uc->instance);
	if (uc->not_executed)
		return true; /* it is sent later, and its timeout starts then */
	buf_init(&headers, SIZE_MAX);
	write_call_headers(&headers, up, c);
	if (buf_status(&headers) == ST_OK) {
		request.headers = headers.len == 0 ? NULL : buf_text(&headers);
		request.params = build_upstream_params(up, c);
		set_trace_meta(request.params, c);
		uc->request_id = mcp_client_call(uc->instance->client, &request);
	}
	buf_close(&headers);
	return uc->request_id != 0;
}

void instance_start_call(struct instance *inst, struct call *c)
{
	struct upstream_call *uc = calloc(1, sizeof *uc);

	if (uc == NULL) {
		call_fail(c, RPC_INTERNAL_ERROR, status_text(ST_NOMEM));
		return;
	}
	assert(inst->state != INSTANCE_STOPPED && inst->disposal != INSTANCE_DISCARD);
	uc->instance = inst;
	uc->started_us = now_us(inst);
	uc->call = c;
	uc->client = instance_identify_client(inst, c);
	c->provider_data = uc;
	inst->last_used_ms = upstream_set_now_ms(inst->upstream->set);
	queue_push(&inst->calls, &uc->link);
	if (upstream_call_send(uc))
		instance_process_events(inst);
	else
		upstream_call_abort(uc, status_text(ST_NOMEM));
}

void instance_cancel_call(struct call *c)
{
	struct upstream_call *uc = c->provider_data;
	struct instance *inst = uc->instance;

	if (instance_is_ready(inst) && uc->result == NULL)
		upstream_call_mark_abandoned(uc);
	if (uc->request_id != 0)
		mcp_client_cancel(inst->client, uc->request_id);
	upstream_call_free(uc);
	instance_process_events(inst);
}

/* --- Input requests -------------------------------------------------------------------------- */

/* Forward the client's response to the upstream. If there is none, roots/list gets an empty
 * list. */
static void send_input_response(struct instance *inst, uint64_t input_id, bool roots,
                                json_t *response)
{
	json_t *empty_roots = roots ? json_pack("{s:[]}", "roots") : NULL;

	mcp_client_provide_input(inst->client, input_id,
	                         payload_is_object(response) ? response : empty_roots);
	json_decref(empty_roots);
}

static void on_input_response(struct call *c, json_t *responses)
{
	struct upstream_call *uc = c->provider_data;
	struct instance *inst = uc->instance;
	const uint64_t input_id = uc->input_id;

	uc->input_id = 0;
	if (payload_is_object(c->input_error) && !uc->input_is_roots)
		mcp_client_reject_input(inst->client, input_id, c->input_error);
	else
		send_input_response(inst, input_id, uc->input_is_roots,
		                    json_object_iter_value(json_object_iter(responses)));
	if (uc->result != NULL && !must_hold_result(uc))
		upstream_call_finish(uc);
	instance_process_events(inst);
}

/* Return the client's newest call that can carry an input request, or NULL. Older calls are more
 * likely to have lost their connection. *ret_active is set if the client has any call in flight. */
static struct upstream_call *find_relay_call(struct instance *inst, uint64_t client,
                                             bool *ret_active)
{
	struct upstream_call *found = NULL;
	struct queue *pos;
	struct queue *next;

	*ret_active = false;
	QUEUE_EACH (pos, next, &inst->calls) {
		struct upstream_call *uc = CONTAINER_OF(pos, struct upstream_call, link);

		if (uc->client != client)
			continue;
		*ret_active = true;
		if (uc->input_id == 0 && uc->result == NULL)
			found = uc;
	}
	return found;
}

/* Deliver or reject a queued input request. Returns false if it has to wait: all calls of its
 * client carry other input requests, or it is a roots/list for a session with no call in flight. */
static bool dispatch_input_request(struct instance *inst, size_t index)
{
	json_t *queued = json_incref(json_array_get(inst->input_requests, index));
	const uint64_t client = (uint64_t)json_integer_value(json_object_get(queued, "client"));
	bool active;
	struct upstream_call *uc = find_relay_call(inst, client, &active);
	const uint64_t input_id = (uint64_t)json_integer_value(json_object_get(queued, "number"));
	json_t *request = json_object_get(queued, "asked");
	const char *method = json_string_value(json_object_get(request, "method"));
	const bool roots = method != NULL && strcmp(method, "roots/list") == 0;
	char name[32];

	if (uc == NULL && (active || (roots && client == CLIENT_OWNER))) {
		json_decref(queued);
		return false;
	}
	(void)json_array_remove(inst->input_requests, index);
	if (uc == NULL) {
		send_input_response(inst, input_id, roots, NULL);
	} else {
		uc->input_id = input_id;
		json_decref(uc->input_request);
		uc->input_request = json_incref(queued);
		uc->input_is_roots = roots;
		(void)snprintf(name, sizeof name, "question%u", ++uc->input_count);
		call_request_input(uc->call, json_pack("{s:O}", name, request), on_input_response);
	}
	json_decref(queued);
	return true;
}

bool instance_dispatch_input_request(struct instance *inst)
{
	for (size_t i = 0; i < json_array_size(inst->input_requests); i++) {
		if (dispatch_input_request(inst, i))
			return true;
	}
	return false;
}

struct upstream_call *instance_find_call(struct instance *inst, uint64_t request_id)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &inst->calls) {
		struct upstream_call *uc = CONTAINER_OF(pos, struct upstream_call, link);

		if (uc->request_id == request_id)
			return uc;
	}
	return NULL;
}
