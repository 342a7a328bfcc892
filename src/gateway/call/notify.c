/* Progress and log notifications emitted by a running call.
 *
 * Notifications are replicated only if the client is connected to another node. They are then
 * written to the journal in batches, and the entry node reads them from there. */
#include <math.h>
#include <string.h>

#include "base/json_text.h"
#include "gateway/call/call.h"

enum {
	TALK_MIN_US = 100000, /* minimum interval between journaled batches */
	TALK_MAX_US = 5000000,
	/* the interval is the call's age divided by this, so that long calls write few events */
	TALK_PART = 20,
};

static void tell_one(struct subscriber *s, struct bytes_view text, double progress)
{
	if (progress >= 0)
		s->last.progress = progress;
	response_begin(s->response);
	response_event(s->response, mcp_resumes(s->exchange->session.version) ? &s->last : NULL, -1,
	               text);
}

/* Send a progress notification with the subscriber's own progress token. Each sessionless request
 * that delivers input responses has a different token than the original request. Sends nothing if
 * it has no token. */
static void tell_by_name(struct subscriber *s, struct bytes_view text, double progress)
{
	json_t *message = json_loadb((const char *)text.at, text.len, JSON_ALLOW_NUL, NULL);
	struct buf named;

	buf_init(&named, SIZE_MAX);
	if (s->response->token != NULL && json_object_set(json_object_get(message, "params"),
	                                                  "progressToken", s->response->token) == 0)
		rpc_put_value(&named, message);
	if (named.len > 0 && buf_status(&named) == ST_OK)
		tell_one(s, buf_view(&named), progress);
	buf_close(&named);
	json_decref(message);
}

/* Send a notification to all subscribers, except those that have already seen this event or at
 * least this much progress. event is the journal event that contains it, or 0 if it is not
 * journaled. */
static void tell_each(struct exchange *x, uint64_t event, double progress, struct bytes_view text)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &x->subscribers) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, in_exchange);

		if ((progress >= 0 && progress <= s->last.progress) ||
		    (event != 0 && event <= s->last.number))
			continue;
		if (event != 0 && progress >= 0 && s->response->id != NULL)
			tell_by_name(s, text, progress);
		else
			tell_one(s, text, progress);
	}
}

/* Buffer a notification for later delivery, or drop it if the buffer is full. */
static void keep(struct buf *said, double progress, struct bytes_view text)
{
	if (text.len + sizeof progress + sizeof(uint32_t) > MCP_SAID_MAX - said->len)
		return;
	buf_bytes(said, &progress, sizeof progress);
	buf_u32(said, (uint32_t)text.len);
	buf_bytes(said, text.at, text.len);
}

static bool next_kept(struct cursor *c, double *ret_progress, struct bytes_view *ret_text)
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
static double mark_of(unsigned level)
{
	return -1.0 - level;
}

static void say(struct exchange *x, double progress, struct bytes_view text)
{
	if (x->speculative) {
		keep(&x->said, progress, text);
		return;
	}
	if (queue_empty(&x->subscribers) && !x->remote)
		return;
	if (!x->remote && (x->state == EXCHANGE_RECORDED || !mcp_resumes(x->session.version))) {
		tell_each(x, 0, progress, text);
		return;
	}
	keep(&x->said, progress, text);
	if (x->remote && queue_empty(&x->talks))
		queue_push(&x->mcp->talks, &x->talks);
	exchange_record(x);
}

void exchange_say_kept(struct exchange *x)
{
	struct buf kept = x->said;
	struct cursor c = cursor_of(kept.base, kept.len);
	struct bytes_view text;
	double progress;

	buf_init(&x->said, MCP_SAID_MAX);
	while (next_kept(&c, &progress, &text)) {
		if (progress >= 0 || progress <= mark_of(x->session.level))
			say(x, progress, text);
	}
	buf_close(&kept);
}

void exchange_tell_said(struct exchange *x, struct bytes_view said, uint64_t event)
{
	struct cursor c = cursor_of(said.at, said.len);
	struct bytes_view text;
	struct queue *pos;
	struct queue *after;
	double progress;

	while (next_kept(&c, &progress, &text))
		tell_each(x, event, progress, text);
	QUEUE_EACH (pos, after, &x->subscribers) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, in_exchange);

		if (s->last.number < event)
			s->last.number = event;
	}
}

static json_t *number(double v)
{
	return floor(v) == v && fabs(v) < 1e15 ? json_integer((json_int_t)v) : json_real(v);
}

/* Return the client's current progress token, or NULL if it did not request progress. Each
 * sessionless request that delivers input responses has its own token. */
static json_t *progress_token(const struct exchange *x)
{
	struct queue *front = queue_front(&x->subscribers);

	if (x->session.version == MCP_2026_07_28 && !x->remote)
		return front == NULL
		           ? NULL
		           : CONTAINER_OF(front, struct subscriber, in_exchange)->response->token;
	return json_object_get(json_object_get(x->call.params, "_meta"), "progressToken");
}

void exchange_progress(struct call *c, double done, double total, const char *message)
{
	struct exchange *x = exchange_of(c);
	json_t *token = progress_token(x);
	json_t *params;
	struct buf text;

	if (token == NULL || !(done > x->progress))
		return;
	x->progress = done;
	params = json_pack("{s:O, s:o}", "progressToken", token, "progress", number(done));
	if (total >= 0)
		(void)json_object_set_new(params, "total", number(total));
	if (message != NULL)
		(void)json_object_set_new(params, "message", json_text(message));
	exchange_enter(x);
	buf_init(&text, SIZE_MAX);
	rpc_put_call(&text, NULL, "notifications/progress", params);
	if (buf_status(&text) == ST_OK)
		say(x, done, buf_view(&text));
	buf_close(&text);
	exchange_exit(x);
}

void exchange_log(struct call *c, const char *level, json_t *data)
{
	struct exchange *x = exchange_of(c);
	struct buf text;

	if (mcp_level(level) > 7 || mcp_level(level) < x->session.level) {
		json_decref(data);
		return;
	}
	exchange_enter(x);
	buf_init(&text, SIZE_MAX);
	rpc_put_call(
	    &text, NULL, "notifications/message",
	    json_pack("{s:s, s:s, s:o}", "level", level, "logger", c->offer->name, "data", data));
	if (buf_status(&text) == ST_OK)
		say(x, mark_of(mcp_level(level)), buf_view(&text));
	buf_close(&text);
	exchange_exit(x);
}

/* --- Forwarding to the entry node ------------------------------------------------------------ */

void exchange_record_said(struct exchange *x)
{
	queue_remove(&x->talks);
	if (!x->remote || x->said.len == 0)
		return;
	exchange_append(x, &(struct record_event){.type = RECORD_SAID, .text = buf_view(&x->said)});
	buf_reset(&x->said);
	x->talked_us = frontend_now_us(x->mcp->frontend);
}

void exchange_talk(struct mcp *m)
{
	const int64_t now_us = frontend_now_us(m->frontend);
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &m->talks) {
		struct exchange *x = CONTAINER_OF(pos, struct exchange, talks);
		int64_t pause_us = (now_us - x->begun_us) / TALK_PART;

		pause_us = pause_us < TALK_MIN_US ? TALK_MIN_US : pause_us;
		pause_us = pause_us > TALK_MAX_US ? TALK_MAX_US : pause_us;
		if (now_us - x->talked_us < pause_us)
			continue;
		exchange_enter(x);
		exchange_record_said(x);
		exchange_exit(x);
	}
}
