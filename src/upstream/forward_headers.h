/* The "forwardHeaders" key of an HTTP upstream: the client headers that its calls carry.
 *
 * The entry node copies the headers into the call's context (provider/context.h), and the node that
 * runs the call sends those that its own configuration allows for the upstream. */
#ifndef UPSTREAM_FORWARD_HEADERS_H
#define UPSTREAM_FORWARD_HEADERS_H

#include <jansson.h>

#include "base/buf.h"
#include "base/status.h"
#include "http/head.h"
#include "upstream/upstream.h"

/* Validate "forwardHeaders" in an upstream's entry in the configuration file, if it is present.
 * Returns ST_INVALID with a message in reason if it is malformed, names a header that must not be
 * forwarded, or belongs to a stdio upstream. */
CHECKED enum status forward_headers_check(const json_t *entry, char reason[UPSTREAM_REASON_MAX]);

/* Copy the headers of a client's request that some upstream of set forwards. *ret becomes a new
 * reference to {LOWERCASE_NAME: VALUE}, or NULL if there are none. Repeated headers are joined
 * (RFC 9110, 5.3), and those named in Connection are left out (7.6.1). A value that is not
 * printable ASCII becomes null. Returns ST_OK or ST_NOMEM. */
CHECKED enum status forward_headers_collect(const struct upstream_set *set,
                                            const struct http_head *head, json_t **ret);

/* Return ST_INVALID with a message in reason if one of the collected headers is listed by upstream
 * p, which may rely on it, but cannot be forwarded. headers may be NULL. */
CHECKED enum status forward_headers_check_values(const struct provider *p, const json_t *headers,
                                                 char reason[UPSTREAM_REASON_MAX]);

/* Append a "Name: value\n" line to b for each of the collected headers that an upstream's entry
 * allows. headers may be NULL. */
void forward_headers_write(struct buf *b, const json_t *entry, const json_t *headers);

#endif
