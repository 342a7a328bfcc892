/* The node's persistent identity: a small record that is written durably before any action that
 * depends on it. See identity.c for the file format. */
#ifndef REPLICATION_CLUSTER_IDENTITY_H
#define REPLICATION_CLUSTER_IDENTITY_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"
#include "replication/cluster/limits.h"

/* Whether this node belongs to a cluster and how it became a member. Persisted in the identity
 * file. */
enum identity_state {
	IDENTITY_EMPTY, /* not part of any cluster yet */
	/* took part in bootstrap; the log starts with the initial configuration */
	IDENTITY_BOOTSTRAPPED,
	/* admitted by a leader; the log starts empty and is filled by replication */
	IDENTITY_ADMITTED,
};

/* What the identity file records about one cluster member. */
struct identity_member {
	char name[NODE_NAME_MAX];
	uint64_t raft_id;      /* Raft ID of its latest known incarnation */
	uint64_t boot;         /* highest boot counter seen from that incarnation */
	uint64_t bootstrap_id; /* its Raft ID in the bootstrap record, or 0; never changes */
};

/* Contents of the identity file: this node's Raft ID, its cluster and the known members. */
struct identity {
	enum identity_state state;
	bool log_written;    /* the log has held entries, so an empty log indicates data loss */
	uint64_t cluster_id; /* 0 in IDENTITY_EMPTY */
	uint64_t raft_id;    /* random per incarnation, never 0 */
	uint64_t boot;       /* incremented each time the node starts with this data directory */
	/* cluster-wide limit on a follower's promise not to vote; set at bootstrap */
	uint32_t promise_max_ms;
	/* in IDENTITY_BOOTSTRAPPED, the initial members precede those that joined later */
	size_t n_members;
	struct identity_member members[MEMBERS_MAX];
	uint64_t parent_id;    /* ID of the cluster this one was recovered from, or 0 */
	uint64_t parent_index; /* last log index inherited from the parent cluster */
	/* The cluster was recovered or restored, and has not yet grown back to ERLMCP_QUORUM_SIZE
	 * voters. Until it has, that setting does not raise the quorum. */
	bool recovering;
	/* If not 0, this node is fenced until an operator readmits it, because the majority lacks
	 * the entry that it committed at this index. See conflict.h. */
	uint64_t conflict_index;
};

/* Where a cluster that descends from another got its data. */
enum cluster_origin {
	ORIGIN_RECOVERY, /* a member's disk */
	ORIGIN_RESTORE,  /* a backup; see restored.h */
};

/* Return a new nonzero ID for a cluster recovered or restored from cluster parent_id. It keeps the
 * parent's upper 32 bits, so that two IDs reveal whether their clusters share history.
 *
 * The lowest bit is clear only after a restore. Members thus learn the origin when they join, and
 * older releases can still read the identity file. The other bits are derived from random. */
uint64_t identity_derive_cluster_id(uint64_t parent_id, enum cluster_origin origin,
                                    uint64_t random);

/* Return the origin that was passed to identity_derive_cluster_id() to make this ID. */
enum cluster_origin identity_origin(uint64_t cluster_id);

/* Return true if two cluster IDs descend from the same original cluster, that is, their upper 32
 * bits match. */
bool identity_same_lineage(uint64_t cluster_id, uint64_t other_id);

/* Append id to b in the identity file format, including the checksum. Check buf_status() for
 * errors. */
void identity_encode(const struct identity *id, struct buf *b);

/* Decode an identity file, which holds a node's Raft ID, cluster ID and known members. Returns
 * ST_CORRUPT for a checksum mismatch, truncation or invalid values, and ST_UNSUPPORTED for another
 * format version. On failure, *fault gives the offset and reason. */
CHECKED enum status identity_decode(const uint8_t *bytes, size_t len, struct identity *ret,
                                    struct parse_error *fault);

#endif
