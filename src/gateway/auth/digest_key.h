/* The key behind everything that a client can see and that is derived from a request: requestState,
 * task IDs and the journal stream in SSE event IDs. HTTP thread only.
 *
 * It is derived from the cookie and a random secret in the credential table. With the cookie alone,
 * a client could use those values to test guesses of it offline. The first node that needs the key
 * creates the secret. */
#ifndef GATEWAY_AUTH_DIGEST_KEY_H
#define GATEWAY_AUTH_DIGEST_KEY_H

#include <stdbool.h>
#include <stdint.h>

#include "frontend/frontend.h"

struct authentication;
struct gateway;

/* The key, and the state of the attempt to obtain it. */
struct digest_key {
	bool loading;         /* read or write is in progress */
	bool created;         /* this attempt has tried to store a secret */
	struct queue waiting; /* struct authentication */
	struct replica_request read;
	struct state_write write;
};

/* Initialize the key of a zeroed gateway whose config and name_key are set. */
void digest_key_init(struct gateway *gw);

/* Derive the key from the secret in the credential table. Call whenever the table has changed. */
void digest_key_update(struct gateway *gw);

/* Start an attempt to obtain the key, unless it is known or one is in progress. */
void digest_key_load(struct gateway *gw);

/* Return true if the key is known. Otherwise the request either waits, as with auth_wait(), or has
 * been sent 503. */
bool digest_key_require(struct authentication *a);

#endif
