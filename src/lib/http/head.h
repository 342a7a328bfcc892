/* Strict parser for the head (request line and headers) of an HTTP/1.1 request (RFC 9112).
 *
 * llhttp splits the head, with none of its lenient options (see head.c). Nothing that affects
 * framing is left to it. Bare CR or LF, folded headers, control characters, and whitespace in or
 * after header names are rejected here. Body framing is also decided here: either one numeric
 * Content-Length or "chunked" as the only transfer coding, never both.
 *
 * This module does not read bodies (see conn.h) or interpret methods and headers beyond framing. */
#ifndef LIB_HTTP_HEAD_H
#define LIB_HTTP_HEAD_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"
#include "lib/http/limits.h"

/* A borrowed substring of an HTTP request head. It is not NUL-terminated. */
struct http_text {
	const char *at;
	size_t len;
};

/* One header field of a parsed HTTP request. */
struct http_header {
	struct http_text name;
	struct http_text value; /* with surrounding whitespace trimmed */
};

/* Method of an HTTP request. HTTP_METHOD_OTHER stands for any method not listed here. */
enum http_request_method {
	HTTP_METHOD_GET,
	HTTP_METHOD_HEAD,
	HTTP_METHOD_POST,
	HTTP_METHOD_DELETE,
	HTTP_METHOD_OPTIONS,
	HTTP_METHOD_OTHER
};

/* The parsed request line and headers of an HTTP request. Its text fields point into the parsed
 * buffer. */
struct http_head {
	enum http_request_method method;
	const char *method_name; /* static string */
	struct http_text path;   /* not percent-decoded; starts with a slash */
	struct http_text query;  /* the text after "?"; empty if absent */
	bool is_http10;          /* HTTP/1.0, which does not support chunked responses */
	bool keep_alive;         /* the connection may serve another request */
	bool chunked;            /* the body uses chunked encoding */
	bool expect_continue;    /* the client waits for "100 Continue" before sending the body */
	uint64_t content_length; /* body size in bytes, unless chunked */
	size_t n_headers;
	struct http_header headers[HTTP_HEADERS_MAX];
};

/* The reason an HTTP request was rejected: the status code to respond with and a static message. */
struct http_error {
	unsigned code; /* HTTP status, such as 400 or 431 */
	const char *message;
};

/* Find the end of the request head in bytes and store its length, including the final empty line,
 * in *ret. scanned is the len of the previous call for this request, or 0, and avoids rescanning.
 *
 * Returns ST_AGAIN if the head is incomplete. Fills *error and returns ST_MALFORMED for invalid
 * line syntax, or ST_LIMIT if the head is too long. */
CHECKED enum status http_head_length(const uint8_t *bytes, size_t len, size_t scanned, size_t *ret,
                                     struct http_error *error);

/* Parse a complete request head, as delimited by http_head_length(). *ret points into bytes, which
 * must outlive it. On failure, fills *error and returns ST_MALFORMED or ST_LIMIT. */
CHECKED enum status http_head_parse(const uint8_t *bytes, size_t len, struct http_head *ret,
                                    struct http_error *error);

/* Return the value of the first header with this case-insensitive name, or NULL if there is
 * none. */
const struct http_text *http_header(const struct http_head *h, const char *name);
/* Return true if t equals the NUL-terminated string str, including case. */
bool http_text_equals(const struct http_text *t, const char *str);
/* Return true if t equals the NUL-terminated string str, ignoring case. */
bool http_text_iequals(const struct http_text *t, const char *str);
/* Return true if t is a nonempty HTTP token (RFC 9110, 5.6.2), as a header name must be. */
bool http_text_is_token(const struct http_text *t);
/* Return true if a comma-separated header value contains str as an element, ignoring case. */
bool http_list_contains(const struct http_text *list, const char *str);
/* Return true if the Accept headers allow a response of the given media type, such as
 * "application/json". The most specific matching range decides, and a request without the header
 * accepts anything (RFC 9110, 12.5.1). */
bool http_accepts(const struct http_head *h, const char *type);
/* Return true if the Content-Type header is the given media type, ignoring case and parameters. */
bool http_content_type_is(const struct http_head *h, const char *type);

#endif
