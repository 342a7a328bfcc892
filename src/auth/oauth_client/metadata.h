/* An authorization server's metadata (RFC 8414; OpenID Connect Discovery), and access to the other
 * JSON documents that it sends.
 *
 * These rules apply to connected accounts. Without "issuer", the authorization server and all
 * its endpoints must be on the upstream's host, on any port. With it, erlmcp reads only that
 * issuer's metadata, whichever server the upstream names, and accepts another "issuer" in it.
 * An authorization endpoint on a third host must be named as "authorizationUrl". With both that
 * and "tokenUrl", the issuer's metadata is not read at all. Metadata may redirect within its
 * origin, as may the identity provider's keys and userinfo.
 *
 * Each node repeats discovery every hour, or every minute while it fails, and reports a failure
 * in "upstreams", "doctor" and the log. Existing connections do not depend on it. */
#ifndef AUTH_OAUTH_CLIENT_METADATA_H
#define AUTH_OAUTH_CLIENT_METADATA_H

#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "mcp/server_url.h"

#define OAUTH_GOOGLE_ISSUER "https://accounts.google.com"

enum { OAUTH_DOCUMENT_MAX = 64 << 10 }; /* bytes in any response */

/* Where metadata can be, in the order of MCP 2025-11-25, "Authorization Server Metadata Discovery".
 * The last two are the same for an issuer without a path. */
enum oauth_metadata_location {
	OAUTH_METADATA_OAUTH,
	OAUTH_METADATA_OPENID_BEFORE_PATH,
	OAUTH_METADATA_OPENID,
	OAUTH_METADATA_LOCATIONS
};

/* Store the URL of the metadata of issuer, which is a valid URL, in ret. */
void oauth_metadata_url(const char *issuer, enum oauth_metadata_location location,
                        char ret[SERVER_URL_MAX]);

enum { OAUTH_REDIRECTS_MAX = 6 }; /* for the documents of one discovery or sign-in together */
#define OAUTH_REDIRECT_RULE "only six redirects within the origin are followed"

/* If the response to a GET of url is a redirect that may be followed, store its target in ret,
 * which may be url, increment *count and return true. */
bool oauth_follow_redirect(const char *url, unsigned http_status, const char *location,
                           unsigned *count, char ret[SERVER_URL_MAX]);

/* Return whether two issuers are equal apart from a final slash, which means that they have the
 * same metadata. Returns false if either is NULL. */
bool oauth_issuers_match(const char *a, const char *b);

/* Return the JSON object in the body of a response as a new reference, or NULL. Its numbers are
 * reals, so that none is too large. */
json_t *oauth_parse_document(struct bytes_view body);

/* Return whether a member of an object is this string, or an array that contains it. */
bool oauth_lists(const json_t *object, const char *member, const char *value);

/* Replace each byte of a provider's text that is not printable ASCII with "?", for logs and JSON.
 */
void oauth_sanitize(char *text);

#endif
