#!/bin/sh
# Node health check: print one line, and exit 0 if the node is serving or 1 otherwise.
set -u
tree=$(cd "$(dirname "$0")/.." && pwd)
# shellcheck source=lib/node-status.sh
. "$tree/scripts/lib/node-status.sh"

usage() {
	cat <<'END'
usage: check-partition.sh [--help]

Container health check. Prints the node's status on one line, and exits 0 if the node is serving
or 1 otherwise. A node serves while it is part of a quorum.

environment:
  ERLMCP_DIR          directory of the local node, if `erlmcp init` wrote it
  ERLMCP_CONTAINER    container to query if there is no local node (erlmcp)
  ERLMCP_QUORUM_SIZE  cluster size; can only make the check stricter
  ERLMCP_ROOT         installation root (derived from the path of this script)
END
}

case ${1:-} in
'') ;;
-h | --help)
	usage
	exit 0
	;;
*)
	usage >&2
	exit 1
	;;
esac

if ! node_query "$tree"; then
	echo "unhealthy: $node_error"
	exit 1
fi
seen="$node_reachable reachable, quorum is $node_needed"
case $node_side/$node_state in
minority/*) echo "unhealthy: minority partition, $node_state ($seen)" ;;
*/serving | */degraded)
	echo "healthy: $node_state ($seen)"
	exit 0
	;;
*) echo "unhealthy: $node_state ($seen)" ;;
esac
exit 1
