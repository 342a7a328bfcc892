/* Fault schedules. A plan is a list of timed faults, generated from a seed or read from a file.
 *
 * The text format has one fault per line, so that a schedule can be minimized and saved:
 *
 *     seed 123
 *     nodes 5
 *     standbys 1
 *     framed 1
 *     held 2
 *     mcp 2
 *     upstream session stdio
 *     length 20.000000
 *     1.250000 cut 1 2 for 3.000000 amount 0
 *     4.000000 crash 3 0 for 0.000000 amount 2
 *
 * Nodes are numbered from 1, with the standbys last. For faults that affect a set of nodes, the
 * first operand (a) is a bitmask. For faults of an upstream, it is that upstream's number. */
#ifndef SIM_PLAN_H
#define SIM_PLAN_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "lib/base/status.h"
#include "sim/bounds.h"

/* All fault kinds, as X(enum suffix, keyword in schedule files, description for the legend and
 * report). a, b and `amount` are the fields of struct plan_fault. */
#define FAULT_MAP(X)                                                                               \
	X(PARTITION, "cut", "traffic between a and b is silently dropped in both directions")      \
	X(PARTITION_ONE_WAY, "cut-one-way", "traffic from a to b is dropped; b still reaches a")   \
	X(PARTITION_NOISY, "cut-noisy", "connections between a and b are reset; new ones fail")    \
	X(SPLIT, "split", "the nodes in mask a are silently partitioned from all others")          \
	X(SPLIT_ONE_WAY, "split-one-way", "traffic from the nodes in mask a to others is dropped") \
	X(SLOW, "slow", "messages from a to b are delayed by `amount` ms")                         \
	X(LOSS, "loss", "`amount` percent of the segments from a to b are retransmitted")          \
	X(RESET, "reset", "the connection between a and b is reset; data in flight is lost")       \
	X(CORRUPT, "corrupt", "bytes of messages from a to b are flipped")                         \
	X(DUPLICATE, "duplicate", "messages from a to b arrive twice")                             \
	X(REORDER, "reorder", "traffic classes from a to b are reordered by up to `amount` ms")    \
	X(CRASH, "crash", "node a crashes after `amount` side effects and restarts later")         \
	X(POWER, "power", "node a loses power: peers are not notified, unsynced writes are torn")  \
	X(STOP, "stop", "node a shuts down without waiting for calls and restarts later")          \
	X(PAUSE, "pause", "node a is paused while its clock keeps running (SIGSTOP)")              \
	X(SUSPEND, "suspend", "like pause, but node a's pending timer is paused as well")          \
	X(STALL, "stall", "node a stalls within a loop iteration, after `amount` side effects")    \
	X(FREEZE, "freeze", "node a and its clock are both paused, as by a hypervisor")            \
	X(BUSY, "busy", "node a's event loop wakes up late by up to `amount` ms")                  \
	X(DRIFT, "drift", "a's clock runs faster by `amount` ppm, within the bound")               \
	X(DRIFT_WILD, "drift-wild", "a's clock runs faster by `amount` ppm, beyond the bound")     \
	X(WALL, "wall", "a's wall clock jumps by `amount` ms")                                     \
	X(LEAP, "leap", "a's boot clock leaps ahead by `amount` ms, beyond the bound")             \
	X(DISK_SLOW, "disk-slow", "node a's disk writes take `amount` ms longer")                  \
	X(DISK_FULL, "disk-full", "node a has no space for its disk reserve or identity file")     \
	X(DISK_ERROR, "disk-error", "a's next log write fails entirely, or partly if amount is 1") \
	X(TRUNCATE_ERROR, "truncate-error",                                                        \
	  "node a's next log truncation and all later writes fail")                                \
	X(SNAPSHOT_ERROR, "snapshot-error", "a's next snapshot write (amount 1: read) fails")      \
	X(LOAD_ERROR, "load-error", "node a crashes and cannot read its log on restart")           \
	X(META_ERROR, "meta-error", "a's next term or vote write (amount 1: identity) fails")      \
	X(WIPE, "wipe", "node a crashes and restarts with an empty disk")                          \
	X(COPY, "copy", "node a's disk is backed up")                                              \
	X(RESTORE, "restore", "node a crashes and restarts from its oldest disk backup")           \
	X(ROT, "rot",                                                                              \
	  "bit rot in node a's identity, metadata, log entry, snapshot or chunk (amount % 5)")     \
	X(TRANSFER, "transfer", "the leader transfers leadership")                                 \
	X(MEMBER_JOIN, "member-join", "an operator adds node a as a voter")                        \
	X(MEMBER_STANDBY, "member-standby", "an operator adds node a as a standby")                \
	X(MEMBER_REPLACE, "member-replace", "an operator replaces member b with node a")           \
	X(MEMBER_PROMOTE, "member-promote", "an operator promotes standby a to voter")             \
	X(MEMBER_DEMOTE, "member-demote", "an operator demotes voter a to standby")                \
	X(MEMBER_LEAVE, "member-leave", "an operator removes member a, which then stops")          \
	X(MEMBER_CANCEL, "member-cancel", "an operator cancels the current membership change")     \
	X(MEMBER_LEAD, "member-lead", "an operator transfers leadership to node a")                \
	X(CHUNKS_SLOW, "chunks-slow", "node a's snapshot chunk I/O is delayed by `amount` ms")     \
	X(CHUNKS_FULL, "chunks-full", "node a has no disk space for snapshot chunks")              \
	X(CHUNKS_SHORT, "chunks-short", "node a cannot allocate snapshot chunk requests")          \
	X(CHUNKS_ERROR, "chunks-error",                                                            \
	  "node a's next snapshot chunk write, sync or read fails (amount % 3)")                   \
	X(CHUNKS_POWER, "chunks-power",                                                            \
	  "node a loses power during its next chunk sync; unsynced chunks may be lost")            \
	X(CHUNKS_LOST, "chunks-lost", "node a crashes and restarts without its snapshot chunks")   \
	X(DOWNGRADE, "older",                                                                      \
	  "node a crashes and restarts after `amount` ms on a release limited to state "           \
	  "version 3")                                                                             \
	X(FOREIGN_NODE, "foreign-node",                                                            \
	  "node a crashes and another cluster's node takes its name; b is an optional "            \
	  "foreign peer")                                                                          \
	X(CHUNKS_OLD, "chunks-old", "node a crashes; its chunks revert to its oldest backup")      \
	X(SNAPSHOTTER_CRASH, "snapshot-crash",                                                     \
	  "node a crashes at the `amount`th chunk of its next snapshot")                           \
	X(FETCH_CRASH, "fetch-crash", "node a crashes at the `amount`th chunk it next fetches")    \
	X(FLOOD, "flood",                                                                          \
	  "unauthenticated peers at `amount` addresses flood the distribution ports of "           \
	  "node mask a")                                                                           \
	X(DISK_HANG, "disk-hang", "node a's disk hangs: no I/O completes")                         \
	X(CLIENTS_PARTITION, "clients-cut",                                                        \
	  "HTTP traffic between clients and a is silently dropped")                                \
	X(DRAIN, "drain", "node a finishes its calls, exits, and restarts `amount` ms later")      \
	X(LOG_LOST, "log-lost",                                                                    \
	  "node a crashes and loses `amount` / 2 entries: the end of its log (odd) or of its "     \
	  "closed segments (even)")                                                                \
	X(ROLLBACK, "rollback", "like restore, but even if the other nodes do not serve")          \
	X(SEEDS, "seeds", "node a, which has run alone, restarts with all nodes as its seeds")     \
	X(UPSTREAM_CRASH, "server-crash",                                                          \
	  "half of upstream a's processes die, or its HTTP server restarts without its sessions")  \
	X(UPSTREAM_CUT, "server-cut", "connections to HTTP upstream a are reset; new ones fail")   \
	X(UPSTREAM_CHANGE, "server-change",                                                        \
	  "upstream a's entry in the configuration file changes")                                  \
	X(UPSTREAM_REMOVE, "server-remove",                                                        \
	  "upstream a is removed from the file, and added later")                                  \
	X(HOMES_LOST, "homes-lost",                                                                \
	  "node a crashes and restarts with an empty disk of homes (amount 1: and of data)")       \
	X(HOMES_BACK, "homes-back",                                                                \
	  "node a crashes and restarts with the disk of homes that it has lost")                   \
	X(HOMES_SLOW, "homes-slow",                                                                \
	  "operations on node a's homes and packs take up to `amount` ms")                         \
	X(HOMES_ERROR, "homes-error", "half of the operations on node a's homes and packs fail")   \
	X(USER_REMOVE, "user-remove",                                                              \
	  "an operator removes user `amount`, and gives out the name again")                       \
	X(RESPONSE_CRASH, "response-crash",                                                        \
	  "node a's next result of a mutating call is lost, and it crashes `amount` ms later")

enum fault_kind {
#define FAULT_ENUM(name, word, text) FAULT_##name,
	FAULT_MAP(FAULT_ENUM)
#undef FAULT_ENUM
	    FAULT_KINDS
};

/* One scheduled fault, injected at virtual time at_us. FAULT_MAP gives the meaning of the node
 * operands a and b, and of amount, for each kind. */
struct plan_fault {
	int64_t at_us;
	int64_t duration_us; /* 0 for an instantaneous fault */
	enum fault_kind kind;
	unsigned a;
	unsigned b;
	int64_t amount;
};

/* Values of an upstream's "state" setting. */
enum plan_state {
	PLAN_STATE_SESSION,
	PLAN_STATE_USER,
	PLAN_STATE_SHARED,
	PLAN_STATE_CLUSTER,
	PLAN_STATES
};

/* An upstream MCP server in the nodes' configuration file. */
struct plan_upstream {
	enum plan_state state;
	bool http; /* Streamable HTTP instead of stdio */
};

/* The limit of the store that results exceed (environment/budget.h). The numbers appear in
 * schedules. */
enum plan_budget {
	PLAN_BUDGET_AMPLE,
	PLAN_BUDGET_STORE,
	PLAN_BUDGET_PRINCIPAL,
	PLAN_BUDGET_SESSION, /* never generated, because it takes megabytes of state */
	PLAN_BUDGETS
};

/* How the cluster gets its members (environment/growth.h). The numbers appear in schedules. */
enum plan_growth {
	PLAN_GROWTH_NONE,      /* they bootstrap it together */
	PLAN_GROWTH_SINGLE,    /* the others join a single node */
	PLAN_GROWTH_RECOVERED, /* they join the node that a recovery or restore has left */
	PLAN_GROWTHS
};

/* The cluster size, workloads and fault schedule of one simulation run. */
struct plan {
	uint64_t seed;
	unsigned nodes;    /* nodes that bootstrap the cluster, or that it grows to */
	unsigned growth;   /* enum plan_growth */
	unsigned standbys; /* additional nodes that may join later */
	bool framed;       /* simulate connections as byte streams instead of whole messages */
	unsigned old_release_node; /* node limited to the oldest state version until it is upgraded,
	                              or 0 for none */
	/* MCP workload level: 1 enables MCP clients, 2 adds the tools of upstreams, 3 adds
	 * nondeterministic and failing tools, and 4 adds slow tools and clients that return late.
	 * Level 5, which is never generated, adds a tool that outlasts its deadline.
	 * New tools need a new level, so that saved schedules replay unchanged. */
	unsigned mcp;
	unsigned n_upstreams; /* nonzero if and only if mcp is at least 2 */
	struct plan_upstream upstreams[SIM_UPSTREAMS_MAX];
	/* Nonzero if the upstreams have resources, and clients subscribe to them. */
	unsigned resources;
	unsigned policy;    /* nonzero if every upstream has a policy hook */
	unsigned grants;    /* nonzero if the nodes compete to refresh a grant */
	unsigned keys;      /* nonzero if users with API keys join the MCP clients */
	unsigned revisions; /* nonzero if operators commit configuration revisions */
	unsigned logins;    /* nonzero if clients redeem codes and refresh tokens */
	unsigned reissues;  /* nonzero if clients send long sessionless writes again */
	unsigned repeats;   /* nonzero if clients often repeat a call at once; never generated */
	/* Nonzero if users with tight limits, who lose their access during calls, replace the MCP
	 * clients. Needs upstreams. */
	unsigned denials;
	/* Nonzero if the upstreams have homes, and users who keep notes in them replace the MCP
	 * clients. Needs upstreams, which must all use stdio and must not be "shared". */
	unsigned homes;
	/* Nonzero if MCP clients start tasks in sessions, resend calls that were answered, and
	 * abandon their sessions instead of deleting them. */
	unsigned retention;
	/* Nonzero if the nodes have the default timeouts. Otherwise they have shorter ones, with
	 * which a schedule causes more elections. */
	unsigned default_timeouts;
	/* Round-trip time between distant nodes for the whole run, or 0 on a LAN. This is not a
	 * fault: the nodes have the default timeouts, and must serve. */
	unsigned rtt_ms;
	unsigned remote; /* the only distant node, or 0 if all are distant from each other */
	/* Mask of the nodes that are left as the only holders of committed entries. Such a schedule
	 * is outside the fault model and never generated; only CHECK_CONFLICT applies to it. */
	unsigned witnesses;
	unsigned budget;   /* enum plan_budget */
	int64_t length_us; /* length of the fault phase, after which all faults heal */
	size_t n;
	struct plan_fault faults[SIM_PLAN_MAX]; /* sorted by start time */
};

/* Generate a fault schedule deterministically from a seed. Pass 0 for nodes or length_us to derive
 * that value from the seed as well. */
void plan_generate(uint64_t seed, unsigned nodes, int64_t length_us, struct plan *ret);

/* Return whether the schedule has faults and all of them are FAULT_DRAIN. In such a run a node
 * drains only while all others are serving, and no call may fail. */
bool plan_is_rolling_restart(const struct plan *p);

/* Return whether the nodes have the timing settings that erlmcp ships with. */
bool plan_has_default_timeouts(const struct plan *p);

/* Return whether any upstream of the plan has this "state". */
bool plan_has_state(const struct plan *p, enum plan_state state);

/* Return whether the plan's nodes require a credential from MCP clients. */
bool plan_has_credentials(const struct plan *p);

/* Return a "state" as it is written in configuration files and schedules. */
const char *plan_state_name(enum plan_state state);

/* Return whether operand a of a fault kind is an upstream instead of a node. */
bool fault_targets_upstream(enum fault_kind kind);

/* Write a fault schedule in the text format that plan_read() parses. */
void plan_print(const struct plan *p, FILE *out);
/* Parse a fault schedule from a file. Returns ST_OK, or ST_MALFORMED with the line number in
 * *line. */
CHECKED enum status plan_read(FILE *in, struct plan *ret, unsigned *line);

/* Return the keyword for a fault kind in schedule files, such as "crash". */
const char *fault_kind_name(enum fault_kind kind);

/* Return a one-line description of a fault kind, as a static string. */
const char *fault_kind_description(enum fault_kind kind);

struct world;

/* Inject the fault at the given index of the run's schedule. */
void fault_begin(struct world *w, size_t index);

/* End the fault at the given index of the run's schedule, once its duration has elapsed. */
void fault_end(struct world *w, size_t index);

struct node;

/* Handle EVENT_CRASH: crash the node's process if it is still of this generation. */
void fault_crash(struct node *node, uint64_t generation);

/* Clear all active faults at the end of the run's fault phase. */
void fault_heal_all(struct world *w);

#endif
