/* Authorization: the access rules that this node enforces (gateway/access/rules.h).
 * See doc/guides/access-control.md. HTTP thread only. */
#ifndef GATEWAY_ACCESS_ACCESS_H
#define GATEWAY_ACCESS_ACCESS_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "mcp/catalog.h"

struct access;
struct access_target;
struct buf;
struct caller;
struct catalog_source;
struct gateway;
struct user_identity;

/* Set gw->access. If a rules file is configured, everything is denied until access_apply(). Returns
 * ST_OK or ST_NOMEM. */
CHECKED enum status access_open(struct gateway *gw);
/* Free the result of access_open(). Accepts NULL. */
void access_free(struct access *access);

/* Update the alarms on every gateway tick. Returns true once after the rules have changed. */
bool access_tick(struct gateway *gw);
/* Return whether the next access_tick() will return true. */
bool access_has_unreported_change(const struct gateway *gw);

/* Put a borrowed document in force, and return whether it is valid. source names its file or
 * revision or, if document is NULL, says why it cannot be read. A failure raises an alarm and keeps
 * the previous rules, unless the document is committed: everything is then denied. A committed JSON
 * null removes the rules. */
bool access_apply(struct gateway *gw, json_t *document, const char *source, bool committed);

/* Deny everything until the next access_apply(), as if the rules could not be loaded, but without
 * an alarm. */
void access_withdraw(struct gateway *gw);

/* Store the source and the start of the digest of the rules in ret. */
void access_describe_rules(const struct gateway *gw, char *ret, size_t cap);
/* Return the borrowed access_rules_digest() of the rules in force, or zeros if there are none. */
const uint8_t *access_digest(const struct gateway *gw);

/* Return whether a rules file is configured, so that callers can differ in what they see. */
bool access_has_rules(const struct gateway *gw);

/* Return whether the caller may use the target. target->prefix is ignored, and looked up. */
bool access_allows(const struct gateway *gw, const struct caller *caller,
                   const struct access_target *target);
/* Like access_allows(), with the text of access_rules_check() in ret. */
bool access_check(const struct gateway *gw, const struct caller *caller,
                  const struct access_target *target, struct buf *ret);
/* Like access_allows(), for the source's own name or URI of an entry, or for all of its entries of
 * that kind if name is NULL. */
bool access_allows_entry(const struct gateway *gw, const struct caller *caller,
                         const struct catalog_source *source, enum catalog_kind kind,
                         const char *name);
/* Return whether the caller has any grant for the upstream, or for the node's own providers if
 * upstream is NULL. */
bool access_allows_some(const struct gateway *gw, const struct caller *caller,
                        const char *upstream);
/* Like access_rules_hash_grants(), for the rules in force. */
uint64_t access_hash_grants(const struct gateway *gw, const struct caller *caller,
                            const char *upstream);
/* Like access_rules_explain(), for the rules in force. Also reports a failed load. */
bool access_explain(const struct gateway *gw, const struct caller *caller,
                    const struct access_target *target, struct buf *ret);
/* Like access_rules_list_groups(), for the rules in force. */
json_t *access_list_groups(const struct gateway *gw, const struct user_identity *identity);
/* Return whether the caller has the operator role. */
bool access_is_operator(const struct gateway *gw, const struct caller *caller);
/* access_rules_grant_anything() with the rules in force. */
bool access_grants_anything(const struct gateway *gw, const struct caller *caller);
/* Return the rules in force, borrowed until the current callback returns. Returns JSON null if none
 * are configured, and NULL if they could not be loaded. */
const json_t *access_document(const struct gateway *gw);

#endif
