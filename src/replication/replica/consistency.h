/* State and evaluation of one consistency check, which compares all replicas at a digest
 * checkpoint.
 *
 * Each member reports its incrementally maintained digests, which are equal at the same log index
 * unless the replicas have diverged, and any corruption found by scrubbing its memory. The largest
 * group of uncorrupted voters with equal digests is the reference; it is not necessarily a
 * majority. Performs no I/O: the caller sends messages, handles timeouts and acts on the result. */
#ifndef REPLICATION_REPLICA_CONSISTENCY_H
#define REPLICATION_REPLICA_CONSISTENCY_H

#include "replication/replica/consistency_wire.h"

enum {
	CONSISTENCY_BUCKETS_MAX = 16, /* divergent buckets inspected per check */
	CONSISTENCY_FINDINGS_MAX = 64 /* divergent objects reported per check */
};

/* Result of a replica consistency check for one member. The order matters: values after
 * CONSISTENCY_EQUAL indicate a faulty replica. */
enum consistency_outcome {
	CONSISTENCY_UNREACHABLE,   /* no request was sent */
	CONSISTENCY_WAITING,       /* request sent, report outstanding */
	CONSISTENCY_NO_REPLY,      /* request sent, but no report arrived */
	CONSISTENCY_NO_CHECKPOINT, /* the member has since installed a later snapshot */
	CONSISTENCY_EQUAL,
	CONSISTENCY_DIVERGED, /* digests differ from the reference replica's */
	CONSISTENCY_CORRUPT,  /* a scrub found memory corruption */
};

/* One member's reported digests and outcome in a replica consistency check. */
struct consistency_node {
	char name[NODE_NAME_MAX];
	uint64_t raft_id;
	bool self;
	bool voter;
	enum consistency_outcome outcome;
	uint64_t digest;      /* digest of the whole store at the checkpoint */
	uint64_t meta_digest; /* digest of the state outside the buckets */
	uint64_t sessions;    /* session count at the time of the report */
	/* bucket digests at the checkpoint, or NULL if not reported; owned */
	uint64_t *buckets;
	unsigned n_corrupt_buckets; /* number of buckets with memory corruption */
	size_t n_corrupt_objects;
	struct object_digests corrupt_objects[CONSISTENCY_CORRUPT_MAX]; /* in those buckets */
	struct object_digests *objects; /* contents of the bucket being inspected; owned */
	size_t n_objects;
	bool objects_valid;    /* objects were received and are unchanged since the checkpoint */
	bool resync_requested; /* the member was instructed to resync */
};

/* What a consistency check found wrong with one stored object on a member. */
enum consistency_fault {
	OBJECT_FAULT_CORRUPT,  /* corrupted in memory */
	OBJECT_FAULT_MISMATCH, /* contents differ from the reference replica's */
	OBJECT_FAULT_MISSING,  /* present only on the reference replica */
	OBJECT_FAULT_EXTRA,    /* absent from the reference replica */
};

/* A stored object that a consistency check found to be divergent or corrupt on one member. */
struct consistency_finding {
	size_t node; /* index into consistency_check.nodes */
	enum consistency_fault fault;
	unsigned bucket;
	unsigned kind; /* enum object_kind */
	struct session_id id;
};

/* One comparison of all replicas' digests at the same log index. The reference is the largest group
 * of uncorrupted voters with equal digests. */
struct consistency_check {
	uint64_t number; /* round number chosen by the initiator */
	uint64_t index;  /* log index of the digest checkpoint */
	size_t n;
	struct consistency_node nodes[MEMBERS_MAX];
	size_t n_voters;    /* number of voters in nodes */
	size_t reference;   /* index of a node in the reference group, or SIZE_MAX */
	size_t agreeing;    /* number of voters in the reference group */
	bool majority;      /* the reference group is a majority of the voters */
	bool equal;         /* no compared node is divergent or corrupt */
	bool meta_differs;  /* some node differs in the state outside the buckets */
	size_t compared;    /* number of nodes compared */
	unsigned differing; /* total number of divergent buckets */
	size_t n_buckets;
	unsigned buckets[CONSISTENCY_BUCKETS_MAX]; /* the first n_buckets divergent buckets */
	size_t n_findings;
	struct consistency_finding findings[CONSISTENCY_FINDINGS_MAX];
};

/* Allocate an empty consistency check with the given round number. Returns NULL if out of
 * memory. */
struct consistency_check *consistency_check_new(uint64_t number);

/* Free a consistency check and the reports it has collected. Accepts NULL. */
void consistency_check_free(struct consistency_check *check);

/* Add a member to the check and return its entry. A report is expected from it only if reachable is
 * true. The check owns the entry, copies name and holds at most MEMBERS_MAX members. */
struct consistency_node *consistency_check_add_node(struct consistency_check *check,
                                                    const char *name, bool reachable);
/* Return the check's entry for the named member, or NULL if it has none. */
struct consistency_node *consistency_check_find_node(struct consistency_check *check,
                                                     const char *name);

/* Record the digest report of the named member. Returns ST_OK, ST_NOT_FOUND if the report matches
 * no outstanding request of this check, or ST_NOMEM. */
CHECKED enum status consistency_check_add_report(struct consistency_check *check, const char *name,
                                                 const struct consistency_message *m);
/* Return true if the check is still waiting for a member's digest report. */
bool consistency_check_is_waiting(const struct consistency_check *check);

/* Evaluate the collected reports: mark members that have not replied, choose the largest group of
 * agreeing voters as the reference, and find the members and buckets that differ from it. Call once
 * per check. */
void consistency_check_evaluate(struct consistency_check *check);

/* Record the named member's current object digests for one bucket. Returns ST_OK, ST_NOMEM, or
 * ST_NOT_FOUND if the message is for another round or the member has not reported bucket
 * digests. */
CHECKED enum status consistency_check_add_objects(struct consistency_check *check, const char *name,
                                                  const struct consistency_message *m);
/* Compare each member's object digests for bucket with the reference replica's, add the differences
 * to check->findings and free the object lists. */
void consistency_check_compare_bucket(struct consistency_check *check, unsigned bucket);

/* Return true if node must replace its state with the cluster's: it is divergent or corrupt, and a
 * majority of the voters have equal digests. */
bool consistency_check_needs_resync(const struct consistency_check *check,
                                    const struct consistency_node *node);

/* Fill ids with the Raft IDs of the largest group of uncorrupted voters with equal digests, and
 * return their number. */
size_t consistency_check_agreeing_voters(const struct consistency_check *check,
                                         uint64_t ids[MEMBERS_MAX]);

/* Return the static name of a member's check outcome for reports, such as "equal". */
const char *consistency_outcome_name(enum consistency_outcome outcome);

/* Return the static name of an object fault for reports, such as "missing". */
const char *consistency_fault_name(enum consistency_fault fault);

#endif
