/* Ending all users' connections to one upstream. Replica's loop only.
 *
 * Both functions are API handlers whose argument is the upstream's name. It need not be configured,
 * because removing an upstream keeps its connections. */
#ifndef NODE_FEATURE_KEYS_CONNECTIONS_H
#define NODE_FEATURE_KEYS_CONNECTIONS_H

struct api_call;
struct api_host;

/* Queue each of the upstream's grants for revocation and delete it. The result is {ok, Text}, or
 * the error not_found if it has neither grants nor pending revocations. After any other error,
 * repeating the call finishes the work. */
void connections_revoke(struct api_host *host, struct api_call *call);

/* The result is {ok, Text} with the JSON object {"pending": N}: the number of deleted grants whose
 * provider has not yet confirmed their revocation. */
void connections_count_unrevoked(struct api_host *host, struct api_call *call);

#endif
