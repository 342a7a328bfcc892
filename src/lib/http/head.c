/* This parser reads input from anyone, before authentication, so it uses a library in which others
 * look for defects too. llhttp never sees a body. It also parses RTSP, ICE, HTTP/0.9 and the
 * preface of HTTP/2, and hardly checks the host of a target in absolute form, so this file
 * restricts the protocol, the method and the target itself. */
#include "lib/http/head.h"

#include <assert.h>
#include <llhttp.h>
#include <string.h>
#include <strings.h>

#include "lib/base/array.h"

static_assert(HTTP_HEAD_MAX == 16 << 10 && HTTP_TARGET_MAX == 4 << 10 && HTTP_HEADERS_MAX == 64,
              "the error messages name these limits");

static enum status set_error(struct http_error *r, enum status st, unsigned code,
                             const char *message)
{
	r->code = code;
	r->message = message;
	return st;
}

static enum status reject_oversized_head(const uint8_t *bytes, size_t len, struct http_error *r)
{
	if (memchr(bytes, '\n', len) == NULL)
		return set_error(r, ST_LIMIT, 414, "the request line exceeds 16 KiB");
	return set_error(r, ST_LIMIT, 431, "the headers exceed 16 KiB");
}

/* Return true if the byte at i is valid in its position. Lines must end in CRLF, must not start
 * with whitespace and must not contain control characters other than tab. */
static bool is_valid_head_byte(const uint8_t *bytes, size_t len, size_t i)
{
	const uint8_t c = bytes[i];

	if (c == '\r')
		return i + 1 == len || bytes[i + 1] == '\n';
	if (c == '\n')
		return i > 0 && bytes[i - 1] == '\r';
	if ((c == ' ' || c == '\t') && (i == 0 || bytes[i - 1] == '\n'))
		return false;
	return c == '\t' || (c >= 0x20 && c != 0x7f);
}

enum status http_head_length(const uint8_t *bytes, size_t len, size_t scanned, size_t *ret,
                             struct http_error *error)
{
	const size_t scan_end = len < HTTP_HEAD_MAX ? len : HTTP_HEAD_MAX;
	size_t i;

	/* Recheck the last scanned byte, whose validity may depend on the byte after it. */
	for (i = scanned > 0 ? scanned - 1 : 0; i < scan_end; i++) {
		if (!is_valid_head_byte(bytes, len, i))
			return set_error(error, ST_MALFORMED, 400,
			                 "the headers contain a control character, a bare CR or "
			                 "LF, or a folded line");
		if (i >= 3 && memcmp(bytes + i - 3, "\r\n\r\n", 4) == 0) {
			*ret = i + 1;
			return ST_OK;
		}
	}
	return scan_end < HTTP_HEAD_MAX ? ST_AGAIN : reject_oversized_head(bytes, scan_end, error);
}

/* --- The request target (RFC 9112, section 3.2) ---------------------------------------------- */

#define DIGITS          "0123456789"
#define IPV6_CHARACTERS DIGITS "abcdefABCDEF:."
#define HOST_CHARACTERS DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-._"

/* Parse a decimal number. Returns false unless it consists of 1 to 18 digits. */
static bool parse_decimal(const struct http_text *t, uint64_t *ret)
{
	uint64_t n = 0;

	for (size_t i = 0; i < t->len; i++) {
		if (t->at[i] < '0' || t->at[i] > '9')
			return false;
		n = n * 10 + (uint64_t)(t->at[i] - '0');
	}
	*ret = n;
	return t->len > 0 && t->len <= 18;
}

/* Remove the first len bytes from *rest, and return them. */
static struct http_text take_bytes(struct http_text *rest, size_t len)
{
	const struct http_text taken = {rest->at, len};

	rest->at += len;
	rest->len -= len;
	return taken;
}

static struct http_text take_while(struct http_text *rest, const char *allowed)
{
	size_t len = 0;

	while (len < rest->len && rest->at[len] != '\0' && strchr(allowed, rest->at[len]) != NULL)
		len++;
	return take_bytes(rest, len);
}

static struct http_text take_until(struct http_text *rest, char separator)
{
	const char *end = memchr(rest->at, separator, rest->len);

	return take_bytes(rest, end == NULL ? rest->len : (size_t)(end - rest->at));
}

/* Remove a prefix from *rest, ignoring case. Returns false if *rest does not start with it. */
static bool skip_prefix(struct http_text *rest, const char *prefix)
{
	const size_t len = strlen(prefix);

	if (rest->len < len || strncasecmp(rest->at, prefix, len) != 0)
		return false;
	(void)take_bytes(rest, len);
	return true;
}

static bool skip_host(struct http_text *rest)
{
	if (skip_prefix(rest, "["))
		return take_while(rest, IPV6_CHARACTERS).len > 0 && skip_prefix(rest, "]");
	return take_while(rest, HOST_CHARACTERS).len > 0;
}

/* Remove the scheme, host and port of a target in absolute form. Returns false if they are
 * malformed. */
static bool skip_origin(struct http_text *rest)
{
	struct http_text digits;
	uint64_t port;

	if (!skip_prefix(rest, "http://") && !skip_prefix(rest, "https://"))
		return false;
	if (!skip_host(rest))
		return false;
	if (!skip_prefix(rest, ":"))
		return true;
	digits = take_while(rest, DIGITS);
	return parse_decimal(&digits, &port) && port <= UINT16_MAX;
}

static bool starts_with_slash(const struct http_text *t)
{
	return t->len > 0 && t->at[0] == '/';
}

/* Extract the path and query from a request target in origin or absolute form, whose characters
 * llhttp has checked. Returns false if it is malformed. */
static bool split_target(struct http_text target, struct http_head *h)
{
	struct http_text rest;

	if (!starts_with_slash(&target) && !skip_origin(&target))
		return false;
	rest = take_until(&target, '#');
	h->path = take_until(&rest, '?');
	if (skip_prefix(&rest, "?"))
		h->query = rest;
	return starts_with_slash(&h->path);
}

/* --- llhttp adapter: the only section that uses the library ---------------------------------- */

struct parse_context {
	struct http_head *head;
	struct http_text target;
	bool in_value; /* the previous callback was for a header value */
	bool too_many_headers;
};

/* Extend t to include the next fragment. Fragments are adjacent because the whole head is in one
 * buffer. */
static void extend_text(struct http_text *t, const char *at, size_t len)
{
	if (t->at == NULL)
		t->at = at;
	t->len = (size_t)(at + len - t->at);
}

/* llhttp numbers the methods of HTTP/1.1 and its older extensions first. Those after SOURCE include
 * RTSP's, and the PRI of HTTP/2's connection preface. */
static int on_method_complete(llhttp_t *p)
{
	return p->method <= HTTP_SOURCE ? 0 : -1;
}

static int on_url(llhttp_t *p, const char *at, size_t len)
{
	struct parse_context *r = p->data;

	extend_text(&r->target, at, len);
	return 0;
}

/* llhttp also accepts RTSP/1.0 and ICE/1.0, and reports only the numbers. The protocol's name is
 * between the target and those. */
static int on_version(llhttp_t *p, const char *at, size_t len)
{
	const struct parse_context *r = p->data;
	const char *target_end = r->target.at + r->target.len;
	struct http_text protocol = {target_end, (size_t)(at - target_end)};

	(void)len;
	(void)take_while(&protocol, " ");
	return http_text_equals(&protocol, "HTTP/") ? 0 : HPE_USER;
}

static int on_header_name(llhttp_t *p, const char *at, size_t len)
{
	struct parse_context *r = p->data;
	struct http_head *h = r->head;

	if (h->n_headers == 0 || r->in_value) {
		r->too_many_headers = h->n_headers == HTTP_HEADERS_MAX;
		if (r->too_many_headers)
			return HPE_USER;
		h->headers[h->n_headers++] = (struct http_header){{NULL, 0}, {NULL, 0}};
	}
	r->in_value = false;
	extend_text(&h->headers[h->n_headers - 1].name, at, len);
	return 0;
}

static int on_header_value(llhttp_t *p, const char *at, size_t len)
{
	struct parse_context *r = p->data;

	r->in_value = true;
	extend_text(&r->head->headers[r->head->n_headers - 1].value, at, len);
	return 0;
}

/* Stop after the headers, so that the library parses neither the body nor the next request. */
static int on_headers_complete(llhttp_t *p)
{
	(void)p;
	return HPE_PAUSED;
}

static enum http_request_method method_from_name(const char *name)
{
	static const char *const names[] = {"GET", "HEAD", "POST", "DELETE", "OPTIONS"};
	unsigned i;

	for (i = 0; i < ARRAY_LEN(names); i++) {
		if (strcmp(names[i], name) == 0)
			return (enum http_request_method)i;
	}
	return HTTP_METHOD_OTHER;
}

static enum status map_parser_error(llhttp_errno_t parser_errno, const struct parse_context *r,
                                    struct http_error *error)
{
	switch (parser_errno) {
	case HPE_INVALID_METHOD:
	case HPE_CB_METHOD_COMPLETE:
		return set_error(error, ST_MALFORMED, 501, "unknown request method");
	case HPE_INVALID_VERSION:
		return set_error(error, ST_MALFORMED, 505,
		                 "only HTTP/1.1 and HTTP/1.0 are supported");
	case HPE_INVALID_URL:
		return set_error(error, ST_MALFORMED, 400, "the request target is malformed");
	default:
		if (r->too_many_headers)
			return set_error(error, ST_LIMIT, 431, "there are more than 64 headers");
		return set_error(error, ST_MALFORMED, 400, "malformed request line or headers");
	}
}

/* Parse the method, target and headers into h, and store the HTTP minor version in *minor. */
static enum status run_parser(const uint8_t *bytes, size_t len, struct http_head *h,
                              unsigned *minor, struct http_error *error)
{
	static const llhttp_settings_t settings = {
	    .on_method_complete = on_method_complete,
	    .on_url = on_url,
	    .on_version = on_version,
	    .on_header_field = on_header_name,
	    .on_header_value = on_header_value,
	    .on_headers_complete = on_headers_complete,
	};
	struct parse_context r = {.head = h};
	llhttp_errno_t result;
	llhttp_t p;

	llhttp_init(&p, HTTP_REQUEST, &settings);
	p.data = &r;
	result = llhttp_execute(&p, (const char *)bytes, len);
	if (result != HPE_PAUSED)
		return map_parser_error(result, &r, error);
	if (p.http_major != 1 || p.http_minor > 1)
		return set_error(error, ST_MALFORMED, 505,
		                 "only HTTP/1.1 and HTTP/1.0 are supported");
	h->method_name = llhttp_method_name((llhttp_method_t)p.method);
	h->method = method_from_name(h->method_name);
	*minor = p.http_minor;
	if (r.target.len > HTTP_TARGET_MAX)
		return set_error(error, ST_LIMIT, 414, "the request target exceeds 4 KiB");
	if (!split_target(r.target, h))
		return set_error(error, ST_MALFORMED, 400, "the request target is malformed");
	return ST_OK;
}

/* --- Header lookup and validation ------------------------------------------------------------ */

bool http_text_equals(const struct http_text *t, const char *str)
{
	return t->len == strlen(str) && memcmp(t->at, str, t->len) == 0;
}

bool http_text_iequals(const struct http_text *t, const char *str)
{
	return t->len == strlen(str) && strncasecmp(t->at, str, t->len) == 0;
}

static size_t count_headers(const struct http_head *h, const char *name)
{
	size_t n = 0;

	for (size_t i = 0; i < h->n_headers; i++)
		n += http_text_iequals(&h->headers[i].name, name);
	return n;
}

const struct http_text *http_header(const struct http_head *h, const char *name)
{
	for (size_t i = 0; i < h->n_headers; i++) {
		if (http_text_iequals(&h->headers[i].name, name))
			return &h->headers[i].value;
	}
	return NULL;
}

static bool is_blank(char c)
{
	return c == ' ' || c == '\t';
}

static void trim(struct http_text *t)
{
	while (t->len > 0 && is_blank(t->at[0])) {
		t->at++;
		t->len--;
	}
	while (t->len > 0 && is_blank(t->at[t->len - 1]))
		t->len--;
}

bool http_list_contains(const struct http_text *list, const char *str)
{
	const char *end = list->at + list->len;
	const char *at = list->at;

	while (at < end) {
		const char *comma = memchr(at, ',', (size_t)(end - at));
		struct http_text item = {at, (size_t)((comma == NULL ? end : comma) - at)};

		trim(&item);
		if (http_text_iequals(&item, str))
			return true;
		at = comma == NULL ? end : comma + 1;
	}
	return false;
}

/* A token is one or more tchar characters (RFC 9110, section 5.6.2). */
bool http_text_is_token(const struct http_text *t)
{
	size_t i;

	for (i = 0; i < t->len; i++) {
		const char c = t->at[i];

		if (!(c >= '0' && c <= '9') && !(c >= 'a' && c <= 'z') && !(c >= 'A' && c <= 'Z') &&
		    (c == '\0' || strchr("!#$%&'*+-.^_`|~", c) == NULL))
			return false;
	}
	return t->len > 0;
}

/* Some parsers take any header whose name starts with Transfer-Encoding for that header. */
static bool may_have_transfer_coding(const struct http_head *h)
{
	for (size_t i = 0; i < h->n_headers; i++) {
		struct http_text name = h->headers[i].name;

		if (skip_prefix(&name, "transfer-encoding"))
			return true;
	}
	return false;
}

/* Determine how the body is framed. Ambiguous framing is rejected because it enables request
 * smuggling (RFC 9112, section 6). */
static enum status determine_body_framing(struct http_head *h, unsigned minor,
                                          struct http_error *error)
{
	const struct http_text *coding = http_header(h, "transfer-encoding");
	const struct http_text *length = http_header(h, "content-length");
	const bool is_repeated =
	    count_headers(h, "transfer-encoding") > 1 || count_headers(h, "content-length") > 1;
	const bool has_both = length != NULL && may_have_transfer_coding(h);
	const bool is_coded_http10 = coding != NULL && minor == 0;

	if (is_repeated || has_both || is_coded_http10)
		return set_error(error, ST_MALFORMED, 400,
		                 "conflicting Content-Length or Transfer-Encoding headers");
	if (coding != NULL && !http_text_iequals(coding, "chunked"))
		return set_error(error, ST_MALFORMED, 501,
		                 "only Transfer-Encoding: chunked is supported");
	if (length != NULL && !parse_decimal(length, &h->content_length))
		return set_error(error, ST_MALFORMED, 400, "Content-Length is not a valid number");
	h->chunked = coding != NULL;
	return ST_OK;
}

/* Connection and Expect are lists, which may span several header lines (RFC 9110, section 5.3). */
static bool asks_to_close(const struct http_head *h)
{
	for (size_t i = 0; i < h->n_headers; i++) {
		if (http_text_iequals(&h->headers[i].name, "connection") &&
		    http_list_contains(&h->headers[i].value, "close"))
			return true;
	}
	return false;
}

static bool has_unknown_expectation(const struct http_head *h)
{
	for (size_t i = 0; i < h->n_headers; i++) {
		if (http_text_iequals(&h->headers[i].name, "expect") &&
		    !http_text_iequals(&h->headers[i].value, "100-continue"))
			return true;
	}
	return false;
}

static enum status check_headers(struct http_head *h, unsigned minor, struct http_error *error)
{
	const size_t hosts = count_headers(h, "host");

	for (size_t i = 0; i < h->n_headers; i++) {
		if (!http_text_is_token(&h->headers[i].name))
			return set_error(error, ST_MALFORMED, 400, "a header's name is malformed");
	}
	if (hosts > 1 || (hosts == 0 && minor > 0))
		return set_error(error, ST_MALFORMED, 400, "there must be one Host header");
	if (has_unknown_expectation(h))
		return set_error(error, ST_MALFORMED, 417,
		                 "only Expect: 100-continue is supported");
	h->is_http10 = minor == 0;
	h->expect_continue = minor > 0 && http_header(h, "expect") != NULL;
	h->keep_alive = minor > 0 && !asks_to_close(h);
	return ST_OK;
}

enum status http_head_parse(const uint8_t *bytes, size_t len, struct http_head *ret,
                            struct http_error *error)
{
	struct http_head h = {.n_headers = 0};
	unsigned minor = 0;
	enum status st;

	assert(len > 0 && len <= HTTP_HEAD_MAX);
	st = run_parser(bytes, len, &h, &minor, error);
	if (st != ST_OK)
		return st;
	for (size_t i = 0; i < h.n_headers; i++) {
		if (h.headers[i].value.at == NULL)
			h.headers[i].value.at = "";
		trim(&h.headers[i].value);
	}
	st = check_headers(&h, minor, error);
	if (st == ST_OK)
		st = determine_body_framing(&h, minor, error);
	if (st == ST_OK)
		*ret = h;
	return st;
}

/* Remove the text up to the next separator outside quotes from *rest, and return it trimmed. */
static struct http_text take_element(struct http_text *rest, char separator)
{
	struct http_text element = {rest->at, 0};
	bool quoted = false;

	while (element.len < rest->len && (quoted || rest->at[element.len] != separator))
		quoted ^= rest->at[element.len++] == '"';
	rest->at += element.len + (element.len < rest->len);
	rest->len -= element.len + (element.len < rest->len);
	while (element.len > 0 && (element.at[0] == ' ' || element.at[0] == '\t'))
		element = (struct http_text){element.at + 1, element.len - 1};
	while (element.len > 0 &&
	       (element.at[element.len - 1] == ' ' || element.at[element.len - 1] == '\t'))
		element.len--;
	return element;
}

/* Return how specifically a media range matches type, from 3 for exactly down to 0 for not at all.
 */
static unsigned range_precedence(const struct http_text *range, const char *type)
{
	const size_t major = strcspn(type, "/") + 1;

	if (http_text_iequals(range, type))
		return 3;
	if (range->len == major + 1 && range->at[major] == '*' &&
	    strncasecmp(range->at, type, major) == 0)
		return 2;
	return http_text_equals(range, "*/*") ? 1 : 0;
}

static bool has_zero_weight(struct http_text parameters)
{
	while (parameters.len > 0) {
		const struct http_text p = take_element(&parameters, ';');

		if (p.len >= 3 && p.len <= 7 && strncasecmp(p.at, "q=0.000", p.len) == 0)
			return true;
	}
	return false;
}

bool http_accepts(const struct http_head *h, const char *type)
{
	bool accepted = http_header(h, "accept") == NULL;
	unsigned best = 0;

	for (size_t i = 0; i < h->n_headers; i++) {
		struct http_text list = h->headers[i].value;

		while (list.len > 0 && http_text_iequals(&h->headers[i].name, "accept")) {
			struct http_text parameters = take_element(&list, ',');
			const struct http_text range = take_element(&parameters, ';');
			const unsigned precedence = range_precedence(&range, type);

			if (precedence > best)
				accepted = !has_zero_weight(parameters);
			best = precedence > best ? precedence : best;
		}
	}
	return accepted;
}

bool http_content_type_is(const struct http_head *h, const char *type)
{
	const struct http_text *header = http_header(h, "content-type");
	struct http_text rest = header == NULL ? (struct http_text){"", 0} : *header;
	const struct http_text media_type = take_element(&rest, ';');

	return http_text_iequals(&media_type, type);
}
