/* Access to replicated tables (replication/table/table.h) from the HTTP thread. */
#ifndef GATEWAY_FRONTEND_TABLES_H
#define GATEWAY_FRONTEND_TABLES_H

#include "gateway/frontend/frontend.h"
#include "replication/table/mirror.h"
#include "replication/table/request.h"

/* Execute a request, which is copied, on the replica's loop. req->on_reply receives the outcome and
 * passes it to frontend_table_result(). Canceling req does not stop a write. */
void frontend_table_submit(struct frontend *f, struct replica_request *req,
                           const struct table_request *request);

/* Return the status and row of a reply, as described at table_done_cb. *ret_row is always set, and
 * points into reply. ST_CLOSED leaves the outcome of a write unknown. */
CHECKED enum status frontend_table_result(const struct ipc_reply *reply, struct table_row *ret_row);

/* Keep a mirror up to date for the lifetime of the HTTP thread. Call it only from a service's open
 * callback, and close the mirror after the thread has ended.
 *
 * The mirror is updated before any reply from the replica that reflects the change or later state.
 * After any confirmed read, it therefore has every write that completed before the read began. Each
 * change copies the whole table, so mirror only tables that rarely change. */
void frontend_mirror_table(struct frontend *f, struct table_mirror *mirror);

#endif
