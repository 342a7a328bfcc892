/* Lifecycle and event handling of an upstream instance: one stdio process or one HTTP session. */
#ifndef UPSTREAM_INSTANCE_INSTANCE_H
#define UPSTREAM_INSTANCE_INSTANCE_H

#include <stdint.h>

#include "lib/base/json.h"
#include "upstream/core/options.h"

struct affinity_key;
struct instance;
struct upstream;

/* Start a stopped instance: open its transport and queue the MCP handshake, or put it in the start
 * queue, where it has no client yet. Returns false, with a message in ret_reason, if it is still
 * stopped, because the start failed or is not allowed yet, as during backoff. Does nothing unless
 * the instance is stopped. */
bool instance_start(struct instance *inst, char ret_reason[UPSTREAM_REASON_MAX]);
/* Return whether the instance is stopped through the upstream's fault: it is waiting to restart
 * after a crash, or the upstream cannot start even without a client. */
bool instance_is_down(const struct instance *inst);
/* Stop the instance's process or HTTP session, if any. It must have no calls, and can be started
 * again. */
void instance_stop(struct instance *inst);
/* Stop an instance whose upstream has not failed. Results that have arrived are delivered. If the
 * instance no longer belongs on this node, calls that are read-only or have not run follow it to
 * its new owner. Other calls fail with reason. */
void instance_interrupt(struct instance *inst, const char *reason);
/* Stop an instance whose settings are out of date: now if it is idle, and otherwise once its calls
 * finish. Its client gets a restart notice with the next result. */
void instance_retire(struct instance *inst);
/* Take a client's instance out of service because it has moved or its session has ended. Calls that
 * it has started keep running. upstream_tick() frees it once it is idle. */
void instance_detach(struct instance *inst);

/* Return a new object with the client capabilities that an instance declares if it is started for
 * owner, which is NULL for a spare. Only a session's instance has a single client to take them
 * from. */
json_t *instance_capabilities(struct upstream *up, const struct affinity_key *owner);

/* Record that a call has been removed from the instance, for the idle timeout and eviction. */
void instance_call_finished(struct instance *inst);
/* Run an instance's periodic work: reset its output budget, publish resource updates, check
 * timeouts, and stop it if it is idle or outdated. now_ms is monotonic time. */
void instance_tick(struct instance *inst, int64_t now_ms);
/* Return whether the instance needs no tick for DOZE_MS after now_ms, unless it is woken. */
bool instance_may_doze(const struct instance *inst, int64_t now_ms);
/* Make up for the chores that the instance has postponed (schedule.h), before it gets a call. */
void instance_catch_up(struct instance *inst);
/* Handle all queued events of the instance's MCP client, and dispatch its input requests. A
 * reentrant call returns immediately. */
void instance_process_events(struct instance *inst);

#endif
