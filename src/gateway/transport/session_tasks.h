/* Tasks for clients of MCP 2025-11-25: the `task` parameter of tools/call, and tasks/get, result,
 * list and cancel, which any node serves from the journals in the client's session. */
#ifndef GATEWAY_TRANSPORT_SESSION_TASKS_H
#define GATEWAY_TRANSPORT_SESSION_TASKS_H

#include "gateway/transport/response.h"
#include "lib/base/cursor.h"
#include "lib/base/json.h"

struct buf;

/* Return whether a resolved request of a session asks for a task, and its tool can run as one. */
bool session_tasks_requested(const struct mcp_request *request);

/* Handle the task method given by task, whose session has been read, and respond now or later. */
void session_tasks_handle_request(struct response *response, enum tasks_request task);

/* Respond to request id that the task with this journal has been created, and free the response. */
void session_tasks_send_created(struct response *response, const json_t *id,
                                const struct journal_position *journal);

/* Continue response->task with the status of a task, or with NULL if the task has expired or the
 * access rules hide it. This may free the response. */
void session_tasks_send_status(struct response *response, const struct task_status *status);

/* Append a JSON-RPC message of a call to out, as a message on the response to tasks/result: with
 * related-task metadata and, if it is the call's response, with the ID of that request. */
void session_tasks_put_message(struct buf *out, const struct response *response,
                               struct bytes_view message);

#endif
