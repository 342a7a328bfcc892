/* Configuration of HTTP upstreams: URL, transport type and credentials. */
#ifndef UPSTREAM_CONFIG_HTTP_H
#define UPSTREAM_CONFIG_HTTP_H

#include "lib/base/error_list.h"
#include "lib/base/json.h"

struct upstream_config;

/* Return the URL of an upstream's configuration entry, borrowed from entry. Returns NULL if the
 * entry has no URL or has a "command", which takes precedence. */
const json_t *upstream_config_url(const json_t *entry);

/* Read an HTTP upstream's URL, transport type and credentials from its configuration entry,
 * substituting variables. Errors are added as config/findings.h describes. */
void upstream_read_http_config(struct upstream_config *config, struct error_list *errors);

/* Return whether a result of variables_expand() is an HTTP URL or, unless it is complete, begins
 * like one. */
bool upstream_config_may_be_url(const char *text, bool is_complete);

/* Return whether the "oauth" of a normalized entry asks for each user's login. A malformed one
 * does, because ignoring it would let calls run without a login. */
bool upstream_config_requires_login(const json_t *entry);

/* Log a warning for each "oauth" option that is valid, but easily written with another meaning in
 * mind. */
void upstream_warn_ambiguous_oauth(const struct upstream_config *config);

#endif
