/* Which URLs of a client are acceptable. hosts is always the value of account_client_hosts: a list
 * of patterns such as "claude.ai", "*.example.com" or "vscode://publisher.extension", separated by
 * commas or spaces. */
#ifndef AUTH_AUTHORIZATION_SERVER_REDIRECT_H
#define AUTH_AUTHORIZATION_SERVER_REDIRECT_H

enum { CLIENT_URL_SIZE = 512 }; /* buffer size for a redirect URI or a document's URL */

/* Return whether uri is a well-formed http URL of localhost, 127.0.0.1 or [::1]. */
bool redirect_is_loopback(const char *uri);

/* Return whether uri may receive authorization codes: it is a loopback URL, an https URL on one of
 * the hosts, or a private-use URI that is Cursor's or has a listed prefix. */
bool redirect_is_allowed(const char *uri, const char *hosts);

/* Return whether the URIs are identical, apart from the port of a loopback URL (RFC 8252, 7.3). */
bool redirect_matches(const char *registered, const char *requested);

/* Return whether url may be fetched as a client ID metadata document: it is an https URL on one of
 * the hosts, and has a path without dot segments. */
bool client_url_is_allowed(const char *url, const char *hosts);

#endif
