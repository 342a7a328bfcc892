/* Signing in, through the OpenID Connect provider or, if there is none, with an API key
 * (doc/internals/sign-in.md). HTTP thread only. */
#ifndef NODE_FEATURE_SIGN_IN_SIGN_IN_H
#define NODE_FEATURE_SIGN_IN_SIGN_IN_H

#include "node/feature/sign_in/completion.h"
#include "node/feature/sign_in/config.h"
#include "node/feature/sign_in/session.h"

/* The action of a form that signs the user out. It needs the CSRF token of the session's ID. */
#define SIGN_OUT_PATH "/sign-out"

/* GET and POST /sign-in, GET /sign-in/callback and POST /sign-out. */
extern const struct route sign_in_routes[];

/* Respond to a request by sending the browser to sign in, and then back to its path and query. A
 * user who has signed out is asked first. */
void sign_in_and_return(struct frontend *f, uint64_t connection, const struct http_head *head);

/* Return the session of a request, like browser_session_of(). If there is none, respond and return
 * NULL: a GET request returns to its path and query after signing in, and any other gets a
 * result with the sentence `consequence`, which says what was not done. */
const struct browser_session *sign_in_require(struct frontend *f, uint64_t connection,
                                              const struct http_request *request,
                                              const char *consequence);

/* Respond to a browser at a node's own address, where nobody can sign in, with a link to the status
 * page at account_url. A second link adds SIGN_IN_KEY_QUERY, to ask for a password instead. */
void sign_in_elsewhere(struct frontend *f, uint64_t connection);
#define SIGN_IN_KEY_QUERY "key"

/* Respond to a request by sending the browser to sign in for an MCP client, once the user has
 * consented. The user goes to the provider even with a session, so that each login gets a refresh
 * token of its own. data, of at most SIGN_IN_DATA_MAX bytes, travels in a sealed cookie to the
 * callback of sign_in_set_client_callback(). This writes nothing to the Raft log. */
void sign_in_for_client(struct frontend *f, uint64_t connection, const struct http_head *head,
                        struct bytes_view data);

#endif
