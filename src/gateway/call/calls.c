#include "gateway/call/calls.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/call/authorize.h"
#include "gateway/call/backlog.h"
#include "gateway/call/call.h"
#include "gateway/call/deadline.h"
#include "gateway/call/delivery.h"
#include "gateway/call/eviction.h"
#include "gateway/call/forward.h"
#include "gateway/call/forwarded.h"
#include "gateway/call/input.h"
#include "gateway/call/inspect.h"
#include "gateway/call/journal.h"
#include "gateway/call/journal_read.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/late_outcome.h"
#include "gateway/call/listeners.h"
#include "gateway/call/outcome.h"
#include "gateway/call/peer.h"
#include "gateway/call/policy_hook.h"
#include "gateway/call/relay.h"
#include "gateway/call/result_cache.h"
#include "gateway/call/route.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "lib/base/alloc.h"
#include "lib/http/io/pool.h"

/* --- Clients --------------------------------------------------------------------------------- */

bool gateway_call_start(struct gateway *gw, struct subscriber *s, const struct call_params *params)
{
	static const struct session_id no_session;
	struct gateway_call *call;

	if (!policy_hook_prepare_request(params->request, params->entry))
		return false;
	call = gateway_call_new(gw, params->session);
	gateway_call_ref(call);
	gateway_call_subscribe(call, s);
	gateway_call_set_request(call, params->request);
	gateway_call_set_entry(call, params->entry);
	call->principal = s->principal;
	call->retryable = params->entry->read_only;
	call->may_be_task = s->accepts_task;
	call->is_task = s->starts_task;
	call->undispatched = true;
	call->begin.keyed_session = call->client.sessionless &&
	                            memcmp(&call->session.id, &no_session, sizeof no_session) != 0;
	call->owner = params->owner;
	gateway_call_plan_journal(call, s);
	if (gateway_call_needs_journal(call))
		gateway_call_set_stream(call, params->stream);
	gateway_call_route(call);
	gateway_call_unref(call);
	return true;
}

void gateway_call_resume(struct gateway *gw, struct subscriber *s,
                         const struct mcp_session *session, json_t *resent_id)
{
	struct gateway_call *call = gateway_call_open(gw, session, s->stream, s->principal);

	gateway_call_ref(call);
	if (call->id == NULL)
		call->id = json_incref(resent_id);
	gateway_call_subscribe(call, s);
	if (gateway_call_authorize(s)) {
		if (call->journal.task && !s->awaits_result)
			gateway_call_send_task(call);
		else
			gateway_call_replay(call, s);
	}
	gateway_call_continue(call);
	gateway_call_unref(call);
}

void gateway_call_query_status(struct gateway *gw, struct subscriber *s,
                               const struct mcp_session *session)
{
	struct gateway_call *call = gateway_call_open(gw, session, s->stream, s->principal);

	gateway_call_ref(call);
	s->call = call;
	queue_push(&call->status_waiters, &s->link);
	(void)gateway_call_authorize(s);
	gateway_call_keep_following(call);
	gateway_call_answer_status_queries(call);
	gateway_call_follow_journal(call);
	gateway_call_unref(call);
}

struct journal_position gateway_call_position_of(const struct subscriber *s)
{
	return gateway_call_position(s->call, s->event);
}

void gateway_call_on_disconnect(struct subscriber *s, bool cancels)
{
	struct gateway_call *call = s->call;

	if (call == NULL)
		return;
	gateway_call_ref(call);
	gateway_call_unsubscribe(s);
	if (cancels && call->replication == CALL_JOURNALED && queue_empty(&call->subscribers) &&
	    !call->is_task && !call->journal.ended)
		gateway_call_append(call, &(struct journal_event){.type = JOURNAL_CANCEL});
	gateway_call_unref(call);
}

void gateway_call_cancel(struct gateway *gw, const struct session_id *session, const json_t *id)
{
	uint64_t peers[MEMBERS_MAX];
	const size_t n = frontend_peer_list(gw->frontend, peers, MEMBERS_MAX);

	gateway_call_cancel_local(gw, session, id);
	for (size_t i = 0; i < n; i++)
		forward_cancel(gw, peers[i], session, 0, id);
}

void gateway_call_cancel_journaled(struct gateway *gw, const struct mcp_session *session,
                                   uint32_t stream, uint64_t principal, bool is_task)
{
	struct gateway_call *call = gateway_call_open(gw, session, stream, principal);

	call->is_task = call->is_task || is_task;
	gateway_call_cancel_by_client(call);
}

/* --- Other nodes ----------------------------------------------------------------------------- */

void calls_on_peer_message(struct gateway *gw, uint64_t from, struct bytes_view message)
{
	struct forwarded_message f;

	if (forwarded_message_decode(message, &f) != ST_OK)
		return;
	if (f.type == FORWARD_INQUIRY || f.type == FORWARD_RECORDED || f.type == FORWARD_RUNNING)
		delivery_on_message(gw, from, &f);
	else
		peer_on_message(gw, from, &f);
}

void calls_on_peer_reset(struct gateway *gw, uint64_t process)
{
	peer_on_reset(gw, process);
}

struct blocked_owner {
	uint64_t process;
	int64_t blocked_us;
};

static void check_blocked_owner(struct gateway_call *call, void *arg)
{
	const struct blocked_owner *owner = arg;

	gateway_call_check_blocked_owner(call, owner->process, owner->blocked_us);
}

void calls_on_peer_blocked(struct gateway *gw, uint64_t process, int64_t blocked_us)
{
	gateway_call_for_each(gw, check_blocked_owner,
	                      &(struct blocked_owner){process, blocked_us});
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

void calls_open(struct gateway *gw, struct uv_loop_s *loop)
{
	struct call_table *table = xcalloc(1, sizeof *table);

	table->timers = timer_queue_open(loop, JOURNAL_DELAY_MS);
	table->late_timers = timer_queue_open(loop, LATE_JOURNAL_DELAY_MS);
	queue_init(&table->all);
	queue_init(&table->retries);
	queue_init(&table->evictions);
	queue_init(&table->inquiries);
	queue_init(&table->backlog.messages);
	queue_init(&table->result_cache.results);
	for (size_t i = 0; i < GATEWAY_BUCKETS; i++)
		queue_init(&table->by_stream[i]);
	table->loop = loop;
	gw->calls = table;
}

static void continue_waiting_calls(struct gateway *gw)
{
	struct queue waiting;
	struct gateway_call *call;

	/* Use a temporary queue, because a call may have to wait again. */
	queue_init(&waiting);
	queue_move_all(&gw->calls->retries, &waiting);
	while ((call = QUEUE_FIRST(struct gateway_call, &waiting, retry_link)) != NULL) {
		queue_remove(&call->retry_link);
		gateway_call_ref(call);
		if (call->state == CALL_FORWARDED && call->forward.relay == 0)
			forward_retry(call, FORWARD_TARGET_DECLINED);
		else
			gateway_call_continue(call);
		gateway_call_unref(call);
	}
}

static void close_stale_relays(struct gateway_call *call, void *now_us)
{
	relay_close_stale(call, *(const int64_t *)now_us);
}

/* A call that follows its journal learns from the replica that this node cannot serve. */
static void release_slow_call(struct gateway_call *call, void *arg)
{
	(void)arg;
	if (call->is_slow && call->replication != CALL_JOURNALED)
		gateway_call_abort_subscribers(call, ABORT_NODE_UNAVAILABLE,
		                               status_text(ST_FENCED));
}

void calls_tick(struct gateway *gw)
{
	int64_t now_us = frontend_now_us(gw->frontend);

	backlog_flush(gw);
	gateway_call_for_each(gw, close_stale_relays, &now_us);
	if (frontend_is_rejecting(gw->frontend))
		gateway_call_for_each(gw, release_slow_call, NULL);
	gateway_call_check_deadlines(gw, now_us - gw->calls->last_tick_us);
	gw->calls->last_tick_us = now_us;
	continue_waiting_calls(gw);
	delivery_tick(gw);
	result_cache_expire(gw, now_us - (int64_t)JOURNAL_RETENTION_MS * 1000);
	journal_check_room(gw, now_us);
	policy_hook_tick(gw, now_us);
	gateway_call_log_awaited(gw);
}

/* A task or question that begins late in a drain gets as much time as one that preceded it. */
static bool may_never_end(const struct gateway_call *call)
{
	const int64_t quiet_ms =
	    frontend_wall_ms(call->gateway->frontend) - call->journal.updated_ms;
	const int64_t age_us = frontend_now_us(call->gateway->frontend) - call->received_us;

	if (call->awaits_late_outcome)
		return call->is_task;
	if (call->state != CALL_RUNNING && call->state != CALL_FOLLOWING)
		return false;
	if (call->is_task)
		return call->state == CALL_FOLLOWING || age_us >= DRAIN_SHORT_WAIT_US;
	return gateway_call_awaits_input(call) && quiet_ms >= DRAIN_SHORT_WAIT_US / 1000;
}

void calls_count_work(const struct gateway *gw, struct drain_status *status)
{
	status->calls += queue_length(&gw->calls->all) + queue_length(&gw->calls->backlog.messages);
	if (frontend_drain_elapsed_us(gw->frontend) < DRAIN_SHORT_WAIT_US)
		return;
	QUEUE_EACH (const struct gateway_call, call, &gw->calls->all, link) {
		if (!may_never_end(call))
			continue;
		status->overdue_calls++;
		status->overdue_requests += queue_length(&call->subscribers);
	}
}

void calls_on_list_request(struct frontend_request *request)
{
	AUTO_BUF list = buf_with_limit(SIZE_MAX);

	gateway_call_list(gateway_of(request->frontend), &list);
	frontend_reply(request, ST_OK, &list);
}

static void close_call(struct gateway_call *call, void *arg)
{
	(void)arg;
	gateway_call_abandon_late_outcome(call);
	gateway_call_end_without_session(call);
	call->pending_writes = 0;
}

/* Pending writes are abandoned, because no replies arrive after this point. */
void calls_close(struct gateway *gw)
{
	gateway_call_for_each(gw, close_call, NULL);
	http_pool_close(gw->calls->policy_pool);
	gw->calls->policy_pool = NULL;
	backlog_clear(gw);
	result_cache_expire(gw, INT64_MAX);
	timer_queue_close(gw->calls->timers);
	timer_queue_close(gw->calls->late_timers);
}

void calls_free(struct call_table *table)
{
	free(table);
}
