#include "mcp/client/http_errors.h"

#include <stdio.h>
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
