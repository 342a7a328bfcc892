/* Describes what a change of the configuration would do, for `erlmcp-admin apply` and `rollback`.
 * HTTP thread only, unless stated otherwise. */
#ifndef GATEWAY_REVISION_PREVIEW_H
#define GATEWAY_REVISION_PREVIEW_H

#include "lib/base/json.h"

struct buf;
struct gateway;
struct revision_preview;
struct upstream_trial;

/* Return a new copy of what this node serves and of a proposal, or NULL if out of memory.
 *
 * trial is this node's open trial of the proposed servers, or NULL if they stay. If it has not
 * finished, the tools that are known now are assumed. rules is the borrowed, valid proposal, JSON
 * null for no rules, or NULL if they stay. */
struct revision_preview *revision_preview_new(struct gateway *gw,
                                              const struct upstream_trial *trial,
                                              const json_t *rules);

/* Free a preview that no other thread uses. Accepts NULL. */
void revision_preview_free(struct revision_preview *preview);

/* Make the comparisons on another thread end early, with results that must be discarded. */
void revision_preview_cancel(struct revision_preview *preview);

/* Append lines to ret that compare the current and the proposed configuration: the servers that are
 * added, removed and restarted, the changes of access (access_diff.h), and the stored tokens and
 * connections that would stop working. Append lines to ret_warnings about the rules that match
 * nothing or do not fit their tools. Can take seconds. Any thread. */
void revision_preview_describe(const struct revision_preview *preview, struct buf *ret,
                               struct buf *ret_warnings);

/* Append the warnings of `erlmcp validate` about a borrowed servers document, which may be NULL.
 * check_all includes the write paths that are already in force. */
void revision_preview_server_warnings(const struct gateway *gw, json_t *servers, bool check_all,
                                      struct buf *ret);

/* Return whether the proposal adds or widens an ineffective rule (gateway/access/tool_check.h). If
 * so, append the problem and its fix to ret. Can take seconds. Any thread. */
bool revision_preview_find_ineffective(const struct revision_preview *preview, struct buf *ret);

/* Return a name in the "upstreams" of the proposed rules that is new, matches no server and is one
 * typo away from the server in *ret_meant, or NULL. Both are borrowed. Exclusions do not count,
 * because the safe order is to add one before its server. */
const char *revision_preview_find_typo(struct gateway *gw, const struct upstream_trial *trial,
                                       const json_t *rules, const char **ret_meant);

#endif
