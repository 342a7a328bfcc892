#include "gateway/call/timeout.h"

#include <sys/param.h>

#include "gateway/call/journal.h"
#include "gateway/call/journal_cache.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/state.h"
#include "mcp/client/client.h"

enum {
	GRACE_MIN_US = 5000000, /* outlasts an election */
	STALL_MAX_US = 10000000,
	CLAIM_WAIT_MIN_US = 500000,
	SLOT_WAIT_MIN_MS = 60000,
};

int64_t gateway_call_grace_us(const struct gateway_call *call)
{
	const int64_t configured_us = call->gateway->config.partition_grace_ms * 1000;

	return configured_us > GRACE_MIN_US ? configured_us : GRACE_MIN_US;
}

int64_t gateway_call_stall_limit_us(const struct gateway_call *call)
{
	const int64_t grace_us = gateway_call_grace_us(call);

	return grace_us < STALL_MAX_US ? grace_us : STALL_MAX_US;
}

/* A node that only follows the journal has not resolved the request. */
static int64_t timeout_us(const struct gateway_call *call)
{
	const struct catalog_entry *entry = call->invocation.entry;
	INPUT_SCOPE(call_request_source(call->request));

	if (entry == NULL && call->request != NULL && gateway_call_refusal(call) == NULL)
		entry = catalog_resolve_name(call->gateway, call->request);
	if (entry == NULL || entry->provider->timeout_ms == NULL)
		return (int64_t)PROVIDER_TIMEOUT_DEFAULT_MS * 1000;
	return entry->provider->timeout_ms(entry) * 1000;
}

int64_t gateway_call_duration_max_ms(const struct gateway_call *call)
{
	const int64_t timeout_ms = timeout_us(call) / 1000;
	const int64_t grace_ms = gateway_call_grace_us(call) / 1000;
	const int64_t node_ms = timeout_ms > grace_ms ? timeout_ms : grace_ms;
	const int64_t slot_ms = timeout_ms > SLOT_WAIT_MIN_MS ? timeout_ms : SLOT_WAIT_MIN_MS;

	/* The last term keeps the number of renewals logarithmic, and thus below EVENTS_MAX. */
	return node_ms + slot_ms + (1 + MCP_CLIENT_TIMEOUT_FACTOR_MAX) * timeout_ms + grace_ms +
	       call->waits.renewed_us / 1000 / 8;
}

bool gateway_call_renewal_is_due(const struct gateway_call *call)
{
	const int64_t since_ms = (call->waits.running_us - call->waits.renewed_us) / 1000;

	/* The first comparison spares short calls the lookup of their timeout. */
	return since_ms >= SLOT_WAIT_MIN_MS / 2 &&
	       since_ms >= gateway_call_duration_max_ms(call) / 2;
}

bool gateway_call_routing_is_overdue(const struct gateway_call *call)
{
	return call->waits.owner_us >= gateway_call_grace_us(call) &&
	       call->waits.owner_us >= timeout_us(call);
}

/* A call that follows its instance arrives at each node as a new one, so only its journal has its
 * age. That of a restarted call includes its earlier attempts, which do not count. */
bool gateway_call_start_is_overdue(const struct gateway_call *call)
{
	struct frontend *frontend = call->gateway->frontend;
	const int64_t limit_us = timeout_us(call) + gateway_call_stall_limit_us(call);

	if (call->journal.failovers > 0)
		return false;
	return frontend_now_us(frontend) - call->received_us >= limit_us ||
	       (call->journal.started &&
	        call->journal.started_ms <= frontend_wall_ms(frontend) - limit_us / 1000);
}

bool gateway_call_answer_is_overdue(const struct gateway_call *call)
{
	const int64_t timeouts = call->progress >= 0 ? MCP_CLIENT_TIMEOUT_FACTOR_MAX : 1;

	return call->waits.answer_us >=
	           timeouts * timeout_us(call) + gateway_call_stall_limit_us(call) &&
	       (!call->is_task || call->waits.answer_us >= (int64_t)TASK_RETENTION_MS * 1000);
}

bool gateway_call_commit_is_overdue(const struct gateway_call *call)
{
	if (call->replication == CALL_JOURNALED &&
	    (call->state == CALL_CLAIMING || call->state == CALL_COMPLETING) &&
	    frontend_is_rejecting(call->gateway->frontend))
		return true;
	return call->waits.commit_us >= gateway_call_stall_limit_us(call);
}

/* An owner repeats its total each time it declines. A read-only call that is still being forwarded
 * starts a new attempt, which has its own deadline. */
void gateway_call_count_owner_stall(struct gateway_call *call, int64_t stalled_us)
{
	const int64_t age_us = frontend_now_us(call->gateway->frontend) - call->received_us;
	struct call_waits *waits = &call->waits;

	if (call->state == CALL_FOLLOWING && waits->executor_us < stalled_us)
		waits->executor_us = stalled_us;
	if (call->state != CALL_FORWARDED || call->retryable || stalled_us == 0)
		return;
	/* An owner that cannot create the journal drops the call, so its total covers only the
	 * latest attempt. Such a call has been waiting since it arrived. */
	if (call->replication == CALL_LOCAL)
		stalled_us = MAX(stalled_us, age_us);
	waits->owner_us = MAX(waits->owner_us, stalled_us);
}

void gateway_call_shorten_commit_wait(struct gateway_call *call, int64_t waited_us)
{
	const int64_t max_us = gateway_call_stall_limit_us(call) / 2;

	if (call->state == CALL_BEGINNING || call->state == CALL_CLAIMING)
		call->waits.commit_us = waited_us < max_us ? waited_us : max_us;
}

/* The call may have run until its deadline, so the wait for its owner and the wait for the claim
 * share one grace period. */
void gateway_call_shorten_claim_wait(struct gateway_call *call)
{
	struct call_waits *waits = &call->waits;
	const int64_t grace_left_us = gateway_call_grace_us(call) - waits->executor_us;
	const int64_t wait_us = MAX(grace_left_us, CLAIM_WAIT_MIN_US);

	if (call->state != CALL_CLAIMING)
		return;
	gateway_call_shorten_commit_wait(call, waits->executor_us);
	waits->commit_us = MAX(waits->commit_us, gateway_call_stall_limit_us(call) - wait_us);
}

/* Without this, a rolling restart could use up all attempts of a call that is only waiting for its
 * user. The wait ends when a running call would have timed out. */
bool gateway_call_defers_last_attempt(const struct gateway_call *call)
{
	return call->journal.retryable && call->journal.failovers == JOURNAL_ATTEMPTS_MAX - 2 &&
	       call->journal.input_requests > 0 &&
	       gateway_call_find_event(call, JOURNAL_INPUT_RESPONSE,
	                               call->journal.input_requests) == NULL &&
	       call->waits.deferred_us < timeout_us(call);
}
