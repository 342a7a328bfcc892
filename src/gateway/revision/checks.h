/* The checks of access rules against servers and settings that `erlmcp-admin apply` and `erlmcp
 * validate` share. Those of the servers are in upstream/check.h. Documents are borrowed, as in
 * gateway/revision/store.h. Performs no I/O. */
#ifndef GATEWAY_REVISION_CHECKS_H
#define GATEWAY_REVISION_CHECKS_H

#include "gateway/revision/store.h"
#include "lib/base/error.h"
#include "lib/base/json.h"

/* Return a new array of the names that a rule's "upstreams" can match: ACCESS_OWN_PROVIDERS and the
 * enabled entries of servers, which may be NULL. */
json_t *revision_server_names(json_t *servers);

/* Check that a document, which may be NULL, fits into a revision. Returns ST_OK, or ST_LIMIT after
 * setting error. */
CHECKED enum status revision_check_size(enum revision_part part, const json_t *document,
                                        struct error *error);

/* Return a static message if the rules lack a "signIn" that the node needs, or else NULL. */
const char *revision_check_sign_in(const json_t *rules, bool needs_sign_in_list);

/* Return a new array with a text for each setting that a node lacks for these documents, either of
 * which may be NULL. can_sign is whether it can create identity tokens. */
json_t *revision_check_settings(json_t *servers, const json_t *rules, bool can_sign,
                                bool needs_sign_in_list);

/* Return a new array of warnings about valid rules, each as "PROBLEM" or "PROBLEM; FIX". servers is
 * NULL if they are not known. */
json_t *revision_check_rules(const json_t *rules, json_t *servers);

/* Return the name of a server that is one typo away from a pattern that matches
 * none of them, or NULL. The result is borrowed from servers. */
const char *revision_find_misspelled(json_t *servers, const char *pattern);

#endif
