/* The "forwardHeaders" key in the entry of an HTTP upstream. See upstream/forward_headers.h. */
#ifndef UPSTREAM_CONFIG_FORWARD_HEADERS_H
#define UPSTREAM_CONFIG_FORWARD_HEADERS_H

#include "lib/base/buf.h"
#include "lib/base/error_list.h"
#include "lib/base/json.h"
#include "lib/base/status.h"
#include "upstream/core/options.h"

struct http_head;

/* Validate "forwardHeaders" in an upstream's entry in the configuration file, if it is present.
 * Adds an error if it is malformed, names a header that must not be forwarded, or belongs to a
 * stdio upstream. */
void forward_headers_check(const json_t *entry, struct error_list *errors);

/* Add the headers of a request that are in names to the object *headers, which is created when
 * needed. Here and below, names is upstream_config.forward_headers. Returns ST_OK or ST_NOMEM. */
CHECKED enum status forward_headers_add(const json_t *names, const struct http_head *head,
                                        json_t **headers);

/* Return ST_INVALID with a message in reason if names has one of the collected headers whose
 * value cannot be forwarded. headers may be NULL. */
CHECKED enum status forward_headers_validate(const json_t *names, const json_t *headers,
                                             char reason[UPSTREAM_REASON_MAX]);

/* Append a "Name: value\n" line to b for each of the collected headers that is in names.
 * headers may be NULL. */
void forward_headers_write(struct buf *b, const json_t *names, const json_t *headers);

#endif
