/* Authentication of requests to the MCP endpoints and the status page. HTTP thread only.
 *
 * Headers are checked against this thread's mirrors of the API keys, logins and blocked users,
 * which may be stale. Three rules make revocation effective nevertheless (doc/internals/safety.md):
 *
 *   1. The replica sends each change of a table before any reply that reflects later state.
 *   2. When a table changes, every open request whose credential it no longer allows is ended.
 *   3. A request with an identity is served only after a confirmed read that began after it
 *      arrived. Most requests make one anyway.
 *
 * A revocation that completed before a request arrived is visible to that read, so the request is
 * ended before the read's reply is delivered. */
#ifndef GATEWAY_AUTH_AUTH_H
#define GATEWAY_AUTH_AUTH_H

#include <stdint.h>

#include "auth/identity/api_key.h"
#include "auth/identity/caller.h"
#include "auth/resource_server/resource.h"
#include "gateway/core/cluster_wait.h"
#include "gateway/core/session.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/json.h"

struct auth_state;
struct authentication;
struct gateway;
struct http_head;
struct table_mirror;
struct table_row;

/* Result of the access check for a protected HTTP endpoint. The values after AUTH_PENDING are
 * denials. */
enum auth_result {
	AUTH_ANONYMOUS,          /* allowed: no credential is required */
	AUTH_VALID_TOKEN,        /* allowed: the shared token is valid */
	AUTH_VALID_USER,         /* allowed: the credential identifies a user */
	AUTH_PENDING,            /* undecided: the route's admit callback will be called again */
	AUTH_BAD_TOKEN,          /* denied: the credential is missing, wrong, revoked or expired */
	AUTH_BLOCKED,            /* denied: an operator has blocked the user */
	AUTH_INSUFFICIENT_SCOPE, /* denied: the access token lacks a required scope */
	AUTH_UNAVAILABLE,        /* denied: this node cannot check the credential */
	AUTH_REMOTE_DENIED,      /* denied: only local clients are accepted */
	AUTH_BAD_HOST_OR_ORIGIN, /* denied: Host or Origin is not an allowed host */
};

/* Why the credential of an open request is no longer accepted. */
enum auth_lapse {
	LAPSE_NONE,
	LAPSE_REVOKED,
	LAPSE_BLOCKED,
	LAPSE_EXPIRED,
	LAPSE_UNVERIFIABLE, /* this node would not learn of a revocation */
};

/* Called when the credential of an open request lapses, with a->reason set. May release a. If it
 * does not, it is called again about once per second. */
typedef void (*auth_lapse_cb)(struct authentication *a, enum auth_lapse lapse);

/* The authentication state of one request. Embed it in the request, from auth_init() until
 * auth_release(). */
struct authentication {
	struct gateway *gateway;
	uint64_t connection;
	auth_lapse_cb on_lapse;
	/* Other sites may link to the resource, and the credential is also accepted as an HTTP
	 * Basic password, which browsers prompt for and resend. */
	bool is_page;
	bool confirmed;         /* a confirmed read began after the request arrived */
	enum status read_error; /* why such a read failed, or ST_OK */
	int64_t keys_wanted_us; /* when it first lacked an OAuth signing key, or 0 */
	struct queue link;      /* in a queue of waiting requests, or in auth_state.open */
	struct cluster_wait cluster_wait;

	/* Set by auth_check(). */
	struct caller caller;                  /* holds a reference to caller.encoded */
	char principal[MCP_PRINCIPAL_MAX];     /* storage for caller.principal */
	const char *reason;                    /* static explanation of a denial, or NULL */
	char rejected_key_id[API_KEY_ID_SIZE]; /* of a wrong or revoked API key, or empty */
	bool key_revoked;                      /* that key is known to have been valid */
	char resource[OAUTH_PATH_SIZE]; /* from oauth_resource_of_path(), if OAuth is enabled */
};

/* The decoded record of an API key. */
struct known_key {
	json_t *identity;
	char hash[API_KEY_HASH_SIZE];
	int64_t created_ms; /* Unix time */
	int64_t warning_ms; /* see api_key_warning_ms() */
};

/* --- Checking a request (auth.c) ------------------------------------------------------------- */

/* Check a request's peer address, Host, Origin and credential, without sending a response. Call it
 * from a route's admit callback, which must return false for AUTH_PENDING. With AUTH_VALID_USER, a
 * page may be served at once; an MCP request must first make a confirmed read. */
enum auth_result auth_check(struct authentication *a, const struct http_head *head);

/* Verify an API key whose public ID is id, and make its user the caller. Unlike auth_check(), this
 * does not look for a lapse. It waits only if a->confirmed is not set. */
enum auth_result auth_verify_api_key(struct authentication *a, struct http_text key,
                                     const char *id);

/* Return true if the settings admit no client on another host. May be called from any thread. */
bool auth_admits_only_local(const struct gateway *gw);

/* Return the message for AUTH_REMOTE_DENIED or AUTH_BAD_HOST_OR_ORIGIN. It is static. */
const char *auth_explain_forbidden(enum auth_result result, const struct http_head *head);

/* Return why a request whose credential was not accepted is an invalid_request (RFC 6750, 3.1), or
 * NULL. Another scheme counts as no credential, and a single malformed token is an invalid_token.
 */
const char *auth_find_syntax_error(const struct http_head *head);

/* Return the result that a new request would get for a credential that has lapsed. */
enum auth_result auth_result_of_lapse(enum auth_lapse lapse);

/* --- Waiting and revocation (auth_state.c) --------------------------------------------------- */

/* Initialize the state of a new request on a connection or sink. */
void auth_init(struct authentication *a, struct gateway *gw, uint64_t connection,
               auth_lapse_cb on_lapse);

/* Make a user the caller, adding a reference to its encoded identity. Copies principal. An email
 * address gets the spelling under which the user's rows are stored, which is normally lowercase. */
void auth_set_user(struct authentication *a, const char *principal, json_t *identity);

/* Record, for `user list`, that the caller has been accepted as a user. */
void auth_note_use(const struct authentication *a);

/* Return the borrowed mirror of those records, which gateway/auth/last_use.h describes. */
const struct table_mirror *auth_last_uses(const struct gateway *gw);

/* Give a subrequest the caller of its parent, whose read has been confirmed. */
void auth_inherit(struct authentication *a, const struct authentication *parent);

/* Release the state of a request that has ended. */
void auth_release(struct authentication *a);

/* Make a request wait in a queue during auth_check(), without reading its body. It leaves the queue
 * if its client disconnects. Returns AUTH_PENDING. */
enum auth_result auth_wait(struct authentication *a, struct queue *queue);

/* Like auth_wait(), for a reply from the cluster. The time counts toward the request timeout, which
 * the owner of the queue enforces with auth_expire_waits(). */
enum auth_result auth_wait_for_cluster(struct authentication *a, struct queue *queue);

/* Resume the requests in such a queue whose timeout has passed, with read_error set. Call it on
 * every tick. */
void auth_expire_waits(struct queue *queue, int64_t now_us);

/* Empty a queue of waiting requests. Each is checked again from the start, on a later iteration of
 * the event loop. */
void auth_resume_all(struct queue *queue);

/* Wait for a confirmed read, which all waiting requests share, and return AUTH_PENDING. The next
 * check finds a->confirmed set. If the read failed, or the request timeout passed first, calling
 * this again returns AUTH_UNAVAILABLE. */
enum auth_result auth_wait_for_table(struct authentication *a);

/* Return whether the cluster admits no client, because it was restored and nobody has run
 * `erlmcp-admin key reinstate` since. */
bool auth_is_closed(const struct gateway *gw);

/* Why a request is rejected meanwhile. */
#define AUTH_CLOSED                                                                        \
	"the gateway was restored from a backup, and admits nobody until an operator has " \
	"reviewed it and run `erlmcp-admin key reinstate`"

/* Turn a request away because auth_is_closed(). Returns AUTH_PENDING until a read has confirmed
 * that or has failed, and then AUTH_UNAVAILABLE. */
enum auth_result auth_reject_closed(struct authentication *a);

/* Return the row of provider_users_table for a user, or NULL. It is valid until the next reply from
 * the replica. */
const json_t *auth_find_provider_user(const struct gateway *gw, const char *user);

struct login;

/* If the user of a login has signed in since it was last rechecked, give identity, which nothing
 * else may share yet, the groups of that sign-in. Returns false if the account has no "groups". */
bool auth_update_groups(const struct gateway *gw, const struct login *login, json_t *identity);

/* Return whether the owner of such a row has since signed in under another name. */
bool auth_is_former_name(const struct gateway *gw, const json_t *account);

/* Why an account is rejected if that row names another principal. */
#define AUTH_NAME_TAKEN "this name belongs to another account, until an operator removes that user"
/* Why a blocked user is rejected. */
#define AUTH_USER_BLOCKED "this user has been blocked by an operator"

/* Return whether a->caller is still accepted according to this node's table. If not, set
 * a->reason. */
enum auth_lapse auth_find_lapse(struct authentication *a);

/* Call a->on_lapse when a->caller is no longer accepted. */
void auth_monitor(struct authentication *a);

/* Look up the API key with this public ID. *ret is NULL if this node does not know it, and is valid
 * until the next reply from the replica. Returns ST_NOMEM if the mirror is lost. */
CHECKED enum status auth_find_key(struct gateway *gw, const char *id, const struct known_key **ret);

/* Return a new array with the encoded identities of a user's API keys, including expired ones. Each
 * also has the Unix times "created_ms" and "used_ms", which is 0 unless key_uses_table has it. */
json_t *auth_list_keys(struct gateway *gw, const char *user);

/* Return a new object whose keys are all the principals that the cluster has a record of. */
json_t *auth_list_principals(struct gateway *gw);

/* Return whether key, whose public ID is id, has been valid since this node started. */
bool auth_was_issued(const struct gateway *gw, struct http_text key, const char *id);

/* Return the mirror of logins_table (auth/authorization_server/login.h), which is empty if sign-in
 * is off. */
const struct table_mirror *auth_logins(const struct gateway *gw);

/* Store up to max of a user's rows of auth_logins() in ret, including expired ones, and return
 * their number. */
size_t auth_find_logins(const struct gateway *gw, const char *user, const struct table_row **ret,
                        size_t max);

/* Return whether the identity is that of a JWT while people sign in (oauth_keep_sign_in). A node
 * that accepts no JWTs assumes so, because another node may have been given the setting first. */
bool auth_is_program(const struct gateway *gw, const struct user_identity *identity);

/* Return whether this node knows of a block of a user's principal. user is its name, or "" if that
 * is not known. */
bool auth_is_blocked(const struct gateway *gw, const char *principal, const char *user);

/* Return whether any result of auth_is_blocked() may have changed since the previous call. */
bool auth_take_block_change(struct gateway *gw);

/* Set gw->auth and start mirroring the keys, blocks and logins. */
void auth_state_open(struct gateway *gw);

/* Free gw->auth after the HTTP thread has ended. Accepts NULL. */
void auth_state_free(struct auth_state *s);

/* End the requests whose credentials have expired or cannot be verified. Called on every tick. */
void auth_state_tick(struct gateway *gw);
/* Make the next tick check all open requests, because who may sign in may have changed. */
void auth_schedule_recheck(struct gateway *gw);

#endif
