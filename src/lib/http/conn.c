#include "lib/http/conn.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"

#define BIT(n) (1U << (n))

const int64_t http_wait_timeout_us[HTTP_WAIT_COUNT] = {
    [HTTP_WAIT_NONE] = INT64_MAX,
    [HTTP_WAIT_REQUEST] = HTTP_IDLE_TIMEOUT_US,
    [HTTP_WAIT_HEAD] = HTTP_HEAD_TIMEOUT_US,
    [HTTP_WAIT_BODY] = HTTP_BODY_TIMEOUT_US,
    [HTTP_WAIT_WRITABLE] = HTTP_SEND_TIMEOUT_US,
    [HTTP_WAIT_CLOSE] = HTTP_DRAIN_TIMEOUT_US,
};

static const unsigned allowed_transitions[HTTP_CONN_STATE_COUNT] = {
    [HTTP_CONN_HEAD] = BIT(HTTP_CONN_HEAD_DONE) | BIT(HTTP_CONN_CLOSING) | BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_HEAD_DONE] =
        BIT(HTTP_CONN_BODY) | BIT(HTTP_CONN_HEAD) | BIT(HTTP_CONN_CLOSING) | BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_BODY] = BIT(HTTP_CONN_HANDLING) | BIT(HTTP_CONN_CLOSING) | BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_HANDLING] = BIT(HTTP_CONN_STREAM) | BIT(HTTP_CONN_HEAD) | BIT(HTTP_CONN_CLOSING) |
                           BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_STREAM] = BIT(HTTP_CONN_HEAD) | BIT(HTTP_CONN_CLOSING) | BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_CLOSING] = BIT(HTTP_CONN_DRAIN) | BIT(HTTP_CONN_CLOSED),
    [HTTP_CONN_DRAIN] = BIT(HTTP_CONN_CLOSED),
};

static void conn_transition(struct http_conn *c, enum http_conn_state next, int64_t now_us)
{
	assert(allowed_transitions[c->state] & BIT(next));
	c->state = next;
	c->wait_since_us = now_us;
}

void http_conn_init(struct http_conn *c, int64_t now_us)
{
	memset(c, 0, sizeof *c);
	buf_init(&c->in, HTTP_READ_MAX);
	buf_init(&c->raw_head, HTTP_HEAD_MAX);
	buf_init(&c->out, HTTP_OUT_MAX);
	c->wait_since_us = now_us;
	c->sent_us = now_us;
}

void http_conn_close(struct http_conn *c)
{
	buf_close(&c->in);
	buf_close(&c->raw_head);
	buf_close(&c->body);
	buf_close(&c->out);
	free(c->request);
	memset(c, 0, sizeof *c);
}

/* Empty a buffer and free its memory, since thousands of connections may be idle at once. */
static void release_buffer(struct buf *b)
{
	const size_t max = b->max;

	buf_close(b);
	buf_init(b, max);
}

static void free_request(struct http_conn *c)
{
	release_buffer(&c->raw_head);
	release_buffer(&c->body);
	free(c->request);
	c->request = NULL;
}

/* A request ends when its response starts or its connection fails. */
static bool has_open_request(const struct http_conn *c)
{
	return c->state >= HTTP_CONN_HEAD_DONE && c->state <= HTTP_CONN_HANDLING;
}

static size_t unsent_bytes(const struct http_conn *c)
{
	return c->out.len - c->out_sent;
}

/* Prepare to append output: discard the bytes already sent, and restart the send timeout if nothing
 * is pending. */
static void prepare_output(struct http_conn *c, int64_t now_us)
{
	if (unsent_bytes(c) == 0)
		c->sent_us = now_us;
	buf_consume(&c->out, c->out_sent);
	c->out_sent = 0;
}

/* Once the final response is sent, discard further input until the client closes. */
static void drain_when_sent(struct http_conn *c, int64_t now_us)
{
	if (c->state == HTTP_CONN_CLOSING && unsent_bytes(c) == 0)
		conn_transition(c, HTTP_CONN_DRAIN, now_us);
	if (c->state == HTTP_CONN_DRAIN && c->eof)
		conn_transition(c, HTTP_CONN_CLOSED, now_us);
}

/* Finish the current request after its entire response has been queued. */
static void finish_request(struct http_conn *c, int64_t now_us)
{
	if (buf_status(&c->out) != ST_OK) {
		conn_transition(c, HTTP_CONN_CLOSED, now_us);
		return;
	}
	if (!c->keep_alive)
		release_buffer(&c->in);
	conn_transition(c, c->keep_alive ? HTTP_CONN_HEAD : HTTP_CONN_CLOSING, now_us);
}

/* Send an error response and then close the connection, because the start of the next request can
 * no longer be determined. */
static void reject_request(struct http_conn *c, int64_t now_us, const struct http_error *r)
{
	char text[256];
	struct http_response a = {
	    .code = r->code, .content_type = "text/plain; charset=utf-8", .body = text};

	(void)snprintf(text, sizeof text, "%s: %s\n", http_reason_phrase(r->code), r->message);
	a.len = strlen(text);
	c->keep_alive = false;
	prepare_output(c, now_us);
	http_encode_response(&c->out, &a, false, false);
	finish_request(c, now_us);
}

void http_conn_reject(struct http_conn *c, int64_t now_us, const struct http_error *error)
{
	assert(c->state == HTTP_CONN_HEAD);
	reject_request(c, now_us, error);
}

size_t http_conn_read_capacity(const struct http_conn *c)
{
	const size_t limit = c->state == HTTP_CONN_BODY ? HTTP_READ_MAX : HTTP_HEAD_MAX;

	if (c->eof || c->state == HTTP_CONN_CLOSED)
		return 0;
	if (c->state >= HTTP_CONN_CLOSING)
		return HTTP_READ_MAX; /* the input is discarded */
	return c->in.len < limit ? limit - c->in.len : 0;
}

/* Many clients read the response only after they have sent the whole body. Restart the lingering
 * close after every HTTP_READ_MAX bytes, up to the size of the largest body. */
static void track_discarded_input(struct http_conn *c, int64_t now_us, size_t len)
{
	const size_t before = c->discarded;

	c->discarded += len;
	if (c->discarded <= HTTP_BODY_MAX && c->discarded / HTTP_READ_MAX > before / HTTP_READ_MAX)
		c->wait_since_us = now_us;
}

void http_conn_feed(struct http_conn *c, int64_t now_us, const uint8_t *bytes, size_t len)
{
	if (c->state == HTTP_CONN_DRAIN)
		track_discarded_input(c, now_us, len);
	if (c->state >= HTTP_CONN_CLOSING || len == 0)
		return;
	if (c->state == HTTP_CONN_HEAD && c->in.len == 0)
		c->wait_since_us = now_us;
	buf_bytes(&c->in, bytes, len);
	if (buf_status(&c->in) != ST_OK)
		conn_transition(c, HTTP_CONN_CLOSED, now_us);
}

void http_conn_feed_eof(struct http_conn *c)
{
	c->eof = true;
}

static void read_head(struct http_conn *c, int64_t now_us)
{
	struct http_error error = {500, "out of memory"};
	size_t len;
	enum status st;

	free_request(c);
	/* Ignore an empty line before the request line (RFC 9112, section 2.2). */
	if (c->in.len >= 2 && memcmp(c->in.base, "\r\n", 2) == 0) {
		buf_consume(&c->in, 2);
		c->scanned = 0;
	}
	if (c->in.len == 0)
		return;
	st = http_head_length(c->in.base, c->in.len, c->scanned, &len, &error);
	c->scanned = st == ST_AGAIN ? c->in.len : 0;
	if (st == ST_AGAIN)
		return;
	c->request = xcalloc(1, sizeof *c->request);
	if (st == ST_OK) {
		buf_bytes(&c->raw_head, c->in.base, len);
		st = buf_status(&c->raw_head);
	}
	if (st == ST_OK)
		st = http_head_parse(c->raw_head.base, len, &c->request->head, &error);
	if (st != ST_OK) {
		reject_request(c, now_us, &error);
		return;
	}
	buf_consume(&c->in, len);
	c->keep_alive = c->request->head.keep_alive;
	conn_transition(c, HTTP_CONN_HEAD_DONE, now_us);
}

void http_conn_accept_body(struct http_conn *c, int64_t now_us,
                           const struct http_request_limits *limits)
{
	static const struct http_error too_large = {413, "the body is too long"};
	const struct http_head *h = &c->request->head;

	assert(c->state == HTTP_CONN_HEAD_DONE && limits->body_max <= HTTP_BODY_MAX);
	if (!h->chunked && h->content_length > limits->body_max) {
		reject_request(c, now_us, &too_large);
		return;
	}
	c->long_running = limits->long_running;
	c->transient = limits->transient;
	buf_init(&c->body, limits->body_max);
	c->body_progress = 0;
	memset(&c->chunked, 0, sizeof c->chunked);
	conn_transition(c, HTTP_CONN_BODY, now_us);
	if (!h->expect_continue || c->in.len > 0 || (!h->chunked && h->content_length == 0))
		return;
	prepare_output(c, now_us);
	buf_printf(&c->out, "HTTP/1.1 100 Continue\r\n\r\n");
}

void http_conn_release_request(struct http_conn *c)
{
	if (!has_open_request(c))
		free_request(c);
	if (c->state != HTTP_CONN_HANDLING || !c->transient)
		return;
	c->request->head.n_headers = 0;
	c->request->head.path = c->request->head.query = (struct http_text){"", 0};
	c->request->body = NULL;
	c->request->body_len = 0;
	release_buffer(&c->raw_head);
	release_buffer(&c->body);
}

static enum status read_fixed_length_body(struct http_conn *c, size_t *used)
{
	const size_t want = (size_t)c->request->head.content_length - c->body.len;
	const size_t n = c->in.len < want ? c->in.len : want;

	if (n > 0)
		buf_bytes(&c->body, c->in.base, n);
	*used = n;
	if (buf_status(&c->body) != ST_OK)
		return buf_status(&c->body);
	return n < want ? ST_AGAIN : ST_OK;
}

/* Restart the body timeout after every HTTP_READ_MAX bytes received. */
static void track_body_progress(struct http_conn *c, int64_t now_us)
{
	if (c->body.len - c->body_progress < HTTP_READ_MAX)
		return;
	c->body_progress = c->body.len;
	c->wait_since_us = now_us;
}

static void read_body(struct http_conn *c, int64_t now_us)
{
	static const struct http_error malformed = {400, "a chunk of the body is malformed"};
	static const struct http_error too_large = {413, "the body is too long"};
	static const struct http_error no_memory = {503, "out of memory"};
	size_t used = 0;
	enum status st;

	if (c->request->head.chunked)
		st = http_chunked_decode(&c->chunked, c->in.base, c->in.len, &c->body, &used);
	else
		st = read_fixed_length_body(c, &used);
	buf_consume(&c->in, used);
	if (st == ST_AGAIN) {
		track_body_progress(c, now_us);
	} else if (st == ST_MALFORMED) {
		reject_request(c, now_us, &malformed);
	} else if (st != ST_OK) {
		reject_request(c, now_us, st == ST_LIMIT ? &too_large : &no_memory);
	} else {
		c->request->body = c->body.base;
		c->request->body_len = c->body.len;
		conn_transition(c, HTTP_CONN_HANDLING, now_us);
	}
}

/* After EOF from the client, close the connection once no complete request remains. */
static void handle_eof(struct http_conn *c, int64_t now_us)
{
	if (!c->eof)
		return;
	/* An incomplete request is discarded, but queued responses are still sent. */
	if (c->state == HTTP_CONN_HEAD && unsent_bytes(c) > HTTP_OUT_HIGH_WATER)
		return;
	if (c->state == HTTP_CONN_HEAD && unsent_bytes(c) > 0)
		conn_transition(c, HTTP_CONN_CLOSING, now_us);
	else if (c->state == HTTP_CONN_HEAD || c->state == HTTP_CONN_BODY)
		conn_transition(c, HTTP_CONN_CLOSED, now_us);
}

bool http_conn_aborts_on_eof(const struct http_conn *c)
{
	return c->state == HTTP_CONN_STREAM || (c->state == HTTP_CONN_HANDLING && c->long_running);
}

enum http_conn_state http_conn_advance(struct http_conn *c, int64_t now_us)
{
	if (c->eof && http_conn_aborts_on_eof(c))
		conn_transition(c, HTTP_CONN_CLOSED, now_us);
	/* Backpressure: parse no further requests while the client is not reading its responses. */
	if (c->state == HTTP_CONN_HEAD && unsent_bytes(c) <= HTTP_OUT_HIGH_WATER)
		read_head(c, now_us);
	if (c->state == HTTP_CONN_BODY)
		read_body(c, now_us);
	handle_eof(c, now_us);
	drain_when_sent(c, now_us);
	if (c->in.len == 0)
		release_buffer(&c->in);
	return c->state;
}

bool http_conn_can_advance(const struct http_conn *c)
{
	switch (c->state) {
	case HTTP_CONN_HEAD:
		return (c->eof || c->in.len > c->scanned) && unsent_bytes(c) <= HTTP_OUT_HIGH_WATER;
	case HTTP_CONN_HANDLING:
	case HTTP_CONN_STREAM:
		return c->eof && http_conn_aborts_on_eof(c);
	case HTTP_CONN_CLOSING:
		return unsent_bytes(c) == 0;
	default:
		return false;
	}
}

bool http_conn_is_idle(const struct http_conn *c)
{
	return c->state == HTTP_CONN_HEAD && c->keep_alive && c->in.len == 0 &&
	       unsent_bytes(c) == 0;
}

/* If the response has an invalid header, which could allow header injection, send 500 instead and
 * return true. */
static bool reject_invalid_response(struct http_conn *c, int64_t now_us,
                                    const struct http_response *response)
{
	static const struct http_error invalid_header = {500, "a response header is malformed"};

	if (http_response_is_valid(response))
		return false;
	reject_request(c, now_us, &invalid_header);
	return true;
}

void http_conn_respond(struct http_conn *c, int64_t now_us, const struct http_response *response)
{
	const struct http_head *h = &c->request->head;

	assert(c->state == HTTP_CONN_HEAD_DONE || c->state == HTTP_CONN_HANDLING);
	if (reject_invalid_response(c, now_us, response))
		return;
	/* An unread body would be parsed as the next request. */
	if (c->state == HTTP_CONN_HEAD_DONE && (h->chunked || h->content_length > 0))
		c->keep_alive = false;
	c->keep_alive = c->keep_alive && !response->close;
	prepare_output(c, now_us);
	http_encode_response(&c->out, response, h->method == HTTP_METHOD_HEAD, c->keep_alive);
	finish_request(c, now_us);
}

void http_conn_begin_stream(struct http_conn *c, int64_t now_us, const struct http_response *head)
{
	assert(c->state == HTTP_CONN_HANDLING && !http_status_forbids_body(head->code));
	if (reject_invalid_response(c, now_us, head))
		return;
	c->omit_body = c->request->head.method == HTTP_METHOD_HEAD;
	c->chunked_output = !c->request->head.is_http10;
	c->keep_alive = c->keep_alive && !head->close;
	prepare_output(c, now_us);
	http_encode_stream_head(&c->out, head, c->chunked_output, c->keep_alive);
	conn_transition(c, HTTP_CONN_STREAM, now_us);
	http_conn_write(c, now_us, head->body, head->len);
}

void http_conn_begin_passthrough(struct http_conn *c, int64_t now_us)
{
	assert(c->state == HTTP_CONN_HANDLING);
	c->omit_body = false;
	c->chunked_output = false;
	c->keep_alive = false;
	conn_transition(c, HTTP_CONN_STREAM, now_us);
}

void http_conn_write(struct http_conn *c, int64_t now_us, const void *bytes, size_t len)
{
	if (c->state != HTTP_CONN_STREAM || c->omit_body || len == 0)
		return;
	prepare_output(c, now_us);
	if (c->chunked_output)
		http_encode_chunk(&c->out, bytes, len);
	else
		buf_bytes(&c->out, bytes, len);
	if (buf_status(&c->out) != ST_OK)
		conn_transition(c, HTTP_CONN_CLOSED, now_us);
}

void http_conn_end_stream(struct http_conn *c, int64_t now_us)
{
	if (c->state != HTTP_CONN_STREAM)
		return;
	prepare_output(c, now_us);
	if (c->chunked_output && !c->omit_body)
		http_encode_chunk(&c->out, NULL, 0);
	finish_request(c, now_us);
}

const uint8_t *http_conn_pending_output(const struct http_conn *c, size_t *ret_len)
{
	*ret_len = unsent_bytes(c);
	return *ret_len == 0 ? NULL : c->out.base + c->out_sent;
}

void http_conn_consume_output(struct http_conn *c, int64_t now_us, size_t n)
{
	assert(n > 0 && n <= unsent_bytes(c));
	c->out_sent += n;
	c->sent_us = now_us;
	if (unsent_bytes(c) > 0)
		return;
	release_buffer(&c->out);
	c->out_sent = 0;
	/* The input timeout starts now, since the client was busy reading the response. */
	c->wait_since_us = now_us;
	drain_when_sent(c, now_us);
}

enum http_wait http_conn_wait_reason(const struct http_conn *c, int64_t *ret_since_us)
{
	enum http_wait wait = HTTP_WAIT_NONE;

	if (c->state == HTTP_CONN_CLOSED)
		return wait;
	if (unsent_bytes(c) > 0) {
		*ret_since_us = c->sent_us;
		return HTTP_WAIT_WRITABLE;
	}
	if (c->state == HTTP_CONN_HEAD)
		wait = c->in.len == 0 ? HTTP_WAIT_REQUEST : HTTP_WAIT_HEAD;
	else if (c->state == HTTP_CONN_BODY)
		wait = HTTP_WAIT_BODY;
	else if (c->state == HTTP_CONN_DRAIN)
		wait = HTTP_WAIT_CLOSE;
	if (wait != HTTP_WAIT_NONE)
		*ret_since_us = c->wait_since_us;
	return wait;
}

void http_conn_tick(struct http_conn *c, int64_t now_us)
{
	static const struct http_error timeout = {408, "timed out reading the request"};
	int64_t since_us = now_us;
	const enum http_wait wait = http_conn_wait_reason(c, &since_us);

	if (now_us - since_us < http_wait_timeout_us[wait])
		return;
	if (wait == HTTP_WAIT_HEAD || wait == HTTP_WAIT_BODY)
		reject_request(c, now_us, &timeout);
	else
		conn_transition(c, HTTP_CONN_CLOSED, now_us);
}

/* The unused part of the body's buffer has never been written, so it is not resident. */
size_t http_conn_memory_usage(const struct http_conn *c)
{
	return c->in.cap + c->out.cap + (has_open_request(c) ? c->raw_head.cap + c->body.len : 0);
}

bool http_conn_shed(struct http_conn *c, int64_t now_us)
{
	static const struct http_error overloaded = {
	    503, "the server's HTTP buffer memory limit was reached; retry later, or raise "
	         "http_buffer_bytes_max. " HTTP_RESEND_WARNING};
	const bool receiving =
	    c->state == HTTP_CONN_BODY || (c->state == HTTP_CONN_HEAD && c->in.len > 0);

	if (receiving && unsent_bytes(c) == 0) {
		reject_request(c, now_us, &overloaded);
		free_request(c); /* no handler has it yet */
		return true;
	}
	if (unsent_bytes(c) == 0 && (c->in.len == 0 || c->state == HTTP_CONN_HEAD_DONE))
		return false;
	if (c->state != HTTP_CONN_CLOSED)
		conn_transition(c, HTTP_CONN_CLOSED, now_us);
	release_buffer(&c->in);
	release_buffer(&c->out);
	c->out_sent = 0;
	return true;
}
