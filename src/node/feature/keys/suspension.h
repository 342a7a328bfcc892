/* Suspending and reinstating API keys in a running cluster (auth/identity/api_key.h).
 *
 * A search selects the keys, and each is then rewritten on condition that its row is unchanged, so
 * a key that is revoked meanwhile stays revoked. Replica's loop only. */
#ifndef NODE_FEATURE_KEYS_SUSPENSION_H
#define NODE_FEATURE_KEYS_SUSPENSION_H

struct api_call;
struct api_host;

/* Handle erlmcp_auth:reinstate_keys/1, which also opens a restored cluster to clients. Changes
 * nothing if an exception matches no suspended key. */
void suspension_reinstate(struct api_host *host, struct api_call *call);

/* Handle erlmcp_auth:suspend_keys/1, which also deletes all logins and browser sessions. An
 * exception that matches no active key is ignored. */
void suspension_suspend(struct api_host *host, struct api_call *call);

#endif
