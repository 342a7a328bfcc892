/* Benchmark driver for Redis (RESP2). A write is SET plus WAIT, timed as one request; a read is
 * GET. Replies arrive in request order, so each connection carries one client. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench.h"

enum { WAIT_MS = 5000, KEY_MAX = 96, LINE_MAX_BYTES = 512 };

struct redis {
	char key[KEY_MAX];
	unsigned pending_replies; /* replies still expected for the current request */
	const char *error;        /* error found in one of its replies, or NULL */
	uint64_t created;         /* number of keys created */
};

static void redis_open(struct connection *c)
{
	struct redis *r = calloc(1, sizeof *r);

	if (r == NULL)
		die("out of memory");
	(void)snprintf(r->key, sizeof r->key, "%s:%u", c->load->options.prefix,
	               c->clients[0].number);
	c->state = r;
	connection_ready(c);
}

static void redis_close(struct connection *c)
{
	free(c->state);
}

static void redis_encode_request(struct connection *c, struct load_client *s)
{
	const struct options *o = &c->load->options;
	struct redis *r = c->state;

	r->error = NULL;
	r->pending_replies = 1;
	if (s->op == OP_READ) {
		buf_printf(&c->out, "*2\r\n$3\r\nGET\r\n$%zu\r\n%s\r\n", strlen(r->key), r->key);
		return;
	}
	if (s->op == OP_CREATE)
		(void)snprintf(r->key, sizeof r->key, "%s:%u:%llu", o->prefix, s->number,
		               (unsigned long long)++r->created);
	buf_printf(&c->out, "*3\r\n$3\r\nSET\r\n$%zu\r\n%s\r\n$%u\r\n", strlen(r->key), r->key,
	           o->value_bytes);
	buf_bytes(&c->out, load_next_value(c->load), o->value_bytes);
	buf_bytes(&c->out, "\r\n", 2);
	if (o->wait_replicas > 0) {
		char ms[16];

		(void)snprintf(ms, sizeof ms, "%d", WAIT_MS);
		buf_printf(&c->out, "*3\r\n$4\r\nWAIT\r\n$1\r\n%u\r\n$%zu\r\n%s\r\n",
		           o->wait_replicas, strlen(ms), ms);
		r->pending_replies = 2;
	}
}

/* Parse one reply and record any error in the driver state. Returns the reply's length in bytes, or
 * 0 if it is incomplete. */
static size_t parse_reply(struct connection *c, const uint8_t *bytes, size_t len)
{
	const uint8_t *end = memchr(bytes, '\n', len);
	struct redis *r = c->state;
	long number;
	size_t line;

	if (end == NULL)
		return 0;
	line = (size_t)(end - bytes) + 1;
	if (line < 3 || line > LINE_MAX_BYTES)
		die("malformed Redis reply");
	number = strtol((const char *)bytes + 1, NULL, 10);
	switch (bytes[0]) {
	case '+':
		return line;
	case '-':
		r->error = "the server returned an error";
		return line;
	case ':':
		if (number < (long)c->load->options.wait_replicas)
			r->error = "too few replicas acknowledged the write";
		return line;
	case '$':
		if (number != (long)c->load->options.value_bytes)
			die("GET returned a value of the wrong size");
		return len < line + (size_t)number + 2 ? 0 : line + (size_t)number + 2;
	default:
		die("unknown Redis reply type");
	}
}

static size_t redis_on_data(struct connection *c, const uint8_t *bytes, size_t len)
{
	struct redis *r = c->state;
	size_t at = 0;
	size_t n;

	while (at < len && (n = parse_reply(c, bytes + at, len - at)) > 0) {
		at += n;
		if (r->pending_replies == 0)
			die("received an unsolicited Redis reply");
		if (--r->pending_replies == 0)
			request_complete(&c->clients[0], r->error);
	}
	return at;
}

const struct protocol redis_protocol = {
    .name = "redis",
    .setup_steps = 1,
    .open = redis_open,
    .close = redis_close,
    .encode_request = redis_encode_request,
    .on_data = redis_on_data,
};
