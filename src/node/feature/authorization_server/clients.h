/* Finds the client (auth/authorization_server/client.h) of an authorization request: in the
 * operator's file, in the client ID itself, or in the metadata document at that URL. Anonymous
 * requests cause these fetches, so they are guarded, cached and rate-limited. HTTP thread only,
 * except where noted. */
#ifndef NODE_FEATURE_AUTHORIZATION_SERVER_CLIENTS_H
#define NODE_FEATURE_AUTHORIZATION_SERVER_CLIENTS_H

#include "gateway/frontend/frontend.h"
#include "lib/base/json.h"
#include "telemetry/audit/allowance.h"

struct http_pool;

/* The known clients of a node. */
struct client_directory {
	const char *hosts;      /* account_client_hosts; borrowed */
	json_t *configured;     /* from client_directory_load(); owned; may be NULL */
	json_t *cache;          /* {"client", "fetched_us"} by URL; owned; may be NULL */
	struct http_pool *pool; /* borrowed */
	struct allowance fetches;
	struct queue lookups; /* that wait for a document */
};

/* The outcome of a lookup. Everything is borrowed for the duration of the callback. */
struct client_result {
	const json_t *client; /* NULL if it was not found */
	unsigned http_status; /* in that case: 400, 429 or 503 */
	const char *cause;    /* likewise; may contain untrusted text */
};

/* Responds to the request of a lookup. */
typedef void (*client_result_cb)(struct frontend *f, uint64_t connection,
                                 const struct http_request *request,
                                 const struct client_result *result);

/* Read account_clients_file, on any thread. Returns a new object that maps IDs to clients, or NULL
 * with a static description in *ret_cause. */
json_t *client_directory_load(const char *path, const char **ret_cause);

/* Look up the client_id in the query of a request. Calls on_result now or later, unless the browser
 * disconnects first. */
void client_directory_find(struct client_directory *directory, struct frontend *f,
                           uint64_t connection, const struct http_request *request,
                           client_result_cb on_result);

/* Cancel the lookups in progress, before the pool is closed. */
void client_directory_stop(struct client_directory *directory);

#endif
