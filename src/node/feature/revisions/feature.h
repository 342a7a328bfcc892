/* The node's side of `erlmcp-admin apply`, `rollback`, `history`, `show` and `diff`.
 *
 * A command sends an ID and a request over the control socket or, with the cookie, to
 * erlmcp_config:request/2. There is deliberately no other way in, because an upstream is code. It
 * then polls with that ID and an empty request, so that each side notices if the other disappears.
 *
 * A request is a JSON object with "action" and, optionally, "servers", "rules", "target", "force",
 * "dry_run", "if_revision", "if_fingerprint", "message", "operator" and "invalid", the reason why
 * the command could not parse a file. The response is {} for an unknown ID, {"pending":
 * true, "progress": TEXT}, or the members of a struct revision_change_result with "unchecked" or
 * "history". gateway/revision/inspect.h describes `show` and `diff`. */
#ifndef NODE_FEATURE_REVISIONS_FEATURE_H
#define NODE_FEATURE_REVISIONS_FEATURE_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"

struct frontend_request;

/* Handle TO_FRONTEND_REVISION. The payload is a struct api_caller, the command's ID and its
 * request, and the reply is the response without "unchecked". HTTP thread only. */
void revisions_on_request(struct frontend_request *message);

/* Cancel the changes whose commands have stopped polling. Call it on each iteration of the node's
 * loop, with the monotonic time. */
void revisions_cancel_abandoned(int64_t now_us);

/* Handle the payload of TO_NODE_REVISION, on the node's loop. */
void revisions_set_in_force(struct bytes_view entry);

/* Handle the payload of TO_NODE_CHANGE_PROGRESS, on the node's loop. */
void revisions_set_progress(struct bytes_view payload);

/* Return the revision that this node serves, or 0 if there is none. Call it on the node's loop. */
uint64_t revisions_in_force(void);

/* Return a new copy of that revision's entry in revision_history(), or NULL. Call it on the node's
 * loop. */
json_t *revisions_describe_in_force(void);

#endif
