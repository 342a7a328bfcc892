/* Cookies of outgoing HTTP requests (RFC 6265). libcurl parses, matches and expires them.
 *
 * A jar is a JSON object, initially empty, whose values are cookies in the Netscape format of
 * CURLOPT_COOKIELIST. They are secrets. Cookies ignore ports, so use a jar with one origin only. */
#ifndef LIB_HTTP_IO_COOKIES_H
#define LIB_HTTP_IO_COOKIES_H

#include "lib/base/json.h"

enum { COOKIE_JAR_MAX = 50 /* further cookies are ignored; libcurl limits each to 4 KiB */ };

/* How a response may change the jar of its request. */
enum cookie_access {
	COOKIES_READ,    /* not at all */
	COOKIES_REPLACE, /* it may replace and remove cookies */
	COOKIES_ADD,     /* it may also add cookies */
};

/* Give the libcurl handle `easy` the cookies in jar. Returns a new copy of the jar for
 * cookie_jar_update(). */
json_t *cookie_jar_load(json_t *jar, void *easy);

/* Apply to jar the changes that a response has made to the cookies of `easy`, which were `loaded`.
 * Changes that concurrent responses have made to other cookies are kept. */
void cookie_jar_update(json_t *jar, json_t *loaded, void *easy, enum cookie_access access);

#endif
