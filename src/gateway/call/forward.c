/* The entry node's side of a forwarded call (doc/internals/decisions/0019-call-forwarding.md).
 *
 * The entry node sends the request to the owner and passes on what the owner relays. Any of these
 * messages can be lost. After a loss it attaches to the call again, and if the owner does not have
 * the call, it consults the journal or sends the request again. */
#include <string.h>

#include "frontend/internal.h"
#include "gateway/call/call.h"
#include "gateway/call/calls.h"
#include "gateway/call/forwarded.h"
#include "gateway/call/journal.h"
#include "gateway/call/subscriber.h"
#include "gateway/core/state.h"
#include "gateway/placement/placement.h"

/* A request is routed again without delay this many times after it has been declined. */
enum { IMMEDIATE_RETRIES_MAX = 2 };

static struct forwarded_message message_for(const struct gateway_call *call, enum forward_type type)
{
	struct forwarded_message f = {
	    .type = type, .relay = call->forward.relay, .stream = call->cursor.stream};

	memcpy(f.session, call->session.id.bytes, sizeof f.session);
	return f;
}

static void open_relay(struct gateway_call *call, uint64_t process)
{
	forward_detach(call);
	call->forward.target = process;
	call->forward.relay = ++call->gateway->last_relay_id;
	call->forward.claims = call->journal.claims;
	call->forward.fetch = call->journal.completed;
}

void forward_detach(struct gateway_call *call)
{
	const struct forwarded_message f = message_for(call, FORWARD_DETACH);

	if (call->forward.relay != 0)
		(void)backlog_send(call->gateway, call->forward.target, &f);
	call->forward.relay = 0;
}

static void send_attach(struct gateway_call *call)
{
	struct forwarded_message f = message_for(call, FORWARD_ATTACH);

	f.flags = call->forward.fetch ? FORWARD_FETCH : 0;
	(void)backlog_send(call->gateway, call->forward.target, &f);
}

bool forward_attach(struct gateway_call *call)
{
	const struct call_forward *last = &call->forward;

	if (last->target == call->journal.owner &&
	    (last->relay != 0 ||
	     (last->claims == call->journal.claims && last->fetch == call->journal.completed)))
		return last->relay != 0;
	open_relay(call, call->journal.owner);
	send_attach(call);
	return true;
}

void forward_cancel(struct gateway *gw, uint64_t process, const struct session_id *session,
                    uint32_t stream, const json_t *id)
{
	struct forwarded_message f = {.type = FORWARD_CANCEL, .stream = stream};
	struct buf text;

	memcpy(f.session, session->bytes, sizeof f.session);
	buf_init(&text, 6 * RPC_ID_MAX + 2); /* no call has a longer ID */
	rpc_put_value(&text, id);
	f.payload = buf_view(&text);
	if (buf_status(&text) == ST_OK)
		(void)backlog_send(gw, process, &f);
	buf_close(&text);
}

/* --- Sending the request --------------------------------------------------------------------- */

/* Attempts of a read-only call are independent, so each has its own journal. Attempts of any other
 * call share one, and the store accepts only the first BEGIN. */
static void prepare_attempt(struct gateway_call *call)
{
	const struct frontend *f = call->gateway->frontend;

	if (!gateway_call_needs_journal(call)) {
		gateway_call_set_stream(call, 0);
	} else if (call->begin.after == 0) {
		call->begin.id[0] = frontend_random(f) | 1;
		call->begin.id[1] = frontend_random(f);
		/* The call's confirmed read has seen at least the store's first command. */
		call->begin.after = frontend_applied_index(f);
	}
}

static bool send_request(struct gateway_call *call)
{
	struct forwarded_message f = message_for(call, FORWARD_REQUEST);
	struct buf text;
	bool sent;

	f.flags = (uint8_t)((call->retryable ? FORWARD_RETRYABLE : 0) |
	                    (call->may_be_task ? FORWARD_MAY_BE_TASK : 0) |
	                    (call->is_task ? FORWARD_IS_TASK : 0) |
	                    (call->replication == CALL_JOURNALED ? FORWARD_HANDOFF : 0));
	f.epoch = call->owner.epoch;
	f.claims = call->journal.claims;
	memcpy(f.begin_id, call->begin.id, sizeof f.begin_id);
	f.begin_after = call->begin.after;
	f.principal = call->principal;
	f.version = (uint8_t)call->session.version;
	f.capabilities = (uint8_t)call->session.capabilities;
	f.log_level = (uint8_t)call->session.log_level;
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, call->request);
	f.payload = buf_view(&text);
	sent = buf_status(&text) == ST_OK &&
	       backlog_send_for(call->gateway, call->forward.target, &f, call->group);
	buf_close(&text);
	return sent;
}

void forward_request(struct gateway_call *call)
{
	gateway_call_enter(call, CALL_FORWARDED);
	if (call->replication == CALL_LOCAL)
		prepare_attempt(call);
	open_relay(call, call->owner.process);
	if (!send_request(call)) {
		call->forward.relay = 0;
		gateway_call_retry_later(call);
	}
	if (call->replication == CALL_LOCAL && call->forward.declined == 0)
		timer_queue_add(call->gateway->journal_timers, &call->timer);
	else
		gateway_call_follow_journal(call);
}

/* An owner that keeps declining calls, as it does when fenced, is treated as failed. */
static bool has_declined_too_long(const struct gateway_call *call)
{
	return call->forward.declined > IMMEDIATE_RETRIES_MAX &&
	       frontend_now_us(call->gateway->frontend) - call->forward.declined_us >
	           INSTANCE_GRACE_US;
}

void forward_retry(struct gateway_call *call, bool lost)
{
	if (lost || has_declined_too_long(call)) {
		call->failed_owner = call->forward.target;
		call->forward.declined = 0;
		call->forward.lost_owners++;
	}
	call->owner = (struct placement_owner){0, 0};
	if (call->replication == CALL_JOURNALED) {
		/* Take the handoff back. If the target has claimed the call, this claim loses. */
		gateway_call_claim(call, call->gateway->process, call->journal.claims, false);
		gateway_call_follow_journal(call);
		return;
	}
	forward_detach(call);
	frontend_cancel_request(call->gateway->frontend, &call->follow);
	if (!gateway_call_needs_journal(call)) {
		if (call->forward.lost_owners >= JOURNAL_ATTEMPTS_MAX) {
			gateway_call_fail_exhausted(call);
			return;
		}
		gateway_call_set_stream(call, 0);
	}
	gateway_call_route(call);
}

/* --- Messages from the owner ----------------------------------------------------------------- */

/* After a handoff, the journal must show the target's claim before this node stands down. */
static void on_started(struct gateway_call *call)
{
	call->forward.orphaned = false;
	if (call->replication != CALL_LOCAL)
		return;
	gateway_call_mark_journaled(call);
	gateway_call_enter(call, CALL_FOLLOWING);
	gateway_call_follow_journal(call);
}

static void on_gone(struct gateway_call *call)
{
	call->forward.relay = 0;
	if (call->state == CALL_FOLLOWING) {
		call->forward.orphaned = true;
		if (!call->journal.started && !call->journal_deleted)
			gateway_call_expect_journal(call);
		gateway_call_continue(call);
		return;
	}
	if (call->forward.declined++ == 0)
		call->forward.declined_us = frontend_now_us(call->gateway->frontend);
	if (call->forward.declined <= IMMEDIATE_RETRIES_MAX && call->replication == CALL_LOCAL) {
		forward_retry(call, false);
	} else {
		gateway_call_follow_journal(call);
		gateway_call_retry_later(call);
	}
}

static void on_owner_message(struct gateway_call *call, const struct forwarded_message *f)
{
	switch (f->type) {
	case FORWARD_STARTED:
		on_started(call);
		break;
	case FORWARD_NOTIFY:
		/* FORWARD_STARTED may have been lost. Unless the client is primed, a notification
		 * does not imply it: an owner that runs 0.3.0 sends them without a journal. */
		if (call->client.is_primed)
			on_started(call);
		gateway_call_send_notifications(call, f->payload);
		break;
	case FORWARD_RESPONSE:
		call->forward.relay = 0;
		gateway_call_respond(
		    call, call->forward.fetch && f->event == 0 ? call->outcome_event : f->event,
		    f->payload);
		break;
	case FORWARD_CANCELED:
		call->forward.relay = 0;
		gateway_call_enter(call, CALL_DONE);
		gateway_call_abort_subscribers(call, ABORT_CANCELED, CALL_CANCELED_MESSAGE);
		break;
	default:
		on_gone(call);
	}
}

void forward_on_message(struct gateway *gw, uint64_t from, const struct forwarded_message *f)
{
	struct gateway_call *call = NULL;
	struct session_id session;

	if (f->type == FORWARD_REQUEST || f->type == FORWARD_ATTACH || f->type == FORWARD_DETACH ||
	    f->type == FORWARD_CANCEL) {
		relay_on_message(gw, from, f);
		return;
	}
	memcpy(session.bytes, f->session, sizeof session.bytes);
	do
		call = gateway_call_next_at(gw, &session, f->stream, call);
	while (call != NULL &&
	       (f->relay == 0 || call->forward.relay != f->relay || call->forward.target != from));
	if (call == NULL)
		return;
	gateway_call_ref(call);
	on_owner_message(call, f);
	gateway_call_unref(call);
}

static void reattach(struct gateway_call *call, void *arg)
{
	if (call->forward.target != *(const uint64_t *)arg)
		return;
	if (call->forward.relay != 0) {
		send_attach(call);
	} else if (call->state == CALL_FOLLOWING) {
		call->forward.target = 0;
		gateway_call_continue(call);
	}
}

void forward_on_peer_reset(struct gateway *gw, uint64_t process)
{
	backlog_flush(gw);
	gateway_call_for_each(gw, reattach, &process);
}
