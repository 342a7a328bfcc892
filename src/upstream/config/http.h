/* Configuration of HTTP upstreams: URL, transport type and credentials. */
#ifndef UPSTREAM_CONFIG_HTTP_H
#define UPSTREAM_CONFIG_HTTP_H

#include <stdbool.h>

#include "lib/base/json.h"
#include "lib/base/status.h"

struct upstream_config;

/* Return the URL of an upstream's configuration entry, borrowed from entry. Returns NULL if the
 * entry has no URL or has a "command", which takes precedence. */
const json_t *upstream_config_url(const json_t *entry);

/* Read an HTTP upstream's URL, transport type and credentials from its configuration entry,
 * substituting variables. Returns ST_OK, ST_NOMEM, or ST_INVALID or ST_NOT_FOUND (see
 * variables_expand()) with a message in reason (UPSTREAM_REASON_MAX bytes). */
CHECKED enum status upstream_read_http_config(struct upstream_config *config, char *reason);

/* Return whether the "oauth" of a normalized entry asks for each user's login. A malformed one
 * does, because ignoring it would let calls run without a login. */
bool upstream_config_requires_login(const json_t *entry);

/* Log a warning for each "oauth" option that is valid, but easily written with another meaning in
 * mind. */
void upstream_warn_ambiguous_oauth(const struct upstream_config *config);

#endif
