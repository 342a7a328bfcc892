/* What a client may register, where it may be redirected, and which authorization requests it may
 * make. test/auth/test_authorization.py covers the endpoints. */
#include <stdio.h>
#include <string.h>

#include "auth/authorization_server/authorize.h"
#include "lib/base/array.h"
#include "support/testing.h"

#define HOSTS     "*.example.com, vscode://publisher.extension, app:/callback/"
#define CHALLENGE "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM"
#define PKCE      "&code_challenge_method=S256&code_challenge=" CHALLENGE
#define REQUEST   "client_id=c&response_type=code"

/* Return text followed by enough letters to have the given length. Valid until the next call. */
static const char *padded(const char *text, size_t len)
{
	static char result[CLIENT_METADATA_MAX + 2];

	memset(result, 'a', len);
	memcpy(result, text, strlen(text));
	result[len] = '\0';
	return result;
}

TEST(redirect_must_be_on_loopback_or_listed)
{
	static const char *const allowed[] = {"http://localhost:1/cb", "http://[::1]/cb",
	                                      "https://a.EXAMPLE.com/cb?x",
	                                      "vscode://publisher.extension/cb", "app:/callback/x"};
	static const char *const denied[] = {"",
	                                     "http://a.example.com/cb",
	                                     "http://localhost.evil.org/cb",
	                                     "http://localhost@evil.org/cb",
	                                     "http://evil.org@localhost/cb",
	                                     "http://localhost:99999/cb",
	                                     "http://127.1/cb",
	                                     "http://127.0.0.10/cb",
	                                     "http://127.0.0.1x/cb",
	                                     "http://0x7f.0.0.1/cb",
	                                     "http://local%68ost/cb",
	                                     "https://example.com/cb",
	                                     "https://a.example.com/cb#x",
	                                     "https://evil.org\\.example.com/cb",
	                                     "https://evil.org%2f.example.com/cb",
	                                     "vscode://publisher.extension.evil/cb",
	                                     "vscode://publisher.extension/cb#x",
	                                     "vscode://publisher.extension/<script>",
	                                     "vscode://publisher.extension/\r\nSet-Cookie:a=b",
	                                     "vscode://publisher.extension/\"",
	                                     "app:/callback-evil/x",
	                                     "javascript:alert(1)//.example.com",
	                                     "javascript://a.example.com"};

	for (size_t i = 0; i < ARRAY_LEN(allowed); i++) {
		char start[64];

		(void)snprintf(start, sizeof start, "%s", allowed[i]);
		assert_true(redirect_is_allowed(padded(start, CLIENT_URL_SIZE - 1), HOSTS));
		assert_false(redirect_is_allowed(padded(start, CLIENT_URL_SIZE), HOSTS));
	}
	for (size_t i = 0; i < ARRAY_LEN(denied); i++) {
		if (redirect_is_allowed(denied[i], HOSTS))
			fail_msg("%s is allowed", denied[i]);
	}
	assert_false(redirect_is_allowed("https://a.example.com/cb", "none," HOSTS));
}

TEST(only_the_port_of_a_loopback_redirect_may_differ)
{
	static const char *const others[] = {"http://localhost:1/cb", "http://127.0.0.1:1/other",
	                                     "http://127.0.0.1:1/cb?x", "https://127.0.0.1:1/cb"};

	assert_true(redirect_matches("http://127.0.0.1:1/cb", "http://127.0.0.1:2/cb"));
	assert_false(redirect_matches("https://a.example.com/cb", "https://a.example.com:2/cb"));
	for (size_t i = 0; i < ARRAY_LEN(others); i++)
		assert_false(redirect_matches("http://127.0.0.1:1/cb", others[i]));
}

TEST(metadata_url_needs_a_plain_path)
{
	static const char *const denied[] = {
	    "https://a.example.com",      "https://a.example.com/",
	    "https://a.example.com?/x",   "https://a.example.com/x/../y",
	    "https://a.example.com/%2E/", "http://localhost/client.json"};

	assert_true(client_url_is_allowed("https://a.example.com/client.json", HOSTS));
	for (size_t i = 0; i < ARRAY_LEN(denied); i++)
		assert_false(client_url_is_allowed(denied[i], HOSTS));
}

static void assert_not_registered(const char *body, const char *expected)
{
	AUTO_BUF response = buf_with_limit(SIZE_MAX);
	const char *cause;

	assert_int_equal(client_register(text_view(body), HOSTS, &response, &cause), 400);
	assert_non_null(strstr(cause, expected));
	assert_null(strstr(buf_text(&response), "client_id"));
}

TEST(invalid_registrations_are_rejected)
{
	static const char *const cases[][2] = {
	    {"", "JSON object"},
	    {"[]", "JSON object"},
	    {"{\"redirect_uris\":[],\"redirect_uris\":[\"http://localhost\"]}", "duplicate"},
	    {"{\"redirect_uris\":\"http://localhost\"}", "redirect_uris must"},
	    {"{\"redirect_uris\":[1,null,[\"http://localhost\"]]}", "redirect_uris must"},
	    {"{\"redirect_uris\":[1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,\"http://localhost\"]}",
	     "redirect_uris must"}};
	AUTO_BUF body = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		assert_not_registered(cases[i][0], cases[i][1]);
	buf_printf(&body, "{\"redirect_uris\":[\"http://localhost\"]}%*s", CLIENT_METADATA_MAX, "");
	assert_not_registered(buf_text(&body), "JSON object");

	buf_reset(&body);
	buf_printf(&body, "{\"redirect_uris\":[\"http://localhost\"");
	for (size_t i = 0; i < 128; i++)
		buf_printf(&body, ",[]");
	buf_printf(&body, "]}");
	assert_not_registered(buf_text(&body), "JSON object");

	buf_reset(&body);
	buf_printf(&body, "{\"redirect_uris\":[\"%s\",", padded("http://localhost/1", 500));
	buf_printf(&body, "\"%s\"]}", padded("http://localhost/2", 500));
	assert_not_registered(buf_text(&body), "700 bytes");
}

TEST(client_id_is_checked_like_a_registration)
{
	/* {"redirect_uris":["https://a.example.com"]} */
	static const char id[] = "dcr_eyJyZWRpcmVjdF91cmlzIjpbImh0dHBzOi8vYS5leGFtcGxlLmNvbSJdfQ";
	json_auto_t *client = client_of_id(id, HOSTS);

	assert_non_null(client);
	assert_null(client_of_id(id, "other.example.org"));
	assert_null(client_of_id(id + strlen("dcr_"), HOSTS));
	assert_null(client_of_id("dcr_", HOSTS));
	assert_null(client_of_id("dcr_not base64", HOSTS));
}

TEST(document_must_describe_a_public_client_at_its_own_url)
{
#define DOCUMENT(members) \
	"{\"client_id\":\"u\",\"redirect_uris\":[\"http://localhost\"]" members "}"
	static const char *const cases[][2] = {
	    {"[]", "not a JSON object"},
	    {"{\"client_id\":\"other\"}", "differs from its URL"},
	    {"{\"client_id\":\"u\",\"redirect_uris\":[\"https://evil.org\"]}", "redirect_uris"},
	    {DOCUMENT(",\"client_secret\":\"s\""), "auth_method none"},
	    {DOCUMENT(",\"token_endpoint_auth_method\":\"private_key_jwt\""), "auth_method none"}};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		json_auto_t *document = client_parse_json(text_view(cases[i][0]));
		const char *cause;

		assert_null(client_of_document(document, "u", HOSTS, &cause));
		assert_non_null(strstr(cause, cases[i][1]));
	}
}

static struct authorization_error parse_query(const char *query, struct authorization *ret)
{
	json_auto_t *client = json_pack("{s:s, s:[s, s]}", "client_name", "C", "redirect_uris",
	                                "https://c/1", "https://c/2");

	return authorization_parse((struct http_text){query, strlen(query)}, client, "https://gw",
	                           ret);
}

/* The error is sent to redirect_uri, so that must stay empty. */
TEST(request_without_a_registered_redirect_has_none)
{
	static const char *const queries[] = {
	    REQUEST PKCE, REQUEST PKCE "&redirect_uri=https://c/3",
	    REQUEST PKCE "&redirect_uri=https://c/1&redirect_uri=https://c/2",
	    REQUEST PKCE "&redirect_uri=https://c/1&client_id=other"};
	struct authorization request;

	for (size_t i = 0; i < ARRAY_LEN(queries); i++) {
		assert_string_equal(parse_query(queries[i], &request).code, "invalid_request");
		assert_string_equal(request.redirect_uri, "");
	}
}

TEST(invalid_parameters_are_rejected)
{
	static const char *const cases[][2] = {
	    {REQUEST PKCE "&state=a&state=b", "state"},
	    {"client_id=c" PKCE, "response_type"},
	    {REQUEST "&code_challenge=" CHALLENGE, "PKCE"},
	    {REQUEST "&code_challenge_method=S256", "PKCE"},
	    {REQUEST "&code_challenge_method=S256&code_challenge=short", "PKCE"},
	    {REQUEST PKCE "A", "PKCE"},
	    {REQUEST PKCE "&resource=https://gw/mcp&resource=https://gw/sse", "resource"},
	    {REQUEST PKCE "&resource=https://gw/abc", "resource"},
	    {REQUEST PKCE "&resource=https://gw.evil.org/mcp", "resource"}};
	struct authorization request;
	char query[256];

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		(void)snprintf(query, sizeof query, "%s&redirect_uri=https://c/2", cases[i][0]);
		assert_non_null(strstr(parse_query(query, &request).description, cases[i][1]));
	}
}

TEST(damaged_request_is_not_decoded)
{
	AUTO_BUF encoded = buf_with_limit(SIZE_MAX);
	struct authorization request;

	assert_null(parse_query(REQUEST PKCE "&redirect_uri=https://c/1", &request).code);
	authorization_encode(&encoded, &request);
	assert_true(authorization_decode(buf_view(&encoded), &request));
	for (size_t len = 0; len < encoded.len; len++)
		assert_false(
		    authorization_decode((struct bytes_view){encoded.base, len}, &request));
	buf_u8(&encoded, 0);
	assert_false(authorization_decode(buf_view(&encoded), &request));

	buf_reset(&encoded);
	buf_printf(&encoded, "%s", padded("", CLIENT_ID_SIZE));
	buf_bytes(&encoded, "\0\0\0\0\0", 6);
	assert_false(authorization_decode(buf_view(&encoded), &request));
}
