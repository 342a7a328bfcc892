/* The "forwardHeaders" key of an HTTP upstream: the client headers that its calls carry.
 *
 * The entry node copies the headers into the call's context (upstream/provider/context.h), and the
 * node that runs the call sends those that its own configuration allows for the upstream. */
#ifndef UPSTREAM_FORWARD_HEADERS_H
#define UPSTREAM_FORWARD_HEADERS_H

#include "lib/base/json.h"
#include "lib/base/status.h"
#include "upstream/core/options.h"
#include "upstream/upstream.h"

struct buf;
struct http_head;
struct provider;
struct upstream_set;

/* Copy the headers of a client's request that some upstream of set forwards. *ret becomes a new
 * reference to {LOWERCASE_NAME: VALUE}, or NULL if there are none. Repeated headers are joined
 * (RFC 9110, 5.3), and those named in Connection are left out (7.6.1). A value that is not
 * printable ASCII becomes null. Returns ST_OK or ST_NOMEM. */
CHECKED enum status forward_headers_collect(const struct upstream_set *set,
                                            const struct http_head *head, json_t **ret);

/* Return ST_INVALID with a message in reason if one of the collected headers is listed by the
 * upstream, which may rely on it, but cannot be forwarded. headers may be NULL. */
CHECKED enum status forward_headers_check_values(const struct provider *provider,
                                                 const json_t *headers,
                                                 char reason[UPSTREAM_REASON_MAX]);

/* Append to b the collected headers that the upstream receives, as text, except for those of W3C
 * Trace Context and Baggage, which differ between attempts of one call. headers may be NULL. */
void forward_headers_put_identity(struct buf *b, const struct provider *provider, json_t *headers);

#endif
