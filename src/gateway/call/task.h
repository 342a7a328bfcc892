/* How a task appears to a client with a session (MCP 2025-11-25, "Tasks"). Such a task is a call
 * whose journal is in that session, so no other session can reach it. HTTP thread only.
 *
 * An upstream's task runs as one long call, which the MCP client polls. Its ID never reaches a
 * client, so ownership, access rules, auditing and at-most-once execution are those of calls.
 * Forwarding the methods of tasks would need a replicated table of owners, and a translation
 * between the two forms of tasks. No node adopts the upstream task of a failed node, so it may
 * finish unobserved. */
#ifndef GATEWAY_CALL_TASK_H
#define GATEWAY_CALL_TASK_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"

struct gateway;
struct gateway_call;
struct journal_position;
struct session_id;
struct task_status;

/* Minimum polling interval advertised to clients. */
enum { TASK_POLL_INTERVAL_MS = 500 };

/* Return Unix time in milliseconds as a new RFC 3339 timestamp in UTC. */
json_t *task_timestamp(int64_t wall_ms);

/* Return the journal stream that a task ID names, or 0 if the ID is not one of this session. */
uint32_t task_id_parse(const struct gateway *gw, const struct session_id *session,
                       const json_t *id);

/* Return a new Task object for a task with this status. */
json_t *task_describe(const struct gateway *gw, const struct task_status *status);

/* Return a new merge patch that adds the task's related-task metadata to params or a result. */
json_t *task_relation(const struct gateway *gw, const struct journal_position *journal);

/* Send a JSON-RPC message of a task that this node executes to the standalone stream of its
 * session, on whichever node that is. Delivery is best effort, and limited to 16 KiB. */
void task_send(const struct gateway_call *call, struct bytes_view message);
/* Send a notification with task_send(). Takes ownership of params. */
void task_notify(const struct gateway_call *call, const char *method, json_t *params);

#endif
