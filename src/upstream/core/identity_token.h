/* How upstreams obtain the value of ${user:jwt} (doc/guides/signed-identity.md). */
#ifndef UPSTREAM_CORE_IDENTITY_TOKEN_H
#define UPSTREAM_CORE_IDENTITY_TOKEN_H

#include "lib/base/json.h"

struct buf;

/* Why a node whose settings do not allow signing rejects ${user:jwt}. */
#define IDENTITY_TOKEN_SETTINGS_MESSAGE                                                            \
	"${user:jwt} needs a signing key and an issuer: set secrets_key_file, and account_url or " \
	"oauth_resource, on every node"

/* Append a new identity token for the URL audience to out. identity is a borrowed result of
 * user_identity_encode(), or NULL for the gateway's own requests. Returns NULL, or a static
 * description of the failure. HTTP thread only. */
typedef const char *(*identity_token_cb)(const json_t *identity, const char *audience,
                                         struct buf *out);

#endif
