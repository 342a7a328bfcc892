#!/bin/sh
# Scale the StatefulSet and the Raft membership together, one member at a time.
#
# When scaling down, the highest pod leaves the cluster before it is deleted; the script stops if
# the cluster rejects that. When scaling up, each new pod must become a voter before the next is
# added. `kubectl scale` alone would kill voters that still count toward the quorum.
#
# ERLMCP_QUORUM_SIZE and the seed nodes must not exceed the membership, so they are updated before
# scaling down and after scaling up. This causes a rolling restart.
set -eu

namespace=${ERLMCP_NAMESPACE:-erlmcp-prod}
set_name=${ERLMCP_STATEFUL_SET:-erlmcp}
wait_s=${ERLMCP_SCALE_WAIT:-300}

usage() {
	cat <<'END'
usage: scale.sh MEMBERS

Scales the StatefulSet to MEMBERS (1 to 9), one member at a time, and sets ERLMCP_QUORUM_SIZE.

environment:
  ERLMCP_NAMESPACE     namespace (erlmcp-prod)
  ERLMCP_STATEFUL_SET  StatefulSet (erlmcp)
  ERLMCP_SCALE_WAIT    seconds to wait for each new member (300)

exit code: 0 success, 1 rejected or timed out, 64 usage error
END
}

fail() {
	echo "scale.sh: $*" >&2
	exit 1
}

in_namespace() {
	kubectl -n "$namespace" "$@"
}

admin() {
	in_namespace exec "$set_name-0" -- /opt/erlmcp/bin/erlmcp-admin "$@"
}

replicas() {
	in_namespace get statefulset "$set_name" -o 'jsonpath={.spec.replicas}'
}

# Print a pod's node name, derived from that of pod 0.
node_of() { # ordinal
	admin cluster status --json | tr '{' ',' | tr ',' '\n' | sed -n 's/^ *"node" *: *"\(.*\)"$/\1/p' |
		head -n 1 | sed "s/@$set_name-0\\./@$set_name-$1./"
}

# Roll out the settings for the given cluster size, plus any additional variables.
apply_settings() { # members [NAME=VALUE...]
	members=$1
	shift
	first=$(node_of 0)
	[ -n "$first" ] || fail "pod $set_name-0 is not responding: ERLMCP_QUORUM_SIZE is not $members yet; run this again"
	seeds=$first
	number=1
	while [ "$number" -lt "$members" ]; do
		seeds=$seeds,$(echo "$first" | sed "s/@$set_name-0\./@$set_name-$number./")
		number=$((number + 1))
	done
	in_namespace set env "statefulset/$set_name" "ERLMCP_QUORUM_SIZE=$members" "ERLMCP_SEED_NODES=$seeds" "$@"
	in_namespace rollout status "statefulset/$set_name" "--timeout=$((wait_s * 9))s"
}

shrink() { # ordinal of the pod to remove
	node=$(node_of "$1")
	[ -n "$node" ] || fail "pod $set_name-0 is not responding: nothing was changed"
	echo "removing $node"
	admin cluster leave "$node" || fail "the cluster rejected the change (see above): still $(($1 + 1)) members"
	in_namespace scale statefulset "$set_name" "--replicas=$1"
	in_namespace wait --for=delete "pod/$set_name-$1" "--timeout=${wait_s}s"
	# A removed member can rejoin only with an empty data directory.
	in_namespace delete pvc "data-$set_name-$1" --ignore-not-found
}

is_voter() { # node name
	admin cluster status --json | tr '{' '\n' | grep "\"name\": *\"$1\"" | grep -q '"voter": *true'
}

grow() { # ordinal of the pod to add
	in_namespace scale statefulset "$set_name" "--replicas=$(($1 + 1))"
	node=$(node_of "$1")
	[ -n "$node" ] || fail "pod $set_name-0 is not responding: pod $set_name-$1 will join automatically"
	echo "adding $node"
	left=$wait_s
	until is_voter "$node"; do
		[ "$left" -gt 0 ] || fail "$node is not a voter after $wait_s s: see erlmcp-admin cluster status"
		left=$((left - 1))
		sleep 1
	done
}

case ${1:-} in
-h | --help)
	usage
	exit 0
	;;
[1-9]) wanted=$1 ;;
*)
	usage >&2
	exit 64
	;;
esac

now=$(replicas)
if [ "$now" -gt "$wanted" ]; then
	# If the removed pods are added again, they must join rather than bootstrap.
	apply_settings "$wanted" "FOUNDERS=$wanted"
fi
while [ "$now" -gt "$wanted" ]; do
	now=$((now - 1))
	shrink "$now"
done
if [ "$now" -lt "$wanted" ]; then
	while [ "$now" -lt "$wanted" ]; do
		grow "$now"
		now=$((now + 1))
	done
	apply_settings "$wanted"
fi
echo "$now members"
