/* If the HTTP response to a call has only an error without an ID, the client gets that error's
 * message. With status 200, a mutating call also reports "Outcome unknown". */
#include "mcp/client/http_errors.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "lib/base/printable.h"
#include "lib/base/url.h"
#include "mcp/client/client.h"
#include "mcp/jsonrpc.h"

#define WHITESPACE      " \t\r\n"
#define CREDENTIAL_KEYS "\"headers\", \"tokenFile\" or \"oauth\""

static bool is_markup(struct bytes_view body)
{
	size_t start = 0;

	while (start < body.len &&
	       memchr(WHITESPACE, body.at[start], sizeof WHITESPACE - 1) != NULL)
		start++;
	return start < body.len && body.at[start] == '<';
}

static const char *likely_cause(const struct http_error *error)
{
	if (error->code == 401 && error->anonymous)
		return error->names_login
		           ? ": the upstream needs an OAuth login; add \"oauth\": {} to its entry, "
		             "which requires sign-in and an unshared \"state\", or configure a "
		             "token with " CREDENTIAL_KEYS
		           : ": the upstream needs credentials; configure " CREDENTIAL_KEYS;
	if (error->code == 401)
		return error->names_login ? ": the upstream rejected the configured credentials; "
		                            "it expects an OAuth access token"
		                          : ": the upstream rejected the configured credentials";
	if (error->code == 403 && is_markup(error->body))
		return ": the response is a web page, so a firewall or proxy in front of the "
		       "upstream may have blocked this request";
	if (error->code == 403)
		return error->anonymous ? ": access is denied, and no credentials are configured"
		                        : ": the configured credentials do not permit this request";
	if (error->code == 404 && !error->is_optional)
		return ": there is no MCP server at this URL";
	return error->code / 100 == 3 ? ": redirect not followed; configure the final URL" : "";
}

static void describe(const struct http_error_redactor *redactor, const struct http_error *error,
                     const char *cause, char ret[MCP_HTTP_REASON_MAX])
{
	char excerpt[200 + 1];
	const char *start;
	size_t len;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	redact_excerpt(redactor->redact, redactor->arg, (const char *)error->body.at,
	               error->body.len, excerpt, sizeof excerpt);
	for (len = strlen(excerpt); len > 0 && strchr(WHITESPACE, excerpt[len - 1]) != NULL; len--)
		excerpt[len - 1] = '\0';
	start = excerpt + strspn(excerpt, WHITESPACE);
	if (*start != '\0' && !is_markup(error->body)) {
		buf_printf(&text, "%s", cause[0] == '\0' ? ": " : ". Response: ");
		printable_one_line(&text, start);
	}
	(void)snprintf(ret, MCP_HTTP_REASON_MAX, "HTTP %u%s%s", error->code, cause,
	               buf_text(&text) == NULL ? "" : buf_text(&text));
}

void http_error_describe(const struct http_error_redactor *redactor, const struct http_error *error,
                         char ret[MCP_HTTP_REASON_MAX])
{
	describe(redactor, error, likely_cause(error), ret);
}

void http_error_describe_expiry(const struct http_error_redactor *redactor, unsigned code,
                                struct bytes_view body, char ret[MCP_HTTP_REASON_MAX])
{
	describe(redactor, &(struct http_error){.code = code, .body = body},
	         ": the upstream session has expired", ret);
}

void http_error_quote(const struct http_error_redactor *redactor, unsigned code,
                      const char *message, char ret[MCP_HTTP_REASON_MAX])
{
	char excerpt[400 + 1];

	redact_excerpt(redactor->redact, redactor->arg, message, strlen(message), excerpt,
	               sizeof excerpt);
	(void)snprintf(ret, MCP_HTTP_REASON_MAX, "HTTP %u: %s", code, excerpt);
}

void http_error_suggest_transport(const struct http_error_redactor *redactor, unsigned code,
                                  const char *message, enum mcp_http_kind kind,
                                  char ret[MCP_HTTP_REASON_MAX])
{
	char excerpt[200 + 1] = "";

	if (message != NULL)
		redact_excerpt(redactor->redact, redactor->arg, message, strlen(message), excerpt,
		               sizeof excerpt);
	(void)snprintf(ret, MCP_HTTP_REASON_MAX,
	               "HTTP %u: %s%s\"url\" is wrong, or the server uses %s; remove \"type\" from "
	               "its entry, so that both transports are tried",
	               code, excerpt, excerpt[0] == '\0' ? "" : "; ",
	               kind == MCP_HTTP_LEGACY_SSE ? "Streamable HTTP" : "the older SSE transport");
}

bool http_error_has_id(struct bytes_view body, const json_t *id)
{
	json_auto_t *envelope = rpc_parse_envelope(body.at, body.len);
	/* If the body cannot be decoded, assume that it does. */
	const bool matches =
	    envelope == NULL || mcp_client_id_answers(json_object_get(envelope, "id"), id);

	return id != NULL && matches;
}

bool http_error_is_unknown_session(unsigned code, const char *message)
{
	static const char prefix[] = "Bad Request: ";

	if (code == 404)
		return true;
	if (message == NULL)
		return false;
	if (strncasecmp(message, prefix, sizeof prefix - 1) == 0)
		message += sizeof prefix - 1;
	return strcasecmp(message, "No valid session ID provided") == 0 ||
	       strcasecmp(message, "Invalid or missing session ID") == 0 ||
	       strcasecmp(message, "Server not initialized") == 0;
}

bool http_error_names_session(const char *text)
{
	return text != NULL &&
	       (strcasestr(text, "session") != NULL || strcasestr(text, "initialized") != NULL);
}

bool http_error_suggests_expiry(unsigned code, const char *message)
{
	return code == 404 || (code == 400 && http_error_names_session(message));
}

bool http_error_is_outage(unsigned code)
{
	return code == 408 || code == 429 || code > 501;
}

bool http_error_suggests_legacy_sse(unsigned code, json_int_t error)
{
	/* An MCP 2026-07-28 server has no handshake and rejects initialize with one of these
	 * errors. */
	const bool sessionless = error == RPC_METHOD_NOT_FOUND || error == RPC_INVALID_PARAMS ||
	                         error == RPC_HEADER_MISMATCH || error == RPC_UNSUPPORTED_VERSION;

	return !sessionless && (code == 400 || code == 404 || code == 405);
}

bool http_error_redirects_request(unsigned code)
{
	return code == 307 || code == 308;
}

bool http_error_leaves_outcome_unknown(unsigned code, const json_t *body, bool has_id, bool started)
{
	const bool has_error =
	    payload_type(json_object_get(json_object_get(body, "error"), "message")) == JSON_STRING;

	if (code == 500 && has_id && has_error)
		return false;
	if (started || (has_id && !has_error))
		return true;
	return code / 100 != 4 && !http_error_redirects_request(code);
}

/* Append only the scheme, host and port of url, because its other parts may hold credentials. */
static void append_origin(struct buf *b, const char *url)
{
	struct url parsed;

	if (url_parse(url, &parsed))
		buf_printf(b, "%.*s://%.*s", (int)parsed.written.scheme.len, url,
		           (int)parsed.written.host_and_port.len, parsed.written.host_and_port.at);
	else
		buf_printf(b, "an invalid URL");
}

void http_error_describe_endpoint(const char *endpoint, const char *url, struct buf *ret)
{
	buf_printf(ret, "SSE endpoint event points to ");
	append_origin(ret, endpoint);
	buf_printf(ret, " instead of the origin ");
	append_origin(ret, url);
	buf_printf(ret, "; correct \"url\" or the server's public URL");
}
