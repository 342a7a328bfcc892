/* Access token validation with hostile tokens and keys, the token cache, key refresh, metadata and
 * challenges. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "testing.h"
#include <cjose/cjose.h>
#include <openssl/err.h>

#include "auth/identity/user.h"
#include "auth/resource_server/key_refresh.h"
#include "auth/resource_server/resource.h"
#include "auth/resource_server/token_cache.h"

#define NOW_MS    INT64_C(1000000000)
#define SECOND_US INT64_C(1000000)

static const struct resource_server_settings defaults = {.issuer = "https://idp.example/realm",
                                                         .resource = "https://gw.example/mcp",
                                                         .algorithms = "RS256,PS256, ES256 ES384",
                                                         .user_claim = "sub",
                                                         .groups_claim = "groups",
                                                         .clock_skew_ms = 30000,
                                                         .jwks_refresh_interval_ms = 300000};
static struct resource_server_settings settings;
static cjose_jwk_t *rsa, *ec, *untrusted;
static struct jwks *keys; /* rsa as "r" and ec as "e" */
static char token_text[2 * JWS_BYTES_MAX];
static struct oauth_token token;

static struct bytes_view view(const char *text)
{
	return (struct bytes_view){(const uint8_t *)text, strlen(text)};
}

/* Parse JSON that is written with single quotes. */
static json_t *parse(const char *text)
{
	char *copy = strdup(text);
	json_t *value;

	for (char *at = copy; (at = strchr(at, '\'')) != NULL;)
		*at = '"';
	value = json_loads(copy, 0, NULL);
	free(copy);
	assert_non_null(value);
	return value;
}

/* Apply a patch in which null removes a member. */
static json_t *patched(json_t *object, const char *patch)
{
	json_t *changes = parse(patch);
	const char *name;
	json_t *value;

	json_object_foreach (changes, name, value) {
		if (json_is_null(value))
			(void)json_object_del(object, name);
		else
			(void)json_object_set(object, name, value);
	}
	json_decref(changes);
	return object;
}

static json_t *public_key(const cjose_jwk_t *key, const char *patch)
{
	char *text = cjose_jwk_to_json(key, false, NULL);
	json_t *jwk = patched(parse(text), patch);

	free(text);
	return jwk;
}

/* Takes the reference to array. */
static struct jwks *import(json_t *array)
{
	json_t *document = json_pack("{s:o}", "keys", array);
	struct jwks *set = NULL;

	assert_int_equal(jwks_import(document, &set), ST_OK);
	json_decref(document);
	return set;
}

static const char *sign_text(const cjose_jwk_t *key, const char *header_patch, const char *payload)
{
	json_t *header = patched(parse("{'alg':'ES256','kid':'e','typ':'at+jwt'}"), header_patch);
	cjose_jws_t *jws =
	    cjose_jws_sign(key, header, (const uint8_t *)payload, strlen(payload), NULL);
	const char *text;

	assert_true(cjose_jws_export(jws, &text, NULL));
	(void)snprintf(token_text, sizeof token_text, "%s", text);
	cjose_jws_release(jws);
	json_decref(header);
	return token_text;
}

static const char *sign(const cjose_jwk_t *key, const char *header_patch, const char *claims_patch)
{
	json_t *claims =
	    patched(parse("{'iss':'https://idp.example/realm','sub':'alice',"
	                  "'aud':'https://gw.example/mcp','exp':1000100,'scope':'a  b'}"),
	            claims_patch);
	char *payload = json_dumps(claims, JSON_COMPACT);

	(void)sign_text(key, header_patch, payload);
	free(payload);
	json_decref(claims);
	return token_text;
}

static enum status validate_with(const struct jwks *set, const char *text, const char *expected)
{
	const char *reason = NULL;
	enum status st;

	oauth_token_close(&token);
	st = oauth_token_validate(&settings, set, view(text), NOW_MS, &token, &reason);
	if (expected == NULL ? st != ST_OK : st == ST_OK || strstr(reason, expected) == NULL)
		fail_msg("%s: expected %s, got %s", text, expected == NULL ? "success" : expected,
		         st == ST_OK ? "success" : reason);
	assert_int_equal(ERR_peek_error(), 0);
	return st;
}

/* Assert that the token is valid if expected is NULL, or rejected for a reason that contains it. */
static enum status validate(const char *text, const char *expected)
{
	return validate_with(keys, text, expected);
}

static void assert_json(json_t *actual, const char *expected)
{
	json_t *wanted = parse(expected);

	assert_true(json_equal(actual, wanted));
	json_decref(wanted);
}

TEST(test_headers_and_claims)
{
	static const char *const cases[][3] = {
	    {"{}", "{}", NULL},
	    {"{'typ':'application/AT+JWT'}", "{'scope':null}", NULL},
	    {"{'kid':null}", "{}", NULL},
	    {"{'kid':7}", "{}", "kid header"},
	    {"{'kid':'erlmcp-user-AAAAAAAA'}", "{}", "never accepts"},
	    {"{'crit':['exp']}", "{}", "crit"},
	    {"{'b64':false}", "{}", "crit"},
	    {"{}", "{'iss':'https://idp.example/realm/'}", "iss claim"},
	    {"{}", "{'iss':['https://idp.example/realm']}", "iss claim"},
	    {"{}", "{'iss':null}", "iss claim"},
	    {"{}", "{'exp':999970.5}", NULL},
	    {"{}", "{'exp':999970}", "expired"},
	    {"{}", "{'exp':null}", "no exp"},
	    {"{}", "{'exp':'1000100'}", "no exp"},
	    {"{}", "{'exp':1e300}", "no exp"},
	    {"{}", "{'exp':-9223372036854775807}", "no exp"},
	    {"{}", "{'nbf':1000030}", NULL},
	    {"{}", "{'nbf':1000031}", "not valid yet"},
	    {"{}", "{'nbf':true}", "nbf"},
	    {"{}", "{'sub':''}", "no sub"},
	    {"{}", "{'sub':1}", "no sub"},
	    {"{}", "{'sub':'a\\r\\nX: y'}", "oauth_user_claim"},
	    {"{}", "{'sub':'a\\u007f'}", "oauth_user_claim"},
	    {"{}", "{'cnf':{'jkt':'x'}}", "bound to a key"},
	    {"{}", "{'groups':['a',1]}", "array of at most"},
	    {"{}", "{'aud':{}}", "array of at most"},
	    {"{}", "{'_claim_names':{'groups':'src1'}}", "omitted the groups"},
	    {"{'typ':'JWT'}", "{}", NULL},
	    {"{'typ':null}", "{'scope':null,'scp':['a']}", NULL},
	    {"{'typ':'JWT'}", "{'typ':'Bearer','nonce':'n'}", NULL},
	    {"{'typ':'JWT'}", "{'scope':null,'azp':'client'}", "not an access token"},
	    {"{'typ':null}", "{'nonce':'n'}", "not an access token"},
	    {"{'typ':'JWT'}", "{'at_hash':'h'}", "not an access token"},
	    {"{'typ':'JWT'}", "{'typ':'Refresh'}", "not an access token"},
	    {"{'typ':'JWT'}", "{'token_use':'id'}", "not an access token"},
	    {"{'typ':'logout+jwt'}", "{}", "not an access token"},
	    {"{'typ':'oauth-id-jag+jwt'}", "{}", "not an access token"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
		(void)validate(sign(ec, cases[i][0], cases[i][1]), cases[i][2]);
}

TEST(test_malformed_tokens)
{
	static const char *const texts[] = {
	    "",         ".",          "..",          "opaque",           "e30.e30",
	    "e30.e30.", "e30.W10.AA", "e30=.e30.AA", "e30.e30.AA.AA.AA", "e30.e30.A"};
	char padding[JWS_BYTES_MAX];

	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
		(void)validate(texts[i], "not a signed JWT");
	(void)validate(sign_text(ec, "{}", "{\"sub\":\"a\",\"sub\":\"b\"}"), "not a signed JWT");
	(void)validate(sign_text(ec, "{}", "{\"sub\":\"admin\\u0000x\"}"), "not a signed JWT");
	(void)snprintf(padding, sizeof padding, "{'x':'%*s'}", JWS_BYTES_MAX - 100, "");
	(void)validate(sign(ec, "{}", padding), "not a signed JWT");
	(void)validate("eyJhbGciOiJub25lIn0.e30.AA", "oauth_algorithms"); /* {"alg":"none"} */
}

TEST(test_signatures)
{
	cjose_jwk_t *secret = cjose_jwk_create_oct_random(256, NULL);
	json_t *header = json_pack("{s:n, s:o}", "kid", "jwk", public_key(untrusted, "{}"));
	char *with_key = json_dumps(header, 0);
	const char *reason;
	size_t len;

	(void)validate(sign(rsa, "{'alg':'RS256','kid':'r'}", "{}"), NULL);
	(void)validate(sign(rsa, "{'alg':'PS256','kid':'r'}", "{}"), NULL);
	(void)validate(sign(rsa, "{'alg':'RS512','kid':'r'}", "{}"), "oauth_algorithms");
	(void)validate(sign(secret, "{'alg':'HS256','kid':'r'}", "{}"), "oauth_algorithms");
	(void)validate(sign(rsa, "{'alg':'RS256','kid':'e'}", "{}"), "signature of the token");
	(void)validate(sign(ec, "{'alg':'ES384'}", "{}"), "signature of the token");
	assert_int_equal(validate(sign(untrusted, "{}", "{}"), "signature of the token"),
	                 ST_INVALID);
	assert_int_equal(validate(sign(ec, "{'kid':'new'}", "{}"), "publishes"), ST_NOT_FOUND);
	assert_int_equal(validate(sign(untrusted, with_key, "{}"), "publishes"), ST_NOT_FOUND);
	assert_int_equal(validate_with(NULL, sign(ec, "{}", "{}"), "publishes"), ST_NOT_FOUND);

	len = strlen(sign(ec, "{}", "{}"));
	memset(token_text + len - 86, 'A', 86); /* r = s = 0 */
	(void)validate(token_text, "signature of the token");
	len = strlen(sign(rsa, "{'alg':'PS256','kid':'r'}", "{}"));
	/* The last character has unused bits. */
	for (size_t i = 0; i + 1 < len; i++) {
		token_text[i] ^= 1;
		assert_int_not_equal(oauth_token_validate(&settings, keys, view(token_text), NOW_MS,
		                                          &token, &reason),
		                     ST_OK);
		token_text[i] ^= 1;
	}
	cjose_jwk_release(secret);
	json_decref(header);
	free(with_key);
}

TEST(test_unsuitable_keys)
{
	static const char *const patches[] = {"{'use':'enc'}",
	                                      "{'key_ops':['encrypt']}",
	                                      "{'alg':'HS256'}",
	                                      "{'d':'AQ'}",
	                                      "{'kid':1}",
	                                      "{'kty':'oct'}",
	                                      "{'e':'AQ','y':'AQ'}",
	                                      "{'n':'AQAB','crv':'P-384'}",
	                                      "{'n':1,'x':null}",
	                                      "{'e':'AQAA','y':null}",
	                                      "{'e':'AQAAAAE','crv':null}"};
	struct jwks *set;

	for (size_t i = 0; i < sizeof patches / sizeof patches[0]; i++) {
		set = import(json_pack("[o, o, i]", public_key(rsa, patches[i]),
		                       public_key(ec, patches[i]), 1));
		assert_int_equal(jwks_count(set), 0);
		jwks_free(set);
	}
	set = import(json_pack("[o, o, o]", public_key(rsa, "{'kid':'r','alg':'RS256'}"),
	                       public_key(ec, "{}"), public_key(untrusted, "{}")));
	(void)validate_with(set, sign(rsa, "{'alg':'PS256','kid':'r'}", "{}"), "signature of");
	(void)validate_with(set, sign(ec, "{'kid':null}", "{}"), "publishes");
	jwks_free(set);
}

TEST(test_identity)
{
	char principal[OAUTH_PRINCIPAL_SIZE];
	char scopes[1024];
	size_t len = (size_t)snprintf(scopes, sizeof scopes, "{'scope':'");

	(void)validate(sign(ec, "{}", "{'groups':'Site Admins'}"), NULL);
	assert_json(token.identity, "{'user':'alice','groups':['Site Admins'],'scopes':['a','b'],"
	                            "'expires_ms':1000130000}");
	memcpy(principal, token.principal, sizeof principal);
	(void)validate(sign(ec, "{}", "{'sub':'bob'}"), NULL);
	assert_string_not_equal(token.principal, principal);
	for (size_t i = 0; i <= OAUTH_CLAIM_ITEMS_MAX; i++)
		len += (size_t)snprintf(scopes + len, sizeof scopes - len, "x ");
	(void)snprintf(scopes + len, sizeof scopes - len, "'}");
	(void)validate(sign(ec, "{}", scopes), "at most 256");

	strcpy(settings.user_claim, "email");
	strcpy(settings.groups_claim, "https://x.example/c.my.app.roles");
	(void)validate(sign(ec, "{}", "{}"), "oauth_user_claim");
	(void)validate(sign(ec, "{}", "{'email':'a@b','email_verified':false}"), "not verified");
	(void)validate(sign(ec, "{}", "{'email':'a@b','email_verified':'false'}"), "not verified");
	(void)validate(sign(ec, "{}", "{'email':'a@b','email_verified':'true'}"), NULL);
	(void)validate(
	    sign(ec, "{}", "{'email':'a@b','https://x.example/c':{'my.app':{'roles':['r']}}}"),
	    NULL);
	assert_json(user_identity_decode(token.identity).groups, "['r']");
	assert_string_equal(user_identity_decode(token.identity).user, "a@b");
	assert_string_equal(token.principal, principal);
	(void)validate(sign(ec, "{}", "{'email':'a@b','https://x.example/c':7}"), NULL);
	assert_json(user_identity_decode(token.identity).groups, "[]");
}

TEST(test_principal_depends_on_the_issuer)
{
	char first[OAUTH_PRINCIPAL_SIZE];

	(void)validate(sign(ec, "{}", "{}"), NULL);
	memcpy(first, token.principal, sizeof first);
	strcpy(settings.issuer, "https://idp.example/other");
	(void)validate(sign(ec, "{}", "{'iss':'https://idp.example/other'}"), NULL);
	assert_string_not_equal(token.principal, first);
}

static bool audience_matches(const char *claims, const char *path)
{
	(void)validate(sign(ec, "{}", claims), NULL);
	return oauth_audience_matches(&settings, &token, oauth_resource_of_path(view(path)));
}

TEST(test_audiences_and_scopes)
{
	strcpy(settings.audience, "api://one, two");
	assert_true(audience_matches("{}", "/mcp/git"));
	assert_true(audience_matches("{'aud':['x','two']}", "/mcp"));
	assert_true(audience_matches("{'aud':'https://gw.example/mcp/git'}", "/mcp/git/"));
	assert_true(audience_matches("{'aud':'https://gw.example/sse'}", "/sse/123"));
	assert_false(audience_matches("{'aud':'https://gw.example/mcp/git'}", "/mcp"));
	assert_false(audience_matches("{'aud':'https://gw.example/mcp/git'}", "/mcp/gitlab"));
	assert_false(audience_matches("{'aud':'https://gw.example/mcp/git'}", "/mcp/web"));
	assert_false(audience_matches("{'aud':'https://go.example/mcp/git'}", "/mcp/git"));
	assert_false(audience_matches("{'aud':'https://gw.example'}", "/mcp"));
	assert_false(audience_matches("{'aud':['', 'api://one, two']}", "/mcp"));
	assert_false(audience_matches("{'aud':null}", "/mcp"));
	strcpy(settings.required_scopes, "b,a");
	assert_true(oauth_has_required_scopes(&settings, &token));
	strcpy(settings.required_scopes, "a,bb");
	assert_false(oauth_has_required_scopes(&settings, &token));
}

TEST(test_missing_audience)
{
	static const char cognito[] = "{'aud':null,'client_id':'one','token_use':'access'}";

	strcpy(settings.audience, "one");
	assert_false(audience_matches(cognito, "/mcp"));
	settings.allow_missing_audience = true;
	assert_true(audience_matches(cognito, "/mcp/git"));
	assert_true(audience_matches("{'aud':null,'azp':'one'}", "/mcp"));
	assert_false(audience_matches("{'aud':null}", "/mcp"));
	assert_false(audience_matches("{'aud':null,'client_id':'two','azp':'one'}", "/mcp"));
	assert_false(audience_matches("{'aud':null,'client_id':'https://gw.example/mcp'}", "/mcp"));
	assert_false(audience_matches("{'aud':'other','client_id':'one'}", "/mcp"));
	assert_false(audience_matches("{'aud':[],'client_id':'one'}", "/mcp"));
	(void)validate(sign(ec, "{'typ':null}", "{'aud':'one','token_use':'id'}"),
	               "not an access token");
	assert_null(resource_server_settings_check(&settings));
	settings.audience[0] = '\0';
	assert_non_null(strstr(resource_server_settings_check(&settings), "needs oauth_audience"));
}

static bool has_scope(const char *required, const char *claims)
{
	(void)snprintf(settings.required_scopes, sizeof settings.required_scopes, "%s", required);
	(void)validate(sign(ec, "{}", claims), NULL);
	return oauth_has_required_scopes(&settings, &token);
}

TEST(test_full_scope_names)
{
	static const char entra[] = "{'scope':null,'scp':'read use'}";
	static const char *const advertised[][3] = {
	    {"use,b", "api://id/use", "[\"b\",\"api://id/use\"]"},
	    {"use", "api://id/.default", "[\"api://id/.default\"]"},
	    {"use", "mcp/use,api://use", "[\"use\",\"mcp/use\",\"api://use\"]"}};
	struct buf b;

	strcpy(settings.audience, "id,https://app.example");
	assert_true(has_scope("https://gw.example/mcp/use,api://id/read,read", entra));
	assert_true(has_scope("https://app.example/use", entra));
	assert_false(has_scope("api://id/write", entra));
	assert_false(has_scope("api://other/use", entra));
	assert_false(has_scope("urn://id/use", entra));
	assert_false(has_scope("a/use", entra));
	assert_false(has_scope("api://id/use", "{'scope':'use'}"));
	assert_false(has_scope("api://id/use", "{'scope':null,'scp':'x,use'}"));
	strcpy(settings.scopes, "api://id/read,api://id/write");
	assert_true(has_scope("", entra));
	assert_json(user_identity_decode(token.identity).scopes, "['read','use','api://id/read']");
	for (size_t i = 0; i < sizeof advertised / sizeof advertised[0]; i++) {
		(void)snprintf(settings.required_scopes, OAUTH_SETTING_MAX, "%s", advertised[i][0]);
		(void)snprintf(settings.scopes, OAUTH_SETTING_MAX, "%s", advertised[i][1]);
		buf_init(&b, SIZE_MAX);
		oauth_append_metadata(&b, &settings, view("/mcp"));
		assert_non_null(strstr(buf_text(&b), advertised[i][2]));
		buf_close(&b);
	}
}

TEST(test_group_separator)
{
	static const char *const cases[][3] = {
	    {"", "{'groups':' dev,sre'}", "[' dev,sre']"},
	    {",", "{'groups':'dev, Site Admins ,, ,sre, '}", "['dev','Site Admins','sre']"},
	    {"[] ", "{'groups':'[dev sre]'}", "['dev','sre']"},
	    {",", "{'groups':['cn=dev,ou=x']}", "['cn=dev,ou=x']"}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)snprintf(settings.groups_separator, OAUTH_SETTING_MAX, "%s", cases[i][0]);
		assert_null(resource_server_settings_check(&settings));
		(void)validate(sign(ec, "{}", cases[i][1]), NULL);
		assert_json(user_identity_decode(token.identity).groups, cases[i][2]);
	}
	strcpy(settings.groups_separator, "comma");
	assert_non_null(
	    strstr(resource_server_settings_check(&settings), "oauth_groups_separator"));
}

static enum status validate_cached(struct token_cache *cache, const struct jwks *set,
                                   const char *text, int64_t wall_ms)
{
	const struct token_context context = {&settings, set, wall_ms};
	const struct oauth_token *result;
	const char *reason;

	return token_cache_validate(cache, &context, view(text), &result, &reason);
}

/* Without keys, only a cached token is valid. */
TEST(test_cache)
{
	struct token_cache *cache = token_cache_new(10000);
	char *busy = strdup(sign(ec, "{}", "{'jti':'busy'}"));
	char *idle = strdup(sign(ec, "{}", "{'jti':'idle'}"));

	assert_int_equal(validate_cached(cache, keys, busy, NOW_MS), ST_OK);
	assert_int_equal(validate_cached(cache, keys, idle, NOW_MS), ST_OK);
	for (int i = 0; i < 20; i++) { /* ECDSA signatures differ each time */
		assert_int_equal(validate_cached(cache, keys, sign(ec, "{}", "{}"), NOW_MS), ST_OK);
		assert_int_equal(validate_cached(cache, NULL, busy, NOW_MS), ST_OK);
	}
	assert_int_equal(validate_cached(cache, NULL, idle, NOW_MS), ST_NOT_FOUND);
	assert_int_equal(validate_cached(cache, keys, busy, NOW_MS + 130000), ST_INVALID);
	assert_int_equal(validate_cached(cache, keys, sign(ec, "{}", "{'nbf':1000030}"), NOW_MS),
	                 ST_OK);
	assert_int_equal(validate_cached(cache, keys, token_text, NOW_MS - 1), ST_INVALID);
	assert_int_equal(validate_cached(cache, keys, token_text, NOW_MS), ST_OK);
	token_cache_clear(cache);
	assert_int_equal(validate_cached(cache, NULL, token_text, NOW_MS), ST_NOT_FOUND);
	token_cache_free(cache);
	free(busy);
	free(idle);
}

TEST(test_metadata_and_challenge)
{
	struct bytes_view resource;
	struct buf b;

	strcpy(settings.resource, "https://gw.example/team/mcp");
	strcpy(settings.required_scopes, "a");
	strcpy(settings.scopes, "b,a");
	buf_init(&b, SIZE_MAX);
	assert_false(
	    oauth_resource_of_metadata_path(&settings, view(OAUTH_METADATA_PATH "/x"), &resource));
	assert_false(oauth_resource_of_metadata_path(&settings, view("/mcp"), &resource));
	assert_false(oauth_resource_of_metadata_path(&settings, view(OAUTH_METADATA_PATH "/api"),
	                                             &resource));
	assert_false(oauth_resource_of_metadata_path(&settings, view(OAUTH_METADATA_PATH "/mcp/\""),
	                                             &resource));
	assert_true(
	    oauth_resource_of_metadata_path(&settings, view(OAUTH_METADATA_PATH), &resource));
	assert_true(oauth_resource_of_metadata_path(
	    &settings, view(OAUTH_METADATA_PATH "/team/mcp/git"), &resource));
	oauth_append_metadata(&b, &settings, resource);
	assert_string_equal(buf_text(&b),
	                    "{\"resource\":\"https://gw.example/team/mcp/git\","
	                    "\"authorization_servers\":[\"https://idp.example/realm\"],"
	                    "\"bearer_methods_supported\":[\"header\"],"
	                    "\"resource_name\":\"erlmcp\",\"scopes_supported\":[\"a\",\"b\"]}\n");
	buf_reset(&b);
	oauth_append_challenge(
	    &b, &settings,
	    &(struct oauth_challenge){oauth_resource_of_path(view("/mcp/x\",y=\"")),
	                              "insufficient_scope", "why", "b c"});
	assert_string_equal(buf_text(&b),
	                    "Bearer error=\"insufficient_scope\", resource_metadata=\"https://"
	                    "gw.example" OAUTH_METADATA_PATH
	                    "/team/mcp\", scope=\"a b c\", error_description=\"why\"");
	buf_close(&b);
}

TEST(test_settings)
{
	static const char *const insecure[] = {
	    "http://idp.example",
	    "http://localhost.example",
	    "http://127.0.0.1.example",
	    "http://127.0.0.1:1@idp",
	    "http://[::1].example",
	    "https://idp/\"",
	    "https://idp/#x",
	    "file:///etc/passwd",
	    "https://",
	    "http://192.0.2.1",
	    "http://127.0.0.1.a-name-that-is-longer-than-any-address.example"};

	for (size_t i = 0; i < sizeof insecure / sizeof insecure[0]; i++)
		assert_false(oauth_url_is_secure(insecure[i]));
	assert_true(oauth_url_is_secure("http://127.0.0.2:80/x") &&
	            oauth_url_is_secure("http://[::1]") &&
	            oauth_url_is_secure("http://localhost:1"));
	assert_null(resource_server_settings_check(&settings));
	strcpy(settings.algorithms, "RS256,HS256");
	assert_non_null(strstr(resource_server_settings_check(&settings), "oauth_algorithms"));
	strcpy(settings.resource, "https://mcp");
	assert_non_null(strstr(resource_server_settings_check(&settings), "oauth_resource"));
	settings.issuer[0] = '\0';
	assert_non_null(
	    strstr(resource_server_settings_check(&settings), "oauth_issuer is not set"));
}

/* Assert that url is requested at now_us, and respond. body is the Location of a redirect. */
static void respond(struct key_refresh *r, int64_t now_us, const char *url, unsigned code,
                    const char *body)
{
	int64_t timeout_ms;

	assert_string_equal(key_refresh_poll(r, now_us, &timeout_ms), url);
	assert_null(key_refresh_poll(r, now_us, &timeout_ms));
	key_refresh_on_response(
	    r, &(struct key_response){.code = code, .location = body, .body = view(body)});
}

TEST(test_discovery)
{
	static const char oidc[] = "https://idp.example/realm/.well-known/openid-configuration";
	struct key_refresh r;

	key_refresh_init(&r, &settings);
	respond(&r, 0, "https://idp.example/.well-known/oauth-authorization-server/realm", 404, "");
	respond(&r, 0, "https://idp.example/.well-known/openid-configuration/realm", 200, "<html>");
	respond(&r, 0, oidc, 200, "{\"issuer\":\"https://other\",\"jwks_uri\":\"https://k\"}");
	assert_non_null(strstr(r.error, "must equal the issuer"));
	respond(&r, 10 * SECOND_US, oidc, 200,
	        "{\"issuer\":\"https://idp.example/realm\",\"jwks_uri\":\"http://127.0.0.1/\"}");
	assert_non_null(strstr(r.error, "not an https"));
	respond(&r, 20 * SECOND_US, oidc, 200,
	        "{\"issuer\":\"https://idp.example/realm\",\"jwks_uri\":\"https://k/1\"}");
	respond(&r, 20 * SECOND_US, "https://k/1", 302, "/2");
	respond(&r, 20 * SECOND_US, "https://k/2", 302, "http://k/3");
	assert_non_null(strstr(r.error, "HTTP status 302"));
	assert_int_equal(r.failures, 3);
	key_refresh_close(&r);
}

TEST(test_plain_http_keys)
{
	static const char url[] =
	    "https://idp.example/.well-known/oauth-authorization-server/realm";
	static const char metadata[] =
	    "{\"issuer\":\"https://idp.example/realm\",\"jwks_uri\":\"http://idp.svc/k\"}";
	struct key_refresh r;

	key_refresh_init(&r, &settings);
	respond(&r, 0, url, 200, metadata);
	assert_non_null(strstr(r.error, "oauth_allow_http_jwks"));
	settings.allow_http_jwks = true;
	respond(&r, 10 * SECOND_US, url, 200, metadata);
	respond(&r, 10 * SECOND_US, "http://idp.svc/k", 500, "");
	key_refresh_close(&r);

	strcpy(settings.jwks_uri, "http://idp.svc/k");
	assert_null(resource_server_settings_check(&settings));
	assert_false(oauth_key_url_is_allowed(&settings, "http://user@idp.svc/k"));
	assert_false(oauth_key_url_is_allowed(&settings, "file:///k"));
	settings.allow_http_jwks = false;
	assert_non_null(strstr(resource_server_settings_check(&settings), "oauth_allow_http_jwks"));
	settings.allow_http_jwks = true;
	strcpy(settings.issuer, "http://idp.svc");
	assert_non_null(strstr(resource_server_settings_check(&settings), "oauth_issuer"));
}

TEST(test_refresh)
{
	json_t *document = json_pack("{s:[o]}", "keys", public_key(ec, "{}"));
	char *set = json_dumps(document, 0);
	struct key_refresh r;
	int64_t timeout_ms;
	char *saved;

	strcpy(settings.jwks_uri, "https://k");
	key_refresh_init(&r, &settings);
	respond(&r, 0, "https://k", 200, set);
	assert_null(key_refresh_poll(&r, 299 * SECOND_US, &timeout_ms));
	respond(&r, 300 * SECOND_US, "https://k", 200, set);
	key_refresh_demand(&r);
	assert_null(key_refresh_poll(&r, 301 * SECOND_US, &timeout_ms));
	respond(&r, 302 * SECOND_US, "https://k", 500, "");
	respond(&r, 312 * SECOND_US, "https://k", 200, "{}");
	assert_true(r.failures == 2 && r.version == 1 && jwks_count(r.keys) == 1);
	saved = key_refresh_save(&r);
	respond(&r, 322 * SECOND_US, "https://k", 200, "{\"keys\":[]}");
	assert_int_equal(jwks_count(r.keys), 0);
	assert_true(key_refresh_restore(&r, view(saved)));
	assert_int_equal(jwks_count(r.keys), 1);
	strcpy(settings.issuer, "https://other");
	assert_false(key_refresh_restore(&r, view(saved)));
	key_refresh_close(&r);
	json_decref(document);
	free(set);
	free(saved);
}

/* Return a JSON array of n strings. */
static json_t *strings(size_t n)
{
	json_t *array = json_array();

	while (json_array_size(array) < n)
		assert_int_equal(json_array_append_new(array, json_string("x")), 0);
	return array;
}

/* Takes the reference to value. */
static const char *sign_with_claim(const char *name, json_t *value)
{
	json_auto_t *patch = json_pack("{s:n, s:o}", "scope", name, value);
	char text[2048] = "";

	assert_true(json_dumpb(patch, text, sizeof text - 1, JSON_COMPACT) < sizeof text);
	return sign(ec, "{}", text);
}

TEST(test_oversized_claims)
{
	char text[2 * OAUTH_CLAIM_ITEMS_MAX + 1] = "";

	(void)validate(sign_with_claim("groups", strings(OAUTH_CLAIM_ITEMS_MAX)), NULL);
	(void)validate(sign_with_claim("groups", strings(OAUTH_CLAIM_ITEMS_MAX + 1)),
	               "at most 256");
	(void)validate(sign_with_claim("sub", json_sprintf("%*s", USER_NAME_MAX, "a")),
	               "oauth_user_claim");

	/* The full form of a scope would be one too many. */
	for (size_t i = 0; i < sizeof text - 1; i++)
		text[i] = "x "[i % 2];
	(void)validate(sign_with_claim("scp", json_string(text)), NULL);
	strcpy(settings.scopes, "https://gw.example/mcp/x");
	(void)validate(token_text, "at most 256");
	strcpy(settings.required_scopes, "https://gw.example/mcp/x");
	(void)validate(token_text, "at most 256");
}

TEST(test_oversized_keys)
{
	json_t *many = json_array();
	char patch[2048];
	struct jwks *set;
	size_t len = (size_t)snprintf(patch, sizeof patch, "{'n':'");

	memset(patch + len, '_', 1368); /* 1026 bytes */
	(void)snprintf(patch + len + 1368, sizeof patch - len - 1368, "'}");
	set = import(json_pack("[o]", public_key(rsa, patch)));
	assert_int_equal(jwks_count(set), 0);
	jwks_free(set);

	/* Each has 33 bytes. */
	set = import(json_pack(
	    "[o, o]", public_key(ec, "{'x':'AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA'}"),
	    public_key(ec, "{'y':'AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA'}")));
	assert_int_equal(jwks_count(set), 0);
	jwks_free(set);

	for (size_t i = 0; i < 200; i++)
		assert_int_equal(json_array_append_new(many, public_key(ec, "{}")), 0);
	set = import(many);
	assert_int_equal(jwks_count(set), 200);
	jwks_free(set);
}

TEST(test_signature_of_another_length)
{
	const size_t len = strlen(sign(ec, "{}", "{}"));

	memcpy(token_text + len, "AAAA", sizeof "AAAA");
	(void)validate(token_text, "signature of the token");
	token_text[len - 4] = '\0';
	(void)validate(token_text, "signature of the token");
}

static enum status verify_id_token(const char *text)
{
	json_auto_t *claims = NULL;
	const char *reason;

	return oauth_id_token_verify(&settings, keys, view(text), NOW_MS, &claims, &reason);
}

TEST(test_id_tokens)
{
	assert_int_equal(verify_id_token(sign(ec, "{'typ':'JWT'}", "{}")), ST_OK);
	assert_int_equal(verify_id_token(sign(ec, "{'typ':'at+jwt'}", "{}")), ST_INVALID);
	assert_int_equal(verify_id_token(sign(ec, "{'typ':'JWT','crit':['x']}", "{}")), ST_INVALID);
	assert_int_equal(verify_id_token(sign(rsa, "{'typ':'JWT','alg':'RS512','kid':'r'}", "{}")),
	                 ST_INVALID);
}

/* The path and the scopes are quoted in a header, without escaping. */
TEST(test_unsafe_text_stays_out_of_challenges)
{
	static const char *const paths[] = {"/mcp/a b", "/mcp/a\r\nb", "/mcp/\xc3\xa9"};
	char too_long[OAUTH_PATH_SIZE + 1] = "/mcp/";
	AUTO_BUF challenge = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
		assert_int_equal(oauth_resource_of_path(view(paths[i])).len, strlen("/mcp"));
	memset(too_long + 5, 'a', OAUTH_PATH_SIZE - 5);
	assert_int_equal(oauth_resource_of_path(view(too_long)).len, strlen("/mcp"));
	oauth_append_challenge(&challenge, &settings,
	                       &(struct oauth_challenge){view("/mcp"), NULL, NULL, "a\",b=\""});
	assert_null(strstr(buf_text(&challenge), "scope="));
}

#define SETTING(name) offsetof(struct resource_server_settings, name)

TEST(test_invalid_settings)
{
	static const struct {
		size_t offset;
		const char *value;
		const char *expected;
	} cases[] = {{SETTING(issuer), "https://idp.example?x", "oauth_issuer must"},
	             {SETTING(resource), "http://gw.example/mcp", "oauth_resource"},
	             {SETTING(resource), "https://gw.example/api", "oauth_resource"},
	             {SETTING(user_claim), "", "oauth_user_claim"},
	             {SETTING(required_scopes), "a\"", "invalid scope"},
	             {SETTING(required_scopes), "a\\", "invalid scope"},
	             {SETTING(scopes), "a\n", "invalid scope"},
	             {SETTING(scopes), "\xc3\xa9", "invalid scope"}};
	static const size_t need_issuer[] = {SETTING(audience), SETTING(jwks_uri), SETTING(ca_file),
	                                     SETTING(required_scopes), SETTING(scopes)};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		settings = defaults;
		memcpy((char *)&settings + cases[i].offset, cases[i].value,
		       strlen(cases[i].value) + 1);
		assert_non_null(resource_server_settings_check(&settings));
		assert_non_null(
		    strstr(resource_server_settings_check(&settings), cases[i].expected));
	}
	for (size_t i = 0; i < sizeof need_issuer / sizeof need_issuer[0]; i++) {
		memset(&settings, 0, sizeof settings);
		assert_null(resource_server_settings_check(&settings));
		((char *)&settings)[need_issuer[i]] = 'x';
		assert_non_null(resource_server_settings_check(&settings));
	}
}

/* Start a refresh, answer each of its requests alike, and return their number. */
static size_t fail_refresh(bool is_openid, struct key_response response, const char *expected)
{
	struct key_refresh r;
	int64_t timeout_ms;
	size_t requests = 0;

	key_refresh_init(&r, &settings);
	r.is_openid = is_openid;
	while (key_refresh_poll(&r, 0, &timeout_ms) != NULL) {
		assert_true(++requests < 10);
		key_refresh_on_response(&r, &response);
	}
	assert_int_equal(r.failures, 1);
	assert_non_null(strstr(r.error, expected));
	key_refresh_close(&r);
	return requests;
}

TEST(test_failed_discovery)
{
	const struct key_response no_keys = {
	    .code = 200, .body = view("{\"issuer\":\"https://idp.example/realm\"}")};
	const struct key_response loop = {.code = 302, .location = "/again"};

	assert_int_equal(fail_refresh(false, no_keys, "set oauth_jwks_uri"), 3);
	assert_int_equal(fail_refresh(true, no_keys, "correct oidc_issuer"), 1);
	assert_int_equal(fail_refresh(true, (struct key_response){.code = 200}, "oidc_issuer"), 1);
	assert_int_equal(fail_refresh(true, (struct key_response){.code = 404}, "status 404"), 1);
	assert_int_equal(fail_refresh(false, (struct key_response){.failure = "reset"}, "reset"),
	                 1);
	assert_int_equal(fail_refresh(true, loop, "only six redirects"), 7);
	assert_int_equal(fail_refresh(false, (struct key_response){.code = 429}, "status 429"), 1);
}

TEST(test_provider_asks_to_wait)
{
	enum { RESUME_US = 60000000 };
	struct key_refresh r;
	int64_t timeout_ms;

	key_refresh_init(&r, &settings);
	assert_non_null(key_refresh_poll(&r, 0, &timeout_ms));
	key_refresh_on_response(&r, &(struct key_response){.code = 429, .resume_us = RESUME_US});
	key_refresh_demand(&r);
	assert_null(key_refresh_poll(&r, RESUME_US - 1, &timeout_ms));
	assert_true(key_refresh_has_answered(&r, 1000000));
	assert_false(key_refresh_has_answered(&r, RESUME_US - 1000000));
	assert_non_null(key_refresh_poll(&r, RESUME_US, &timeout_ms));
	key_refresh_close(&r);
}

TEST(test_saved_keys_of_other_settings)
{
#define ISSUER "\"issuer\":\"https://idp.example/realm\""
#define KEYS   "\"jwks\":{\"keys\":[]}"
	static const char *const files[] = {"", "{\"jwks_uri\":\"\"," KEYS "}",
	                                    "{" ISSUER "," KEYS "}",
	                                    "{" ISSUER ",\"jwks_uri\":\"https://old\"," KEYS "}",
	                                    "{" ISSUER ",\"jwks_uri\":\"\",\"jwks\":7}"};
	struct key_refresh r;

	key_refresh_init(&r, &settings);
	for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
		assert_false(key_refresh_restore(&r, view(files[i])));
	assert_true(key_refresh_restore(&r, view("{" ISSUER ",\"jwks_uri\":\"\"," KEYS "}")));
	key_refresh_close(&r);
}

static int reset(void **state)
{
	(void)state;
	settings = defaults;
	return 0;
}

TEST_FIXTURE(reset, NULL);

BEFORE_ALL_TESTS()
{
	rsa = cjose_jwk_create_RSA_random(2048, NULL, 0, NULL);
	ec = cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, NULL);
	untrusted = cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, NULL);
	keys = import(json_pack("[o, o]", public_key(rsa, "{'kid':'r','use':'sig'}"),
	                        public_key(ec, "{'kid':'e','key_ops':['verify']}")));
}

AFTER_ALL_TESTS()
{
	oauth_token_close(&token);
	jwks_free(keys);
	cjose_jwk_release(rsa);
	cjose_jwk_release(ec);
	cjose_jwk_release(untrusted);
}
