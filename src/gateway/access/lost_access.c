#include "gateway/access/lost_access.h"

#include <string.h>

#include "auth/authorization_server/login.h"
#include "gateway/access/access.h"
#include "gateway/auth/auth.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/principal.h"

#define KEY_PRINCIPAL_PREFIX "user:"

/* Apply the checks that a request with this identity would have to pass. */
static bool credential_may_grant(struct gateway *gw, const char *principal, json_t *identity,
                                 const char *upstream)
{
	struct authentication auth;
	enum auth_lapse lapse;
	bool may_grant;

	auth_init(&auth, gw, 0, NULL);
	auth_set_user(&auth, principal, identity);
	lapse = auth_find_lapse(&auth);
	if (lapse == LAPSE_EXPIRED && auth.caller.identity.key_id == NULL)
		lapse = LAPSE_NONE; /* a client renews its token only when it needs one */
	may_grant = lapse == LAPSE_UNVERIFIABLE ||
	            (lapse == LAPSE_NONE && access_allows_some(gw, &auth.caller, upstream));
	auth_release(&auth);
	return may_grant;
}

/* This covers the logins that were made with a key, because they end with it. */
static bool any_key_may_grant(struct gateway *gw, const char *principal, const char *upstream)
{
	json_auto_t *keys = auth_list_keys(gw, principal + strlen(KEY_PRINCIPAL_PREFIX));
	const struct known_key *unused;
	json_t *key;
	size_t i;

	json_array_foreach (keys, i, key) {
		if (credential_may_grant(gw, principal, key, upstream))
			return true;
	}
	/* The list is incomplete if memory has run out, and every lookup then fails. */
	return auth_find_key(gw, "", &unused) != ST_OK;
}

/* row is from logins_table, or NULL. */
static bool login_may_grant(struct gateway *gw, const char *principal, const struct table_row *row,
                            const char *upstream)
{
	json_auto_t *identity = NULL;
	struct login login;

	if (row == NULL || !login_decode(row->value, &login) ||
	    strcmp(login.principal, principal) != 0)
		return false;
	identity = json_loads(login.identity, 0, NULL);
	if (user_identity_decode(identity).user == NULL ||
	    !auth_update_groups(gw, &login, identity) ||
	    json_object_set_new(identity, "login_id",
	                        json_stringn((const char *)row->key.at, row->key.len)) != 0)
		return true;
	return credential_may_grant(gw, principal, identity, upstream);
}

static bool any_login_may_grant(struct gateway *gw, const struct caller *owner,
                                const char *upstream)
{
	enum { ROWS_MAX = LOGINS_PER_USER_MAX + LOGIN_CODES_PER_USER_MAX };
	const struct table_mirror *logins = auth_logins(gw);
	const struct table_row *rows[1 + ROWS_MAX] = {NULL};
	const size_t n = 1 + auth_find_logins(gw, owner->identity.user, rows + 1, ROWS_MAX);

	/* The login of the latest call usually decides, and may spell the name differently. */
	if (owner->identity.login_id != NULL)
		rows[0] = table_mirror_find(logins, owner->identity.login_id, INT64_MIN);
	for (size_t i = 0; i < n; i++) {
		if (login_may_grant(gw, owner->principal, rows[i], upstream))
			return true;
	}
	return logins->lost;
}

bool owner_has_lost_access(struct gateway *gw, const struct caller *owner, const char *upstream)
{
	const char *principal = owner->principal;

	if (!frontend_is_serving(gw->frontend) || access_document(gw) == NULL)
		return false;
	if (!principal_is_user(principal, strlen(principal)))
		return !access_allows_some(gw, owner, upstream);
	if (strncmp(principal, KEY_PRINCIPAL_PREFIX, strlen(KEY_PRINCIPAL_PREFIX)) == 0)
		return !any_key_may_grant(gw, principal, upstream);
	if (owner->identity.user == NULL)
		return false;
	/* The cluster has no list of a user's JWTs, so the latest one stands for all. */
	if (owner->encoded != NULL && owner->identity.login_id == NULL)
		return !credential_may_grant(gw, principal, owner->encoded, upstream);
	/* An instance that has served only subscriptions does not know its kind of credential. */
	if (gw->config.jwt_use == JWT_FOR_PROGRAMS && owner->encoded == NULL &&
	    auth_find_provider_user(gw, owner->identity.user) == NULL)
		return false;
	return gw->config.jwt_use != JWT_FOR_EVERYONE && gw->config.account_url != NULL &&
	       !any_login_may_grant(gw, owner, upstream);
}
