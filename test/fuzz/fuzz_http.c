/* Fuzz an HTTP server connection. The first byte sets the read size for the rest of the input. */
#include <assert.h>
#include <stdint.h>

#include "lib/http/conn.h"
#include "lib/http/forwarding.h"

enum { BODY_MAX = 1 << 16 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_request(const struct http_request *q)
{
	assert(q->head.path.len > 0 && q->head.path.at[0] == '/');
	assert(q->head.path.len + q->head.query.len <= HTTP_TARGET_MAX);
	assert(q->head.n_headers <= HTTP_HEADERS_MAX);
	assert(q->body_len <= BODY_MAX);
	assert(q->head.chunked || q->body_len == q->head.content_length);
	(void)http_is_forwarded_from_remote(&q->head);
}

static void drain_output(struct http_conn *c, int64_t now_us)
{
	size_t len;

	if (http_conn_pending_output(c, &len) != NULL)
		http_conn_consume_output(c, now_us, len);
}

/* Respond to all pending requests. If the path length is even, respond without accepting the body.
 * Otherwise read the body first, and stream the response if the method is POST. */
static void serve_requests(struct http_conn *c, int64_t now_us)
{
	static const struct http_response response = {
	    .code = 200, .content_type = "text/plain", .body = "yes\n", .len = 4};
	static const struct http_request_limits limits = {.body_max = BODY_MAX};
	enum http_conn_state state;

	while ((state = http_conn_advance(c, now_us)) == HTTP_CONN_HEAD_DONE ||
	       state == HTTP_CONN_HANDLING) {
		if (state == HTTP_CONN_HEAD_DONE && c->request->head.path.len % 2 != 0) {
			http_conn_accept_body(c, now_us, &limits);
			continue;
		}
		if (state == HTTP_CONN_HANDLING)
			check_request(c->request);
		if (state == HTTP_CONN_HANDLING && c->request->head.method == HTTP_METHOD_POST) {
			http_conn_begin_stream(c, now_us, &response);
			http_conn_write(c, now_us, "more", 4);
			http_conn_end_stream(c, now_us);
		} else {
			http_conn_respond(c, now_us, &response);
		}
		drain_output(c, now_us);
	}
	drain_output(c, now_us);
	assert(c->in.len <= HTTP_READ_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct http_conn c;
	size_t step;
	int64_t now_us = 0;

	if (size == 0)
		return 0;
	step = data[0] == 0 ? size : data[0];
	http_conn_init(&c, now_us);
	for (size_t at = 1; at < size && http_conn_read_capacity(&c) > 0; at += step) {
		if (step > http_conn_read_capacity(&c))
			step = http_conn_read_capacity(&c);
		now_us += 1000;
		http_conn_feed(&c, now_us, data + at, size - at < step ? size - at : step);
		serve_requests(&c, now_us);
	}
	http_conn_feed_eof(&c);
	while (http_conn_can_advance(&c))
		serve_requests(&c, now_us);
	assert(http_conn_advance(&c, now_us) == HTTP_CONN_CLOSED);
	http_conn_close(&c);
	return 0;
}
