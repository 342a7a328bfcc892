#include "lib/http/balance.h"

#include <assert.h>
#include <string.h>

#define BIT(n) ((uint32_t)1 << (n))

#define ATTEMPT_HEADER "Erlmcp-Attempt"

static bool contains(const void *bytes, size_t len, const char *needle)
{
	return len > 0 && memmem(bytes, len, needle, strlen(needle)) != NULL;
}

bool balance_is_ready(const void *response, size_t len)
{
	return contains(response, len, "\r\n\r\nready") ||
	       contains(response, len, "\r\n\r\nnot ready: no_leader") ||
	       contains(response, len, "\r\n\r\nnot ready: syncing");
}

bool balance_keeps_requests(const void *response, size_t len, unsigned *stalled_checks)
{
	if (contains(response, len, "\r\n\r\nnot ready: standing_still")) {
		if (*stalled_checks < BALANCE_STALLED_CHECKS_MAX)
			++*stalled_checks;
		return *stalled_checks < BALANCE_STALLED_CHECKS_MAX;
	}
	*stalled_checks = 0;
	return balance_is_ready(response, len) ||
	       contains(response, len, "\r\n\r\nnot ready: draining");
}

static bool any_healthy(const struct balance *b)
{
	for (unsigned i = 0; i < b->n_servers; i++) {
		if (b->healthy[i])
			return true;
	}
	return false;
}

unsigned balance_next_server(struct balance *b, uint32_t *tried)
{
	const bool any = any_healthy(b);

	assert(b->n_servers > 0 && b->n_servers <= BALANCE_SERVERS_MAX);
	for (unsigned i = 1; i <= b->n_servers; i++) {
		const unsigned server = (b->last + i) % b->n_servers;

		if ((*tried & BIT(server)) != 0 || (any && !b->healthy[server]))
			continue;
		*tried |= BIT(server);
		b->last = server;
		return server;
	}
	*tried = 0;
	return b->n_servers;
}

bool balance_should_retry(const void *response, size_t len)
{
	static const char status_503[] = "HTTP/1.1 503";

	return len >= sizeof status_503 - 1 &&
	       memcmp(response, status_503, sizeof status_503 - 1) == 0;
}

bool balance_was_not_dispatched(const void *response, size_t len)
{
	const char *end = len == 0 ? NULL : memmem(response, len, "\r\n\r\n", 4);

	return end != NULL && contains(response, (size_t)(end + 2 - (const char *)response),
	                               "\r\nErlmcp-Dispatched: no\r\n");
}

/* Return true for headers that describe the connection or the transfer of the body, and so must not
 * be forwarded. */
static bool is_hop_by_hop(const struct http_text *name)
{
	static const char *const names[] = {
	    "Connection",   "Keep-Alive", "Content-Length", "Transfer-Encoding", "Expect",
	    ATTEMPT_HEADER, NULL};

	for (size_t i = 0; names[i] != NULL; i++) {
		if (http_text_iequals(name, names[i]))
			return true;
	}
	return false;
}

static void append_text(struct buf *b, const struct http_text *t)
{
	buf_bytes(b, t->at, t->len);
}

/* Return what is known about the attempts that preceded the client's request. */
static const char *initial_mark(const struct http_head *head)
{
	const struct http_text *mark = NULL;

	for (size_t i = 0; i < head->n_headers; i++) {
		if (!http_text_iequals(&head->headers[i].name, ATTEMPT_HEADER))
			continue;
		if (mark != NULL)
			return "again";
		mark = &head->headers[i].value;
	}
	if (mark == NULL)
		return http_header(head, "Idempotency-Key") == NULL ? "first" : "unknown";
	if (http_text_equals(mark, "direct"))
		return http_header(head, "X-Forwarded-For") == NULL ? "first" : "unknown";
	if (http_text_equals(mark, "first"))
		return "first";
	return http_text_equals(mark, "unknown") ? "unknown" : "again";
}

void balance_mark_resend(struct buf *request)
{
	static const char name[] = "\r\n" ATTEMPT_HEADER ": ";
	static const char again[] = "again";
	char *value = memmem(request->base, request->len, name, sizeof name - 1);

	assert(value != NULL);
	value += sizeof name - 1;
	/* No mark is shorter, and trailing spaces are not part of a value (RFC 9110, 5.5). */
	for (size_t i = 0; value[i] != '\r'; i++)
		value[i] = ' ';
	memcpy(value, again, sizeof again - 1);
}

void balance_encode_request(struct buf *b, const struct http_request *r, const char *key)
{
	const struct http_head *h = &r->head;

	buf_printf(b, "%s ", h->method_name);
	append_text(b, &h->path);
	if (h->query.len > 0) {
		buf_u8(b, '?');
		append_text(b, &h->query);
	}
	buf_printf(b, " HTTP/1.%c\r\n", h->is_http10 ? '0' : '1');
	for (size_t i = 0; i < h->n_headers; i++) {
		if (is_hop_by_hop(&h->headers[i].name))
			continue;
		append_text(b, &h->headers[i].name);
		buf_bytes(b, ": ", 2);
		append_text(b, &h->headers[i].value);
		buf_bytes(b, "\r\n", 2);
	}
	if (http_header(h, "Idempotency-Key") == NULL)
		buf_printf(b, "Idempotency-Key: \"%s\"\r\n", key);
	buf_printf(b, ATTEMPT_HEADER ": %s\r\n", initial_mark(h));
	buf_printf(b, "Content-Length: %zu\r\nConnection: close\r\n\r\n", r->body_len);
	if (r->body_len > 0)
		buf_bytes(b, r->body, r->body_len);
}
