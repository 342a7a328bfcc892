#include "gateway/call/brief.h"

#include "gateway/call/journal_read.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/listeners.h"
#include "gateway/call/notify.h"
#include "gateway/call/relay.h"
#include "gateway/call/route.h"
#include "gateway/frontend/drain.h"

enum {
	/* Well below INSTANCE_GRACE_US, so no other node has replaced the owner of a brief call. */
	BRIEF_CALL_US = 1000000,
	/* A larger response could still be in the node's buffers long after it was sent. */
	BRIEF_RESPONSE_MAX = 32 << 10,
};

static bool is_brief(const struct gateway_call *call)
{
	const struct frontend *frontend = call->gateway->frontend;

	if (frontend_state_version(frontend) < STATE_VERSION_0_12)
		return false;
	if (call->retryable || call->is_task || gateway_call_is_cluster_wide(call))
		return false;
	if (call->journal.claims > 0 || call->journal.input_requests > 0)
		return false;
	return !frontend_is_rejecting(frontend) &&
	       frontend_now_us(frontend) - call->received_us < BRIEF_CALL_US;
}

bool brief_may_skip_read(const struct gateway_call *call)
{
	return call->state == CALL_BEGINNING && call->begin.after == 0 && !call->begin.stalled &&
	       is_brief(call);
}

/* --- Responding ------------------------------------------------------------------------------ */

/* Load balancers mark the first attempt with a key of their own. A client that sets the key may ask
 * for the response again even though it has received it. */
static bool may_be_replayed(const struct gateway_call *call)
{
	return gateway_call_is_keyed(call) && call_context_attempt(call->request) != ATTEMPT_FIRST;
}

bool brief_may_respond(const struct gateway_call *call)
{
	if (!is_brief(call) || !call->journal.started)
		return false;
	/* Something has happened to the call, such as a cancellation, and the log must decide. */
	if (call->pending_writes > 0 || call->cursor.confirm)
		return false;
	/* That a call did not run is true only once the journal says so. */
	if (!call->provider_response || call->undispatched)
		return false;
	if (call->response.len > BRIEF_RESPONSE_MAX || may_be_replayed(call))
		return false;
	if (relay_any_lacks_key(call))
		return false;
	return gateway_call_is_awaited(call) && !frontend_is_draining(call->gateway->frontend);
}

static void append_response(struct gateway_call *call, bool is_delivered)
{
	gateway_call_append(call, &(struct journal_event){.type = JOURNAL_END,
	                                                  .is_delivered = is_delivered,
	                                                  .payload = buf_view(&call->response)});
}

void brief_respond(struct gateway_call *call)
{
	const uint64_t last_event = call->cursor.after;

	gateway_call_send_held_notifications(call);
	relay_send(call, FORWARD_EARLY, last_event, buf_view(&call->response));
	gateway_call_enter(call, CALL_SENT);
	if (!queue_empty(&call->subscribers))
		append_response(call, true);
	gateway_call_respond_to_subscribers(call, last_event + 1, buf_view(&call->response));
}

bool brief_pass_on_response(struct gateway_call *call, uint64_t last_event,
                            struct bytes_view response)
{
	if (queue_empty(&call->subscribers) || !gateway_call_can_store(call) ||
	    frontend_is_rejecting(call->gateway->frontend))
		return false;
	frontend_cancel_request(call->gateway->frontend, &call->follow);
	call->cursor.after = last_event;
	call->provider_response = true;
	buf_reset(&call->response);
	buf_bytes(&call->response, response.at, response.len);
	brief_respond(call);
	return true;
}

/* --- Storing the response -------------------------------------------------------------------- */

static bool is_owner(const struct gateway_call *call)
{
	return call->journal.started && call->journal.owner == call->gateway->process;
}

void brief_on_conflict(struct gateway_call *call, bool was_delivered, uint64_t last_event)
{
	if (was_delivered)
		gateway_call_append(call, &(struct journal_event){.type = JOURNAL_DELIVERED,
		                                                  .outcome = last_event});
	if (call->state != CALL_SENT)
		return;
	if (!is_owner(call)) {
		gateway_call_enter(call, CALL_DONE);
		return;
	}
	brief_doubt_call(call);
	gateway_call_follow_journal(call);
}

void brief_doubt_call(struct gateway_call *call)
{
	if (call->state == CALL_SENT)
		call->waits.commit_us = BRIEF_CALL_US;
}

uint64_t brief_doubt_delivery(struct gateway *gw, const struct session_id *session, uint32_t stream)
{
	struct gateway_call *call = NULL;
	uint64_t execution = 0;

	while ((call = gateway_call_next_at(gw, session, stream, call)) != NULL) {
		if (call->state != CALL_SENT || !is_owner(call))
			continue;
		brief_doubt_call(call);
		execution = call->execution; /* the newest call is the last one */
	}
	return execution;
}

static bool is_delivery_in_doubt(const struct gateway_call *call)
{
	const struct frontend *frontend = call->gateway->frontend;

	return call->waits.commit_us >= BRIEF_CALL_US || frontend_is_rejecting(frontend) ||
	       frontend_is_draining(frontend);
}

void brief_check_call(struct gateway_call *call)
{
	if (call->state != CALL_SENT) {
		if (call->is_unwatched && !is_brief(call))
			gateway_call_follow_journal(call);
	} else if (call->pending_writes == 0 && is_delivery_in_doubt(call)) {
		append_response(call, false);
	} else if (call->pending_writes == 0) {
		gateway_call_follow_journal(call); /* another node appends SENT */
	}
}
