/* Every alarm that a node can raise: the only list of them. */
#ifndef CLUSTER_ALARM_KINDS_H
#define CLUSTER_ALARM_KINDS_H

/* name, its label in the metrics, the first words of its text */
#define ALARM_MAP(X)                                                       \
	/* Of a member: it belongs to another cluster, which has a past    \
	 * in common with ours. */                                         \
	X(FOREIGN, "foreign_cluster", "split brain: foreign cluster id")   \
	/* The same, without: it only has a name that is used here. */     \
	X(UNRELATED, "unrelated_cluster", "name used by another cluster")  \
	/* It expects other members at founding. */                        \
	X(EXPECTED, "expected_members", "different expected members")      \
	/* It sent what cannot be decoded. */                              \
	X(MALFORMED, "malformed_message", "malformed message")             \
	/* Its longest promise does not fit this cluster's. */             \
	X(PROMISE, "promise_bound", "promise bound does not fit")          \
	/* It, or we, cannot take the other one's state. */                \
	X(VERSION, "state_version", "state version too new")               \
	/* Its lost incarnation cannot be removed. */                      \
	X(EXPEL, "lost_incarnation", "lost incarnation cannot be removed") \
	/* Its disk is older than what it told before. */                  \
	X(ROLLED_BACK, "rolled_back_disk", "rolled-back disk")             \
	/* Link and consensus disagree about it. */                        \
	X(DETECTORS, "detectors_disagree", "detectors disagree")           \
	/* Another one and it are up, and do not hear each other. */       \
	X(LINK_CUT, "link_cut", "network cut between two members")         \
	/* It was taken for dead, on evidence, and lives. */               \
	X(LIVES, "taken_for_dead", "taken for dead")                       \
	/* Its disk takes no entries: see stalled_disk.h. */               \
	X(NOT_STORING, "member_not_storing", "member stores nothing")      \
	/* Its wall clock is not the others': see clocks.h. */             \
	X(CLOCK, "wall_clock", "wall clock")                               \
	/* Full packets to it vanish on the way, small ones do not. */     \
	X(LARGE_LOST, "large_packets_lost", "large packets lost")          \
	/* Its cookie, or this node's, is not the others': refused.h */    \
	X(COOKIE, "wrong_cookie", "wrong cookie")                          \
	/* A live node, linked to the others, has this one's name. */      \
	X(NAME, "duplicate_name", "duplicate node name")                   \
	/* Of this node: too many disks are lost for a majority. */        \
	X(DISKS, "majority_of_disks_lost", "majority of disks lost")       \
	/* Its cluster was recovered, and is not whole again. */           \
	X(REGROWING, "not_whole_again", "recovered, and not whole again")  \
	/* It led, and the others' disks are faster. */                    \
	X(SLOW_DISK, "slow_disk", "slow disk")                             \
	/* Its cluster survives no failure. */                             \
	X(TWO_VOTERS, "two_voters", "two voters")                          \
	/* It, or a majority, has no disk space in reserve. */             \
	X(DISK_FULL, "disk_full", "disk full")                             \
	/* Its data directory was deleted or moved under it. */            \
	X(DATA_GONE, "data_directory_gone", "data directory gone")         \
	/* An MCP server of others cannot be started here. */              \
	X(UPSTREAM, "mcp_server_fails", "MCP server fails")                \
	/* What is written there does not come back. */                    \
	X(DISK_HANGS, "disk_hangs", "disk hangs")                          \
	/* Its HTTP closes connections: all places are taken. */           \
	X(HTTP_FULL, "http_full", "HTTP is full")                          \
	/* Its HTTP thread has stopped processing events. */               \
	X(HTTP_STALLED, "http_stalled", "HTTP thread stalled")             \
	/* The members' states differ. */                                  \
	X(DIFFER, "members_differ", "members differ")                      \
	/* Its state is not what it was. */                                \
	X(MEMORY, "memory_changed", "memory changed by itself")

enum alarm {
#define ALARM_ENUM(name, word, subject) ALARM_##name,
	ALARM_MAP(ALARM_ENUM)
#undef ALARM_ENUM
	    ALARMS
};

const char *alarm_word(enum alarm alarm);
const char *alarm_subject(enum alarm alarm);

#endif
