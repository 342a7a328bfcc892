/* Finding out whether an error from an HTTP upstream means that it has lost the session. No I/O.
 *
 * Servers report an unknown session with almost any status and text, including those of a failed
 * tool or of rejected credentials. Replacing a session that still exists would lose its state. The
 * check therefore sends requests that have no effect on the session:
 *
 *   1. ping. If it succeeds, the error concerned only the original request.
 *   2. initialize. If it fails too, the server or the credentials are at fault.
 *   3. DELETE of the session that this created.
 *   4. A request that has worked before. If it fails, the session is lost.
 *
 * The check cannot show when the session was lost, so it permits no resend. */
#ifndef MCP_CLIENT_SESSION_CHECK_H
#define MCP_CLIENT_SESSION_CHECK_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"

enum { SESSION_CHECK_TIMEOUT_MS = 3000 /* per request; the session is kept if it expires */ };

/* The request that a check sends next, or its result. */
enum session_check_step {
	SESSION_CHECK_KEEP, /* result: nothing shows that the session is lost */
	SESSION_CHECK_LOST, /* result */
	SESSION_CHECK_PING,
	SESSION_CHECK_INITIALIZE, /* sent outside the session */
	SESSION_CHECK_DELETE,     /* likewise */
	SESSION_CHECK_CONFIRM,
};

/* Whether a complete response that is not an SSE stream calls for a check. */
bool session_check_is_needed(unsigned code, struct bytes_view body);

/* Return the JSON-RPC request of a step as a new object, or NULL for SESSION_CHECK_DELETE or if
 * `version`, the session's protocol version, is not UTF-8. `number` makes its ID unique, and
 * lists_tools is true if tools/list has succeeded in the session. */
json_t *session_check_request(enum session_check_step step, uint64_t number, const char *version,
                              bool lists_tools);

/* Return the step that follows the response to `step`. `code` is 0 if there was none, and `body` is
 * the HTTP body or the SSE event with the response. An HTTP+SSE session (`legacy`) is judged by the
 * ping alone. */
enum session_check_step session_check_next(enum session_check_step step, unsigned code,
                                           struct bytes_view body, bool legacy);

#endif
