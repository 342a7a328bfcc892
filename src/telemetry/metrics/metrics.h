/* A node's counters, histograms and partition tracking.
 *
 * Other modules report events here, and metrics_table.c defines the exported names. Recording takes
 * tens of nanoseconds and performs no I/O or allocation. Times are CLOCK_BOOTTIME in microseconds.
 *
 * For these metrics, a partition starts when the first member becomes unreachable, and ends when
 * this node is serving with all members reachable. Events before the node first reaches that state
 * are part of startup and do not count. A crashed member also counts as a partition, because it
 * looks the same to this node and to clients. */
#ifndef TELEMETRY_METRICS_METRICS_H
#define TELEMETRY_METRICS_METRICS_H

#include <stddef.h>
#include <stdint.h>

#include "replication/cluster/cluster.h"
#include "telemetry/metrics/histogram.h"

/* Operation classes, each with its own latency histogram. OTHER (0) is the default. STREAM covers
 * writes to event streams, and REPLAY covers reads from them. */
#define METRIC_OPERATION_MAP(X) \
	X(OTHER, "other")       \
	X(CREATE, "create")     \
	X(GET, "get")           \
	X(PUT, "put")           \
	X(DELETE, "delete")     \
	X(SESSION, "session")   \
	X(STREAM, "stream")     \
	X(REPLAY, "replay")

/* Class of a request, such as OPERATION_GET, exported as the "operation" label of the latency
 * histograms. Generated from METRIC_OPERATION_MAP. */
enum metric_operation {
#define METRIC_OPERATION_ENUM(name, word) OPERATION_##name,
	METRIC_OPERATION_MAP(METRIC_OPERATION_ENUM)
#undef METRIC_OPERATION_ENUM
	    METRIC_OPERATIONS
};

/* Request outcomes and their label values. FENCED means that the node had no quorum or leader,
 * UNKNOWN that a write may or may not have been applied, and UNCONFIRMED that the cluster did not
 * confirm the request in time. */
#define METRIC_OUTCOME_MAP(X)         \
	X(OK, "ok")                   \
	X(NOT_FOUND, "not_found")     \
	X(FENCED, "fenced")           \
	X(UNKNOWN, "unknown")         \
	X(UNCONFIRMED, "unconfirmed") \
	X(BUSY, "busy")               \
	X(INVALID, "invalid")         \
	X(FAILED, "failed")

/* Result of a completed request, such as OUTCOME_OK, exported as the "outcome" label of
 * erlmcp_operations_total. Generated from METRIC_OUTCOME_MAP. */
enum metric_outcome {
#define METRIC_OUTCOME_ENUM(name, word) OUTCOME_##name,
	METRIC_OUTCOME_MAP(METRIC_OUTCOME_ENUM)
#undef METRIC_OUTCOME_ENUM
	    METRIC_OUTCOMES
};

/* Events of the countdown after which a node in a minority partition shuts itself down. The
 * countdown is aborted if the partition heals. */
enum metric_countdown {
	COUNTDOWN_STARTED,
	COUNTDOWN_ABORTED,
	COUNTDOWN_EXPIRED,
	METRIC_COUNTDOWNS
};

/* Sizes of the counter arrays for HTTP status codes and store results. */
enum {
	METRIC_HTTP_CODES = 17,
	METRIC_RESULTS = 64 /* upper bound on the values of enum store_result */
};
/* HTTP status codes with their own counter. The last entry, 0, covers all other codes. */
extern const unsigned metric_http_codes[METRIC_HTTP_CODES];

/* How often one member became unreachable and reachable. */
struct metric_member {
	char name[NODE_NAME_MAX];
	uint64_t down_count;
	uint64_t up_count;
};

/* Timing of the current partition, for the detection and recovery metrics. */
struct metrics_incident {
	bool active;
	int64_t start_us; /* last contact with the first member that became unreachable */
	int64_t heal_us;  /* when a member first became reachable after the latest loss, or 0 */
	int64_t intervention_us; /* time of the first operator command, or 0 */
	bool syncing;            /* not all members have applied sync_index */
	uint64_t sync_index;     /* commit index when the partition began to heal */
};

/* This node's leadership state in the current Raft term, used to measure failover time. */
struct metrics_leadership {
	bool is_leader;
	bool served;             /* this node has served as leader in this term */
	uint64_t term;           /* latest term seen, regardless of the leader */
	int64_t elected_us;      /* when this node was elected */
	int64_t prev_contact_us; /* last contact with the previous leader, or 0 if there was none */
};

/* The counters and histograms that a node has recorded since it started. metrics_table.c describes
 * each one. */
struct metrics {
	bool startup_complete; /* has served with all members reachable; enables partition tracking
	                        */
	struct metrics_incident incident;
	struct metrics_leadership leadership;
	char leader[NODE_NAME_MAX];          /* current leader; empty if unknown */
	char previous_leader[NODE_NAME_MAX]; /* empty if there was none */

	struct histogram detection;
	struct histogram duration;
	struct histogram fence;
	struct histogram fence_margin;
	struct histogram takeover;
	struct histogram heal;
	struct histogram in_sync;
	struct histogram manual_recovery_time;
	struct histogram disk_write;
	struct histogram stall;
	struct histogram operations[METRIC_OPERATIONS];

	uint64_t outcomes[METRIC_OUTCOMES];
	uint64_t state_changes[CLUSTER_STATE_COUNT];
	uint64_t countdowns[METRIC_COUNTDOWNS];
	uint64_t alarms[ALARM_COUNT]; /* times each alarm was raised */
	uint64_t http[METRIC_HTTP_CODES];
	/* values rejected before proposal, by enum store_result */
	uint64_t too_large[METRIC_RESULTS];
	uint64_t partitions;
	uint64_t auto_recoveries;   /* partitions that ended without an operator command */
	uint64_t manual_recoveries; /* partitions that ended after an operator command */
	uint64_t leader_changes;
	uint64_t leader_deaths;
	uint64_t term_changes;
	uint64_t clock_jumps; /* wall clock steps detected */
	int64_t clock_jump_us;

	int64_t wall_offset_us; /* wall time minus monotonic time at the last tick; initially 0 */
	int64_t due_us;         /* when the next loop iteration is due, or 0 if unknown */

	size_t n_members;
	struct metric_member members[MEMBERS_MAX];
};

/* Zero all metrics and set the histogram scales. */
void metrics_init(struct metrics *m);

/* Record that `peer` became reachable (`up`) or unreachable. idle_us is the time since the last
 * contact with it, and `commit` is the current commit index. */
void metrics_record_reachability(struct metrics *m, int64_t now_us, const char *peer, bool up,
                                 int64_t idle_us, uint64_t commit);

/* Record a transition to cluster state `to`. idle_us is the time since the last contact with the
 * quorum or the leader, which is recorded if the node is now fenced. */
void metrics_record_state(struct metrics *m, enum cluster_state to, int64_t idle_us);

/* Record the current leader and count leader changes. `name` is empty if no leader is known. */
void metrics_record_leader(struct metrics *m, const char *name);
/* Return the name of the leader that node `self` replaced, or would replace if elected. Returns an
 * empty string if there is none. */
const char *metrics_previous_leader(const struct metrics *m, const char *self);

/* Record that an alarm was raised. */
void metrics_record_alarm(struct metrics *m, enum alarm alarm);

/* Count the start, abort or expiry of the countdown after which a node in a minority partition
 * shuts itself down. */
void metrics_record_countdown(struct metrics *m, enum metric_countdown event);

/* Record an operator command that affects membership or the cluster view. If a partition is active,
 * its recovery will count as manual. */
void metrics_record_intervention(struct metrics *m, int64_t now_us);

/* Discard the operator command recorded at issued_us because it was rejected, so that it does not
 * make the recovery count as manual. */
void metrics_discard_intervention(struct metrics *m, int64_t issued_us);

/* Node state passed to metrics_tick() on each event loop iteration. */
struct metrics_tick_input {
	int64_t now_us;
	int64_t wall_us;
	enum cluster_state state;
	bool may_serve;
	const struct raft_view *raft;
	int64_t guard_us; /* the lease_guard_ms setting, in microseconds */
};

/* Detect clock jumps, loop stalls, term changes and the end of a failover or partition. Call on
 * every event loop iteration. */
void metrics_tick(struct metrics *m, const struct metrics_tick_input *t);

/* Return true while members are catching up after a partition. The caller should then report their
 * progress with metrics_record_applied(). */
bool metrics_is_awaiting_sync(const struct metrics *m);
/* Report the log index that every member of the latest configuration is known to have applied.
 * Records the catch-up time after a partition once all members have caught up. */
void metrics_record_applied(struct metrics *m, int64_t now_us, uint64_t applied);

/* Return true if this node has won an election that has not yet been reported with
 * metrics_record_election(). */
bool metrics_is_newly_elected(const struct metrics *m, const struct raft_view *raft);

/* Record that this node became leader. idle_us is the time since the last contact with
 * metrics_previous_leader(), or -1 if there was no previous leader. */
void metrics_record_election(struct metrics *m, int64_t now_us, const struct raft_view *raft,
                             int64_t idle_us);

/* Record the outcome and latency of a completed call of the Erlang API. */
void metrics_record_operation(struct metrics *m, enum metric_operation operation,
                              enum metric_outcome outcome, int64_t latency_us);
/* Increment the counter for an HTTP status code. `counts` is indexed like metric_http_codes. */
void metrics_record_http_status(uint64_t counts[METRIC_HTTP_CODES], unsigned code);
/* Count a value that was rejected as too large for a store command. `result` is the enum
 * store_result value that identifies the limit. */
void metrics_record_too_large(struct metrics *m, unsigned result);

#endif
