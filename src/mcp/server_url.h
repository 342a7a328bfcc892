/* Validation and resolution of MCP server URLs. */
#ifndef MCP_SERVER_URL_H
#define MCP_SERVER_URL_H

#include <stddef.h>

/* Buffer size for the URL of an MCP server, including the NUL. */
enum { SERVER_URL_MAX = 4096 };

/* Return the length of the origin (scheme, host and port) at the start of url. Returns 0 if
 * url_parse() rejects it. */
size_t url_origin_length(const char *url);
/* Resolve a URL reference against base (RFC 3986, 5.2, without removing dot segments). Returns
 * false if the reference is invalid or has a different origin, which would leak credentials to
 * another server. ret may alias base. */
bool url_resolve_same_origin(const char *base, const char *reference, char ret[SERVER_URL_MAX]);

#endif
