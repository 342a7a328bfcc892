/* The user that an OpenID Connect provider's claims describe. */
#ifndef AUTH_SIGN_IN_USER_H
#define AUTH_SIGN_IN_USER_H

#include "auth/oauth_client/metadata.h"
#include "auth/resource_server/token.h"
#include "auth/sign_in/settings.h"

enum { OIDC_NAME_SIZE = 201 }; /* of a name or address with its NUL; fits in the key of a row */

/* A user of the provider. */
struct sign_in_user {
	/* As for an access token of the same issuer and subject, so both share sessions and limits.
	 */
	char principal[OAUTH_PRINCIPAL_SIZE];
	char alias[OAUTH_PRINCIPAL_SIZE]; /* likewise, with the issuer's final slash toggled */
	char name[OIDC_NAME_SIZE];        /* the claim that oidc_user_claim names */
	char email[OIDC_NAME_SIZE];       /* in lowercase; "" unless it is verified */
	json_t *groups;                   /* array of strings; owned, also after a failure */
};

/* Return whether the userinfo endpoint might add something to the claims of an ID token. */
bool oidc_claims_are_incomplete(const struct sign_in_settings *settings, json_t *claims);

/* Return whether claims have all that the user's name and the allow list depend on. */
bool oidc_claims_suffice(const struct sign_in_settings *settings, const json_t *allow,
                         json_t *claims);

/* Add the claims from the userinfo endpoint that claims lacks. Returns false unless both are
 * objects. */
bool oidc_claims_merge(json_t *claims, json_t *userinfo);

/* Update *ret, which is zero or has what was known before, from verified claims. What they omit is
 * kept. This does not apply oidc_allow. Returns NULL, or a static message that says why the user
 * cannot sign in. */
const char *sign_in_user_read(const struct sign_in_settings *settings, json_t *claims,
                              struct sign_in_user *ret);

/* Set the principal and the alias of the account with this subject. Returns false if out of memory.
 */
bool sign_in_user_identify(const struct sign_in_settings *settings, const char *subject,
                           struct sign_in_user *user);

/* Return whether oidc_previous_issuer lets a user take over their name from another account, which
 * is a row of provider_users_table. allow is the list of who may sign in. */
bool sign_in_user_succeeds(const struct sign_in_settings *settings, const json_t *allow,
                           const struct sign_in_user *user, const json_t *account);

#endif
