/* Keyed digests that identify requests, callers and instances on every node. HTTP thread only. */
#ifndef GATEWAY_CORE_DIGEST_H
#define GATEWAY_CORE_DIGEST_H

#include <stdint.h>

#include "lib/base/json.h"
#include "upstream/provider/provider.h"

struct gateway;
struct session_id;
struct mcp_session;

/* Set gw->hmac, which the other functions need, or release it. */
void gateway_digests_open(struct gateway *gw);
void gateway_digests_close(struct gateway *gw);

/* Return a keyed digest of a JSON value (HMAC-SHA256, truncated to 64 bits). It is the same on all
 * nodes, so it can identify a retried request. It ignores the parts of a request's context that
 * differ between attempts (upstream/provider/context.h). */
uint64_t gateway_json_digest(const struct gateway *gw, json_t *root);

/* Like gateway_json_digest(), but under a key that allows testing guesses of the cookie. The
 * result must not be revealed to clients. */
uint64_t gateway_name_digest(const struct gateway *gw, json_t *name);

/* Return a keyed digest of a principal's name. It is the same on all nodes. */
uint64_t gateway_principal_digest(const struct gateway *gw, const char *principal);

/* Return the key that selects the provider instance for a client: its session, or its principal
 * (from gateway_principal_digest()) if it is sessionless or the provider is per user. clientInfo is
 * not used, because the client controls it. */
struct affinity_key gateway_affinity_key(const struct provider *p, const struct mcp_session *s,
                                         uint64_t principal);

/* Return the ID of a dispatch marker: the empty session which records that a mutating call with an
 * Idempotency-Key has begun in a client's session. digest is gateway_json_digest() of the request.
 */
struct session_id gateway_marker_id(const struct gateway *gw, const struct session_id *session,
                                    uint64_t digest);

#endif
