#include "auth/upstream_oauth/authorization.h"

#include <string.h>

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include "auth/upstream_oauth/discovery.h"
#include "auth/vault/base64url.h"
#include "lib/web/form.h"

static const char *text_of(const json_t *object, const char *member)
{
	return json_string_value(json_object_get(object, member));
}

/* --- The request ------------------------------------------------------------------------------ */

static bool has_scope(const char *list, const char *scope, size_t len)
{
	for (const char *at = list; at != NULL && *(at += strspn(at, " ")) != '\0';
	     at += strcspn(at, " ")) {
		if (strcspn(at, " ") == len && memcmp(at, scope, len) == 0)
			return true;
	}
	return false;
}

static void add_scopes(struct buf *scope, const char *list)
{
	for (const char *at = list; at != NULL && *(at += strspn(at, " ")) != '\0';
	     at += strcspn(at, " ")) {
		const size_t len = strcspn(at, " ");

		if (!has_scope(buf_text(scope), at, len))
			buf_printf(scope, "%s%.*s", scope->len == 0 ? "" : " ", (int)len, at);
	}
}

void authorization_select_scope(const struct discovery *discovery, const char *configured,
                                const char *further, struct buf *scope)
{
	add_scopes(scope, configured != NULL ? configured : discovery->scope);
	add_scopes(scope, further);
	/* On its own, it would displace the server's default scopes. */
	if (scope->len > 0 &&
	    discovery_server_lists(discovery, "scopes_supported", "offline_access"))
		add_scopes(scope, "offline_access");
}

static json_t *encode(const uint8_t *bytes, size_t len)
{
	struct buf text;
	json_t *string;

	buf_init(&text, SIZE_MAX);
	base64url_encode(&text, bytes, len);
	string = json_string(buf_text(&text));
	buf_close(&text);
	return string;
}

static json_t *new_pending(const struct authorization_request *request)
{
	enum { HALF = AUTHORIZATION_RANDOM_SIZE / 2 };
	const json_t *server = request->discovery->server;

	return json_pack(
	    "{s:o, s:o, s:I, s:O, s:s, s:O, s:O, s:O, s:O*, s:b}", "state",
	    encode(request->random, HALF), "verifier", encode(request->random + HALF, HALF),
	    "expires_ms", (json_int_t)request->now_ms + (json_int_t)AUTHORIZATION_LIFETIME_S * 1000,
	    "client", request->client, "redirect_uri", request->redirect_uri, "resource",
	    request->discovery->resource, "issuer", json_object_get(server, "issuer"), "token",
	    json_object_get(server, "token_endpoint"), "revoke",
	    json_object_get(server, "revocation_endpoint"), "sends_iss",
	    json_is_true(
	        json_object_get(server, "authorization_response_iss_parameter_supported")));
}

json_t *authorization_begin(const struct authorization_request *request, struct buf *url)
{
	json_t *pending = new_pending(request);
	const char *verifier = text_of(pending, "verifier");
	uint8_t digest[SHA256_DIGEST_LENGTH];
	json_t *challenge = NULL;

	if (verifier != NULL && SHA256((const uint8_t *)verifier, strlen(verifier), digest) != NULL)
		challenge = encode(digest, sizeof digest);
	if (challenge == NULL) {
		json_decref(pending);
		return NULL;
	}
	buf_printf(url, "%s", discovery_server_text(request->discovery, "authorization_endpoint"));
	form_append_query(url, "response_type", "code");
	form_append_query(url, "client_id", text_of(request->client, "client_id"));
	form_append_query(url, "redirect_uri", request->redirect_uri);
	form_append_query(url, "state", text_of(pending, "state"));
	form_append_query(url, "code_challenge", json_string_value(challenge));
	form_append_query(url, "code_challenge_method", "S256");
	form_append_query(url, "resource", text_of(pending, "resource"));
	form_append_query(url, "scope", request->scope);
	/* OpenID Connect Core, 11 */
	if (has_scope(request->scope, "offline_access", strlen("offline_access")))
		form_append_query(url, "prompt", "consent");
	json_decref(challenge);
	return pending;
}

/* --- The response ----------------------------------------------------------------------------- */

/* The response's own description is not shown, because anyone can write one into a link. */
static const char *describe_error(const char *error)
{
	if (strcmp(error, "access_denied") == 0)
		return "access was denied at its authorization server";
	if (strcmp(error, "invalid_scope") == 0)
		return "its authorization server rejected the scopes; an operator can set "
		       "\"scope\" in "
		       "\"oauth\"";
	return "its authorization server reported an error";
}

const char *authorization_read_response(const json_t *pending, struct http_text query,
                                        int64_t now_ms, char ret_code[AUTHORIZATION_CODE_SIZE])
{
	const char *state = text_of(pending, "state");
	const char *issuer = text_of(pending, "issuer");
	char value[DISCOVERY_URL_MAX + 1];
	enum status st;

	if (state == NULL || issuer == NULL ||
	    form_field(query, "state", value, sizeof value) != ST_OK ||
	    strlen(value) != strlen(state) || CRYPTO_memcmp(value, state, strlen(state)) != 0)
		return "the response does not belong to this browser's latest attempt";
	if (now_ms >= json_integer_value(json_object_get(pending, "expires_ms")))
		return "the attempt has expired";
	st = form_field(query, "iss", value, sizeof value);
	if (st == ST_NOT_FOUND ? json_is_true(json_object_get(pending, "sends_iss"))
	                       : st != ST_OK || strcmp(value, issuer) != 0)
		return "the response does not name the expected issuer";
	if (form_field(query, "error", value, sizeof value) != ST_NOT_FOUND)
		return describe_error(value);
	if (form_field(query, "code", ret_code, AUTHORIZATION_CODE_SIZE) != ST_OK)
		return "the response has no valid code";
	return NULL;
}

struct grant_origin authorization_get_origin(const json_t *pending)
{
	const json_t *client = json_object_get(pending, "client");
	const char *method = text_of(client, "token_endpoint_auth_method");

	return (struct grant_origin){.issuer = text_of(pending, "issuer"),
	                             .token_endpoint = text_of(pending, "token"),
	                             .revocation_endpoint = text_of(pending, "revoke"),
	                             .resource = text_of(pending, "resource"),
	                             .client_id = text_of(client, "client_id"),
	                             .client_secret = text_of(client, "client_secret"),
	                             .secret_in_body = method != NULL &&
	                                               strcmp(method, "client_secret_post") == 0};
}

bool authorization_encode_token_request(const json_t *pending, const char *code,
                                        struct buf *headers, struct buf *form)
{
	const struct grant_origin origin = authorization_get_origin(pending);

	form_append(form, "grant_type", "authorization_code");
	form_append(form, "code", code);
	form_append(form, "redirect_uri", text_of(pending, "redirect_uri"));
	form_append(form, "code_verifier", text_of(pending, "verifier"));
	form_append(form, "resource", origin.resource);
	return grant_authenticate(&origin, headers, form);
}
