#include "auth/upstream_oauth/authorization.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>

#include "auth/oauth_client/code_flow.h"
#include "auth/upstream_oauth/discovery.h"
#include "auth/upstream_oauth/grant_settings.h"
#include "auth/upstream_oauth/registration.h"
#include "lib/base/base64.h"
#include "lib/base/json_text.h"
#include "lib/web/form.h"

void authorization_select_scope(const struct discovery *discovery, const char *further,
                                struct buf *scope)
{
	const struct oauth_authorization request = {.metadata = discovery->server,
	                                            .options = discovery->options,
	                                            .scope =
	                                                discovery_scope_ceiling(discovery->options),
	                                            .offline = true};

	if (request.scope == NULL) {
		oauth_scope_add(scope, discovery->scope);
		oauth_scope_add(scope, further);
	}
	oauth_authorization_write_scope(&request, scope);
}

static json_t *encode(const uint8_t *bytes, size_t len)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	base64url_encode(&text, bytes, len);
	return json_string(buf_text(&text));
}

/* The settings themselves may be too long for a cookie. Returns NULL if one is not UTF-8. */
static json_t *digest_settings(const json_t *options)
{
	json_auto_t *settings = grant_settings_new(options);
	char *text = json_dumps(settings, JSON_COMPACT);
	char digest[GRANT_DIGEST_SIZE];

	if (text == NULL)
		return NULL;
	grant_digest(text, digest);
	free(text);
	return json_string(digest);
}

static json_t *new_pending(const struct authorization_request *request)
{
	enum { HALF = AUTHORIZATION_RANDOM_SIZE / 2 };
	const json_t *server = request->discovery->server;

	return json_pack(
	    "{s:o, s:o, s:I, s:O, s:s, s:O, s:O, s:O, s:O, s:O*, s:b, s:o}", "state",
	    encode(request->random, HALF), "verifier", encode(request->random + HALF, HALF),
	    "expires_ms", (json_int_t)request->now_ms + (json_int_t)AUTHORIZATION_LIFETIME_S * 1000,
	    "client", request->client, "redirect_uri", request->redirect_uri, "resource",
	    request->discovery->resource, "issuer", json_object_get(server, "issuer"), "source",
	    request->discovery->issuer, "token", json_object_get(server, "token_endpoint"),
	    "revoke", json_object_get(server, "revocation_endpoint"), "sends_iss",
	    json_get_bool(server, "authorization_response_iss_parameter_supported"), "settings",
	    digest_settings(request->discovery->options));
}

json_t *authorization_begin(const struct authorization_request *request, struct buf *url)
{
	json_t *pending = new_pending(request);
	const struct oauth_authorization authorization = {
	    .metadata = request->discovery->server,
	    .options = request->discovery->options,
	    .scope = request->scope,
	    .offline = true,
	    .client_id = json_opt_str(request->client, "client_id"),
	    .redirect_uri = request->redirect_uri,
	    .state = json_opt_str(pending, "state"),
	    .verifier = json_opt_str(pending, "verifier"),
	    .resource = json_opt_str(pending, "resource")};

	if (pending != NULL)
		oauth_authorization_write_url(&authorization, url);
	if (buf_text(url) != NULL)
		return pending;
	json_decref(pending);
	return NULL;
}

static bool has_state(const json_t *pending, struct http_text query)
{
	const char *state = json_opt_str(pending, "state");
	char value[AUTHORIZATION_RANDOM_SIZE];

	return state != NULL && form_field(query, "state", value, sizeof value) == ST_OK &&
	       strlen(value) == strlen(state) && CRYPTO_memcmp(value, state, strlen(state)) == 0;
}

int64_t authorization_began_ms(const json_t *pending, struct http_text query)
{
	if (!has_state(pending, query))
		return 0;
	return json_get_int(pending, "expires_ms") - (int64_t)AUTHORIZATION_LIFETIME_S * 1000;
}

bool authorization_read_response(const json_t *pending, struct http_text query, int64_t now_ms,
                                 char ret_code[AUTHORIZATION_CODE_SIZE],
                                 struct oauth_error *ret_error)
{
	const char *problem;

	if (!has_state(pending, query))
		problem = "the response does not belong to this browser's latest attempt";
	else if (now_ms >= json_get_int(pending, "expires_ms"))
		problem = "the attempt has expired";
	else
		return oauth_authorization_read_response(
		    query, json_opt_str(pending, "issuer"), json_get_bool(pending, "sends_iss"),
		    ret_code, AUTHORIZATION_CODE_SIZE, ret_error);
	oauth_error_set(ret_error, problem, NULL, NULL);
	return false;
}

bool authorization_is_current(const json_t *pending, const json_t *options)
{
	const json_t *former = json_object_get(pending, "settings");
	json_auto_t *current = digest_settings(options);

	return json_equal(former, current) == 1;
}

const char *authorization_issuer(const json_t *pending)
{
	return json_opt_str(pending, "source");
}

json_t *authorization_redeem(const json_t *pending, const json_t *options, const char *code,
                             struct oauth_request *request)
{
	json_t *grant = grant_new(&(struct grant_origin){
	    .token_endpoint = json_opt_str(pending, "token"),
	    .revocation_endpoint = json_opt_str(pending, "revoke"),
	    .resource = json_opt_str(pending, "resource"),
	    .client = registration_credentials(json_object_get(pending, "client"))});
	json_t *parameters =
	    json_pack("{s:s, s:s, s:s, s:s}", "grant_type", "authorization_code", "code", code,
	              "redirect_uri", json_opt_str(pending, "redirect_uri"), "code_verifier",
	              json_opt_str(pending, "verifier"));

	(void)grant_configure(grant, authorization_issuer(pending), options);
	if (grant_encode_token_request(grant, parameters, request) != NULL &&
	    json_object_set_new(grant, GRANT_SETTINGS, grant_settings_new(options)) == 0)
		return grant;
	json_decref(grant);
	return NULL;
}
