#!/bin/sh
# RB-008, steps 1 to 3: report which side of a partition this node is on, and optionally stop it if
# it is in the minority.
set -u
tree=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=../lib/node-status.sh
. "$tree/scripts/lib/node-status.sh"

delay=${SHUTDOWN_DELAY:-10}
force=${FORCE_SHUTDOWN:-false}

usage() {
	cat <<'END'
usage: detect-and-shutdown-minority.sh [--help]

Reports whether the node is in the majority or the minority of its cluster. With
FORCE_SHUTDOWN=true, a minority node is polled every second for SHUTDOWN_DELAY seconds, and then
stopped unless the partition has healed or its peers are only paused or slow.

environment:
  FORCE_SHUTDOWN      true: stop a minority node; false: dry run (false)
  SHUTDOWN_DELAY      seconds to wait before stopping it (10)
  ERLMCP_QUORUM_SIZE  total nodes in the cluster; can only make the check stricter (3)
  ERLMCP_DIR          directory of the local node, if `erlmcp init` wrote it
  ERLMCP_CONTAINER    container to query if there is no local node (erlmcp)
  ERLMCP_POD          pod to query with kubectl instead; it is never stopped
  ERLMCP_NAMESPACE    namespace of that pod (erlmcp-prod)
  ERLMCP_ROOT         installation root (derived from the path of this script)

exit code: 0 majority, 1 minority, 2 unknown
END
}

majority() {
	echo "✅ MAJORITY PARTITION: Continue operations"
	echo "This node is part of the majority partition ($node_reachable >= $node_needed)"
	exit 0
}

unknown() {
	echo "UNKNOWN: $1" >&2
	exit 2
}

# Poll until the delay expires. Exit the script if the partition heals.
wait_for_healing() {
	left=$delay
	while [ "$left" -gt 0 ]; do
		sleep 1
		left=$((left - 1))
		if node_query "$tree" && [ "$node_side" = majority ]; then
			echo "The partition healed: shutdown aborted"
			majority
		fi
	done
}

quorum_is_stalled() {
	[ "$(node_field "$node_json" quorum_stalled)" = true ]
}

# Exit the script if the last query leaves doubt that the node is cut off.
require_partition() {
	if [ "$node_timed_out" = true ]; then
		unknown "$node_error. Not stopping it"
	fi
	if quorum_is_stalled; then
		unknown "the node's peers are connected, but paused or slow. Not stopping it: it stays fenced until they resume"
	fi
	if [ "$node_side" = unknown ]; then
		unknown "the node is $node_state, but may be connected to a quorum. Not stopping it; see erlmcp-admin cluster status"
	fi
}

case ${1:-} in
'') ;;
-h | --help)
	usage
	exit 0
	;;
*)
	usage >&2
	exit 2
	;;
esac
case $delay in
'' | *[!0-9]*) unknown "SHUTDOWN_DELAY must be a number of seconds, not '$delay'" ;;
esac

if ! node_query "$tree"; then
	[ "$node_timed_out" = false ] || unknown "$node_error"
	unknown "$node_error. On Kubernetes, ERLMCP_POD and ERLMCP_NAMESPACE must name a running pod"
fi
echo "Queried: $node_name, $node_location" >&2
case $node_side in
majority) majority ;;
minority) ;;
*)
	if [ "$node_state" = fenced ]; then
		unknown "the node is fenced, but can reach $node_reachable members (quorum is $node_needed): an election is in progress, or a partial partition separates it from the leader; see erlmcp-admin cluster status"
	fi
	unknown "the node is $node_state and not yet part of a cluster"
	;;
esac

echo "⚠️  MINORITY PARTITION DETECTED"
echo "Reachable nodes: $node_reachable (need $node_needed for majority)"
if quorum_is_stalled; then
	echo "MINORITY PARTITION DETECTED: Will shutdown only if its paused or slow peers disconnect"
else
	echo "MINORITY PARTITION DETECTED: Will shutdown"
fi
if [ "$force" != true ]; then
	echo "Dry run: FORCE_SHUTDOWN is not true, so this script does not stop the node"
	exit 1
fi
if [ "$node_where" = pod ]; then
	echo "Not stopping the pod: Kubernetes would restart it. It is fenced and receives no clients"
	exit 1
fi
wait_for_healing
require_partition
echo "Shutting down minority partition..."
node_stop "$tree" || unknown "the node could not be stopped"
exit 1
