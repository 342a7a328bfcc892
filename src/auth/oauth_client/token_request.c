#include "auth/oauth_client/token_request.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <curl/curl.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/base64.h"
#include "lib/base/json_text.h"
#include "lib/web/form.h"

enum {
	RENEW_MARGIN_MS = 60000,          /* renew at most this long before expiry */
	LIFETIME_MAX_S = 366 * 24 * 3600, /* longer lifetimes are treated as unlimited */
	SECRET_MIN = 6,                   /* shorter values occur in any text */
};

static bool matches(const char *pattern, const char *text)
{
	return fnmatch(pattern, text, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

void oauth_error_set(struct oauth_error *error, const char *what, const char *code,
                     const char *description)
{
	const bool is_word = code != NULL && code[0] != '\0' && strlen(code) < sizeof error->code &&
	                     !matches("*[![:alnum:]_-]*", code);

	if (description == NULL || description[0] == '\0')
		description = is_word ? NULL : code;
	(void)snprintf(error->code, sizeof error->code, "%s", is_word ? code : "");
	(void)snprintf(error->summary, sizeof error->summary, "%s%s%s", what, is_word ? ": " : "",
	               is_word ? code : "");
	oauth_sanitize(error->summary);
	memcpy(error->detail, error->summary, sizeof error->summary);
	if (description != NULL && description[0] != '\0')
		(void)snprintf(error->detail + strlen(error->detail),
		               sizeof error->detail - sizeof error->summary, " (%.300s)",
		               description);
	oauth_sanitize(error->detail);
}

/* --- Requests -------------------------------------------------------------------------------- */

enum oauth_method oauth_choose_method(const json_t *metadata, const json_t *options,
                                      enum oauth_method preferred)
{
	const bool is_named = json_opt_str(options, "authMethod") != NULL;
	const json_t *source = is_named ? options : metadata;
	const char *member = is_named ? "authMethod" : "token_endpoint_auth_methods_supported";

	if (!oauth_lists(source, member, "client_secret_post"))
		return OAUTH_SECRET_BASIC; /* the default of RFC 8414, 2 */
	return oauth_lists(source, member, "client_secret_basic") ? preferred : OAUTH_SECRET_POST;
}

/* Some servers quote the request in their errors, decoded or not. secret may be NULL. */
static void remember_secret(struct oauth_request *request, const char *secret)
{
	char *encoded;

	if (secret == NULL || strlen(secret) < SECRET_MIN)
		return;
	encoded = curl_easy_escape(NULL, secret, 0);
	if (json_array_append_new(request->secrets, json_string_nocheck(secret)) != 0 ||
	    json_array_append_new(request->secrets, json_string_nocheck(encoded)) != 0)
		request->body.st = ST_NOMEM;
	curl_free(encoded);
}

static void append_basic_header(struct oauth_request *request,
                                const struct oauth_credentials *client)
{
	char *user = require_memory(curl_easy_escape(NULL, client->client_id, 0));
	char *password = require_memory(curl_easy_escape(NULL, client->secret, 0));
	const bool is_encoded = client->method == OAUTH_SECRET_BASIC;
	const char *sent_user = is_encoded ? user : client->client_id;
	const char *sent_password = is_encoded ? password : client->secret;
	char *pair = xasprintf("%s:%s", sent_user, sent_password);
	AUTO_BUF encoded = buf_with_limit(SIZE_MAX);
	const char *digits;

	base64_encode(&encoded, pair, strlen(pair));
	digits = buf_text(&encoded);
	if (digits == NULL)
		abort_for_lack_of_memory();
	buf_printf(&request->headers, "Authorization: Basic %s\n", digits);
	remember_secret(request, digits);
	free(pair);
	curl_free(user);
	curl_free(password);
}

static bool encode_with_method(struct oauth_request *request, enum oauth_method method)
{
	const struct oauth_credentials client = {.client_id = json_opt_str(request->client, "id"),
	                                         .secret = json_opt_str(request->client, "secret"),
	                                         .method = method};
	const char *name;
	json_t *value;

	request->method = method;
	request->is_untried[method] = false;
	buf_reset(&request->headers);
	buf_reset(&request->body);
	json_object_foreach (request->parameters, name, value) {
		form_append(&request->body, name, json_string_value(value));
		if (!matches("@(*_type|*_hint|scope|resource|audience|redirect_uri)", name))
			remember_secret(request, json_string_value(value));
	}
	remember_secret(request, client.secret);
	buf_printf(&request->headers,
	           "Content-Type: application/x-www-form-urlencoded\nAccept: application/json\n");
	if (client.secret != NULL && method != OAUTH_SECRET_POST) {
		append_basic_header(request, &client);
	} else {
		form_append(&request->body, "client_id", client.client_id);
		form_append(&request->body, "client_secret", client.secret);
	}
	return buf_text(&request->headers) != NULL && buf_status(&request->body) == ST_OK;
}

static bool needs_encoding(const char *text)
{
	return text != NULL && matches("*[![:alnum:]._~-]*", text);
}

/* Mark the methods that a client with a secret may use, and that produce different requests. */
static void list_methods(struct oauth_request *request, const struct oauth_credentials *client)
{
	const bool starts_with_basic = client->method != OAUTH_SECRET_POST;
	const bool allows_basic = starts_with_basic || client->allows_any_method;
	const bool encodings_differ =
	    needs_encoding(client->client_id) || needs_encoding(client->secret);

	request->is_untried[OAUTH_SECRET_POST] = client->allows_any_method;
	request->is_untried[OAUTH_SECRET_BASIC] =
	    allows_basic && (encodings_differ || !starts_with_basic);
	request->is_untried[OAUTH_SECRET_BASIC_UNENCODED] = allows_basic && encodings_differ;
}

bool oauth_request_encode(struct oauth_request *request, const struct oauth_credentials *client,
                          json_t *parameters, const json_t *options)
{
	const bool has_secret = client->secret != NULL && client->secret[0] != '\0';
	json_t *overrides = json_object_get(options, "tokenParams");

	oauth_request_close(request);
	buf_init(&request->headers, SIZE_MAX);
	buf_init(&request->body, SIZE_MAX);
	request->secrets = json_array();
	request->parameters = parameters;
	request->client = json_object();
	if (parameters == NULL ||
	    (overrides != NULL && json_object_update(parameters, overrides) != 0))
		return false;
	/* A setting need not be UTF-8. */
	(void)json_object_set_new(request->client, "id", json_string_nocheck(client->client_id));
	if (has_secret) {
		(void)json_object_set_new(request->client, "secret",
		                          json_string_nocheck(client->secret));
		list_methods(request, client);
	}
	return encode_with_method(request, client->method);
}

bool oauth_request_next_method(struct oauth_request *request)
{
	for (unsigned step = 1; step < OAUTH_METHODS; step++) {
		const enum oauth_method method = (request->method + step) % OAUTH_METHODS;

		if (request->is_untried[method]) {
			request->is_retry = true;
			return encode_with_method(request, method);
		}
	}
	return false;
}

void oauth_request_close(struct oauth_request *request)
{
	buf_close(&request->headers);
	buf_close(&request->body);
	json_decref(request->secrets);
	json_decref(request->parameters);
	json_decref(request->client);
	*request = (struct oauth_request){0};
}

/* --- Responses ------------------------------------------------------------------------------- */

/* Return a copy of text, which may be NULL, with each secret overwritten. The caller frees it. */
static char *redact(const struct oauth_request *request, const char *text)
{
	char *copy = text == NULL ? NULL : xstrdup(text);

	for (size_t i = 0; copy != NULL && request != NULL && i < json_array_size(request->secrets);
	     i++) {
		const char *secret = json_string_value(json_array_get(request->secrets, i));

		for (const char *at = text; (at = strstr(at, secret)) != NULL; at += strlen(secret))
			memset(copy + (at - text), '*', strlen(secret));
	}
	return copy;
}

/* Outside its OAuth handlers, a server uses the error format of its API. */
static void read_error(const struct oauth_request *request, unsigned http_status,
                       const json_t *document, struct oauth_error *ret)
{
	static const char *const members[] = {"error_description", "errorSummary", "message"};
	const char *error = json_opt_str(document, "error");
	const char *text = json_opt_str(json_object_get(document, "error"), "message");
	char *code = redact(request, error != NULL ? error : json_opt_str(document, "errorCode"));
	char *description;
	char what[64];

	for (size_t i = 0; i < ARRAY_LEN(members) && text == NULL; i++)
		text = json_opt_str(document, members[i]);
	description = redact(request, text);
	(void)snprintf(what, sizeof what, "HTTP %u%s", http_status,
	               http_status / 100 == 2 && code == NULL ? " without a usable result" : "");
	oauth_error_set(ret, what, code, description);
	free(code);
	free(description);
}

/* Atlassian reports a dead code or token as unauthorized_client, which means elsewhere that the
 * client's secret is wrong. request may be NULL. */
static bool blames_grant(const struct oauth_request *request, unsigned http_status,
                         const json_t *document)
{
	const char *description = json_get_str(document, "error_description");
	const char *code = json_get_str(document, "error");
	const bool is_refresh =
	    request != NULL && oauth_lists(request->parameters, "grant_type", "refresh_token");

	if (is_refresh && http_status == 403 && strcmp(code, "unauthorized_client") == 0)
		return true;
	return !matches("invalid_client*", code) && !matches("*client*", description) &&
	       matches("*@(refresh?token|authorization?code)*", description) &&
	       matches("*@(invalid|expired|revoked|unknown)*", description);
}

/* GitHub and Slack have codes of their own, which they send with status 200. Entra and Auth0 send
 * interaction_required and mfa_required when a policy needs a new sign-in. Auth0 rejects a client
 * with 401 access_denied, Dex a token with 400 invalid_request, and Glewlwyd with an empty 400. */
static enum oauth_outcome classify_error(unsigned http_status, const char *code, bool is_page)
{
	if (http_status == 502 || http_status == 504) /* a proxy has given up on the server */
		return OAUTH_UNCERTAIN;
	if (http_status >= 500 || http_status == 429 ||
	    matches("@(temporarily_unavailable|server_error|slow_down|too_many_requests)", code))
		return OAUTH_UNAVAILABLE;
	if (matches("@(invalid_grant|bad_refresh_token|invalid_refresh_token|bad_verification_code|"
	            "@(interaction|login|consent|account_selection|mfa|mfa_registration)_required)",
	            code))
		return http_status == 401 ? OAUTH_REJECTED : OAUTH_REFUSED;
	if (matches("@(token_revoked|token_expired|expired_token|account_inactive|password_leaked)",
	            code))
		return OAUTH_REJECTED;
	if (http_status == 401 && matches("@(invalid|expired)_@(token|code)", code))
		return OAUTH_REJECTED;
	if (http_status == 401 || matches("*_client?(_id|_secret|_credentials)", code))
		return OAUTH_BAD_CLIENT;
	return (http_status == 400 && !is_page) || matches("@(access_denied|invalid_token)", code)
	           ? OAUTH_REJECTED
	           : OAUTH_UNAVAILABLE;
}

/* A token goes into a header, so only the characters of RFC 6749, A.12 are accepted. */
static const char *find_token(const json_t *tokens, const char *name)
{
	const char *text = json_opt_str(tokens, name);
	size_t len = 0;

	while (text != NULL && text[len] >= ' ' && text[len] <= '~')
		len++;
	return len > 0 && text[len] == '\0' ? text : NULL;
}

static void read_tokens(struct oauth_response *response, json_t *tokens)
{
	const json_t *expires_in = json_object_get(tokens, "expires_in");
	/* Microsoft's v1 endpoints, among others, send a string. */
	const double seconds = json_is_string(expires_in)
	                           ? strtod(json_string_value(expires_in), NULL)
	                           : json_number_value(expires_in);
	const int64_t lifetime_ms =
	    seconds > 0 && seconds < LIFETIME_MAX_S ? (int64_t)(seconds * 1000) : 0;

	response->tokens = json_incref(tokens);
	response->access_token = find_token(tokens, "access_token");
	response->refresh_token = find_token(tokens, "refresh_token");
	response->lifetime_ms = lifetime_ms;
	response->renew_after_ms =
	    lifetime_ms - (lifetime_ms / 4 < RENEW_MARGIN_MS ? lifetime_ms / 4 : RENEW_MARGIN_MS);
}

struct oauth_response oauth_response_read(const struct oauth_request *request, unsigned http_status,
                                          struct bytes_view body)
{
	struct oauth_response response = {.outcome = OAUTH_ISSUED};
	json_auto_t *document = oauth_parse_document(body);
	/* Slack nests the user's tokens. Any at the top level then belong to a bot. */
	json_t *nested = json_object_get(document, "authed_user");
	json_t *tokens = find_token(nested, "access_token") != NULL ? nested : document;

	if (http_status / 100 == 2 && find_token(tokens, "access_token") != NULL) {
		read_tokens(&response, tokens);
	} else {
		read_error(request, http_status, document, &response.error);
		response.outcome = classify_error(http_status, response.error.code,
		                                  document == NULL && body.len > 0);
	}
	if (response.outcome == OAUTH_BAD_CLIENT && blames_grant(request, http_status, document))
		response.outcome = OAUTH_REJECTED;
	return response;
}

struct oauth_response oauth_response_missing(const char *failure, bool sent)
{
	struct oauth_response response = {.outcome = sent ? OAUTH_UNCERTAIN : OAUTH_UNAVAILABLE};

	oauth_error_set(&response.error, failure, NULL, NULL);
	return response;
}

int64_t oauth_wait_ms(unsigned http_status, int64_t retry_after_ms)
{
	if (http_status < 400)
		return 0;
	return retry_after_ms < OAUTH_WAIT_MAX_MS ? retry_after_ms : OAUTH_WAIT_MAX_MS;
}

bool oauth_request_retry(struct oauth_request *request, struct oauth_response *response)
{
	if (request->is_retry && response->outcome == OAUTH_REFUSED)
		response->outcome = OAUTH_REJECTED;
	if (response->outcome != OAUTH_BAD_CLIENT)
		return false;
	if (!request->is_retry)
		request->first_rejection = response->error;
	response->error = request->first_rejection;
	if (!oauth_request_next_method(request))
		return false;
	response->outcome = OAUTH_UNAVAILABLE;
	return true;
}
