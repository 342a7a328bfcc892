/* The gateway as an OAuth resource server (MCP 2025-11-25, Authorization). This file adds I/O to
 * src/auth/resource_server: it fetches and stores the provider's keys, and sends metadata and
 * challenges. HTTP thread only, except for resource_server_new() and resource_server_free(). */
#ifndef GATEWAY_AUTH_RESOURCE_SERVER_H
#define GATEWAY_AUTH_RESOURCE_SERVER_H

#include <stdint.h>

#include "gateway/auth/auth.h"
#include "gateway/frontend/frontend.h"

struct buf;
struct frontend;
struct gateway_config;
struct http_request;
struct resource_server;
struct resource_server_settings;
struct uv_loop_s;

/* Return true if path is "", or a readable PEM file with a certificate. */
bool oauth_ca_file_is_usable(const char *path);

/* Create a resource server, and load the keys that an earlier run saved in data_dir. settings must
 * be valid, have an issuer and outlive the server. Returns ST_INVALID if the CA file has no
 * readable certificate, or ST_NOMEM. */
CHECKED enum status resource_server_new(const struct resource_server_settings *settings,
                                        const char *data_dir, struct resource_server **ret);
/* Start fetching keys on the HTTP thread's loop. Returns ST_OK or ST_NOMEM. This and the following
 * three functions do nothing if server is NULL. */
CHECKED enum status resource_server_open(struct resource_server *server, struct frontend *f,
                                         struct uv_loop_s *loop);
/* Refresh the keys if that is due. Call it on every tick. */
void resource_server_tick(struct resource_server *server);
/* Stop fetching keys, before the loop ends. */
void resource_server_close(struct resource_server *server);
/* Free the server after its loop has ended. */
void resource_server_free(struct resource_server *server);

/* Return whether name, which has no port, is the host of oauth_resource or account_url. */
bool oauth_is_own_host(const struct gateway_config *config, const struct http_text *name);

/* Set a->resource to the protected resource that serves a request path. */
void oauth_select_resource(struct authentication *a, const struct http_text *path);

/* Verify an access token for the resource in a->resource. Sets a->caller and
 * returns AUTH_VALID_USER, or sets a->reason and returns AUTH_BAD_TOKEN, AUTH_INSUFFICIENT_SCOPE or
 * AUTH_UNAVAILABLE. Returns AUTH_PENDING while it waits for the provider's current keys. */
enum auth_result oauth_verify(struct authentication *a, struct http_text token);

/* Append a WWW-Authenticate value that names the metadata of a->resource (RFC 9728, 5.1). error is
 * a code of RFC 6750, 3.1, or NULL. OAuth must be enabled. */
void oauth_put_challenge(const struct authentication *a, struct buf *b, const char *error,
                         const char *description);

/* The route.handler callback for the protected resource metadata, which is public. */
void oauth_serve_metadata(struct frontend *f, uint64_t connection, const struct http_request *req);

/* Return NULL if the server has signing keys. Otherwise return why it has none, which is "" until
 * the first attempt to fetch them has ended. */
const char *resource_server_problem(const struct resource_server *server);

#endif
