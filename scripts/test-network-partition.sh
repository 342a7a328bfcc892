#!/usr/bin/env bash
# RB-010, automated test: disconnect and reconnect a container, and verify that the cluster detects
# both events.
set -euo pipefail

network=${ERLMCP_NETWORK:-erlmcp-net}
observer=${ERLMCP_OBSERVER:-erlmcp_node1}
victim=${ERLMCP_VICTIM:-erlmcp_node2}
erlmcp=${ERLMCP_PROGRAM:-/opt/erlmcp/bin/erlmcp}
detection_max_s=${DETECTION_MAX:-60}
recovery_max_s=${RECOVERY_MAX:-30}
disconnected=false

usage() {
	cat <<'END'
usage: test-network-partition.sh [--help]

Disconnects a container from the cluster network, waits for the partition to be detected,
reconnects the container and waits for recovery. Exits 0 if neither step times out.

environment:
  ERLMCP_NETWORK   Docker network (erlmcp-net)
  ERLMCP_OBSERVER  container to query (erlmcp_node1)
  ERLMCP_VICTIM    container to disconnect (erlmcp_node2)
  DETECTION_MAX    detection timeout in seconds (60)
  RECOVERY_MAX     recovery timeout in seconds (30)
END
}

count_nodes() {
	docker exec "$observer" "$erlmcp" eval "length(nodes())."
}

# Store the number of peers in $count and compare it: count_is -lt|-ge NUMBER
count_is() {
	count=$(count_nodes) || return 1
	case $1 in
	-lt) ((count < $2)) ;;
	-ge) ((count >= $2)) ;;
	esac
}

# Wait until count_is succeeds: await_count -lt|-ge NUMBER SECONDS
await_count() {
	local end=$((SECONDS + $3))
	until count_is "$1" "$2"; do
		if ((SECONDS >= end)); then
			return 1
		fi
		sleep 0.2
	done
}

restore() {
	if $disconnected; then
		docker network connect "$network" "$victim" || true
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
	exit 64
	;;
esac
trap restore EXIT
trap 'exit 130' INT TERM

echo "Starting network partition test..."
before=$(count_nodes)
if ((before < 1)); then
	echo "$observer sees no other node: nothing to partition" >&2
	exit 1
fi

echo "Introducing partition..."
docker network disconnect "$network" "$victim"
disconnected=true
started=$SECONDS
if ! await_count -lt "$before" "$detection_max_s"; then
	echo "Partition not detected within $detection_max_s s" >&2
	exit 1
fi
during=$count
detected=$((SECONDS - started))

echo "Restoring network..."
docker network connect "$network" "$victim"
disconnected=false
started=$SECONDS
if ! await_count -ge "$before" "$recovery_max_s"; then
	echo "Not recovered within $recovery_max_s s: $observer sees ${count:-no} nodes" >&2
	exit 1
fi
after=$count

echo "Test complete"
echo "Before partition: $before"
echo "During partition: $during (detected within $((detected + 1)) s)"
echo "After partition: $after (recovered within $((SECONDS - started + 1)) s)"
