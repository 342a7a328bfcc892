/* Fuzz the claims that an identity provider signs, as an ID token and as an access token. The input
 * has three lines: the claims, the provider's userinfo, and the query of the callback. */
#include <cjose/cjose.h>
#include <stdlib.h>

#include "auth/identity/user.h"
#include "auth/sign_in/exchange.h"
#include "lines.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char metadata[] =
    "{\"token_endpoint\":\"https://t\",\"userinfo_endpoint\":\"https://u\"}";
static const char keys[] = "{\"keys\":[{\"kty\":\"EC\",\"crv\":\"P-256\","
                           "\"x\":\"Hg0Nj4HtkK25MQawcUTxQviR6hDmJozdmeo8Rs1UpoA\","
                           "\"y\":\"uAg7_nKXv2NH5ncW8_xRI8lzjwNw_A1F1sYgVJowPTw\"}]}";
static const char es256_header[] = "eyJhbGciOiJFUzI1NiJ9";
enum { SIGNATURE_LEN = 86 };

/* Replaces the library's function. Otherwise, no mutated claims would get past the signature. */
bool cjose_jws_verify(cjose_jws_t *jws, const cjose_jwk_t *jwk, cjose_err *err)
{
	(void)jws;
	(void)jwk;
	(void)err;
	return true;
}

static struct oidc_provider *get_provider(void)
{
	static const struct sign_in_settings settings = {.account_url = "https://gw",
	                                                 .issuer = "https://idp",
	                                                 .client_id = "id",
	                                                 .user_claim = "email",
	                                                 .groups_claim = "realm.groups"};
	static struct oidc_provider provider;

	if (provider.settings == NULL) {
		json_auto_t *document = json_loads(keys, 0, NULL);

		oidc_provider_init(&provider, &settings, NULL, settings.account_url);
		provider.discovery.metadata = json_loads(metadata, 0, NULL);
		assert(jwks_import(document, &provider.discovery.keys) == ST_OK);
	}
	return &provider;
}

static void sign_in(const char *id_token, struct bytes_view userinfo)
{
	AUTO_BUF tokens = buf_with_limit(SIZE_MAX);
	struct sign_in_exchange exchange;
	enum sign_in_step step;
	unsigned requests = 0;

	buf_printf(&tokens, "{\"access_token\":\"a\",\"id_token\":\"%s\"}", id_token);
	sign_in_exchange_init_code(&exchange, get_provider(),
	                           &(struct sign_in_secrets){"s", "n", "v"}, "code");
	while ((step = sign_in_exchange_poll(&exchange, 1, 1000)) == OIDC_SEND) {
		assert(requests < 2);
		sign_in_exchange_on_response(&exchange, "", 200,
		                             requests++ == 0 ? buf_view(&tokens) : userinfo);
	}
	assert(step != OIDC_WAIT);
	assert(step != OIDC_VERIFIED || user_name_is_valid(exchange.user.name));
	sign_in_exchange_close(&exchange);
}

static void check_access_token(struct bytes_view text)
{
	static const struct resource_server_settings settings = {.issuer = "https://idp",
	                                                         .algorithms = "ES256",
	                                                         .user_claim = "email",
	                                                         .groups_claim = "realm.groups"};
	struct oauth_token token;
	const char *reason;

	if (oauth_token_validate(&settings, get_provider()->discovery.keys, text, 1000, &token,
	                         &reason) != ST_OK)
		return;
	assert(user_name_is_valid(user_identity_decode(token.identity).user));
	oauth_token_close(&token);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes_view input = {data, size};
	const struct bytes_view claims = next_line(&input);
	const struct bytes_view userinfo = next_line(&input);
	AUTO_BUF token = buf_with_limit(SIZE_MAX);
	char code[OIDC_TOKEN_SIZE];
	struct oauth_error error;
	char *encoded;
	size_t len;

	if (claims.len == 0 || !cjose_base64url_encode(claims.at, claims.len, &encoded, &len, NULL))
		return 0;
	buf_printf(&token, "%s.%.*s.%0*dA", es256_header, (int)len, encoded, SIGNATURE_LEN - 1, 0);
	free(encoded);
	sign_in(buf_text(&token), userinfo);
	check_access_token(buf_view(&token));
	(void)oidc_read_callback(
	    get_provider(), (struct http_text){(const char *)input.at, input.len}, code, &error);
	return 0;
}
