/* Challenges, discovery and authorization responses, with hostile upstreams. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "auth/upstream_oauth/authorization.h"
#include "auth/upstream_oauth/challenge.h"
#include "auth/upstream_oauth/discovery.h"
#include "auth/upstream_oauth/registration.h"

#define UPSTREAM "https://up.example/team/mcp"
#define STATE    "state=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
#define RESOURCE(resource, issuer) \
	"{'resource': '" resource "', 'authorization_servers': ['" issuer "']}"
#define SERVER(more)                                                            \
	"{'issuer': 'https://as/t', 'authorization_endpoint': 'https://as/a', " \
	"'token_endpoint': 'https://as/k', 'code_challenge_methods_supported': ['S256']" more "}"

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
	discovery_close(&discovery);
	discovery_start(&discovery, UPSTREAM, "", issuer);
	respond(200, resource);
	if (discovery.error == NULL)
		respond(200, server);
}

static void challenges(void **state)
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

	(void)state;
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)challenge_parameter(cases[i][0], "scope", value, sizeof value);
		assert_string_equal(value, cases[i][1]);
	}
}

static void documents_are_tried_in_order(void **state)
{
	static const char *const urls[] = {
	    "https://up.example/custom",
	    "https://up.example/.well-known/oauth-protected-resource/team/mcp",
	    "https://up.example/.well-known/oauth-protected-resource",
	    "https://as/.well-known/oauth-authorization-server/t",
	    "https://as/.well-known/openid-configuration/t",
	    "https://as/t/.well-known/openid-configuration"};

	(void)state;
	discovery_start(&discovery, "https://name:secret@UP.example:443/team/mcp?key=secret",
	                "Bearer resource_metadata=\"https://up.example/custom\"", NULL);
	for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
		assert_string_equal(discovery_next_url(&discovery), urls[i]);
		respond(i == 2 ? 200 : 404, RESOURCE("https://up.example", "https://as/t"));
	}
	assert_non_null(strstr(discovery.error, "no OAuth metadata"));
	discovery_close(&discovery);

	discovery_start(&discovery, UPSTREAM, "", NULL);
	respond(404, "");
	respond(200, "<html>");
	assert_string_equal(discovery_next_url(&discovery),
	                    "https://up.example/.well-known/oauth-authorization-server");
	respond(503, "");
	assert_non_null(strstr(discovery.error, "unavailable"));
	discovery_close(&discovery);
}

static void hostile_metadata_is_rejected(void **state)
{
	static const char good[] = RESOURCE(UPSTREAM, "https://as/t");
	static const char *const cases[][3] = {
	    {RESOURCE("https://other.example/team/mcp", "https://as/t"), "", "another resource"},
	    {RESOURCE("https://up.example/tea", "https://as/t"), "", "another resource"},
	    {RESOURCE("https://up.example:8443", "https://as/t"), "", "another resource"},
	    {RESOURCE(UPSTREAM, "http://127.0.0.1"), "", "HTTPS"},
	    {RESOURCE(UPSTREAM, "file:///etc/passwd"), "", "HTTPS"},
	    {RESOURCE(UPSTREAM, "https://as@evil"), "", "HTTPS"},
	    {good, SERVER(", 'issuer': 'https://as/t/'"), "another issuer"},
	    {good, SERVER(", 'authorization_endpoint': 'javascript:alert(1)'"), "HTTPS"},
	    {good, SERVER(", 'token_endpoint': 'http://as/k'"), "HTTPS"},
	    {good, SERVER(", 'code_challenge_methods_supported': ['plain']"), "PKCE"}};

	(void)state;
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		discover(cases[i][0], cases[i][1], NULL);
		assert_null(discovery.server);
		assert_non_null(strstr(discovery.error, cases[i][2]));
	}
	discover(good, SERVER(""), "https://registered");
	assert_non_null(strstr(discovery.error, "\"issuer\""));
	discover(good, SERVER(", 'revocation_endpoint': 'http://as/r'"), "https://as/t");
	assert_non_null(discovery.server);
	assert_null(discovery_server_text(&discovery, "revocation_endpoint"));
	discovery_close(&discovery);
}

static const char *read_response(const char *server, const char *query, int64_t now_ms)
{
	static const uint8_t random[AUTHORIZATION_RANDOM_SIZE];
	struct authorization_request request = {&discovery, NULL, "https://gw/c", NULL, random, 0};
	char code[AUTHORIZATION_CODE_SIZE];
	const char *problem;
	json_t *pending;
	struct buf url;

	discover(RESOURCE(UPSTREAM, "https://as/t"), server, NULL);
	request.client = registration_known_client(&discovery, "id", NULL);
	buf_init(&url, SIZE_MAX);
	pending = authorization_begin(&request, &url);
	problem = authorization_read_response(pending, (struct http_text){query, strlen(query)},
	                                      now_ms, code);
	json_decref(pending);
	json_decref(request.client);
	buf_close(&url);
	discovery_close(&discovery);
	return problem != NULL ? problem : "accepted";
}

static void responses_are_checked(void **state)
{
	static const char plain[] = SERVER("");
	static const char strict[] =
	    SERVER(", 'authorization_response_iss_parameter_supported': true");
	static const char *const cases[][3] = {
	    {plain, STATE "&code=c", "accepted"},
	    {strict, STATE "&code=c&iss=https://as/t", "accepted"},
	    {strict, STATE "&code=c", "issuer"},
	    {plain, STATE "&code=c&iss=https://AS/t", "issuer"},
	    {plain, STATE "&code=c&iss=https://as/t&iss=https://as/t", "issuer"},
	    {plain, STATE "&error=access_denied&iss=https://evil", "issuer"},
	    {plain, STATE "&error=access_denied&code=c", "denied"},
	    {plain, STATE "A&code=c", "attempt"},
	    {plain, "code=c", "attempt"},
	    {plain, STATE, "no valid code"}};

	(void)state;
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
		assert_non_null(strstr(read_response(cases[i][0], cases[i][1], 0), cases[i][2]));
	assert_non_null(strstr(read_response(plain, STATE "&code=c", 600000), "expired"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(challenges),
	                                   cmocka_unit_test(documents_are_tried_in_order),
	                                   cmocka_unit_test(hostile_metadata_is_rejected),
	                                   cmocka_unit_test(responses_are_checked)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
