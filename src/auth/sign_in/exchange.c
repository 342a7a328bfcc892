#include "auth/sign_in/exchange.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "lib/base/json_text.h"
#include "lib/base/url.h"

enum { CLOCK_SKEW_MS = 60000, KEYS_INTERVAL_MS = 300000 };

static const char out_of_memory[] = "the node is out of memory";

/* --- The provider ---------------------------------------------------------------------------- */

void oidc_provider_init(struct oidc_provider *provider, const struct sign_in_settings *settings,
                        const json_t *options, const char *base_url)
{
	*provider = (struct oidc_provider){
	    .settings = settings,
	    .token_settings = {.algorithms = JOSE_ALGORITHMS,
	                       .clock_skew_ms = CLOCK_SKEW_MS,
	                       .jwks_refresh_interval_ms = KEYS_INTERVAL_MS}};
	memcpy(provider->token_settings.issuer, settings->issuer, sizeof settings->issuer);
	memcpy(provider->token_settings.ca_file, settings->ca_file, sizeof settings->ca_file);
	(void)snprintf(provider->redirect_uri, sizeof provider->redirect_uri,
	               "%s" OIDC_CALLBACK_PATH, base_url);
	key_refresh_init(&provider->discovery, &provider->token_settings);
	provider->discovery.is_openid = true;
	provider->discovery.options = options;
	if (json_opt_str(options, "authorizationUrl") == NULL ||
	    json_opt_str(options, "tokenUrl") == NULL ||
	    strlen(json_get_str(options, "jwksUrl")) >= OAUTH_SETTING_MAX ||
	    !oauth_url_is_secure(json_get_str(options, "jwksUrl")))
		return;
	(void)snprintf(provider->token_settings.jwks_uri, OAUTH_SETTING_MAX, "%s",
	               json_get_str(options, "jwksUrl"));
	provider->discovery.metadata = json_pack("{s:s}", "issuer", settings->issuer);
	oauth_options_override_endpoints(options, provider->discovery.metadata);
}

/* Return the URL of an endpoint, or NULL if it is missing or less secure than the issuer. */
static const char *find_endpoint(const struct oidc_provider *provider, const char *name)
{
	const char *url = json_get_str(provider->discovery.metadata, name);

	return oauth_url_is_secure(url) &&
	               (url_is_https(url) || !url_is_https(provider->settings->issuer))
	           ? url
	           : NULL;
}

bool oidc_append_authorization_url(struct buf *url, const struct oidc_provider *provider,
                                   const struct sign_in_secrets *secrets, bool offline)
{
	const char *list = json_opt_str(provider->discovery.options, "scope");
	AUTO_BUF scope = buf_with_limit(SIZE_MAX);

	if (find_endpoint(provider, "authorization_endpoint") == NULL)
		return false;
	if (list == NULL)
		list = provider->settings->scopes;
	buf_printf(&scope, "openid");
	for (size_t n; (n = oauth_list_next(&list)) > 0; list += n)
		buf_printf(&scope, " %.*s", (int)n, list);
	oauth_authorization_write_url(
	    &(struct oauth_authorization){.metadata = provider->discovery.metadata,
	                                  .options = provider->discovery.options,
	                                  .scope = buf_text(&scope),
	                                  .offline = offline,
	                                  .client_id = provider->settings->client_id,
	                                  .redirect_uri = provider->redirect_uri,
	                                  .state = secrets->state,
	                                  .verifier = secrets->verifier,
	                                  .nonce = secrets->nonce},
	    url);
	return true;
}

bool oidc_read_callback(const struct oidc_provider *provider, struct http_text query,
                        char ret_code[OIDC_TOKEN_SIZE], struct oauth_error *ret_error)
{
	const json_t *metadata = provider->discovery.metadata;

	return oauth_authorization_read_response(
	    query, metadata != NULL ? json_get_str(metadata, "issuer") : provider->settings->issuer,
	    json_get_bool(metadata, "authorization_response_iss_parameter_supported"), ret_code,
	    OIDC_TOKEN_SIZE, ret_error);
}

/* --- Requests -------------------------------------------------------------------------------- */

void sign_in_exchange_init_code(struct sign_in_exchange *exchange, struct oidc_provider *provider,
                                const struct sign_in_secrets *secrets, const char *code)
{
	*exchange = (struct sign_in_exchange){.provider = provider};
	memcpy(exchange->nonce, secrets->nonce, sizeof exchange->nonce);
	exchange->parameters =
	    json_pack("{s:s, s:s, s:s, s:s}", "grant_type", "authorization_code", "code", code,
	              "code_verifier", secrets->verifier, "redirect_uri", provider->redirect_uri);
}

void sign_in_exchange_init_refresh(struct sign_in_exchange *exchange,
                                   struct oidc_provider *provider, const struct sign_in_user *user,
                                   const char *refresh_token)
{
	*exchange = (struct sign_in_exchange){.provider = provider, .user = *user};
	json_incref(user->groups);
	memcpy(exchange->principal, user->principal, sizeof exchange->principal);
	exchange->parameters =
	    json_pack("{s:s, s:s}", "grant_type", "refresh_token", "refresh_token", refresh_token);
}

/* A provider authenticates the client before it looks at the code (RFC 6749, 4.1.3). */
void sign_in_exchange_init_probe(struct sign_in_exchange *exchange, struct oidc_provider *provider)
{
	struct sign_in_secrets secrets = {.nonce = "unused"};

	memset(secrets.verifier, 'v', sizeof secrets.verifier - 1);
	sign_in_exchange_init_code(exchange, provider, &secrets, "erlmcp-health-check");
	exchange->is_probe = true;
}

void sign_in_exchange_close(struct sign_in_exchange *exchange)
{
	oauth_request_close(&exchange->request);
	json_decref(exchange->parameters);
	json_decref(exchange->response.tokens);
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
	if (key_refresh_has_answered(discovery, exchange->discovery_wanted_us))
		return false;
	key_refresh_demand(discovery);
	return true;
}

static enum sign_in_step fail_discovery(struct sign_in_exchange *exchange)
{
	const struct key_refresh *discovery = &exchange->provider->discovery;

	(void)snprintf(exchange->error.detail, sizeof exchange->error.detail, "%s",
	               discovery->failures > 0
	                   ? discovery->error
	                   : "the authorization and token endpoints must be https:// URLs");
	return finish(exchange, OIDC_UNAVAILABLE,
	              "the identity provider's metadata or signing keys are unavailable");
}

static struct oauth_credentials credentials_at(const struct oidc_provider *provider)
{
	const json_t *metadata = provider->discovery.metadata;
	const json_t *options = provider->discovery.options;
	const enum oauth_method usual = oauth_choose_method(metadata, options, OAUTH_SECRET_BASIC);
	const enum oauth_method other = oauth_choose_method(metadata, options, OAUTH_SECRET_POST);

	return (struct oauth_credentials){
	    .client_id = provider->settings->client_id,
	    .secret = provider->settings->client_secret,
	    .method = provider->has_fallback_method ? provider->fallback_method : usual,
	    .allows_any_method = usual != other};
}

static enum sign_in_step request_tokens(struct sign_in_exchange *exchange, int64_t now_us)
{
	const struct oidc_provider *provider = exchange->provider;
	const struct key_refresh *discovery = &provider->discovery;
	const struct oauth_credentials wrong = {.client_id = provider->settings->client_id,
	                                        .secret = "erlmcp-checks-that-secrets-are-verified",
	                                        .method = OAUTH_SECRET_POST};
	const struct oauth_credentials client =
	    exchange->sends_wrong_secret ? wrong : credentials_at(provider);
	json_t *parameters;

	exchange->url = find_endpoint(provider, "token_endpoint");
	if (exchange->url == NULL ||
	    (exchange->is_probe && (jwks_count(discovery->keys) == 0 ||
	                            find_endpoint(provider, "authorization_endpoint") == NULL)))
		return await_discovery(exchange, now_us) ? OIDC_WAIT : fail_discovery(exchange);
	exchange->discovery_wanted_us = 0;
	if (exchange->request.is_retry) {
		exchange->in_flight = true;
		return OIDC_SEND;
	}
	/* Entra may reject a malformed code first, but lets a client ask for a token for itself. */
	if (exchange->is_probe && client.secret[0] != '\0' &&
	    json_opt_str(discovery->metadata, "cloud_instance_name") != NULL)
		parameters = json_pack("{s:s, s:s+}", "grant_type", "client_credentials", "scope",
		                       client.client_id, "/.default");
	else
		parameters = json_incref(exchange->parameters);
	exchange->in_flight =
	    oauth_request_encode(&exchange->request, &client, parameters, discovery->options);
	return exchange->in_flight ? OIDC_SEND : finish(exchange, OIDC_UNAVAILABLE, out_of_memory);
}

/* --- Claims ---------------------------------------------------------------------------------- */

static enum sign_in_step read_user(struct sign_in_exchange *exchange)
{
	const struct sign_in_settings *settings = exchange->provider->settings;
	const char *reason = sign_in_user_read(settings, exchange->claims, &exchange->user);

	if (!sign_in_user_identify(settings, json_get_str(exchange->claims, "sub"),
	                           &exchange->user))
		return finish(exchange, OIDC_UNAVAILABLE, out_of_memory);
	if (is_refresh(exchange) && strcmp(exchange->user.principal, exchange->principal) != 0 &&
	    strcmp(exchange->user.alias, exchange->principal) != 0)
		reason = "the identity provider now describes another account";
	return finish(exchange, reason == NULL ? OIDC_VERIFIED : OIDC_REFUSED, reason);
}

/* Many providers omit the groups of a user who has none. That is believed only of a source that
 * would have them, because the claims of a refresh can be partial. */
static void forget_groups(struct sign_in_exchange *exchange)
{
	json_decref(exchange->user.groups);
	exchange->user.groups = NULL;
}

static enum sign_in_step complete_claims(struct sign_in_exchange *exchange)
{
	const struct sign_in_settings *settings = exchange->provider->settings;
	struct buf *headers = &exchange->request.headers;

	if (oauth_find_claim(exchange->claims, settings->user_claim) != NULL)
		forget_groups(exchange);
	exchange->url = find_endpoint(exchange->provider, "userinfo_endpoint");
	if (exchange->url == NULL || !oidc_claims_are_incomplete(settings, exchange->claims))
		return exchange->claims == NULL ? finish(exchange, OIDC_VERIFIED, NULL)
		                                : read_user(exchange);
	exchange->phase = PHASE_USERINFO;
	(void)snprintf(exchange->userinfo_url, sizeof exchange->userinfo_url, "%s", exchange->url);
	exchange->url = exchange->userinfo_url;
	buf_reset(&exchange->request.body);
	buf_reset(headers);
	buf_printf(headers, "Authorization: Bearer %s\nAccept: application/json\n",
	           exchange->response.access_token);
	exchange->in_flight = buf_text(headers) != NULL;
	return exchange->in_flight ? OIDC_SEND : finish(exchange, OIDC_UNAVAILABLE, out_of_memory);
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
static const char *check_id_claims(struct sign_in_exchange *exchange)
{
	const struct sign_in_settings *settings = exchange->provider->settings;
	const json_t *claims = exchange->claims;
	const json_t *audience = json_object_get(claims, "aud");
	const json_t *party = json_object_get(claims, "azp");
	const char *issuer = json_get_str(claims, "iss");

	/* Google documents its issuer with and without the scheme. */
	if (!oauth_issuers_match(issuer, settings->issuer) &&
	    (!oauth_issuers_match(settings->issuer, OAUTH_GOOGLE_ISSUER) ||
	     strcmp(issuer, "accounts.google.com") != 0)) {
		(void)snprintf(exchange->error.detail, sizeof exchange->error.detail,
		               "replace %.200s with oidc_issuer = %.200s", settings->issuer,
		               issuer);
		oauth_sanitize(exchange->error.detail);
		return "the iss claim of the ID token differs from oidc_issuer";
	}
	if (!oauth_lists(claims, "aud", settings->client_id) ||
	    ((party != NULL || json_array_size(audience) > 1) &&
	     strcmp(json_get_str(claims, "azp"), settings->client_id) != 0))
		return "the ID token is meant for another client than oidc_client_id";
	if (!is_refresh(exchange) && strcmp(json_get_str(claims, "nonce"), exchange->nonce) != 0)
		return "the ID token belongs to another sign-in: its nonce differs";
	if (json_get_str(claims, "sub")[0] == '\0')
		return "the ID token has no sub claim";
	return NULL;
}

static enum sign_in_step verify_id_token(struct sign_in_exchange *exchange, int64_t now_us,
                                         int64_t wall_ms)
{
	const struct oidc_provider *provider = exchange->provider;
	const char *token = json_get_str(exchange->response.tokens, "id_token");
	const char *reason;
	enum status st;

	if (token[0] == '\0' && is_refresh(exchange))
		return complete_claims(exchange);
	st = oauth_id_token_verify(&provider->token_settings, provider->discovery.keys,
	                           text_view(token), wall_ms, &exchange->claims, &reason);
	if (st == ST_NOT_FOUND && await_discovery(exchange, now_us))
		return OIDC_WAIT;
	if (st == ST_NOT_FOUND && provider->discovery.failures > 0)
		return fail_discovery(exchange);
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
	if (exchange->phase == PHASE_USERINFO) { /* it was redirected */
		exchange->in_flight = true;
		return OIDC_SEND;
	}
	return exchange->phase == PHASE_TOKEN ? request_tokens(exchange, now_us)
	                                      : verify_id_token(exchange, now_us, wall_ms);
}

/* --- Responses ------------------------------------------------------------------------------- */

/* Return whether the error is about the code or token. Glewlwyd sends 403 invalid_code. */
static bool refuses_grant(const struct sign_in_exchange *exchange, unsigned code)
{
	const struct oauth_response *response = &exchange->response;

	return response->outcome == OAUTH_REFUSED || response->outcome == OAUTH_REJECTED ||
	       (code == 403 && response->outcome != OAUTH_BAD_CLIENT &&
	        response->error.code[0] != '\0' && !is_refresh(exchange));
}

static void remember_method(struct sign_in_exchange *exchange)
{
	exchange->provider->has_fallback_method = true;
	exchange->provider->fallback_method = exchange->request.method;
}

static void restore_client_rejection(struct sign_in_exchange *exchange)
{
	exchange->response.outcome = OAUTH_BAD_CLIENT;
	exchange->response.error = exchange->error;
}

/* Some servers check the code before a secret in the body. That they refused the probe's code
 * confirms the secret only if they respond differently to a wrong one. */
static void on_wrong_secret_response(struct sign_in_exchange *exchange, unsigned code)
{
	if (exchange->response.outcome == OAUTH_BAD_CLIENT) {
		remember_method(exchange);
		exchange->response = (struct oauth_response){.outcome = OAUTH_REFUSED};
	} else if (refuses_grant(exchange, code)) {
		restore_client_rejection(exchange);
	}
}

/* Return whether another token request must be sent. A node's first probe finds the method that
 * works, so users' codes are normally sent only once. */
static bool retry_token_request(struct sign_in_exchange *exchange, unsigned code)
{
	struct oauth_request *request = &exchange->request;
	struct oauth_response *response = &exchange->response;
	const bool is_refusal = refuses_grant(exchange, code);

	if (response->outcome == OAUTH_BAD_CLIENT && exchange->is_probe)
		exchange->provider->has_fallback_method = false;
	if (oauth_request_retry(request, response)) {
		exchange->error = response->error;
		return true;
	}
	if (!request->is_retry)
		return false;
	if (is_refusal && !exchange->is_probe) {
		restore_client_rejection(exchange);
	} else if (is_refusal && request->method == OAUTH_SECRET_POST) {
		exchange->sends_wrong_secret = true;
		oauth_request_close(request);
		return true;
	} else if (is_refusal || response->outcome == OAUTH_ISSUED) {
		remember_method(exchange);
	}
	return false;
}

static void on_token_response(struct sign_in_exchange *exchange, unsigned code)
{
	const struct oauth_response *response = &exchange->response;
	const enum oauth_outcome outcome = response->outcome;
	const bool is_refusal = refuses_grant(exchange, code);

	exchange->error = response->error;
	if (response->refresh_token != NULL && strlen(response->refresh_token) > OAUTH_TOKEN_MAX) {
		(void)finish(exchange, OIDC_UNAVAILABLE, OAUTH_TOKEN_TOO_LONG);
		return;
	}
	exchange->refresh_token = response->refresh_token;
	if (outcome == OAUTH_BAD_CLIENT)
		(void)finish(exchange, OIDC_UNAVAILABLE,
		             "the identity provider rejects oidc_client_id or oidc_client_secret");
	else if (outcome != OAUTH_ISSUED && !is_refusal)
		(void)finish(exchange, OIDC_UNAVAILABLE,
		             code == 0 ? "the identity provider cannot be reached"
		                       : "the identity provider's token endpoint failed");
	else if (exchange->is_probe)
		(void)finish(exchange, OIDC_VERIFIED, NULL);
	else if (outcome == OAUTH_REFUSED)
		(void)finish(exchange, OIDC_REFUSED,
		             "the identity provider no longer accepts this sign-in");
	else if (is_refusal)
		(void)finish(exchange, OIDC_REJECTED,
		             "the identity provider rejected this sign-in");
	else
		exchange->phase = PHASE_ID_TOKEN;
}

/* Some userinfo endpoints, such as that of AD FS, reject every token. A rule can exclude a group,
 * so with rules, unknown groups are not the same as none. */
static void on_userinfo_failure(struct sign_in_exchange *exchange, const char *failure,
                                unsigned code)
{
	const struct oidc_provider *provider = exchange->provider;
	const char *groups = provider->settings->groups_claim;
	char status[sizeof "HTTP 4294967295; " OAUTH_REDIRECT_RULE];

	if (exchange->claims == NULL && (code == 401 || code == 403) &&
	    !provider->userinfo_has_groups) {
		(void)finish(exchange, OIDC_VERIFIED, NULL);
	} else if (oidc_claims_suffice(provider->settings, provider->allow, exchange->claims) &&
	           (!provider->has_rules || groups[0] == '\0' ||
	            oauth_find_claim(exchange->claims, groups) != NULL)) {
		(void)read_user(exchange);
	} else {
		(void)snprintf(status, sizeof status, "HTTP %u%s", code,
		               code / 100 == 3 ? "; " OAUTH_REDIRECT_RULE : "");
		oauth_error_set(&exchange->error, code == 0 ? failure : status, NULL, NULL);
		(void)finish(exchange, OIDC_UNAVAILABLE,
		             "the ID token lacks the user's name, verified address or groups, and "
		             "the identity provider's userinfo endpoint failed");
	}
}

static void on_userinfo(struct sign_in_exchange *exchange, json_t *userinfo)
{
	struct oidc_provider *provider = exchange->provider;
	const char *subject = json_get_str(userinfo, "sub");

	drop_null_claims(userinfo);
	provider->userinfo_has_groups |=
	    oauth_find_claim(userinfo, provider->settings->groups_claim) != NULL;
	if (provider->userinfo_has_groups)
		forget_groups(exchange);
	if (exchange->claims == NULL)
		exchange->claims = json_pack("{s:s}", "sub", subject);
	if (strcmp(subject, json_get_str(exchange->claims, "sub")) != 0) /* Core, 5.3.2 */
		(void)reject_tokens(exchange, "the userinfo describes another account");
	else if (!oidc_claims_merge(exchange->claims, userinfo))
		(void)finish(exchange, OIDC_UNAVAILABLE, out_of_memory);
	else
		(void)read_user(exchange);
}

bool sign_in_exchange_follow_redirect(struct sign_in_exchange *exchange, unsigned code,
                                      const char *location)
{
	if (exchange->phase != PHASE_USERINFO ||
	    !oauth_follow_redirect(exchange->userinfo_url, code, location, &exchange->redirects,
	                           exchange->userinfo_url))
		return false;
	exchange->in_flight = false;
	return true;
}

void sign_in_exchange_on_response(struct sign_in_exchange *exchange, const char *failure,
                                  unsigned code, struct bytes_view body)
{
	json_auto_t *userinfo = NULL;

	exchange->in_flight = false;
	code = failure[0] == '\0' ? code : 0;
	if (exchange->phase == PHASE_TOKEN) {
		exchange->response = code == 0
		                         ? oauth_response_missing(failure, true)
		                         : oauth_response_read(&exchange->request, code, body);
		if (exchange->sends_wrong_secret)
			on_wrong_secret_response(exchange, code);
		else if (retry_token_request(exchange, code))
			return;
		on_token_response(exchange, code);
		return;
	}
	userinfo = code / 100 == 2 ? oauth_parse_document(body) : NULL;
	if (json_get_str(userinfo, "sub")[0] != '\0')
		on_userinfo(exchange, userinfo);
	else
		on_userinfo_failure(exchange, failure, code);
}
