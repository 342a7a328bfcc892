/* A call can be stuck while every node looks healthy, so that nothing else would ever end it. This
 * file keeps no state machine of its own. On every tick, count_wait() derives from the call's state
 * (call.h) what it is waiting for. The time is added to call->waits, and at the limit (timeout.h):
 *
 *   owner     No node has accepted it. It is routed again, which fails it.
 *   commit    A journal event is not committed. Its listeners are released, to try another node.
 *   sent      The response of a brief call is not in its journal. This node stores it (brief.h).
 *   followed  Another node executes it. That has no limit, with two exceptions. If the node says
 *             that it does not have the call, the call is *orphaned*, and this node claims it after
 *             a grace period. And a read-only call that is down to its last attempt does not fail
 *             over while its client is being asked for input. That deferral ends at the timeout,
 *             after which the loss of the owner starts the last attempt.
 *   input     Its provider waits for the client's answer. It ends with an error. Before that, an
 *             attempt that the client has repeated is dropped, and the input request of a task that
 *             nobody fetches is pushed to its session.
 *   none      Its provider or its owner works on it and enforces the timeout, or it is done.
 *
 * Two more timers run beside that wait. A running call that has a journal renews it, and a call
 * stops waiting for a late outcome (late_outcome.h) after its longest duration.
 *
 * Invariant: a call only waits without a limit while some node or provider is responsible for
 * ending it. A pause of this process counts as one slow tick. A fenced node counts no time, but at
 * once releases the nodes that wait for a claim or an outcome that it cannot commit. */
#include "gateway/call/deadline.h"

#include <string.h>

#include "gateway/call/brief.h"
#include "gateway/call/input.h"
#include "gateway/call/journal_read.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/late_outcome.h"
#include "gateway/call/listeners.h"
#include "gateway/call/outcome.h"
#include "gateway/call/route.h"
#include "gateway/call/subscriber.h"
#include "gateway/call/timeout.h"
#include "gateway/core/state.h"
#include "gateway/frontend/queue_watch.h"

enum {
	/* A longer interval between ticks means that this process was paused, which says nothing
	 * about what a call is waiting for. */
	TICK_MAX_US = 500000,
	INPUT_FETCH_US = 2000000, /* four polling intervals */
	HANDOFF_US = 1000000,     /* allowed for a handoff's claim to commit and reach this node */
	DELAY_MIN_US = 1000000,   /* a shorter delay of a request is ordinary latency */
};

#define UNANSWERED_MESSAGE "the server asked the user for input and got no answer in time"
#define MUTATION_ADVICE    ". Outcome unknown: the call may have taken effect. Check before retrying"

/* The call is held by a drain, or declined by each node that it is sent to. A declined call is
 * about to be routed again anyway. */
static void wait_for_owner(struct gateway_call *call, int64_t elapsed_us)
{
	call->waits.owner_us += elapsed_us;
	if (call->state == CALL_ROUTING && gateway_call_routing_is_overdue(call))
		gateway_call_route(call);
}

/* Return how long all of the call's clients had waited before they reached it, for example while
 * this node was catching up. */
static int64_t client_delay_us(const struct gateway_call *call)
{
	int64_t delay_us = INT64_MAX;

	if (queue_empty(&call->subscribers) || !queue_empty(&call->relays))
		return 0;
	QUEUE_EACH (const struct subscriber, s, &call->subscribers, link) {
		if (s->delay_us < delay_us)
			delay_us = s->delay_us;
	}
	return delay_us < DELAY_MIN_US ? 0 : delay_us;
}

/* The awaited reply may have reached this node already. If the quorum is really lost, the node is
 * fenced, or the replica fails the write. */
static bool replies_are_queued(const struct gateway_call *call)
{
	return frontend_message_delay_us(call->gateway->frontend) >= QUEUE_WATCH_DELAY_US;
}

static void wait_for_commit(struct gateway_call *call, int64_t elapsed_us)
{
	if (replies_are_queued(call))
		return;
	if (call->waits.commit_us == 0)
		gateway_call_shorten_commit_wait(call, client_delay_us(call));
	call->waits.commit_us += elapsed_us;
	if (gateway_call_commit_is_overdue(call) && gateway_call_has_listeners(call))
		gateway_call_on_write_stalled(call);
}

/* Return how long an orphaned call waits before this node claims it.
 *
 * A mutating call cannot run again, so a claim loses its result. It waits for the whole partition
 * grace, in case its owner is only cut off. But a fenced owner stops a cluster-wide instance, so no
 * result can come of a long wait for that.
 *
 * A read-only call can run again, and a fenced owner may have dropped it. It waits only until a
 * handoff would have arrived. The claim does not move a cluster-wide instance: routing does, after
 * a grace of its own. */
static int64_t executor_grace_us(const struct gateway_call *call)
{
	if (call->retryable)
		return HANDOFF_US;
	if (gateway_call_is_cluster_wide(call))
		return gateway_call_stall_limit_us(call);
	return gateway_call_grace_us(call);
}

/* The owner is alive, but has dropped the call or cannot commit its outcome. It is asked again on
 * every tick, because it also declines while the call is changing hands. */
static void wait_for_executor(struct gateway_call *call, int64_t elapsed_us)
{
	if (!replies_are_queued(call))
		call->waits.executor_us += elapsed_us;
	if (call->waits.executor_us >= executor_grace_us(call)) {
		gateway_call_claim(call, call->journal.owner, call->journal.claims, true);
		gateway_call_shorten_claim_wait(call);
	} else if (call->forward.relay == 0) {
		call->forward.target = 0; /* ask again */
	}
	gateway_call_continue(call);
}

static void wait_as_follower(struct gateway_call *call, int64_t elapsed_us)
{
	if (!call->journal.started || call->journal.ended || call->journal.completed ||
	    call->journal_deleted)
		return;
	if (gateway_call_defers_last_attempt(call)) {
		call->waits.deferred_us += elapsed_us;
		gateway_call_follow_journal(call); /* monitors the owner once the wait is over */
	}
	if (call->forward.orphaned)
		wait_for_executor(call, elapsed_us);
}

/* A client should call tasks/result when its task needs input, but some only keep polling. */
static void wait_for_fetch(struct gateway_call *call, int64_t elapsed_us)
{
	if (call->waits.fetch_us >= INPUT_FETCH_US || gateway_call_has_listeners(call))
		return;
	call->waits.fetch_us += elapsed_us;
	if (call->waits.fetch_us >= INPUT_FETCH_US)
		gateway_call_push_input(call);
}

/* Return whether the client has left this attempt of a read-only call for another one, which runs
 * on this node too. That happens if its connection breaks before it learns of the journal. */
static bool is_superseded(const struct gateway_call *call)
{
	const struct queue *all = &call->gateway->calls->all;

	if (call->client.sessionless || !gateway_call_can_drop_attempt(call))
		return false;
	QUEUE_EACH (const struct gateway_call, other, all, link) {
		if (other->state == CALL_RUNNING &&
		    memcmp(&other->session.id, &call->session.id, sizeof call->session.id) == 0 &&
		    json_equal(other->id, call->id) == 1 && gateway_call_is_awaited(other))
			return true;
	}
	return false;
}

/* Nobody will answer a superseded attempt, and its input request may block the other one or even
 * belong to it, because a stdio upstream does not say which call a request is for. An upstream's
 * task has no timeout of its own, and would otherwise wait forever for a client that has left. */
static void wait_for_input(struct gateway_call *call, int64_t elapsed_us)
{
	call->waits.answer_us += elapsed_us;
	if (gateway_call_answer_is_overdue(call)) {
		call->invocation.timed_out = call->invocation.unanswered = true;
		gateway_call_finish_tool_error(call, call->retryable
		                                         ? UNANSWERED_MESSAGE
		                                         : UNANSWERED_MESSAGE MUTATION_ADVICE);
	} else if (is_superseded(call)) {
		gateway_call_drop_attempt(call, "the client sent the call again");
		gateway_call_enter(call, CALL_DONE);
	} else if (call->is_task && !call->client.sessionless) {
		wait_for_fetch(call, elapsed_us);
	}
}

/* Nobody can cancel the call anymore, and a task of an upstream might never end. */
static void wait_for_late_outcome(struct gateway_call *call, int64_t elapsed_us)
{
	call->waits.late_us += elapsed_us;
	if (call->waits.late_us / 1000 >= gateway_call_duration_max_ms(call))
		gateway_call_abandon_late_outcome(call);
}

/* A task of an upstream has no deadline, even if the client sees an ordinary call. */
static void keep_journal(struct gateway_call *call, int64_t elapsed_us)
{
	call->waits.running_us += elapsed_us;
	if (!gateway_call_renewal_is_due(call))
		return;
	call->waits.renewed_us = call->waits.running_us;
	gateway_call_append(call, &(struct journal_event){.type = JOURNAL_RENEW});
}

static void count_wait(struct gateway_call *call, int64_t elapsed_us)
{
	switch (call->state) {
	case CALL_ROUTING:
	case CALL_FORWARDED: /* the relay is open unless the owner has declined the call */
		if (call->state == CALL_ROUTING || call->forward.relay == 0)
			wait_for_owner(call, elapsed_us);
		break;
	case CALL_BEGINNING:
	case CALL_CLAIMING:
	case CALL_COMPLETING:
		wait_for_commit(call, elapsed_us);
		break;
	case CALL_SENT:
		if (!replies_are_queued(call))
			call->waits.commit_us += elapsed_us;
		break;
	case CALL_FOLLOWING:
		wait_as_follower(call, elapsed_us);
		break;
	case CALL_RUNNING:
		if (call->on_input != NULL)
			wait_for_input(call, elapsed_us);
		break;
	case CALL_NEW:
	case CALL_DONE:
	case CALL_STATES:
		break;
	}
}

static void check_call(struct gateway_call *call, void *arg)
{
	const int64_t elapsed_us = *(const int64_t *)arg;

	if (call->state != CALL_FOLLOWING || !call->forward.orphaned)
		call->waits.executor_us = 0;
	if (call->state == CALL_RUNNING && call->replication == CALL_JOURNALED)
		keep_journal(call, elapsed_us);
	count_wait(call, elapsed_us);
	brief_check_call(call);
	if (call->awaits_late_outcome)
		wait_for_late_outcome(call, elapsed_us);
}

/* A fenced node has released its own clients. In a partial partition, a serving node can still
 * reach it, and would wait until the heal for an event that this node cannot commit. Releasing that
 * node starts its wait_for_executor(). */
static void check_fenced_call(struct gateway_call *call, void *arg)
{
	(void)arg;
	brief_check_call(call);
	if (!queue_empty(&call->relays) && gateway_call_commit_is_overdue(call))
		gateway_call_on_write_stalled(call);
}

void gateway_call_check_deadlines(struct gateway *gw, int64_t elapsed_us)
{
	int64_t counted_us = elapsed_us < TICK_MAX_US ? elapsed_us : TICK_MAX_US;

	gateway_call_for_each(
	    gw, frontend_is_rejecting(gw->frontend) ? check_fenced_call : check_call, &counted_us);
}
