/* The last request of a sign-in or sign-out: verifies the code or the API key, writes the user's
 * rows and responds. The request must have passed browser_session_admit(). HTTP thread only. */
#ifndef NODE_FEATURE_SIGN_IN_COMPLETION_H
#define NODE_FEATURE_SIGN_IN_COMPLETION_H

#include "auth/sign_in/pending.h"
#include "lib/web/cookie.h"
#include "node/feature/sign_in/session.h"

enum { PENDING_SLOTS = 4 };

/* The names of the cookies that hold a struct pending_sign_in. The first has the latest. */
extern const char *const pending_cookies[PENDING_SLOTS];

/* The outcome of sign_in_for_client(). Everything is borrowed for the duration of the callback. */
struct sign_in_result {
	struct bytes_view data; /* as passed to sign_in_for_client(), in the same browser */
	/* NULL if the user canceled at the provider. A user who may not sign in gets an error page
	 * instead. identity.expires_ms is that of the API key, or 0. */
	const struct caller *caller;
	const char *refresh_token; /* the provider's, for sign_in_recheck_start(), or NULL */
	const struct cookie
	    *cookies; /* that the response must set; see gateway/frontend/browser.h */
};

/* Responds, now or later, to the request that completes a sign_in_for_client(), on any node. */
typedef void (*sign_in_client_cb)(struct frontend *f, uint64_t connection,
                                  const struct sign_in_result *result);

/* Set the callback of sign_in_for_client(), from a start hook. */
void sign_in_set_client_callback(sign_in_client_cb on_result);

/* Complete a sign-in with the provider's authorization code. Copies the arguments. */
void sign_in_with_code(struct frontend *f, uint64_t connection, const struct http_head *head,
                       const struct pending_sign_in *pending, const char *code);

/* Complete a sign-in with what the user has entered as an API key. Copies the arguments. */
void sign_in_with_key(struct frontend *f, uint64_t connection,
                      const struct pending_sign_in *pending, const char *key);

/* Complete a sign-in without a new session: for a caller who has one or, if caller is NULL, as
 * canceled. */
void sign_in_conclude(struct frontend *f, uint64_t connection,
                      const struct pending_sign_in *pending, const struct caller *caller);

/* Why a sign-in has failed. The strings are borrowed. */
struct sign_in_failure {
	unsigned status;     /* see result.h; 429 and 5xx say nothing about the user */
	const char *reason;  /* for the audit log */
	const char *summary; /* for the user, if the reason is meant for operators; or NULL */
};

/* Audit a failed sign-in and respond. identity may be NULL. */
void sign_in_reject(struct frontend *f, uint64_t connection, const struct user_identity *identity,
                    struct sign_in_failure failure);

/* End a session, unless it is NULL, and respond. */
void sign_out(struct frontend *f, uint64_t connection, const struct browser_session *session);

#endif
