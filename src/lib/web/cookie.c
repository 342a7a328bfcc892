#include "lib/web/cookie.h"

#define PREFIX "__Host-"

static bool is_valid_value(struct http_text value)
{
	for (size_t i = 0; i < value.len; i++) {
		const char c = value.at[i];

		if (!(c >= 'a' && c <= 'z') && !(c >= 'A' && c <= 'Z') && !(c >= '0' && c <= '9') &&
		    c != '-' && c != '_' && c != '.' && c != '~')
			return false;
	}
	return value.len <= COOKIE_VALUE_MAX;
}

/* Remove prefix from the start of *text, if it is there. */
static bool skip_prefix(struct http_text *text, const char *prefix)
{
	const size_t len = strlen(prefix);

	if (text->len < len || memcmp(text->at, prefix, len) != 0)
		return false;
	text->at += len;
	text->len -= len;
	return true;
}

/* Return how often a Cookie header has the cookie, and store its last value in *ret. */
static size_t find_in_header(struct http_text header, const char *name, struct http_text *ret)
{
	size_t matches = 0;

	for (size_t at = 0; at < header.len;) {
		const char *end = memchr(header.at + at, ';', header.len - at);
		struct http_text pair = {header.at + at, header.len - at};

		if (end != NULL)
			pair.len = (size_t)(end - pair.at);
		at += pair.len + 1;
		(void)skip_prefix(&pair, " ");
		if (skip_prefix(&pair, PREFIX) && skip_prefix(&pair, name) &&
		    skip_prefix(&pair, "=")) {
			*ret = pair;
			matches++;
		}
	}
	return matches;
}

enum status cookie_value(const struct http_head *head, const char *name, char *ret, size_t cap)
{
	struct http_text value = {0};
	size_t matches = 0;

	ret[0] = '\0';
	/* A proxy that speaks HTTP/2 to the browser may pass on one header per cookie. */
	for (size_t i = 0; i < head->n_headers; i++) {
		if (http_text_iequals(&head->headers[i].name, "Cookie"))
			matches += find_in_header(head->headers[i].value, name, &value);
	}
	if (matches > 1 || !is_valid_value(value))
		return ST_MALFORMED;
	if (value.len == 0)
		return ST_NOT_FOUND;
	if (value.len >= cap)
		return ST_LIMIT;
	memcpy(ret, value.at, value.len);
	ret[value.len] = '\0';
	return ST_OK;
}

void cookie_format(struct buf *header, const struct cookie *cookie)
{
	const char *value = cookie->value != NULL ? cookie->value : "";

	if (header->st == ST_OK && !is_valid_value((struct http_text){value, strlen(value)}))
		header->st = ST_INVALID;
	buf_printf(header, PREFIX "%s=%s; Max-Age=%u; Path=/; Secure; HttpOnly; SameSite=Lax",
	           cookie->name, value, cookie->value != NULL ? cookie->max_age_s : 0);
}
