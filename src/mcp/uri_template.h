/* Matching of URIs against URI templates (RFC 6570, levels 1 to 4). */
#ifndef MCP_URI_TEMPLATE_H
#define MCP_URI_TEMPLATE_H

#include <stddef.h>

/* Bytes in a URI that can match. RFC 9110, 4.1 recommends supporting at least 8,000. */
enum { URI_TEMPLATE_URI_MAX = 8192 };

/* Return whether the len bytes at uri have the shape of an expansion of pattern.
 *
 * Every expansion matches. Some other URIs do too, because only the literals and the delimiters
 * "/", "?" and "#" are compared: variable names, prefix lengths and percent-encoding are left to
 * the server. An exploded variable such as {path*} may contain slashes, as in FastMCP. An unclosed
 * brace is literal text.
 *
 * There is no backtracking: each part of the pattern makes at most one pass over the URI. The bytes
 * examined are subtracted from *budget, and the result is false if it reaches 0. */
bool uri_template_match(const char *pattern, const char *uri, size_t len, size_t *budget);

#endif
