#include "gateway/call/peer.h"

#include <string.h>

#include "gateway/call/backlog.h"
#include "gateway/call/brief.h"
#include "gateway/call/forward.h"
#include "gateway/call/forwarded.h"
#include "gateway/call/journal_read.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/listeners.h"
#include "gateway/call/notify.h"
#include "gateway/call/outcome.h"
#include "gateway/call/relay.h"
#include "gateway/call/result_cache.h"
#include "gateway/call/route.h"
#include "gateway/call/subscriber.h"
#include "gateway/call/timeout.h"
#include "gateway/core/sealing.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/placement/placement.h"
#include "gateway/revision/store.h"

static struct session_id session_of(const struct forwarded_message *f)
{
	struct session_id session;

	memcpy(session.bytes, f->session, sizeof session.bytes);
	return session;
}

/* --- At the owner: messages from entry nodes ------------------------------------------------- */

/* Return whether f carries a request other than the call's. Two concurrent calls of a session can
 * select the same stream, in which case the later one fails when it reads the journal. */
static bool is_other_request(const struct gateway_call *call, const struct forwarded_message *f)
{
	json_auto_t *request = NULL;
	AUTO_BUF id = buf_with_limit(SIZE_MAX);

	if (f->type != FORWARD_REQUEST || call->id == NULL)
		return false;
	request = rpc_parse_trusted(f->payload.at, f->payload.len, NULL);
	if (json_object_get(request, "id") != NULL)
		rpc_put_value(&id, json_object_get(request, "id"));
	return gateway_call_has_other_id(call, buf_view(&id));
}

/* Return the object that executes the call on this node, or NULL if there is none. */
static struct gateway_call *find_executor(struct gateway *gw, const struct forwarded_message *f)
{
	const struct session_id session = session_of(f);
	struct gateway_call *call = NULL;

	do
		call = gateway_call_next_at(gw, &session, f->stream, call);
	while (call != NULL && (!gateway_call_is_executor(call) || is_other_request(call, f)));
	return call;
}

static void adopt_request(struct gateway_call *call, const struct forwarded_message *f,
                          json_t *root)
{
	gateway_call_set_request(call, root);
	call->principal = f->principal;
	call->retryable = (f->flags & FORWARD_RETRYABLE) != 0;
	call->may_be_task = (f->flags & FORWARD_MAY_BE_TASK) != 0;
	call->is_task = (f->flags & FORWARD_IS_TASK) != 0;
	call->undispatched = true;
}

/* A handoff may arrive twice. The second claim is then outdated and loses. */
static void accept_handoff(struct gateway_call *call, uint64_t from,
                           const struct forwarded_message *f, json_t *root)
{
	if (call->state != CALL_FOLLOWING || f->claims < call->journal.claims) {
		relay_decline(call->gateway, from, f);
		return;
	}
	adopt_request(call, f, root);
	gateway_call_claim(call, from, f->claims, false);
	if (call->state == CALL_CLAIMING)
		relay_add(call, from, f);
	else
		relay_decline(call->gateway, from, f);
	/* This node may not have applied the journal, or the session of a sessionless call, yet. */
	if (!call->journal.started)
		gateway_call_expect_journal(call);
	gateway_call_follow_journal(call);
}

static void accept_new_call(struct gateway_call *call, uint64_t from,
                            const struct forwarded_message *f, json_t *root)
{
	adopt_request(call, f, root);
	gateway_call_set_stream(call, f->stream);
	memcpy(call->begin.id, f->begin_id, sizeof call->begin.id);
	call->begin.after = f->begin_after;
	call->late_journal = (f->flags & FORWARD_LATE_JOURNAL) != 0;
	call->second_attempt = (f->flags & FORWARD_SECOND_ATTEMPT) != 0;
	call->owner = (struct placement_owner){call->gateway->process, f->epoch};
	relay_add(call, from, f);
	if (gateway_call_admit(call) && gateway_call_resolve(call))
		gateway_call_route(call);
}

/* A forwarded call follows no confirmed read on this node, whose replica may lag. */
static bool knows_how_to_store(const struct gateway *gw, const struct forwarded_message *f)
{
	return frontend_state_version(gw->frontend) >= STATE_VERSION_OLDEST &&
	       ((f->flags & FORWARD_SEALED) == 0 || sealing_is_required(gw));
}

static bool knows_revision(const struct gateway *gw, const struct forwarded_message *f)
{
	return revision_is_confirmed(gw) && revision_current(gw).number >= f->revision &&
	       revision_load_error(gw) == NULL;
}

static void on_request(struct gateway *gw, uint64_t from, const struct forwarded_message *f)
{
	const struct mcp_session s = {.id = session_of(f),
	                              .version = (enum mcp_version)f->version,
	                              .capabilities = f->capabilities,
	                              .log_level = f->log_level};
	const bool handoff = (f->flags & FORWARD_HANDOFF) != 0;
	json_auto_t *root = rpc_parse_trusted(f->payload.at, f->payload.len, NULL);
	struct gateway_call *call = NULL;
	struct rpc_message message;
	const char *reason;
	INPUT_SCOPE(call_request_source(root));

	gw->process = frontend_process_id(gw->frontend);
	if (rpc_decode(root, &message, &reason) == ST_OK && message.kind == RPC_REQUEST &&
	    f->stream != 0 && gateway_catalog_ready(gw) && gw->digest_key_known &&
	    knows_how_to_store(gw, f) && knows_revision(gw, f))
		call = handoff ? gateway_call_open(gw, &s, f->stream, f->principal)
		               : gateway_call_new(gw, &s);
	if (call == NULL) {
		relay_decline(gw, from, f);
	} else {
		gateway_call_ref(call);
		if (handoff)
			accept_handoff(call, from, f, root);
		else
			accept_new_call(call, from, f, root);
		gateway_call_unref(call);
	}
}

static void on_attach_without_call(struct gateway *gw, uint64_t from,
                                   const struct forwarded_message *f)
{
	const struct session_id session = session_of(f);
	struct bytes_view cached;
	uint8_t group;

	(void)brief_doubt_delivery(gw, &session, f->stream);
	/* A cached response may have lost to another outcome, so the journal must refer to it. */
	if ((f->flags & FORWARD_FETCH) != 0 &&
	    result_cache_get(gw, &session, f->stream, &cached, &group))
		relay_reply(gw, from, f, FORWARD_RESPONSE, cached, group);
	else
		relay_decline(gw, from, f);
}

static void on_detach(struct gateway_call *call, uint64_t from, const struct forwarded_message *f)
{
	if (call == NULL)
		return;
	gateway_call_ref(call);
	relay_remove(call, from, f->relay);
	gateway_call_unref(call);
}

static void on_cancel(struct gateway *gw, const struct forwarded_message *f)
{
	const struct session_id session = session_of(f);
	json_auto_t *id = rpc_load(f->payload.at, f->payload.len);

	if (id != NULL)
		gateway_call_cancel_local(gw, &session, id);
}

static void on_entry_message(struct gateway *gw, uint64_t from, const struct forwarded_message *f)
{
	struct gateway_call *call = find_executor(gw, f);

	if (f->type == FORWARD_CANCEL && call != NULL)
		gateway_call_cancel_by_client(call);
	else if (f->type == FORWARD_CANCEL)
		on_cancel(gw, f);
	else if (f->type == FORWARD_DETACH)
		on_detach(call, from, f);
	else if (call != NULL && (call->begin.stalled || (gateway_call_commit_is_overdue(call) &&
	                                                  (f->flags & FORWARD_FETCH) == 0)))
		relay_decline_stalled(call, from, f);
	else if (call != NULL)
		relay_add(call, from, f);
	else if (f->type == FORWARD_REQUEST)
		on_request(gw, from, f);
	else
		on_attach_without_call(gw, from, f);
}

/* --- At the entry node: messages from the owner ---------------------------------------------- */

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
		forward_retry(call, FORWARD_TARGET_DECLINED);
	} else {
		gateway_call_follow_journal(call);
		gateway_call_retry_later(call);
	}
}

static void on_owner_message(struct gateway_call *call, const struct forwarded_message *f)
{
	INPUT_SCOPE(f->payload.len > 0 ? gateway_call_output_source(call)
	                               : gateway_call_source(call));

	switch (f->type) {
	case FORWARD_SLOW:
		gateway_call_on_owner_slow(call);
		break;
	case FORWARD_STARTED:
		on_started(call);
		break;
	case FORWARD_NOTIFY:
		gateway_call_receive_notifications(call, f->payload);
		break;
	case FORWARD_RESPONSE:
		call->forward.relay = 0;
		gateway_call_respond(
		    call, call->forward.fetch && f->event == 0 ? call->outcome_event : f->event,
		    f->payload);
		break;
	case FORWARD_EARLY:
		call->forward.relay = 0;
		if (!brief_pass_on_response(call, f->event, f->payload))
			on_gone(call);
		break;
	case FORWARD_CANCELED:
		call->forward.relay = 0;
		gateway_call_enter(call, CALL_DONE);
		gateway_call_abort_subscribers(call, ABORT_CANCELED, CALL_CANCELED_MESSAGE);
		break;
	default:
		gateway_call_count_owner_stall(call, (int64_t)f->stalled_s * 1000000);
		on_gone(call);
	}
}

void peer_on_message(struct gateway *gw, uint64_t from, const struct forwarded_message *f)
{
	const struct session_id session = session_of(f);
	struct gateway_call *call = NULL;

	if (f->type == FORWARD_REQUEST || f->type == FORWARD_ATTACH || f->type == FORWARD_DETACH ||
	    f->type == FORWARD_CANCEL) {
		on_entry_message(gw, from, f);
		return;
	}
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
		forward_reattach(call);
	} else if (call->state == CALL_FOLLOWING) {
		call->forward.target = 0;
		gateway_call_continue(call);
	}
}

void peer_on_reset(struct gateway *gw, uint64_t process)
{
	backlog_flush(gw);
	gateway_call_for_each(gw, reattach, &process);
}
