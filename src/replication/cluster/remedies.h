/* Remedies that appear in an alarm or an error as well as in the explanation of a node's state
 * (explain.h). None of them may discard data that could still be recovered. */
#ifndef REPLICATION_CLUSTER_REMEDIES_H
#define REPLICATION_CLUSTER_REMEDIES_H

/* A member has committed entries that the leader lacks. */
#define REMEDY_LOG_CONFLICT                                                                        \
	"Start any member that is down, and decide which log to keep (RB-009, Conflicting logs). " \
	"To keep the majority's, run `erlmcp-admin cluster readmit` on the fenced member; it "     \
	"moves its own log aside."

/* Too few voters still have their data to form a quorum. */
#define REMEDY_DISKS_LOST                                                                         \
	"Keep every data directory. If the missing disks are only detached, attach them again. "  \
	"Otherwise stop all members and run `erlmcp-admin cluster recover` on the survivor with " \
	"the "                                                                                    \
	"newest log, which keeps all of its data (RB-007, Recovering from quorum loss)."

/* Writes to this node's disk do not complete. */
#define REMEDY_DISK_HUNG                                                                 \
	"Check the mount, its server or device, and the kernel log (`dmesg`). The node " \
	"catches up automatically once the disk responds."

/* This node's state in memory is corrupt, or differs from the majority's. */
#define REMEDY_STATE_DAMAGED                                                                 \
	"The node resyncs once a majority of its peers agree on the state. If it does not, " \
	"restart "                                                                           \
	"it to reload the state from disk. Check the host for memory errors."

/* The data directory was deleted or moved, so this node's memory may hold the only copy. */
#define REMEDY_DATA_DIR_MISSING(node)                                                             \
	"Restart the node when `erlmcp-admin may-stop " node "` on another member allows it; it " \
	"will rejoin and resync. If no other member has the data, first save it with "            \
	"`erlmcp-admin backup fetch FILE " node "`."

/* For a node without seeds whose cluster has other members, or is meant to get them. */
#define REMEDY_NO_SEEDS "List all nodes in its ERLMCP_SEED_NODES, and restart it"

/* A quorum size of 1 would let an old or empty copy of a grown cluster's first node serve alone. */
#define REMEDY_ONE_MEMBER                                                                        \
	"List all members in ERLMCP_SEED_NODES. Remove both settings only if no other node has " \
	"ever "                                                                                  \
	"joined (RB-008, False Positive)"

#endif
