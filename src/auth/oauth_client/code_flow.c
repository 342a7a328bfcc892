#include "auth/oauth_client/code_flow.h"

#include <stdio.h>
#include <string.h>

#include <openssl/sha.h>

#include "lib/base/base64.h"
#include "lib/base/json_text.h"
#include "lib/web/form.h"

/* Advance *at to the next scope, and return its length, or 0 at the end. */
static size_t next_scope(const char **at)
{
	return *at == NULL ? 0 : strcspn(*at += strspn(*at, " "), " ");
}

static bool has_scope(const char *list, const char *scope, size_t len)
{
	for (size_t n; (n = next_scope(&list)) > 0; list += n) {
		if (n == len && memcmp(list, scope, len) == 0)
			return true;
	}
	return false;
}

bool oauth_scope_covers(const char *list, const char *wanted)
{
	for (size_t n; (n = next_scope(&wanted)) > 0; wanted += n) {
		if (!has_scope(list, wanted, n))
			return false;
	}
	return true;
}

void oauth_scope_add(struct buf *scope, const char *list)
{
	for (size_t n; (n = next_scope(&list)) > 0; list += n) {
		if (!has_scope(buf_text(scope), list, n))
			buf_printf(scope, "%s%.*s", scope->len == 0 ? "" : " ", (int)n, list);
	}
}

/* Return whether an array starts with the words of a list, in their order. */
static bool starts_with_words(const json_t *array, const char *list)
{
	size_t index = 0;

	for (size_t n; (n = next_scope(&list)) > 0; list += n) {
		const json_t *word = json_array_get(array, index++);

		if (json_string_length(word) != n || memcmp(json_string_value(word), list, n) != 0)
			return false;
	}
	return true;
}

/* Its metadata does not name the product, but has two fixed lists and a characteristic path. */
static bool is_lemonldap(const json_t *metadata)
{
	return starts_with_words(json_object_get(metadata, "scopes_supported"),
	                         "openid profile email address phone") &&
	       starts_with_words(json_object_get(metadata, "claims_supported"),
	                         "sub iss auth_time acr") &&
	       strstr(json_get_str(metadata, "end_session_endpoint"), "/oauth2/logout") != NULL;
}

/* LemonLDAP::NG supports the scope without listing it. It cannot simply be tried everywhere: some
 * servers reject an unknown scope with an error page, from which the browser never returns. */
static bool supports_offline_access(const json_t *metadata)
{
	return oauth_lists(metadata, "scopes_supported", "offline_access") ||
	       is_lemonldap(metadata);
}

void oauth_authorization_write_scope(const struct oauth_authorization *request, struct buf *scope)
{
	const json_t *exact = json_object_get(json_object_get(request->options, "params"), "scope");

	oauth_scope_add(scope, exact != NULL ? json_string_value(exact) : request->scope);
	/* On its own, it would displace the server's default scopes. */
	if (exact == NULL && request->offline && scope->len > 0 &&
	    supports_offline_access(request->metadata))
		oauth_scope_add(scope, "offline_access");
}

/* Google has a parameter in place of the scope offline_access. Providers issue a refresh token only
 * after consent (OpenID Connect Core, 11), except Entra, where asking for it again needs an
 * administrator. */
static json_t *default_parameters(const struct oauth_authorization *request, const char *scope)
{
	const json_t *metadata = request->metadata;
	const bool by_parameter =
	    request->offline && !supports_offline_access(metadata) &&
	    (oauth_scope_covers(scope, "openid") ||
	     oauth_issuers_match(json_opt_str(metadata, "issuer"), OAUTH_GOOGLE_ISSUER));
	const bool needs_consent =
	    (by_parameter || (request->offline && oauth_scope_covers(scope, "offline_access"))) &&
	    json_object_get(metadata, "cloud_instance_name") == NULL;

	return json_pack("{s:s, s:s, s:s, s:s, s:s*, s:s*, s:s*, s:s*, s:s*}", "response_type",
	                 "code", "client_id", request->client_id, "redirect_uri",
	                 request->redirect_uri, "state", request->state, "nonce", request->nonce,
	                 "resource", request->resource, "scope", scope[0] == '\0' ? NULL : scope,
	                 "access_type", by_parameter ? "offline" : NULL, "prompt",
	                 needs_consent ? "consent" : NULL);
}

void oauth_authorization_write_url(const struct oauth_authorization *request, struct buf *url)
{
	json_t *overrides = json_object_get(request->options, "params");
	uint8_t digest[SHA256_DIGEST_LENGTH] = {0};
	json_auto_t *parameters = NULL;
	AUTO_BUF scope = buf_with_limit(SIZE_MAX);
	const char *name;
	json_t *value;

	oauth_authorization_write_scope(request, &scope);
	if (buf_text(&scope) != NULL)
		parameters = default_parameters(request, buf_text(&scope));
	if (parameters == NULL ||
	    (overrides != NULL && json_object_update(parameters, overrides) != 0) ||
	    SHA256((const uint8_t *)request->verifier, strlen(request->verifier), digest) == NULL)
		url->st = ST_NOMEM;
	buf_printf(url, "%s", json_opt_str(request->metadata, "authorization_endpoint"));
	json_object_foreach (parameters, name, value)
		form_append_query(url, name, json_string_value(value));
	buf_printf(url, "&code_challenge_method=S256&code_challenge=");
	base64url_encode(url, digest, sizeof digest);
}

bool oauth_authorization_read_response(struct http_text query, const char *issuer, bool sends_iss,
                                       char *ret_code, size_t cap, struct oauth_error *ret_error)
{
	char value[SERVER_URL_MAX];
	char description[SERVER_URL_MAX];
	const enum status st = form_field(query, "iss", value, sizeof value);
	const bool names_issuer = st == ST_OK && strcmp(value, issuer) == 0;
	const bool omits_optional_issuer = st == ST_NOT_FOUND && !sends_iss;

	if (!names_issuer && !omits_optional_issuer) {
		(void)snprintf(description, sizeof description, "iss is \"%.130s\", not \"%.130s\"",
		               value, issuer);
		oauth_error_set(ret_error, "the response does not name the expected issuer", NULL,
		                description);
	} else if (form_field(query, "error", value, sizeof value) != ST_NOT_FOUND) {
		(void)!form_field(query, "error_description", description, sizeof description);
		oauth_error_set(ret_error,
		                strcmp(value, "access_denied") == 0
		                    ? "the provider denied access"
		                    : "the provider reported an error",
		                value, description);
	} else if (form_field(query, "code", ret_code, cap) != ST_OK) {
		oauth_error_set(ret_error, "the response has no valid code", NULL, NULL);
	} else {
		return true;
	}
	return false;
}
