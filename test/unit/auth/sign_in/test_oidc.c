/* The settings, providers' claims, refreshes, and the lifetimes of sign-ins and sessions.
 * test/auth/test_sign_in.py covers the other checks of ID tokens. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cjose/cjose.h>

#include "auth/identity/allow_list.h"
#include "auth/identity/browser_session.h"
#include "auth/identity/tables.h"
#include "auth/sign_in/pending.h"
#include "support/testing.h"

static const struct sign_in_settings defaults = {.account_url = "https://gw",
                                                 .issuer = "https://idp",
                                                 .client_id = "a:b",
                                                 .client_secret = "c&d",
                                                 .allow = "domain:example.com",
                                                 .user_claim = "email",
                                                 .groups_claim = "groups"};

/* Parse JSON that is written with single quotes. */
static json_t *parse(const char *text)
{
	char copy[512];

	(void)snprintf(copy, sizeof copy, "%s", text);
	for (char *at = copy; (at = strchr(at, '\'')) != NULL; at++)
		*at = '"';
	return json_loads(copy, 0, NULL);
}

TEST(test_allow_list_is_checked)
{
	static const char *const invalid[] = {" , ",     "example.com",      "domain:*",
	                                      "domain:", "domain:a group:b", "user:*@a",
	                                      "user:a,b"};
	json_t *list = allow_list_split(defaults.allow);
	struct sign_in_settings settings = defaults;

	assert_null(sign_in_settings_check(&settings));
	for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
		(void)snprintf(settings.allow, sizeof settings.allow, "%s", invalid[i]);
		assert_non_null(strstr(sign_in_settings_check(&settings), "oidc_allow"));
	}
	assert_false(allow_list_admits(list, "ann@example.com", NULL, NULL));
	assert_false(allow_list_admits(list, "ann", "ann@sub.example.com", NULL));
	assert_true(allow_list_admits(list, "ann", "ann@example.com", NULL));
	json_decref(list);
}

TEST(test_issuer_is_not_the_metadata_url)
{
	struct sign_in_settings settings = defaults;

	strcpy(settings.issuer, "https://idp/realm/.well-known/openid-configuration");
	assert_non_null(strstr(sign_in_settings_check(&settings), "remove /.well-known"));
}

static bool accepts(const char *issuer, const char *id_token, const char *userinfo)
{
	struct sign_in_settings settings = defaults;
	struct sign_in_user user = {.groups = NULL};
	json_t *claims = parse(id_token);
	json_t *more = parse(userinfo);
	bool accepted;

	(void)snprintf(settings.issuer, sizeof settings.issuer, "%s", issuer);
	assert_true(oidc_claims_merge(claims, more));
	accepted = sign_in_user_read(&settings, claims, &user) == NULL;
	json_decref(user.groups);
	json_decref(claims);
	json_decref(more);
	return accepted;
}

TEST(test_verified_email)
{
	const char *google = OAUTH_GOOGLE_ISSUER;

	assert_true(accepts(google, "{'email':'a@b.c','email_verified':true,'hd':'b.c'}", "{}"));
	assert_false(accepts(google, "{'email':'a@b.c','email_verified':true}", "{}"));
	assert_false(accepts(google, "{'email':'a@b.c','email_verified':true,'hd':'d.e'}", "{}"));
	assert_true(accepts(google, "{'email':'a@gmail.com','email_verified':'true'}", "{}"));
	assert_false(accepts("", "{'email':'a@b.c','xms_edov':false}", "{}"));
	assert_false(accepts("", "{'email':'a@b.c','xms_edov':true,'hasgroups':true}", "{}"));
	assert_false(accepts("", "{'email':'a@b.c@d.e','email_verified':true}", "{}"));
	assert_false(accepts("", "{'email':'ann','email_verified':true}", "{}"));
	assert_false(accepts("", "{'email':'@b.c','email_verified':true}", "{}"));
	assert_false(accepts("", "{'email':'a@b.c','email_verified':'false'}", "{}"));
	assert_false(accepts("", "{'email':'a\\n@b.c','email_verified':true}", "{}"));
	assert_false(accepts("", "{'email':'a@b.c','email_verified':true,'groups':[1]}", "{}"));
	assert_false(accepts("", "{'email_verified':true}", "{'email':'a@b.c'}"));
	assert_false(accepts("", "{'email':'a@b.c'}", "{'email_verified':true}"));
}

static void expect_offline(const char *metadata, const char *expected)
{
	struct oidc_provider provider;
	struct buf url;

	oidc_provider_init(&provider, &defaults, NULL, "https://gw");
	provider.discovery.metadata = parse(metadata);
	buf_init(&url, SIZE_MAX);
	assert_int_equal(oidc_append_authorization_url(
	                     &url, &provider, &(struct sign_in_secrets){"s", "n", "v"}, true),
	                 expected != NULL);
	assert_true(expected == NULL || strstr(buf_text(&url), expected) != NULL);
	buf_close(&url);
	key_refresh_close(&provider.discovery);
}

TEST(test_offline_access)
{
	expect_offline("{'authorization_endpoint':'https://a','scopes_supported':['openid']}",
	               "&scope=openid&access_type=offline&prompt=consent&");
	expect_offline(
	    "{'authorization_endpoint':'https://a','scopes_supported':['offline_access']}",
	    "&scope=openid%20offline_access&prompt=consent&");
	expect_offline("{'authorization_endpoint':'https://a','cloud_instance_name':'m',"
	               "'scopes_supported':['offline_access']}",
	               "&scope=openid%20offline_access&code_");
	expect_offline("{'authorization_endpoint':'https://a',"
	               "'scopes_supported':['openid','profile','email','address','phone'],"
	               "'end_session_endpoint':'https://a/oauth2/logout'}",
	               "&scope=openid&access_type=offline&");
	expect_offline("{'authorization_endpoint':'http://localhost/a'}", NULL);
}

static void respond(struct sign_in_exchange *exchange, unsigned code, const char *text)
{
	json_t *body = parse(text);
	char encoded[512];

	sign_in_exchange_on_response(
	    exchange, code == 0 ? "timeout" : "", code,
	    (struct bytes_view){(const uint8_t *)encoded,
	                        json_dumpb(body, encoded, sizeof encoded, 0)});
	json_decref(body);
}

/* Return the outcome of a refresh for the subject "ann". */
static enum sign_in_step refresh(unsigned code, const char *tokens, const char *userinfo)
{
	struct sign_in_user ann = {.name = "ann@b", .email = "ann@b"};
	struct oidc_provider provider;
	struct sign_in_exchange exchange;
	enum sign_in_step step;

	oidc_provider_init(&provider, &defaults, NULL, "https://gw");
	provider.discovery.metadata =
	    parse("{'token_endpoint':'https://t','userinfo_endpoint':'https://u'}");
	assert_true(oauth_principal_of(defaults.issuer, "ann", ann.principal));
	sign_in_exchange_init_refresh(&exchange, &provider, &ann, "old");
	assert_int_equal(sign_in_exchange_poll(&exchange, 1, 1), OIDC_SEND);
	assert_non_null(strstr(buf_text(&exchange.request.headers), "Basic YSUzQWI6YyUyNmQ=\n"));
	assert_int_equal(sign_in_exchange_poll(&exchange, 1, 1), OIDC_WAIT);
	respond(&exchange, code, tokens);
	if (code == 401) {
		assert_int_equal(sign_in_exchange_poll(&exchange, 1, 1), OIDC_SEND);
		assert_non_null(
		    strstr(buf_text(&exchange.request.headers), "Basic YTpiOmMmZA==\n"));
		respond(&exchange, code, tokens);
	}
	if (sign_in_exchange_poll(&exchange, 1, 1) == OIDC_SEND) {
		respond(&exchange, userinfo == NULL ? 0 : 200, userinfo == NULL ? "" : userinfo);
		assert_string_equal(exchange.refresh_token, "new");
	}
	step = sign_in_exchange_poll(&exchange, 1, 1);
	sign_in_exchange_close(&exchange);
	key_refresh_close(&provider.discovery);
	return step;
}

TEST(test_refused_or_unavailable)
{
	const char *tokens = "{'access_token':'a','refresh_token':'new'}";

	assert_int_equal(refresh(200, tokens, "{'sub':'ann','email':'a@b','email_verified':true}"),
	                 OIDC_VERIFIED);
	assert_int_equal(refresh(200, tokens, "{'sub':'bob','email':'a@b','email_verified':true}"),
	                 OIDC_REFUSED);
	assert_int_equal(refresh(200, tokens, "{'sub':'ann','email':'a@b'}"), OIDC_REFUSED);
	assert_int_equal(refresh(400, "{'error':'invalid_grant'}", NULL), OIDC_REFUSED);
	assert_int_equal(refresh(400, "{'error':'interaction_required'}", NULL), OIDC_REFUSED);
	assert_int_equal(refresh(403, "{'error':'mfa_required'}", NULL), OIDC_REFUSED);
	assert_int_equal(refresh(200, "{'error':'token_revoked'}", NULL), OIDC_REJECTED);
	assert_int_equal(refresh(403, "{'error':'unauthorized_client'}", NULL), OIDC_REJECTED);
	assert_int_equal(
	    refresh(
	        400,
	        "{'error':'unauthorized_client','error_description':'refresh_token is invalid'}",
	        NULL),
	    OIDC_REJECTED);
	assert_int_equal(refresh(400, "", NULL), OIDC_REJECTED);
	assert_int_equal(refresh(400, "{'error':'invalid_scope'}", NULL), OIDC_REJECTED);
	assert_int_equal(refresh(200, tokens, NULL), OIDC_UNAVAILABLE);
	assert_int_equal(refresh(200, "{'access_token':'a\\nb: c'}", NULL), OIDC_UNAVAILABLE);
	assert_int_equal(refresh(200, "{'access_token':'a','id_token':'x'}", NULL),
	                 OIDC_UNAVAILABLE);
	assert_int_equal(refresh(401, "{'error':'invalid_client'}", NULL), OIDC_UNAVAILABLE);
	assert_int_equal(refresh(500, "{'error':'invalid_grant'}", NULL), OIDC_UNAVAILABLE);
	assert_int_equal(refresh(403, "{'error':'forbidden'}", NULL), OIDC_UNAVAILABLE);
	assert_int_equal(refresh(0, "", NULL), OIDC_UNAVAILABLE);
}

/* Return the method that a probe finds, or OAUTH_METHODS if it fails. The responses reject the
 * Client or the Grant, or are Empty, Forbidden or Unavailable. */
static enum oauth_method probe(const char *responses)
{
	static const char letters[] = "CGEFU";
	static const struct {
		unsigned code;
		const char *body;
	} errors[] = {{401, "{'error':'invalid_client'}"},
	              {400, "{'error':'invalid_grant'}"},
	              {400, ""},
	              {403, "{'error':'invalid_code'}"},
	              {503, ""}};
	struct oidc_provider provider;
	struct sign_in_exchange exchange;

	oidc_provider_init(&provider, &defaults, NULL, "https://gw");
	provider.discovery.metadata =
	    parse("{'token_endpoint':'https://t','token_endpoint_auth_methods_supported':"
	          "['client_secret_basic','client_secret_post']}");
	sign_in_exchange_init_probe(&exchange, &provider);
	for (size_t i = 0; responses[i] != '\0'; i++) {
		const size_t kind = strcspn(letters, (const char[]){responses[i], '\0'});

		exchange.is_probe = false; /* so that it does not wait for signing keys */
		assert_int_equal(sign_in_exchange_poll(&exchange, 1, 1), OIDC_SEND);
		exchange.is_probe = true;
		assert_int_equal(strstr(buf_text(&exchange.request.body), "c%26d") != NULL, i == 2);
		respond(&exchange, errors[kind].code, errors[kind].body);
	}
	assert_int_equal(sign_in_exchange_poll(&exchange, 1, 1),
	                 provider.has_fallback_method ? OIDC_VERIFIED : OIDC_UNAVAILABLE);
	sign_in_exchange_close(&exchange);
	key_refresh_close(&provider.discovery);
	return provider.has_fallback_method ? provider.fallback_method : OAUTH_METHODS;
}

TEST(test_probe_finds_the_method)
{
	assert_int_equal(probe("CG"), OAUTH_SECRET_BASIC_UNENCODED);
	assert_int_equal(probe("CE"), OAUTH_SECRET_BASIC_UNENCODED);
	assert_int_equal(probe("CF"), OAUTH_SECRET_BASIC_UNENCODED);
	assert_int_equal(probe("CCGC"), OAUTH_SECRET_POST);
	assert_int_equal(probe("CCGG"), OAUTH_METHODS);
	assert_int_equal(probe("CCEE"), OAUTH_METHODS);
	assert_int_equal(probe("CCGU"), OAUTH_METHODS);
	assert_int_equal(probe("CCC"), OAUTH_METHODS);
	assert_int_equal(probe("CU"), OAUTH_METHODS);
}

TEST(test_pending_expires)
{
	struct pending_sign_in pending = {.for_client = true, .len = SIGN_IN_DATA_MAX};
	struct pending_sign_in opened;
	struct keyring keyring;
	const char *cause;
	struct buf text;

	buf_init(&text, SIZE_MAX);
	assert_int_equal(keyring_generate(&text), ST_OK);
	assert_int_equal(keyring_parse(buf_view(&text), &keyring, &cause), ST_OK);
	buf_reset(&text);
	assert_int_equal(pending_sign_in_seal(&pending, &keyring, 0, &text), ST_OK);
	assert_int_equal(
	    pending_sign_in_open(buf_text(&text), &keyring, PENDING_LIFETIME_MS - 1, &opened),
	    ST_OK);
	assert_true(opened.for_client && opened.len == SIGN_IN_DATA_MAX);
	assert_int_equal(
	    pending_sign_in_open(buf_text(&text), &keyring, PENDING_LIFETIME_MS, &opened),
	    ST_TIMEOUT);
	buf_close(&text);
}

TEST(test_sessions_are_bounded)
{
	json_t *record = NULL;
	char text[2048];
	size_t len = 0;

	for (int i = 0; i <= BROWSER_SESSIONS_MAX; i++) {
		const char id[] = {(char)('a' + i), '\0'};

		json_decref(record);
		record = browser_session_update((struct bytes_view){(const uint8_t *)text, len}, id,
		                                &(struct caller){.principal = "p"}, 0);
		len = json_dumpb(record, text, sizeof text, 0);
	}
	assert_null(browser_session_find(record, "a", 0));
	assert_non_null(browser_session_find(record, "b", BROWSER_SESSION_MS - 1));
	assert_null(browser_session_find(record, "b", BROWSER_SESSION_MS));
	json_decref(record);
}

#define SETTING(name) offsetof(struct sign_in_settings, name)

TEST(test_invalid_settings)
{
	static const struct {
		size_t offset;
		const char *value;
		const char *expected;
	} cases[] = {{SETTING(account_url), "http://gw", "account_url must"},
	             {SETTING(account_url), "https://gw?x", "account_url must"},
	             {SETTING(account_url), "", "needs account_url"},
	             {SETTING(issuer), "http://idp", "oidc_issuer must"},
	             {SETTING(previous_issuer), "https://idp/", "names the current provider"},
	             {SETTING(client_id), "", "oidc_client_id"},
	             {SETTING(user_claim), "", "oidc_user_claim"},
	             {SETTING(scopes), "a\"", "oidc_scopes"}};
	static const size_t need_issuer[] = {SETTING(client_id), SETTING(client_secret),
	                                     SETTING(allow), SETTING(ca_file), SETTING(options)};
	struct sign_in_settings settings;

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		settings = defaults;
		memcpy((char *)&settings + cases[i].offset, cases[i].value,
		       strlen(cases[i].value) + 1);
		assert_non_null(sign_in_settings_check(&settings));
		assert_non_null(strstr(sign_in_settings_check(&settings), cases[i].expected));
	}
	for (size_t i = 0; i < sizeof need_issuer / sizeof need_issuer[0]; i++) {
		memset(&settings, 0, sizeof settings);
		assert_null(sign_in_settings_check(&settings));
		((char *)&settings)[need_issuer[i]] = 'x';
		assert_non_null(sign_in_settings_check(&settings));
	}
}

/* A name that was cut off could be another user's. */
TEST(test_long_or_missing_names)
{
	struct sign_in_settings settings = defaults;
	struct sign_in_user user = {.groups = NULL};
	json_auto_t *claims =
	    json_pack("{s:o, s:b}", "email", json_sprintf("%0*d@b", OIDC_NAME_SIZE - 2, 0),
	              "email_verified", true);

	assert_non_null(sign_in_user_read(&settings, claims, &user));
	strcpy(settings.user_claim, "name");
	assert_non_null(sign_in_user_read(&settings, claims, &user));
	assert_int_equal(json_object_set(claims, "name", json_object_get(claims, "email")), 0);
	assert_non_null(sign_in_user_read(&settings, claims, &user));
	assert_string_equal(user.name, "");
}

TEST(test_claims_must_suffice_for_the_allow_list)
{
	static const struct {
		const char *allow;
		bool suffice;
	} cases[] = {{"domain:example.com", false},
	             {"user:bob", false},
	             {"group:dev", false},
	             {"user:ann,group:dev", true}};
	struct sign_in_settings settings = defaults;
	json_auto_t *claims = parse("{'name':'ann'}");

	strcpy(settings.user_claim, "name");
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		json_auto_t *allow = allow_list_split(cases[i].allow);

		assert_int_equal(oidc_claims_suffice(&settings, allow, claims), cases[i].suffice);
	}
}

TEST(test_name_passes_only_from_the_previous_issuer_to_the_same_person)
{
	static const struct {
		const char *account;
		bool succeeds;
	} cases[] = {{"{'issuer':'https://old','email':'ann@example.com'}", true},
	             {"{'issuer':'https://idp','email':'ann@example.com'}", false},
	             {"{'issuer':'https://old','email':'other@example.com'}", false},
	             {"{'issuer':'https://old'}", false}};
	const struct sign_in_user user = {.name = "ann", .email = "ann@example.com"};
	struct sign_in_settings settings = defaults;
	json_auto_t *allow = allow_list_split(defaults.allow);

	strcpy(settings.previous_issuer, "https://old");
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		json_auto_t *account = parse(cases[i].account);

		assert_int_equal(sign_in_user_succeeds(&settings, allow, &user, account),
		                 cases[i].succeeds);
	}
}

TEST(test_name_passes_to_nobody_without_a_previous_issuer)
{
	const struct sign_in_user user = {.name = "ann", .email = "ann@example.com"};
	json_auto_t *account = parse("{'email':'ann@example.com'}");
	struct sign_in_settings settings = defaults;

	assert_false(sign_in_user_succeeds(&settings, NULL, &user, account));
	strcpy(settings.previous_issuer, "https://old");
	assert_true(sign_in_user_succeeds(&settings, NULL, &user, account));
}

TEST(test_accounts_are_linked_by_any_principal_or_alias)
{
	static const char *const linked[] = {"{'principal':'a'}", "{'principal':'c'}",
	                                     "{'principal':'x','aliases':['y','a']}",
	                                     "{'principal':'x','aliases':['y','c']}"};
	json_auto_t *account = parse("{'principal':'a','aliases':['b','c']}");
	json_auto_t *stranger = parse("{'principal':'x','aliases':['y']}");

	for (size_t i = 0; i < sizeof linked / sizeof linked[0]; i++) {
		json_auto_t *other = parse(linked[i]);

		assert_true(accounts_are_linked(account, other));
	}
	assert_false(accounts_are_linked(account, stranger));
}

/* Return the outcome of a refresh whose userinfo request fails with an HTTP status. */
static enum sign_in_step refresh_without_userinfo(unsigned code, bool userinfo_has_groups)
{
	struct oidc_provider provider;
	struct sign_in_exchange exchange;
	enum sign_in_step step;

	oidc_provider_init(&provider, &defaults, NULL, "https://gw");
	provider.userinfo_has_groups = userinfo_has_groups;
	provider.discovery.metadata =
	    parse("{'token_endpoint':'https://t','userinfo_endpoint':'https://u'}");
	sign_in_exchange_init_refresh(&exchange, &provider, &(struct sign_in_user){.name = "ann"},
	                              "old");
	assert_int_equal(sign_in_exchange_poll(&exchange, 1, 1), OIDC_SEND);
	respond(&exchange, 200, "{'access_token':'a'}");
	assert_int_equal(sign_in_exchange_poll(&exchange, 1, 1), OIDC_SEND);
	respond(&exchange, code, "{}");
	step = sign_in_exchange_poll(&exchange, 1, 1);
	sign_in_exchange_close(&exchange);
	key_refresh_close(&provider.discovery);
	return step;
}

TEST(test_refresh_needs_the_userinfo_that_has_groups)
{
	assert_int_equal(refresh_without_userinfo(403, false), OIDC_VERIFIED);
	assert_int_equal(refresh_without_userinfo(403, true), OIDC_UNAVAILABLE);
	assert_int_equal(refresh_without_userinfo(500, false), OIDC_UNAVAILABLE);
}

/* A sign-in whose token endpoint has returned an ID token. */
struct signed_in {
	struct sign_in_settings settings;
	struct oidc_provider provider;
	struct sign_in_exchange exchange;
};

static void publish_key(struct oidc_provider *provider, const cjose_jwk_t *key)
{
	char *jwk = cjose_jwk_to_json(key, false, NULL);
	json_auto_t *set = json_pack("{s:[o]}", "keys", json_loads(jwk, 0, NULL));

	assert_int_equal(jwks_import(set, &provider->discovery.keys), ST_OK);
	free(jwk);
}

/* The token names its issuer as claimed_issuer, and has no groups. */
static void receive_id_token(struct signed_in *ret, const char *issuer, const char *claimed_issuer,
                             bool key_is_published)
{
	cjose_jwk_t *key = cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, NULL);
	json_auto_t *header = parse("{'alg':'ES256'}");
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const char *token;
	cjose_jws_t *jws;

	ret->settings = defaults;
	(void)snprintf(ret->settings.issuer, sizeof ret->settings.issuer, "%s", issuer);
	oidc_provider_init(&ret->provider, &ret->settings, NULL, "https://gw");
	ret->provider.discovery.metadata =
	    parse("{'token_endpoint':'https://t','userinfo_endpoint':'https://u'}");
	if (key_is_published)
		publish_key(&ret->provider, key);
	sign_in_exchange_init_code(&ret->exchange, &ret->provider,
	                           &(struct sign_in_secrets){"s", "n", "v"}, "code");
	assert_int_equal(sign_in_exchange_poll(&ret->exchange, 1, 1), OIDC_SEND);

	buf_printf(&text,
	           "{\"iss\":\"%s\",\"aud\":\"a:b\",\"sub\":\"a\",\"nonce\":\"n\",\"exp\":9,"
	           "\"email\":\"a@gmail.com\",\"email_verified\":true}",
	           claimed_issuer);
	jws = cjose_jws_sign(key, header, text.base, text.len, NULL);
	assert_true(cjose_jws_export(jws, &token, NULL));
	buf_reset(&text);
	buf_printf(&text, "{'access_token':'a','id_token':'%s'}", token);
	respond(&ret->exchange, 200, buf_text(&text));
	cjose_jws_release(jws);
	cjose_jwk_release(key);
}

static enum sign_in_step poll_and_close(struct signed_in *sign_in)
{
	const enum sign_in_step step = sign_in_exchange_poll(&sign_in->exchange, 1, 1);

	sign_in_exchange_close(&sign_in->exchange);
	key_refresh_close(&sign_in->provider.discovery);
	return step;
}

TEST(test_unknown_key_is_refused_once_the_keys_are_current)
{
	for (unsigned failures = 0; failures <= 1; failures++) {
		struct signed_in sign_in;

		receive_id_token(&sign_in, "https://idp", "https://idp", false);
		assert_int_equal(sign_in_exchange_poll(&sign_in.exchange, 1, 1), OIDC_WAIT);
		sign_in.provider.discovery.checked_us = 1;
		sign_in.provider.discovery.failures = failures;
		assert_int_equal(poll_and_close(&sign_in),
		                 failures == 0 ? OIDC_REFUSED : OIDC_UNAVAILABLE);
	}
}

TEST(test_only_google_may_omit_the_scheme_of_its_issuer)
{
	struct signed_in sign_in;

	receive_id_token(&sign_in, OAUTH_GOOGLE_ISSUER, "accounts.google.com", true);
	assert_int_equal(poll_and_close(&sign_in), OIDC_SEND); /* the userinfo request */
	receive_id_token(&sign_in, OAUTH_GOOGLE_ISSUER, "https://idp", true);
	assert_int_equal(poll_and_close(&sign_in), OIDC_REFUSED);
	receive_id_token(&sign_in, "https://idp", "accounts.google.com", true);
	assert_int_equal(poll_and_close(&sign_in), OIDC_REFUSED);
}

TEST(test_access_rules_need_the_groups_of_a_user)
{
	for (int has_rules = 0; has_rules <= 1; has_rules++) {
		struct signed_in sign_in;

		receive_id_token(&sign_in, "https://idp", "https://idp", true);
		sign_in.provider.has_rules = has_rules;
		assert_int_equal(sign_in_exchange_poll(&sign_in.exchange, 1, 1), OIDC_SEND);
		respond(&sign_in.exchange, 500, "{}");
		assert_int_equal(poll_and_close(&sign_in),
		                 has_rules ? OIDC_UNAVAILABLE : OIDC_VERIFIED);
	}
}

TEST(test_insecure_key_url_is_ignored)
{
	json_auto_t *options = parse("{'authorizationUrl':'https://a','tokenUrl':'https://t',"
	                             "'jwksUrl':'http://keys'}");
	struct oidc_provider provider;

	oidc_provider_init(&provider, &defaults, options, "https://gw");
	assert_string_equal(provider.token_settings.jwks_uri, "");
	key_refresh_close(&provider.discovery);
}

TEST(test_forged_pending_cookies)
{
	static const uint8_t zeros[256];
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	struct pending_sign_in opened;
	struct keyring keyring;
	const char *cause;

	assert_int_equal(keyring_generate(&text), ST_OK);
	assert_int_equal(keyring_parse(buf_view(&text), &keyring, &cause), ST_OK);
	buf_reset(&text);
	assert_int_equal(keyring_seal(&keyring, KEYRING_BINDING("another purpose"),
	                              (struct bytes_view){zeros, sizeof zeros}, &text),
	                 ST_OK);
	assert_int_equal(pending_sign_in_open(buf_text(&text), &keyring, 0, &opened), ST_MALFORMED);
	buf_reset(&text);
	assert_int_equal(
	    keyring_seal(&keyring, KEYRING_BINDING("sign-in"), text_view("short"), &text), ST_OK);
	assert_int_equal(pending_sign_in_open(buf_text(&text), &keyring, 0, &opened), ST_MALFORMED);
}

TEST(test_malformed_session_cookies)
{
	static const char *const cookies[] = {"", ".secret", "YW5u=.secret",
	                                      "YQBi.secret" /* a\0b */};
	json_auto_t *damaged = parse("[{'expires_ms':1},{'sha256':'','expires_ms':1}]");
	char id[BROWSER_SESSION_ID_SIZE];
	char user[USER_NAME_MAX];

	for (size_t i = 0; i < sizeof cookies / sizeof cookies[0]; i++)
		assert_false(browser_session_parse(cookies[i], user, id));
	assert_true(browser_session_parse("YW5u.secret", user, id));
	assert_null(browser_session_find(damaged, id, 0));
}
