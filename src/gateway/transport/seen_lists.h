/* Records in a session which version of each list (catalog/list_version.h) its client holds. That
 * decides whether the client is told to list again when it reopens its stream without an event ID.
 * HTTP thread only.
 *
 * A notification proves nothing, because it may be lost with its node. So a session has an initial
 * version, which stands for each list until the client fetches another version of that list. That
 * takes one write for each change and list, and no response waits for it.
 *
 * A client with priming events gets its initial version with its first stream, so that sessions
 * without a stream cost nothing. Any other gets it when it initializes.
 *
 * A list counts as changed if its version is absent, or from before a restore or recovery. Nothing
 * is recorded before STATE_VERSION_0_12, because older nodes serve lists without recording them. */
#ifndef GATEWAY_TRANSPORT_SEEN_LISTS_H
#define GATEWAY_TRANSPORT_SEEN_LISTS_H

#include "gateway/core/session.h"
#include "mcp/catalog.h"
#include "mcp/protocol.h"

struct mcp_request;

/* Call this when an initialize request has created a session, before responding. */
void seen_lists_on_initialize(const struct mcp_request *request, const struct session_id *session,
                              enum mcp_version version);

/* Call this before responding with a page of a list. The request must be in PHASE_DISPATCH. */
void seen_lists_on_list(const struct mcp_request *request, enum catalog_kind kind,
                        bool is_first_page);

/* Call this when a GET without an event ID opens the stream of a stored session. Returns a bit
 * (1 << kind) for each list that the client must be told to fetch again. */
unsigned seen_lists_on_stream(const struct mcp_request *request, struct ipc_session stored);

#endif
