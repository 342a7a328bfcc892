/* Lifecycle and event handling of an upstream instance: one stdio process or one HTTP session. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/principal.h"
#include "mcp/client/client.h"
#include "mcp/jsonrpc.h"
#include "mcp/params.h"
#include "os/subprocess_watchdog.h"
#include "upstream/internal.h"
#include "upstream/output.h"
#include "upstream/secrets.h"
#include "upstream/transport.h"
#include "upstream/user_values.h"

enum {
	LOGGED_LINE_MAX = 255, /* bytes of a method name that are logged */
	LINE_COST = 4096,      /* per-line processing overhead, charged in bytes */
	/* Log and progress output that may accompany each response without counting as a flood. */
	RESPONSE_ALLOWANCE = 16 * LINE_COST,
	/* Per instance. So that the others cannot lock it out, each principal may have
	 * SUBSCRIPTIONS_GUARANTEED even if that exceeds the limit. */
	SUBSCRIPTIONS_MAX = 16384,
	SUBSCRIPTIONS_GUARANTEED = 256,
};

/* --- Subscriptions and backoff --------------------------------------------------------------- */

static void send_subscription(struct instance *inst, const char *uri, bool subscribe)
{
	const struct upstream *up = inst->upstream;

	mcp_client_set_subscription(inst->client, uri, subscribe,
	                            upstream_set_now_ms(up->set) + up->timeout_ms);
}

/* Remove uri from a principal's set, if it is there. uri may be the key in that set. */
static void drop_subscription(struct instance *inst, json_t *own, const char *uri)
{
	json_t *holders = json_object_get(inst->subscriptions, uri);

	if (json_object_get(own, uri) == NULL)
		return;
	if (json_integer_value(holders) > 1) {
		(void)json_integer_set(holders, json_integer_value(holders) - 1);
	} else {
		if (instance_is_ready(inst))
			send_subscription(inst, uri, false);
		(void)json_object_del(inst->subscriptions, uri);
	}
	(void)json_object_del(own, uri);
}

static bool is_at_subscription_limit(const struct instance *inst, const char *principal, size_t n)
{
	if (n >= UPSTREAM_USER_SUBSCRIPTIONS_MAX && principal_is_user(principal, strlen(principal)))
		return true;
	return n >= SUBSCRIPTIONS_GUARANTEED &&
	       json_object_size(inst->subscriptions) >= SUBSCRIPTIONS_MAX;
}

/* An instance with several clients stays subscribed after they have left, so the principal's least
 * recently requested subscription is dropped at the limit. */
static void add_subscription(struct instance *inst, const char *principal, json_t *own,
                             const char *uri)
{
	const bool repeated = json_object_del(own, uri) == 0; /* it moves to the end */
	const json_int_t holders = json_integer_value(json_object_get(inst->subscriptions, uri));

	if (!repeated && is_at_subscription_limit(inst, principal, json_object_size(own)))
		drop_subscription(inst, own, json_object_iter_key(json_object_iter(own)));
	if (json_object_set_new(own, uri, json_true()) == 0 && !repeated)
		(void)json_object_set_new(inst->subscriptions, uri, json_integer(holders + 1));
	if (instance_is_ready(inst))
		send_subscription(inst, uri, true);
}

void instance_set_subscription(struct instance *inst, const char *principal, const char *uri,
                               bool subscribe)
{
	json_t *own = json_object_get(inst->subscribers, principal);

	if (own == NULL) {
		own = json_object();
		if (json_object_set_new_nocheck(inst->subscribers, principal, own) != 0)
			return;
	}
	if (subscribe)
		add_subscription(inst, principal, own, uri);
	else
		drop_subscription(inst, own, uri);
	if (instance_is_ready(inst))
		instance_process_events(inst);
}

void upstream_backoff_record_failure(struct upstream_backoff *backoff, int64_t now_ms,
                                     const char *reason)
{
	const unsigned doublings = backoff->failures == 0 ? 0 : backoff->failures - 1;
	int64_t delay_ms = backoff->failures == 0 ? 0 : UPSTREAM_BACKOFF_MAX_MS;

	if (backoff->failures > 0 && doublings < 6)
		delay_ms = (int64_t)1000 << doublings;
	backoff->failures++;
	backoff->failed_at_ms = now_ms;
	backoff->retry_at_ms = now_ms + delay_ms;
	(void)snprintf(backoff->reason, sizeof backoff->reason, "%s", reason);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

#define TO(state) (1U << INSTANCE_##state)

static const unsigned transitions[INSTANCE_STATES] = {
    [INSTANCE_STOPPED] = TO(STOPPED) | TO(QUEUED) | TO(STARTING),
    [INSTANCE_QUEUED] = TO(STOPPED) | TO(STARTING),
    [INSTANCE_STARTING] = TO(STOPPED) | TO(READY),
    [INSTANCE_READY] = TO(STOPPED),
};

static bool has_sent_calls(const struct instance *inst)
{
	for (struct queue *pos = inst->calls.next; pos != &inst->calls; pos = pos->next) {
		if (CONTAINER_OF(pos, struct upstream_call, link)->request_id != 0)
			return true;
	}
	return false;
}

/* Return whether the instance has exactly the resources of its state. Request IDs and timeouts
 * belong to the MCP client, so no call may have been sent unless there is one. */
static bool invariant_holds(const struct instance *inst)
{
	if (instance_is_running(inst))
		return inst->client != NULL && inst->transport != NULL;
	if (inst->client != NULL || inst->transport != NULL)
		return false;
	if (instance_is_queued(inst))
		return inst->process != NULL && !has_sent_calls(inst);
	return inst->process == NULL && queue_empty(&inst->calls);
}

static void enter_state(struct instance *inst, enum instance_state next)
{
	assert((transitions[inst->state] & 1U << next) != 0);
	/* A new MCP client must not inherit request IDs. */
	assert(next != INSTANCE_STARTING || !has_sent_calls(inst));
	inst->state = next;
	assert(invariant_holds(inst));
}

void instance_stop(struct instance *inst)
{
	const bool keeps_state = remote_session_stop(inst);

	if (inst->transport != NULL)
		transport_close(inst->transport);
	instance_output_stop(inst);
	process_pool_release(inst);
	mcp_client_free(inst->client);
	json_array_clear(inst->input_requests);
	inst->transport = NULL;
	inst->client = NULL;
	inst->abandoned_until_ms = 0;
	inst->lists.received = 0;
	if (inst->has_state && !keeps_state) {
		inst->state_lost = inst->state_lost || !inst->upstream->shared;
		inst->has_state = false;
	}
	if (inst->disposal == INSTANCE_RESTART)
		inst->disposal = INSTANCE_KEEP;
	enter_state(inst, INSTANCE_STOPPED);
}

void instance_retire(struct instance *inst)
{
	if (instance_is_idle(inst))
		instance_stop(inst);
	else if (inst->disposal == INSTANCE_KEEP)
		inst->disposal = INSTANCE_RESTART;
}

void instance_detach(struct instance *inst)
{
	inst->disposal = INSTANCE_DISCARD;
	inst->lists.storing = false; /* the outcome is reported to its successor */
	if (!instance_is_ready(inst) && !inst->processing)
		instance_interrupt(inst,
		                   "its instance moved to another node. The call did not run; "
		                   "send it again");
}

static bool has_stalled(const struct upstream *up)
{
	return upstream_set_now_ms(up->set) - up->set->last_tick_ms >= SUBPROCESS_WATCHDOG_STALL_MS;
}

/* Return whether another node owns the instance, or may have taken it over. */
static bool is_displaced(const struct instance *inst)
{
	const struct upstream *up = inst->upstream;

	return inst->disposal == INSTANCE_DISCARD ||
	       (up->cluster_wide && (!up->placed_here || has_stalled(up)));
}

/* An instance that runs with its user's credentials can fail to start for reasons of its own, which
 * must not affect other users. */
static bool is_personal(const struct instance *inst)
{
	return inst->assigned && inst->upstream->user_templates != NULL;
}

static bool is_repeatable(const struct upstream_call *uc)
{
	return uc->call->entry->read_only || uc->not_executed;
}

/* Resend a call that is read-only or was not executed, restarting the instance if necessary. A call
 * is retried at most once, and not while an input request is pending. Returns true if it was
 * resent. */
static bool retry_call(struct upstream_call *uc, bool input_pending)
{
	struct instance *inst = uc->instance;
	char reason[UPSTREAM_REASON_MAX];

	if (uc->retried || input_pending || !is_repeatable(uc) || !instance_start(inst, reason))
		return false;
	uc->retried = true;
	queue_remove(&uc->link);
	queue_push(&inst->calls, &uc->link);
	return upstream_call_send(uc);
}

/* Stop the instance and resolve all of its calls, which are retried on a new process or session if
 * restart is true. The caller has set inst->processing, because ending a call can end its client's
 * session. */
static void stop_with_calls(struct instance *inst, bool restart, const char *reason)
{
	struct queue *front;
	struct queue calls;

	queue_init(&calls);
	while ((front = queue_front(&inst->calls)) != NULL) {
		struct upstream_call *uc = CONTAINER_OF(front, struct upstream_call, link);

		uc->not_executed = uc->not_executed || !instance_is_ready(inst);
		uc->lost_input = uc->input_id != 0;
		uc->request_id = uc->input_id = 0;
		queue_remove(front);
		queue_push(&calls, front);
	}
	instance_stop(inst);
	while ((front = queue_front(&calls)) != NULL) {
		struct upstream_call *uc = CONTAINER_OF(front, struct upstream_call, link);

		if (uc->result != NULL)
			upstream_call_finish(uc);
		else if (is_displaced(inst) && is_repeatable(uc))
			upstream_call_relocate(uc, reason);
		else if (!restart || !retry_call(uc, uc->lost_input))
			upstream_call_abort(uc, reason);
	}
}

/* Handle an instance that exited or became unusable: stop it, then retry or fail its calls. */
static void handle_failure(struct instance *inst, const char *cause)
{
	struct upstream *up = inst->upstream;
	const bool was_ready = instance_is_ready(inst);
	char reason[UPSTREAM_REASON_MAX];

	(void)snprintf(reason, sizeof reason, "%s", cause);
	instance_output_fail(inst, reason);
	up->restarts++;
	upstream_backoff_record_failure(was_ready || is_personal(inst) ? &inst->backoff
	                                                               : &up->backoff,
	                                upstream_set_now_ms(up->set), reason);
	if (up->url != NULL && !is_personal(inst)) {
		up->lists_fetched = false;
		up->refreshed_ms -= UPSTREAM_REFRESH_MS;
	}
	stop_with_calls(inst, was_ready, reason);
}

void instance_fail(struct instance *inst, const char *reason)
{
	const bool was_processing = inst->processing;

	inst->processing = true;
	handle_failure(inst, reason);
	inst->processing = was_processing;
	instance_process_events(inst);
}

void instance_interrupt(struct instance *inst, const char *reason)
{
	const bool was_processing = inst->processing;

	inst->processing = true;
	stop_with_calls(inst, false, reason);
	inst->processing = was_processing;
	instance_process_events(inst);
}

void instance_call_finished(struct instance *inst)
{
	inst->last_used_ms = upstream_set_now_ms(inst->upstream->set);
	if (instance_is_ready(inst) && inst->calls_finished++ == 0)
		inst->first_used_ms = inst->last_used_ms;
	process_pool_notify(inst);
	if (instance_is_queued(inst) && queue_empty(&inst->calls) &&
	    json_object_size(inst->subscriptions) == 0)
		instance_stop(inst);
}

/* Stop reading while unsolicited output exceeds the budget, so that a flooding upstream cannot
 * monopolize the HTTP thread. */
static void update_throttle(struct instance *inst)
{
	const bool over_budget = inst->output_bytes > inst->output_budget;

	if (inst->transport == NULL || over_budget == inst->throttled)
		return;
	inst->throttled = over_budget;
	transport_pause(inst->transport, over_budget);
}

/* The current message answers a pending request. Clients determine the rate of those, so it does
 * not count against the budget. */
static void refund_response(struct instance *inst)
{
	const size_t refund = inst->message_cost + RESPONSE_ALLOWANCE;

	inst->output_bytes -= inst->output_bytes < refund ? inst->output_bytes : refund;
	inst->message_cost = 0;
}

/* Start a new throttling interval. The budget is halved for as long as the upstream exceeds it,
 * because the HTTP thread has other connections to serve. */
static void reset_output_budget(struct instance *inst)
{
	const bool over_budget = inst->output_bytes > inst->output_budget;

	inst->output_bytes = 0;
	if (over_budget && inst->output_budget > UPSTREAM_OUTPUT_BUDGET_MIN)
		inst->output_budget /= 2;
	else if (!over_budget && inst->output_budget < UPSTREAM_OUTPUT_BUDGET_MAX)
		inst->output_budget *= 2;
	update_throttle(inst);
}

static void on_message(void *arg, const struct mcp_incoming *message)
{
	struct instance *inst = arg;

	/* A sessionless upstream was replaced by one with sessions. Stop before the handshake
	 * completes and releases the queued calls. */
	if (instance_would_share_session(inst)) {
		inst->upstream->sessionless = false;
		mcp_client_fail(inst->client, UPSTREAM_SESSION_REQUIRED);
	}
	inst->message_cost =
	    (message->oversized != NULL ? MCP_CLIENT_LINE_MAX : message->text.len) + LINE_COST;
	inst->output_bytes += inst->message_cost;
	if (!instance_is_ready(inst) && !transport_has_state(inst->transport))
		mcp_client_set_sessionless(inst->client);
	mcp_client_feed_message(inst->client, upstream_set_now_ms(inst->upstream->set), message);
	instance_process_events(inst);
	inst->message_cost = 0;
	update_throttle(inst);
}

static void log_output(struct upstream *up, const char *prefix, const char *line, size_t len)
{
	if (upstream_may_log_output(up))
		upstream_log(up, UPSTREAM_LOG_INFO, "%s%.*s", prefix, (int)len, line);
}

static void on_request_failed(void *arg, uint64_t request, const char *reason, bool not_executed)
{
	struct instance *inst = arg;

	remote_session_on_request_failed(inst);
	mcp_client_fail_request(inst->client, upstream_set_now_ms(inst->upstream->set), request,
	                        reason, not_executed);
	instance_process_events(inst);
}

/* Replace a session that expired before this node could continue it. No call was sent in it. */
static void replace_session(struct instance *inst, const char *reason)
{
	const bool was_processing = inst->processing;
	char ignored[UPSTREAM_REASON_MAX];

	for (struct queue *pos = inst->calls.next; pos != &inst->calls; pos = pos->next)
		CONTAINER_OF(pos, struct upstream_call, link)->retried = false;
	inst->processing = true;
	stop_with_calls(inst, true, reason);
	if (json_object_size(inst->subscriptions) > 0)
		(void)instance_start(inst, ignored);
	inst->processing = was_processing;
	instance_process_events(inst);
}

static void on_close(void *arg, const char *reason, uint64_t unexecuted_id)
{
	struct instance *inst = arg;
	struct upstream_call *uc =
	    unexecuted_id == 0 ? NULL : instance_find_call(inst, unexecuted_id);
	const bool expired_earlier = remote_session_on_close(inst);

	inst->transport = NULL;
	if (uc != NULL)
		uc->not_executed = true;
	if (expired_earlier)
		replace_session(inst, reason);
	else
		instance_fail(inst, reason);
}

static const char *start_blocked_reason(const struct instance *inst, int64_t now_ms)
{
	if (is_displaced(inst))
		return "cannot start upstream: this node stalled or lost contact with the cluster, "
		       "and another node may have taken it over";
	if (now_ms < inst->backoff.retry_at_ms)
		return inst->backoff.reason;
	if (is_personal(inst))
		return inst->user_values == NULL ? "the user's credentials have changed. The call "
		                                   "did not run; send it again"
		                                 : NULL;
	return now_ms < inst->upstream->backoff.retry_at_ms ? inst->upstream->backoff.reason : NULL;
}

static struct mcp_client_config client_config(struct upstream *up, const struct affinity_key *owner)
{
	const struct upstream_set_ops *ops = &up->set->ops;

	return (struct mcp_client_config){
	    .accepts_input_requests = !up->shared,
	    .roots = up->forward_roots,
	    .timeout_ms = up->timeout_ms,
	    .capabilities = owner == NULL || owner->is_principal
	                        ? NULL
	                        : ops->client_capabilities(ops->arg, &up->provider, owner)};
}

json_t *instance_capabilities(struct upstream *up, const struct affinity_key *owner)
{
	const struct mcp_client_config config = client_config(up, owner);

	return mcp_client_capabilities(&config);
}

/* Enter INSTANCE_STARTING. If this returns false, the caller must stop the instance. */
static bool open_transport(struct instance *inst, char ret_reason[UPSTREAM_REASON_MAX])
{
	struct upstream *up = inst->upstream;
	const int64_t now_ms = upstream_set_now_ms(up->set);
	const struct transport_ops ops = {.arg = inst,
	                                  .on_message = on_message,
	                                  .on_stderr = instance_output_line,
	                                  .request_group = instance_request_group,
	                                  .on_request_failed = on_request_failed,
	                                  .on_close = on_close};
	struct mcp_client_config client = client_config(up, inst->assigned ? &inst->owner : NULL);
	enum status st;

	client.redact = secrets_redact_instance;
	client.redact_arg = inst;
	client.resume_after_id = remote_session_start(inst);
	(void)snprintf(ret_reason, UPSTREAM_REASON_MAX, "%s", status_text(ST_NOMEM));
	st = mcp_client_new(&client, now_ms, &inst->client);
	if (st == ST_OK)
		st = up->url != NULL
		         ? transport_open_http(inst, &ops, &inst->transport, ret_reason)
		         : transport_open_stdio(inst, &ops, &inst->transport, ret_reason);
	if (st == ST_OK) {
		if (up->url == NULL) {
			process_pool_spawned(inst, transport_stdio_pid(inst->transport));
			instance_output_start(inst, transport_stdio_pid(inst->transport));
		}
		inst->started_ms = now_ms;
		inst->output_bytes = 0;
		inst->output_budget = UPSTREAM_OUTPUT_BUDGET_MAX;
		inst->throttled = false;
		enter_state(inst, INSTANCE_STARTING);
		return true;
	}
	mcp_client_free(inst->client);
	inst->client = NULL;
	instance_output_fail(inst, ret_reason);
	upstream_backoff_record_failure(is_personal(inst) ? &inst->backoff : &up->backoff, now_ms,
	                                ret_reason);
	return false;
}

bool instance_start(struct instance *inst, char ret_reason[UPSTREAM_REASON_MAX])
{
	const char *blocked = start_blocked_reason(inst, upstream_set_now_ms(inst->upstream->set));
	enum status st;

	if (inst->state != INSTANCE_STOPPED)
		return true;
	if (blocked != NULL) {
		(void)snprintf(ret_reason, UPSTREAM_REASON_MAX, "%s", blocked);
		return false;
	}
	st = inst->upstream->url != NULL ? ST_OK : process_pool_request(inst);
	if (st == ST_AGAIN)
		enter_state(inst, INSTANCE_QUEUED);
	else if (st != ST_OK)
		(void)snprintf(ret_reason, UPSTREAM_REASON_MAX, "%s", status_text(st));
	else if (!open_transport(inst, ret_reason))
		instance_stop(inst);
	return inst->state != INSTANCE_STOPPED;
}

void instance_launch(struct instance *inst)
{
	const char *blocked = start_blocked_reason(inst, upstream_set_now_ms(inst->upstream->set));
	char reason[UPSTREAM_REASON_MAX];
	struct queue *pos;
	struct queue *next;
	bool sent = true;

	if (inst->upstream->url != NULL) /* a reload changed the transport in the meantime */
		process_pool_release(inst);
	if (blocked != NULL)
		(void)snprintf(reason, sizeof reason, "%s", blocked);
	if (blocked != NULL || !open_transport(inst, reason)) {
		instance_interrupt(inst, reason);
		return;
	}
	QUEUE_EACH (pos, next, &inst->calls)
		sent = sent && upstream_call_send(CONTAINER_OF(pos, struct upstream_call, link));
	if (sent)
		instance_process_events(inst);
	else
		instance_interrupt(inst, status_text(ST_NOMEM));
}

/* Each resource update reaches all nodes through the Raft log, so updates are coalesced and
 * published once per tick (ten times per second). */
static void flush_resource_updates(struct instance *inst)
{
	const struct upstream_set_ops *ops = &inst->upstream->set->ops;
	const char *uri;
	json_t *value;

	json_object_foreach (inst->updated_uris, uri, value)
		ops->on_notification(ops->arg, &inst->upstream->provider,
		                     inst->assigned ? &inst->owner : NULL,
		                     json_pack("{s:s}", "uri", uri));
	json_object_clear(inst->updated_uris);
}

static bool idle_timeout_expired(const struct instance *inst, int64_t now_ms)
{
	const struct upstream *up = inst->upstream;

	return !up->shared && up->idle_timeout_ms > 0 && instance_is_ready(inst) &&
	       (inst->assigned || up->lists_fetched) &&
	       now_ms - inst->last_used_ms >= up->idle_timeout_ms;
}

void instance_tick(struct instance *inst, int64_t now_ms)
{
	remote_session_tick(inst, now_ms);
	assert(invariant_holds(inst));
	if (!instance_is_running(inst))
		return;
	reset_output_budget(inst);
	flush_resource_updates(inst);
	inst->notifications = 0;
	instance_store_overrides(inst, now_ms);
	instance_flush_held_results(inst, now_ms);
	mcp_client_tick(inst->client, now_ms);
	instance_process_events(inst);
	if (inst->transport != NULL)
		transport_tick(inst->transport);
	if (instance_is_running(inst) && instance_is_idle(inst) &&
	    (inst->disposal == INSTANCE_RESTART || idle_timeout_expired(inst, now_ms)))
		instance_stop(inst);
}

/* --- Events from the upstream ---------------------------------------------------------------- */

/* Deliver a log message through the recipient's newest call, or drop it if there is none. */
static void forward_log_message(struct instance *inst, const struct mcp_client_event *e)
{
	const uint64_t client = instance_find_recipient(inst, e->origin);

	for (struct queue *pos = inst->calls.prev; pos != &inst->calls; pos = pos->prev) {
		const struct upstream_call *uc = CONTAINER_OF(pos, struct upstream_call, link);
		json_t *params;

		if (uc->client != client)
			continue;
		params = secrets_redact_json(inst, e->value);
		if (params != NULL)
			call_relay_log(uc->call, params);
		return;
	}
}

/* The recipient is fixed on arrival, because the calls in flight may change while it is queued. */
static void queue_input_request(struct instance *inst, const struct mcp_client_event *e)
{
	const uint64_t client = instance_find_recipient(inst, e->origin);
	const char *method = json_string_value(json_object_get(e->value, "method"));

	if (client == CLIENT_UNKNOWN && !queue_empty(&inst->calls))
		log_output(inst->upstream,
		           "rejected a request that cannot be attributed to one client: ", method,
		           strnlen(method, LOGGED_LINE_MAX));
	(void)json_array_append_new(inst->input_requests,
	                            json_pack("{s:I, s:I, s:O}", "number", (json_int_t)e->request,
	                                      "client", (json_int_t)client, "asked", e->value));
}

/* Only a session's instance has a single client to notify. Notifications reach its stream through
 * the Raft log, so their size and rate are limited. */
static void forward_notification(struct instance *inst, const json_t *message)
{
	enum { PER_TICK_MAX = 4, BYTES_MAX = 16 << 10 };
	const struct upstream_set_ops *ops = &inst->upstream->set->ops;
	const char *method = json_string_value(json_object_get(message, "method"));
	struct buf text;

	/* A cancellation refers to an ID that only the gateway knows. */
	if (method == NULL || !inst->assigned || inst->owner.is_principal ||
	    strcmp(method, "notifications/cancelled") == 0 ||
	    strncmp(method, "notifications/subscriptions/", 28) == 0 ||
	    !mcp_method_is_plain(method) || inst->notifications++ >= PER_TICK_MAX)
		return;
	buf_init(&text, BYTES_MAX);
	rpc_put_value(&text, message);
	if (buf_status(&text) == ST_OK)
		ops->on_notification(ops->arg, &inst->upstream->provider, &inst->owner,
		                     json_deep_copy(message));
	buf_close(&text);
}

/* Handle a completed handshake. init_result is the upstream's result for initialize. */
static void on_ready(struct instance *inst, const json_t *init_result)
{
	const char *version = json_string_value(
	    json_object_get(json_object_get(init_result, "serverInfo"), "version"));
	const char *uri;
	json_t *value;

	json_object_foreach (inst->subscriptions, uri, value)
		send_subscription(inst, uri, true);
	enter_state(inst, INSTANCE_READY);
	inst->last_used_ms = upstream_set_now_ms(inst->upstream->set);
	process_pool_notify(inst);
	inst->upstream->sessionless = !transport_has_state(inst->transport);
	if (remote_session_on_ready(inst, init_result)) {
		(void)snprintf(inst->upstream->version, sizeof inst->upstream->version, "%s",
		               version == NULL ? "" : version);
		upstream_record_handshake(inst, init_result);
	}
	if (!is_personal(inst))
		inst->upstream->backoff.failures = 0;
	upstream_log(inst->upstream, UPSTREAM_LOG_INFO, "ready after %" PRId64 " ms",
	             upstream_set_now_ms(inst->upstream->set) - inst->started_ms);
}

/* Deliver progress, a result or an error to a call. uc is NULL if the call has already finished. */
static void handle_call_event(struct upstream_call *uc, const struct mcp_client_event *e)
{
	json_t *value;

	if (uc == NULL)
		return;
	uc->made_progress = uc->made_progress || e->type == CLIENT_EV_PROGRESS;
	if (e->type == CLIENT_EV_PROGRESS) {
		call_relay_progress(uc->call, json_incref(e->value));
		return;
	}
	value = e->type == CLIENT_EV_RESULT ? secrets_redact_result(uc->instance, e->value)
	                                    : secrets_redact_json(uc->instance, e->value);
	if (value == NULL && e->value != NULL)
		upstream_call_abort(uc, status_text(ST_NOMEM));
	else if (e->type == CLIENT_EV_RESULT)
		upstream_call_handle_result(uc, value);
	else
		upstream_call_handle_error(uc, value);
	json_decref(value);
}

static void handle_lists(struct instance *inst, const struct mcp_client_event *e)
{
	if (e->reason[0] != '\0' && !inst->assigned)
		upstream_log(inst->upstream, UPSTREAM_LOG_WARNING, "%s", e->reason);
	instance_handle_lists(inst, e->value);
}

/* Handle a request whose response will never arrive. A read-only call is retried on the same
 * transport. */
static void handle_lost_request(struct upstream_call *uc, const struct mcp_client_event *e)
{
	char reason[UPSTREAM_REASON_MAX];

	if (uc == NULL)
		return;
	(void)snprintf(reason, sizeof reason, "%s", e->reason);
	secrets_redact_instance(uc->instance, reason, sizeof reason);
	uc->not_executed = e->not_executed;
	if (!e->not_executed)
		upstream_call_mark_abandoned(uc);
	if (e->not_executed || !retry_call(uc, uc->input_id != 0))
		upstream_call_abort(uc, reason);
}

/* The subscriptions of an instance with several clients are not replayed to a new owner, but remain
 * in effect in a continued session. Only the upstream knows them, so their rate is limited. */
static bool is_subscribed(const struct instance *inst, const char *uri)
{
	enum { INHERITED_PER_TICK_MAX = 16 };

	if (json_object_get(inst->subscriptions, uri) != NULL)
		return true;
	return inst->remote.continued && (!inst->assigned || inst->owner.is_principal) &&
	       uri != NULL && strlen(uri) <= CATALOG_NAME_MAX &&
	       json_object_size(inst->updated_uris) < INHERITED_PER_TICK_MAX &&
	       upstream_allows(inst->upstream, CATALOG_RESOURCE, uri);
}

static void handle_event(struct instance *inst, const struct mcp_client_event *e)
{
	switch (e->type) {
	case CLIENT_EV_SEND:
		transport_send(inst->transport, e->message);
		break;
	case CLIENT_EV_READY:
		on_ready(inst, e->value);
		break;
	case CLIENT_EV_LISTS:
		handle_lists(inst, e);
		break;
	case CLIENT_EV_NOTIFICATION:
		forward_notification(inst, e->value);
		break;
	case CLIENT_EV_RESULT:
	case CLIENT_EV_ERROR:
		refund_response(inst);
		handle_call_event(instance_find_call(inst, e->request), e);
		break;
	case CLIENT_EV_PROGRESS:
		handle_call_event(instance_find_call(inst, e->request), e);
		break;
	case CLIENT_EV_REQUEST_LOST:
		handle_lost_request(instance_find_call(inst, e->request), e);
		break;
	case CLIENT_EV_LOG:
		forward_log_message(inst, e);
		break;
	case CLIENT_EV_INPUT_REQUEST:
		queue_input_request(inst, e);
		break;
	case CLIENT_EV_RESOURCE_UPDATED:
		if (is_subscribed(inst, json_string_value(e->value)))
			(void)json_object_set_new(inst->updated_uris, json_string_value(e->value),
			                          json_true());
		break;
	case CLIENT_EV_INVALID_LINE:
		log_output(inst->upstream, "ignoring non-MCP output: ", e->reason,
		           strlen(e->reason));
		break;
	case CLIENT_EV_FAILED:
		handle_failure(inst, e->reason);
		break;
	}
}

void instance_process_events(struct instance *inst)
{
	struct mcp_client_event e;

	if (inst->processing)
		return;
	inst->processing = true;
	while (inst->client != NULL) {
		if (mcp_client_next_event(inst->client, &e))
			handle_event(inst, &e);
		else if (!instance_dispatch_input_request(inst) && !remote_session_advance(inst))
			break;
	}
	inst->processing = false;
}
