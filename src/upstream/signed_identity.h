/* The use of ${user:jwt} by a set of upstreams (doc/guides/signed-identity.md). */
#ifndef UPSTREAM_SIGNED_IDENTITY_H
#define UPSTREAM_SIGNED_IDENTITY_H

#include "lib/base/json.h"
#include "upstream/core/identity_token.h"

struct upstream_set;

/* Have sign create the set's identity tokens. Call it before the HTTP thread starts. */
void upstream_set_enable_signing(struct upstream_set *set, identity_token_cb sign);

/* Return whether upstream_set_enable_signing() was called for set, which may be NULL. */
bool upstream_set_can_sign(const struct upstream_set *set);

/* Return whether an enabled entry of a borrowed servers document has ${user:jwt} in a header. The
 * document may be invalid or NULL. */
bool upstream_document_needs_signing(json_t *document);

#endif
