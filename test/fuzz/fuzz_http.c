/* Fuzz an HTTP server connection. The first byte sets the read size for the rest of the input. */
#include <assert.h>
#include <stdint.h>

#include "http/conn.h"

enum { BODY_MAX = 1 << 16 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void look_at(const struct http_request *q)
{
	assert(q->head.path.len > 0 && q->head.path.at[0] == '/');
	assert(q->head.path.len + q->head.query.len <= HTTP_TARGET_MAX);
	assert(q->head.n_headers <= HTTP_HEADERS_MAX);
	assert(q->body_len <= BODY_MAX);
	assert(q->head.chunked || q->body_len == q->head.length);
}

static void take_out(struct http_conn *c, int64_t now_us)
{
	size_t len;

	if (http_conn_out(c, &len) != NULL)
		http_conn_sent(c, now_us, len);
}

/* Respond to all pending requests. If the path length is even, respond without accepting the body.
 * Otherwise read the body first, and stream the response if the method is POST. */
static void answer_all(struct http_conn *c, int64_t now_us)
{
	static const struct http_answer answer = {200, "text/plain", NULL, "yes\n", 4, 0, false};
	static const struct http_terms terms = {BODY_MAX, false};
	enum http_conn_state state;

	while ((state = http_conn_next(c, now_us)) == HTTP_CONN_DECIDE ||
	       state == HTTP_CONN_ASKED) {
		if (state == HTTP_CONN_DECIDE && c->request->head.path.len % 2 != 0) {
			http_conn_accept(c, now_us, &terms);
			continue;
		}
		if (state == HTTP_CONN_ASKED)
			look_at(c->request);
		if (state == HTTP_CONN_ASKED && c->request->head.verb == VERB_POST) {
			http_conn_begin(c, now_us, &answer);
			http_conn_write(c, now_us, "more", 4);
			http_conn_end(c, now_us);
		} else {
			http_conn_answer(c, now_us, &answer);
		}
		take_out(c, now_us);
	}
	take_out(c, now_us);
	assert(c->in.len <= HTTP_HEAD_MAX + HTTP_READ_MAX);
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
	for (size_t at = 1; at < size && http_conn_reads(&c) > 0; at += step) {
		if (step > http_conn_reads(&c))
			step = http_conn_reads(&c);
		now_us += 1000;
		http_conn_take(&c, now_us, data + at, size - at < step ? size - at : step);
		answer_all(&c, now_us);
	}
	http_conn_ended(&c);
	while (http_conn_is_ready(&c))
		answer_all(&c, now_us);
	assert(http_conn_next(&c, now_us) == HTTP_CONN_CLOSED);
	http_conn_close(&c);
	return 0;
}
