#include "http/conn.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BIT(n) (1U << (n))

const int64_t http_wait_max_us[HTTP_WAITS] = {
    [HTTP_WAIT_NONE] = INT64_MAX,    [HTTP_WAIT_REQUEST] = HTTP_IDLE_US,
    [HTTP_WAIT_HEAD] = HTTP_HEAD_US, [HTTP_WAIT_BODY] = HTTP_BODY_US,
    [HTTP_WAIT_TAKE] = HTTP_SEND_US, [HTTP_WAIT_END] = HTTP_DRAIN_US,
};

static const unsigned conn_next[HTTP_CONN_STATES] = {
    [HTTP_CONN_HEAD] = BIT(HTTP_CONN_DECIDE) | BIT(HTTP_CONN_LAST) | BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_DECIDE] =
        BIT(HTTP_CONN_BODY) | BIT(HTTP_CONN_HEAD) | BIT(HTTP_CONN_LAST) | BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_BODY] = BIT(HTTP_CONN_ASKED) | BIT(HTTP_CONN_LAST) | BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_ASKED] =
        BIT(HTTP_CONN_STREAM) | BIT(HTTP_CONN_HEAD) | BIT(HTTP_CONN_LAST) | BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_STREAM] = BIT(HTTP_CONN_HEAD) | BIT(HTTP_CONN_LAST) | BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_LAST] = BIT(HTTP_CONN_DRAIN) | BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_DRAIN] = BIT(HTTP_CONN_CLOSED),
};

static void conn_move(struct http_conn *c, enum http_conn_state next, int64_t now_us)
{
	assert(conn_next[c->state] & BIT(next));
	c->state = next;
	c->since_us = now_us;
}

void http_conn_init(struct http_conn *c, int64_t now_us)
{
	memset(c, 0, sizeof *c);
	buf_init(&c->in, HTTP_HEAD_MAX + HTTP_READ_MAX);
	buf_init(&c->text, HTTP_HEAD_MAX);
	buf_init(&c->out, HTTP_OUT_MAX);
	c->since_us = now_us;
	c->sent_us = now_us;
}

void http_conn_close(struct http_conn *c)
{
	buf_close(&c->in);
	buf_close(&c->text);
	buf_close(&c->body);
	buf_close(&c->out);
	free(c->request);
	memset(c, 0, sizeof *c);
}

/* Empty a buffer and free its memory, since thousands of connections may be idle at once. */
static void let_go(struct buf *b)
{
	const size_t max = b->max;

	buf_close(b);
	buf_init(b, max);
}

static void forget_request(struct http_conn *c)
{
	let_go(&c->text);
	let_go(&c->body);
	free(c->request);
	c->request = NULL;
}

static size_t left(const struct http_conn *c)
{
	return c->out.len - c->taken;
}

/* Prepare to append output: discard the bytes already sent, and restart the send timeout if nothing
 * is pending. */
static void begin_out(struct http_conn *c, int64_t now_us)
{
	if (left(c) == 0)
		c->sent_us = now_us;
	buf_consume(&c->out, c->taken);
	c->taken = 0;
}

/* Once the final response is sent, discard further input until the client closes. */
static void drain_when_sent(struct http_conn *c, int64_t now_us)
{
	if (c->state == HTTP_CONN_LAST && left(c) == 0)
		conn_move(c, HTTP_CONN_DRAIN, now_us);
	if (c->state == HTTP_CONN_DRAIN && c->ended)
		conn_move(c, HTTP_CONN_CLOSED, now_us);
}

/* Finish the current request after its entire response has been queued. */
static void answered(struct http_conn *c, int64_t now_us)
{
	if (buf_status(&c->out) != ST_OK) {
		conn_move(c, HTTP_CONN_CLOSED, now_us);
		return;
	}
	forget_request(c);
	if (!c->keep_alive)
		let_go(&c->in);
	conn_move(c, c->keep_alive ? HTTP_CONN_HEAD : HTTP_CONN_LAST, now_us);
}

/* Send an error response and then close the connection, because the start of the next request can
 * no longer be determined. */
static void refuse(struct http_conn *c, int64_t now_us, const struct http_refusal *r)
{
	char text[160];
	struct http_answer a = {.code = r->code, .type = "text/plain; charset=utf-8", .body = text};

	(void)snprintf(text, sizeof text, "%s: %s\n", http_reason(r->code), r->what);
	a.len = strlen(text);
	c->keep_alive = false;
	begin_out(c, now_us);
	http_answer_put(&c->out, &a, false, false);
	answered(c, now_us);
}

size_t http_conn_reads(const struct http_conn *c)
{
	if (c->ended || c->state == HTTP_CONN_CLOSED)
		return 0;
	if (c->state == HTTP_CONN_BODY || c->state >= HTTP_CONN_LAST)
		return HTTP_READ_MAX;
	return c->in.len < HTTP_HEAD_MAX ? HTTP_HEAD_MAX - c->in.len : 0;
}

void http_conn_take(struct http_conn *c, int64_t now_us, const uint8_t *bytes, size_t len)
{
	if (c->state >= HTTP_CONN_LAST || len == 0)
		return;
	if (c->state == HTTP_CONN_HEAD && c->in.len == 0)
		c->since_us = now_us;
	buf_bytes(&c->in, bytes, len);
	if (buf_status(&c->in) != ST_OK)
		conn_move(c, HTTP_CONN_CLOSED, now_us);
}

void http_conn_ended(struct http_conn *c)
{
	c->ended = true;
}

static void take_head(struct http_conn *c, int64_t now_us)
{
	struct http_refusal refusal = {500, "out of memory"};
	size_t len;
	enum status st;

	/* Ignore an empty line before the request line (RFC 9112, section 2.2). */
	if (c->in.len >= 2 && memcmp(c->in.base, "\r\n", 2) == 0) {
		buf_consume(&c->in, 2);
		c->known = 0;
	}
	if (c->in.len == 0)
		return;
	st = http_head_length(c->in.base, c->in.len, c->known, &len, &refusal);
	c->known = st == ST_AGAIN ? c->in.len : 0;
	if (st == ST_AGAIN)
		return;
	c->request = calloc(1, sizeof *c->request);
	if (st == ST_OK) {
		buf_bytes(&c->text, c->in.base, len);
		st = c->request == NULL ? ST_NOMEM : buf_status(&c->text);
	}
	if (st == ST_OK)
		st = http_head_parse(c->text.base, len, &c->request->head, &refusal);
	if (st != ST_OK) {
		refuse(c, now_us, &refusal);
		return;
	}
	buf_consume(&c->in, len);
	c->keep_alive = c->request->head.keep_alive;
	conn_move(c, HTTP_CONN_DECIDE, now_us);
}

void http_conn_accept(struct http_conn *c, int64_t now_us, const struct http_terms *terms)
{
	static const struct http_refusal long_body = {413, "the body is too long"};
	const struct http_head *h = &c->request->head;

	assert(c->state == HTTP_CONN_DECIDE && terms->body_max <= HTTP_BODY_MAX);
	if (!h->chunked && h->length > terms->body_max) {
		refuse(c, now_us, &long_body);
		return;
	}
	c->is_long = terms->is_long;
	buf_init(&c->body, terms->body_max);
	c->body_known = 0;
	memset(&c->chunked, 0, sizeof c->chunked);
	conn_move(c, HTTP_CONN_BODY, now_us);
	if (!h->expects || c->in.len > 0 || (!h->chunked && h->length == 0))
		return;
	begin_out(c, now_us);
	buf_printf(&c->out, "HTTP/1.1 100 Continue\r\n\r\n");
}

static enum status take_plain(struct http_conn *c, size_t *used)
{
	const size_t want = (size_t)c->request->head.length - c->body.len;
	const size_t n = c->in.len < want ? c->in.len : want;

	if (n > 0)
		buf_bytes(&c->body, c->in.base, n);
	*used = n;
	if (buf_status(&c->body) != ST_OK)
		return buf_status(&c->body);
	return n < want ? ST_AGAIN : ST_OK;
}

/* Restart the body timeout after every HTTP_READ_MAX bytes received. */
static void note_progress(struct http_conn *c, int64_t now_us)
{
	if (c->body.len - c->body_known < HTTP_READ_MAX)
		return;
	c->body_known = c->body.len;
	c->since_us = now_us;
}

static void take_body(struct http_conn *c, int64_t now_us)
{
	static const struct http_refusal malformed = {400, "a chunk of the body is malformed"};
	static const struct http_refusal long_body = {413, "the body is too long"};
	static const struct http_refusal no_memory = {503, "out of memory"};
	size_t used = 0;
	enum status st;

	if (c->request->head.chunked)
		st = http_chunked_take(&c->chunked, c->in.base, c->in.len, &c->body, &used);
	else
		st = take_plain(c, &used);
	buf_consume(&c->in, used);
	if (st == ST_AGAIN) {
		note_progress(c, now_us);
	} else if (st != ST_OK) {
		refuse(c, now_us,
		       st == ST_MALFORMED ? &malformed
		       : st == ST_LIMIT   ? &long_body
		                          : &no_memory);
	} else {
		c->request->body = c->body.base;
		c->request->body_len = c->body.len;
		conn_move(c, HTTP_CONN_ASKED, now_us);
	}
}

/* After EOF from the client, close the connection once no complete request remains. */
static void end_when_ended(struct http_conn *c, int64_t now_us)
{
	if (!c->ended)
		return;
	/* An incomplete request is discarded, but queued responses are still sent. */
	if (c->state == HTTP_CONN_HEAD && left(c) > HTTP_AHEAD_MAX)
		return;
	if (c->state == HTTP_CONN_HEAD && left(c) > 0)
		conn_move(c, HTTP_CONN_LAST, now_us);
	else if (c->state == HTTP_CONN_HEAD || c->state == HTTP_CONN_BODY)
		conn_move(c, HTTP_CONN_CLOSED, now_us);
}

bool http_conn_is_awaited(const struct http_conn *c)
{
	return c->state == HTTP_CONN_STREAM || (c->state == HTTP_CONN_ASKED && c->is_long);
}

enum http_conn_state http_conn_next(struct http_conn *c, int64_t now_us)
{
	if (c->ended && http_conn_is_awaited(c))
		conn_move(c, HTTP_CONN_CLOSED, now_us);
	/* Backpressure: parse no further requests while the client is not reading its responses. */
	if (c->state == HTTP_CONN_HEAD && left(c) <= HTTP_AHEAD_MAX)
		take_head(c, now_us);
	if (c->state == HTTP_CONN_BODY)
		take_body(c, now_us);
	end_when_ended(c, now_us);
	drain_when_sent(c, now_us);
	if (c->in.len == 0)
		let_go(&c->in);
	return c->state;
}

bool http_conn_is_ready(const struct http_conn *c)
{
	switch (c->state) {
	case HTTP_CONN_HEAD:
		return (c->ended || c->in.len > c->known) && left(c) <= HTTP_AHEAD_MAX;
	case HTTP_CONN_ASKED:
	case HTTP_CONN_STREAM:
		return c->ended && http_conn_is_awaited(c);
	case HTTP_CONN_LAST:
		return left(c) == 0;
	default:
		return false;
	}
}

bool http_conn_is_idle(const struct http_conn *c)
{
	return c->state == HTTP_CONN_HEAD && c->keep_alive && c->in.len == 0 && left(c) == 0;
}

/* If the response has an invalid header, which could allow header injection, send 500 instead and
 * return true. */
static bool is_refused(struct http_conn *c, int64_t now_us, const struct http_answer *answer)
{
	static const struct http_refusal unsound = {500, "a field of the answer is malformed"};

	if (http_answer_is_sound(answer))
		return false;
	refuse(c, now_us, &unsound);
	return true;
}

void http_conn_answer(struct http_conn *c, int64_t now_us, const struct http_answer *answer)
{
	const struct http_head *h = &c->request->head;

	assert(c->state == HTTP_CONN_DECIDE || c->state == HTTP_CONN_ASKED);
	if (is_refused(c, now_us, answer))
		return;
	/* An unread body would be parsed as the next request. */
	if (c->state == HTTP_CONN_DECIDE && (h->chunked || h->length > 0))
		c->keep_alive = false;
	c->keep_alive = c->keep_alive && !answer->close;
	begin_out(c, now_us);
	http_answer_put(&c->out, answer, h->verb == VERB_HEAD, c->keep_alive);
	answered(c, now_us);
}

void http_conn_begin(struct http_conn *c, int64_t now_us, const struct http_answer *head)
{
	assert(c->state == HTTP_CONN_ASKED && !http_is_bodiless(head->code));
	if (is_refused(c, now_us, head))
		return;
	c->bare = c->request->head.verb == VERB_HEAD;
	c->in_chunks = !c->request->head.old;
	c->keep_alive = c->keep_alive && !head->close;
	begin_out(c, now_us);
	http_stream_put(&c->out, head, c->in_chunks, c->keep_alive);
	conn_move(c, HTTP_CONN_STREAM, now_us);
	forget_request(c);
	http_conn_write(c, now_us, head->body, head->len);
}

void http_conn_pass(struct http_conn *c, int64_t now_us)
{
	assert(c->state == HTTP_CONN_ASKED);
	c->bare = false;
	c->in_chunks = false;
	c->keep_alive = false;
	conn_move(c, HTTP_CONN_STREAM, now_us);
	forget_request(c);
}

void http_conn_write(struct http_conn *c, int64_t now_us, const void *bytes, size_t len)
{
	if (c->state != HTTP_CONN_STREAM || c->bare || len == 0)
		return;
	begin_out(c, now_us);
	if (c->in_chunks)
		http_chunk_put(&c->out, bytes, len);
	else
		buf_bytes(&c->out, bytes, len);
	if (buf_status(&c->out) != ST_OK)
		conn_move(c, HTTP_CONN_CLOSED, now_us);
}

void http_conn_end(struct http_conn *c, int64_t now_us)
{
	if (c->state != HTTP_CONN_STREAM)
		return;
	begin_out(c, now_us);
	if (c->in_chunks && !c->bare)
		http_chunk_put(&c->out, NULL, 0);
	answered(c, now_us);
}

const uint8_t *http_conn_out(const struct http_conn *c, size_t *ret_len)
{
	*ret_len = left(c);
	return *ret_len == 0 ? NULL : c->out.base + c->taken;
}

void http_conn_sent(struct http_conn *c, int64_t now_us, size_t n)
{
	assert(n > 0 && n <= left(c));
	c->taken += n;
	c->sent_us = now_us;
	if (left(c) > 0)
		return;
	let_go(&c->out);
	c->taken = 0;
	/* The input timeout starts now, since the client was busy reading the response. */
	c->since_us = now_us;
	drain_when_sent(c, now_us);
}

enum http_wait http_conn_waits(const struct http_conn *c, int64_t *ret_since_us)
{
	enum http_wait wait = HTTP_WAIT_NONE;

	if (c->state == HTTP_CONN_CLOSED)
		return wait;
	if (left(c) > 0) {
		*ret_since_us = c->sent_us;
		return HTTP_WAIT_TAKE;
	}
	if (c->state == HTTP_CONN_HEAD)
		wait = c->in.len == 0 ? HTTP_WAIT_REQUEST : HTTP_WAIT_HEAD;
	else if (c->state == HTTP_CONN_BODY)
		wait = HTTP_WAIT_BODY;
	else if (c->state == HTTP_CONN_DRAIN)
		wait = HTTP_WAIT_END;
	if (wait != HTTP_WAIT_NONE)
		*ret_since_us = c->since_us;
	return wait;
}

void http_conn_tick(struct http_conn *c, int64_t now_us)
{
	static const struct http_refusal late = {408, "the request came too slowly"};
	int64_t since_us = now_us;
	const enum http_wait wait = http_conn_waits(c, &since_us);

	if (now_us - since_us < http_wait_max_us[wait])
		return;
	if (wait == HTTP_WAIT_HEAD || wait == HTTP_WAIT_BODY)
		refuse(c, now_us, &late);
	else
		conn_move(c, HTTP_CONN_CLOSED, now_us);
}

size_t http_conn_held(const struct http_conn *c)
{
	return c->in.cap + c->text.cap + c->body.cap + c->out.cap;
}

bool http_conn_shed(struct http_conn *c, int64_t now_us)
{
	static const struct http_refusal full = {503, "too much is being sent at once"};

	if (c->state == HTTP_CONN_BODY)
		refuse(c, now_us, &full);
	else if (left(c) > HTTP_AHEAD_MAX && c->state != HTTP_CONN_CLOSED)
		conn_move(c, HTTP_CONN_CLOSED, now_us);
	else
		return false;
	return true;
}
