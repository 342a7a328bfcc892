#include "gateway/call/listeners.h"

#include "gateway/call/forwarded.h"
#include "gateway/call/record.h"
#include "gateway/call/relay.h"
#include "gateway/call/subscriber.h"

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

struct subscriber *gateway_call_take_subscriber(struct queue *subscribers)
{
	struct subscriber *front = QUEUE_FIRST(struct subscriber, subscribers, link);
	struct subscriber *s;

	if (front == NULL)
		return NULL;
	s = front;
	gateway_call_unsubscribe(s);
	return s;
}

bool gateway_call_is_awaited(const struct gateway_call *call)
{
	return !queue_empty(&call->subscribers) || relay_any_is_available(call);
}

struct journal_position gateway_call_position(const struct gateway_call *call, uint64_t event)
{
	return (struct journal_position){call->session.id, call->cursor.stream, event};
}

void gateway_call_report_slow(struct gateway_call *call, uint64_t owner)
{
	call->is_slow = true;
	QUEUE_EACH (struct subscriber, s, &call->subscribers, link) {
		if (s->can_restart)
			s->ops->on_slow(s, call->request, owner);
	}
	relay_signal(call, FORWARD_SLOW);
}

void gateway_call_send_task(struct gateway_call *call)
{
	const struct journal_position journal = gateway_call_position(call, 0);

	QUEUE_EACH (struct subscriber, s, &call->subscribers, link) {
		if (s->awaits_result)
			continue;
		gateway_call_unsubscribe(s);
		s->ops->send_task(s, call->id, &journal);
	}
}

void gateway_call_respond_to_subscribers(struct gateway_call *call, uint64_t event,
                                         struct bytes_view text)
{
	const struct journal_position outcome = gateway_call_position(call, event);
	struct subscriber *s;

	while ((s = gateway_call_take_subscriber(&call->subscribers)) != NULL)
		s->ops->respond(s, call->id, &outcome, text);
}

static enum call_effect effect_of_abort(const struct gateway_call *call, enum abort_reason reason)
{
	const bool stayed_here = call->replication == CALL_LOCAL && call->begin.after == 0;

	if (call->retryable)
		return EFFECT_UNSTATED;
	if (reason == ABORT_NOT_EXECUTED || (call->undispatched && stayed_here))
		return EFFECT_NONE;
	return EFFECT_UNKNOWN;
}

void gateway_call_abort_queue(struct gateway_call *call, struct queue *subscribers,
                              enum abort_reason reason, const char *message)
{
	struct subscriber *s;

	while ((s = gateway_call_take_subscriber(subscribers)) != NULL) {
		s->effect = effect_of_abort(call, reason);
		s->ops->abort(s, call->id, reason, message);
	}
}

void gateway_call_abort_subscribers(struct gateway_call *call, enum abort_reason reason,
                                    const char *message)
{
	if (call->state == CALL_DONE && call->undispatched && call->forward.target == 0 &&
	    !queue_empty(&call->subscribers))
		gateway_call_record(call,
		                    reason == ABORT_CANCELED ? CALL_OUTCOME_CANCELED
		                                             : CALL_OUTCOME_UNAVAILABLE,
		                    message);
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
	if (call->state == CALL_RUNNING && !call->retryable && !call->gateway->closing)
		gateway_call_record(call, CALL_OUTCOME_UNKNOWN,
		                    "its session ended during the call");
	gateway_call_enter(call, CALL_DONE);
	gateway_call_abort_subscribers(call, ABORT_SESSION_GONE, "Session not found");
}
