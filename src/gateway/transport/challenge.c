#include "gateway/transport/challenge.h"

#include <stdio.h>
#include <string.h>

#include "gateway/auth/resource_server.h"
#include "gateway/core/state.h"
#include "gateway/transport/rejection.h"
#include "gateway/transport/request.h"
#include "lib/http/head.h"
#include "lib/http/response.h"

static void send_bearer_challenge(struct mcp_request *request, unsigned http_status,
                                  const char *error, const char *reason)
{
	char message[512] = "Authentication required. Send the header Authorization: Bearer TOKEN";
	char challenge[64] = "Bearer";
	const struct rejection rejection = {.form = REJECTION_TEXT,
	                                    .http_status = http_status,
	                                    .cause = message,
	                                    .challenge = challenge};

	if (error != NULL) {
		(void)snprintf(challenge, sizeof challenge, "Bearer error=\"%s\"", error);
		(void)snprintf(message, sizeof message, "Authentication failed: %s", reason);
	}
	rejection_send(request, NULL, &rejection);
}

/* Clients show the description in the body to the user. */
static void send_oauth_challenge(struct mcp_request *request, unsigned http_status,
                                 const char *error, const char *reason)
{
	AUTO_BUF challenge = buf_with_limit(HTTP_HEAD_MAX);
	struct rejection rejection = {.form = REJECTION_OAUTH_ERROR,
	                              .http_status = http_status,
	                              .cause = reason,
	                              .oauth_error = error};

	if (error == NULL) {
		rejection.oauth_error = "unauthorized";
		rejection.cause = "authentication required: log in with OAuth, and send the "
		                  "header Authorization: Bearer TOKEN";
	}
	oauth_put_challenge(&request->auth, &challenge, error, rejection.cause);
	rejection.challenge = buf_text(&challenge) == NULL ? "Bearer" : buf_text(&challenge);
	rejection_send(request, NULL, &rejection);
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
	char cause[512];
	const struct rejection rejection = {.http_status = 503,
	                                    .rpc_code = RPC_REJECTED,
	                                    .cause = cause,
	                                    .advice = "try another node",
	                                    .retry_after_s = 1};

	(void)snprintf(cause, sizeof cause, "the credential cannot be verified: %s",
	               request->auth.reason);
	rejection_send(request, NULL, &rejection);
}

static void send_closed(struct mcp_request *request)
{
	const struct rejection rejection = {.http_status = 503,
	                                    .rpc_code = RPC_REJECTED,
	                                    .cause = AUTH_CLOSED,
	                                    .advice = "try again later"};

	rejection_send(request, NULL, &rejection);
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
	else if (auth_is_closed(request->gateway))
		send_closed(request);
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

	/* MCP requires 403 for these, and an earlier attempt had the same headers. */
	if (result == AUTH_BAD_HOST_OR_ORIGIN)
		request->content = CONTENT_OTHER;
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
