/* The MCP tasks extension (SEP-2663). A long-running request returns a task immediately, and the
 * client polls it on any node. A task is backed by the call's journal, so it survives the failure
 * of its node. The task ID is a tamper-proof token that identifies the journal. */
#ifndef GATEWAY_TRANSPORT_TASKS_H
#define GATEWAY_TRANSPORT_TASKS_H

#include <stdint.h>

#include "gateway/transport/response.h"

struct catalog_entry;
struct rpc_message;

/* Return whether a request may run as a task: the catalog entry allows it and the client declares
 * the tasks extension. */
bool tasks_supported(const struct catalog_entry *entry, const struct rpc_message *message);

/* Respond that the task with this journal has been created, and free the response. */
void tasks_send_created(struct response *response, const struct journal_position *journal);

/* Perform response->task on a task with this status, respond and free the response. */
void tasks_send_status(struct response *response, const struct task_status *status);

/* Handle tasks/get, tasks/update or tasks/cancel, as given by task, and send the result to the
 * response. */
void tasks_handle_request(struct response *response, const struct rpc_message *message,
                          enum tasks_request task);

#endif
