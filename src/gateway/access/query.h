/* The node's side of `erlmcp-admin can-i`. Queries are answered on the HTTP thread, so that they
 * use the same rules and catalog as requests. */
#ifndef GATEWAY_ACCESS_QUERY_H
#define GATEWAY_ACCESS_QUERY_H

#include "lib/base/buf.h"

struct gateway;

/* Return whether the rules in force allow what text describes, and append the explanation to b.
 *
 * text is a JSON object with "principal", "identity" (auth/identity/user.h; optional), "kind" (an
 * enum catalog_kind) and "name", as clients of /mcp see it. The optional "arguments" is a string of
 * JSON text. The answer to {"groups_of": USER} is instead a JSON array of the groups that the rules
 * file gives USER, and that to {"upstream_of": TOOL} is {"upstream": NAME}. The answer to
 * {"has_rule_for": IDENTITY} is {"has_rule": BOOLEAN}.
 *
 * Without "name", it lists all that is allowed, and returns whether there is any and no shared
 * list is missing. HTTP thread only. */
bool access_query_answer(const struct gateway *gw, const char *text, struct buf *b);

#endif
