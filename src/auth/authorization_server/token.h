/* The opaque credentials of a login (auth/authorization_server/login.h): its authorization code,
 * access tokens and refresh tokens.
 *
 * Each has the form erlmcp_KIND_ID_SECRET, where KIND is ac, at or rt, ID is the public ID of the
 * login, and SECRET is 256 bits in lowercase hexadecimal. All refresh tokens of a login begin with
 * the same 128 secret bits, their family, which distinguishes an old token from a forged one. */
#ifndef AUTH_AUTHORIZATION_SERVER_TOKEN_H
#define AUTH_AUTHORIZATION_SERVER_TOKEN_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"

enum {
	LOGIN_ID_SIZE = 17, /* including the NUL */
	LOGIN_SECRET_LEN = 32,
	LOGIN_FAMILY_LEN = 16,
	LOGIN_SALT_LEN = 16,
	LOGIN_HASH_LEN = 32,
	LOGIN_TOKEN_SIZE = sizeof "erlmcp_at_" + LOGIN_ID_SIZE + 2 * (size_t)LOGIN_SECRET_LEN,
	LOGIN_CODE_RANDOM_WORDS = 5,
};

enum login_token_kind { LOGIN_CODE, LOGIN_ACCESS_TOKEN, LOGIN_REFRESH_TOKEN };

/* A decoded code or token. */
struct login_token {
	enum login_token_kind kind;
	char id[LOGIN_ID_SIZE];
	uint8_t secret[LOGIN_SECRET_LEN];
};

/* A SHA-256 digest. */
struct login_hash {
	uint8_t bytes[LOGIN_HASH_LEN];
};

/* Return the code of a new login, made from unpredictable values. */
struct login_token login_code_new(const uint64_t random[LOGIN_CODE_RANDOM_WORDS]);

/* Store the text of a token in ret. */
void login_token_format(const struct login_token *token, char ret[LOGIN_TOKEN_SIZE]);

/* Decode the len bytes at text. Returns false if they do not have the form of a token. */
bool login_token_parse(const char *text, size_t len, struct login_token *ret);

/* Derive the refresh token that follows a code or a refresh token. It cannot be computed without
 * both that token and the salt. ret may equal previous. Returns ST_OK or ST_NOMEM. */
CHECKED enum status login_token_successor(const struct login_token *previous,
                                          const uint8_t salt[LOGIN_SALT_LEN],
                                          struct login_token *ret);

/* Derive the access token that is issued with a refresh token. Returns ST_OK or ST_NOMEM. */
CHECKED enum status login_access_token(const struct login_token *refresh, struct login_token *ret);

/* Hash the len bytes at data. Returns ST_OK or ST_NOMEM. */
CHECKED enum status login_hash(const void *data, size_t len, struct login_hash *ret);

/* Return whether two hashes are equal, in constant time. */
bool login_hash_equals(const struct login_hash *a, const struct login_hash *b);

#endif
