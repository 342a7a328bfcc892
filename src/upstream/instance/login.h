/* Finds out that an upstream needs each user's OAuth login, and asks callers for it.
 *
 * The instance without a client sends no token. If it receives a Bearer challenge, that is recorded
 * in upstream_set.logins instead of a failure, and the entry is read again with needs_login. The
 * periodic refresh of the lists repeats the test, so the conclusion can be reversed. An entry
 * that requires a login with "oauth" depends on none of this: it has needs_login or login_problem
 * from the moment it is read.
 *
 * A lister is an instance with one user's token, which takes no calls. It stores its lists as that
 * user's overrides, and ends. The catalog has one tool, "connect", until a lister has found tools
 * and shared them. Resources, prompts and skills may be that user's data, so they are not shared.
 * Unless "shareDescriptions" is true, neither are the instructions, and the catalog has only an
 * *outline* of each tool: its name, types and hints. */
#ifndef UPSTREAM_INSTANCE_LOGIN_H
#define UPSTREAM_INSTANCE_LOGIN_H

#include "lib/base/json.h"
#include "mcp/effect.h"

struct call;
struct instance;
struct list_set;
struct upstream;

/* Publish the challenge and, if no tools are known, the "connect" tool. Call it on every tick. */
void login_tick(struct upstream *up);
/* Return whether an HTTP upstream's request for a login could also mean that it rejects an API key
 * in its entry. Many servers respond to both in the same way. */
bool login_may_be_wrong_key(const struct upstream *up);
/* Adopt the challenge that another node has published, unless this node knows better. Accepts NULL.
 */
void login_import(struct upstream *up, json_t *challenge);

/* Record the WWW-Authenticate header of a response with status 401 or 403. */
void login_on_challenge(struct instance *inst, unsigned http_status, const char *challenge);
/* Return whether a failed start or list of tools says nothing about the upstream's health, because
 * the instance is a lister or lacks a login. The caller must then stop it. */
bool login_explains_failure(struct instance *inst, const char *reason);

enum list_sharing { IGNORE_LISTS, SHARE_PART, SHARE_ALL };

/* Reduce the lists of an instance without a client to the part that all users may see. */
enum list_sharing login_filter_lists(struct instance *inst, struct list_set *lists,
                                     const char *reason);

/* Reduce a catalog that came from a lister to outlines, if descriptions are not to be shared. It
 * may have been stored while they were. Does nothing until the lists or settings change again. */
void login_drop_descriptions(struct upstream *up);

/* Return whether the upstream's only tool is "connect". */
bool login_lists_only_connect(const struct upstream *up);
/* Return whether a new lister is to share its tools, because the catalog's are unknown or a day
 * old. */
bool login_claim_catalog(struct upstream *up);
/* Return whether the upstream requires a login that the instance's requests may lack. */
bool login_is_missing(const struct instance *inst);
/* Return whether the call is one of the "connect" tool. */
bool login_is_connect_call(const struct upstream *up, const struct call *call);

/* Finish a call that has not run with the link at which its user connects the upstream: by URL
 * elicitation if the client supports error -32042, and otherwise as text. problem precedes it.
 * challenge is the response that asked for further scopes, or NULL. The upstream must have
 * needs_login. */
void login_send_link(struct upstream *up, struct call *call, enum call_effect effect,
                     const char *problem, const char *challenge);

#endif
