/* Challenges, discovery and authorization responses, with hostile upstreams. */
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "testing.h"

#include "auth/upstream_oauth/authorization.h"
#include "auth/upstream_oauth/challenge.h"
#include "auth/upstream_oauth/discovery.h"
#include "auth/upstream_oauth/registration.h"
#include "lib/base/json_text.h"

#define UPSTREAM "https://up/team/mcp"
#define STATE    "state=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
#define RESOURCE(resource, issuer) \
	"{'resource': '" resource "', 'authorization_servers': ['" issuer "']}"
#define SERVER(more)                                                                            \
	"{'issuer': 'https://up:9/t', 'authorization_endpoint': 'https://up:9/a', "             \
	"'token_endpoint': 'https://up:9/k', 'code_challenge_methods_supported': ['S256']" more \
	"}"

static struct discovery discovery;

/* Respond with JSON that is written with single quotes. */
static void respond(unsigned status, const char *text)
{
	uint8_t body[512];
	size_t len = 0;

	for (; text[len] != '\0'; len++)
		body[len] = text[len] == '\'' ? '"' : (uint8_t)text[len];
	discovery_on_response(&discovery, status, (struct bytes_view){body, len});
}

static void discover(const char *resource, const char *server, const char *issuer)
{
	json_t *options = json_pack("{s:s*}", "issuer", issuer);

	discovery_close(&discovery);
	discovery_start(&discovery, UPSTREAM, "", options);
	json_decref(options);
	respond(200, resource);
	if (discovery_next_url(&discovery) != NULL)
		respond(200, server);
}

TEST(challenges)
{
	static const char *const cases[][2] = {
	    {"Bearer scope=\"a b\"", "a b"},
	    {"bearer realm=x,SCOPE = a", "a"},
	    {"Basic scope=\"x\", Bearer realm=\"a\\\", scope=y\", scope=z", "z"},
	    {"Negotiate abc==, Bearer scope=a", "a"},
	    {"Bearer realm=x, DPoP scope=a", ""},
	    {"Bearer scope=\"open", ""},
	    {"Bearer scope=12345678", ""}};
	char value[8];

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)challenge_parameter(cases[i][0], "scope", value, sizeof value);
		assert_string_equal(value, cases[i][1]);
	}
}

TEST(documents_are_tried_in_order)
{
	static const char *const urls[] = {
	    "https://up/custom",
	    "https://up/.well-known/oauth-protected-resource/team/mcp",
	    "https://up/.well-known/oauth-protected-resource",
	    "https://up:9/.well-known/oauth-authorization-server/t",
	    "https://up:9/.well-known/openid-configuration/t",
	    "https://up:9/t/.well-known/openid-configuration"};

	discovery_start(&discovery, "https://name:secret@UP:443/team/mcp?key=secret",
	                "Bearer resource_metadata=\"https://up/custom\"", NULL);
	for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
		assert_string_equal(discovery_next_url(&discovery), urls[i]);
		respond(i == 2 ? 200 : 404, RESOURCE("https://up", "https://up:9/t"));
	}
	assert_non_null(strstr(discovery.error, "no OAuth metadata"));
	discovery_close(&discovery);

	discovery_start(&discovery, UPSTREAM, "", NULL);
	respond(404, "");
	respond(200, "<html>");
	assert_string_equal(discovery_next_url(&discovery),
	                    "https://up/.well-known/oauth-authorization-server");
	respond(503, "");
	assert_non_null(strstr(discovery.error, "unavailable"));
	discovery_close(&discovery);
}

TEST(hostile_metadata_is_rejected)
{
	static const char good[] = RESOURCE(UPSTREAM, "https://up:9/t");
	static const char *const cases[][3] = {
	    {RESOURCE("https://other.example/team/mcp", "https://up:9/t"), "", "another resource"},
	    {RESOURCE("https://up/tea", "https://up:9/t"), "", "another resource"},
	    {RESOURCE("https://up/beam", "https://up:9/t"), "", "another resource"},
	    {RESOURCE("http://up:443", "https://up:9/t"), "", "another resource"},
	    {RESOURCE("https://up:8443", "https://up:9/t"), "", "another resource"},
	    {RESOURCE(UPSTREAM, "http://127.0.0.1"), "", "HTTPS"},
	    {RESOURCE(UPSTREAM, "file:///etc/passwd"), "", "HTTPS"},
	    {RESOURCE(UPSTREAM, "https://as@evil"), "", "HTTPS"},
	    {RESOURCE(UPSTREAM, "https://as/${SECRET}"), "", "HTTPS"},
	    {RESOURCE("https://up/${SECRET}", "https://up:9/t"), "", "\"https://up/\" in"},
	    {good, SERVER(", 'authorization_endpoint': 'https://up:9/${SECRET}'"), "HTTPS"},
	    {good, SERVER(", 'issuer': 'https://up:9'"), "another issuer, https://up:9."},
	    {RESOURCE(UPSTREAM, "https://as.up"), "", "\"issuer\": \"https://as.up\""},
	    {good, SERVER(", 'authorization_endpoint': 'https://as/a'"), "another host"},
	    {good, SERVER(", 'token_endpoint': 'https://as/k'"), "another host"},
	    {good, SERVER(", 'registration_endpoint': 'https://as/r'"), "another host"},
	    {good, SERVER(", 'revocation_endpoint': 'https://as/r'"), "another host"},
	    {good, SERVER(", 'authorization_endpoint': 'javascript:alert(1)'"), "HTTPS"},
	    {good, SERVER(", 'token_endpoint': 'http://up:9/k'"), "HTTPS"},
	    {good, SERVER(", 'code_challenge_methods_supported': ['plain']"), "PKCE"}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		discover(cases[i][0], cases[i][1], NULL);
		assert_null(discovery.server);
		assert_non_null(strstr(discovery.error, cases[i][2]));
	}
	discover(good, SERVER(""), "https://registered");
	assert_non_null(strstr(discovery.error, "\"authorizationUrl\": \"https://up:9/a\""));
	discover(good, SERVER(", 'issuer': 'https://as', 'token_endpoint': 'https://as/k'"),
	         "https://up:9/t");
	assert_string_equal(json_opt_str(discovery.server, "issuer"), "https://up:9/t");
	discover(good, SERVER(", 'revocation_endpoint': 'http://up:9/r'"), "https://up:9/t");
	assert_non_null(discovery.server);
	assert_null(json_opt_str(discovery.server, "revocation_endpoint"));
	discovery_close(&discovery);
}

static const char *read_response(const char *server, const char *query, int64_t now_ms)
{
	static const uint8_t random[AUTHORIZATION_RANDOM_SIZE];
	struct authorization_request request = {&discovery, NULL, "https://gw/c", NULL, random, 0};
	char code[AUTHORIZATION_CODE_SIZE];
	static struct oauth_error error;
	bool accepted;
	json_t *pending;
	struct buf url;

	discover(RESOURCE(UPSTREAM, "https://up:9/t"), server, NULL);
	request.client = registration_known_client(&discovery, "id", NULL);
	buf_init(&url, SIZE_MAX);
	pending = authorization_begin(&request, &url);
	accepted = authorization_read_response(pending, (struct http_text){query, strlen(query)},
	                                       now_ms, code, &error);
	json_decref(pending);
	json_decref(request.client);
	buf_close(&url);
	discovery_close(&discovery);
	return accepted ? "accepted" : error.summary;
}

TEST(responses_are_checked)
{
	static const char plain[] = SERVER("");
	static const char strict[] =
	    SERVER(", 'authorization_response_iss_parameter_supported': true");
	static const char *const cases[][3] = {
	    {plain, STATE "&code=c", "accepted"},
	    {strict, STATE "&code=c&iss=https://up:9/t", "accepted"},
	    {strict, STATE "&code=c", "issuer"},
	    {plain, STATE "&code=c&iss=https://UP:9/t", "issuer"},
	    {plain, STATE "&code=c&iss=https://up:9/t&iss=https://up:9/t", "issuer"},
	    {plain, STATE "&error=access_denied&iss=https://evil", "issuer"},
	    {plain, STATE "&error=access_denied&code=c", "denied"},
	    {plain, STATE "A&code=c", "attempt"},
	    {plain, "state=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAB&code=c", "attempt"},
	    {plain, "code=c", "attempt"},
	    {plain, STATE, "no valid code"}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
		assert_non_null(strstr(read_response(cases[i][0], cases[i][1], 0), cases[i][2]));
	assert_non_null(strstr(read_response(plain, STATE "&code=c", 600000), "expired"));
}

TEST(attempt_ends_with_its_scope_or_issuer)
{
	static const uint8_t random[AUTHORIZATION_RANDOM_SIZE];
	json_auto_t *client = json_pack("{s:s}", "client_id", "id");
	json_auto_t *other_scope = json_pack("{s:s}", "scope", "read");
	json_auto_t *other_issuer = json_pack("{s:s}", "issuer", "https://other");
	const struct authorization_request request = {&discovery, client, "https://gw/c",
	                                              NULL,       random, 0};
	AUTO_BUF url = buf_with_limit(SIZE_MAX);
	json_auto_t *pending = NULL;

	discover(RESOURCE(UPSTREAM, "https://up:9/t"), SERVER(""), NULL);
	pending = authorization_begin(&request, &url);
	assert_true(authorization_is_current(pending, discovery.options));
	assert_false(authorization_is_current(pending, other_scope));
	assert_false(authorization_is_current(pending, other_issuer));
	discovery_close(&discovery);
}

TEST(registered_client_is_used_only_for_its_purpose)
{
	static const char resource[] = RESOURCE(UPSTREAM, "https://up:9/t");
	json_auto_t *request = json_pack("{s:[s]}", "redirect_uris", "https://gw/c");
	json_auto_t *registration = NULL;

	discover(resource, SERVER(""), NULL);
	registration = registration_read_response(&discovery, request, 201,
	                                          text_view("{\"client_id\":\"id\"}"), 0);
	assert_true(registration_is_current(registration, &discovery, "https://gw/c", 0));
	assert_false(registration_is_current(registration, &discovery, "https://gw/d", 0));
	assert_int_equal(
	    json_object_set_new(discovery.options, "authMethod", json_string("client_secret_post")),
	    0);
	assert_false(registration_is_current(registration, &discovery, "https://gw/c", 0));
	discover(resource, SERVER(", 'token_endpoint': 'https://up:9/other'"), NULL);
	assert_false(registration_is_current(registration, &discovery, "https://gw/c", 0));
	discover(resource, SERVER(""), "https://up:9/other");
	assert_false(registration_is_current(registration, &discovery, "https://gw/c", 0));
	discovery_close(&discovery);
}
