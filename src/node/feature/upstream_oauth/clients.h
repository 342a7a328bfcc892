/* The one client that the cluster registers for each upstream (RFC 7591). HTTP thread only.
 *
 * It is stored, sealed, in a replicated table, and replaced when it is about to expire, lacks a
 * scope or is unknown to its server. Each grant keeps the client that it was issued to, so a
 * replacement disconnects nobody. */
#ifndef NODE_FEATURE_UPSTREAM_OAUTH_CLIENTS_H
#define NODE_FEATURE_UPSTREAM_OAUTH_CLIENTS_H

#include "auth/upstream_oauth/registration.h"
#include "gateway/frontend/frontend.h"
#include "lib/http/io/fetch.h"

/* A request for an upstream's client. Zero it, and set the borrowed fields up to `done`. */
struct client_lookup {
	const char *upstream;
	const struct discovery *discovery; /* has found a registration endpoint */
	const char *redirect_uri;
	const char *scope;
	const char *abandoned_id; /* a client with which this browser did not return, or NULL */
	/* Called once, possibly before the lookup's start returns. client is borrowed, or NULL with
	 * the provider's response in `error`. It must close the lookup. */
	void (*done)(struct client_lookup *lookup, json_t *client);
	struct oauth_error error;

	/* Private. */
	struct queue link;
	enum { CLIENT_UNUSED, CLIENT_QUEUED, CLIENT_RUNNING } state;
	struct http_fetch fetch;
	struct replica_request write;
	struct oauth_request probe;
	json_t *request;
	json_t *registration;
};

/* Find or register the client, after a confirmed read. A node runs one lookup per upstream at a
 * time. */
void client_lookup_start(struct client_lookup *lookup);

/* Cancel a lookup, and free its members. Accepts one that was never started. */
void client_lookup_close(struct client_lookup *lookup);

/* Discard the upstream's registration if it has this ID, which its server has rejected. */
void registered_client_discard(const char *upstream, const char *client_id);

#endif
