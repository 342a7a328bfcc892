/* Browser sessions: which user is signed in on a request for a page. HTTP thread only.
 *
 * A route for browsers sets route.admit to browser_session_admit(), and its handler starts with
 * sign_in_require() (sign_in.h) or browser_session_of(). Nothing else reads the cookie, so /mcp
 * never accepts it. A session ends on sign-out, when its API key is revoked or its user is blocked,
 * and after BROWSER_SESSION_MS. */
#ifndef NODE_FEATURE_SIGN_IN_SESSION_H
#define NODE_FEATURE_SIGN_IN_SESSION_H

#include "auth/identity/browser_session.h"
#include "auth/identity/caller.h"
#include "gateway/auth/auth.h"
#include "gateway/frontend/frontend.h"
#include "telemetry/audit/call_record.h"

#define SESSION_COOKIE "erlmcp-session"
/* Set from signing out until the user chooses to sign in, so that no page goes to the provider by
 * itself. */
#define SIGNED_OUT_COOKIE "erlmcp-signed-out"
enum { SIGNED_OUT_COOKIE_S = 365 * 86400 };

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

/* Authenticate a request by its cookie, from the admit callback of a page with an observer of its
 * own. Returns AUTH_VALID_USER with the session's ID in ret_id, AUTH_BAD_TOKEN, AUTH_UNAVAILABLE or
 * AUTH_PENDING. It does not call auth_monitor(). */
enum auth_result browser_session_check(struct authentication *a, const struct http_head *head,
                                       char ret_id[BROWSER_SESSION_ID_SIZE]);

/* Return whether a session that browser_session_check() has accepted still exists. */
bool browser_session_is_live(struct authentication *a, const char *id);

/* Return whether the session of an admitted request has ended because the API key with this ID,
 * which may be any text, was revoked. */
bool browser_session_lost_key(struct frontend *f, const struct http_head *head, const char *key_id);

/* Something that a browser has done, or was denied. Strings are borrowed. */
struct browser_event {
	const char *action;
	struct user_identity identity; /* as far as it is known */
	enum call_outcome outcome;
	const char *reason; /* why it failed, or NULL */
};

/* Add an event to the audit log, before the response to its request. */
void browser_record(struct frontend *f, uint64_t connection, const struct browser_event *event);

/* Start mirroring the sessions, from a service's open callback. */
void browser_sessions_open(struct frontend *f);

/* Free the mirror, after the HTTP thread has ended. */
void browser_sessions_free(void);

#endif
