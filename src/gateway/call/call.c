#include "gateway/call/call.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/audit/write_ahead.h"
#include "gateway/call/forward.h"
#include "gateway/call/inspect.h"
#include "gateway/call/journal_cache.h"
#include "gateway/call/policy_query.h"
#include "gateway/call/record.h"
#include "gateway/call/relay.h"
#include "gateway/core/session.h"
#include "gateway/frontend/internal.h"
#include "gateway/limits/quota.h"
#include "gateway/telemetry/telemetry.h"
#include "lib/base/alloc.h"
#include "lib/base/quarantine.h"

/* --- State machine --------------------------------------------------------------------------- */

#define TO(state) (1U << CALL_##state)
/* The journal can overrule this node at any time, and the gateway can fail any unfinished call. */
#define ALWAYS (TO(COMPLETING) | TO(FOLLOWING) | TO(DONE))

static const unsigned transitions[CALL_STATES] = {
    [CALL_NEW] = ALWAYS | TO(ROUTING) | TO(BEGINNING) | TO(RUNNING),
    [CALL_ROUTING] = ALWAYS | TO(ROUTING) | TO(FORWARDED) | TO(BEGINNING) | TO(RUNNING),
    [CALL_FORWARDED] = ALWAYS | TO(ROUTING) | TO(CLAIMING) | TO(SENT),
    [CALL_BEGINNING] = ALWAYS | TO(ROUTING) | TO(RUNNING),
    [CALL_CLAIMING] = ALWAYS | TO(ROUTING) | TO(CLAIMING),
    [CALL_RUNNING] = ALWAYS | TO(ROUTING),
    [CALL_COMPLETING] = ALWAYS | TO(SENT),
    [CALL_SENT] = TO(FOLLOWING) | TO(DONE),
    [CALL_FOLLOWING] = ALWAYS | TO(CLAIMING) | TO(SENT),
    [CALL_DONE] = TO(DONE),
};

bool gateway_call_is_keyed(const struct gateway_call *call)
{
	return call->begin.keyed_session ||
	       json_object_get(call->request, MCP_IDEMPOTENCY_KEY) != NULL;
}

enum call_effect gateway_call_effect(const struct gateway_call *call)
{
	if (call->retryable)
		return EFFECT_UNSTATED;
	if (!call->undispatched || call->begin.duplicate)
		return EFFECT_UNKNOWN;
	if (call->replication == CALL_JOURNALED)
		return EFFECT_NONE;
	return effect_of_rejected_attempt(call_context_attempt(call->request));
}

static bool has_shared_instance(const struct provider *provider)
{
	return provider->affinity == NULL || provider->affinity->cluster_wide;
}

struct input_source gateway_call_output_source(const struct gateway_call *call)
{
	const struct catalog_entry *entry = call->invocation.entry;
	struct input_source source = call_request_source(call->request);

	source.upstream = call_route_get(call->request).upstream;
	if (source.upstream != NULL && entry != NULL && has_shared_instance(entry->provider))
		source.user = NULL;
	return source;
}

struct input_source gateway_call_source(const struct gateway_call *call)
{
	const bool has_outcome =
	    call->response.len > 0 || call->journal.ended || call->journal.completed;
	const bool never_left = call->undispatched && call->forward.target == 0;

	if (has_outcome && !never_left)
		return gateway_call_output_source(call);
	return call_request_source(call->request);
}

const char *gateway_call_refusal(const struct gateway_call *call)
{
	const struct quarantine *quarantine = call->gateway->config.quarantine;
	const char *user = call_request_source(call->request).user;
	const char *refusal = quarantine_check_user(quarantine, user);

	if (refusal != NULL)
		return refusal;
	return quarantine_check_upstream(quarantine, call_route_get(call->request).upstream, user);
}

bool gateway_call_is_executor(const struct gateway_call *call)
{
	return (1U << call->state &
	        (TO(ROUTING) | TO(BEGINNING) | TO(CLAIMING) | TO(RUNNING) | TO(COMPLETING))) != 0;
}

void gateway_call_clear_input(struct gateway_call *call)
{
	call->on_input = NULL;
	call->waits.answer_us = 0;
	json_decref(call->input_requests);
	json_decref(call->input_responses);
	json_decref(call->input_error);
	call->input_requests = call->input_responses = call->input_error = NULL;
}

static void end_span(struct gateway_call *call)
{
	enum attempt_end end = ATTEMPT_INTERRUPTED;

	if (call->state == CALL_DONE && !call->gateway->closing)
		end = ATTEMPT_CANCELED;
	else if (call->state == CALL_COMPLETING && call->provider_response)
		end = ATTEMPT_RESPONDED;
	client_span_end(call->gateway, &call->invocation, call->dispatched_us, end,
	                buf_view(&call->response));
	call->dispatched_us = 0;
}

/* What must hold for a call that enters a state, in addition to the table of transitions. */
static bool may_enter(const struct gateway_call *call, enum call_state next)
{
	if (next != CALL_BEGINNING && next != CALL_RUNNING)
		return true;
	if (call->request == NULL)
		return false;
	/* A mutating call is dispatched once, and only after its BEGIN event is committed. */
	return call->retryable || (call->undispatched &&
	                           (next == CALL_BEGINNING || call->replication == CALL_JOURNALED));
}

void gateway_call_set_state(struct gateway_call *call, enum call_state next)
{
	assert((transitions[call->state] & 1U << next) != 0);
	assert(may_enter(call, next));
	if (next != call->state)
		call->waits.commit_us = 0;
	gateway_call_log_transition(call, next);
	call->state = next;
	if (call->dispatched_us != 0)
		end_span(call);
	placement_lookup_cancel(&call->lookup);
	policy_query_cancel(&call->policy_query);
	home_hold_cancel(&call->home_hold);
	gateway_call_clear_input(call);
	if (next != CALL_BEGINNING && next != CALL_RUNNING) {
		placement_leave(call->admission, call->admission_round);
		call->admission = NULL;
	}
	/* The client may send its next call. */
	if (next == CALL_COMPLETING || next == CALL_SENT || next == CALL_DONE)
		retained_assign(&call->retained, call->retained.account, false);
	if (next == CALL_RUNNING || next == CALL_FOLLOWING)
		call->undispatched = false;
	/* A call that ran has been recorded by now, which released its entry. */
	if (call->audit.entry != NULL && !call->awaits_late_outcome &&
	    (1U << next & (TO(ROUTING) | TO(BEGINNING) | TO(RUNNING))) == 0) {
		write_ahead_cancel(call->audit.entry);
		call->audit.entry = NULL;
	}
	if (next == CALL_FOLLOWING)
		call->forward.declined = 0;
	else
		forward_detach(call);
	if (!gateway_call_is_executor(call))
		relay_signal(call, FORWARD_GONE);
	if (next != CALL_DONE)
		return;
	frontend_cancel_request(call->gateway->frontend, &call->follow);
	if (!queue_empty(&call->status_waiters))
		gateway_call_retry_later(call);
}

bool gateway_call_is_at_provider(const struct gateway_call *call)
{
	return call->state == CALL_RUNNING && call->policy_query == NULL &&
	       !home_hold_is_pending(&call->home_hold);
}

void gateway_call_enter(struct gateway_call *call, enum call_state next)
{
	const bool running = call->state == CALL_RUNNING && !call->awaits_late_outcome;
	const bool at_provider = running && gateway_call_is_at_provider(call);

	if (running && next != CALL_COMPLETING && next != CALL_ROUTING)
		gateway_call_record_interruption(call, next);
	gateway_call_set_state(call, next);
	if (at_provider)
		call->invocation.entry->provider->cancel(call->invocation.entry->provider,
		                                         &call->invocation);
}

void gateway_call_retry_later(struct gateway_call *call)
{
	queue_remove(&call->retry_link);
	queue_push(&call->gateway->calls->retries, &call->retry_link);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

struct gateway_call *gateway_call_new(struct gateway *gw, const struct mcp_session *s)
{
	struct gateway_call *call = xcalloc(1, sizeof *call);

	call->gateway = gw;
	call->session = *s;
	call->client = mcp_session_traits(s);
	call->received_us = frontend_now_us(gw->frontend);
	call->progress = -1;
	queue_push(&gw->calls->all, &call->link);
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
	buf_init(&call->notifications, SIZE_MAX);
	return call;
}

static void release_request(struct gateway_call *call)
{
	if (call->request == NULL)
		json_decref(call->id);
	json_decref(call->request);
	retained_release(&call->retained);
}

static void charge_principal(struct gateway_call *call)
{
	const char *principal = call_context_get(call->request).caller.principal;
	struct quota_account *account;

	call->group = principal_group(principal);
	account = quota_open(call->gateway->quotas, principal);
	retained_assign(&call->retained, account,
	                call->state != CALL_COMPLETING && call->state != CALL_DONE);
	quota_unref(account);
}

void gateway_call_set_request(struct gateway_call *call, json_t *request)
{
	release_request(call);
	call->request = json_incref(request);
	call->arguments_digest = 0;
	call->id = json_object_get(request, "id");
	retained_charge(&call->retained, call->gateway, request);
	charge_principal(call);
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
	queue_push(&call->gateway->calls->by_stream[stream % GATEWAY_BUCKETS], &call->stream_link);
}

struct gateway_call *gateway_call_next_at(struct gateway *gw, const struct session_id *session,
                                          uint32_t stream, const struct gateway_call *previous)
{
	struct queue *bucket = &gw->calls->by_stream[stream % GATEWAY_BUCKETS];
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
	gateway_call_set_state(call, CALL_DONE);
	timer_queue_cancel(&call->timer);
	queue_remove(&call->link);
	queue_remove(&call->stream_link);
	queue_remove(&call->retry_link);
	gateway_call_clear_cache(call);
	buf_close(&call->response);
	buf_close(&call->audit.begin_record);
	buf_close(&call->notifications);
	json_decref(call->status_message);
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
	    !queue_empty(&call->status_waiters) || call->awaits_late_outcome)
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

/* Return the call at pos in call_table.all with a new reference, or NULL at the end of the list. */
static struct gateway_call *ref_at(struct gateway *gw, struct queue *pos)
{
	struct gateway_call *call;

	if (pos == &gw->calls->all)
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

	for (struct gateway_call *call = ref_at(gw, gw->calls->all.next); call != NULL;
	     call = next) {
		fn(call, arg);
		next = ref_at(gw, call->link.next);
		gateway_call_unref(call);
	}
}

/* The reference keeps the entry valid if it is removed from the catalog during the call. */
void gateway_call_set_entry(struct gateway_call *call, const struct catalog_entry *entry)
{
	const struct catalog_entry *old = call->invocation.entry;

	call->invocation.entry = catalog_entry_ref(entry);
	catalog_entry_unref(old);
}
