/* Access rules: which callers may use which tools, prompts and resources, and who is an operator.
 * The file format is described in doc/guides/access-control.md. Rules only grant, so their order
 * does not affect a decision. Performs no I/O. */
#ifndef GATEWAY_ACCESS_RULES_H
#define GATEWAY_ACCESS_RULES_H

#include <stdint.h>

#include "lib/base/error_list.h"
#include "lib/base/json.h"
#include "mcp/catalog.h"

struct access_rules;
struct buf;
struct caller;
struct user_identity;

/* Limits on a set of rules, and buffer sizes. */
enum {
	ACCESS_RULES_MAX = 4096,
	ACCESS_PATTERN_MAX = 1024, /* bytes in a pattern or name */
	ACCESS_ERROR_MAX = 320,
	ACCESS_DIGEST_BYTES = 32,
};

/* The name by which rules refer to the node's own providers, as if they were an upstream. */
#define ACCESS_OWN_PROVIDERS "@node"

/* What a request uses. Strings are borrowed. */
struct access_target {
	/* CATALOG_TEMPLATE is the completion of a template's arguments. CATALOG_METHOD is a method
	 * that the gateway does not know, which needs access to the whole upstream. */
	enum catalog_kind kind;
	const char *upstream; /* NULL for the node's own providers */
	const char *name;     /* the upstream's own name or URI; NULL means all of this kind */
	const char *prefix;   /* of the upstream's names on /mcp, for exclusions; may be NULL */
	/* The arguments of a tool call, which may be opaque, or JSON null if it has none. NULL
	 * checks the tool alone, as for a list or a call whose arguments are no longer available.
	 */
	const json_t *arguments;
	/* Their gateway_name_digest(), if access_allows() should remember its verdict, or else 0.
	 */
	uint64_t arguments_digest;
	/* The definition of a tool that is about to be called, or NULL. A rule that is ineffective
	 * for it (gateway/access/rule_fit.h) does not grant it. Needs an arguments_digest of 0. */
	const struct catalog_entry *tool;
};

/* Validate a parsed rules file and add a reference to it. Returns ST_INVALID with the rule, the
 * problem and the fix in error, or ST_NOMEM. Free *ret with access_rules_free(). */
CHECKED enum status access_rules_parse(json_t *file, struct access_rules **ret,
                                       char error[ACCESS_ERROR_MAX]);

/* Add all errors of a parsed rules file, of which access_rules_parse() returns the first. */
void access_rules_find_errors(json_t *file, struct error_list *errors);

/* Free a set of rules. Accepts NULL. */
void access_rules_free(struct access_rules *rules);

/* Return the borrowed SHA-256 digest of the rules, ACCESS_DIGEST_BYTES long. It does not depend on
 * white space, comments or the order of keys. */
const uint8_t *access_rules_digest(const struct access_rules *rules);

/* Return the borrowed document from which the rules were parsed, after trimmed_rules(). */
const json_t *access_rules_document(const struct access_rules *rules);

/* Return whether the rule with this 0-based index, which must exist, is for the caller. */
bool access_rules_apply_to(const struct access_rules *rules, size_t index,
                           const struct caller *caller);

/* Return whether the rule with this index names the target, whatever the caller and arguments. */
bool access_rules_cover(const struct access_rules *rules, size_t index,
                        const struct access_target *target);

/* In the following functions, rules is NULL if none are configured. Every caller may then use
 * everything but command tools named erlmcp_*, and the callers without an identity are
 * operators. */

/* Return a copy with only the rules for the caller, which makes many decisions about that caller
 * faster and is invalid for any other. It must not outlive rules. Returns NULL if rules is NULL or
 * memory runs out. */
struct access_rules *access_rules_select(const struct access_rules *rules,
                                         const struct caller *caller);

/* Return the memory that a result of access_rules_select() takes. */
size_t access_rules_selection_bytes(const struct access_rules *selection);

/* Return a hash of the names that the caller is granted at the upstream, which is NULL for the
 * node's own providers. It does not depend on other rules, their order or their "arguments". */
uint64_t access_rules_hash_grants(const struct access_rules *rules, const struct caller *caller,
                                  const char *upstream);

/* Return whether the caller may use the target. */
bool access_rules_allow(const struct access_rules *rules, const struct caller *caller,
                        const struct access_target *target);

/* Like access_rules_allow(). After a denial, ret has a UTF-8 text for the caller that names the
 * constraints that the arguments violate, if any. ret must be empty, or NULL. */
bool access_rules_check(const struct access_rules *rules, const struct caller *caller,
                        const struct access_target *target, struct buf *ret);

/* Return whether any rule for the caller names the upstream, which is NULL for the node's own
 * providers. */
bool access_rules_allow_some(const struct access_rules *rules, const struct caller *caller,
                             const char *upstream);

/* Return a new array with a user's own groups, followed by the others that the file's top-level
 * "groups" puts the user in. */
json_t *access_rules_list_groups(const struct access_rules *rules,
                                 const struct user_identity *identity);

/* Return whether the caller has the operator role. */
bool access_rules_is_operator(const struct access_rules *rules, const struct caller *caller);

/* Return whether any rule is for the caller, or none are configured. */
bool access_rules_grant_anything(const struct access_rules *rules, const struct caller *caller);

/* Like access_rules_allow(), and append indented lines to ret that name the granting rule, or say
 * why each rule does not apply. target->name must not be NULL. */
bool access_rules_explain(const struct access_rules *rules, const struct caller *caller,
                          const struct access_target *target, struct buf *ret);

#endif
