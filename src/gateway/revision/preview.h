/* Describes what a change of the configuration would do, for `erlmcp-admin apply` and `rollback`.
 * HTTP thread only. */
#ifndef GATEWAY_REVISION_PREVIEW_H
#define GATEWAY_REVISION_PREVIEW_H

#include "lib/base/json.h"

struct buf;
struct gateway;
struct upstream_trial;

/* Append lines to ret that compare a proposal with what this node serves: the servers that are
 * added, removed and restarted, the changes of access (access_diff.h), the rules that match
 * nothing or do not fit their tools, and the stored tokens and connections that would stop working.
 *
 * trial is this node's open trial of the proposed servers, or NULL if they stay. If it has not
 * finished, the tools that are known now are assumed. rules is the borrowed, valid proposal, JSON
 * null for no rules, or NULL if they stay. */
void revision_preview(struct gateway *gw, const struct upstream_trial *trial, json_t *rules,
                      struct buf *ret);

/* Append the warnings of `erlmcp validate` about a borrowed servers document, which may be NULL. */
void revision_preview_server_warnings(const struct gateway *gw, json_t *servers, struct buf *ret);

/* Return whether the proposal, given as for revision_preview(), adds or widens an ineffective rule
 * (gateway/access/tool_check.h). If so, append the problem and its fix to ret. */
bool revision_preview_find_ineffective(struct gateway *gw, const struct upstream_trial *trial,
                                       const json_t *rules, struct buf *ret);

/* Return a name in the "upstreams" of the proposed rules that is new, matches no server and is one
 * typo away from the server in *ret_meant, or NULL. Both are borrowed. Exclusions do not count,
 * because the safe order is to add one before its server. */
const char *revision_preview_find_typo(struct gateway *gw, const struct upstream_trial *trial,
                                       const json_t *rules, const char **ret_meant);

#endif
