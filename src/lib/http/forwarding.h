/* The headers in which reverse proxies report the address of their client. */
#ifndef LIB_HTTP_FORWARDING_H
#define LIB_HTTP_FORWARDING_H

#include "lib/http/head.h"

/* Return whether Forwarded (RFC 7239), X-Forwarded-For, X-Real-IP or a similar header names any
 * client that is not on loopback, including an unknown or malformed one. Clients can forge these
 * headers, so the result may only be used to deny access. */
bool http_is_forwarded_from_remote(const struct http_head *head);

#endif
