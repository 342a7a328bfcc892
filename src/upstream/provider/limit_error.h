/* The JSON-RPC error for a request that exceeds one of its principal's limits
 * (doc/guides/limits.md). Its data is {"limit": NAME, "retryAfterMs": DELAY}. */
#ifndef UPSTREAM_PROVIDER_LIMIT_ERROR_H
#define UPSTREAM_PROVIDER_LIMIT_ERROR_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "mcp/effect.h"

/* The limits that apply to each principal. */
enum principal_limit {
	PRINCIPAL_LIMIT_NONE,
	PRINCIPAL_LIMIT_RATE,
	PRINCIPAL_LIMIT_UPLOAD_RATE,
	PRINCIPAL_LIMIT_CALLS,
	PRINCIPAL_LIMIT_CONNECTIONS,
	PRINCIPAL_LIMIT_REQUEST_BYTES,
	PRINCIPAL_LIMIT_PROCESSES,
	PRINCIPAL_LIMIT_SESSIONS,
	PRINCIPAL_LIMIT_STATE_BYTES,
	PRINCIPAL_LIMIT_SERVER_RATE,
	PRINCIPAL_LIMITS
};

/* The limit that a request has reached, if any. */
struct limit_rejection {
	enum principal_limit limit;
	uint32_t retry_ms; /* when to try again; 0 selects the limit's usual delay */
};

/* Return the static name of a limit, as used in errors and as a metric label. */
const char *principal_limit_name(enum principal_limit limit);

/* Return the static description of a limit that has been reached, which names its setting. */
const char *principal_limit_cause(enum principal_limit limit);

/* Return the delay of a rejection in seconds, rounded up, for Retry-After. It is never 0. */
uint32_t limit_rejection_delay_s(struct limit_rejection rejection);

enum { LIMIT_ADVICE_SIZE = 32 };

/* Store when to retry in ret, and return it. Many clients show only an error's message. */
const char *limit_rejection_advice(struct limit_rejection rejection, char ret[LIMIT_ADVICE_SIZE]);

/* Return the data of a rejection's error as a new reference. */
json_t *limit_error_data(struct limit_rejection rejection);

/* Return the JSON-RPC error object for a rejection as a new reference. cause replaces the limit's
 * usual description unless it is NULL. The message quotes request_id, which may be NULL. The data
 * also has "effect", an effect_name(), for the node that responds to the client. */
json_t *limit_error_new(struct limit_rejection rejection, enum call_effect effect,
                        const char *cause, const char *request_id);

/* If a serialized JSON-RPC response is a limit error, store its rejection in *ret and return its
 * error object as a new reference. Otherwise return NULL, in constant time. */
json_t *limit_error_parse(struct bytes_view response, struct limit_rejection *ret);

#endif
