#include "gateway/call/notify.h"

#include <math.h>
#include <string.h>

#include "gateway/call/forwarded.h"
#include "gateway/call/relay.h"
#include "gateway/call/subscriber.h"
#include "gateway/call/task.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "lib/base/json_text.h"

enum { NO_PROGRESS = -1 }; /* the progress value of a log message */

/* Progress must increase (MCP 2025-11-25, "Progress"), but servers repeat a value as a keepalive.
 * Return the value that such a notification gets. The step is too small to display, and leaves room
 * for thousands of values from send_bare_keepalive(). */
static double keepalive_value(double previous)
{
	return previous < 0 ? 0 : previous + fmax(1e-9, previous * 1e-12);
}

/* Send a progress notification without its message, and with the least value that is new to s. */
static void send_bare_keepalive(struct subscriber *s, struct bytes_view text)
{
	json_auto_t *notification = rpc_parse_trusted(text.at, text.len, NULL);
	json_t *token = json_object_get(json_object_get(notification, "params"), "progressToken");
	json_t *total = json_object_get(json_object_get(notification, "params"), "total");
	const double progress = nextafter(s->progress, INFINITY);
	json_t *params = json_pack("{s:O, s:f, s:O*}", "progressToken", token, "progress", progress,
	                           "total", total);
	AUTO_BUF bare = buf_with_limit(SIZE_MAX);

	if (params == NULL)
		return;
	rpc_put_request(&bare, NULL, "notifications/progress", params);
	if (buf_status(&bare) != ST_OK)
		return;
	s->progress = progress;
	s->ops->send(s, buf_view(&bare), true);
}

/* A call that restarts after a failover reports progress that the client has already seen. That is
 * not sent again, but each notification must still restart the client's timeout. */
static void send_progress(struct subscriber *s, double progress, struct bytes_view text)
{
	if (progress > s->progress) {
		s->progress = progress;
		s->ops->send(s, text, true);
	} else {
		send_bare_keepalive(s, text);
	}
}

static void notify_subscribers(struct gateway_call *call, double progress, struct bytes_view text)
{
	QUEUE_EACH (struct subscriber, s, &call->subscribers, link) {
		if (progress >= 0)
			send_progress(s, progress, text);
		else
			s->ops->send(s, text, false);
	}
}

static void add_to_batch(struct buf *batch, double progress, struct bytes_view text)
{
	buf_bytes(batch, &progress, sizeof progress);
	buf_bytes32(batch, text.at, text.len);
}

static bool next_notification(struct cursor *c, double *ret_progress, struct bytes_view *ret_text)
{
	const uint8_t *progress;

	if (cursor_bytes(c, sizeof(double), &progress) != ST_OK ||
	    cursor_bytes32(c, ret_text) != ST_OK)
		return false;
	memcpy(ret_progress, progress, sizeof *ret_progress);
	return true;
}

static void send_batch(struct gateway_call *call, struct bytes_view batch)
{
	struct cursor c = cursor_of(batch.at, batch.len);
	struct bytes_view text;
	double progress;

	while (next_notification(&c, &progress, &text))
		notify_subscribers(call, progress, text);
	if (batch.len > 0)
		relay_send(call, FORWARD_NOTIFY, 0, batch);
}

void gateway_call_send_held_notifications(struct gateway_call *call)
{
	send_batch(call, buf_view(&call->notifications));
	buf_close(&call->notifications);
	buf_init(&call->notifications, SIZE_MAX);
}

static bool must_hold(const struct gateway_call *call)
{
	return call->replication != CALL_JOURNALED && call->client.can_resume;
}

static bool holds_enough(const struct gateway_call *call)
{
	return call->notifications.len >= NOTIFICATION_BUFFER_PAUSE;
}

/* Return whether the call can still end within JOURNAL_DELAY_MS. If so, the owner of a forwarded
 * one needs the timer that gateway_call_defer_journal() has skipped. */
static bool may_be_fast(struct gateway_call *call)
{
	const int64_t age_us = frontend_now_us(call->gateway->frontend) - call->received_us;

	if (queue_empty(&call->timer.link))
		return false;
	if (call->is_slow && queue_empty(&call->subscribers) && age_us < JOURNAL_DELAY_MS * 1000L) {
		call->is_slow = false;
		timer_queue_add(call->gateway->calls->timers, &call->timer);
	}
	return !call->is_slow;
}

/* Returns true if the call needs its journal now. */
static bool emit_notification(struct gateway_call *call, double progress, struct bytes_view text)
{
	if (!gateway_call_has_listeners(call))
		return false;
	if (call->notifications.len + text.len > NOTIFICATION_BUFFER_MAX)
		gateway_call_send_held_notifications(call);
	add_to_batch(&call->notifications, progress, text);
	if (must_hold(call))
		return !may_be_fast(call) || holds_enough(call);
	gateway_call_send_held_notifications(call);
	return false;
}

/* An owner that sends this much without a journal could not get one. */
void gateway_call_receive_notifications(struct gateway_call *call, struct bytes_view batch)
{
	if (must_hold(call) && call->notifications.len + batch.len < NOTIFICATION_BUFFER_PAUSE) {
		buf_bytes(&call->notifications, batch.at, batch.len);
		return;
	}
	gateway_call_send_held_notifications(call);
	send_batch(call, batch);
}

bool gateway_call_is_congested(const struct gateway_call *call)
{
	if (call->replication == CALL_JOURNALING && holds_enough(call))
		return true;
	return !queue_empty(&call->relays) && !queue_empty(&call->gateway->calls->backlog.messages);
}

void gateway_call_flush_notifications(struct gateway_call *call)
{
	const bool at_provider = gateway_call_is_at_provider(call);

	if (holds_enough(call) && at_provider) {
		struct provider *provider = call->invocation.entry->provider;

		if (provider->resume != NULL)
			provider->resume(provider, &call->invocation);
	}
	if (call->replication == CALL_JOURNALED || holds_enough(call))
		gateway_call_send_held_notifications(call);
}

/* Return the request's progress token, or NULL if it did not request progress. Any later request of
 * a sessionless call may do so, and its subscriber substitutes that token. */
static json_t *progress_token(const struct gateway_call *call)
{
	if (call->client.sessionless)
		return json_null();
	return json_object_get(json_object_get(call->invocation.params, "_meta"), "progressToken");
}

/* Takes ownership of params. */
static bool emit_message(struct gateway_call *call, double progress, const char *method,
                         json_t *params)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	rpc_put_request(&text, NULL, method, params);
	return buf_status(&text) == ST_OK && emit_notification(call, progress, buf_view(&text));
}

/* The progress token of a task stays valid while its client polls. These notifications pass through
 * the Raft log, so their rate is limited. Takes ownership of params. */
static void notify_task_progress(struct gateway_call *call, json_t *params)
{
	enum { INTERVAL_US = 100000 };
	const int64_t now_us = frontend_now_us(call->gateway->frontend);

	if (now_us - call->progress_us < INTERVAL_US) {
		json_decref(params);
		return;
	}
	call->progress_us = now_us;
	task_notify(call, "notifications/progress", params);
}

/* Store the progress of params in *ret, after raising it above previous if necessary. Returns false
 * if it is not a number or cannot be raised. */
static bool make_increasing(json_t *params, double previous, double *ret)
{
	if (!payload_number(json_object_get(params, "progress"), ret))
		return false;
	if (*ret >= 0 && *ret > previous)
		return true;
	*ret = keepalive_value(previous);
	return json_object_set_new(params, "progress", json_real(*ret)) == 0;
}

bool gateway_call_progress(struct gateway_call *call, json_t *params)
{
	json_t *token = progress_token(call);
	double done;

	if (token == NULL || !make_increasing(params, call->progress, &done)) {
		json_decref(params);
		return false;
	}
	call->progress = done;
	(void)json_object_set(params, "progressToken", token);
	if (call->is_task && !call->client.sessionless && !gateway_call_has_listeners(call)) {
		notify_task_progress(call, params);
		return false;
	}
	return emit_message(call, done, "notifications/progress", params);
}

bool gateway_call_log(struct gateway_call *call, json_t *params)
{
	const char *name = json_get_str(params, "level");
	const unsigned level = mcp_log_level_parse(name);

	if (level > 7 || level < call->session.log_level) {
		json_decref(params);
		return false;
	}
	return emit_message(call, NO_PROGRESS, "notifications/message", params);
}
