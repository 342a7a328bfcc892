/* Finds patterns in a JSON Schema that admit a ".." segment, which leads elsewhere once a server
 * has put the value into a URL or a file's path (RFC 3986, 5.2.4). */
#ifndef MCP_PATH_TRAVERSAL_H
#define MCP_PATH_TRAVERSAL_H

#include <stddef.h>

#include "lib/base/json.h"

/* Append a string to the array warnings for each such pattern, with a value that the property's
 * schema accepts. The search is by example, so it can miss one. document must have passed
 * schema_lint(). *work_left is as in mcp/schema_analysis.h. */
void path_traversal_warn(json_t *document, json_t *warnings, size_t *work_left);

#endif
