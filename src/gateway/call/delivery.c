#include "gateway/call/delivery.h"

#include <string.h>

#include "gateway/call/backlog.h"
#include "gateway/call/call.h"
#include "gateway/call/relay.h"
#include "gateway/core/state.h"
#include "replication/store/store.h"

/* What a node is doing with the call in question. */
enum activity {
	ACTIVITY_NONE,
	ACTIVITY_RUNNING,   /* it executes the call, which has no response yet */
	ACTIVITY_RECORDING, /* it has ended the call, but has yet to commit that */
};

static enum activity find_activity(struct gateway *gw, const struct forwarded_message *question)
{
	const struct gateway_call *call = NULL;
	enum activity activity = ACTIVITY_NONE;
	struct session_id session;

	memcpy(session.bytes, question->session, sizeof session.bytes);
	while ((call = gateway_call_next_at(gw, &session, question->stream, call)) != NULL) {
		if (call->state == CALL_BEGINNING || call->state == CALL_RUNNING)
			return ACTIVITY_RUNNING;
		if ((call->state == CALL_SENT || call->state == CALL_DONE) &&
		    call->pending_writes > 0)
			activity = ACTIVITY_RECORDING;
	}
	return activity;
}

static void stop_awaiting(struct delivery_inquiry *inquiry, uint64_t process)
{
	for (size_t i = 0; i < inquiry->n_awaited; i++) {
		if (inquiry->awaited[i] == process) {
			inquiry->awaited[i] = inquiry->awaited[--inquiry->n_awaited];
			return;
		}
	}
}

static void ask_awaited_nodes(struct gateway *gw, struct delivery_inquiry *inquiry)
{
	for (size_t i = inquiry->n_awaited; i > 0; i--) {
		const uint64_t process = inquiry->awaited[i - 1];

		if (frontend_process_is_available(gw->frontend, process))
			(void)backlog_send(gw, process, &inquiry->question);
		else
			stop_awaiting(inquiry, process);
	}
}

static void finish(struct delivery_inquiry *inquiry, bool is_running)
{
	queue_remove(&inquiry->link);
	inquiry->on_done(inquiry, is_running);
}

static void finish_if_done(struct gateway *gw, struct delivery_inquiry *inquiry)
{
	const enum activity own = find_activity(gw, &inquiry->question);
	const bool is_waiting =
	    own == ACTIVITY_RECORDING || (own == ACTIVITY_NONE && inquiry->n_awaited > 0);

	if (!is_waiting || frontend_now_us(gw->frontend) >= inquiry->deadline_us)
		finish(inquiry, own == ACTIVITY_RUNNING);
}

void delivery_inquiry_start(struct gateway *gw, struct delivery_inquiry *inquiry,
                            const struct session_id *session, uint32_t stream)
{
	inquiry->question = (struct forwarded_message){
	    .type = FORWARD_INQUIRY, .relay = ++gw->calls->last_relay_id, .stream = stream};
	memcpy(inquiry->question.session, session->bytes, sizeof session->bytes);
	inquiry->deadline_us = frontend_now_us(gw->frontend) + INSTANCE_GRACE_US;
	inquiry->n_awaited = 0;
	if (frontend_state_version(gw->frontend) >= STATE_VERSION_0_12) /* else none may answer */
		inquiry->n_awaited =
		    frontend_peer_list(gw->frontend, inquiry->awaited, MEMBERS_MAX);
	queue_push(&gw->calls->inquiries, &inquiry->link);
	ask_awaited_nodes(gw, inquiry);
	finish_if_done(gw, inquiry);
}

void delivery_inquiry_cancel(struct delivery_inquiry *inquiry)
{
	queue_remove(&inquiry->link);
}

static void on_answer(struct gateway *gw, uint64_t from, const struct forwarded_message *answer)
{
	QUEUE_EACH (struct delivery_inquiry, inquiry, &gw->calls->inquiries, link) {
		if (inquiry->question.relay != answer->relay)
			continue;
		stop_awaiting(inquiry, from);
		if (answer->type == FORWARD_RUNNING)
			finish(inquiry, true);
		else
			finish_if_done(gw, inquiry);
		return;
	}
}

void delivery_on_message(struct gateway *gw, uint64_t from, const struct forwarded_message *f)
{
	if (f->type != FORWARD_INQUIRY) {
		on_answer(gw, from, f);
		return;
	}

	const enum activity activity = find_activity(gw, f);

	if (activity != ACTIVITY_RECORDING)
		relay_reply(gw, from, f,
		            activity == ACTIVITY_RUNNING ? FORWARD_RUNNING : FORWARD_RECORDED,
		            (struct bytes_view){NULL, 0}, 0);
}

void delivery_tick(struct gateway *gw)
{
	QUEUE_EACH (struct delivery_inquiry, inquiry, &gw->calls->inquiries, link) {
		ask_awaited_nodes(gw, inquiry);
		finish_if_done(gw, inquiry);
	}
}
