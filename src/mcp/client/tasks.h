/* Tasks of a server, in both forms: MCP 2025-11-25 ("Tasks") and the tasks extension of MCP
 * 2026-07-28 (SEP-2663). Private to the MCP client.
 *
 * When the server answers a call with a task, the call's request stays pending. The client polls
 * the task with requests of kind REQUEST_TASK, one at a time, and completes the call with the
 * task's outcome. The server's task ID never leaves the client. */
#ifndef MCP_CLIENT_TASKS_H
#define MCP_CLIENT_TASKS_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/json.h"

struct mcp_client;
struct request;
struct rpc_message;

/* Bytes in a server's task ID. The request that cancels a task keeps it after the call has ended.
 */
enum { CLIENT_TASK_ID_MAX = 4096 };

/* The task of a call. Zeroed if the call cannot become one. */
struct client_task {
	json_t *options; /* see task_options in struct mcp_client_call; owned */
	bool accepted;   /* see accepts_task there */
	json_t *id;      /* the server's task ID; owned; NULL until it has created the task */
	bool ended;      /* the server has reported a final status */
	bool abandoned;  /* the call was canceled before the server created its task */
	bool unusable;   /* its status or result cannot be decoded */
	uint64_t poll;   /* handle of the latest REQUEST_TASK, which may have finished */
	int64_t poll_ms; /* when the next one is due; 0 for at once */
	int64_t interval_ms;
	json_t *status_message; /* the last one reported; owned; may be NULL */
	json_t *inputs;         /* extension: the input requests emitted so far, by key; owned */
	json_t *responses;      /* extension: responses that the server has not acknowledged */
};

/* Add what lets the server create a task to r->params, which must have their per-request fields. */
void client_task_prepare(struct request *r);

/* Handle the response to a call or to a REQUEST_TASK. Returns false if it is the outcome of the
 * call r, which the caller must then complete. Otherwise r may have been freed. */
bool client_task_handle_response(struct mcp_client *c, int64_t now_ms, struct request *r,
                                 const struct rpc_message *m);
/* Handle the loss of the response to r. Returns false if the caller must fail r. */
bool client_task_handle_loss(struct mcp_client *c, struct request *r);
/* The response to the request with this JSON-RPC ID is unusable. Return the ID of the request to
 * fail, which for a poll is that of its call, because the next poll would fare no better. */
uint64_t client_task_reject(struct mcp_client *c, uint64_t id);
/* Handle a notification about the status of a task. Returns false for any other notification. */
bool client_task_handle_notification(struct mcp_client *c, const struct rpc_message *m);
/* Queue the borrowed response to the input request of r's task that has this key. */
void client_task_provide_input(struct request *r, const char *key, json_t *response);

/* Return a new reference to a result or to params, without their related-task metadata. If that
 * names the task of a call, store the call's handle in *ret_handle, which may be NULL. */
json_t *client_task_unwrap(struct mcp_client *c, json_t *object, uint64_t *ret_handle);

/* Start canceling the call r. Returns true if r must be kept, because the server is about
 * to name a task that has to be canceled. No further event refers to r. */
bool client_task_defer_cancellation(const struct mcp_client *c, struct request *r);
/* Return whether the server has a request with r's JSON-RPC ID to respond to. */
bool client_task_is_in_flight(const struct request *r);
/* Free the task of r, and cancel it at the server unless it has ended. */
void client_task_close(struct mcp_client *c, struct request *r);

/* Send the polls that are due. */
void client_task_tick(struct mcp_client *c, int64_t now_ms);

#endif
