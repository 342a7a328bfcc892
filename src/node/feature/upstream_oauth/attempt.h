/* The two browser requests that connect an account: opening the link, which discovers the
 * authorization server, registers with it and redirects there, and the callback, which redeems the
 * code and stores the grant. Only a sealed cookie joins them, so each may reach any node. HTTP
 * thread only. */
#ifndef NODE_FEATURE_UPSTREAM_OAUTH_ATTEMPT_H
#define NODE_FEATURE_UPSTREAM_OAUTH_ATTEMPT_H

#include "gateway/frontend/frontend.h"
#include "lib/base/json.h"

struct browser_session;
struct http_pool;
struct upstream_login;

/* The requests that are waiting for another server. */
struct connect_attempts {
	struct frontend *frontend;
	struct http_pool *pool;
	struct queue running;
	json_t *failures; /* {UPSTREAM: {USER: token requests without a result}}; owned, or NULL */
	int64_t failures_since_ms; /* monotonic */
};

/* A request of a signed-in user who may use the upstream. All pointers are borrowed. */
struct connect_request {
	uint64_t connection;
	const struct http_head *head;
	const struct browser_session *session;
	const struct upstream_login *login;
};

/* Respond, now or later, to the opening of a link that matches the user. further_scope is that of
 * the link. */
void connect_begin(struct connect_attempts *attempts, const struct connect_request *request,
                   const char *further_scope);

/* Respond, now or later, to the callback. */
void connect_complete(struct connect_attempts *attempts, const struct connect_request *request);

/* Repeat the discovery of each upstream when it is due, so that operators learn of a problem before
 * users do. Call it on every tick. */
void connect_check_upstreams(struct connect_attempts *attempts);

/* Audit a rejection and respond. The request's session and login may be NULL. If cause is meant for
 * operators, summary is what the user is told; otherwise it is NULL. */
void connect_reject(struct frontend *f, const struct connect_request *request, unsigned code,
                    const char *cause, const char *summary);

/* Cancel the requests to other servers, without responding. Call it before closing the pool. */
void connect_cancel_all(struct connect_attempts *attempts);

#endif
