/* Compares the members' own files until the cluster has a revision. Performs no I/O. */
#ifndef GATEWAY_REVISION_AGREEMENT_H
#define GATEWAY_REVISION_AGREEMENT_H

#include <stdint.h>

#include "gateway/frontend/members.h"
#include "gateway/revision/store.h"
#include "lib/base/buf.h"
#include "lib/base/peer_table.h"
#include "replication/cluster/cluster.h"

/* Whether a file can become part of the first revision. The values are sent to peers. */
enum file_state {
	FILE_USABLE,
	FILE_INVALID,
	FILE_HAS_LITERALS,
	FILE_LACKS_KEY,
	FILE_OF_NEW_MEMBER, /* the node has joined and never served, so its files do not count */
};

/* What a node reports about its files. */
struct files_report {
	char node[NODE_NAME_MAX];
	uint64_t digests[REVISION_PARTS];
	uint8_t states[REVISION_PARTS]; /* enum file_state */
};

/* What another node process has sent. Times are monotonic. */
struct agreement_peer {
	struct peer_entry entry;
	int64_t differs_since_us[REVISION_PARTS]; /* 0 while it serves the same as this node */
	int64_t compared_us[REVISION_PARTS];
	bool has_rules;
	struct files_report report;
};

/* The state of the comparison, initially zero. Release it with peer_table_close(). */
struct agreement {
	struct peer_table peers; /* struct agreement_peer */
};

/* Return the entry of a process that has just sent a message. It expires after a few seconds. */
struct agreement_peer *agreement_touch(struct agreement *a, uint64_t process, int64_t now_us);
/* Record whether a peer serves another version of a part than this node. */
void agreement_compare(struct agreement_peer *peer, enum revision_part part, bool differs,
                       int64_t now_us);
/* Return whether a running peer has differed in a part for longer than a rollout takes. */
bool agreement_is_overdue(const struct agreement *a, enum revision_part part, int64_t now_us);
/* Return whether a running peer has rules, and they differ from this node's. */
bool agreement_rules_differ(const struct agreement *a, int64_t now_us);

/* Return whether a member that is not new has the same files as this node, which own describes.
 */
bool agreement_has_match(const struct agreement *a, const struct member_names *members,
                         const struct files_report *own, int64_t now_us);

/* Return whether all members whose names precede this node's are new, so that it is this node
 * that adopts the files. */
bool agreement_is_first(const struct agreement *a, const struct member_names *members,
                        int64_t now_us);

/* Return whether every member but the new ones has the same usable files as this node.
 * Otherwise append each obstacle to ret, preceded by "; ". */
bool agreement_can_adopt(const struct agreement *a, const struct member_names *members,
                         const struct files_report *own, int64_t now_us, struct buf *ret);

/* Append each other new member to ret, preceded by "; ". */
void agreement_describe_new_members(const struct agreement *a, const struct member_names *members,
                                    int64_t now_us, struct buf *ret);

/* Return "servers" or "rules". */
const char *agreement_part_name(enum revision_part part);

#endif
