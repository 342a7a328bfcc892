#include "auth/authorization_server/token.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "lib/base/text.h"

enum { ID_OFFSET = sizeof "erlmcp_at_" - 1, SECRET_OFFSET = ID_OFFSET + LOGIN_ID_SIZE };

static const char *const prefixes[] = {[LOGIN_CODE] = "erlmcp_ac_",
                                       [LOGIN_ACCESS_TOKEN] = "erlmcp_at_",
                                       [LOGIN_REFRESH_TOKEN] = "erlmcp_rt_"};
static const char digits[] = "0123456789abcdef";

struct login_token login_code_new(const uint64_t random[LOGIN_CODE_RANDOM_WORDS])
{
	struct login_token code = {.kind = LOGIN_CODE};

	(void)snprintf(code.id, sizeof code.id, "%016" PRIx64, random[0]);
	memcpy(code.secret, &random[1], sizeof code.secret);
	return code;
}

void login_token_format(const struct login_token *token, char ret[LOGIN_TOKEN_SIZE])
{
	(void)snprintf(ret, LOGIN_TOKEN_SIZE, "%s%s_", prefixes[token->kind], token->id);
	hex_encode(token->secret, LOGIN_SECRET_LEN, ret + SECRET_OFFSET);
}

bool login_token_parse(const char *text, size_t len, struct login_token *ret)
{
	struct login_token token = {.kind = LOGIN_CODE};

	if (len != LOGIN_TOKEN_SIZE - 1 || text[SECRET_OFFSET - 1] != '_')
		return false;
	while (memcmp(text, prefixes[token.kind], ID_OFFSET) != 0) {
		if (token.kind++ == LOGIN_REFRESH_TOKEN)
			return false;
	}
	for (size_t i = ID_OFFSET; i < len; i++) {
		const char *digit = memchr(digits, text[i], sizeof digits - 1);

		if (digit == NULL && i != SECRET_OFFSET - 1)
			return false;
		if (i >= SECRET_OFFSET) {
			uint8_t *byte = &token.secret[(i - SECRET_OFFSET) / 2];

			*byte = (uint8_t)(*byte << 4 | (digit - digits));
		}
	}
	memcpy(token.id, text + ID_OFFSET, LOGIN_ID_SIZE - 1);
	*ret = token;
	return true;
}

static enum status derive(const struct login_token *from, const uint8_t *input, size_t len,
                          struct login_token *ret)
{
	memcpy(ret->id, from->id, sizeof ret->id);
	return HMAC(EVP_sha256(), from->secret, sizeof from->secret, input, len, ret->secret,
	            NULL) != NULL
	           ? ST_OK
	           : ST_NOMEM;
}

enum status login_token_successor(const struct login_token *previous,
                                  const uint8_t salt[LOGIN_SALT_LEN], struct login_token *ret)
{
	struct login_token next = {.kind = LOGIN_REFRESH_TOKEN};

	if (derive(previous, salt, LOGIN_SALT_LEN, &next) != ST_OK)
		return ST_NOMEM;
	if (previous->kind == LOGIN_REFRESH_TOKEN)
		memcpy(next.secret, previous->secret, LOGIN_FAMILY_LEN);
	*ret = next;
	return ST_OK;
}

enum status login_access_token(const struct login_token *refresh, struct login_token *ret)
{
	static const uint8_t label[] = "access"; /* shorter than any salt */

	ret->kind = LOGIN_ACCESS_TOKEN;
	return derive(refresh, label, sizeof label, ret);
}

enum status login_hash(const void *data, size_t len, struct login_hash *ret)
{
	return SHA256(data, len, ret->bytes) != NULL ? ST_OK : ST_NOMEM;
}

bool login_hash_equals(const struct login_hash *a, const struct login_hash *b)
{
	return CRYPTO_memcmp(a->bytes, b->bytes, sizeof a->bytes) == 0;
}
