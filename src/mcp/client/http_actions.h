/* The actions that the MCP client's HTTP transport has yet to return to its caller. */
#ifndef MCP_CLIENT_HTTP_ACTIONS_H
#define MCP_CLIENT_HTTP_ACTIONS_H

#include "lib/base/queue.h"
#include "mcp/client/http.h"

/* A queue that owns the messages of its actions. Zero it, and call queue_init() on `waiting`. */
struct http_actions {
	struct queue waiting;
	struct queued_action *current; /* last returned by http_actions_pop(), or NULL */
};

/* Append a copy of `action`. */
void http_actions_push(struct http_actions *actions, const struct mcp_http_action *action);

/* Append MCP_HTTP_ABORT_REQUEST for an HTTP request, unless http_id is 0. */
void http_actions_abort(struct http_actions *actions, uint64_t http_id);

/* Remove the oldest action and store it in *ret, whose pointers are valid until the next call or
 * http_actions_release(). Returns false if there is none. */
bool http_actions_pop(struct http_actions *actions, struct mcp_http_action *ret);

/* Free the action that was returned last. */
void http_actions_release(struct http_actions *actions);

/* Free all actions. The queue cannot be used afterward. */
void http_actions_close(struct http_actions *actions);

#endif
