/* Progress and log notifications emitted by a running call.
 *
 * Notifications are replicated only if the client is connected to another node. They are then
 * written to the journal in batches, and the entry node reads them from there. */
#include <string.h>

#include "gateway/call/call.h"

enum {
	FLUSH_INTERVAL_MIN_US = 100000, /* minimum interval between journaled batches */
	FLUSH_INTERVAL_MAX_US = 5000000,
	/* the interval is the call's age divided by this, so that long calls write few events */
	FLUSH_AGE_DIVISOR = 20,
};

static void send_notification(struct subscriber *s, struct bytes_view text, double progress)
{
	if (progress >= 0)
		s->last.progress = progress;
	response_start_sse(s->response);
	response_send_event(s->response,
	                    mcp_supports_resumption(s->call->session.version) ? &s->last : NULL, -1,
	                    text);
}

/* Send a progress notification with the subscriber's own progress token. Each sessionless request
 * that delivers input responses has a different token than the original request. Sends nothing if
 * it has no token. */
static void send_progress_with_token(struct subscriber *s, struct bytes_view text, double progress)
{
	json_t *message = rpc_parse_trusted(text.at, text.len, NULL);
	struct buf rewritten;

	buf_init(&rewritten, SIZE_MAX);
	if (s->response->progress_token != NULL &&
	    json_object_set(json_object_get(message, "params"), "progressToken",
	                    s->response->progress_token) == 0)
		rpc_put_value(&rewritten, message);
	if (rewritten.len > 0 && buf_status(&rewritten) == ST_OK)
		send_notification(s, buf_view(&rewritten), progress);
	buf_close(&rewritten);
	json_decref(message);
}

/* Send a notification to all subscribers, except those that have already seen this event or at
 * least this much progress. event is the journal event that contains it, or 0 if it is not
 * journaled. */
static void notify_subscribers(struct gateway_call *x, uint64_t event, double progress,
                               struct bytes_view text)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &x->subscribers) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, call_link);

		if ((progress >= 0 && progress <= s->last.progress) ||
		    (event != 0 && event <= s->last.number))
			continue;
		if (event != 0 && progress >= 0 && s->response->id != NULL)
			send_progress_with_token(s, text, progress);
		else
			send_notification(s, text, progress);
	}
}

/* Buffer a notification for later delivery, or drop it if the buffer is full. */
static void buffer_notification(struct buf *notifications, double progress, struct bytes_view text)
{
	if (text.len + sizeof progress + sizeof(uint32_t) >
	    NOTIFICATION_BUFFER_MAX - notifications->len)
		return;
	buf_bytes(notifications, &progress, sizeof progress);
	buf_u32(notifications, (uint32_t)text.len);
	buf_bytes(notifications, text.at, text.len);
}

static bool next_notification(struct cursor *c, double *ret_progress, struct bytes_view *ret_text)
{
	const uint8_t *progress;
	uint32_t len;

	if (cursor_bytes(c, sizeof(double), &progress) != ST_OK || cursor_u32(c, &len) != ST_OK ||
	    cursor_bytes(c, len, &ret_text->at) != ST_OK)
		return false;
	memcpy(ret_progress, progress, sizeof *ret_progress);
	ret_text->len = len;
	return true;
}

/* Encode a log level as a negative progress value, which distinguishes log messages from progress
 * notifications. Lower values are more severe. */
static double encode_log_level(unsigned level)
{
	return -1.0 - level;
}

static void emit_notification(struct gateway_call *x, double progress, struct bytes_view text)
{
	if (x->speculative) {
		buffer_notification(&x->notifications, progress, text);
		return;
	}
	if (queue_empty(&x->subscribers) && !x->remote)
		return;
	if (!x->remote &&
	    (x->state == CALL_JOURNALED || !mcp_supports_resumption(x->session.version))) {
		notify_subscribers(x, 0, progress, text);
		return;
	}
	buffer_notification(&x->notifications, progress, text);
	if (x->remote && queue_empty(&x->flush_link))
		queue_push(&x->gateway->flush_queue, &x->flush_link);
	gateway_call_start_journal(x);
}

void gateway_call_emit_withheld(struct gateway_call *gc)
{
	struct buf withheld = gc->notifications;
	struct cursor c = cursor_of(withheld.base, withheld.len);
	struct bytes_view text;
	double progress;

	buf_init(&gc->notifications, NOTIFICATION_BUFFER_MAX);
	while (next_notification(&c, &progress, &text)) {
		if (progress >= 0 || progress <= encode_log_level(gc->session.log_level))
			emit_notification(gc, progress, text);
	}
	buf_close(&withheld);
}

void gateway_call_send_notifications(struct gateway_call *gc, struct bytes_view notifications,
                                     uint64_t event)
{
	struct cursor c = cursor_of(notifications.at, notifications.len);
	struct bytes_view text;
	struct queue *pos;
	struct queue *after;
	double progress;

	while (next_notification(&c, &progress, &text))
		notify_subscribers(gc, event, progress, text);
	QUEUE_EACH (pos, after, &gc->subscribers) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, call_link);

		if (s->last.number < event)
			s->last.number = event;
	}
}

/* Return the client's current progress token, or NULL if it did not request progress. Each
 * sessionless request that delivers input responses has its own token. */
static json_t *progress_token(const struct gateway_call *x)
{
	struct queue *front = queue_front(&x->subscribers);

	if (x->session.version == MCP_2026_07_28 && !x->remote)
		return front == NULL ? NULL
		                     : CONTAINER_OF(front, struct subscriber, call_link)
		                           ->response->progress_token;
	return json_object_get(json_object_get(x->call.params, "_meta"), "progressToken");
}

void gateway_call_progress(struct call *c, json_t *params)
{
	struct gateway_call *x = gateway_call_of(c);
	json_t *token = progress_token(x);
	struct buf text;
	double done;

	if (token == NULL || !payload_number(json_object_get(params, "progress"), &done) ||
	    done < 0 || done <= x->progress) {
		json_decref(params);
		return;
	}
	x->progress = done;
	(void)json_object_set(params, "progressToken", token);
	gateway_call_ref(x);
	buf_init(&text, SIZE_MAX);
	rpc_put_request(&text, NULL, "notifications/progress", params);
	if (buf_status(&text) == ST_OK)
		emit_notification(x, done, buf_view(&text));
	buf_close(&text);
	gateway_call_unref(x);
}

void gateway_call_log(struct call *c, json_t *params)
{
	struct gateway_call *x = gateway_call_of(c);
	const char *name = json_string_value(json_object_get(params, "level"));
	const unsigned level = mcp_log_level_parse(name == NULL ? "" : name);
	struct buf text;

	if (level > 7 || level < x->session.log_level) {
		json_decref(params);
		return;
	}
	gateway_call_ref(x);
	buf_init(&text, SIZE_MAX);
	rpc_put_request(&text, NULL, "notifications/message", params);
	if (buf_status(&text) == ST_OK)
		emit_notification(x, encode_log_level(level), buf_view(&text));
	buf_close(&text);
	gateway_call_unref(x);
}

/* --- Forwarding to the entry node ------------------------------------------------------------ */

void gateway_call_journal_notifications(struct gateway_call *gc)
{
	queue_remove(&gc->flush_link);
	if (!gc->remote || gc->notifications.len == 0)
		return;
	gateway_call_append(gc, &(struct journal_event){.type = JOURNAL_NOTIFICATION,
	                                                .payload = buf_view(&gc->notifications)});
	buf_reset(&gc->notifications);
	gc->flushed_us = frontend_now_us(gc->gateway->frontend);
}

void gateway_flush_notifications(struct gateway *gw)
{
	const int64_t now_us = frontend_now_us(gw->frontend);
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &gw->flush_queue) {
		struct gateway_call *x = CONTAINER_OF(pos, struct gateway_call, flush_link);
		int64_t interval_us = (now_us - x->dispatched_us) / FLUSH_AGE_DIVISOR;

		interval_us =
		    interval_us < FLUSH_INTERVAL_MIN_US ? FLUSH_INTERVAL_MIN_US : interval_us;
		interval_us =
		    interval_us > FLUSH_INTERVAL_MAX_US ? FLUSH_INTERVAL_MAX_US : interval_us;
		if (now_us - x->flushed_us < interval_us)
			continue;
		gateway_call_ref(x);
		gateway_call_journal_notifications(x);
		gateway_call_unref(x);
	}
}
