/* Invariant checkers, which run after every simulation step and over the complete history.
 *
 * Unlike any node, the checkers can see all logs, disks, votes and replies. A failure message
 * starts with the checker's name. The formal models in doc/internals/model use the same names for
 * their invariants. */
#ifndef SIM_CHECKERS_CHECK_H
#define SIM_CHECKERS_CHECK_H

#include <stdint.h>
#include <stdio.h>

#include <raft.h>

/* All checkers, as X(enum suffix, name, failure condition). Printed by sim --checks. */
#define CHECK_MAP(X)                                                                               \
	X(ONE_LEADER, "one-leader", "two nodes are leader in the same term")                       \
	X(LOG_MATCHING, "log-matching",                                                            \
	  "two logs match in index and term but differ up to that entry")                          \
	X(COMPLETENESS, "completeness",                                                            \
	  "a new leader lacks an entry known to be committed in an earlier term")                  \
	X(STATE_MACHINE, "state-machine",                                                          \
	  "different entries are committed at one index, or states differ at one index")           \
	X(CONFLICT, "conflict",                                                                    \
	  "a log conflict is reported without cause; or a real one is not reported by all, stops " \
	  "the majority, or does not fence the witness with its log intact")                       \
	X(SNAPSHOT, "snapshot",                                                                    \
	  "a restored snapshot differs from the original state, or a stored snapshot "             \
	  "lacks a chunk")                                                                         \
	X(CONFIGURATION, "configuration",                                                          \
	  "a node computes quorums from a configuration other than the latest in its log")         \
	X(DURABILITY, "durability",                                                                \
	  "a leader commits an entry before a majority of its voters has it on disk")              \
	X(VOTE, "vote",                                                                            \
	  "a node votes twice in a term, sends a vote before persisting it, reports it "           \
	  "again after a restart, or wins without a quorum")                                       \
	X(PROMISE, "promise",                                                                      \
	  "a node votes despite an unexpired promise to a live leader (even from before a "        \
	  "restart) that no leadership transfer released; or a live leader is declared "           \
	  "dead")                                                                                  \
	X(IDENTITY, "identity", "nodes have different cluster IDs, or a boot counter decreases")   \
	X(FOREIGN_NODE, "foreign-node",                                                            \
	  "a node of another cluster joins, or is admitted under a member's name")                 \
	X(GROWTH, "growth",                                                                        \
	  "a node without seeds admits a member, or an old copy of a sole voter serves or admits") \
	X(LEASE, "lease",                                                                          \
	  "a node wins an election while an earlier leader's lease (on that leader's "             \
	  "clock), or a confirmation based on it, is still valid")                                 \
	X(SHUTDOWN, "shutdown",                                                                    \
	  "a shutdown countdown continues after healing, is extended on a running node that is "   \
	  "cut off, or expires early, late, in a majority or within the startup period of a "      \
	  "node that never served; or a member stops without a countdown")                         \
	X(EPOCH, "epoch", "the epoch of a session goes back, or does not grow with a new owner")   \
	X(DUPLICATE, "duplicate",                                                                  \
	  "a session is created twice without a delete, or exists without having been created")    \
	X(STREAM, "stream", "an event is lost, renumbered or out of order")                        \
	X(EXPIRY, "expiry",                                                                        \
	  "a session expires within its TTL by log time, long outlives its TTL, or "               \
	  "vanishes without a delete or expiry; or an access is not recorded")                     \
	X(LINEARIZABLE, "linearizable",                                                            \
	  "a session's history is not linearizable; or a reply is older than state that a "        \
	  "client saw before the request, or misses the latest write")                             \
	X(CONFIRMATION, "confirmation",                                                            \
	  "a reply is sent without a quorum confirmation newer than the request")                  \
	X(ONCE, "once", "a write took effect twice")                                               \
	X(REFUSED, "refused", "a rejected write took effect")                                      \
	X(RESULT, "result", "the result of a write cannot be decoded")                             \
	X(BLOB, "whole", "a blob is read with a missing part or with a part of another blob")      \
	X(AVAILABLE, "available",                                                                  \
	  "a majority that has been fault-free for 8 s serves no client for 5 s (even "            \
	  "under partial or one-way partitions) or loses its leader; or a leader whose "           \
	  "disk has hung that long does not step down")                                            \
	X(SLOW_LINKS, "slow-links",                                                                \
	  "in a fault-free cluster with distant nodes, a read takes far too many round trips")     \
	X(HEALS, "heals",                                                                          \
	  "15 s after the last fault, a member is not serving, a membership change, "              \
	  "snapshot or fetch is unfinished, or a removed node is running; or a later "             \
	  "operation fails")                                                                       \
	X(RELEASE, "release",                                                                      \
	  "a node holds, stores or continues past a state version that its release does "          \
	  "not support, or stops without reporting both versions")                                 \
	X(START, "start", "a node cannot start from its own disk")                                 \
	X(LOST_LOG, "lost-log",                                                                    \
	  "a node starts although its own disk shows that it lost entries, or an intact disk is "  \
	  "reported as rolled back")                                                               \
	X(CALL_ONCE, "call-once",                                                                  \
	  "a mutating MCP call is executed twice, or reports success without being executed")      \
	X(CALL_OUTCOME, "call-outcome",                                                            \
	  "a response denies a mutating call that runs, invites its repetition or lacks its ID, "  \
	  "or the denial of a first attempt has a warning")                                        \
	X(CALL_REISSUE, "call-reissue",                                                            \
	  "a sessionless write runs again after its node lost the stream, or answers two "         \
	  "reissues; "                                                                             \
	  "or an identical call does not run although no fault was involved")                      \
	X(CALL_POLICY, "call-policy",                                                              \
	  "a call starts without a permit, a mutating call is evaluated or denied after it has "   \
	  "started, or a blocked result is delivered")                                             \
	X(CALL_RESULT, "call-result", "a call receives a result or error that is not its own")     \
	X(CALL_DEADLINE, "call-deadline",                                                          \
	  "a running node keeps a request open for longer than the upstream timeout plus the "     \
	  "partition grace, and any round trips of placement, after the call last made progress")  \
	X(CALL_ANSWERED, "call-answered",                                                          \
	  "a call fails or hangs for a reason that doc/reference/mcp.md does not permit")          \
	X(CALL_UNKNOWN, "call-unknown",                                                            \
	  "a call reports an unknown outcome although it is read-only, no node failed, or a "      \
	  "node had the time to store its result")                                                 \
	X(CALL_DRAINED, "call-drained",                                                            \
	  "a call fails or has an unknown outcome during a rolling restart with draining")         \
	X(CALL_STREAM, "call-stream",                                                              \
	  "an MCP client receives a message twice, out of order, late, or for another's call")     \
	X(OUTLIVED, "outlived",                                                                    \
	  "a call journal, its internal session or a dispatch marker outlives its retention")      \
	X(RETAINED, "retained",                                                                    \
	  "a call journal or dispatch marker expires or is evicted while it is still needed")      \
	X(ROOM, "room",                                                                            \
	  "a full store cuts a result that is undelivered or not the oldest, or rejects a write "  \
	  "although it could cut one; or a client is told of a cut that has no cause")             \
	X(CALL_RELEASED, "call-released", "a call is freed while its provider still points to it") \
	X(CALL_MEMORY, "call-memory",                                                              \
	  "a call uses upstream state that has been replaced; or lost state is not reported, or "  \
	  "is reported although it was kept")                                                      \
	X(CALL_ISOLATED, "call-isolated",                                                          \
	  "an upstream process or session serves two sessions or users that must not share it")    \
	X(HOME_TOLD, "home-told",                                                                  \
	  "a result lacks a note that was saved in a home, and does not say so")                   \
	X(HOME_KEPT, "home-kept",                                                                  \
	  "notes are deleted, or stay out of reach, although no disk with their only copy was "    \
	  "lost")                                                                                  \
	X(HOME_PRIVATE, "home-private",                                                            \
	  "a user sees another's notes, or those of a removed user stay on a member")              \
	X(HOME_COPIED, "home-copied",                                                              \
	  "after all faults, no other member gets a current copy of a home")                       \
	X(SINGLE_PROCESS, "single-process",                                                        \
	  "a cluster-wide upstream starts while it runs on another node whose clock is sound")     \
	X(UPSTREAM_SESSION, "upstream-session",                                                    \
	  "an upstream receives the ID of a request in progress; or an HTTP session is deleted "   \
	  "or "                                                                                    \
	  "replaced without cause, or its ID reaches a client")                                    \
	X(SUBSCRIPTION, "subscription",                                                            \
	  "an acknowledged change of a subscription does not reach the instance, or its updates "  \
	  "do not reach the client")                                                               \
	X(GRANT, "grant", "nodes race for a refresh token, or a grant is lost without a refusal")  \
	X(WITHDRAWN, "withdrawn",                                                                  \
	  "a request is decided on a revision that had been replaced when it arrived")             \
	X(REVISION, "revision",                                                                    \
	  "two commits get the same number, a rejected one takes effect, or a part is lost")       \
	X(REVOKED, "revoked",                                                                      \
	  "a revoked key or blocked user is served or keeps a stream, or a valid key is rejected") \
	X(LOGIN, "login", "a code is redeemed twice, or concurrent refreshes endanger a login")    \
	X(TABLE, "table",                                                                          \
	  "a table row is read stale, replaced or deleted twice, or used after it has expired")    \
	X(CALL_SESSION, "call-session",                                                            \
	  "an active MCP session is reported as unknown, or a deleted session remains usable")

/* Identifies an invariant checker. The runner also reports "crash" for an assertion failure, a
 * sanitizer report or a timeout. */
enum check {
#define CHECK_ENUM(name, word, text) CHECK_##name,
	CHECK_MAP(CHECK_ENUM)
#undef CHECK_ENUM
	    CHECKS_N
};

struct checks;
struct core_event;
struct log_prefix;
struct identity;
struct node;
struct op;
struct sim_http_part;
struct sim_object_view;
struct sim_server;
struct world;

/* Return a checker's name as used in failure messages, such as "one-leader". */
const char *check_name(enum check check);

/* Print the name and failure condition of every checker, one per line. */
void check_print_list(FILE *out);

/* Allocate the checker state for a simulation run. Release it with checks_free(). */
struct checks *checks_new(struct world *w);

/* Free the checker state of a simulation run. k may be NULL. */
void checks_free(struct checks *k);

/* Reset the checkers' per-process state after a node's process has started. */
void check_on_start(struct node *node);
/* Check a node's failure to start. Returns true if the cause is that its release is too old for the
 * state on its disk. */
bool check_start_failure(struct node *node);
/* Notify the checkers that a node's disk was wiped. data_lost is true if the node was a member and
 * held data that other members rely on. */
void check_on_disk_wiped(struct node *node, bool data_lost);

/* Notify the checkers that data on a node's disk was corrupted. */
void check_on_disk_corrupted(struct node *node);

/* Run all per-node invariant checks after one iteration of the node's event loop. */
void check_after_iteration(struct node *node);

/* Inspect a message sent to a peer, to track votes, promises and leader acknowledgments. */
void check_on_send(struct node *from, const struct node *to, const uint8_t *bytes, size_t len);

/* Verify a node's identity: its boot counter must not decrease, and all nodes must have the same
 * cluster ID. */
void check_identity(struct node *node, const struct identity *id);

/* Pass an event emitted by a node's replica core to the checkers. */
void check_event(struct node *node, const struct core_event *ev);

/* Verify the Log Matching property for an entry that a node appended at index. */
void check_on_append(struct node *node, raft_index index, const struct log_prefix *prefix);

/* Record a node's persisted vote and verify that it is the node's only vote in that term. */
void check_on_vote(struct node *node, raft_term term, raft_id vote);

/* Allow the node to vote again in the terms whose votes its rolled-back disk lacks. During an
 * outage, nothing reveals that loss. Two leaders in one term remain a failure. */
void check_on_votes_rolled_back(struct node *node);

/* Record that node is about to process a message from a peer, for the shutdown checker. */
void check_on_receive(const struct node *node, const struct node *from);

/* Run the periodic liveness and expiry checks. Called every SIM_NET_TICK_US. */
void check_tick(struct world *w);
/* Verify an event delivered to a stream reader. The reader saw that operation op appended the event
 * to the given stream of the workload object identified by number. */
void check_delivered_event(struct world *w, uint64_t number, uint32_t stream, uint64_t event,
                           uint64_t op);
/* Recompute the healthy majority when a fault begins, because the fault may end before the next
 * periodic check. */
void check_on_fault(struct world *w);
/* Record an instantaneous fault on a node. If the node is in the healthy majority, this restarts
 * that majority's fault-free period. */
void check_on_transient_fault(struct node *node);

/* Record the invocation of a client operation, for the linearizability and object checkers. */
void check_on_invoke(struct world *w, const struct op *op);
/* Record that an attempt of op is being sent to op->node. */
void check_on_attempt(struct world *w, const struct op *op);

/* Verify the reply to a client's read or write at the moment the node sends it. */
void check_reply(struct node *node, const struct op *reply);
/* Verify the reply to an operation on a workload object at the moment the node sends it. seen is
 * the object state that was read. */
void check_object_reply(struct node *node, const struct op *reply,
                        const struct sim_object_view *seen);

/* Record and verify the outcome of an operation when its client learns it. */
void check_op_outcome(struct world *w, const struct op *op);

/* Verify that an upstream server may serve the call with this number in the ledger. */
void check_server_call(struct sim_server *server, uint64_t call);
/* Verify that a node may start a process of a cluster-wide upstream while another is running on
 * the node `other`. */
void check_second_process(const struct node *node, const struct node *other, unsigned upstream);
/* Verify a part of an HTTP response that reaches an MCP client or its load balancer. */
void check_response_part(struct world *w, const struct sim_http_part *part);

/* Run the end-of-run checks: all members have served clients, replicas agree, and the client
 * history is linearizable. */
void check_end_of_run(struct world *w);

/* At the end of a run with plan.witnesses, verify that those nodes are fenced, that the others
 * serve, and that all have raised the alarm. */
void check_conflict_outcome(struct world *w);

/* Write the history of client operations to out as JSON lines. Errors are printed to stderr. */
void check_save_history(struct world *w, FILE *out);

/* Return the highest log index that any client has observed. */
uint64_t check_max_observed_index(const struct world *w);
/* Return the virtual time of the most recent data loss on any node's disk. */
int64_t check_last_data_loss_us(const struct world *w);
/* Store the fingerprint of the committed log up to index in *ret. It is all zeros if the entry is
 * not known to be committed. */
void check_get_committed(const struct node *node, raft_index index, struct log_prefix *ret);

#endif
