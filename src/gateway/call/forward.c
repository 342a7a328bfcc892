/* The entry node's side of a forwarded call (doc/internals/decisions/0019-call-forwarding.md).
 *
 * The entry node sends the request to the owner and passes on what the owner relays. Any of these
 * messages can be lost. After a loss it attaches to the call again, and if the owner does not have
 * the call, it consults the journal or sends the request again. */
#include <string.h>

#include "frontend/internal.h"
#include "gateway/call/call.h"
#include "gateway/call/calls.h"
#include "gateway/core/state.h"
#include "gateway/placement/placement.h"

/* A request is routed again without delay this many times after it has been declined. */
enum { IMMEDIATE_RETRIES_MAX = 2 };

static struct forwarded_message message_for(const struct gateway_call *gc, enum forward_type type)
{
	struct forwarded_message f = {
	    .type = type, .relay = gc->forward.relay, .stream = gc->cursor.stream};

	memcpy(f.session, gc->session.id.bytes, sizeof f.session);
	return f;
}

static void open_relay(struct gateway_call *gc, uint64_t process)
{
	forward_detach(gc);
	gc->forward.target = process;
	gc->forward.relay = ++gc->gateway->last_relay_id;
	gc->forward.claims = gc->journal.claims;
	gc->forward.fetch = gc->journal.completed;
}

void forward_detach(struct gateway_call *gc)
{
	const struct forwarded_message f = message_for(gc, FORWARD_DETACH);

	if (gc->forward.relay != 0)
		(void)backlog_send(gc->gateway, gc->forward.target, &f);
	gc->forward.relay = 0;
}

static void send_attach(struct gateway_call *gc)
{
	struct forwarded_message f = message_for(gc, FORWARD_ATTACH);

	f.flags = gc->forward.fetch ? FORWARD_FETCH : 0;
	(void)backlog_send(gc->gateway, gc->forward.target, &f);
}

bool forward_attach(struct gateway_call *gc)
{
	const struct call_forward *last = &gc->forward;

	if (last->target == gc->journal.owner &&
	    (last->relay != 0 ||
	     (last->claims == gc->journal.claims && last->fetch == gc->journal.completed)))
		return last->relay != 0;
	open_relay(gc, gc->journal.owner);
	send_attach(gc);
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
static void prepare_attempt(struct gateway_call *gc)
{
	const struct frontend *f = gc->gateway->frontend;

	if (!gateway_call_needs_journal(gc)) {
		gateway_call_set_stream(gc, 0);
	} else if (gc->begin.after == 0) {
		gc->begin.id[0] = frontend_random(f) | 1;
		gc->begin.id[1] = frontend_random(f);
		/* The call's confirmed read has seen at least the store's first command. */
		gc->begin.after = frontend_applied_index(f);
	}
}

static bool send_request(struct gateway_call *gc)
{
	struct forwarded_message f = message_for(gc, FORWARD_REQUEST);
	struct buf text;
	bool sent;

	f.flags = (uint8_t)((gc->retryable ? FORWARD_RETRYABLE : 0) |
	                    (gc->may_be_task ? FORWARD_MAY_BE_TASK : 0) |
	                    (gc->is_task ? FORWARD_IS_TASK : 0) |
	                    (gc->replication == CALL_JOURNALED ? FORWARD_HANDOFF : 0));
	f.epoch = gc->owner.epoch;
	f.claims = gc->journal.claims;
	memcpy(f.begin_id, gc->begin.id, sizeof f.begin_id);
	f.begin_after = gc->begin.after;
	f.principal = gc->principal;
	f.version = (uint8_t)gc->session.version;
	f.capabilities = (uint8_t)gc->session.capabilities;
	f.log_level = (uint8_t)gc->session.log_level;
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, gc->request);
	f.payload = buf_view(&text);
	sent = buf_status(&text) == ST_OK &&
	       backlog_send_for(gc->gateway, gc->forward.target, &f, gc->group);
	buf_close(&text);
	return sent;
}

void forward_request(struct gateway_call *gc)
{
	gateway_call_enter(gc, CALL_FORWARDED);
	if (gc->replication == CALL_LOCAL)
		prepare_attempt(gc);
	open_relay(gc, gc->owner.process);
	if (!send_request(gc)) {
		gc->forward.relay = 0;
		gateway_call_retry_later(gc);
	}
	if (gc->replication == CALL_LOCAL && gc->forward.declined == 0)
		timer_queue_add(gc->gateway->journal_timers, &gc->timer);
	else
		gateway_call_follow_journal(gc);
}

/* An owner that keeps declining calls, as it does when fenced, is treated as failed. */
static bool has_declined_too_long(const struct gateway_call *gc)
{
	return gc->forward.declined > IMMEDIATE_RETRIES_MAX &&
	       frontend_now_us(gc->gateway->frontend) - gc->forward.declined_us > INSTANCE_GRACE_US;
}

void forward_retry(struct gateway_call *gc, bool lost)
{
	if (lost || has_declined_too_long(gc)) {
		gc->failed_owner = gc->forward.target;
		gc->forward.declined = 0;
		gc->forward.lost_owners++;
	}
	gc->owner = (struct placement_owner){0, 0};
	if (gc->replication == CALL_JOURNALED) {
		/* Take the handoff back. If the target has claimed the call, this claim loses. */
		gateway_call_claim(gc, gc->gateway->process, gc->journal.claims, false);
		gateway_call_follow_journal(gc);
		return;
	}
	forward_detach(gc);
	frontend_cancel_request(gc->gateway->frontend, &gc->follow);
	if (!gateway_call_needs_journal(gc)) {
		if (gc->forward.lost_owners >= JOURNAL_ATTEMPTS_MAX) {
			gateway_call_fail_exhausted(gc);
			return;
		}
		gateway_call_set_stream(gc, 0);
	}
	gateway_call_route(gc);
}

/* --- Messages from the owner ----------------------------------------------------------------- */

/* After a handoff, the journal must show the target's claim before this node stands down. */
static void on_started(struct gateway_call *gc)
{
	gc->forward.orphaned = false;
	if (gc->replication != CALL_LOCAL)
		return;
	gateway_call_mark_journaled(gc);
	gateway_call_enter(gc, CALL_FOLLOWING);
	gateway_call_follow_journal(gc);
}

static void on_gone(struct gateway_call *gc)
{
	gc->forward.relay = 0;
	if (gc->state == CALL_FOLLOWING) {
		gc->forward.orphaned = true;
		if (!gc->journal.started && !gc->journal_deleted)
			gateway_call_expect_journal(gc);
		gateway_call_continue(gc);
		return;
	}
	if (gc->forward.declined++ == 0)
		gc->forward.declined_us = frontend_now_us(gc->gateway->frontend);
	if (gc->forward.declined <= IMMEDIATE_RETRIES_MAX && gc->replication == CALL_LOCAL) {
		forward_retry(gc, false);
	} else {
		gateway_call_follow_journal(gc);
		gateway_call_retry_later(gc);
	}
}

static void on_owner_message(struct gateway_call *gc, const struct forwarded_message *f)
{
	switch (f->type) {
	case FORWARD_STARTED:
		on_started(gc);
		break;
	case FORWARD_NOTIFY:
		/* FORWARD_STARTED may have been lost. With older protocol versions, a notification
		 * does not imply it: an owner that runs 0.3.0 sends them without a journal. */
		if (mcp_supports_priming(gc->session.version))
			on_started(gc);
		gateway_call_send_notifications(gc, f->payload);
		break;
	case FORWARD_RESPONSE:
		gc->forward.relay = 0;
		gateway_call_respond(
		    gc, gc->forward.fetch && f->event == 0 ? gc->outcome_event : f->event,
		    f->payload);
		break;
	case FORWARD_CANCELED:
		gc->forward.relay = 0;
		gateway_call_enter(gc, CALL_DONE);
		gateway_call_abort_subscribers(gc, &abort_canceled);
		break;
	default:
		on_gone(gc);
	}
}

void forward_on_message(struct gateway *gw, uint64_t from, const struct forwarded_message *f)
{
	struct gateway_call *gc = NULL;
	struct session_id session;

	if (f->type == FORWARD_REQUEST || f->type == FORWARD_ATTACH || f->type == FORWARD_DETACH ||
	    f->type == FORWARD_CANCEL) {
		relay_on_message(gw, from, f);
		return;
	}
	memcpy(session.bytes, f->session, sizeof session.bytes);
	do
		gc = gateway_call_next_at(gw, &session, f->stream, gc);
	while (gc != NULL &&
	       (f->relay == 0 || gc->forward.relay != f->relay || gc->forward.target != from));
	if (gc == NULL)
		return;
	gateway_call_ref(gc);
	on_owner_message(gc, f);
	gateway_call_unref(gc);
}

static void reattach(struct gateway_call *gc, void *arg)
{
	if (gc->forward.target != *(const uint64_t *)arg)
		return;
	if (gc->forward.relay != 0) {
		send_attach(gc);
	} else if (gc->state == CALL_FOLLOWING) {
		gc->forward.target = 0;
		gateway_call_continue(gc);
	}
}

void forward_on_peer_reset(struct gateway *gw, uint64_t process)
{
	backlog_flush(gw);
	gateway_call_for_each(gw, reattach, &process);
}
