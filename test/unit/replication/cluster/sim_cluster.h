/* Simulates a cluster in virtual time: N cluster modules, each on top of a Raft model, and a
 * network in which each direction can be blocked or delayed.
 *
 * Nodes are not notified of a partition. As with TCP, sent data is queued and arrives after the
 * partition heals, unless the link has timed out in the meantime. Each node's clock has its own
 * offset and rate. Events are recorded in a trace, one per line:
 *
 *     [  300] b: serving -> fenced: lease of leader ...
 *
 * These invariants are checked after every step of a node:
 *  - At most one node holds a lease.
 *  - A follower is confirmed only for the leader that holds the lease.
 *  - A confirmation round succeeds only if no later term had committed when it started.
 *
 * The last invariant must hold even if clocks violate every assumption (broken_clocks). */
#ifndef SIM_CLUSTER_H
#define SIM_CLUSTER_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/prng.h"
#include "replication/cluster/cluster.h"
#include "sim_raft.h"

enum {
	SIM_NODES_MAX = 8,
	SIM_IDLE_TIMEOUT_US = 1000000, /* a link that is idle for this long is closed */
	SIM_RECONNECT_US = 50000,      /* delay before a closed link reconnects */
	SIM_DETECTION_US = 250000,     /* default failure detection timeout */
	SIM_TRACE_MAX = 1 << 20,
};

/* A Raft or cluster message in flight on the simulated network. */
struct sim_packet {
	struct sim_packet *next;
	int64_t at_us;                 /* delivery time, unless the path is blocked */
	uint64_t link;                 /* epoch of the link on which it was sent */
	struct sim_raft_message *raft; /* NULL for a cluster message */
	uint8_t *bytes;
	size_t len;
};

/* The simulated one-way network path from one node to another, with its packet queue. */
struct sim_path {
	bool blocked;
	int64_t delay_us;
	int64_t last_recv_us; /* simulator time of the last delivery or connect */
	struct sim_packet *first;
	struct sim_packet **last;
};

/* A simulated node: its cluster module, Raft model, clock and persistent identity. */
struct sim_node {
	struct sim *sim;
	size_t index;
	char name[NODE_NAME_MAX];
	bool running;
	bool paused;             /* not scheduled, as after SIGSTOP */
	int64_t clock_offset_us; /* node's monotonic clock at simulator time 0 */
	int64_t wall_us;         /* wall clock at simulator time 0, or 0 for none */
	int64_t drift_ppm;       /* positive if the node's clock runs fast */
	struct identity disk;    /* last persisted identity */
	struct cluster_config config;
	struct cluster *cluster; /* NULL unless running */
	struct sim_raft raft;
	int64_t paused_us;      /* simulator time at which the pause began */
	uint64_t released_term; /* term whose lease was released; no safety margin applies */
	uint64_t round;         /* latest confirmation round started */
	uint64_t round_term;
	uint64_t round_floor; /* highest committed term when that round started */
	uint64_t confirmed;   /* latest round confirmed */
	unsigned leader_term; /* last term in which the trace showed it as leader */
};

/* A simulated cluster: its nodes, network, virtual clock and event trace. */
struct sim {
	uint64_t seed; /* printed in failure messages */
	int64_t now_us;
	size_t n;
	struct sim_node nodes[SIM_NODES_MAX];
	struct sim_path paths[SIM_NODES_MAX][SIM_NODES_MAX]; /* [from][to] */
	uint64_t links[SIM_NODES_MAX][SIM_NODES_MAX];        /* link epoch, or 0 if down */
	int64_t reconnect_us[SIM_NODES_MAX][SIM_NODES_MAX];
	bool needs_reconnect[SIM_NODES_MAX][SIM_NODES_MAX]; /* reopen as a member link */
	uint64_t n_links;                                   /* total number of links opened */
	struct sim_configs configs;
	struct prng random;
	uint64_t commit_term; /* highest term with a committed entry */
	bool quiet;           /* disables the trace, for randomized tests */
	bool broken_clocks;   /* clocks stop during pauses, so leases may overlap */
	bool trace_reasons;   /* include the reason for state changes in the trace */
	struct buf trace;
};

/* Cluster settings and random seed for sim_new(). */
struct sim_options {
	unsigned quorum_size; /* 0 for the number of initial members */
	bool force_shutdown;
	int64_t shutdown_delay_us; /* 0 for 10 seconds */
	int64_t detection_us;      /* 0 for SIM_DETECTION_US */
	size_t initial_members;    /* 0 for all; other nodes use a and themselves as seeds */
	int64_t standby_after_us;
	uint64_t seed;
};

/* Create a simulation of n stopped nodes named erlmcp@a, erlmcp@b and so on. By default, every node
 * has all nodes as seeds. options may be NULL. Release the result with sim_free(). */
struct sim *sim_new(size_t n, const struct sim_options *options);

/* Free a simulation, including its nodes and undelivered packets. */
void sim_free(struct sim *s);

/* Set a node's seed nodes (ERLMCP_SEED_NODES), effective from its next start. names has one letter
 * per node, such as "abc". */
void sim_set_seed_nodes(struct sim *s, char node, const char *names);

/* Start the listed stopped nodes, given as one letter each, such as "abc". */
void sim_start(struct sim *s, const char *nodes);

/* Simulate a crash of a node. Its links close, and only its persistent state is kept. */
void sim_kill(struct sim *s, char node);

/* Give a stopped node an empty disk and a new Raft ID. */
void sim_wipe(struct sim *s, char node);

/* Suspend a node until sim_resume(), as SIGSTOP would. */
void sim_pause(struct sim *s, char node);

/* Resume a node that was suspended with sim_pause(). */
void sim_resume(struct sim *s, char node);

/* Block traffic from one node to another without notifying either. The reverse direction is not
 * affected. */
void sim_block_one_way(struct sim *s, char from, char to);

/* Block traffic in both directions between two nodes without notifying either. */
void sim_block_pair(struct sim *s, char a, char b);

/* Partition the network into groups of nodes, written as in "ab|cde". */
void sim_partition(struct sim *s, const char *groups);

/* Heal all network partitions. */
void sim_heal(struct sim *s);
/* Close the link between two nodes immediately and notify both, as when an IP address is
 * removed. */
void sim_drop_link(struct sim *s, char a, char b);

/* Run the simulation for ms milliseconds of virtual time. */
void sim_run_ms(struct sim *s, int64_t ms);
/* Run until all listed nodes, such as "abc", are in the given state. Fails the test after max_ms of
 * virtual time. */
void sim_await(struct sim *s, const char *nodes, enum cluster_state state, int64_t max_ms);

/* Return the letter of the running leader with the highest term, or 0 if there is none. */
char sim_leader(const struct sim *s);

/* Make the leader release its lease and start a leadership transfer to node `to`. */
void sim_transfer(struct sim *s, char to);
/* Start a leadership confirmation round on a node. Returns false if the node rejects it. */
bool sim_start_round(struct sim *s, char node);
/* Create a simulation of n nodes, run it until the cluster has bootstrapped and is serving, and
 * clear the trace. Release the result with sim_free(). */
struct sim *sim_new_serving(size_t n, const struct sim_options *options);

/* Return the node with the given letter, where 'a' is the first node. */
struct sim_node *sim_node(struct sim *s, char node);

/* Return the node with the given Raft ID, or NULL if there is none. */
struct sim_node *sim_node_by_id(struct sim *s, uint64_t raft_id);

/* Return the letter that identifies a node, such as 'a' for erlmcp@a. */
char sim_letter(const struct sim_node *node);
/* Fail the test if the current state of the simulation violates a lease invariant. */
void sim_check_invariants(struct sim *s);

/* Return a node's monotonic time in microseconds, including its offset and drift. */
int64_t sim_clock_us(const struct sim_node *node);

/* Return a node's cluster state, or CLUSTER_STOPPED if it is not running. */
enum cluster_state sim_state(struct sim *s, char node);

/* Store the cluster status, as seen by a running node, in *ret. */
void sim_status(struct sim *s, char node, struct cluster_status *ret);

/* Return how long a node's leader has not been confirmed by a quorum, in microseconds, or 0 if it
 * is confirmed. */
int64_t sim_unconfirmed_us(struct sim *s, char node);

/* Return true if a node is currently allowed to serve requests. */
bool sim_may_serve(struct sim *s, char node);
/* Queue a raw cluster message as if node `from` had sent it to node `to`. */
void sim_inject(struct sim *s, char from, char to, const uint8_t *bytes, size_t len);

/* Submit an operator's membership change to the leader, as a real node would. subject and other are
 * node letters; other is 0 if unused. Returns the validation status and points *ret_text to a
 * message in a static buffer. */
enum status sim_request_change(struct sim *s, enum plan_kind kind, char subject, char other,
                               const char **ret_text);

/* Request that the leader cancel its membership plan. Returns the validation status and points
 * *ret_text to a message in a static buffer. */
enum status sim_cancel_change(struct sim *s, const char **ret_text);

/* Return the events traced since the trace was last cleared. The string is valid until the
 * simulation continues. */
const char *sim_trace(struct sim *s);

/* Discard the events traced so far. */
void sim_trace_clear(struct sim *s);
/* Compare the trace with expected and clear it. On a mismatch, print the trace and fail the
 * test. */
void sim_assert_trace(struct sim *s, const char *expected, const char *file, int line);
#define assert_trace(s, expected) sim_assert_trace((s), (expected), __FILE__, __LINE__)

#endif
