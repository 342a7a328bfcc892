/* What a node measures of itself: counters, histograms, and the story of a partition.
 *
 * Pure: events and times come in, figures are kept; the node's other files call it, and
 * metrics_table.c tells what each figure is called. Recording costs some tens of nanoseconds and
 * allocates nothing. Times are CLOCK_BOOTTIME in microseconds.
 *
 * A partition, as counted here, begins when a member is lost while none was, and ends when the
 * node serves with all members heard; what happens before it served so for the first time is its
 * start. That a member's process died looks the same from here, and
 * is counted the same: to its clients it is. */
#ifndef METRICS_METRICS_H
#define METRICS_METRICS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/cluster.h"
#include "metrics/histogram.h"

enum metric_endpoint { ENDPOINT_CLIENT, ENDPOINT_API, METRIC_ENDPOINTS };

/* Operations in groups: a histogram each. OTHER is what no table names: 0. STREAM writes event
 * logs, REPLAY reads them. */
#define METRIC_OPERATION_MAP(X) \
	X(OTHER, "other")       \
	X(CREATE, "create")     \
	X(GET, "get")           \
	X(PUT, "put")           \
	X(DELETE, "delete")     \
	X(SESSION, "session")   \
	X(STREAM, "stream")     \
	X(REPLAY, "replay")

enum metric_operation {
#define METRIC_OPERATION_ENUM(name, word) OPERATION_##name,
	METRIC_OPERATION_MAP(METRIC_OPERATION_ENUM)
#undef METRIC_OPERATION_ENUM
	    METRIC_OPERATIONS
};

#define METRIC_OUTCOME_MAP(X)         \
	X(OK, "ok")                   \
	X(NOT_FOUND, "not_found")     \
	X(FENCED, "fenced")           \
	X(UNKNOWN, "unknown")         \
	X(UNCONFIRMED, "unconfirmed") \
	X(BUSY, "busy")               \
	X(INVALID, "invalid")         \
	X(FAILED, "failed")

enum metric_outcome {
#define METRIC_OUTCOME_ENUM(name, word) OUTCOME_##name,
	METRIC_OUTCOME_MAP(METRIC_OUTCOME_ENUM)
#undef METRIC_OUTCOME_ENUM
	    METRIC_OUTCOMES
};

enum metric_countdown { COUNTDOWN_BEGUN, COUNTDOWN_ABORTED, COUNTDOWN_OVER, METRIC_COUNTDOWNS };

/* Status codes of HTTP that are counted each; others together. */
enum {
	METRIC_HTTP_CODES = 13,
	METRIC_RESULTS = 64 /* enum store_result has fewer */
};
extern const unsigned metric_http_codes[METRIC_HTTP_CODES]; /* the last one, 0: others */

struct metric_member {
	char name[NODE_NAME_MAX];
	uint64_t losses;
	uint64_t returns;
};

/* A partition under way. */
struct incident {
	bool open;
	int64_t began_us;    /* the last word of the first member lost */
	int64_t heal_us;     /* the first member heard again since the last loss; 0: none */
	int64_t order_us;    /* the first order of an operator; 0: none */
	bool syncing;        /* not all members have applied sync_index */
	uint64_t sync_index; /* committed when the heal began */
};

/* This node's own leadership in its present term. */
struct reign {
	bool leads;
	bool served;        /* it has served in this term */
	uint64_t term;      /* as last seen, whoever leads */
	int64_t elected_us; /* when it was elected */
	int64_t empty_us;   /* the last word of the leader before it; 0: there was none */
};

struct metrics {
	bool whole; /* this node has served with all members heard: before that, nobody is lost */
	struct incident incident;
	struct reign reign;
	char leader[NODE_NAME_MAX]; /* known now; "": none */
	char before[NODE_NAME_MAX]; /* the one before that; "": none yet */

	struct histogram detection;
	struct histogram duration;
	struct histogram fence;
	struct histogram margin;
	struct histogram takeover;
	struct histogram heal;
	struct histogram in_sync;
	struct histogram manual;
	struct histogram disk_write;
	struct histogram stall;
	struct histogram operations[METRIC_ENDPOINTS][METRIC_OPERATIONS];

	uint64_t outcomes[METRIC_ENDPOINTS][METRIC_OUTCOMES];
	uint64_t state_changes[CLUSTER_STATES];
	uint64_t countdowns[METRIC_COUNTDOWNS];
	uint64_t alarms[ALARMS]; /* raised */
	uint64_t http[METRIC_HTTP_CODES];
	uint64_t too_large[METRIC_RESULTS]; /* refused before the log, by enum store_result */
	uint64_t partitions;
	uint64_t automatic; /* recoveries */
	uint64_t by_hand;   /* recoveries with an operator's order */
	uint64_t leader_changes;
	uint64_t leader_deaths;
	uint64_t term_changes;
	uint64_t clock_jumps; /* of the wall clock */
	int64_t clock_jump_us;

	int64_t
	    wall_offset_us; /* wall clock less monotonic one, in the last turn; 0: no turn yet */
	int64_t due_us;     /* when the next turn was due; 0: not known */

	size_t n_members;
	struct metric_member members[MEMBERS_MAX];
};

void metrics_init(struct metrics *m);

/* A member was heard again (up) or lost. silent_us: since its last word. commit: known by now. */
void metrics_member(struct metrics *m, int64_t now_us, const char *peer, bool up, int64_t silent_us,
                    uint64_t commit);

/* The life cycle moved. silent_us: since the majority, or the leader, was last heard. */
void metrics_state(struct metrics *m, enum cluster_state to, int64_t silent_us);

/* Another leader is known; "": none any more. */
void metrics_leader(struct metrics *m, const char *name);
/* Whose place self took, or takes, when it is elected; "": nobody's. */
const char *metrics_leader_before(const struct metrics *m, const char *self);
void metrics_alarm(struct metrics *m, enum alarm alarm);
void metrics_countdown(struct metrics *m, enum metric_countdown what);

/* An operator ordered something about members or their view. */
void metrics_order(struct metrics *m, int64_t now_us);

/* The order of that moment was refused: it has not helped. */
void metrics_order_refused(struct metrics *m, int64_t given_us);

/* One turn of the loop. */
struct metrics_turn {
	int64_t now_us;
	int64_t wall_us;
	enum cluster_state state;
	bool may_serve;
	const struct raft_view *raft;
	int64_t guard_us; /* lease_guard_ms */
};
void metrics_turn(struct metrics *m, const struct metrics_turn *t);

/* True while metrics_synced() is to be told how far the members are. */
bool metrics_wants_sync(const struct metrics *m);
/* The index that every member of the newest configuration is known to have applied. */
void metrics_synced(struct metrics *m, int64_t now_us, uint64_t applied);

/* True when this node was elected since the last call, so that metrics_elected() is to be told
 * since when metrics_leader_before() is silent. -1: there was none. */
bool metrics_wants_elected(const struct metrics *m, const struct raft_view *raft);
void metrics_elected(struct metrics *m, int64_t now_us, const struct raft_view *raft,
                     int64_t silent_us);

void metrics_operation(struct metrics *m, enum metric_endpoint endpoint,
                       enum metric_operation operation, enum metric_outcome outcome, int64_t us);
/* Count an answer of HTTP. */
void metrics_http(uint64_t counts[METRIC_HTTP_CODES], unsigned code);
/* A value was too large to become a command; how: the store_result that says so. */
void metrics_too_large(struct metrics *m, unsigned how);

#endif
