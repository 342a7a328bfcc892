/* How the calls to an upstream fare on this node. */
#ifndef UPSTREAM_DIAGNOSTICS_HEALTH_H
#define UPSTREAM_DIAGNOSTICS_HEALTH_H

#include <stdint.h>

#include "lib/base/json.h"
#include "mcp/upstream_lists.h"

struct call;
struct call_history;
struct health_tracker;
struct upstream;
struct upstream_stats;

/* Create the state for upstream.health, to be freed with health_tracker_free(). */
struct health_tracker *health_tracker_new(void);
void health_tracker_free(struct health_tracker *tracker);

/* Return the record of the latest calls that the nodes exchange. It is borrowed. */
struct call_history *upstream_history(const struct upstream *up);
/* Return how many of this node's calls had stalled (verdict.h) at the last report. */
uint32_t upstream_stalled_calls(const struct upstream *up);
/* Return whether a call has stalled, if the upstream has owed it a message since the monotonic time
 * since_ms. */
bool upstream_has_stalled(const struct upstream *up, const struct call *call, int64_t since_ms);
/* Record that a client has canceled such a call, whether or not it had stalled. */
void upstream_note_abandoned(struct upstream *up, const struct call *call, int64_t since_ms);

/* Count a call that has an opaque result, after silent_ms without a message. */
void upstream_count_result(struct upstream *up, const struct call *call, const json_t *result,
                           int64_t silent_ms);
/* Count a call that has a JSON-RPC error, in which secrets are already redacted. */
void upstream_count_error(struct upstream *up, const struct call *call, const json_t *error);
/* Count a call that fails through the upstream's fault before it reaches an instance, and that no
 * node tries again. */
void upstream_count_failure(struct upstream *up, const struct call *call, const char *reason);
/* Count a failed attempt that another node may repeat. It counts toward the recent error rate only
 * if upstream_at_fault is true. */
void upstream_count_failed_attempt(struct upstream *up, const struct call *call, const char *reason,
                                   bool upstream_at_fault);
/* Record that a call that has just been counted in the recent error rate was passed to another
 * node, which counts it again. */
void upstream_count_reroute(struct upstream *up);
/* Record how long a call took, whatever its outcome. */
void upstream_count_latency(struct upstream *up, int64_t duration_us);
/* Count an instance that exited or became unusable. */
void upstream_count_restart(struct upstream *up);
/* Record the outcome of fetching lists for the catalog. `lists`, `generation` and the redacted
 * `reason` are from CLIENT_EV_LISTS. */
void upstream_record_lists(struct upstream *up, const struct list_set *lists,
                           enum mcp_generation generation, const char *reason);
/* Forget failures of the 2026-07-28 lists after a handshake, since the upstream may no longer have
 * any. */
void upstream_forget_sessionless_list_failures(struct upstream *up);
/* Return whether the latest attempt to fetch some list failed. */
bool upstream_has_failed_list(const struct upstream *up);
/* Record the version from the upstream's serverInfo, which is copied and may be NULL. */
void upstream_record_version(struct upstream *up, const char *version);

/* Fill in what the functions above have recorded, the age of stats->state and the verdict. The
 * caller has set the state and the fields about waiting. now_ms is monotonic time. */
void health_tracker_report(struct health_tracker *tracker, int64_t now_ms,
                           struct upstream_stats *stats);

#endif
