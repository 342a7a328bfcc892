/* Cluster messages exchanged between nodes, and their binary encoding.
 *
 * All input is untrusted: the decoders check the range of every field and count, and reject
 * trailing bytes except in a hello.
 *
 * Integers are big-endian. A name has a u16 length, and a list starts with a u8 count. Bodies that
 * are not shown have the fields of their struct, in order.
 *
 *   header     u8 version, u8 type, u8 identity, u64 each: cluster ID, Raft ID, boot count, run ID
 *   heartbeat  u8 each: reply requested, state, started, role;
 *              u64 each: sent, echo, echo delay, term, leader, commit, applied, last stored, round,
 *              promise, lease left, view hash;
 *              u8 n, n * u64 name hash, n * row, u8 disk unwritable, u64 wall clock
 *   row        u32 age; unless it is unknown: u64 version, n * u32 (top bit: up; the rest: age)
 *
 * The body is ignored if the cluster ID is neither 0 nor the receiver's. */
#ifndef REPLICATION_CLUSTER_WIRE_H
#define REPLICATION_CLUSTER_WIRE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/status.h"
#include "replication/cluster/cluster.h"
#include "replication/cluster/identity.h"
#include "replication/cluster/limits.h"
#include "replication/cluster/raft_view.h"

enum { WIRE_VERSION = 2 };

/* Value of wire_row.age_ms for a reachability matrix row that is unknown or has expired. */
#define WIRE_AGE_UNKNOWN UINT32_MAX

/* Types of the membership and failure detection messages between nodes. The numeric values are part
 * of the protocol. */
enum wire_type {
	WIRE_HEARTBEAT = 1,          /* promise, lease, confirmation round and reachability */
	WIRE_HELLO = 2,              /* the members that the sender expects at bootstrap */
	WIRE_BOOTSTRAP = 3,          /* the initial cluster configuration */
	WIRE_JOIN = 4,               /* the leader admits the receiver to the cluster */
	WIRE_OUTDATED = 5,           /* the receiver's disk has reverted to an older state */
	WIRE_ROSTER = 6,             /* the current members, sent to an empty node */
	WIRE_REMOVED = 7,            /* the receiver was removed from the cluster */
	WIRE_MEMBERSHIP_REQUEST = 8, /* an empty node requests to join */
	WIRE_ENDPOINTS = 9,          /* the link's socket addresses, as the sender sees them */
	WIRE_PROCESS_EXIT = 10,      /* a member's host reported that its process exited */
};

/* Header of every cluster message. Gives the message type and identifies the sender. */
struct wire_header {
	enum wire_type type;
	uint64_t cluster_id; /* 0 while identity is IDENTITY_EMPTY */
	uint64_t raft_id;    /* identifies the sender's incarnation; never 0 */
	uint64_t boot_count; /* the sender's persistent start counter */
	uint64_t run_id;     /* random per process; distinguishes starts with equal counters */
	enum identity_state identity; /* IDENTITY_EMPTY until bootstrapped or admitted */
};

/* One cell of the reachability matrix: the state of one direction between two members. */
struct wire_edge {
	bool up;         /* the row's member receives heartbeats from the column's member */
	uint32_t age_ms; /* time since up last changed, at most ROW_AGE_MAX_MS */
};

/* One row of the reachability matrix: the peers from which one member receives heartbeats. */
struct wire_row {
	uint32_t age_ms; /* time since that member reported the row, or WIRE_AGE_UNKNOWN */
	/* that member's send time, so that relaying cannot make a row newer */
	uint64_t version;
	struct wire_edge edges[MEMBERS_MAX];
};

/* Body of the periodic heartbeat between nodes. Used for failure detection, clock offset estimation
 * and the leader lease. */
struct wire_heartbeat {
	bool reply_requested;     /* the receiver should reply immediately */
	enum cluster_state state; /* the sender's lifecycle state */
	int64_t sent_us;          /* send time on the sender's monotonic clock; > 0 */
	int64_t echo_us;          /* latest sent_us received on this link, or 0 if none */
	int64_t echo_delay_us;    /* time since the echoed heartbeat arrived */
	int64_t wall_us;          /* the sender's wall clock at sent_us, or 0 if not reported */

	bool started; /* Raft is running; if not, the Raft fields below are zero */
	enum raft_role role;
	uint64_t term;
	uint64_t leader_id; /* 0 if no leader is known */
	uint64_t commit;
	uint64_t applied;
	uint64_t last_stored;
	bool disk_unwritable; /* the sender's disk is low on space, missing or stalled */
	/* latest confirmation round started (leader) or seen (follower) this term */
	uint64_t round;
	int64_t promise_us;    /* follower only: how long it will reject other candidates */
	int64_t lease_left_us; /* leader only: remaining lease time; <= 0 if it has no lease */

	uint64_t view_hash; /* hash of the set of nodes that are reachable for the sender */
	size_t n;           /* number of members in the matrix */
	uint64_t name_hashes[MEMBERS_MAX]; /* wire_name_hash() of each member's name */
	struct wire_row rows[MEMBERS_MAX];
};

/* A member's report that a leader lacks an entry that it has committed. See conflict.h. */
struct wire_conflict {
	uint64_t index; /* of that entry, or 0 if there is no conflict */
	bool fenced;    /* a majority follows that leader, so the member has fenced itself */
};

/* Body of the hello message sent on a new link: the sender's bootstrap settings and state format
 * versions. */
struct wire_hello {
	uint32_t promise_max_ms; /* the sender's configured maximum promise duration */
	size_t n;                /* number of expected members, including the sender */
	char names[MEMBERS_MAX][NODE_NAME_MAX];
	uint32_t max_state_version; /* highest supported state version; 0 if omitted */
	uint32_t state_version; /* its cluster's current state version, or 0 if it has no state */
	bool recovering;        /* its cluster was recovered and is not yet back to full size */
	struct wire_conflict conflict; /* omitted if there is none */
};

/* Body of a bootstrap message: the ID and initial members of a new cluster. */
struct wire_bootstrap {
	uint64_t cluster_id;
	uint32_t promise_max_ms;
	size_t n;
	struct {
		char name[NODE_NAME_MAX];
		uint64_t raft_id;
	} members[MEMBERS_MAX];
};

/* Body of a join message, with which the leader admits the receiver to the cluster. */
struct wire_join {
	uint64_t raft_id; /* the receiver's Raft ID */
	uint32_t promise_max_ms;
};

/* Body of a message telling the receiver that its data directory is older than the state it
 * reported earlier. */
struct wire_outdated {
	uint64_t raft_id;    /* the receiver's Raft ID */
	uint64_t boot_count; /* highest start counter that the receiver has announced */
	uint64_t run_id;     /* the process that announced it, or 0 if unknown */
	uint64_t stored;     /* committed index that the receiver is known to have persisted */
};

/* Body of a message that lists the current members for a node that has not joined yet. */
struct wire_roster {
	size_t n;
	char names[MEMBERS_MAX][NODE_NAME_MAX];
};

/* Body of a message telling the receiver that it was removed from the cluster. */
struct wire_removed {
	uint64_t raft_id; /* the receiver's Raft ID */
	uint64_t commit;  /* the leader's commit index, at which the receiver is not a member */
};

/* Body of a request to join the cluster, sent by a node with an empty data directory. */
struct wire_membership_request {
	bool voter; /* join as a voter rather than as a standby */
};

/* The socket addresses of a link as the sender sees them. The receiver compares them with its own
 * to detect a proxy or NAT between the nodes. */
struct wire_endpoints {
	uint64_t local;  /* the sender's address and port, encoded as in struct link_endpoints */
	uint64_t remote; /* the receiver's address and port */
};

/* Body of a message reporting that a member's process is known to have exited. */
struct wire_process_exit {
	uint64_t raft_id; /* the member's Raft ID */
	uint64_t run_id;  /* random ID of the process that exited */
};

/* Return the 64-bit FNV-1a hash of a node name, which identifies the node in heartbeats. */
uint64_t wire_name_hash(const char *name);

/* Start a cluster message by appending the format version, message type and sender identity to b.
 * The caller then appends the body. Errors are reported by buf_status(). */
void wire_put_header(struct buf *b, const struct wire_header *header);

/* Encode the body of a heartbeat between cluster nodes. Appends to b after wire_put_header();
 * errors are reported by buf_status(). */
void wire_put_heartbeat(struct buf *b, const struct wire_heartbeat *heartbeat);

/* Encode the body of a hello message (the sender's bootstrap settings and supported versions).
 * Appends to b after wire_put_header(); errors are reported by buf_status(). */
void wire_put_hello(struct buf *b, const struct wire_hello *hello);

/* Encode the body of a bootstrap message (the ID and initial members of a new cluster). Appends to
 * b after wire_put_header(); errors are reported by buf_status(). */
void wire_put_bootstrap(struct buf *b, const struct wire_bootstrap *bootstrap);

/* Encode the body of a join message (the leader's invitation to its cluster). Appends to b after
 * wire_put_header(); errors are reported by buf_status(). */
void wire_put_join(struct buf *b, const struct wire_join *join);

/* Encode the body of a notice that the receiver's disk was rolled back. Appends to b after
 * wire_put_header(); errors are reported by buf_status(). */
void wire_put_outdated(struct buf *b, const struct wire_outdated *outdated);

/* Encode the body of a member list message for a node that has not joined yet. Appends to b after
 * wire_put_header(); errors are reported by buf_status(). */
void wire_put_roster(struct buf *b, const struct wire_roster *roster);

/* Encode the body of a notice that the receiver was removed from the cluster. Appends to b after
 * wire_put_header(); errors are reported by buf_status(). */
void wire_put_removed(struct buf *b, const struct wire_removed *removed);

/* Encode the body of a request to join the cluster. Appends to b after wire_put_header(); errors
 * are reported by buf_status(). */
void wire_put_membership_request(struct buf *b, const struct wire_membership_request *request);

/* Encode the body of a message that reports a connection's socket addresses for proxy detection.
 * Appends to b after wire_put_header(); errors are reported by buf_status(). */
void wire_put_endpoints(struct buf *b, const struct wire_endpoints *endpoints);

/* Encode the body of a notice that a member's process has exited. Appends to b after
 * wire_put_header(); errors are reported by buf_status(). */
void wire_put_process_exit(struct buf *b, const struct wire_process_exit *exited);

/* Decode the header of a cluster message and leave c at its body. Returns ST_UNSUPPORTED for
 * another format version, or ST_MALFORMED if the header is truncated or invalid. */
CHECKED enum status wire_get_header(struct cursor *c, struct wire_header *ret);

/* Decode the body of a heartbeat between cluster nodes. Call after wire_get_header(). Returns
 * ST_MALFORMED if the body is truncated, invalid or followed by extra bytes. */
CHECKED enum status wire_get_heartbeat(struct cursor *c, struct wire_heartbeat *ret);

/* Decode the body of a hello message (the sender's bootstrap settings and supported versions). Call
 * after wire_get_header(). Returns ST_MALFORMED if the body is truncated or invalid. Trailing bytes
 * are ignored, so that later releases can add fields. */
CHECKED enum status wire_get_hello(struct cursor *c, struct wire_hello *ret);

/* Decode the body of a bootstrap message (the ID and initial members of a new cluster). Call after
 * wire_get_header(). Returns ST_MALFORMED if the body is truncated, invalid or followed by extra
 * bytes. */
CHECKED enum status wire_get_bootstrap(struct cursor *c, struct wire_bootstrap *ret);

/* Decode the body of a join message (the leader's invitation to its cluster). Call after
 * wire_get_header(). Returns ST_MALFORMED if the body is truncated, invalid or followed by extra
 * bytes. */
CHECKED enum status wire_get_join(struct cursor *c, struct wire_join *ret);

/* Decode the body of a notice that the receiver's disk was rolled back. Call after
 * wire_get_header(). Returns ST_MALFORMED if the body is truncated, invalid or followed by extra
 * bytes. */
CHECKED enum status wire_get_outdated(struct cursor *c, struct wire_outdated *ret);

/* Decode the body of a member list message for a node that has not joined yet. Call after
 * wire_get_header(). Returns ST_MALFORMED if the body is truncated, invalid or followed by extra
 * bytes. */
CHECKED enum status wire_get_roster(struct cursor *c, struct wire_roster *ret);

/* Decode the body of a notice that the receiver was removed from the cluster. Call after
 * wire_get_header(). Returns ST_MALFORMED if the body is truncated, invalid or followed by extra
 * bytes. */
CHECKED enum status wire_get_removed(struct cursor *c, struct wire_removed *ret);

/* Decode the body of a request to join the cluster. Call after wire_get_header(). Returns
 * ST_MALFORMED if the body is truncated, invalid or followed by extra bytes. */
CHECKED enum status wire_get_membership_request(struct cursor *c,
                                                struct wire_membership_request *ret);

/* Decode the body of a message that reports a connection's socket addresses for proxy detection.
 * Call after wire_get_header(). Returns ST_MALFORMED if the body is truncated, invalid or followed
 * by extra bytes. */
CHECKED enum status wire_get_endpoints(struct cursor *c, struct wire_endpoints *ret);

/* Decode the body of a notice that a member's process has exited. Call after wire_get_header().
 * Returns ST_MALFORMED if the body is truncated, invalid or followed by extra bytes. */
CHECKED enum status wire_get_process_exit(struct cursor *c, struct wire_process_exit *ret);

#endif
