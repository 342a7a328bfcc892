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

#include "frontend/frontend.h"
#include "table/mirror.h"

struct authentication;
struct gateway;

/* The key, and the state of the attempt to obtain it. */
struct digest_key {
	struct table_mirror secret;
	struct replica_request write; /* of a new secret, unless there is one */
	struct queue waiting;         /* struct authentication */
};

/* Initialize the zeroed state and start mirroring the secret, while the service opens. */
void digest_key_open(struct gateway *gw);

/* Free the mirror, after the HTTP thread has ended. */
void digest_key_close(struct gateway *gw);

/* Start an attempt to obtain the key, unless it is known or one is in progress. */
void digest_key_load(struct gateway *gw);

/* Return true if the key is known. Otherwise the request either waits, as with auth_wait(), or
 * a->read_error says why the key cannot be loaded. */
bool digest_key_require(struct authentication *a);

#endif
