/* Sampled history of when this node applied each Raft log index and how many bytes it had applied
 * by then. Used to express a member's lag in bytes and time, and to estimate its apply rate.
 * Performs no I/O. */
#ifndef REPLICATION_REPLICA_APPLY_HISTORY_H
#define REPLICATION_REPLICA_APPLY_HISTORY_H

#include <stddef.h>
#include <stdint.h>

#include "replication/cluster/limits.h"

enum {
	APPLY_HISTORY_SAMPLES = 4096,    /* about 15 minutes of continuous writes */
	APPLY_HISTORY_GAP_US = 200000,   /* minimum time between samples */
	APPLY_HISTORY_POLL_US = 1000000, /* interval for sampling members */
	APPLY_RATE_WINDOW = 5            /* member samples that a rate is averaged over */
};

/* This node's progress in applying the Raft log at one point in time. */
struct apply_sample {
	uint64_t index;
	uint64_t bytes; /* cumulative command bytes, from an arbitrary baseline */
	int64_t at_us;  /* time at which this node applied the index */
};

/* Ring buffer of one member's recent log indexes, used to calculate its apply rate. */
struct apply_history_member {
	char name[NODE_NAME_MAX]; /* empty if the slot is unused */
	uint64_t index[APPLY_RATE_WINDOW];
	int64_t at_us[APPLY_RATE_WINDOW];
	size_t n; /* total samples recorded */
};

/* Recent progress of this node and the other members through the Raft log, used to estimate
 * replication lag. Zero-initialize before use. */
struct apply_history {
	struct apply_sample samples[APPLY_HISTORY_SAMPLES]; /* ring buffer */
	size_t first;
	size_t n;
	struct apply_sample latest; /* most recent position, even if not in the ring */
	struct apply_history_member members[MEMBERS_MAX];
};

/* Record that this node has applied the Raft log up to index. bytes is the cumulative size of the
 * applied commands. The samples are reset if either value decreases. */
void apply_history_record(struct apply_history *h, uint64_t index, uint64_t bytes, int64_t now_us);

/* Estimate the command bytes between the log indexes from and to, by interpolating or extrapolating
 * the samples. Returns 0 if to <= from or the history is empty. */
uint64_t apply_history_bytes(const struct apply_history *h, uint64_t from, uint64_t to);

/* Estimate the lag of a member at index: the microseconds since this node first applied a later
 * entry, or 0 if it has not. The result is a lower bound if index predates the history. */
int64_t apply_history_lag_us(const struct apply_history *h, uint64_t index, int64_t now_us);

/* Record the log index that the named member has reached. Call once every APPLY_HISTORY_POLL_US. */
void apply_history_record_member(struct apply_history *h, const char *name, uint64_t index,
                                 int64_t now_us);

/* Return the rate at which the named member has recently applied the log, in bytes per second, or 0
 * if there are too few samples. */
double apply_history_rate(const struct apply_history *h, const char *name);

#endif
