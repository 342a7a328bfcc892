/* The MCP tasks extension (SEP-2663). A long-running request returns a task immediately, and the
 * client polls it on any node. A task is backed by the call's journal, so it survives the failure
 * of its node. The task ID is a tamper-proof token that identifies the journal. */
#ifndef GATEWAY_CALL_TASKS_H
#define GATEWAY_CALL_TASKS_H

#include <stdbool.h>
#include <stdint.h>

#include "gateway/transport/response.h"

struct catalog_entry;
struct resume_token;
struct rpc_message;

/* Return whether a request may run as a task: the catalog entry allows it and the client declares
 * the tasks extension. */
bool tasks_supported(const struct catalog_entry *entry, const struct rpc_message *message);

/* Respond that a task has been created, and free r. token locates the task's journal, which must
 * already exist. wall_ms is the creation time in Unix milliseconds. */
void tasks_send_created(struct response *r, const struct resume_token *token, int64_t wall_ms);

/* Handle tasks/get, tasks/update or tasks/cancel, as given by task, and send the result to r. */
void tasks_handle_request(struct response *r, const struct rpc_message *message,
                          enum tasks_request task);

#endif
