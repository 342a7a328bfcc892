/* A login is one user's authorization of one MCP client. It is a row of logins_table, which holds
 * only hashes of its code and tokens (auth/authorization_server/token.h). Deleting the row revokes
 * them all.
 *
 * A login is pending from the moment its code is issued until the code is redeemed. Each redemption
 * or refresh then adds a generation of tokens (auth/authorization_server/exchange.h). No I/O. */
#ifndef AUTH_AUTHORIZATION_SERVER_LOGIN_H
#define AUTH_AUTHORIZATION_SERVER_LOGIN_H

#include "auth/authorization_server/token.h"
#include "auth/identity/caller.h"
#include "auth/vault/keyring.h"
#include "lib/base/json.h"
#include "replication/table/list.h"

enum {
	LOGIN_CODE_LIFETIME_MS = 120000,
	LOGIN_ACCESS_LIFETIME_MS = 3600000,
	LOGIN_GENERATIONS_MAX = 16,
	LOGIN_RECORD_MAX = 48 << 10,  /* bytes in the value of a row */
	LOGINS_PER_USER_MAX = 32,     /* beyond this, the least recently refreshed is revoked */
	LOGIN_CODES_PER_USER_MAX = 8, /* likewise for pending logins */
};

/* logins_table maps the ID of a login to the result of login_encode(). */

/* What a user has authorized. All pointers are borrowed, and only provider_token may be NULL. */
struct login_grant {
	/* A user. If it has an API key, the login ends with that key. Its scopes count in access
	 * rules, so they must not come from the client. */
	const struct caller *caller;
	const char *client_id;
	const char *client_name;    /* UTF-8, for display */
	const char *redirect_uri;   /* as in the authorization request */
	const char *code_challenge; /* for the method S256 (RFC 7636, 4.2) */
	const char *resource;       /* a path from oauth_resource_of_path(), such as "/mcp" */
	/* The identity provider's refresh token. It may be rotated, so nothing else may use it. */
	const char *provider_token;
};

/* An access token and a refresh token that were issued together. */
struct login_generation {
	struct login_hash access;
	struct login_hash refresh;
	uint8_t salt[LOGIN_SALT_LEN]; /* for deriving them from the previous refresh token */
	int64_t issued_ms;
	int64_t sent_ms; /* when a response with them was sent; 0 until that is known */
};

/* A decoded row. Pointers are borrowed and not NULL. Times are Unix times. */
struct login {
	const char *user;
	const char *principal;
	const char *identity; /* the JSON text of user_identity_encode() */
	const char *client_name;
	const char *resource;
	struct bytes_view provider_token; /* sealed; empty if there is none */
	struct {
		struct login_hash client_id;
		struct login_hash redirect_uri;
		struct login_hash verifier; /* the decoded code challenge */
		struct login_hash code;
		struct login_hash family; /* of the refresh tokens; zero while pending */
	} hashes;
	int64_t created_ms;
	int64_t ends_ms; /* when the login ends even if it is refreshed */
	/* The refresh that may use provider_token, and when another may take over; or 0. */
	uint64_t claim_id;
	int64_t claim_ends_ms;
	size_t n_generations;                                       /* 0 while pending */
	struct login_generation generations[LOGIN_GENERATIONS_MAX]; /* oldest first */
};

/* Append to out the row of a pending login, which expires LOGIN_CODE_LIFETIME_MS after now_ms.
 * sealed_token replaces grant->provider_token. If it is empty, the user cannot be rechecked, and
 * the login ends after max_age_ms. Returns ST_OK, ST_INVALID if the code challenge is not a hash,
 * ST_LIMIT if out is full, or ST_NOMEM. */
CHECKED enum status login_create(const struct login_grant *grant, const struct login_token *code,
                                 struct bytes_view sealed_token, int64_t now_ms, int64_t max_age_ms,
                                 struct buf *out);

/* Append the value of a row to out. Errors are reported by buf_status(). */
void login_encode(const struct login *login, struct buf *out);

/* Decode the value of a row, into which *ret then points. Returns false if it is malformed. */
bool login_decode(struct bytes_view value, struct login *ret);

/* Encrypt the provider's refresh token for the login with this ID, as keyring_seal() does. */
CHECKED enum status login_seal(const struct keyring *keyring, const char *id, const char *user,
                               const char *provider_token, struct buf *out);

/* Decrypt the provider's refresh token of the login with this ID, as keyring_unseal() does. */
CHECKED enum status login_unseal(const struct keyring *keyring, const char *id,
                                 const struct login *login, struct buf *out);

/* If a row was sealed with an older key than the one that seals now, append its resealed value to
 * out, store its key in ret_id and return true. */
bool login_reseal(const struct keyring *keyring, const struct table_row *row,
                  char ret_id[LOGIN_ID_SIZE], struct buf *out);

/* Return whether the login's tokens are valid at the resource with this path
 * (auth/resource_server/resource.h). */
bool login_covers(const struct login *login, const char *resource);

/* Return when the login was last refreshed, or else created. */
int64_t login_refreshed_ms(const struct login *login);

/* Return when the groups in login->identity were determined: at the last refresh that asked the
 * identity provider, or else at the login's creation. */
int64_t login_groups_updated_ms(const struct login *login);

/* Return when the access token of one of the login's generations expires. */
int64_t login_access_expiry(const struct login *login, const struct login_generation *generation);

/* Store in *ret, as a new reference, the identity that an access token grants, even if it has
 * expired. Returns ST_REFUSED if token is not one of the login's access tokens, or ST_NOMEM. */
CHECKED enum status login_identify(const struct login *login, const struct login_token *token,
                                   json_t **ret);

/* Return a new object that describes a row, or NULL if it is not a login of user or a string in it
 * is not UTF-8. The object has the strings "id", "client" and "resource", the Boolean "pending",
 * and the Unix times "created_ms", "refreshed_ms" and "expires_ms". */
json_t *login_describe(const struct table_row *row, const char *user);

/* Among the rows of one user, call cb for each that exceeds LOGINS_PER_USER_MAX or
 * LOGIN_CODES_PER_USER_MAX. Expired rows count until they are deleted, so no clock is involved. */
void logins_foreach_excess(const struct table_row *const *rows, size_t n_rows, table_row_cb cb,
                           void *arg);

#endif
