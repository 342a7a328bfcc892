/* Restart IDs: SSE event IDs that contain a read-only request, so that its client can resume the
 * response at any node although the call has no journal. Performs no I/O.
 *
 *   r-OWNER-REQUEST_SUFFIX
 *
 * OWNER is the node process that runs the call, in hexadecimal. REQUEST is the client's own message
 * in Base64, and SUFFIX makes the ID unique. A GET with such a Last-Event-ID is processed like a
 * POST of REQUEST with the new credential, so nothing in the ID needs to be trusted.
 *
 * A journal would triple the CPU time of such a call, and merely delaying it would lose failover
 * for clients whose load balancer does not retry. The price is that a call whose connection breaks
 * in its first second runs again, even if its owner is alive, with a new request ID and against the
 * caller's limits. A cancellation ends both attempts, but not one that starts after it. An attempt
 * that waits for input without a client is stopped once another has one, so the user may be asked
 * twice. */
#ifndef GATEWAY_TRANSPORT_RESTART_H
#define GATEWAY_TRANSPORT_RESTART_H

#include <stdint.h>

#include "gateway/core/session.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "mcp/sse.h"

struct http_head;
struct http_response;

/* Largest request, in bytes, that gets a restart ID. The ID then stays below 2 kB, a quarter of
 * what common proxies accept in a header. */
enum { RESTART_BODY_MAX = 1500 };

/* An event ID of neither a journal nor a session stream. A client that resumes from it gets 405,
 * and stops trying. */
static const struct sse_event_id final_event_id = {MCP_STREAM_JOURNAL_BIT - 1, 1, -1};

/* A decoded restart ID. */
struct restart {
	bool active; /* the request has one */
	uint64_t owner;
	struct buf body; /* the request to restart, not validated */
};

/* Decode the Last-Event-ID header into *ret, which must be zeroed, and return ret->active. The
 * caller closes ret->body in either case. */
bool restart_parse(const struct http_head *head, struct restart *ret);

/* Append to b a priming event with the restart ID of a JSON-RPC request that the node process
 * `owner` is running. suffix is random. Returns false if out of memory. */
bool restart_put_event(struct buf *b, json_t *request, uint64_t owner, uint32_t suffix);

/* Append to b the event that replaces an HTTP response to a restarted request, whose client expects
 * a stream. A temporary rejection becomes a request to reconnect, with a random suffix. Returns
 * false for any other HTTP error, and if out of memory. */
bool restart_put_response(struct buf *b, const struct restart *restart,
                          const struct http_response *response, uint32_t suffix);

#endif
