#include "mcp/client/session_check.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "mcp/client/http_errors.h"
#include "mcp/jsonrpc.h"

/* A larger response is not examined. An error may quote the session ID. */
enum { ERROR_BODY_MAX = 2048 + MCP_HTTP_SESSION_ID_MAX };

/* What a response shows about the session. */
struct evidence {
	bool failed;        /* in a way that a lost session could cause */
	bool names_session; /* its error text is about a session */
};

static struct evidence examine(unsigned code, struct bytes_view body)
{
	char text[ERROR_BODY_MAX];
	const size_t len = body.len < sizeof text ? body.len : 0;
	struct evidence found = {.failed = code >= 400 && !http_error_is_outage(code)};
	const json_t *error;
	json_auto_t *root = NULL;

	if (len > 0)
		memcpy(text, body.at, len);
	text[len] = '\0';
	if (!found.failed && (code / 100 != 2 || strstr(text, "\"error\"") == NULL))
		return found;
	root = json_loads(text, 0, NULL);
	error = json_object_get(root, "error");
	found.names_session =
	    http_error_names_session(found.failed ? text : json_opt_str(error, "message"));
	found.failed = found.names_session ||
	               (found.failed && json_get_int(error, "code") != RPC_METHOD_NOT_FOUND);
	return found;
}

bool session_check_is_needed(unsigned code, struct bytes_view body)
{
	return examine(code, body).failed;
}

json_t *session_check_request(enum session_check_step step, uint64_t number, const char *version,
                              bool lists_tools)
{
	char id[40];

	(void)snprintf(id, sizeof id, "session-check-%" PRIx64, number);
	if (step == SESSION_CHECK_DELETE)
		return NULL;
	if (step == SESSION_CHECK_INITIALIZE)
		return json_pack("{s:s, s:s, s:s, s:{s:s, s:{}, s:{s:s, s:s}}}", "jsonrpc", "2.0",
		                 "id", id, "method", "initialize", "params", "protocolVersion",
		                 version, "capabilities", "clientInfo", "name", "erlmcp", "version",
		                 ERLMCP_VERSION);
	/* Some servers do not implement ping. */
	return json_pack("{s:s, s:s, s:s, s:{}}", "jsonrpc", "2.0", "id", id, "method",
	                 step == SESSION_CHECK_CONFIRM && lists_tools ? "tools/list" : "ping",
	                 "params");
}

enum session_check_step session_check_next(enum session_check_step step, unsigned code,
                                           struct bytes_view body, bool legacy)
{
	const struct evidence found = examine(code, body);
	/* With these, "session" can also mean a login. */
	const bool denied = code == 401 || code == 403;

	if (step == SESSION_CHECK_DELETE)
		return SESSION_CHECK_CONFIRM;
	if (step == SESSION_CHECK_INITIALIZE)
		return code / 100 == 2 && !found.failed ? SESSION_CHECK_DELETE : SESSION_CHECK_KEEP;
	if (!found.failed)
		return SESSION_CHECK_KEEP;
	if (legacy)
		return found.names_session || (code < 500 && !denied) ? SESSION_CHECK_LOST
		                                                      : SESSION_CHECK_KEEP;
	return step == SESSION_CHECK_CONFIRM || (found.names_session && code / 100 == 4 && !denied)
	           ? SESSION_CHECK_LOST
	           : SESSION_CHECK_INITIALIZE;
}
