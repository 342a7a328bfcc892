/* The settings, providers' claims, refreshes, and the lifetimes of sign-ins and sessions.
 * test/auth/test_sign_in.py covers ID tokens. */
#include <stdio.h>
#include <string.h>

#include "auth/identity/allow_list.h"
#include "auth/identity/browser_session.h"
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
	assert_true(accepts(google, "{'email':'a@gmail.com','email_verified':'true'}", "{}"));
	assert_false(accepts("", "{'email':'a@b.c','xms_edov':false}", "{}"));
	assert_false(accepts("", "{'email':'a@b.c','xms_edov':true,'hasgroups':true}", "{}"));
	assert_false(accepts("", "{'email':'a@b.c@d.e','email_verified':true}", "{}"));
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
	assert_int_equal(refresh(400, "", NULL), OIDC_REJECTED);
	assert_int_equal(refresh(400, "{'error':'invalid_scope'}", NULL), OIDC_REJECTED);
	assert_int_equal(refresh(200, tokens, NULL), OIDC_UNAVAILABLE);
	assert_int_equal(refresh(200, "{'access_token':'a\\nb: c'}", NULL), OIDC_UNAVAILABLE);
	assert_int_equal(refresh(200, "{'access_token':'a','id_token':'x'}", NULL),
	                 OIDC_UNAVAILABLE);
	assert_int_equal(refresh(401, "{'error':'invalid_client'}", NULL), OIDC_UNAVAILABLE);
	assert_int_equal(refresh(500, "{'error':'invalid_grant'}", NULL), OIDC_UNAVAILABLE);
	assert_int_equal(refresh(0, "", NULL), OIDC_UNAVAILABLE);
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

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(test_allow_list_is_checked),
	    cmocka_unit_test(test_issuer_is_not_the_metadata_url),
	    cmocka_unit_test(test_verified_email),
	    cmocka_unit_test(test_offline_access),
	    cmocka_unit_test(test_refused_or_unavailable),
	    cmocka_unit_test(test_pending_expires),
	    cmocka_unit_test(test_sessions_are_bounded),
	};

	return RUN_TESTS(tests);
}
