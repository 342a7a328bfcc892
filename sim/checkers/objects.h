/* Checker state for the objects that simulated clients create in the store. Private to objects.c,
 * stream.c and expiry.c. */
#ifndef SIM_CHECKERS_OBJECTS_H
#define SIM_CHECKERS_OBJECTS_H

#include "sim/checkers/internal.h"
#include "sim/workloads/object.h"

/* One stream event, as observed in a reply or in a node's store. */
struct observed_event {
	uint64_t op; /* ID of the operation that appended the event, or 0 if unknown */
	uint64_t revision;
};

/* The checkers' record of one event stream of a session. */
struct stream_tracker {
	struct observed_event events[SIM_OBJECT_EVENTS]; /* indexed by event number */
	uint64_t max_seen;                               /* highest event number observed */
	uint64_t first;   /* first retained event in the latest state inspected */
	uint64_t next;    /* next event number in that state */
	uint64_t trimmed; /* highest event number that a client asked to trim */
};

/* A read of an object while no fault is active. The access must be recorded in the Raft log soon
 * afterward. */
struct pending_access {
	int64_t at_us;       /* time of the read, or 0 if none is pending */
	uint64_t term;       /* leader's term at that time */
	int64_t log_ms;      /* leader's log clock at that time */
	unsigned node;       /* index of the node that served the read */
	uint64_t generation; /* which of that node's successive processes served it */
};

/* The checkers' record of one client-created object, built from replies and store states. */
struct object_tracker {
	bool live;               /* the object may exist */
	unsigned n_deletes;      /* operations that may have deleted it */
	uint64_t created_index;  /* log index of its creation, or 0 if unknown */
	uint64_t seen_index;     /* highest index at which it existed, or 0 */
	uint64_t revision;       /* its revision at seen_index */
	uint64_t removed_index;  /* first index at which it no longer existed, or 0 */
	int64_t active_ms;       /* last access time in the latest state, on the log clock */
	int64_t active_us;       /* simulation time at which active_ms last changed */
	int64_t acked_access_us; /* invocation time of the latest acknowledged access */
	uint64_t access_op;      /* ID of an access still to be found in the log, or 0 */
	uint64_t epoch_index;    /* highest index at which its epoch was observed */
	uint64_t epoch;          /* its epoch at epoch_index */
	uint64_t set_index;      /* SIM_OBJECT_CAS: last acknowledged write */
	struct pending_access pending_access;
	struct stream_tracker streams[SIM_OBJECT_STREAMS];
};

/* Fail the simulation run with a violation of check. The printf-style message is prefixed with the
 * object's number. */
void object_fail(struct world *w, enum check check, uint64_t number, const char *fmt, ...)
    PRINTF(4, 5);

/* Return the checker state for an object. Objects are numbered from 1. */
static inline struct object_tracker *object_tracker_get(struct world *w, uint64_t number)
{
	return &w->checks->objects[number - 1];
}

/* Return true if the operation failed or was rejected, and so is known to have had no effect. */
bool op_had_no_effect(const struct op *op);

/* Record that operation op on object number took effect at log index revision. Fails the run if the
 * operation was rejected or already took effect at another index. */
void object_record_effect(struct world *w, uint64_t number, uint64_t op, uint64_t revision);

/* Check a stream of object number, as observed at a log index, for lost, changed or misordered
 * events. query[0] is the stream and query[1] is the event number after which it was read. */
void stream_check_observed(struct world *w, uint64_t number, const uint64_t query[2],
                           uint64_t index, const struct sim_object_view *seen);

/* Record the event created by an acknowledged append, and check it against earlier observations. */
void stream_on_append(struct world *w, const struct op *op);

/* Notify the expiry checker that the object exists at the given log index, in the state seen. */
void expiry_on_present(struct world *w, uint64_t number, uint64_t index,
                       const struct sim_object_view *seen);

/* Check that an object that disappeared between log indexes before and index, without being deleted
 * by a client, was due to expire. */
void expiry_on_removed(struct world *w, uint64_t number, uint64_t before, uint64_t index);
/* Notify the expiry checker of an acknowledged write that refreshes the object's TTL. */
void expiry_on_write(struct world *w, const struct op *op);
/* Notify the expiry checker that node returned the object to a reader, which counts as an
 * access. */
void expiry_on_read(struct node *node, uint64_t number, const struct sim_object_view *seen);
/* Run the periodic expiry checks on one object. Call only when leader has been the leader for some
 * time with no faults active. */
void expiry_check_periodic(struct node *leader, uint64_t number,
                           const struct sim_object_view *seen);

#endif
