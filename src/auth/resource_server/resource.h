/* The gateway's endpoints as OAuth protected resources: their identifiers (RFC 8707), metadata
 * (RFC 9728) and challenges (RFC 6750, 3).
 *
 * /mcp, /mcp/NAME and /sse are separate resources, because clients require the identifier to match
 * the URL that they connect to. A token for /mcp, or for a configured audience, is valid at all of
 * them; a token for one of the others is valid only there. */
#ifndef AUTH_RESOURCE_SERVER_RESOURCE_H
#define AUTH_RESOURCE_SERVER_RESOURCE_H

#include "auth/resource_server/token.h"
#include "lib/base/buf.h"

/* Path of the metadata, which may be followed by the path of a resource (RFC 9728, 3.1). */
#define OAUTH_METADATA_PATH "/.well-known/oauth-protected-resource"

/* Buffer size for the path of a resource. An endpoint with a longer path is part of /mcp. */
enum { OAUTH_PATH_SIZE = 128 };

/* Return the path of the resource that serves a request path: /mcp/NAME, /sse, or otherwise /mcp.
 * The result is static or part of path, and needs no escaping in JSON or a quoted string. */
struct bytes_view oauth_resource_of_path(struct bytes_view path);

/* Store in *ret the path of the resource that a request for OAUTH_METADATA_PATH asks about. Returns
 * false if there is none. Any well-formed NAME is accepted, so that unauthenticated clients cannot
 * find out which upstreams exist. */
bool oauth_resource_of_metadata_path(const struct resource_server_settings *s,
                                     struct bytes_view path, struct bytes_view *ret);

/* Return whether one of the token's audiences is valid for the resource with the given path, or
 * the settings accept the token without one. */
bool oauth_audience_matches(const struct resource_server_settings *s,
                            const struct oauth_token *token, struct bytes_view resource);

/* Return whether the token has all of the required scopes. */
bool oauth_has_required_scopes(const struct resource_server_settings *s,
                               const struct oauth_token *token);

/* Append the JSON metadata of the resource with the given path. Errors are reported by
 * buf_status(). */
void oauth_append_metadata(struct buf *b, const struct resource_server_settings *s,
                           struct bytes_view resource);

/* The variable parts of a challenge. */
struct oauth_challenge {
	struct bytes_view resource; /* from oauth_resource_of_path() */
	const char *error;          /* error code, or NULL if the request had no token */
	const char *description;    /* ASCII without quotes or backslashes; ignored without error */
	const char *scopes;         /* list needed besides the configured ones, or NULL */
};

/* Append the value of a WWW-Authenticate header. Errors are reported by buf_status(). */
void oauth_append_challenge(struct buf *b, const struct resource_server_settings *s,
                            const struct oauth_challenge *challenge);

#endif
