/* The single list of all alarms that a node can raise. */
#ifndef REPLICATION_CLUSTER_ALARM_KINDS_H
#define REPLICATION_CLUSTER_ALARM_KINDS_H

/* Alarm table: X(enum suffix, metric label, title that starts the alarm message). */
#define ALARM_MAP(X)                                                                  \
	/* A peer is in another cluster that shares our history. */                   \
	X(FOREIGN, "foreign_cluster", "split brain: foreign cluster id")              \
	/* A node of an unrelated cluster has a name used in ours. */                 \
	X(UNRELATED, "unrelated_cluster", "name used by another cluster")             \
	/* A peer has a different list of bootstrap members. */                       \
	X(EXPECTED, "expected_members", "different expected members")                 \
	/* A peer sent a message that cannot be decoded. */                           \
	X(MALFORMED, "malformed_message", "malformed message")                        \
	/* The maximum lease promise exceeds the cluster's limit. */                  \
	X(PROMISE, "promise_bound", "lease promise exceeds the limit")                \
	/* A node does not support the cluster's state version. */                    \
	X(VERSION, "state_version", "state version mismatch")                         \
	/* Removing a lost incarnation would lose the quorum. */                      \
	X(LOST_INCARNATION, "lost_incarnation", "lost incarnation cannot be removed") \
	/* A peer's disk is older than it previously reported. */                     \
	X(ROLLED_BACK, "rolled_back_disk", "rolled-back disk")                        \
	/* The leader lacks entries that a member committed; see conflict.h. */       \
	X(LOG_CONFLICT, "log_conflict", "conflicting logs")                           \
	/* Link heartbeats and Raft disagree about a peer. */                         \
	X(DETECTORS, "detectors_disagree", "detectors disagree")                      \
	/* Two running members cannot reach each other. */                            \
	X(PARTITION, "link_cut", "network partition between two members")             \
	/* A peer that was declared dead is still running. */                         \
	X(WRONGLY_DECLARED_DEAD, "wrongly_declared_dead", "wrongly declared dead")    \
	/* A member cannot persist entries; see stalled_disk.h. */                    \
	X(NOT_STORING, "member_not_storing", "member cannot write its log")           \
	/* A member's wall clock is skewed; see clocks.h. */                          \
	X(CLOCK, "wall_clock", "wall clock")                                          \
	/* Full-size packets to a peer are lost; small ones arrive. */                \
	X(MTU, "large_packets_lost", "large packets lost")                            \
	/* The Erlang cookies of two nodes differ; see refused.h. */                  \
	X(COOKIE, "wrong_cookie", "wrong cookie")                                     \
	/* Two running nodes have the same name. */                                   \
	X(NAME, "duplicate_name", "duplicate node name")                              \
	/* Too many voters have lost their disks to form a quorum. */                 \
	X(DISKS, "majority_of_disks_lost", "majority of disks lost")                  \
	/* A recovered cluster still has too few voters. */                           \
	X(RECOVERING, "degraded_after_recovery", "recovered with too few voters")     \
	/* This node's disk is slow, or as leader it lagged its peers'. */            \
	X(SLOW_DISK, "slow_disk", "slow disk")                                        \
	/* The cluster has two voters and tolerates no failure. */                    \
	X(TWO_VOTERS, "two_voters", "two voters")                                     \
	/* This node, or a majority, has no reserve disk space. */                    \
	X(DISK_FULL, "disk_full", "disk full")                                        \
	/* The data directory was deleted or moved while in use. */                   \
	X(DATA_DIR_MISSING, "data_directory_gone", "data directory missing")          \
	/* An upstream MCP server cannot be started on this node. */                  \
	X(UPSTREAM, "upstream_down", "upstream down")                                 \
	/* This node is unready, because an upstream works only on others. */         \
	X(UPSTREAM_MISSING, "upstream_missing", "held back by an upstream")           \
	/* The upstream definitions cannot be loaded. */                              \
	X(UPSTREAMS_INVALID, "upstreams_invalid", "invalid upstream configuration")   \
	/* Another node has different upstream definitions. */                        \
	X(UPSTREAMS_DIFFER, "upstreams_differ", "upstreams differ between nodes")     \
	/* Most recent calls to an upstream failed on this node. */                   \
	X(UPSTREAM_FAILING, "upstream_failing", "upstream calls failing")             \
	/* A tool or prompt is omitted from /mcp because another has its name. */     \
	X(NAME_CONFLICT, "name_conflict", "tool or prompt name conflict")             \
	/* An upstream lists a definition that is not among its pins. */              \
	X(PIN_MISMATCH, "pin_mismatch", "definitions differ from their pins")         \
	/* The access rules file cannot be loaded. */                                 \
	X(RULES_INVALID, "rules_invalid", "invalid access rules")                     \
	/* Another node enforces different access rules. */                           \
	X(RULES_DIFFER, "rules_differ", "access rules differ between nodes")          \
	/* This node has no usable access rules, and denies everything. */            \
	X(ACCESS_DENIED, "access_denied", "all access is denied")                     \
	/* This node is unready, because it has a fault that a peer lacks. */         \
	X(HELD_BACK, "held_back", "held back")                                        \
	/* A setting that must match has another value on some member. */             \
	X(SETTINGS_DIFFER, "settings_differ", "settings differ between nodes")        \
	/* An edit of this node's servers or rules file was refused or failed. */     \
	X(EDIT_NOT_APPLIED, "edit_not_applied", "file edit not applied")              \
	/* Writes to the data directory do not complete. */                           \
	X(DISK_HANGS, "disk_hangs", "disk hangs")                                     \
	/* The audit log cannot be written. */                                        \
	X(AUDIT_LOG, "audit_log", "audit log not writable")                           \
	/* The HTTP server is at its connection limit. */                             \
	X(HTTP_FULL, "http_connection_limit", "HTTP connection limit reached")        \
	/* A TLS certificate or its CA expires within tls_expiry_warning. */          \
	X(TLS_EXPIRY, "certificate_expiring", "certificate expiring")                 \
	/* Changed certificate files are unusable. */                                 \
	X(TLS_RELOAD, "certificate_reload_failed", "certificate reload failed")       \
	/* The identity provider's signing keys cannot be fetched. */                 \
	X(OAUTH_KEYS, "oauth_keys", "cannot refresh OAuth signing keys")              \
	/* The OpenID Connect provider fails, or rejects the gateway's client. */     \
	X(SIGN_IN, "sign_in", "sign-in is failing")                                   \
	/* secrets_key_file is unusable, or lacks a key that the cluster needs. */    \
	X(SECRETS_KEY, "secrets_key", "missing or wrong secrets key")                 \
	/* The replicated state has no room for a call or its result. */              \
	X(STATE_FULL, "state_full", "replicated state full")                          \
	/* The policy engine of an upstream has recently returned no decision. */     \
	X(POLICY_HOOK, "policy_hook", "policy hook is failing")                       \
	/* The HTTP thread has stopped processing events. */                          \
	X(HTTP_STALLED, "http_stalled", "HTTP thread stalled")                        \
	/* Requests have been arriving faster than the node can serve them. */        \
	X(QUEUING, "requests_queuing", "requests are queuing")                        \
	/* The members' replicated states have diverged. */                           \
	X(DIVERGENCE, "state_divergence", "state divergence")                         \
	/* This node's in-memory state is corrupted. */                               \
	X(MEMORY, "memory_corruption", "memory corruption")                           \
	/* A file or program that an operator has named is not responding. */         \
	X(FILE_HANGS, "file_hangs", "file not responding")                            \
	/* A kernel limit of the host or the user is exhausted. */                    \
	X(KERNEL_LIMIT, "kernel_limit", "kernel limit reached")                       \
	/* A guessable cookie protects a port that other hosts can reach. */          \
	X(WEAK_COOKIE, "weak_cookie", "weak cookie")                                  \
	/* The previous process of this node left a crash report. */                  \
	X(CRASHED, "crashed", "node crashed")                                         \
	/* This node refuses a user or upstream after repeated crashes. */            \
	X(QUARANTINE, "quarantine", "quarantine")                                     \
	/* This node was started with upstreams_disabled. */                          \
	X(UPSTREAMS_DISABLED, "upstreams_disabled", "upstreams disabled")             \
	/* An access rule constrains an argument that its tool lacks. */              \
	X(RULE_INEFFECTIVE, "rule_ineffective", "ineffective access rule")            \
	/* The table of homes has no room for another. */                             \
	X(HOMES_FULL, "homes_full", "table of homes full")                            \
	/* Clients are refused until `erlmcp-admin key reinstate`. */                 \
	X(RESTORED, "restored", "restored, and closed to clients")

/* Conditions that a node reports as needing an operator's attention. ALARM_MAP lists and describes
 * them. */
enum alarm {
#define ALARM_ENUM(name, label, title) ALARM_##name,
	ALARM_MAP(ALARM_ENUM)
#undef ALARM_ENUM
	    ALARM_COUNT
};

/* Return the alarm's identifier for metrics and status JSON, such as "disk_full". The string is
 * static. */
const char *alarm_label(enum alarm alarm);

/* Return the human-readable title that starts the alarm's message, such as "disk full". The string
 * is static. */
const char *alarm_title(enum alarm alarm);

/* Return the runbook section for the alarm with this label, such as "RB-009, A disk hangs". For a
 * label that is NULL or unknown, that is the list of all alarms. The string is static. */
const char *alarm_runbook(const char *label);

#endif
