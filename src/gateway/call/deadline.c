/* Limits on the time that a call spends outside its provider ("Deadlines" in
 * doc/guides/timeouts-and-retries.md).
 *
 * A provider enforces the timeout of a running call, and the failure detector reports lost owners.
 * This file covers the remaining waits, in which every node may look healthy. It samples the state
 * of each call on every tick. Time without a quorum does not count, because the node rejects its
 * clients then. */
#include "frontend/internal.h"
#include "gateway/call/call.h"
#include "gateway/call/journal.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/state.h"

enum {
	/* A longer interval between ticks means that this process was paused, which says nothing
	 * about what a call is waiting for. */
	TICK_MAX_US = 500000,
	GRACE_MIN_US = 5000000, /* outlasts an election */
};

static int64_t grace_us(const struct gateway_call *call)
{
	const int64_t configured_us = call->gateway->config.partition_grace_ms * 1000;

	return configured_us > GRACE_MIN_US ? configured_us : GRACE_MIN_US;
}

/* A node that only follows the journal has not resolved the request. */
static int64_t timeout_us(const struct gateway_call *call)
{
	const struct catalog_entry *entry = call->invocation.entry;
	const char *reason;
	int code;

	if (entry == NULL && call->request != NULL)
		entry = catalog_resolve(call->gateway, call->request, &code, &reason);
	if (entry == NULL || entry->provider->timeout_ms == NULL)
		return (int64_t)PROVIDER_TIMEOUT_DEFAULT_MS * 1000;
	return entry->provider->timeout_ms(entry) * 1000;
}

bool gateway_call_routing_is_overdue(const struct gateway_call *call)
{
	return call->waits.owner_us >= grace_us(call) && call->waits.owner_us >= timeout_us(call);
}

/* A call that follows its instance arrives at each node as a new one, so only its journal has its
 * age. That of a restarted call includes its earlier attempts, which do not count. */
bool gateway_call_start_is_overdue(const struct gateway_call *call)
{
	struct frontend *frontend = call->gateway->frontend;
	const int64_t limit_us = timeout_us(call) + grace_us(call);

	if (call->journal.failovers > 0)
		return false;
	return frontend_now_us(frontend) - call->received_us >= limit_us ||
	       (call->journal.started &&
	        call->journal.started_ms <= frontend_wall_ms(frontend) - limit_us / 1000);
}

/* The call is held by a drain, or declined by each node that it is sent to. In that case it is
 * about to be routed again anyway. */
static void wait_for_owner(struct gateway_call *call, int64_t elapsed_us)
{
	call->waits.owner_us += elapsed_us;
	if (call->state == CALL_ROUTING && gateway_call_routing_is_overdue(call))
		gateway_call_route(call);
}

bool gateway_call_commit_is_overdue(const struct gateway_call *call)
{
	return call->waits.commit_us >= grace_us(call);
}

static void wait_for_commit(struct gateway_call *call, int64_t elapsed_us)
{
	call->waits.commit_us += elapsed_us;
	if (gateway_call_commit_is_overdue(call) && gateway_call_has_listeners(call))
		gateway_call_on_write_stalled(call);
}

/* The owner is alive, but has dropped the call or cannot commit its outcome. It is asked again on
 * every tick, because it also declines while the call is changing hands. */
static void wait_for_executor(struct gateway_call *call, int64_t elapsed_us)
{
	call->waits.executor_us += elapsed_us;
	if (call->waits.executor_us >= grace_us(call))
		gateway_call_claim(call, call->journal.owner, call->journal.claims, true);
	else if (call->forward.relay == 0)
		call->forward.target = 0;
	gateway_call_continue(call);
}

void gateway_call_on_claim_rejected(struct gateway_call *call)
{
	const int64_t now_us = frontend_now_us(call->gateway->frontend);

	if (call->claim_rejected_us == 0)
		call->claim_rejected_us = now_us;
	gateway_call_enter(call, CALL_FOLLOWING);
	frontend_cancel_request(call->gateway->frontend, &call->follow);
	if (now_us - call->claim_rejected_us < grace_us(call) || queue_empty(&call->subscribers))
		gateway_call_retry_later(call);
	else
		gateway_call_respond_tool_error(
		    call,
		    "Outcome unknown: the node executing this call failed, and the session has "
		    "no room to record a takeover (session_bytes_max). The call may have taken "
		    "effect. Check before retrying.");
}

/* Without this, a rolling restart could use up all attempts of a call that is only waiting for its
 * user. The wait ends when a running call would have timed out. */
bool gateway_call_defers_last_attempt(const struct gateway_call *call)
{
	return call->journal.retryable && call->journal.failovers == JOURNAL_ATTEMPTS_MAX - 2 &&
	       call->journal.input_requests > 0 &&
	       gateway_call_find_event(call, JOURNAL_INPUT_RESPONSE,
	                               call->journal.input_requests) == NULL &&
	       call->waits.input_us < timeout_us(call);
}

static void wait_as_follower(struct gateway_call *call, int64_t elapsed_us)
{
	if (!call->journal.started || call->journal.ended || call->journal.completed ||
	    call->journal_deleted)
		return;
	if (gateway_call_defers_last_attempt(call)) {
		call->waits.input_us += elapsed_us;
		gateway_call_follow_journal(call); /* monitors the owner once the wait is over */
	}
	if (call->forward.orphaned)
		wait_for_executor(call, elapsed_us);
}

static void check_call(struct gateway_call *call, void *arg)
{
	const int64_t elapsed_us = *(const int64_t *)arg;

	if (call->state != CALL_FOLLOWING || !call->forward.orphaned)
		call->waits.executor_us = 0;
	if (call->speculative)
		return; /* its request is waiting for a read, which has its own timeout */
	if (call->state == CALL_ROUTING ||
	    (call->state == CALL_FORWARDED && call->forward.relay == 0))
		wait_for_owner(call, elapsed_us);
	else if (call->state == CALL_BEGINNING || call->state == CALL_CLAIMING ||
	         call->state == CALL_COMPLETING)
		wait_for_commit(call, elapsed_us);
	else if (call->state == CALL_FOLLOWING)
		wait_as_follower(call, elapsed_us);
}

void gateway_call_check_deadlines(struct gateway *gw, int64_t elapsed_us)
{
	int64_t counted_us = elapsed_us < TICK_MAX_US ? elapsed_us : TICK_MAX_US;

	if (!frontend_is_rejecting(gw->frontend))
		gateway_call_for_each(gw, check_call, &counted_us);
}
