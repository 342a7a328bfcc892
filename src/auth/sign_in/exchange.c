#include "auth/sign_in/exchange.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include <openssl/evp.h>
#include <openssl/sha.h>

#include "auth/vault/base64url.h"
#include "lib/web/form.h"

enum { CLOCK_SKEW_MS = 60000, KEYS_INTERVAL_MS = 300000, REQUEST_MAX = 4 * OIDC_TOKEN_SIZE };

static const char out_of_memory[] = "the node is out of memory";

static const char *get_text(const json_t *object, const char *name)
{
	const char *text = json_string_value(json_object_get(object, name));

	return text == NULL ? "" : text;
}

/* Return whether value is this string, or an array that contains it. */
static bool names(const json_t *value, const char *text)
{
	for (size_t i = 0; i == 0 || i < json_array_size(value); i++) {
		const char *item =
		    json_string_value(json_is_array(value) ? json_array_get(value, i) : value);

		if (item != NULL && strcmp(item, text) == 0)
			return true;
	}
	return false;
}

/* --- The provider ---------------------------------------------------------------------------- */

void oidc_provider_init(struct oidc_provider *provider, const struct sign_in_settings *settings,
                        const char *base_url)
{
	*provider = (struct oidc_provider){
	    .settings = settings,
	    .token_settings = {.algorithms = JOSE_ALGORITHMS,
	                       .clock_skew_ms = CLOCK_SKEW_MS,
	                       .jwks_refresh_interval_ms = KEYS_INTERVAL_MS}};
	memcpy(provider->token_settings.issuer, settings->issuer, sizeof settings->issuer);
	(void)snprintf(provider->redirect_uri, sizeof provider->redirect_uri,
	               "%s" OIDC_CALLBACK_PATH, base_url);
	key_refresh_init(&provider->discovery, &provider->token_settings);
	provider->discovery.is_openid = true;
}

/* Return the URL of an endpoint, or NULL if it is missing or less secure than the issuer. */
static const char *find_endpoint(const struct oidc_provider *provider, const char *name)
{
	const char *url = get_text(provider->discovery.metadata, name);

	return oauth_url_is_secure(url) &&
	               (strncasecmp(url, "https:", 6) == 0 ||
	                strncasecmp(provider->settings->issuer, "http:", 5) == 0)
	           ? url
	           : NULL;
}

/* Google has a parameter in place of the scope. Providers issue a refresh token only after consent
 * (OpenID Connect Core, 11), except Entra, where asking for it again needs an administrator. */
static void request_refresh_token(struct buf *url, struct buf *scope, const json_t *metadata)
{
	const json_t *supported = json_object_get(metadata, "scopes_supported");

	if (names(supported, "offline_access"))
		buf_printf(scope, " offline_access");
	else
		form_append_query(url, "access_type", "offline");
	if (json_object_get(metadata, "cloud_instance_name") == NULL)
		form_append_query(url, "prompt", "consent");
}

bool oidc_append_authorization_url(struct buf *url, const struct oidc_provider *provider,
                                   const struct sign_in_secrets *secrets, bool offline)
{
	const char *endpoint = find_endpoint(provider, "authorization_endpoint");
	const char *list = provider->settings->scopes;
	uint8_t digest[SHA256_DIGEST_LENGTH];
	struct buf scope;

	if (endpoint == NULL || EVP_Digest(secrets->verifier, strlen(secrets->verifier), digest,
	                                   NULL, EVP_sha256(), NULL) != 1)
		return false;
	buf_printf(url, "%s", endpoint);
	buf_init(&scope, REQUEST_MAX);
	buf_printf(&scope, "openid");
	for (size_t n; (n = oauth_list_next(&list)) > 0; list += n) {
		if (!oauth_list_contains("openid", list, n))
			buf_printf(&scope, " %.*s", (int)n, list);
	}
	if (offline)
		request_refresh_token(url, &scope, provider->discovery.metadata);
	form_append_query(url, "scope", buf_text(&scope));
	buf_close(&scope);
	form_append_query(url, "response_type", "code");
	form_append_query(url, "client_id", provider->settings->client_id);
	form_append_query(url, "redirect_uri", provider->redirect_uri);
	form_append_query(url, "state", secrets->state);
	form_append_query(url, "nonce", secrets->nonce);
	buf_printf(url, "&code_challenge_method=S256&code_challenge=");
	base64url_encode(url, digest, sizeof digest);
	return true;
}

bool oidc_response_issuer_matches(const struct oidc_provider *provider, const char *issuer)
{
	if (issuer[0] != '\0')
		return strcmp(issuer, provider->settings->issuer) == 0;
	return !json_is_true(json_object_get(provider->discovery.metadata,
	                                     "authorization_response_iss_parameter_supported"));
}

/* --- Requests -------------------------------------------------------------------------------- */

static void init_exchange(struct sign_in_exchange *exchange, struct oidc_provider *provider,
                          const char *grant_type)
{
	*exchange = (struct sign_in_exchange){.provider = provider};
	buf_init(&exchange->headers, REQUEST_MAX);
	buf_init(&exchange->body, REQUEST_MAX);
	form_append(&exchange->body, "grant_type", grant_type);
}

void sign_in_exchange_init_code(struct sign_in_exchange *exchange, struct oidc_provider *provider,
                                const struct sign_in_secrets *secrets, const char *code)
{
	init_exchange(exchange, provider, "authorization_code");
	memcpy(exchange->nonce, secrets->nonce, sizeof exchange->nonce);
	form_append(&exchange->body, "code", code);
	form_append(&exchange->body, "code_verifier", secrets->verifier);
	form_append(&exchange->body, "redirect_uri", provider->redirect_uri);
}

void sign_in_exchange_init_refresh(struct sign_in_exchange *exchange,
                                   struct oidc_provider *provider, const char *principal,
                                   const char *refresh_token)
{
	init_exchange(exchange, provider, "refresh_token");
	(void)snprintf(exchange->principal, sizeof exchange->principal, "%s", principal);
	form_append(&exchange->body, "refresh_token", refresh_token);
}

void sign_in_exchange_close(struct sign_in_exchange *exchange)
{
	buf_close(&exchange->headers);
	buf_close(&exchange->body);
	json_decref(exchange->tokens);
	json_decref(exchange->claims);
	json_decref(exchange->user.groups);
}

static bool is_refresh(const struct sign_in_exchange *exchange)
{
	return exchange->nonce[0] == '\0';
}

static enum sign_in_step finish(struct sign_in_exchange *exchange, enum sign_in_step outcome,
                                const char *reason)
{
	exchange->phase = PHASE_DONE;
	exchange->outcome = outcome;
	exchange->reason = reason;
	return outcome;
}

/* A provider that sends invalid tokens is broken, which must not end everyone's logins. */
static enum sign_in_step reject_tokens(struct sign_in_exchange *exchange, const char *reason)
{
	return finish(exchange, is_refresh(exchange) ? OIDC_UNAVAILABLE : OIDC_REFUSED, reason);
}

/* Return false once a refresh of the discovery has both started and ended since the first call. */
static bool await_discovery(struct sign_in_exchange *exchange, int64_t now_us)
{
	struct key_refresh *discovery = &exchange->provider->discovery;

	if (exchange->discovery_wanted_us == 0)
		exchange->discovery_wanted_us = now_us;
	if (discovery->checked_us >= exchange->discovery_wanted_us)
		return false;
	key_refresh_demand(discovery);
	return true;
}

static enum sign_in_step send_request(struct sign_in_exchange *exchange)
{
	buf_printf(&exchange->headers, "Accept: application/json\n");
	if (buf_text(&exchange->headers) == NULL || buf_status(&exchange->body) != ST_OK)
		return finish(exchange, OIDC_UNAVAILABLE, out_of_memory);
	exchange->in_flight = true;
	return OIDC_SEND;
}

/* Both parts are form-encoded first (RFC 6749, 2.3.1). */
static void append_basic_credentials(struct buf *headers, const struct sign_in_settings *settings)
{
	unsigned char encoded[8 * OAUTH_SETTING_MAX + 16];
	struct buf form;
	uint8_t *separator;

	buf_init(&form, 6 * (size_t)OAUTH_SETTING_MAX);
	form_append(&form, "", settings->client_id);
	form_append(&form, "", settings->client_secret);
	separator = buf_status(&form) == ST_OK ? memchr(form.base, '&', form.len) : NULL;
	if (separator != NULL) { /* turn "=ID&=SECRET" into "==ID:SECRET" */
		memmove(form.base + 1, form.base, (size_t)(separator - form.base));
		separator[1] = ':';
		(void)EVP_EncodeBlock(encoded, form.base + 2, (int)form.len - 2);
		buf_printf(headers, "Authorization: Basic %s\n", (const char *)encoded);
	}
	buf_close(&form);
}

static enum sign_in_step request_tokens(struct sign_in_exchange *exchange, int64_t now_us)
{
	const struct oidc_provider *provider = exchange->provider;
	const struct sign_in_settings *settings = provider->settings;
	const json_t *methods =
	    json_object_get(provider->discovery.metadata, "token_endpoint_auth_methods_supported");
	const bool has_secret = settings->client_secret[0] != '\0';

	exchange->url = find_endpoint(provider, "token_endpoint");
	if (exchange->url == NULL)
		return await_discovery(exchange, now_us)
		           ? OIDC_WAIT
		           : finish(exchange, OIDC_UNAVAILABLE,
		                    "the identity provider's metadata cannot be fetched");
	exchange->discovery_wanted_us = 0;
	if (has_secret && (methods == NULL || names(methods, "client_secret_basic"))) {
		append_basic_credentials(&exchange->headers, settings);
	} else {
		form_append(&exchange->body, "client_id", settings->client_id);
		form_append(&exchange->body, "client_secret",
		            has_secret ? settings->client_secret : NULL);
	}
	buf_printf(&exchange->headers, "Content-Type: application/x-www-form-urlencoded\n");
	return send_request(exchange);
}

/* Return a token of the response if it is fit for a header or a form, or NULL. */
static const char *find_token(const json_t *tokens, const char *name)
{
	const char *token = get_text(tokens, name);
	size_t len = 0;

	while (token[len] >= 0x20 && token[len] < 0x7f)
		len++;
	return token[len] == '\0' && len > 0 && len < OIDC_TOKEN_SIZE ? token : NULL;
}

/* --- Claims ---------------------------------------------------------------------------------- */

static enum sign_in_step read_user(struct sign_in_exchange *exchange)
{
	const struct sign_in_settings *settings = exchange->provider->settings;
	const char *reason = sign_in_user_read(settings, exchange->claims, &exchange->user);

	if (!oauth_principal_of(settings->issuer, get_text(exchange->claims, "sub"),
	                        exchange->user.principal))
		return finish(exchange, OIDC_UNAVAILABLE, out_of_memory);
	if (is_refresh(exchange) && strcmp(exchange->user.principal, exchange->principal) != 0)
		reason = "the identity provider now describes another account";
	return finish(exchange, reason == NULL ? OIDC_VERIFIED : OIDC_REFUSED, reason);
}

static enum sign_in_step complete_claims(struct sign_in_exchange *exchange)
{
	const char *access_token = find_token(exchange->tokens, "access_token");

	exchange->url = find_endpoint(exchange->provider, "userinfo_endpoint");
	if (exchange->url == NULL || access_token == NULL) {
		exchange->without_claims = exchange->claims == NULL;
		return exchange->without_claims ? finish(exchange, OIDC_VERIFIED, NULL)
		                                : read_user(exchange);
	}
	if (exchange->claims != NULL &&
	    !oidc_claims_are_incomplete(exchange->provider->settings, exchange->claims))
		return read_user(exchange);
	exchange->phase = PHASE_USERINFO;
	buf_reset(&exchange->body);
	buf_reset(&exchange->headers);
	buf_printf(&exchange->headers, "Authorization: Bearer %s\n", access_token);
	return send_request(exchange);
}

/* Some providers send null for a claim that has no value. */
static void drop_null_claims(json_t *claims)
{
	const char *name;
	json_t *value;
	void *next;

	json_object_foreach_safe(claims, next, name, value)
	{
		if (json_is_null(value))
			(void)json_object_del(claims, name);
	}
}

/* The checks of OpenID Connect Core, 3.1.3.7, that access tokens do not share. */
static const char *check_id_claims(const struct sign_in_exchange *exchange)
{
	const struct sign_in_settings *settings = exchange->provider->settings;
	const json_t *claims = exchange->claims;
	const json_t *audience = json_object_get(claims, "aud");
	const json_t *party = json_object_get(claims, "azp");
	const char *issuer = get_text(claims, "iss");

	/* Google documents its issuer with and without the scheme. */
	if (strcmp(issuer, settings->issuer) != 0 &&
	    (strcmp(settings->issuer, OIDC_GOOGLE_ISSUER) != 0 ||
	     strcmp(issuer, "accounts.google.com") != 0))
		return "the iss claim of the ID token differs from oidc_issuer";
	if (!names(audience, settings->client_id) ||
	    ((party != NULL || json_array_size(audience) > 1) &&
	     strcmp(get_text(claims, "azp"), settings->client_id) != 0))
		return "the ID token is meant for another client than oidc_client_id";
	if (!is_refresh(exchange) && strcmp(get_text(claims, "nonce"), exchange->nonce) != 0)
		return "the ID token belongs to another sign-in: its nonce differs";
	if (get_text(claims, "sub")[0] == '\0')
		return "the ID token has no sub claim";
	return NULL;
}

static enum sign_in_step verify_id_token(struct sign_in_exchange *exchange, int64_t now_us,
                                         int64_t wall_ms)
{
	const struct oidc_provider *provider = exchange->provider;
	const char *token = get_text(exchange->tokens, "id_token");
	const char *reason;
	enum status st;

	if (token[0] == '\0' && is_refresh(exchange))
		return complete_claims(exchange);
	st = oauth_id_token_verify(&provider->token_settings, provider->discovery.keys,
	                           (struct bytes_view){(const uint8_t *)token, strlen(token)},
	                           wall_ms, &exchange->claims, &reason);
	if (st == ST_NOT_FOUND && await_discovery(exchange, now_us))
		return OIDC_WAIT;
	if (st == ST_NOT_FOUND && provider->discovery.failures > 0)
		return finish(exchange, OIDC_UNAVAILABLE,
		              "the identity provider's signing keys cannot be fetched");
	drop_null_claims(exchange->claims);
	if (st == ST_OK)
		reason = check_id_claims(exchange);
	return reason == NULL ? complete_claims(exchange) : reject_tokens(exchange, reason);
}

enum sign_in_step sign_in_exchange_poll(struct sign_in_exchange *exchange, int64_t now_us,
                                        int64_t wall_ms)
{
	if (exchange->phase == PHASE_DONE)
		return exchange->outcome;
	if (exchange->in_flight)
		return OIDC_WAIT;
	return exchange->phase == PHASE_TOKEN ? request_tokens(exchange, now_us)
	                                      : verify_id_token(exchange, now_us, wall_ms);
}

/* --- Responses ------------------------------------------------------------------------------- */

/* Return whether an error is about the user, rather than an outage or the gateway's settings. Entra
 * sends interaction_required when its policy needs a new sign-in, and Glewlwyd an empty 400. */
static bool is_refusal(unsigned code, const char *error, size_t body_len)
{
	return (code == 400 && body_len == 0) ||
	       ((code == 400 || code == 401 || code == 403) &&
	        oauth_list_contains("invalid_grant interaction_required login_required "
	                            "consent_required access_denied",
	                            error, strlen(error)));
}

static void on_token_response(struct sign_in_exchange *exchange, unsigned code, json_t *response,
                              size_t body_len)
{
	const char *error = get_text(response, "error");

	if (code == 200 && find_token(response, "access_token") != NULL) {
		exchange->tokens = json_incref(response);
		exchange->refresh_token = find_token(response, "refresh_token");
		exchange->phase = PHASE_ID_TOKEN;
	} else if (is_refusal(code, error, body_len)) {
		(void)finish(exchange, OIDC_REFUSED,
		             "the identity provider no longer accepts this sign-in");
	} else if (code == 401 || strcmp(error, "invalid_client") == 0) {
		(void)finish(exchange, OIDC_UNAVAILABLE,
		             "the identity provider rejects oidc_client_id or oidc_client_secret");
	} else {
		(void)finish(exchange, OIDC_UNAVAILABLE,
		             code == 0 ? "the identity provider cannot be reached"
		                       : "the identity provider's token endpoint failed");
	}
}

static void on_userinfo(struct sign_in_exchange *exchange, unsigned code, json_t *userinfo)
{
	const char *subject = get_text(userinfo, "sub");

	if (exchange->claims == NULL)
		exchange->claims = json_pack("{s:s}", "sub", subject);
	if (code != 200 || subject[0] == '\0')
		(void)finish(exchange, OIDC_UNAVAILABLE,
		             "the identity provider's userinfo endpoint failed");
	else if (strcmp(subject, get_text(exchange->claims, "sub")) != 0) /* Core, 5.3.2 */
		(void)reject_tokens(exchange, "the userinfo describes another account");
	else if (!oidc_claims_merge(exchange->claims, userinfo))
		(void)finish(exchange, OIDC_UNAVAILABLE, out_of_memory);
	else
		(void)read_user(exchange);
}

void sign_in_exchange_on_response(struct sign_in_exchange *exchange, unsigned code,
                                  struct bytes_view body)
{
	json_t *response = body.len == 0
	                       ? NULL
	                       : json_loadb((const char *)body.at, body.len,
	                                    JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, NULL);

	exchange->in_flight = false;
	if (exchange->phase == PHASE_TOKEN)
		on_token_response(exchange, code, response, body.len);
	else
		on_userinfo(exchange, code, response);
	json_decref(response);
}
