/* The parser for URLs (RFC 3986). No I/O; any thread.
 *
 * url_parse() decides whether a URL may be requested or trusted. url_split() is its first step, and
 * by itself serves text that is known to be valid, or that libcurl cannot judge because it has
 * variables or is meant for another program. */
#ifndef LIB_BASE_URL_H
#define LIB_BASE_URL_H

#include <stddef.h>

#include "lib/base/status.h"

/* Buffer sizes, including the NUL. */
enum { URL_SIZE = 4096, URL_HOST_SIZE = 256 };

/* Borrowed text, which is not NUL-terminated. */
struct url_span {
	const char *at;
	size_t len;
};

/* The parts of [SCHEME://][USERINFO@]HOST[:PORT][PATH][?QUERY][#FRAGMENT], as written. */
struct url_parts {
	struct url_span scheme;   /* at is NULL without "://" */
	struct url_span userinfo; /* at is NULL without "@" */
	struct url_span host;     /* an IPv6 address has its brackets */
	struct url_span host_and_port;
	struct url_span path;
	size_t origin_len; /* of everything before the path */
};

/* A valid http or https URL, normalized as libcurl would request it. */
struct url {
	struct url_parts written;
	bool is_https;
	char host[URL_HOST_SIZE]; /* in lowercase; an IPv6 address has brackets, but no zone */
	unsigned port;            /* the scheme's default if none is written */
	char path[URL_SIZE];      /* without dot segments; at least "/" */
};

/* Parse an absolute http or https URL of visible ASCII characters, with libcurl. ret->written
 * points into text. Returns false if text is NULL, invalid or too long, if it has a form that
 * versions of libcurl read differently, or if memory runs out. */
CHECKED bool url_parse(const char *text, struct url *ret);

/* Locate the parts of a URL in len bytes of text, without validating them. */
struct url_parts url_split(const char *text, size_t len);

/* Return what to hide as the user information of the first URL in len bytes of text; at is NULL if
 * there is none. It may contain "?" and "#", which people leave unescaped in passwords. */
struct url_span url_find_credentials(const char *text, size_t len);

/* Return whether a span equals the len bytes of text, ignoring case. */
bool url_span_iequals(struct url_span span, const char *text, size_t len);

/* Return whether text, which may be NULL, has the scheme https. It is not validated. */
bool url_is_https(const char *text);

#endif
