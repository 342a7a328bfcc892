/* The authorization endpoint (doc/internals/sign-in.md, "Clients and consent"). HTTP thread only.
 *
 *   GET   shows the consent page. Its form holds the request, sealed for a cookie of this browser.
 *   POST  passes the request to sign_in_for_client(), which seals it in another cookie.
 *
 * When the same browser has signed in, it is redirected to the client with a code. */
#ifndef NODE_FEATURE_AUTHORIZATION_SERVER_CONSENT_H
#define NODE_FEATURE_AUTHORIZATION_SERVER_CONSENT_H

#include "node/feature/authorization_server/clients.h"
#include "node/feature/sign_in/sign_in.h"

#define AUTHORIZATION_PATH "/oauth/authorize"

/* Respond to a GET request whose client has been looked up. A client_result_cb. */
void consent_show(struct frontend *f, uint64_t connection, const struct http_request *request,
                  const struct client_result *result);

/* Respond to the POST of the consent form. */
void consent_submit(struct frontend *f, uint64_t connection, const struct http_request *request);

/* Respond to the request that completes the sign-in. A sign_in_client_cb. */
void consent_finish(struct frontend *f, uint64_t connection, const struct sign_in_result *result);

#endif
