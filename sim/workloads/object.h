/* Workload of short-lived sessions, each with event streams or one compare-and-set register.
 *
 * IDs are never reused. Only a few sessions are active at a time, so that clients contend for them.
 * Clients share the revisions and event numbers they learn, as parts of one application would. */
#ifndef SIM_WORKLOADS_OBJECT_H
#define SIM_WORKLOADS_OBJECT_H

#include "replication/store/objects.h"
#include "sim/workloads/op.h"
#include "sim/world.h"

enum sim_object_kind { SIM_OBJECT_SESSION, SIM_OBJECT_CAS, SIM_OBJECT_KINDS };

enum {
	SIM_OBJECTS_MAX = 2048,  /* objects per run */
	SIM_OBJECT_STREAMS = 2,  /* streams per session, numbered from 1 */
	SIM_OBJECT_EVENTS = 128, /* events per stream over the session's lifetime */
	SIM_OBJECT_RETAINED = 6, /* events retained per stream */
};

/* A short-lived session created by the simulated clients, and what they know about it. */
struct sim_object {
	enum sim_object_kind kind;
	struct session_id id;
	uint64_t create_op; /* ID of the operation that creates the object */
	uint64_t writes;    /* counter for the sequence numbers of its writes */
	uint64_t ttl_ms;    /* 0 if the object never expires */
	bool created;       /* its creation was acknowledged */
	bool retired;       /* it is known to be gone, or its creation did not succeed */

	/* The latest values returned to any client. */
	uint64_t revision;                 /* SIM_OBJECT_CAS */
	uint64_t next[SIM_OBJECT_STREAMS]; /* next event number of each stream */
};

/* A stream event as read from one node's store. */
struct sim_object_event {
	uint64_t number;
	uint64_t revision;
	uint64_t op; /* ID of the operation that appended the event */
};

/* The state of a workload session as read from one node's store. */
struct sim_object_view {
	bool present;
	uint64_t epoch;
	uint64_t revision;
	int64_t active_ms;
	int64_t ttl_ms;
	uint64_t value; /* SIM_OBJECT_CAS: the operation that wrote it */
	uint64_t first; /* oldest retained event number, or 0 if the stream does not exist */
	uint64_t next;  /* next event number, or 0 if the stream does not exist */
	size_t n_events;
	struct sim_object_event events[SIM_OBJECT_RETAINED];
	bool torn; /* a value was read that no operation wrote */
};

/* Create the empty table of workload objects for a run. Release it with sim_objects_free(). */
struct sim_objects *sim_objects_new(struct world *w);

/* Free the table of workload objects. Accepts NULL. */
void sim_objects_free(struct sim_objects *objects);

/* Return the workload object with the given 1-based number, or NULL if there is none. */
const struct sim_object *sim_objects_get(const struct world *w, uint64_t number);

/* Return the number of workload objects generated so far in this run. */
uint64_t sim_objects_count(const struct world *w);

/* Generate a random operation that creates a workload object or uses an existing one. Sets the
 * kind, target object and arguments of op. */
void sim_objects_generate_op(struct world *w, struct op *op);
/* If op takes a session owner as an argument, set it to the node that op is being sent to. */
void sim_objects_set_owner(struct world *w, struct op *op);
/* Update the clients' shared knowledge of an object from a finished operation. `observed` is the
 * result of a successful read and may otherwise be NULL. */
void sim_objects_record_result(struct world *w, const struct op *op,
                               const struct sim_object_view *observed);

/* Read a session, including the events of stream numbers[0] after event numbers[1]. */
void sim_object_read(const struct store *store, const struct sim_object *object,
                     const uint64_t args[2], struct sim_object_view *ret);

#endif
