#include "mcp/client/http_errors.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "mcp/client/internal.h"
#include "mcp/jsonrpc.h"

void http_error_describe(unsigned code, char ret[MCP_HTTP_REASON_MAX])
{
	const char *hint = code == 401   ? ": the upstream rejected the configured credentials"
	                   : code == 403 ? ": the configured credentials do not permit this request"
	                   : code == 404 ? ": there is no MCP server at this URL"
	                   : code / 100 == 3 ? ": redirect not followed; configure the final URL"
	                                     : "";

	(void)snprintf(ret, MCP_HTTP_REASON_MAX, "HTTP %u%s", code, hint);
}

void http_error_quote(const struct http_error_redactor *redactor, unsigned code,
                      const char *message, char ret[MCP_HTTP_REASON_MAX])
{
	char excerpt[400 + 1];

	redact_excerpt(redactor->redact, redactor->arg, message, strlen(message), excerpt,
	               sizeof excerpt);
	(void)snprintf(ret, MCP_HTTP_REASON_MAX, "HTTP %u: %s", code, excerpt);
}

bool http_error_has_id(struct bytes_view body, const json_t *id)
{
	json_t *envelope = rpc_parse_envelope(body.at, body.len);
	const json_t *found = json_object_get(envelope, "id");
	const uint64_t number = client_read_own_id(found);
	/* Without the memory to find out, assume that it does. */
	const bool matches = envelope == NULL || json_equal(found, id) == 1 ||
	                     (number != 0 && number == client_read_own_id(id));

	json_decref(envelope);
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

bool http_error_suggests_expiry(unsigned code, const char *message)
{
	return code == 404 || (code == 400 && message != NULL &&
	                       (strcasestr(message, "session") != NULL ||
	                        strcasestr(message, "initialized") != NULL));
}

bool http_error_is_outage(unsigned code)
{
	return code == 408 || code == 429 || code > 501;
}

bool http_error_suggests_legacy_sse(unsigned code, json_int_t error)
{
	/* An MCP 2026-07-28 server has no handshake and rejects initialize with one of these
	 * errors. */
	const bool modern = error == RPC_METHOD_NOT_FOUND || error == RPC_INVALID_PARAMS ||
	                    error == RPC_HEADER_MISMATCH || error == RPC_UNSUPPORTED_VERSION;

	return !modern && (code == 400 || code == 404 || code == 405);
}

bool http_error_redirects_request(unsigned code)
{
	return code == 307 || code == 308;
}

bool http_error_leaves_outcome_unknown(unsigned code, const json_t *body, bool has_id, bool started)
{
	const bool has_error =
	    json_is_string(json_object_get(json_object_get(body, "error"), "message"));

	if (code == 500 && has_id && has_error)
		return false;
	return started || (has_id && !has_error) ||
	       (code / 100 != 4 && !http_error_redirects_request(code));
}
