#include "gateway/call/call.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "frontend/internal.h"
#include "gateway/audit/audit.h"
#include "gateway/call/calls.h"
#include "gateway/call/forwarded.h"
#include "gateway/call/journal.h"
#include "gateway/call/subscriber.h"
#include "gateway/catalog/changes.h"
#include "gateway/core/digest.h"
#include "gateway/core/retained.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/limits/quota.h"
#include "gateway/placement/placement.h"
#include "gateway/placement/policy.h"
#include "gateway/telemetry/telemetry.h"

/* Per call and node. The instance stays if another call restarts it before it has been moved, so a
 * call can see several failed starts. From the second one on, the backoff delay prevents that. */
enum { REROUTES_MAX = 4 };

/* --- State machine --------------------------------------------------------------------------- */

#define TO(state) (1U << CALL_##state)
/* The journal can overrule this node at any time, and the gateway can fail any unfinished call. */
#define ALWAYS (TO(COMPLETING) | TO(FOLLOWING) | TO(DONE))

static const unsigned transitions[CALL_STATES] = {
    [CALL_NEW] = ALWAYS | TO(ROUTING) | TO(BEGINNING) | TO(RUNNING),
    [CALL_ROUTING] = ALWAYS | TO(ROUTING) | TO(FORWARDED) | TO(BEGINNING) | TO(RUNNING),
    [CALL_FORWARDED] = ALWAYS | TO(ROUTING) | TO(CLAIMING),
    [CALL_BEGINNING] = ALWAYS | TO(ROUTING) | TO(RUNNING),
    [CALL_CLAIMING] = ALWAYS | TO(ROUTING) | TO(CLAIMING),
    [CALL_RUNNING] = ALWAYS | TO(ROUTING),
    [CALL_COMPLETING] = ALWAYS,
    [CALL_FOLLOWING] = ALWAYS | TO(CLAIMING),
    [CALL_DONE] = TO(DONE),
};

bool gateway_call_is_executor(const struct gateway_call *call)
{
	return (1U << call->state &
	        (TO(ROUTING) | TO(BEGINNING) | TO(CLAIMING) | TO(RUNNING) | TO(COMPLETING))) != 0;
}

static void clear_input_state(struct gateway_call *call)
{
	call->on_input = NULL;
	json_decref(call->input_requests);
	json_decref(call->input_responses);
	json_decref(call->input_error);
	call->input_requests = call->input_responses = call->input_error = NULL;
}

/* Change the state without canceling the provider. */
static void set_state(struct gateway_call *call, enum call_state next)
{
	assert((transitions[call->state] & 1U << next) != 0);
	if (next != call->state)
		call->waits.commit_us = 0;
	call->state = next;
	client_span_end(call);
	placement_lookup_cancel(&call->lookup);
	clear_input_state(call);
	if (next != CALL_BEGINNING && next != CALL_RUNNING) {
		placement_leave(call->admission);
		call->admission = NULL;
	}
	if (next == CALL_COMPLETING || next == CALL_DONE) /* the client may send its next call */
		retained_assign(&call->retained, call->retained.account, false);
	if (next == CALL_RUNNING || next == CALL_FOLLOWING)
		call->undispatched = false;
	/* A call that ran has been recorded by now, which released its entry. */
	if (call->audit.entry != NULL &&
	    (1U << next & (TO(ROUTING) | TO(BEGINNING) | TO(RUNNING))) == 0) {
		write_ahead_cancel(call->audit.entry);
		call->audit.entry = NULL;
	}
	if (next != CALL_FOLLOWING)
		forward_detach(call);
	if (!gateway_call_is_executor(call))
		relay_signal(call, FORWARD_GONE);
	if (next != CALL_DONE)
		return;
	frontend_cancel_request(call->gateway->frontend, &call->follow);
	if (!queue_empty(&call->status_waiters))
		gateway_call_retry_later(call);
}

void gateway_call_enter(struct gateway_call *call, enum call_state next)
{
	const bool running = call->state == CALL_RUNNING;

	if (running && next != CALL_COMPLETING && next != CALL_ROUTING)
		gateway_call_record_interruption(call, next);
	set_state(call, next);
	if (running)
		call->invocation.entry->provider->cancel(call->invocation.entry->provider,
		                                         &call->invocation);
}

/* --- Timers ---------------------------------------------------------------------------------- */

void gateway_call_defer_journal(struct gateway_call *call)
{
	if (call->replication == CALL_LOCAL && call->client.can_resume)
		timer_queue_add(call->gateway->journal_timers, &call->timer);
}

/* A fast call needs no journal, and its entry node need not monitor the owner. */
static void on_slow_call(struct timer_queue_entry *timer)
{
	struct gateway_call *call = CONTAINER_OF(timer, struct gateway_call, timer);

	gateway_call_ref(call);
	if (call->state == CALL_FORWARDED)
		gateway_call_follow_journal(call);
	else if (call->state == CALL_RUNNING && call->client.can_resume)
		gateway_call_start_journal(call);
	gateway_call_unref(call);
}

void gateway_call_retry_later(struct gateway_call *call)
{
	queue_remove(&call->retry_link);
	queue_push(&call->gateway->call_retry_queue, &call->retry_link);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

struct gateway_call *gateway_call_new(struct gateway *gw, const struct mcp_session *s)
{
	struct gateway_call *call = calloc(1, sizeof *call);

	if (call == NULL)
		return NULL;
	call->gateway = gw;
	call->session = *s;
	call->client = mcp_session_traits(s);
	call->received_us = frontend_now_us(gw->frontend);
	call->progress = -1;
	call->timer.on_expire = on_slow_call;
	queue_push(&gw->calls, &call->link);
	queue_init(&call->timer.link);
	queue_init(&call->subscribers);
	queue_init(&call->relays);
	queue_init(&call->status_waiters);
	queue_init(&call->stream_link);
	queue_init(&call->retry_link);
	queue_init(&call->entries);
	queue_init(&call->lookup.link);
	buf_init(&call->response, SIZE_MAX);
	buf_init(&call->audit.begin_record, SIZE_MAX);
	buf_init(&call->notifications, NOTIFICATION_BUFFER_MAX);
	return call;
}

static void release_request(struct gateway_call *call)
{
	if (call->request == NULL)
		json_decref(call->id);
	json_decref(call->request);
	retained_release(&call->retained);
}

void gateway_call_charge_principal(struct gateway_call *call)
{
	const char *principal = call_context_get(call->request).caller.principal;
	struct quota_account *account;

	call->group = principal_group(principal);
	(void)quota_open(call->gateway->quotas, principal, &account);
	retained_assign(&call->retained, account,
	                call->state != CALL_COMPLETING && call->state != CALL_DONE);
	quota_unref(account);
}

void gateway_call_set_request(struct gateway_call *call, json_t *request)
{
	release_request(call);
	call->request = json_incref(request);
	call->id = json_object_get(request, "id");
	retained_charge(&call->retained, call->gateway, request);
	if (!call->speculative) /* until then, its struct mcp_request is charged */
		gateway_call_charge_principal(call);
}

void gateway_call_set_stream(struct gateway_call *call, uint32_t stream)
{
	static const struct session_id no_session = {{0}};
	const struct frontend *f = call->gateway->frontend;

	if (memcmp(&call->session.id, &no_session, sizeof no_session) == 0) {
		const uint64_t random[2] = {frontend_random(f), frontend_random(f)};

		memcpy(call->session.id.bytes, random, sizeof random);
	}
	if (stream == 0)
		stream = (uint32_t)frontend_random(f) | MCP_STREAM_JOURNAL_BIT;
	call->cursor = (struct stream_cursor){.session = call->session.id, .stream = stream};
	queue_remove(&call->stream_link);
	queue_push(&call->gateway->calls_by_stream[stream % GATEWAY_BUCKETS], &call->stream_link);
}

struct gateway_call *gateway_call_next_at(struct gateway *gw, const struct session_id *session,
                                          uint32_t stream, const struct gateway_call *previous)
{
	struct queue *bucket = &gw->calls_by_stream[stream % GATEWAY_BUCKETS];
	struct queue *pos = previous == NULL ? bucket->next : previous->stream_link.next;

	for (; pos != bucket; pos = pos->next) {
		struct gateway_call *call = CONTAINER_OF(pos, struct gateway_call, stream_link);

		if (call->cursor.stream == stream &&
		    memcmp(&call->session.id, session, sizeof *session) == 0)
			return call;
	}
	return NULL;
}

static void gateway_call_free(struct gateway_call *call)
{
	set_state(call, CALL_DONE);
	timer_queue_cancel(&call->timer);
	queue_remove(&call->link);
	queue_remove(&call->stream_link);
	queue_remove(&call->retry_link);
	gateway_call_clear_cache(call);
	buf_close(&call->response);
	buf_close(&call->audit.begin_record);
	buf_close(&call->notifications);
	release_request(call);
	catalog_entry_unref(call->invocation.entry);
	free(call);
}

bool gateway_call_has_listeners(const struct gateway_call *call)
{
	return !queue_empty(&call->subscribers) || !queue_empty(&call->relays);
}

/* A follower outlives a task status query until its timer expires, because a failed owner is only
 * detected shortly after the last event has been read. */
static bool has_work(const struct gateway_call *call)
{
	if (call->pending_writes > 0 || !queue_empty(&call->subscribers) ||
	    !queue_empty(&call->status_waiters))
		return true;
	if (call->state == CALL_FOLLOWING)
		return !queue_empty(&call->timer.link);
	return call->state != CALL_DONE;
}

/* A journaled call keeps running without listeners, because its client may resume it. A call
 * without a journal cannot be resumed, so it is canceled. */
void gateway_call_unref(struct gateway_call *call)
{
	assert(call->refs > 0);
	if (call->refs == 1 && call->replication == CALL_LOCAL && !gateway_call_has_listeners(call))
		gateway_call_enter(call, CALL_DONE);
	if (--call->refs == 0 && !has_work(call))
		gateway_call_free(call);
}

/* Return the call at pos in gateway.calls with a new reference, or NULL at the end of the list. */
static struct gateway_call *ref_at(struct gateway *gw, struct queue *pos)
{
	struct gateway_call *call;

	if (pos == &gw->calls)
		return NULL;
	call = CONTAINER_OF(pos, struct gateway_call, link);
	gateway_call_ref(call);
	return call;
}

/* Ending one call can end another, so the next one is referenced before this one is released. */
void gateway_call_for_each(struct gateway *gw, void (*fn)(struct gateway_call *call, void *arg),
                           void *arg)
{
	struct gateway_call *next;

	for (struct gateway_call *call = ref_at(gw, gw->calls.next); call != NULL; call = next) {
		fn(call, arg);
		next = ref_at(gw, call->link.next);
		gateway_call_unref(call);
	}
}

size_t gateway_calls_in_flight(const struct gateway *gw)
{
	size_t n = 0;

	for (struct queue *pos = gw->calls.next; pos != &gw->calls; pos = pos->next)
		n++;
	for (struct queue *pos = gw->backlog.messages.next; pos != &gw->backlog.messages;
	     pos = pos->next)
		n++;
	return n;
}

/* --- Subscribers ----------------------------------------------------------------------------- */

void gateway_call_subscribe(struct gateway_call *call, struct subscriber *s)
{
	s->call = call;
	queue_push(&call->subscribers, &s->link);
}

void gateway_call_unsubscribe(struct subscriber *s)
{
	queue_remove(&s->link);
	s->call = NULL;
}

/* Detach and return the first subscriber in a queue, or NULL if it is empty. */
static struct subscriber *take_subscriber(struct queue *subscribers)
{
	struct queue *front = queue_front(subscribers);
	struct subscriber *s;

	if (front == NULL)
		return NULL;
	s = CONTAINER_OF(front, struct subscriber, link);
	gateway_call_unsubscribe(s);
	return s;
}

struct journal_position gateway_call_position(const struct gateway_call *call, uint64_t event)
{
	return (struct journal_position){call->session.id, call->cursor.stream, event};
}

void gateway_call_on_disconnect(struct subscriber *s, bool cancels)
{
	struct gateway_call *call = s->call;

	if (call == NULL)
		return;
	gateway_call_ref(call);
	gateway_call_unsubscribe(s);
	if (cancels && call->replication == CALL_JOURNALED && queue_empty(&call->subscribers) &&
	    !call->is_task && !call->journal.ended)
		gateway_call_append(call, &(struct journal_event){.type = JOURNAL_CANCEL});
	gateway_call_unref(call);
}

void gateway_call_respond(struct gateway_call *call, uint64_t event, struct bytes_view text)
{
	const struct journal_position outcome = gateway_call_position(call, event);
	struct subscriber *s;

	/* A read-only call needs this event only so that its journal is evicted first. */
	if (event != 0 && (!call->retryable || !call->client.sessionless) &&
	    !call->journal_deleted && !queue_empty(&call->subscribers))
		gateway_call_append(call, &(struct journal_event){.type = JOURNAL_DELIVERED});
	relay_send(call, FORWARD_RESPONSE, event, text);
	while ((s = take_subscriber(&call->subscribers)) != NULL)
		s->ops->respond(s, call->id, &outcome, text);
	gateway_call_enter(call, CALL_DONE);
}

void gateway_call_send_task(struct gateway_call *call)
{
	const struct journal_position journal = gateway_call_position(call, 0);
	struct subscriber *s;

	while ((s = take_subscriber(&call->subscribers)) != NULL)
		s->ops->send_task(s, &journal);
}

void gateway_call_abort_queue(struct gateway_call *call, struct queue *subscribers,
                              enum abort_reason reason, const char *message)
{
	struct subscriber *s;

	while ((s = take_subscriber(subscribers)) != NULL)
		s->ops->abort(s, call->id, reason, message);
}

void gateway_call_abort_subscribers(struct gateway_call *call, enum abort_reason reason,
                                    const char *message)
{
	if (call->state == CALL_DONE && call->undispatched && call->forward.target == 0 &&
	    !queue_empty(&call->subscribers))
		gateway_call_record(call, reason == ABORT_CANCELED ? CALL_OUTCOME_CANCELED
		                                                   : CALL_OUTCOME_UNAVAILABLE);
	gateway_call_abort_queue(call, &call->subscribers, reason, message);
}

void gateway_call_end_canceled(struct gateway_call *call)
{
	relay_signal(call, FORWARD_CANCELED);
	gateway_call_enter(call, CALL_DONE);
	gateway_call_abort_subscribers(call, ABORT_CANCELED, CALL_CANCELED_MESSAGE);
}

void gateway_call_end_without_session(struct gateway_call *call)
{
	gateway_call_enter(call, CALL_DONE);
	gateway_call_abort_subscribers(call, ABORT_SESSION_GONE, "Session not found");
}

/* --- Input requests -------------------------------------------------------------------------- */

static bool client_supports(const struct gateway_call *call, const char *method)
{
	static const struct {
		const char *method;
		enum client_capability capability;
	} needs[] = {{"sampling/createMessage", CLIENT_CAP_SAMPLING},
	             {"elicitation/create", CLIENT_CAP_ELICITATION},
	             {"roots/list", CLIENT_CAP_ROOTS}};

	for (size_t i = 0; i < sizeof needs / sizeof needs[0]; i++) {
		if (strcmp(needs[i].method, method) == 0)
			return (call->session.capabilities & needs[i].capability) != 0;
	}
	return false;
}

void gateway_call_deliver_input(struct gateway_call *call)
{
	const call_input_cb on_input = call->on_input;
	json_t *responses = call->input_responses;
	json_t *error = json_incref(call->input_error);
	const char *name;
	json_t *request;

	json_object_foreach (call->input_requests, name, request) {
		if (json_object_get(responses, name) == NULL)
			(void)json_object_set_new(responses, name, json_null());
	}
	call->input_responses = NULL;
	clear_input_state(call);
	call->invocation.input_error = error;
	on_input(&call->invocation, responses);
	json_decref(error);
	json_decref(responses);
}

/* Return the input responses that the client included in the request after an earlier input
 * request, or NULL. */
static const json_t *supplied_input_responses(const struct gateway_call *call)
{
	if (call->replication != CALL_LOCAL || !call->client.sessionless)
		return NULL;
	return json_object_get(call->invocation.params, "inputResponses");
}

static void on_input_request(struct call *c, json_t *requests, call_input_cb on_input)
{
	struct gateway_call *call = gateway_call_of(c);
	const json_t *supplied = supplied_input_responses(call);
	const char *name;
	json_t *request;

	assert(call->on_input == NULL);
	call->on_input = on_input;
	/* A speculative call does not know its client's capabilities yet. At shutdown, canceling
	 * one call passes its elicitation to another, which is about to be canceled too. */
	if (call->speculative || call->gateway->closing) {
		call->input_requests = requests;
		return;
	}
	gateway_call_ref(call);
	call->input_requests = json_object();
	call->input_responses = json_object();
	json_object_foreach (requests, name, request) {
		const char *method = json_string_value(json_object_get(request, "method"));

		if (supplied != NULL && payload_is_object(json_object_get(supplied, name)))
			(void)json_object_set(call->input_responses, name,
			                      json_object_get(supplied, name));
		else if (method != NULL && client_supports(call, method))
			(void)json_object_set(call->input_requests, name, request);
		else
			(void)json_object_set_new(call->input_responses, name, json_null());
	}
	json_decref(requests);
	if (json_object_size(call->input_requests) == 0)
		gateway_call_deliver_input(call);
	else if (call->replication == CALL_JOURNALED)
		gateway_call_journal_input_requests(call);
	else
		gateway_call_start_journal(call);
	gateway_call_unref(call);
}

static void on_promote_to_task(struct call *c)
{
	struct gateway_call *call = gateway_call_of(c);

	if (!call->may_be_task || call->is_task)
		return;
	gateway_call_ref(call);
	call->is_task = true;
	if (call->replication == CALL_JOURNALED)
		gateway_call_journal_task(call);
	else
		gateway_call_start_journal(call);
	gateway_call_unref(call);
}

static void on_changed(struct call *c, const char *list, const char *uri)
{
	catalog_change_broadcast(gateway_call_of(c)->gateway, list, uri);
}

/* --- Completion ------------------------------------------------------------------------------ */

/* Deliver call->response, through the journal if there is one. If the journal is still being
 * created or the session validated, that step delivers it. */
static void complete_call(struct gateway_call *call)
{
	if (call->replication == CALL_JOURNALED)
		gateway_call_journal_response(call);
	else if (call->replication == CALL_LOCAL && !call->speculative)
		gateway_call_respond(call, 0, buf_view(&call->response));
}

/* Complete the call with a response that the gateway has generated. */
static void complete_with_error(struct gateway_call *call)
{
	call->provider_response = false;
	gateway_call_enter(call, CALL_COMPLETING);
	complete_call(call);
}

/* Complete the call with the response of its provider, which no longer refers to it. */
static void complete_with_response(struct gateway_call *call)
{
	gateway_call_ref(call);
	call->provider_response = true;
	gateway_call_record_response(call);
	set_state(call, CALL_COMPLETING);
	complete_call(call);
	gateway_call_unref(call);
}

static void on_result(struct call *c, struct bytes_view result)
{
	struct gateway_call *call = gateway_call_of(c);

	buf_reset(&call->response);
	rpc_put_result(&call->response, call->id, result);
	complete_with_response(call);
}

static void on_fail(struct call *c, json_t *error)
{
	struct gateway_call *call = gateway_call_of(c);

	buf_reset(&call->response);
	rpc_put_error_object(&call->response, call->id, error);
	json_decref(error);
	complete_with_response(call);
}

void gateway_call_fail(struct gateway_call *call, int code, const char *message)
{
	struct buf quoted;

	if (!call->undispatched || code == RPC_INTERNAL_ERROR)
		gateway_call_record(call, CALL_OUTCOME_ERROR);
	else
		gateway_call_record(call, code == RPC_REJECTED ? CALL_OUTCOME_UNAVAILABLE
		                                               : CALL_OUTCOME_INVALID);
	buf_init(&quoted, SIZE_MAX);
	buf_reset(&call->response);
	rpc_put_error(&call->response, call->id, code,
	              gateway_call_quote_id(call, &quoted, message), NULL);
	buf_close(&quoted);
	complete_with_error(call);
}

void gateway_call_fail_limited(struct gateway_call *call, enum principal_limit limit)
{
	json_t *error = limit_error_new((struct limit_rejection){limit, 0}, NULL,
	                                call_context_get(call->request).request_id);

	gateway_call_record(call, CALL_OUTCOME_LIMITED);
	buf_reset(&call->response);
	rpc_put_error_object(&call->response, call->id, error);
	json_decref(error);
	complete_with_error(call);
}

static void set_tool_error(struct gateway_call *call, const char *message)
{
	struct buf quoted;
	const char *text;
	json_t *result;
	struct buf b;

	buf_init(&quoted, SIZE_MAX);
	text = gateway_call_quote_id(call, &quoted, message);
	result = json_pack("{s:[{s:s, s:s}], s:b}", "content", "type", "text", "text", text,
	                   "isError", true);
	buf_init(&b, SIZE_MAX);
	rpc_put_value(&b, result);
	buf_reset(&call->response);
	/* The client of a method that is only passed on would take any result for success. */
	if (call->invocation.entry != NULL && call->invocation.entry->kind == CATALOG_METHOD)
		rpc_put_error(&call->response, call->id, RPC_INTERNAL_ERROR, text, NULL);
	else
		rpc_put_result(&call->response, call->id, buf_view(&b));
	buf_close(&b);
	buf_close(&quoted);
	json_decref(result);
}

void gateway_call_finish_tool_error(struct gateway_call *call, const char *text)
{
	gateway_call_record(call, CALL_OUTCOME_UNKNOWN);
	set_tool_error(call, text);
	complete_with_error(call);
}

void gateway_call_respond_tool_error(struct gateway_call *call, const char *text)
{
	set_tool_error(call, text);
	gateway_call_respond(call, 0, buf_view(&call->response));
}

/* The lookup with this process as the failed owner moves the instance. */
static bool on_reroute(struct call *c, enum reroute_cause cause)
{
	struct gateway_call *call = gateway_call_of(c);
	const bool must_move = cause == REROUTE_CANNOT_START;

	if (call->speculative || call->gateway->closing || c->entry->provider->affinity == NULL ||
	    call->reroutes >= REROUTES_MAX || (must_move && gateway_call_start_is_overdue(call)) ||
	    (must_move && !placement_policy_should_move(call->gateway->policy, c->entry->provider)))
		return false;
	gateway_call_ref(call);
	call->reroutes++;
	set_state(call, CALL_ROUTING);
	call->undispatched = true;
	call->owner = (struct placement_owner){0, 0};
	call->failed_owner = must_move ? call->gateway->process : 0;
	gateway_call_route(call);
	gateway_call_unref(call);
	return true;
}

static const struct call_ops call_ops = {.complete = on_result,
                                         .fail = on_fail,
                                         .progress = gateway_call_progress,
                                         .log = gateway_call_log,
                                         .request_input = on_input_request,
                                         .notify_changed = on_changed,
                                         .promote_to_task = on_promote_to_task,
                                         .reroute = on_reroute};

/* The reference keeps the entry valid if it is removed from the catalog during the call. */
void gateway_call_set_entry(struct gateway_call *call, const struct catalog_entry *entry)
{
	const struct catalog_entry *old = call->invocation.entry;

	call->invocation.entry = catalog_entry_ref(entry);
	catalog_entry_unref(old);
}

void gateway_call_dispatch(struct gateway_call *call)
{
	const struct catalog_entry *entry = call->invocation.entry;
	json_t *params = json_object_get(call->request, "params");

	assert(!gateway_call_needs_write_ahead(call) && !write_ahead_is_pending(call->audit.entry));
	gateway_call_enter(call, CALL_RUNNING);
	call->audit.recorded = false;
	call->progress = -1;
	call->inputs_completed = 0;
	call->invocation = (struct call){
	    .entry = entry,
	    .method = json_string_value(json_object_get(call->request, "method")),
	    .affinity_key = gateway_affinity_key(entry->provider, &call->session, call->principal),
	    .params = params,
	    .context = call_context_get(call->request),
	    .ops = &call_ops};
	if (!call->client.sessionless)
		memcpy(&call->invocation.session, call->session.id.bytes,
		       sizeof call->invocation.session);
	client_span_start(call);
	entry->provider->start(entry->provider, &call->invocation);
}

/* --- Starting and canceling ------------------------------------------------------------------ */

bool gateway_call_start(struct gateway *gw, struct subscriber *s, const struct call_params *params)
{
	struct gateway_call *call = gateway_call_new(gw, params->session);

	if (call == NULL)
		return false;
	gateway_call_ref(call);
	gateway_call_subscribe(call, s);
	gateway_call_set_request(call, params->request);
	gateway_call_set_entry(call, params->entry);
	call->principal = s->principal;
	call->retryable = params->entry->read_only;
	call->may_be_task = s->accepts_task;
	call->is_task = call->may_be_task && !params->entry->task_deferred;
	call->undispatched = true;
	call->owner = params->owner;
	if (gateway_call_needs_journal(call))
		gateway_call_set_stream(call, params->stream);
	gateway_call_route(call);
	gateway_call_unref(call);
	return true;
}

/* If the journal is being created, the cancellation is appended once it exists. */
void gateway_call_cancel_by_client(struct gateway_call *call)
{
	gateway_call_ref(call);
	if (call->replication == CALL_JOURNALED) {
		gateway_call_append(call, &(struct journal_event){.type = JOURNAL_CANCEL});
	} else {
		if (call->state == CALL_FORWARDED)
			forward_cancel(call->gateway, call->forward.target, &call->session.id,
			               call->cursor.stream, call->id);
		gateway_call_end_canceled(call);
	}
	gateway_call_unref(call);
}

bool gateway_call_cancel_local(struct gateway *gw, const struct session_id *session,
                               const json_t *id)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &gw->calls) {
		struct gateway_call *call = CONTAINER_OF(pos, struct gateway_call, link);

		if (call->replication == CALL_JOURNALED || call->state == CALL_DONE ||
		    call->speculative || memcmp(&call->session.id, session, sizeof *session) != 0 ||
		    json_equal(call->id, id) != 1)
			continue;
		gateway_call_cancel_by_client(call);
		return true;
	}
	return false;
}

bool gateway_call_cancel(struct gateway *gw, const struct session_id *session, const json_t *id)
{
	uint64_t peers[MEMBERS_MAX];
	size_t n;

	if (gateway_call_cancel_local(gw, session, id))
		return true;
	n = frontend_peer_list(gw->frontend, peers, MEMBERS_MAX);
	for (size_t i = 0; i < n; i++)
		forward_cancel(gw, peers[i], session, 0, id);
	return false;
}
