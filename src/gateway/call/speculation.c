/* Speculative execution: a read-only call starts while a quorum is still confirming its session, so
 * the latency is the longer of the two rather than their sum
 * (doc/internals/decisions/0017-gateway.md).
 *
 * Until then, the call has no subscriber and no journal. Its notifications, input requests and
 * response are buffered. */
#include "gateway/call/speculation.h"

#include "gateway/call/call.h"
#include "gateway/call/execute.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/listeners.h"
#include "gateway/call/notify.h"
#include "gateway/call/outcome.h"
#include "gateway/call/record.h"
#include "gateway/call/subscriber.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/digest.h"
#include "gateway/core/session.h"
#include "gateway/placement/placement.h"

static bool can_speculate(const struct catalog_entry *entry)
{
	if (entry == NULL || entry->kind != CATALOG_TOOL || !entry->read_only ||
	    entry->provider->affinity == NULL || entry->provider->affinity->cluster_wide ||
	    entry->provider->affinity->per_user)
		return false;
	return entry->input_schema == NULL;
}

struct speculation speculation_begin(struct gateway *gw, const struct session_id *session,
                                     const char *principal, json_t *root)
{
	struct placement_key key = {.session.id = *session};
	struct speculation s = {.call = NULL};
	const struct catalog_entry *entry;
	struct rpc_message message;
	const char *reason;
	int code;

	if (rpc_decode(root, &message, &reason) != ST_OK || message.kind != RPC_REQUEST ||
	    json_object_get(message.params, "task") != NULL)
		return s;
	entry = catalog_resolve(gw, root, &code, &reason);
	if (!can_speculate(entry))
		return s;
	key.provider = entry->provider;
	key.affinity = gateway_affinity_key(key.provider, &key.session, 0);
	s.epoch = placement_local_epoch(gw, &key, principal);
	if (s.epoch == 0 || !key.provider->affinity->is_warm(entry->provider, &key.affinity))
		return s;
	s.call = gateway_call_new(gw, &key.session);
	if (s.call == NULL)
		return s;
	gateway_call_ref(s.call); /* released when confirmed or discarded */
	s.call->speculative = true;
	s.call->retryable = true;
	gateway_call_set_request(s.call, root);
	gateway_call_set_entry(s.call, entry);
	s.call->admission = placement_admit(gw, &key, s.epoch);
	gateway_call_dispatch(s.call);
	return s;
}

void speculation_discard(struct speculation *s)
{
	if (s->call != NULL)
		gateway_call_unref(s->call); /* cancels the call if it has no subscriber */
	s->call = NULL;
}

static void send_withheld_input_requests(struct gateway_call *call)
{
	const call_input_cb on_input = call->on_input;
	json_t *requests = call->input_requests;

	call->on_input = NULL;
	call->input_requests = NULL;
	call_request_input(&call->invocation, requests, on_input);
}

bool speculation_confirm(struct speculation *s, struct subscriber *subscriber,
                         const struct mcp_session *session, const struct ipc_session *read)
{
	struct gateway_call *call = s->call;

	if (call == NULL ||
	    placement_stored_owner(*read, call->invocation.entry->provider).epoch != s->epoch) {
		speculation_discard(s);
		return false;
	}
	gateway_call_subscribe(call, subscriber);
	call->speculative = false;
	gateway_call_charge_principal(call);
	call->session = *session;
	call->client = mcp_session_traits(session);
	call->principal = subscriber->principal;
	if (call->state == CALL_COMPLETING)
		gateway_call_record_response(call);
	gateway_call_plan_journal(call, subscriber);
	gateway_call_defer_journal(call);
	if (gateway_call_emit_withheld(call))
		gateway_call_start_journal(call);
	if (call->on_input != NULL)
		send_withheld_input_requests(call);
	else if (call->state == CALL_COMPLETING && call->replication == CALL_LOCAL)
		gateway_call_respond(call, 0, buf_view(&call->response));
	speculation_discard(s); /* the subscriber now keeps the call alive */
	return true;
}
