/* Test fixture that acts as both the client and the request handler of an HTTP connection
 * (lib/http/conn.h). */
#ifndef UNIT_HTTP_CONN_FIXTURE_H
#define UNIT_HTTP_CONN_FIXTURE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/http/conn.h"
#include "testing.h"

#define SECOND ((int64_t)1000000)

/* An HTTP connection under test, with a trace that has one line per request or response. */
struct conn_fixture {
	struct http_conn c;
	int64_t now_us;
	struct http_request_limits limits;
	bool hold; /* leave requests pending */
	struct buf trace;
};

static inline void conn_fixture_open(struct conn_fixture *s)
{
	memset(s, 0, sizeof *s);
	s->limits = (struct http_request_limits){.body_max = 1 << 20, .long_running = true};
	http_conn_init(&s->c, 0);
	buf_init(&s->trace, 1 << 20);
}

static inline void conn_fixture_close(struct conn_fixture *s)
{
	http_conn_close(&s->c);
	buf_close(&s->trace);
}

/* Return the number of output bytes waiting to be sent. */
static inline size_t out_len(const struct conn_fixture *s)
{
	size_t len;

	(void)http_conn_pending_output(&s->c, &len);
	return len;
}

/* Assert that the pending output equals `want`, and mark it as sent. */
static inline void assert_out(struct conn_fixture *s, const char *want)
{
	const size_t len = out_len(s);

	assert_int_equal(len, strlen(want));
	if (len == 0)
		return;
	assert_memory_equal(http_conn_pending_output(&s->c, &(size_t){0}), want, len);
	http_conn_consume_output(&s->c, s->now_us, len);
}

/* Append the status code of each pending response to the trace, and mark all output as sent. */
static inline void drain_output(struct conn_fixture *s)
{
	size_t left;
	const char *at = (const char *)http_conn_pending_output(&s->c, &left);

	while (at != NULL && left >= 9 && memcmp(at, "HTTP/1.1 ", 9) == 0) {
		const char *end = memmem(at, left, "\r\n\r\n", 4);
		const char *length;
		size_t len;

		if (end == NULL)
			break;
		len = (size_t)(end - at) + 4;
		buf_printf(&s->trace, "< %.3s%s\n", at + 9,
		           memmem(at, len, "Connection: close", 17) != NULL ? " close" : "");
		length = memmem(at, len, "Content-Length: ", 16);
		if (length != NULL && left > len && memcmp(at + len, "HTTP/", 5) != 0)
			len += (size_t)strtoul(length + 16, NULL, 10);
		assert_true(len <= left);
		at += len;
		left -= len;
	}
	assert_int_equal(left, 0);
	if (out_len(s) > 0)
		http_conn_consume_output(&s->c, s->now_us, out_len(s));
}

/* Accept and return the next request, regardless of its path. Returns NULL if no complete request
 * is available. */
static inline const struct http_request *next_request(struct conn_fixture *s)
{
	if (http_conn_advance(&s->c, s->now_us) == HTTP_CONN_HEAD_DONE)
		http_conn_accept_body(&s->c, s->now_us, &s->limits);
	return http_conn_advance(&s->c, s->now_us) == HTTP_CONN_HANDLING ? s->c.request : NULL;
}

/* Trace each complete request and respond with 200 unless s->hold is set, then drain the output. */
static inline void serve_requests(struct conn_fixture *s)
{
	const struct http_response a = {
	    .code = 200, .content_type = "text/plain", .body = "yes\n", .len = 4};
	const struct http_request *q;

	while ((q = next_request(s)) != NULL) {
		buf_printf(&s->trace, "> %.*s [%.*s]\n", (int)q->head.path.len, q->head.path.at,
		           (int)q->body_len, q->body_len > 0 ? (const char *)q->body : "");
		if (s->hold)
			break;
		http_conn_respond(&s->c, s->now_us, &a);
	}
	drain_output(s);
}

/* Feed len bytes to the connection in pieces of `step` bytes, serving requests after each piece. */
static inline void send_bytes(struct conn_fixture *s, const char *bytes, size_t len, size_t step)
{
	for (size_t at = 0; at < len; at += step) {
		http_conn_feed(&s->c, s->now_us, (const uint8_t *)bytes + at,
		               len - at < step ? len - at : step);
		serve_requests(s);
	}
}

static inline void send_text(struct conn_fixture *s, const char *text)
{
	send_bytes(s, text, strlen(text), strlen(text));
}

/* Feed text to the connection as received input, without handling any requests. */
static inline void feed_text(struct conn_fixture *s, const char *text)
{
	http_conn_feed(&s->c, s->now_us, (const uint8_t *)text, strlen(text));
}

/* Assert that the trace equals `want`, and clear it. */
static inline void assert_trace(struct conn_fixture *s, const char *want)
{
	assert_string_equal(s->trace.len == 0 ? "" : buf_text(&s->trace), want);
	buf_reset(&s->trace);
}

#define HOST "Host: a\r\n"

#endif
