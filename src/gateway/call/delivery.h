/* Waits until every delivery of a call's result is in its journal. HTTP thread only.
 *
 * A node appends DELIVERED or SENT as it sends the response, so the client's next request can reach
 * the leader through another node before that event does. If that request is identical and has no
 * key, the journal makes it look like a resend. Only the node that has responded knows better.
 *
 * An inquiry therefore sends FORWARD_INQUIRY to every serving node, and repeats it on each tick. A
 * node answers with FORWARD_RECORDED unless it is still writing the end of that call. A confirmed
 * read that starts after all answers shows every delivery that preceded the inquiry. A node that
 * fails is not waited for: nobody knows whether its response arrived, and a call must not run
 * twice.
 *
 * A node that is still executing the call answers with FORWARD_RUNNING, which ends the inquiry. The
 * request then precedes any response, so it is a resend, whatever a later read shows. */
#ifndef GATEWAY_CALL_DELIVERY_H
#define GATEWAY_CALL_DELIVERY_H

#include <stdint.h>

#include "gateway/call/forwarded.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/queue.h"

struct gateway;

/* Embed it in the caller's struct, and set on_done. The other fields are private. */
struct delivery_inquiry {
	void (*on_done)(struct delivery_inquiry *inquiry, bool is_running); /* may free it */
	struct queue link; /* in call_table.inquiries */
	struct forwarded_message question;
	int64_t deadline_us;
	size_t n_awaited;
	uint64_t awaited[MEMBERS_MAX]; /* processes that have not answered */
};

/* Ask about the journal in a stream of the session. on_done is called once, within
 * INSTANCE_GRACE_US and a tick, and possibly before this returns. */
void delivery_inquiry_start(struct gateway *gw, struct delivery_inquiry *inquiry,
                            const struct session_id *session, uint32_t stream);

/* End an inquiry without calling on_done. */
void delivery_inquiry_cancel(struct delivery_inquiry *inquiry);

/* Handle FORWARD_INQUIRY or an answer to it from the node process `from`. */
void delivery_on_message(struct gateway *gw, uint64_t from, const struct forwarded_message *f);

/* Repeat the open questions, and end the inquiries that wait for no node. Call it on every tick. */
void delivery_tick(struct gateway *gw);

#endif
