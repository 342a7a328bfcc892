/* Options, authorization requests, token requests and the meaning of their responses. JSON is
 * written with single quotes. */
#include "auth/oauth_client/code_flow.h"
#include "auth/oauth_client/options.h"
#include "lib/base/array.h"
#include "testing.h"

static char error[256];

static struct bytes_view requote(const char *text)
{
	static uint8_t body[512];
	size_t len = 0;

	for (; text[len] != '\0'; len++)
		body[len] = text[len] == '\'' ? '"' : (uint8_t)text[len];
	return (struct bytes_view){body, len};
}

static json_t *parse_options(const char *text, enum status expected)
{
	json_t *value = oauth_parse_document(requote(text));
	AUTO_ERROR_LIST errors = {0};
	const struct oauth_options_parser parser = {
	    .use = OAUTH_CONNECTION, .name = "oauth", .errors = &errors};
	json_t *options = oauth_options_parse(&parser, value);

	assert_int_equal(error_list_format(&errors, NULL, error, sizeof error), expected);
	json_decref(value);
	return options;
}

TEST(invalid_options_are_rejected)
{
	static const char *const cases[][2] = {
	    {"{'params': {'code_challenge': null}}", "already sets"},
	    {"{'params': {'code_challenge_method': 'plain'}}", "already sets"},
	    {"{'tokenParams': {'code_verifier': false}}", "already sets"},
	    {"{'params': {'a&state': 'x'}}", "parameter name"},
	    {"{'params': {'a': {}}}", "must be a string"},
	    {"{'params': 'a=b'}", "must be an object"},
	    {"{'authorizationUrl': 'javascript:a'}", "URL"},
	    {"{'authMethod': 'basic'}", "client_secret_basic"}};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		json_decref(parse_options(cases[i][0], ST_INVALID));
		assert_non_null(strstr(error, cases[i][1]));
	}
}

TEST(authorization_request_suits_the_server_and_the_options)
{
	static const char *const cases[][3] = {
	    {"{}", "{}", "resource=r&scope=a"},
	    {"{'scopes_supported': ['offline_access']}", "{}",
	     "resource=r&scope=a%20offline_access&prompt=consent"},
	    {"{'scopes_supported': ['offline_access'], 'cloud_instance_name': 'x'}",
	     "{'resource': false}", "scope=a%20offline_access"},
	    {"{'scopes_supported': ['offline_access']}", "{'params': {'scope': ['b', 'c']}}",
	     "resource=r&scope=b%20c"},
	    {"{'issuer': '" OAUTH_GOOGLE_ISSUER "'}", "{'params': {'prompt': null, 'h[d]': 'x'}}",
	     "resource=r&scope=a&access_type=offline&h[d]=x"}};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		json_t *metadata = oauth_parse_document(requote(cases[i][0]));
		json_t *options = parse_options(cases[i][1], ST_OK);
		char expected[200];
		struct buf url;

		buf_init(&url, SIZE_MAX);
		(void)json_object_set_new(metadata, "authorization_endpoint",
		                          json_string("https://as"));
		oauth_authorization_write_url(&(struct oauth_authorization){metadata, options, "a",
		                                                            true, "id", "uri", "s",
		                                                            "v", NULL, "r"},
		                              &url);
		(void)snprintf(expected, sizeof expected, "&state=s&%s&code_challenge_method=S256&",
		               cases[i][2]);
		assert_non_null(strstr(buf_text(&url), expected));
		buf_close(&url);
		json_decref(options);
		json_decref(metadata);
	}
}

TEST(token_request_encodes_the_client_for_each_method)
{
	static const char *const expected[][2] = {
	    {"", "a=b&client_id=me%20%26%20you&client_secret=a%2Bb%3D%C3%A4"},
	    {"Authorization: Basic bWUlMjAlMjYlMjB5b3U6YSUyQmIlM0QlQzMlQTQ=\n", "a=b"},
	    {"Authorization: Basic bWUgJiB5b3U6YStiPcOk\n", "a=b"}};
	json_t *options = parse_options("{'resource': null, 'tokenParams': {'a': 'b'}}", ST_OK);
	struct oauth_credentials client = {.client_id = "me & you", .secret = "a+b=\xc3\xa4"};
	struct oauth_request request = {0};

	for (; client.method < OAUTH_METHODS; client.method++) {
		assert_true(oauth_request_encode(&request, &client,
		                                 json_pack("{s:s}", "resource", "r"), options));
		assert_string_equal(strstr(buf_text(&request.headers), "json\n") + 5,
		                    expected[client.method][0]);
		assert_string_equal(buf_text(&request.body), expected[client.method][1]);
	}
	oauth_request_close(&request);
	json_decref(options);
}

TEST(only_evidence_about_the_user_is_a_refusal)
{
	static const struct {
		const char *body;
		unsigned status;
		enum oauth_outcome outcome;
	} cases[] = {
	    {"{'access_token': 'a'}", 201, OAUTH_ISSUED},
	    {"{'authed_user': {'access_token': 'a'}}", 200, OAUTH_ISSUED},
	    {"{'error': 'invalid_grant'}", 400, OAUTH_REFUSED},
	    {"{'error': 'invalid_grant'}", 403, OAUTH_REFUSED},
	    {"{'error': 'bad_refresh_token'}", 200, OAUTH_REFUSED},
	    {"{'error': 'invalid_grant'}", 401, OAUTH_REJECTED},
	    {"{'error': 'invalid_token'}", 401, OAUTH_REJECTED},
	    {"{'error': 'invalid_request'}", 400, OAUTH_REJECTED},
	    {"", 400, OAUTH_REJECTED},
	    {"{'error': 'invalid_client'}", 400, OAUTH_BAD_CLIENT},
	    {"{'errorCode': 'invalid_client'}", 400, OAUTH_BAD_CLIENT},
	    {"{'error': 'unauthorized_client'}", 400, OAUTH_BAD_CLIENT},
	    {"{'error': 'incorrect_client_credentials'}", 200, OAUTH_BAD_CLIENT},
	    {"{'error': 'access_denied'}", 401, OAUTH_BAD_CLIENT},
	    {"{'error': 'invalid_grant'}", 500, OAUTH_UNAVAILABLE},
	    {"{'error': 'invalid_grant'}", 429, OAUTH_UNAVAILABLE},
	    {"{'error': 'temporarily_unavailable'}", 400, OAUTH_UNAVAILABLE},
	    {"<h1>Bad request</h1>", 400, OAUTH_UNAVAILABLE},
	    {"{'access_token': 'a\\r\\nCookie: b'}", 200, OAUTH_UNAVAILABLE},
	    {"{'access_token': 'a'}", 302, OAUTH_UNAVAILABLE},
	    {"", 504, OAUTH_UNCERTAIN},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const struct oauth_response response =
		    oauth_response_read(NULL, cases[i].status, requote(cases[i].body));

		assert_int_equal(response.outcome, cases[i].outcome);
		json_decref(response.tokens);
	}
}

TEST(error_omits_the_secrets_of_the_request)
{
	const struct oauth_credentials client = {
	    .client_id = "id", .secret = "s+cret", .method = OAUTH_SECRET_POST};
	struct oauth_request request = {0};
	struct oauth_response response;

	assert_true(oauth_request_encode(&request, &client,
	                                 json_pack("{s:s}", "refresh_token", "123456"), NULL));
	response = oauth_response_read(
	    &request, 400,
	    requote("{'error': 'no', 'error_description': 'bad\\n123456, s+cret, s%2Bcret'}"));
	assert_string_equal(response.error.summary, "HTTP 400: no");
	assert_string_equal(response.error.detail, "HTTP 400: no (bad?******, ******, ********)");
	oauth_request_close(&request);
}

TEST(rejected_client_tries_each_distinct_method_once)
{
	static const struct {
		struct oauth_credentials client;
		const char *methods; /* Post, Basic or Unencoded */
	} cases[] = {{{"id", "a+b", OAUTH_SECRET_BASIC, true}, "BUP"},
	             {{"id", "a+b", OAUTH_SECRET_POST, true}, "PBU"},
	             {{"id", "a+b", OAUTH_SECRET_POST, false}, "P"},
	             {{"i d", "ab", OAUTH_SECRET_BASIC, false}, "BU"},
	             {{"id", "a+b", OAUTH_SECRET_BASIC_UNENCODED, false}, "UB"},
	             {{"id", "ab", OAUTH_SECRET_BASIC_UNENCODED, false}, "U"},
	             {{"id", "ab", OAUTH_SECRET_POST, true}, "PB"},
	             {{"i d", "", OAUTH_SECRET_BASIC, true}, "B"}};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct oauth_response response = {.outcome = OAUTH_BAD_CLIENT};
		struct oauth_request request = {0};
		char methods[OAUTH_METHODS + 2] = "";
		size_t n = 0;

		assert_true(oauth_request_encode(&request, &cases[i].client, json_object(), NULL));
		do {
			methods[n++] = "PBU"[request.method];
			response.outcome = OAUTH_BAD_CLIENT;
		} while (n <= OAUTH_METHODS && oauth_request_retry(&request, &response));
		assert_string_equal(methods, cases[i].methods);
		assert_int_equal(response.outcome, OAUTH_BAD_CLIENT);
		oauth_request_close(&request);
	}
}

TEST(code_that_may_be_used_up_is_not_sent_again)
{
	const struct oauth_credentials client = {"id", "a+b", OAUTH_SECRET_BASIC, true};
	struct oauth_request request = {0};

	for (enum oauth_outcome outcome = OAUTH_ISSUED; outcome <= OAUTH_UNCERTAIN; outcome++) {
		struct oauth_response response = {.outcome = outcome};

		assert_true(oauth_request_encode(&request, &client, json_object(), NULL));
		assert_int_equal(oauth_request_retry(&request, &response),
		                 outcome == OAUTH_BAD_CLIENT);
		assert_int_equal(response.outcome,
		                 outcome == OAUTH_BAD_CLIENT ? OAUTH_UNAVAILABLE : outcome);
	}
	oauth_request_close(&request);
}

TEST(failed_retry_says_nothing_about_the_user)
{
	const struct oauth_credentials client = {"id", "a+b", OAUTH_SECRET_BASIC, true};
	struct oauth_request request = {0};
	struct oauth_response response;

	assert_true(oauth_request_encode(&request, &client, json_object(), NULL));
	response = oauth_response_read(&request, 401, requote("{'error': 'invalid_client'}"));
	assert_true(oauth_request_retry(&request, &response));
	response = oauth_response_read(&request, 400, requote("{'error': 'invalid_grant'}"));
	assert_false(oauth_request_retry(&request, &response));
	assert_int_equal(response.outcome, OAUTH_REJECTED);
	response = oauth_response_read(&request, 429, requote("{}"));
	assert_false(oauth_request_retry(&request, &response));
	assert_int_equal(response.outcome, OAUTH_UNAVAILABLE);
	response = oauth_response_missing("timeout", true);
	assert_false(oauth_request_retry(&request, &response));
	assert_int_equal(response.outcome, OAUTH_UNCERTAIN);
	oauth_request_close(&request);
}
