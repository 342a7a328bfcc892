#include "gateway/call/forward.h"

#include <string.h>

#include "gateway/call/backlog.h"
#include "gateway/call/forwarded.h"
#include "gateway/core/sealing.h"
#include "gateway/core/state.h"
#include "gateway/frontend/internal.h"
#include "gateway/revision/store.h"

static struct forwarded_message message_for(const struct gateway_call *call,
                                            enum peer_message_type type)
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
	call->forward.relay = ++call->gateway->calls->last_relay_id;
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

void forward_reattach(struct gateway_call *call)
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
	forward_reattach(call);
	return true;
}

void forward_cancel(struct gateway *gw, uint64_t process, const struct session_id *session,
                    uint32_t stream, const json_t *id)
{
	struct forwarded_message f = {.type = FORWARD_CANCEL, .stream = stream};
	AUTO_BUF text = {0};

	memcpy(f.session, session->bytes, sizeof f.session);
	buf_init(&text, 6 * RPC_ID_MAX + 2); /* no call has a longer ID */
	rpc_put_value(&text, id);
	f.payload = buf_view(&text);
	if (buf_status(&text) == ST_OK)
		(void)backlog_send(gw, process, &f);
}

bool forward_send_request(struct gateway_call *call)
{
	struct forwarded_message f;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const bool is_sealed = sealing_is_required(call->gateway);
	const bool lacks_key = is_sealed && !sealing_has_key(call->gateway);
	bool sent;

	open_relay(call, call->owner.process);
	f = message_for(call, FORWARD_REQUEST);
	f.flags = (uint8_t)((call->retryable ? FORWARD_RETRYABLE : 0) |
	                    (call->may_be_task ? FORWARD_MAY_BE_TASK : 0) |
	                    (call->is_task ? FORWARD_IS_TASK : 0) |
	                    (call->replication == CALL_JOURNALED ? FORWARD_HANDOFF : 0) |
	                    (call->late_journal ? FORWARD_LATE_JOURNAL : 0) |
	                    (call->second_attempt ? FORWARD_SECOND_ATTEMPT : 0) |
	                    (is_sealed ? FORWARD_SEALED : 0) | (lacks_key ? FORWARD_LACKS_KEY : 0));
	f.epoch = call->owner.epoch;
	f.claims = call->journal.claims;
	memcpy(f.begin_id, call->begin.id, sizeof f.begin_id);
	f.begin_after = call->begin.after;
	f.revision = revision_current(call->gateway).number;
	f.principal = call->principal;
	f.version = (uint8_t)call->session.version;
	f.capabilities = (uint8_t)call->session.capabilities;
	f.log_level = (uint8_t)call->session.log_level;
	rpc_put_value(&text, call->request);
	f.payload = buf_view(&text);
	sent = buf_status(&text) == ST_OK &&
	       backlog_send_for(call->gateway, call->forward.target, &f, call->group);
	if (!sent)
		call->forward.relay = 0;
	return sent;
}
