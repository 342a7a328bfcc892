/* Test fixture that runs several consensus modules on simulated disks and a simulated network with
 * latency and partitions. It uses virtual time and is deterministic for a given seed. */
#ifndef SUPPORT_RAFT_CLUSTER_H
#define SUPPORT_RAFT_CLUSTER_H

#include <stdint.h>

#include "lib/base/prng.h"
#include "lib/base/queue.h"
#include "replication/consensus/consensus.h"
#include "sim/environment/disk.h"

enum { RC_MAX = 7, RC_TAGS = 4096 };

/* A test node: one consensus module with its store and simulated disk. */
struct rc_node {
	struct raft_cluster *cluster;
	unsigned index; /* index in raft_cluster.nodes */
	uint64_t id;
	char name[32];
	bool initial_member; /* part of the bootstrap configuration */
	bool up;
	bool voting_suppressed; /* neither requests nor grants votes */
	bool fatal;             /* the consensus module reported a fatal error */
	unsigned anomalies;     /* calls of consensus_ops.on_anomaly */
	bool closed;
	uint32_t max_version;     /* simulates an older release; 0 for the newest version */
	bool damaged;             /* the test has damaged its disk */
	enum status start_status; /* may be an error only if max_version or damaged is set */
	uint64_t commands;        /* sequence number of this node's last command */
	int64_t vote_write_us;    /* time to store a new term and vote, which delays its messages */
	raft_term announced_term; /* stored term when it last sent a message */
	int64_t write_end_us;     /* when the write of that term completes */
	struct consensus *consensus;
	struct store *store;
	struct disk disk;
};

/* The result of a proposal, as reported to its completion callback. */
struct rc_outcome {
	bool done;
	unsigned n_callbacks;
	enum status st;
	uint64_t index;
};

/* A simulated Raft cluster: its nodes, network, virtual clock and proposal results. */
struct raft_cluster {
	struct rc_node nodes[RC_MAX];
	unsigned n;
	int64_t now_us;
	struct prng prng;
	int64_t latency_us;           /* per message, plus up to 50% jitter */
	struct prng disk_prng;        /* unused while disk latency is constant */
	bool blocked[RC_MAX][RC_MAX]; /* [from][to]: messages are dropped */
	struct queue in_flight;       /* messages, sorted by delivery time */
	struct rc_outcome outcomes[RC_TAGS];
	uint64_t next_tag;
	enum status change_status; /* result of the last membership change or transfer */
	bool change_done;
	struct consensus_config config;
	int64_t byte_us; /* transmit time per byte of normal traffic; may be 0 */
	int64_t busy_until_us[RC_MAX][RC_MAX]; /* [from][to]: end of queued transmissions */
	/* Optional hook, called for every message sent, even if it is then dropped. */
	void (*on_send)(unsigned from, unsigned to, const uint8_t *bytes, size_t len);
	uint64_t steps;
};

/* Initialize a cluster of n stopped nodes, all of them in the bootstrap configuration. */
void rc_init(struct raft_cluster *rc, unsigned n, uint64_t seed);

/* Stop all nodes and free their disks and any undelivered messages. */
void rc_close(struct raft_cluster *rc);

/* Add and return a stopped node with an empty disk. The Raft configuration is not changed. */
struct rc_node *rc_add_node(struct raft_cluster *rc);

/* Start a stopped node from its disk. An initial member bootstraps its log on the first start. */
void rc_start(struct raft_cluster *rc, unsigned idx);

/* Start every node. All nodes must be stopped. */
void rc_start_all(struct raft_cluster *rc);
/* Simulate a crash of a node. State that is not on its disk is lost. */
void rc_stop(struct raft_cluster *rc, unsigned idx);

/* Block or unblock traffic in both directions between one node and all others. */
void rc_isolate(struct raft_cluster *rc, unsigned idx, bool blocked);

/* Run the cluster for ms milliseconds of virtual time. */
void rc_run_ms(struct raft_cluster *rc, int64_t ms);
typedef bool (*rc_predicate)(struct raft_cluster *rc, unsigned arg);
/* Run the cluster until until(rc, arg) is true, for at most ms milliseconds of virtual time.
 * Returns false on timeout. */
bool rc_run_until(struct raft_cluster *rc, rc_predicate until, unsigned arg, int64_t ms);

/* Return the index of the running leader with the highest term, or -1 if there is none. */
int rc_leader(struct raft_cluster *rc);

/* Return true if the leader has committed an entry in its term. arg is unused; the signature
 * matches rc_run_until(). */
bool rc_has_leader(struct raft_cluster *rc, unsigned arg);
/* Return the index of a node other than the leader in a three-node cluster. */
unsigned rc_follower(struct raft_cluster *rc);
/* Return true if the node is running and its store has the same digest as the leader's. */
bool rc_in_sync(struct raft_cluster *rc, unsigned idx);
/* Return true if the leader is not node arg and has committed an entry in its term. */
bool rc_has_other_leader(struct raft_cluster *rc, unsigned arg);

/* Return a node's current Raft state, or a zeroed struct if the node is stopped. */
struct raft_view rc_view(struct raft_cluster *rc, unsigned idx);

/* Derive a session ID from a number. Like random IDs, the results are spread across the store's
 * buckets. */
struct session_id rc_session_id(unsigned number);

/* Propose the creation of session rc_session_id(number) on a node. Returns the proposal's tag, or 0
 * if it is rejected. The status is stored in *st. */
uint64_t rc_create_session(struct raft_cluster *rc, unsigned idx, unsigned number, enum status *st);
/* Propose an upgrade of the store's state version on a node. Returns the proposal's tag, or 0 if it
 * is rejected. The status is stored in *st. */
uint64_t rc_upgrade(struct raft_cluster *rc, unsigned idx, uint32_t version, enum status *st);
/* Run the cluster until the proposal with this tag succeeds or fails, for at most ms milliseconds
 * of virtual time. Returns false on timeout. */
bool rc_wait(struct raft_cluster *rc, uint64_t tag, int64_t ms);

/* Completion callback for membership changes and leadership transfers. arg is the struct
 * raft_cluster, in which it sets change_status and change_done. */
void rc_change_cb(void *arg, enum status st);

/* Deliver a raw message immediately, bypassing the simulated network. Returns the status of
 * consensus_receive(). */
enum status rc_inject(struct raft_cluster *rc, unsigned from, unsigned to, const uint8_t *bytes,
                      size_t len);

#endif
