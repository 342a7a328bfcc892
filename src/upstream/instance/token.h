/* The user's access token in an instance of an upstream that needs a login.
 *
 * Each call supplies a current token (credential.h). If the upstream rejects that one, the
 * transport holds its requests while the token's source obtains another. The session is kept
 * throughout. */
#ifndef UPSTREAM_INSTANCE_TOKEN_H
#define UPSTREAM_INSTANCE_TOKEN_H

#include "lib/base/json.h"
#include "upstream/core/user_credential.h"

struct instance;

/* The replacement of a rejected token. Zero it. */
struct token_renewal {
	char *user; /* owned; NULL until the instance has a user */
	struct user_credential_request request;
	json_t *strings;  /* those of request, while it is pending; owned */
	bool is_unlisted; /* the token has changed since the last call */
	json_t *failure;  /* why the current token was not replaced, or NULL; owned */
	bool needs_login; /* that is because the user must connect again */
	bool is_outage;   /* that is because the login provider has failed */
};

/* Send token in all further requests. Both strings are copied, and user may be NULL. Returns false
 * if token is NULL or not UTF-8. */
bool instance_set_token(struct instance *inst, const char *user, const char *token);

/* Ask for a replacement of the current token, and call transport_http_resume() when that has
 * succeeded or failed, possibly before returning. */
void instance_renew_token(struct instance *inst);

/* Ask for the token of renewal.user. on_done receives renewal.request, possibly before this
 * returns, and must release renewal.strings. Returns false, without calling it, if there is no URL.
 */
bool instance_request_token(struct instance *inst, user_credential_cb on_done);

/* Cancel either request, if it is pending. */
void instance_cancel_renewal(struct instance *inst);

#endif
