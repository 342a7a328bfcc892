#include "auth/authorization_server/token_form.h"

#include <string.h>

#include "auth/authorization_server/authorize.h"
#include "lib/web/form.h"

static bool read_optional(struct http_text body, const char *name, char *ret, size_t cap)
{
	const enum status st = form_field(body, name, ret, cap);

	return st == ST_OK || st == ST_NOT_FOUND;
}

/* A token of another kind than the field's is as wrong as any other text. */
static struct token_error read_token(struct http_text body, const char *field,
                                     enum login_token_kind kind, struct token_request *ret)
{
	char text[LOGIN_TOKEN_SIZE];
	const enum status st = form_field(body, field, text, sizeof text);

	if (st != ST_OK && st != ST_LIMIT)
		return (struct token_error){"invalid_request",
		                            "the code or token is missing or repeated"};
	if (!login_token_parse(text, strlen(text), &ret->token) ||
	    (ret->token.kind != kind && !(ret->revoke && ret->token.kind == LOGIN_ACCESS_TOKEN)))
		return (struct token_error){"invalid_grant",
		                            "the code or token is malformed or of the wrong kind"};
	return (struct token_error){NULL, NULL};
}

struct token_error token_form_parse(struct http_text body, bool revoke, const char *base_url,
                                    struct token_form *ret)
{
	char grant_type[sizeof "authorization_code"];
	enum status st;

	ret->request = (struct token_request){.revoke = revoke,
	                                      .client_id = ret->client_id,
	                                      .redirect_uri = ret->redirect_uri,
	                                      .code_verifier = ret->code_verifier,
	                                      .resource = ret->resource};
	ret->resource[0] = '\0';
	if (!read_optional(body, "client_id", ret->client_id, sizeof ret->client_id) ||
	    !read_optional(body, "redirect_uri", ret->redirect_uri, sizeof ret->redirect_uri) ||
	    !read_optional(body, "code_verifier", ret->code_verifier, sizeof ret->code_verifier))
		return (struct token_error){
		    "invalid_request",
		    "client_id, redirect_uri or code_verifier is repeated, not UTF-8, "
		    "or longer than 8191, 2047 or 128 bytes respectively"};
	if (revoke)
		return read_token(body, "token", LOGIN_REFRESH_TOKEN, &ret->request);
	st = form_field(body, "grant_type", grant_type, sizeof grant_type);
	if (st != ST_OK && st != ST_LIMIT)
		return (struct token_error){"invalid_request",
		                            "send one grant_type in a body of the type "
		                            "application/x-www-form-urlencoded"};
	if (strcmp(grant_type, "authorization_code") != 0 &&
	    strcmp(grant_type, "refresh_token") != 0)
		return (struct token_error){"unsupported_grant_type",
		                            "use authorization_code or refresh_token"};
	if (ret->client_id[0] == '\0')
		return (struct token_error){"invalid_request", "the body has no client_id"};
	if (!authorization_read_resource(body, base_url, ret->resource))
		return (struct token_error){"invalid_target",
		                            "resource is not one MCP endpoint of this server"};
	return strcmp(grant_type, "refresh_token") == 0
	           ? read_token(body, "refresh_token", LOGIN_REFRESH_TOKEN, &ret->request)
	           : read_token(body, "code", LOGIN_CODE, &ret->request);
}

struct token_error token_error_of(const struct exchange *exchange)
{
	static const char *const codes[] = {[OUTCOME_INVALID_GRANT] = "invalid_grant",
	                                    [OUTCOME_INVALID_TARGET] = "invalid_target",
	                                    [OUTCOME_UNAVAILABLE] = TOKEN_UNAVAILABLE};

	return (struct token_error){codes[exchange->outcome], exchange->reason};
}

unsigned token_response_status(struct token_error error, bool revoke)
{
	if (error.code == NULL || (revoke && strcmp(error.code, "invalid_grant") == 0))
		return 200;
	return strcmp(error.code, TOKEN_UNAVAILABLE) == 0 ? 503 : 400;
}

json_t *token_response_body(struct token_error error, bool revoke, const struct exchange *exchange,
                            int64_t now_ms)
{
	char access[LOGIN_TOKEN_SIZE];
	char refresh[LOGIN_TOKEN_SIZE];
	int64_t lifetime_s;

	if (token_response_status(error, revoke) != 200)
		return json_pack("{s:s, s:s}", "error", error.code, "error_description",
		                 error.description);
	if (revoke)
		return json_object();
	login_token_format(&exchange->tokens.access, access);
	login_token_format(&exchange->tokens.refresh, refresh);
	lifetime_s = (exchange->tokens.expires_ms - now_ms) / 1000;
	return json_pack("{s:s, s:s, s:I, s:s}", "access_token", access, "token_type", "Bearer",
	                 "expires_in", (json_int_t)(lifetime_s > 0 ? lifetime_s : 1),
	                 "refresh_token", refresh);
}
