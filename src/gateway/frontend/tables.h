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
 * After any confirmed read, it therefore has every write that completed before the read began. */
void frontend_mirror_table(struct frontend *f, struct table_mirror *mirror);

/* Return the Unix time in milliseconds on which the members agree (replication/cluster/clocks.h),
 * or this node's if frontend_clocks_agree() is false. Use it for every time that is stored in or
 * compared with a row or a credential, so that a single wrong clock does no harm. */
int64_t frontend_agreed_wall_ms(const struct frontend *f);

/* Return false until the members first agree on the time. No expiry can be judged before that. */
bool frontend_clocks_agree(const struct frontend *f);

/* Report core_agreed_wall_offset_us(). Call it on the replica's loop. f may be NULL. */
void frontend_set_agreed_clock(struct frontend *f, int64_t offset_us);

#endif
