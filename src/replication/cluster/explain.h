/* The cause of a node's cluster state and the inputs that determined it, for `erlmcp-admin
 * explain`.
 *
 * All causes are defined in CAUSE_MAP, so the message built by state_reason.c and the remedy shown
 * to the operator come from the same decision. */
#ifndef REPLICATION_CLUSTER_EXPLAIN_H
#define REPLICATION_CLUSTER_EXPLAIN_H

#include <stdint.h>

#include "replication/cluster/cluster.h"
#include "replication/cluster/remedies.h"

#define REMEDY_MINORITY                                                                   \
	"Start the unreachable members or restore connectivity to them. If they form a "  \
	"connected majority, they continue to serve (RB-008, RB-010). If this host is "   \
	"cut off, the HAProxy of `erlmcp init` or the playbook sends its clients to the " \
	"others; stop any other proxy here. The status page stays on the node's HTTP port."

/* Causes of a node's cluster state: X(enum suffix, identifier, rule, runbook section, remedy). */
#define CAUSE_MAP(X)                                                                               \
	X(NOT_BOOTSTRAPPED, "not_bootstrapped",                                                    \
	  "A cluster is bootstrapped once every expected member is reachable.",                    \
	  "RB-010, Prerequisites",                                                                 \
	  "Start the missing members. If some will never start, run `erlmcp-admin cluster "        \
	  "bootstrap --members ...` with more than half of them. Never do that if a missing "      \
	  "member already has a cluster, because it would create a second one: set "               \
	  "ERLMCP_JOIN=voter on the new nodes instead.")                                           \
	X(NOT_ADMITTED, "not_admitted",                                                            \
	  "A node without data waits until the leader of the cluster admits it.",                  \
	  "RB-008, Step 4: Network Healing and Rejoin",                                            \
	  "A member that lost its disk is readmitted automatically within seconds. For a "         \
	  "new node, set ERLMCP_JOIN=voter, or run `erlmcp-admin cluster join NODE` on a "         \
	  "member. A single node must first be restarted with all names in ERLMCP_SEED_NODES.")    \
	X(STARTING, "starting", "A member loads its Raft log before it participates.",             \
	  "RB-008, Step 4: Network Healing and Rejoin",                                            \
	  "Wait. If this persists, check the node's log and disk.")                                \
	X(NOT_CONFIRMED, "not_confirmed",                                                          \
	  "After joining or restarting, a member serves only once a majority has "                 \
	  "confirmed its leader.",                                                                 \
	  "RB-008, Step 4: Network Healing and Rejoin",                                            \
	  "Start more members, or repair the network between them: a majority is needed.")         \
	X(CATCHING_UP, "catching_up",                                                              \
	  "A member serves once it has applied all entries committed before its leader "           \
	  "was confirmed.",                                                                        \
	  "RB-010, State Synchronization",                                                         \
	  "Wait: `erlmcp-admin cluster sync --watch` shows the progress.")                         \
	X(NO_WRITE_QUORUM, "too_few_store",                                                        \
	  "A new leader serves once a majority has stored an entry of its term, but too "          \
	  "few disks accept writes.",                                                              \
	  "RB-009, A member cannot write its log",                                                 \
	  "Free space on the listed members' disks, check for hung I/O, or start a member "        \
	  "that is down. Service resumes automatically.")                                          \
	X(ALL_REACHABLE, "all_here",                                                               \
	  "A majority confirms the leader and every member is reachable, so this node is "         \
	  "serving.",                                                                              \
	  "RB-008, Step 3: Majority Partition Operations", "No action is needed.")                 \
	X(MEMBER_UNREACHABLE, "some_away",                                                         \
	  "A majority confirms the leader, so this node is serving, although a member is "         \
	  "unreachable.",                                                                          \
	  "RB-008, Step 3: Majority Partition Operations",                                         \
	  "Service continues. Start the unreachable member or restore connectivity to it. "        \
	  "Run `erlmcp-admin may-stop NODE` before stopping another.")                             \
	X(LEASE_RUNNING_OUT, "lease_running_out",                                                  \
	  "Too few members are reachable, so this node serves only until its lease expires.",      \
	  "RB-008, Step 1: Verify Partition Status",                                               \
	  "This node is about to reject requests. Start the unreachable members or restore "       \
	  "connectivity to them.")                                                                 \
	X(PARTIAL_PARTITION, "link_cut",                                                           \
	  "A majority confirms the leader, so this node is serving. All members are up, "          \
	  "but some cannot reach each other.",                                                     \
	  "RB-010, Step 2: Identify Partition Type",                                               \
	  "Repair the network between the affected members; do not restart any. Members "          \
	  "that reach both sides must stay up: check with `erlmcp-admin may-stop NODE`.")          \
	X(DISK_STALLED, "not_storing",                                                             \
	  "This node is serving, but a member cannot write to its disk and does not count "        \
	  "toward the write quorum.",                                                              \
	  "RB-009, A member cannot write its log",                                                 \
	  "Free space on that member's disk or check for hung I/O; it catches up "                 \
	  "automatically. Do not stop another member until then.")                                 \
	X(NEVER_CONFIRMED, "never_confirmed",                                                      \
	  "This node rejects requests because no majority has confirmed a leader since it "        \
	  "started.",                                                                              \
	  "RB-008, Step 4: Network Healing and Rejoin",                                            \
	  "Start more members or repair the network. Check that ERLMCP_QUORUM_SIZE equals "        \
	  "the number of members.")                                                                \
	X(ONLY_VOTER, "only_voter",                                                                \
	  "A node with seeds serves only once its cluster has a second voter, because an old "     \
	  "copy of its data would look the same.",                                                 \
	  "RB-008, Step 1: Verify Partition Status",                                               \
	  "If this cluster is growing, start the new nodes with ERLMCP_JOIN=voter and empty data " \
	  "directories, or promote a standby. Leave ERLMCP_JOIN and ERLMCP_QUORUM_SIZE unset on "  \
	  "this node, and stop any removed member. Otherwise, restore connectivity to the other "  \
	  "members. Removing ERLMCP_SEED_NODES to serve alone is safe only if no other node has "  \
	  "ever joined.")                                                                          \
	X(AWAITING_SEEDS, "awaiting_seeds",                                                        \
	  "A restored cluster serves only once a majority of its seeds has joined, so that "       \
	  "members of the lost cluster cannot serve beside it.",                                   \
	  "RB-007, Recovering from quorum loss",                                                   \
	  "Start the other seeds with empty data directories. If one does not join by itself, "    \
	  "run `erlmcp-admin cluster join NODE`. To serve alone, make sure that no old member "    \
	  "can return, and restart this node with ERLMCP_QUORUM_SIZE=1.")                          \
	X(OLD_COPY, "old_copy",                                                                    \
	  "A peer has shown that the cluster has grown since this node's data was written.",       \
	  "RB-007, Recovering from quorum loss",                                                   \
	  "Stop this node, move its data directory aside, keeping homes in place, and start "      \
	  "it with the members in ERLMCP_SEED_NODES. It then rejoins.")                            \
	X(MINORITY, "minority",                                                                    \
	  "The lease has expired and too few members are reachable: a minority must not "          \
	  "serve.",                                                                                \
	  "RB-008, Step 1: Verify Partition Status", REMEDY_MINORITY)                              \
	X(NO_SUCCESSOR, "no_successor",                                                            \
	  "The leader has been lost, and too few members are reachable to elect another.",         \
	  "RB-008, Step 1: Verify Partition Status", REMEDY_MINORITY)                              \
	X(NO_LEADER, "no_leader",                                                                  \
	  "The lease has expired, but a majority is reachable and is electing a leader.",          \
	  "RB-010, Step 2: Identify Partition Type",                                               \
	  "Wait two seconds. If this persists, check `erlmcp-admin cluster status` for "           \
	  "one-way or partial partitions.")                                                        \
	X(DISK_HUNG, "disk_hangs",                                                                 \
	  "This node's disk is unresponsive, so it can neither vote nor follow a new leader.",     \
	  "RB-009, A disk hangs", REMEDY_DISK_HUNG)                                                \
	X(TOO_STRICT, "too_strict",                                                                \
	  "ERLMCP_QUORUM_SIZE requires more members than a majority, and too few are "             \
	  "reachable.",                                                                            \
	  "RB-008, False Positive: Minority Detection",                                            \
	  "Set ERLMCP_QUORUM_SIZE to the number of voters on every node.")                         \
	X(LEADER_LOST, "leader_lost",                                                              \
	  "The last confirmed leader is unreachable or has released its lease.",                   \
	  "RB-010, Scenario 1: Minor Partition",                                                   \
	  "Wait two seconds: the majority elects another leader.")                                 \
	X(LEASE_RELEASED, "lease_given_up",                                                        \
	  "This leader released its lease for a leadership transfer.",                             \
	  "RB-010, Scenario 1: Minor Partition", "Wait: the next leader takes over at once.")      \
	X(STEPPED_DOWN, "leads_no_more", "This node is no longer the leader.",                     \
	  "RB-010, Scenario 1: Minor Partition",                                                   \
	  "Wait two seconds: the majority elects another leader.")                                 \
	X(WRONG_COOKIE, "wrong_cookie",                                                            \
	  "Nodes with different cookies reject each other, and too few members share this "        \
	  "node's cookie.",                                                                        \
	  "RB-001, Rejected nodes",                                                                \
	  "This does not resolve automatically. Give this node the cookie of the other "           \
	  "members (ERLANG_COOKIE or ~/.erlang.cookie), and restart it.")                          \
	X(DUPLICATE_NAME, "duplicate_name",                                                        \
	  "The members reject this node because they are connected to another running "            \
	  "node with the same name.",                                                              \
	  "RB-001, Rejected nodes",                                                                \
	  "Stop whichever is the copy, or give it a unique name (ERLMCP_NODE_NAME).")              \
	X(LOG_CONFLICT, "log_conflict",                                                            \
	  "A member that has committed entries which the leader lacks must not serve.",            \
	  "RB-009, Conflicting logs", REMEDY_LOG_CONFLICT)                                         \
	X(DISKS_LOST, "majority_of_disks_lost",                                                    \
	  "A member that lost its disk cannot vote, and too few others remain for a quorum.",      \
	  "RB-007, Recovering from quorum loss", REMEDY_DISKS_LOST)                                \
	X(DATA_SET_ASIDE, "data_set_aside",                                                        \
	  "A node that has moved its data aside never bootstraps a new cluster.",                  \
	  "RB-007, Recovering from quorum loss",                                                   \
	  "Start the members that still have their data. If there are none, keep every data "      \
	  "directory and recover a log that was moved aside (RB-007, Recovering from quorum "      \
	  "loss).")                                                                                \
	X(STOPPED, "stopped", "This process is shutting down and no longer serves requests.",      \
	  "RB-008, Stuck in Shutdown State",                                                       \
	  "After a minority shutdown, restart it once the partition has healed. If it was "        \
	  "removed, rename its data directory, start it and run `erlmcp-admin cluster join "       \
	  "NODE` on a serving node.")

/* Why a node is or is not serving, as reported by `erlmcp-admin explain`. CAUSE_MAP lists the
 * values with their explanations and remedies. */
enum cause {
#define CAUSE_ENUM(name, word, rule, section, remedy) CAUSE_##name,
	CAUSE_MAP(CAUSE_ENUM)
#undef CAUSE_ENUM
	    CAUSE_COUNT
};

/* Operator-facing description of why a node is in a cluster state. */
struct cause_text {
	const char *name;
	const char *rule;
	const char *section; /* runbook section that covers this cause */
	const char *remedy;
};

/* Return the identifier, rule, runbook section and remedy for a cause. The result is static. */
const struct cause_text *cause_text(enum cause cause);

/* One voter's contribution to the quorum, as reported by `erlmcp-admin explain`. */
struct explain_voter {
	char name[NODE_NAME_MAX];
	bool self;
	bool reachable; /* heartbeats arrive in both directions */
	/* on the leader: its promise is unexpired; on other nodes: it is reachable */
	bool counts_for_quorum;
	int64_t contact_age_us; /* time since last contact, or -1 if there was none */
	/* on the leader: time left on its promise not to vote; -1 if unknown */
	int64_t promise_us;
	/* why connections with this voter are rejected, if they are */
	enum node_refusal rejection;
};

/* A node's cluster state and the inputs that determined it, filled by cluster_explain(). */
struct cluster_explanation {
	enum cluster_state state;
	enum cause cause;
	char reason[STATUS_REASON_MAX];
	enum raft_role role;
	uint64_t term;
	char leader[NODE_NAME_MAX];           /* current Raft leader, or "" if unknown */
	char confirmed_leader[NODE_NAME_MAX]; /* last leader confirmed by a quorum, or "" */
	uint64_t confirmed_term;
	int64_t lease_left_us; /* negative once expired; INT64_MIN if there never was a lease */
	bool voting_suspended; /* recently restarted, so it neither grants nor requests votes yet */
	unsigned reachable;    /* number of reachable voters */
	unsigned needed;       /* voters required to serve requests */
	unsigned majority;     /* voters required to elect a leader */
	unsigned counted;      /* voters that currently count toward the quorum */
	int64_t countdown_left_us; /* time left in the minority shutdown countdown, or -1 */
	int64_t longest_rtt_us;    /* result of cluster_longest_rtt_us() */
	size_t n_voters;
	struct explain_voter voters[MEMBERS_MAX];
};

/* Fill *ret with this node's cluster state, its cause, and the lease and quorum data behind it.
 * raft must have been sampled at now_us (monotonic microseconds). */
void cluster_explain(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                     struct cluster_explanation *ret);

#endif
