/* The cause of a node's cluster state and the inputs that determined it, for `erlmcp-admin
 * explain`.
 *
 * All causes are defined in CAUSE_MAP, so the message built by state_reason.c and the remedy shown
 * to the operator come from the same decision. */
#ifndef CLUSTER_EXPLAIN_H
#define CLUSTER_EXPLAIN_H

#include <stdbool.h>
#include <stdint.h>

#include "cluster/cluster.h"

/* Causes of a node's cluster state: X(enum suffix, identifier, rule, runbook section, remedy). */
#define CAUSE_MAP(X)                                                                               \
	X(NOT_FOUNDED, "not_founded", "A cluster is founded when every expected member is here.",  \
	  "RB-010, Prerequisites",                                                                 \
	  "Start the missing members. If some will never come: `erlmcp-admin cluster found "       \
	  "--members ...` with more than half of them.")                                           \
	X(NOT_ADMITTED, "not_admitted",                                                            \
	  "A node without data waits until the leader of the cluster admits it.",                  \
	  "RB-008, Step 4: Network Healing and Rejoin",                                            \
	  "A lost disk is admitted by itself within seconds. A new node: `erlmcp-admin cluster "   \
	  "join NODE` at a member.")                                                               \
	X(STARTING, "starting", "A member reads its log before it takes part.",                    \
	  "RB-008, Step 4: Network Healing and Rejoin",                                            \
	  "Wait; if it lasts, look at the log and the disk.")                                      \
	X(NOT_CONFIRMED, "not_confirmed",                                                          \
	  "A member serves only when a majority has confirmed its leader since it came here.",     \
	  "RB-008, Step 4: Network Healing and Rejoin",                                            \
	  "Start more members, or repair the network between them: a majority is needed.")         \
	X(CATCHING_UP, "catching_up",                                                              \
	  "A member serves when it has applied what was committed when it was confirmed.",         \
	  "RB-010, State Synchronization",                                                         \
	  "Wait: `erlmcp-admin cluster sync --watch` shows how "                                   \
	  "far it is.")                                                                            \
	X(TOO_FEW_STORE, "too_few_store",                                                          \
	  "A new leader serves when a majority has stored an entry of its term: too few disks "    \
	  "take any.",                                                                             \
	  "RB-009, A member stores nothing",                                                       \
	  "Free space on the disks that are named, or look why they do not answer, or start "      \
	  "a member that is away; service returns by itself.")                                     \
	X(ALL_HERE, "all_here",                                                                    \
	  "A majority confirms the leader, and every member is in sight: this node serves.",       \
	  "RB-008, Step 3: Majority Partition Operations", "Nothing is to be done.")               \
	X(SOME_AWAY, "some_away",                                                                  \
	  "A majority confirms the leader: this node serves, although a member is away.",          \
	  "RB-008, Step 3: Majority Partition Operations",                                         \
	  "Serve on. Bring back who is away: start it, or heal the network to it.")                \
	X(LINK_CUT, "link_cut",                                                                    \
	  "A majority confirms the leader: this node serves. All members are up, and the network " \
	  "between some is cut.",                                                                  \
	  "RB-010, Step 2: Identify Partition Type",                                               \
	  "Mend the network between those that do not hear each other, and restart nobody. Who "   \
	  "connects them must stay: `erlmcp-admin may-stop NODE` knows.")                          \
	X(NOT_STORING, "not_storing",                                                              \
	  "This node serves, but a member's disk takes nothing: it counts for no write.",          \
	  "RB-009, A member stores nothing",                                                       \
	  "Free space on that member's disk, or look why it does not answer; it catches up by "    \
	  "itself. Until then stop no other member.")                                              \
	X(NEVER_CONFIRMED, "never_confirmed",                                                      \
	  "Without a confirmation by a majority since its start a node serves nobody.",            \
	  "RB-008, Step 4: Network Healing and Rejoin",                                            \
	  "Start more members, or repair the network. Is ERLMCP_QUORUM_SIZE the number of "        \
	  "members?")                                                                              \
	X(MINORITY, "minority",                                                                    \
	  "The lease is over and too few members are in sight: a minority must not serve.",        \
	  "RB-008, Step 1: Verify Partition Status",                                               \
	  "Heal the network to the silent members, or start them. If a majority of them is up "    \
	  "and "                                                                                   \
	  "connected, it serves meanwhile.")                                                       \
	X(NO_LEADER, "no_leader",                                                                  \
	  "The lease is over, but a majority is in sight: it elects a leader.",                    \
	  "RB-010, Step 2: Identify Partition Type",                                               \
	  "Wait two seconds. If it lasts: `erlmcp-admin cluster status` shows one-way and "        \
	  "partial cuts.")                                                                         \
	X(DISK_HANGS, "disk_hangs",                                                                \
	  "This node's disk does not answer: it can neither vote nor follow a new leader.",        \
	  "RB-009, A disk hangs",                                                                  \
	  "Look at the mount, at its server or device, and into the system's log (`dmesg`). "      \
	  "When the disk answers, the node catches up by itself.")                                 \
	X(TOO_STRICT, "too_strict",                                                                \
	  "ERLMCP_QUORUM_SIZE asks for more members than the majority, and fewer are in sight.",   \
	  "RB-008, False Positive: Minority Detection",                                            \
	  "Set ERLMCP_QUORUM_SIZE to the number of members on every node.")                        \
	X(LEADER_LOST, "leader_lost",                                                              \
	  "The leader that confirmed this node is lost or gave its lease up.",                     \
	  "RB-010, Scenario 1: Minor Partition",                                                   \
	  "Wait two seconds: the majority elects another leader.")                                 \
	X(LEASE_GIVEN_UP, "lease_given_up", "This leader gave its lease up for a hand-over.",      \
	  "RB-010, Scenario 1: Minor Partition", "Wait: the next leader takes over at once.")      \
	X(LEADS_NO_MORE, "leads_no_more", "This node was the leader and is no more.",              \
	  "RB-010, Scenario 1: Minor Partition",                                                   \
	  "Wait two seconds: the majority elects another leader.")                                 \
	X(WRONG_COOKIE, "wrong_cookie",                                                            \
	  "Nodes with different cookies refuse each other: with this one's, too few are left.",    \
	  "RB-001, A node is refused",                                                             \
	  "It does not heal by itself. Give this node the cookie of the other members "            \
	  "(ERLANG_COOKIE or ~/.erlang.cookie), and restart it.")                                  \
	X(DUPLICATE_NAME, "duplicate_name",                                                        \
	  "The members are connected to another live node of this one's name, and refuse this "    \
	  "one.",                                                                                  \
	  "RB-001, A node is refused",                                                             \
	  "Give this node a name of its own (ERLMCP_NODE_NAME), or stop the other one.")           \
	X(STOPPED, "stopped", "This process was told to stop, and serves no more.",                \
	  "RB-008, Stuck in Shutdown State",                                                       \
	  "Start it again when the network is whole: it rejoins by itself.")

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
	size_t n_voters;
	struct explain_voter voters[MEMBERS_MAX];
};

/* Fill *ret with this node's cluster state, its cause, and the lease and quorum data behind it.
 * raft must have been sampled at now_us (monotonic microseconds). */
void cluster_explain(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                     struct cluster_explanation *ret);

#endif
