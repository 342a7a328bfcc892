/* Browser sessions: which user is signed in on a request for a page. HTTP thread only.
 *
 * A route for browsers sets route.admit to browser_session_admit(), and its handler starts with
 * sign_in_require() (sign_in.h) or browser_session_of(). Nothing else reads the cookie, so /mcp
 * never accepts it. A session ends on sign-out, when its API key is revoked or its user is blocked,
 * and after BROWSER_SESSION_MS. */
#ifndef FEATURE_SIGN_IN_SESSION_H
#define FEATURE_SIGN_IN_SESSION_H

#include "frontend/frontend.h"
#include "identity/browser_session.h"
#include "identity/caller.h"

struct authentication;

/* The session of a request. */
struct browser_session {
	struct caller caller; /* identity.key_id is set if the user signed in with an API key */
	/* Unguessable and constant for the session, to bind CSRF tokens and links to. Do not show
	 * it. It does not reveal the cookie. */
	char id[BROWSER_SESSION_ID_SIZE];
};

/* The route.admit callback for pages. It admits requests with and without a session, after a
 * confirmed read if there is a cookie. It responds with 404 if sign-in is off, and with 503 if the
 * node has no quorum. It takes the connection's observer slot (frontend_attach()). */
bool browser_session_admit(struct frontend *f, uint64_t connection, const struct http_head *head);

/* Return the session of a request that browser_session_admit() has admitted, or NULL if it has none
 * or that has ended since. The result is valid until the response is complete or the client
 * disconnects. */
const struct browser_session *browser_session_of(struct frontend *f, uint64_t connection);

#endif
