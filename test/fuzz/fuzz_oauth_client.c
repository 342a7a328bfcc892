/* Fuzz what an upstream, its authorization server and a browser send while an account is connected.
 * The input has five lines: a challenge, resource metadata, server metadata, a registration
 * response, and the query of the callback. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "auth/upstream_oauth/authorization.h"
#include "auth/upstream_oauth/challenge.h"
#include "auth/upstream_oauth/discovery.h"
#include "auth/upstream_oauth/registration.h"
#include "lines.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void authorize(const struct discovery *discovery, json_t *client, struct bytes_view query)
{
	static const uint8_t random[AUTHORIZATION_RANDOM_SIZE];
	struct authorization_request request = {discovery, client, "https://gw/c", NULL, random, 0};
	char code[AUTHORIZATION_CODE_SIZE];
	struct buf scope;
	struct buf text;
	struct oauth_request redemption = {0};
	struct oauth_error error;
	json_t *pending;

	buf_init(&scope, SIZE_MAX);
	buf_init(&text, SIZE_MAX);
	authorization_select_scope(discovery, "a b", &scope);
	request.scope = buf_text(&scope);
	json_decref(registration_request(discovery, request.redirect_uri, request.scope, true));
	pending = authorization_begin(&request, &text);
	assert(pending == NULL || (strncasecmp(buf_text(&text), "https:", 6) == 0 &&
	                           strpbrk(buf_text(&text), "\r\n#") == NULL));
	if (authorization_read_response(
	        pending, (struct http_text){(const char *)query.at, query.len}, 0, code, &error))
		json_decref(authorization_redeem(pending, NULL, code, &redemption));
	json_decref(pending);
	buf_close(&scope);
	buf_close(&text);
	oauth_request_close(&redemption);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes_view input = {data, size};
	const struct bytes_view header = next_line(&input);
	const struct bytes_view resource = next_line(&input);
	const struct bytes_view server = next_line(&input);
	const struct bytes_view registration = next_line(&input);
	char *challenge = strndup(header.len == 0 ? "" : (const char *)header.at, header.len);
	struct discovery discovery;
	json_t *options = size % 2 == 0 ? NULL : json_pack("{s:s}", "issuer", "https://as");
	unsigned requests = 0;
	char small[4];

	(void)challenge_parameter(challenge, "scope", small, sizeof small);
	discovery_start(&discovery, "https://up/mcp", challenge, options);
	while (discovery_next_url(&discovery) != NULL) {
		requests++;
		assert(requests <= 6 &&
		       strncasecmp(discovery_next_url(&discovery), "https:", 6) == 0);
		discovery_on_response(&discovery, 200,
		                      discovery.issuer != NULL ? server : resource);
	}
	assert((discovery.server == NULL) != (discovery.error[0] == '\0'));
	if (discovery.server != NULL) {
		json_t *request = registration_request(&discovery, "https://gw/c", "", true);
		json_t *stored =
		    registration_read_response(&discovery, request, 201, registration, 0);

		(void)registration_is_current(stored, &discovery, "https://gw/c", 1);
		authorize(&discovery, json_object_get(stored, "client"), input);
		json_decref(stored);
		json_decref(request);
	}
	discovery_close(&discovery);
	json_decref(options);
	free(challenge);
	return 0;
}
