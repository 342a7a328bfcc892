/* The gateway's two HMAC keys. Both come from a replicated table, so they survive a change of the
 * cookie and are part of every backup. The first node that needs them fills it. HTTP thread only.
 *
 * The name key is behind internal IDs, home directory names and the session IDs of /mcp/NAME. It is
 * derived from the cookie that the cluster has at that time. It must therefore protect nothing from
 * a holder of a former cookie.
 *
 * The digest key is behind everything that a client can see and that is derived from a request:
 * requestState, task IDs and the journal stream in SSE event IDs. It combines the name key with a
 * random secret, so a cookie is not enough to forge those values, nor can they be used to test
 * guesses of it. */
#ifndef GATEWAY_AUTH_DIGEST_KEY_H
#define GATEWAY_AUTH_DIGEST_KEY_H

#include <stdint.h>

#include "lib/base/status.h"

struct authentication;
struct digest_key_loader;
struct gateway;

/* Set gw->digest_key_loader and start mirroring the table. Returns ST_OK or ST_NOMEM. */
CHECKED enum status digest_key_open(struct gateway *gw);

/* Free gw->digest_key_loader after the HTTP thread has ended. Accepts NULL. */
void digest_key_free(struct digest_key_loader *loader);

/* Return the cluster's public ID (mcp/gateway_ids.h), which is derived from the digest key. The
 * text is empty until that is known, and its address stays valid until digest_key_free(). */
const char *digest_key_gateway_id(const struct gateway *gw);

/* Start an attempt to obtain the keys, unless they are known or one is in progress. */
void digest_key_load(struct gateway *gw);

/* End the waits for the keys that have exceeded the request timeout. Call it on every tick. */
void digest_key_tick(struct gateway *gw);

/* Return true if the keys are known. Otherwise the request either waits, as with auth_wait(), or
 * a->read_error says why they cannot be loaded. */
bool digest_key_require(struct authentication *a);

#endif
