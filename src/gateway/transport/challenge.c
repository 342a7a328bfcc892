#include "gateway/transport/challenge.h"

#include <stdio.h>
#include <string.h>

#include "gateway/auth/resource_server.h"
#include "gateway/core/state.h"
#include "gateway/transport/request.h"
#include "lib/http/head.h"
#include "lib/http/response.h"

static void send_challenge(struct mcp_request *request, unsigned http_status, const char *challenge,
                           const char *content_type, const char *body)
{
	const struct http_field fields[] = {
	    {"WWW-Authenticate", challenge},
	    {"Access-Control-Allow-Origin", "*"},
	    {"Access-Control-Expose-Headers", "WWW-Authenticate, X-Request-Id"},
	    {NULL, NULL},
	};

	request_respond(request, &(struct http_response){.code = http_status,
	                                                 .content_type = content_type,
	                                                 .headers = fields,
	                                                 .body = body,
	                                                 .len = strlen(body)});
}

static void send_bearer_challenge(struct mcp_request *request, unsigned http_status,
                                  const char *error, const char *reason)
{
	char message[512] = "Authentication required. Send the header Authorization: Bearer TOKEN";
	char challenge[64] = "Bearer";
	char body[sizeof message + 128];
	AUTO_BUF quoted = {0};

	if (error != NULL) {
		(void)snprintf(challenge, sizeof challenge, "Bearer error=\"%s\"", error);
		(void)snprintf(message, sizeof message, "Authentication failed: %s", reason);
	}
	(void)snprintf(body, sizeof body, "%s\n", request_quote_id(request, &quoted, message));
	send_challenge(request, http_status, challenge, "text/plain; charset=utf-8", body);
}

/* The body has the format of RFC 6749, 5.2, which clients show to the user. */
static void send_oauth_challenge(struct mcp_request *request, unsigned http_status,
                                 const char *error, const char *reason)
{
	const char *description = error != NULL
	                              ? reason
	                              : "authentication required: log in with OAuth, and send the "
	                                "header Authorization: Bearer TOKEN";
	AUTO_BUF challenge = buf_with_limit(HTTP_HEAD_MAX);
	AUTO_BUF quoted = {0};
	char body[512];

	oauth_put_challenge(&request->auth, &challenge, error, description);
	(void)snprintf(body, sizeof body,
	               "{\"error\":\"%.32s\",\"error_description\":\"%.400s\"}\n",
	               error == NULL ? "unauthorized" : error,
	               request_quote_id(request, &quoted, description));
	send_challenge(request, http_status,
	               buf_text(&challenge) == NULL ? "Bearer" : buf_text(&challenge),
	               "application/json", body);
}

/* error is a code of RFC 6750, 3.1, or NULL if the request has no credential. */
static void reject_token(struct mcp_request *request, unsigned http_status, const char *error,
                         const char *reason)
{
	if (request->gateway->config.protected_resource != NULL)
		send_oauth_challenge(request, http_status, error, reason);
	else
		send_bearer_challenge(request, http_status, error, reason);
}

/* The delay is short because the retry may reach another node. */
static void send_unverifiable(struct mcp_request *request)
{
	char reason[512];
	struct buf text = buf_with_limit(SIZE_MAX);

	(void)snprintf(reason, sizeof reason,
	               "cannot verify the credential: %s; this attempt was not executed: try "
	               "another node%s",
	               request->auth.reason, request_resend_warning(request));
	request_put_error(request, &text, NULL, RPC_REJECTED, reason, NULL);
	request_send_buf(request, 503, &(struct http_field){"Retry-After", "1"}, &text);
}

void challenge_send(struct mcp_request *request, enum auth_result result)
{
	const char *reason = request->auth.reason;

	if (result == AUTH_BAD_TOKEN)
		reject_token(request, 401, reason == NULL ? NULL : "invalid_token", reason);
	else if (result == AUTH_INSUFFICIENT_SCOPE)
		reject_token(request, 403, "insufficient_scope",
		             "the token lacks a scope that this request needs");
	else if (result == AUTH_BLOCKED)
		request_send_error(request, 403, NULL, RPC_REJECTED, reason);
	else
		send_unverifiable(request);
}

/* The origin has already been checked. The requested headers are echoed because tools define their
 * own Mcp-Param-* names, and the wildcard does not cover Authorization (Fetch, "CORS protocol"). */
static void send_preflight_response(struct mcp_request *request)
{
	const struct http_text *requested =
	    http_header(request->head, "access-control-request-headers");
	char allowed[HTTP_HEAD_MAX] = "";
	const struct http_field fields[] = {
	    {"Access-Control-Allow-Origin", "*"},
	    {"Access-Control-Allow-Methods", "GET, POST, DELETE"},
	    {"Access-Control-Allow-Headers", allowed},
	    {"Access-Control-Max-Age", "86400"},
	    {NULL, NULL},
	};
	struct http_response http = {.code = 204, .headers = fields};

	if (requested != NULL)
		(void)snprintf(allowed, sizeof allowed, "%.*s", (int)requested->len, requested->at);
	request_respond(request, &http);
}

void challenge_send_initial(struct mcp_request *request, enum auth_result result)
{
	const char *malformed =
	    result == AUTH_BAD_TOKEN ? auth_find_syntax_error(request->head) : NULL;

	if (result < AUTH_PENDING)
		send_preflight_response(request);
	else if (result == AUTH_REMOTE_DENIED || result == AUTH_BAD_HOST_OR_ORIGIN)
		request_send_error(request, 403, NULL, RPC_REJECTED,
		                   auth_explain_forbidden(result, request->head));
	else if (malformed != NULL)
		reject_token(request, 400, "invalid_request", malformed);
	else
		challenge_send(request, result);
}
