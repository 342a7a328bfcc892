/* The logins of MCP clients (auth/authorization_server/login.h): issuing a code, listing and
 * revoking. HTTP thread only.
 *
 * On the replica's loop, list with table_foreach() and login_describe(), and revoke by deleting the
 * row of logins_table whose key is the login's ID. */
#ifndef NODE_FEATURE_AUTHORIZATION_SERVER_LOGINS_H
#define NODE_FEATURE_AUTHORIZATION_SERVER_LOGINS_H

#include "auth/authorization_server/login.h"

struct gateway;

/* The paths of the token endpoint (RFC 6749, 3.2) and the revocation endpoint (RFC 7009). Their
 * only client authentication method is "none". */
#define LOGINS_TOKEN_PATH      "/oauth/token"
#define LOGINS_REVOCATION_PATH "/oauth/revoke"

/* Receives an outcome exactly once, possibly before the function that was given it returns. code is
 * the authorization code after logins_issue_code() has succeeded, and otherwise NULL. It needs no
 * escaping in a URL, and is valid only during the call. ST_CLOSED means that the HTTP thread is
 * stopping, and nothing more may be sent to the replica. */
typedef void (*logins_done_cb)(void *arg, enum status st, const char *code);

/* Commit a pending login for a user who has signed in and consented, and pass its code to done.
 * grant is copied. Fails with ST_MALFORMED if it exceeds LOGIN_RECORD_MAX, or ST_LIMIT if the table
 * is full; any other error is temporary. */
void logins_issue_code(struct gateway *gw, const struct login_grant *grant, logins_done_cb done,
                       void *arg);

/* Return a new array with the login_describe() of each redeemed login of user whose API key, if
 * any, still exists. Returns NULL if the mirror of the logins is lost. The array is as recent as
 * the request's confirmed read. */
json_t *logins_list(struct gateway *gw, const char *user);

/* Store the ID of the newest redeemed login that has a provider token and belongs to the same
 * account as the login with this ID. Returns false if none is newer than that login. */
bool logins_find_newer(struct gateway *gw, const char *id, char ret[LOGIN_ID_SIZE]);

/* Revoke the login with this ID, which may be any text, if it belongs to user. The request must
 * have made a confirmed read. After ST_OK, no node serves a request with its tokens. Fails with
 * ST_NOT_FOUND, also if it is another user's, or with an error after which the login may still
 * exist. The caller audits it. */
void logins_revoke(struct gateway *gw, const char *user, const char *id, logins_done_cb done,
                   void *arg);

/* Start revoking the logins of user that logins_foreach_excess() finds. Call it after adding one.
 */
void logins_revoke_excess(struct gateway *gw, const char *user);

#endif
