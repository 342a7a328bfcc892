#include "http/balance.h"

#include <assert.h>
#include <string.h>

#define BIT(n) ((uint32_t)1 << (n))

static bool holds(const void *bytes, size_t len, const char *word)
{
	return len > 0 && memmem(bytes, len, word, strlen(word)) != NULL;
}

bool balance_is_ready(const void *answer, size_t len)
{
	return holds(answer, len, "\r\n\r\nready") ||
	       holds(answer, len, "\r\n\r\nnot ready: no_leader") ||
	       holds(answer, len, "\r\n\r\nnot ready: syncing");
}

static bool any_serves(const struct balance *b)
{
	for (unsigned i = 0; i < b->n; i++) {
		if (b->serves[i])
			return true;
	}
	return false;
}

unsigned balance_next(struct balance *b, uint32_t *tried)
{
	const bool any = any_serves(b);

	assert(b->n > 0 && b->n <= BALANCE_SERVERS_MAX);
	for (unsigned i = 1; i <= b->n; i++) {
		const unsigned server = (b->last + i) % b->n;

		if ((*tried & BIT(server)) != 0 || (any && !b->serves[server]))
			continue;
		*tried |= BIT(server);
		b->last = server;
		return server;
	}
	*tried = 0;
	return b->n;
}

bool balance_is_refusal(const void *answer, size_t len)
{
	static const char refusal[] = "HTTP/1.1 503";

	return len >= sizeof refusal - 1 && memcmp(answer, refusal, sizeof refusal - 1) == 0;
}

/* Return true for headers that describe the connection or the transfer of the body, and so must not
 * be forwarded. */
static bool is_of_the_way(const struct http_text *name)
{
	static const char *const names[] = {"Connection",        "Keep-Alive", "Content-Length",
	                                    "Transfer-Encoding", "Expect",     NULL};

	for (size_t i = 0; names[i] != NULL; i++) {
		if (http_text_like(name, names[i]))
			return true;
	}
	return false;
}

static void text_put(struct buf *b, const struct http_text *t)
{
	buf_bytes(b, t->at, t->len);
}

void balance_request_put(struct buf *b, const struct http_request *r, const char *key)
{
	const struct http_head *h = &r->head;

	buf_printf(b, "%s ", h->method);
	text_put(b, &h->path);
	if (h->query.len > 0) {
		buf_u8(b, '?');
		text_put(b, &h->query);
	}
	buf_printf(b, " HTTP/1.%c\r\n", h->old ? '0' : '1');
	for (size_t i = 0; i < h->n_headers; i++) {
		if (is_of_the_way(&h->headers[i].name))
			continue;
		text_put(b, &h->headers[i].name);
		buf_bytes(b, ": ", 2);
		text_put(b, &h->headers[i].value);
		buf_bytes(b, "\r\n", 2);
	}
	if (http_header(h, "Idempotency-Key") == NULL)
		buf_printf(b, "Idempotency-Key: \"%s\"\r\n", key);
	buf_printf(b, "Content-Length: %zu\r\nConnection: close\r\n\r\n", r->body_len);
	if (r->body_len > 0)
		buf_bytes(b, r->body, r->body_len);
}
