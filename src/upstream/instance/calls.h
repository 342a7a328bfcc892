/* Lifecycle of calls to an upstream instance, and relaying of its input requests to clients.
 *
 * A call that is canceled or times out at an input request may ask again, and stdio does not
 * say which call a request belongs to. erlmcp therefore rejects such requests until the server
 * has returned that call's result or has not asked for a second. New calls wait for up to 3
 * seconds meanwhile. If the canceled call was read-only, its own client still receives the
 * requests.
 *
 * If a server neither responds nor asks again within a second of a withdrawal, its input
 * requests for the user's other clients are rejected until it returns that call's result, or
 * for the timeout. */
#ifndef UPSTREAM_INSTANCE_CALLS_H
#define UPSTREAM_INSTANCE_CALLS_H

#include <stdint.h>

#include "lib/base/json.h"
#include "lib/base/status.h"

struct call;
struct instance;
struct upstream_call;

/* Send a call to a running upstream instance. On failure, the call may complete before this
 * returns. */
void instance_start_call(struct instance *inst, struct call *call);
/* Cancel a call started with instance_start_call() and free its upstream state. No result is
 * delivered for it. */
void instance_cancel_call(struct call *call);
/* Queue the call's JSON-RPC request for the upstream, with a new ID and deadline, or leave the call
 * waiting if it cannot be sent yet. Returns false if its headers cannot be written. */
CHECKED bool upstream_call_send(struct upstream_call *pending);
/* Send or end the oldest call that upstream_call_send() has left waiting. Returns false if it keeps
 * waiting, or if there is none. inst->processing must be set. */
bool instance_resolve_waiting_call(struct instance *inst);

/* Fail a call that received no upstream response, and free pending. The client receives reason,
 * followed by what pending->not_executed proves about the call. */
void upstream_call_abort(struct upstream_call *pending, const char *reason);
/* Give a call that is read-only or has not run back to the gateway, which sends it to the current
 * owner of the instance. If that is not possible, abort it with reason. Frees pending. */
void upstream_call_relocate(struct upstream_call *pending, const char *reason);
/* Complete the call with the result stored in pending->result, and free pending. */
void upstream_call_finish(struct upstream_call *pending);
/* Complete the call with the upstream's result (borrowed), and free pending. That is deferred, for
 * a bounded time, while the call carries a roots/list request or the instance's lists are changing.
 */
void upstream_call_handle_result(struct upstream_call *pending, json_t *result);
/* Fail the call with the upstream's JSON-RPC error object, and free pending. A NULL error means
 * that the request timed out. */
void upstream_call_handle_error(struct upstream_call *pending, json_t *error);

/* The calls that wait for an upstream. A zeroed struct is empty. */
struct call_survey {
	uint32_t calls;
	int64_t oldest_call_ms;
	uint32_t stalled_calls;         /* see diagnostics/verdict.h */
	int64_t stalled_ms;             /* the longest silence among those */
	const char *stalled_request_id; /* of that call; borrowed; may be NULL */
};

/* Add the instance's calls to survey, and mark those that have stalled. Only this finds them, so a
 * call that ends soon costs nothing. */
void instance_survey_calls(const struct instance *inst, struct call_survey *survey);

/* Complete the calls whose results no longer need to be held, or have been held too long. */
void instance_flush_held_results(struct instance *inst, int64_t now_ms);
/* Relay to a client, or reject, one queued input request (elicitation, sampling or roots). Returns
 * false if the queue is empty or all requests have to wait. */
bool instance_dispatch_input_request(struct instance *inst);
/* Record that the upstream has shown that it is working on the call. */
void upstream_call_note_activity(struct upstream_call *pending);
/* Record that the call ends without a response, so that it may still ask for input. */
void upstream_call_abandon(const struct upstream_call *pending);
/* Account for the time that calls wait for input, and withdraw an input request that no client
 * attends to if it holds up another call ("Unanswered input requests" in
 * doc/guides/timeouts-and-retries.md). Call it on every tick of a running instance, and process the
 * instance's events afterward. */
void instance_watch_input(struct instance *inst, int64_t now_ms);

#endif
