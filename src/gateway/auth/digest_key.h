/* The key behind everything that a client can see and that is derived from a request: requestState,
 * task IDs and the journal stream in SSE event IDs. HTTP thread only.
 *
 * It is derived from the cookie and a random secret in a replicated table. With the cookie alone,
 * a client could use those values to test guesses of it offline. The first node that needs the key
 * creates the secret. */
#ifndef GATEWAY_AUTH_DIGEST_KEY_H
#define GATEWAY_AUTH_DIGEST_KEY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/status.h"

struct authentication;
struct digest_key_loader;
struct gateway;

/* Set gw->digest_key_loader and start mirroring the secret. Returns ST_OK or ST_NOMEM. */
CHECKED enum status digest_key_open(struct gateway *gw);

/* Free gw->digest_key_loader after the HTTP thread has ended. Accepts NULL. */
void digest_key_free(struct digest_key_loader *loader);

/* Start an attempt to obtain the key, unless it is known or one is in progress. */
void digest_key_load(struct gateway *gw);

/* Return true if the key is known. Otherwise the request either waits, as with auth_wait(), or
 * a->read_error says why the key cannot be loaded. */
bool digest_key_require(struct authentication *a);

#endif
