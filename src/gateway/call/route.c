#include "gateway/call/route.h"

#include <string.h>

#include "gateway/access/access.h"
#include "gateway/audit/audit.h"
#include "gateway/audit/write_ahead.h"
#include "gateway/call/execute.h"
#include "gateway/call/forward.h"
#include "gateway/call/journal.h"
#include "gateway/call/journal_read.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/listeners.h"
#include "gateway/call/outcome.h"
#include "gateway/call/record.h"
#include "gateway/call/subscriber.h"
#include "gateway/call/timeout.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/digest.h"
#include "gateway/core/retained.h"
#include "gateway/core/sealing.h"
#include "gateway/core/state.h"
#include "gateway/placement/placement.h"
#include "gateway/placement/policy.h"
#include "upstream/catalog.h"
#include "upstream/homes.h"
#include "upstream/upstream.h"

static struct placement_key placement_key_of(const struct gateway_call *call)
{
	struct provider *provider = call->invocation.entry->provider;
	struct placement_key key = {
	    .provider = provider,
	    .session = call->session,
	    .affinity = gateway_affinity_key(provider, &call->session, call->principal)};

	if (key.affinity.is_principal && upstream_has_user_homes(provider))
		placement_key_set_principal(&key, call_context_get(call->request).caller.principal);
	return key;
}

bool gateway_call_is_cluster_wide(const struct gateway_call *call)
{
	const struct catalog_entry *entry = call->invocation.entry;

	return call->journal.cluster_wide || (entry != NULL && entry->provider->affinity != NULL &&
	                                      entry->provider->affinity->cluster_wide);
}

static void reject_unaudited(struct gateway_call *call)
{
	call->begin.error_code = RPC_REJECTED;
	call->begin.error = "the call's audit record cannot be written. An "
	                    "operator must check the audit_log alarm in `erlmcp-admin status`";
}

static void on_written_ahead(void *arg, bool may_run)
{
	struct gateway_call *call = arg;
	INPUT_SCOPE(call_request_source(call->request));

	gateway_call_ref(call);
	if (!may_run)
		reject_unaudited(call);
	if (call->state == CALL_BEGINNING)
		gateway_call_on_begin_progress(call);
	gateway_call_unref(call);
}

/* Start storing the write-ahead record of a call in state CALL_BEGINNING. It
 * continues with gateway_call_on_begin_progress(). Returns false, with call->begin.error set, if
 * the audit log rejects the call. */
static bool write_ahead(struct gateway_call *call)
{
	struct call_record record;

	if (audit_log_rejects_calls(call->gateway->audit)) {
		reject_unaudited(call);
		return false;
	}
	record = gateway_call_describe_in_advance(call);
	if (audit_log_rejects_user(call->gateway->audit, record.user)) {
		call->audit.denial = CALL_OUTCOME_LIMITED;
		call->begin.error_code = RPC_REJECTED;
		call->begin.error = "this user's mutating calls have "
		                    "filled their daily share of the audit log. Retry later, or "
		                    "ask an operator to raise audit_log_files";
		return false;
	}
	record.recovered = true;
	record.reason = "the node failed";
	call->audit.entry =
	    write_ahead_begin(call->gateway->audit, &record, on_written_ahead, call);
	return true;
}

static void reject(struct gateway_call *call, int code, const char *message);

/* Return whether this node must not start the call, because it could not encrypt its outcome. */
static bool lacks_key(const struct gateway_call *call)
{
	return gateway_call_needs_journal(call) && !sealing_is_available(call->gateway);
}

/* Return whether a fault of this node stands in the call's way. A quarantine and a user's limits do
 * not count, because passing the call on would defeat them. */
static bool prefers_other_node(const struct gateway_call *call)
{
	const struct gateway *gw = call->gateway;

	if (lacks_key(call))
		return true;
	if (gateway_call_needs_write_ahead(call) && audit_log_rejects_calls(gw->audit))
		return true;
	/* Without any key, a read-only call could neither ask for input nor be restarted. */
	return !sealing_is_available(gw) && !sealing_has_key(gw);
}

/* If no other node has seen the call, nothing is stored, so a retry can run elsewhere. */
static void refuse_without_key(struct gateway_call *call)
{
	if (call->replication != CALL_LOCAL || call->begin.after != 0) {
		reject(call, RPC_REJECTED, SEALING_UNAVAILABLE_MESSAGE);
		return;
	}
	gateway_call_enter(call, CALL_DONE);
	gateway_call_abort_subscribers(call, ABORT_RESEND, SEALING_UNAVAILABLE_MESSAGE);
}

/* The write-ahead record is submitted together with BEGIN, so both share a log entry. After a
 * handoff, the journal exists already. */
static void begin_durably(struct gateway_call *call)
{
	struct frontend *frontend = call->gateway->frontend;

	if (!gateway_call_needs_write_ahead(call)) {
		gateway_call_start_journal(call);
		return;
	}
	frontend_begin_writes(frontend);
	if (write_ahead(call) || call->replication == CALL_LOCAL)
		gateway_call_start_journal(call);
	else
		gateway_call_fail(call, call->begin.error_code, call->begin.error);
	frontend_end_writes(frontend);
}

static void execute_here(struct gateway_call *call)
{
	if (lacks_key(call)) {
		refuse_without_key(call);
		return;
	}
	call->unsealed = !sealing_is_required(call->gateway);
	if ((call->replication == CALL_LOCAL && gateway_call_needs_journal(call)) ||
	    gateway_call_needs_write_ahead(call)) {
		gateway_call_enter(call, CALL_BEGINNING);
		begin_durably(call);
		return;
	}
	gateway_call_defer_journal(call);
	gateway_call_dispatch(call);
}

/* An internal session expires with the journal that was written last, so it must have only one.
 * Otherwise the end of an abandoned attempt would shorten the life of the current one. */
static void choose_new_journal(struct gateway_call *call)
{
	if (call->client.sessionless)
		call->session.id = (struct session_id){{0}};
	gateway_call_set_stream(call, 0);
}

/* Attempts of a read-only call are independent, so each has its own journal. Attempts of any other
 * call share one, and the store accepts only the first BEGIN. */
static void prepare_attempt(struct gateway_call *call)
{
	const struct frontend *f = call->gateway->frontend;

	if (!gateway_call_needs_journal(call)) {
		choose_new_journal(call);
	} else if (call->begin.after == 0) {
		call->begin.id[0] = frontend_random(f) | 1;
		call->begin.id[1] = frontend_random(f);
		/* The call's confirmed read has seen at least the store's first command. */
		call->begin.after = frontend_applied_index(f);
	}
}

/* Send the call to call->owner and enter CALL_FORWARDED.
 *
 * Following the journal monitors the owner. That request shares a wakeup of the replica with the
 * forwarded one, which is cheaper than a timer. An owner that seems lost gets time to respond. */
static void forward_request(struct gateway_call *call)
{
	struct frontend *f = call->gateway->frontend;

	gateway_call_enter(call, CALL_FORWARDED);
	if (call->replication == CALL_LOCAL)
		prepare_attempt(call);
	if (call->forward.epoch != call->owner.epoch)
		call->forward.declined = 0;
	call->forward.epoch = call->owner.epoch;

	const bool seems_lost = call->replication == CALL_LOCAL && call->forward.declined == 0 &&
	                        !frontend_process_is_available(f, call->owner.process);

	frontend_begin_writes(f);
	if (!forward_send_request(call))
		gateway_call_retry_later(call);
	if (seems_lost || (call->late_journal && call->replication == CALL_LOCAL))
		gateway_call_start_timer(call);
	if (!seems_lost)
		gateway_call_follow_journal(call);
	frontend_end_writes(f);
}

/* Pass the call on to call->owner, which is another node. */
static void send_to_peer(struct gateway_call *call)
{
	if (call->replication == CALL_LOCAL && queue_empty(&call->subscribers))
		gateway_call_enter(call, CALL_DONE); /* the entry node routes it again */
	else if (call->replication == CALL_LOCAL || call->journal.started)
		forward_request(call);
	/* otherwise gateway_call_on_begin_progress() continues */
}

/* Any node can run a call without affinity. This one does, unless it cannot start the call's shared
 * upstream, is about to exit or has a fault, and another node is better suited. */
static void route_without_affinity(struct gateway_call *call)
{
	struct gateway *gw = call->gateway;
	const struct provider *provider = call->invocation.entry->provider;
	const uint64_t self = frontend_process_id(gw->frontend);
	uint64_t process = self;

	if (prefers_other_node(call) ||
	    (provider_is_upstream(provider) &&
	     (upstream_capacity_is_failing(upstream_get_capacity(provider)) ||
	      frontend_drain_status(gw->frontend)->phase == DRAIN_CLOSED)))
		process = placement_policy_choose(placement_policy_of(gw), provider,
		                                  call->failed_owner.process);
	if (process == self) {
		execute_here(call);
		return;
	}
	gw->process = self;
	call->owner = (struct placement_owner){process, 0};
	send_to_peer(call);
}

/* Act on call->owner. Returns false if it names this node, but the instance is not ready for calls:
 * this node may have detached it, or may not know yet that it is the owner. */
static bool send_to_owner(struct gateway_call *call)
{
	const struct placement_key key = placement_key_of(call);

	if (call->owner.process == call->gateway->process) {
		call->admission = placement_admit(call->gateway, &key, call->owner.epoch,
		                                  prefers_other_node(call));
		if (call->admission == NULL)
			return false;
		call->admission_round = placement_round(call->admission);
		execute_here(call);
	} else {
		send_to_peer(call);
	}
	return true;
}

static void find_owner(struct gateway_call *call);

static void on_owner_found(struct placement_lookup *p, uint64_t process, enum status st)
{
	struct gateway_call *call = CONTAINER_OF(p, struct gateway_call, lookup);
	INPUT_SCOPE(call_request_source(call->request));

	gateway_call_ref(call);
	call->owner = (struct placement_owner){process, p->epoch};
	/* After a failed lookup, it would be outdated that the owner was unreachable. */
	if (process != 0 || (call->failed_owner.unreachable && gateway_call_is_cluster_wide(call)))
		call->failed_owner.process = 0;
	if (process == 0 && call->replication == CALL_LOCAL && st == ST_NOT_FOUND) {
		gateway_call_end_without_session(call);
	} else if (process == 0 && call->replication == CALL_LOCAL) {
		gateway_call_enter(call, CALL_DONE);
		gateway_call_abort_subscribers(call, ABORT_UNAVAILABLE, status_text(st));
	} else if (process == 0 || !send_to_owner(call)) {
		find_owner(call);
	}
	gateway_call_unref(call);
}

static void find_owner(struct gateway_call *call)
{
	const struct placement_key key = placement_key_of(call);

	call->lookup.on_complete = on_owner_found;
	placement_find(call->gateway, &key, call->failed_owner, &call->lookup);
}

/* End the call with an error, whose message must be static. An earlier attempt to forward a
 * mutating call may still write BEGIN and execute it, unless this attempt does so first. */
static void reject(struct gateway_call *call, int code, const char *message)
{
	if (call->replication != CALL_LOCAL || call->retryable) {
		gateway_call_fail(call, code, message);
		return;
	}
	call->begin.error_code = code;
	call->begin.error = message;
	gateway_call_enter(call, CALL_BEGINNING);
	gateway_call_start_journal(call);
}

static void reject_overdue(struct gateway_call *call)
{
	reject(call, RPC_REJECTED,
	       "no node could take the call within the upstream's "
	       "timeout. Retry later, or ask an operator to check `erlmcp-admin status`");
	gateway_call_shorten_commit_wait(call, call->waits.owner_us);
}

void gateway_call_route(struct gateway_call *call)
{
	INPUT_SCOPE(call_request_source(call->request));

	gateway_call_enter(call, CALL_ROUTING);
	if (gateway_call_routing_is_overdue(call))
		reject_overdue(call);
	else if (lacks_key(call) &&
	         placement_policy_choose_other(placement_policy_of(call->gateway),
	                                       call->invocation.entry->provider) == 0)
		refuse_without_key(call);
	else if (call->invocation.entry->provider->affinity == NULL)
		route_without_affinity(call);
	else if (call->owner.process == 0 || !send_to_owner(call))
		find_owner(call);
}

/* An owner that keeps declining calls, as it does when fenced, is treated as failed. */
static bool has_declined_too_long(const struct gateway_call *call)
{
	return call->forward.declined > IMMEDIATE_RETRIES_MAX &&
	       frontend_now_us(call->gateway->frontend) - call->forward.declined_us >
	           INSTANCE_GRACE_US;
}

void forward_retry(struct gateway_call *call, enum forward_failure failure)
{
	if (failure != FORWARD_TARGET_DECLINED || has_declined_too_long(call)) {
		call->failed_owner =
		    (struct failed_owner){.process = call->forward.target,
		                          .unreachable = failure == FORWARD_TARGET_UNREACHABLE,
		                          .epoch = call->forward.epoch};
		call->forward.declined = 0;
		call->forward.lost_owners++;
		call->second_attempt = call->second_attempt || call->is_slow;
		call->late_journal = call->late_journal && !call->is_slow;
	}
	call->owner = (struct placement_owner){0, 0};
	if (call->replication == CALL_JOURNALED) {
		/* Take the handoff back. If the target has claimed the call, this claim loses. */
		gateway_call_claim(call, call->gateway->process, call->journal.claims, false);
		gateway_call_follow_journal(call);
		return;
	}
	forward_detach(call);
	buf_reset(&call->notifications); /* the next attempt has its own */
	frontend_cancel_request(call->gateway->frontend, &call->follow);
	if (!gateway_call_needs_journal(call)) {
		if (call->forward.lost_owners >= JOURNAL_ATTEMPTS_MAX) {
			gateway_call_fail_exhausted(call);
			return;
		}
		choose_new_journal(call);
	}
	/* The previous target may still begin the call, so only the journal can prove otherwise. */
	if (!call->retryable)
		(void)!call_context_set_attempt(call->request, ATTEMPT_RESEND);
	gateway_call_route(call);
}

void gateway_call_on_begin_progress(struct gateway_call *call)
{
	if (call->state == CALL_ROUTING && !placement_lookup_pending(&call->lookup)) {
		gateway_call_route(call);
		return;
	}
	if (call->state != CALL_BEGINNING || !call->journal.started || call->begin.marker_pending)
		return;
	if (call->begin.error == NULL && write_ahead_is_pending(call->audit.entry))
		return;
	if (call->begin.duplicate)
		gateway_call_finish_tool_error(call, CALL_DUPLICATE_MESSAGE);
	else if (call->begin.limit != PRINCIPAL_LIMIT_NONE)
		gateway_call_fail_limited(call, call->begin.limit);
	else if (call->begin.error != NULL)
		gateway_call_fail(call, call->begin.error_code, call->begin.error);
	else if (call->admission != NULL &&
	         placement_is_attached(call->admission, call->owner.epoch))
		gateway_call_dispatch(call);
	else
		gateway_call_route(call);
}

bool gateway_call_admit(struct gateway_call *call)
{
	const enum principal_limit limit = retained_exceeded_limit(&call->retained);

	if (limit == PRINCIPAL_LIMIT_NONE)
		return true;
	retained_assign(&call->retained, NULL, false); /* it must not cause further rejections */
	if (call->retryable) {
		gateway_call_fail_limited(call, limit);
	} else {
		call->begin.limit = limit;
		reject(call, RPC_REJECTED, principal_limit_name(limit));
	}
	return false;
}

bool gateway_call_resolve(struct gateway_call *call)
{
	const char *refusal = gateway_call_refusal(call);
	const struct catalog_entry *entry = NULL;
	const char *reason = "";
	int code = 0;
	bool denied;
	INPUT_SCOPE(call_request_source(call->request));

	if (refusal != NULL) {
		reject(call, RPC_REJECTED, refusal);
		return false;
	}
	if (!retained_fits(&call->retained)) {
		reject(call, RPC_REJECTED, MCP_OVERLOADED);
		return false;
	}
	if (call->request != NULL)
		entry = catalog_resolve(call->gateway, call->request, &code, &reason);
	if (entry != NULL && (entry->read_only || !call->retryable)) {
		gateway_call_set_entry(call, entry);
		return true;
	}
	denied = code == RPC_REJECTED;
	if (denied)
		call->audit.denial = CALL_OUTCOME_FORBIDDEN;
	if (denied || (entry == NULL && code != 0 && call->journal.failovers == 0))
		reject(call, code, reason);
	else
		reject(call, RPC_INTERNAL_ERROR,
		       "the node that should execute this call has no matching definition of "
		       "it: check that all nodes have the same configuration");
	return false;
}
