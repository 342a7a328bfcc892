#!/bin/sh
# Scale the StatefulSet, and wait until the Raft membership matches it.
#
# The pods change the membership themselves (deploy/helm/erlmcp/files/member.sh), so spec.replicas is
# the only setting. This script refuses to shrink a cluster that has lost a remaining member, and
# first moves users' files off the pods that will stop. It reports success only when every pod is a
# connected voter and no other voter exists.
set -eu

namespace=${ERLMCP_NAMESPACE:-erlmcp-prod}
set_name=${ERLMCP_STATEFUL_SET:-erlmcp}
wait_s=${ERLMCP_SCALE_WAIT:-900}

usage() {
	cat <<'END'
usage: scale.sh MEMBERS | --wait

Scales the StatefulSet to MEMBERS (3 to 9) and waits until exactly its pods are the Raft voters.
--wait only waits, for example after a `helm upgrade` that changes `replicas`.

environment:
  ERLMCP_NAMESPACE     namespace (erlmcp-prod)
  ERLMCP_STATEFUL_SET  StatefulSet (erlmcp)
  ERLMCP_SCALE_WAIT    seconds to wait (900)
  ERLMCP_SKIP_HANDOVER if not empty, leave users' files on the volumes of the pods that stop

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

field() { # JSONPath
	in_namespace get statefulset "$set_name" -o "jsonpath={$1}"
}

# Print "POD up" or "POD down" for each voter, as seen by the first permanent member that is serving.
voters() {
	for number in 0 1 2; do
		status=$(in_namespace exec "$set_name-$number" -- erlmcp-admin status --json 2>/dev/null) || continue
		echo "$status" | tr -d ' \n' | awk '{
			count = split($0, members, /[{]"name":"[^"@]*@/)
			for (i = 2; i <= count; i++) {
				if (members[i] !~ /"voter":true/)
					continue
				up = members[i] ~ /"self":true/ || members[i] ~ /"heard":true/
				sub(/[."].*/, "", members[i])
				print members[i], up ? "up" : "down"
			}
		}' | sort
		return
	done
}

# Print what voters() prints for a healthy cluster.
healthy() { # members
	seq 0 $(($1 - 1)) | sed "s/.*/$set_name-& up/"
}

describe() { # output of voters()
	echo "${1:-unknown, because no member is serving}" | paste -s -d , - | sed 's/,/, /g'
}

check_remaining_members() { # members
	[ $(($1 * 2)) -gt "$replicas" ] ||
		fail "not scaling down: $1 of $replicas members have no quorum if the others stop before they have left." \
			"Scale to $((replicas / 2 + 1)) first"
	found=$(voters)
	[ "$(echo "$found" | head -n "$1")" = "$(healthy "$1")" ] ||
		fail "not scaling down: the remaining pods must be connected voters. Voters: $(describe "$found")"
}

# The exit code 2 stands for a pod that is down. Its files stay on its volume.
hand_over() { # members
	[ -z "${ERLMCP_SKIP_HANDOVER-}" ] || return 0
	name=$(in_namespace exec "$set_name-0" -- printenv ERLMCP_NODE_NAME) ||
		fail "not scaling down: cannot run a command in $set_name-0"
	# shellcheck disable=SC2046 # one argument for each node
	in_namespace exec "$set_name-0" -- erlmcp-admin home hand-over \
		$(seq "$1" $((replicas - 1)) | sed "s/.*/erlmcp@$set_name-&.${name#*.}/") && return
	[ $? = 2 ] ||
		fail "not scaling down: users' files were not handed over. To leave them on the pods' volumes," \
			"set ERLMCP_SKIP_HANDOVER=1"
	echo "Those files are absent until the pod returns. To use their copies instead, run erlmcp-admin cluster leave NODE"
}

await_membership() { # members
	deadline=$(($(date +%s) + wait_s))
	until found=$(voters) && [ "$found" = "$(healthy "$1")" ]; do
		[ "$(date +%s)" -lt "$deadline" ] ||
			fail "the voters do not match the $1 pods after $wait_s s, so fault tolerance may be reduced." \
				"Voters: $(describe "$found"). See \`kubectl -n $namespace get pods\` and \`erlmcp-admin status\`"
		sleep 1
	done
}

case $#:${1:-} in
1:-h | 1:--help)
	usage
	exit 0
	;;
1:[3-9] | 1:--wait) ;;
*)
	usage >&2
	exit 64
	;;
esac

replicas=$(field .spec.replicas)
wanted=$1
[ "$wanted" != --wait ] || wanted=$replicas
[ "$wanted" -ge 3 ] || fail "$set_name has $wanted replicas, but needs at least 3"
if [ "$wanted" != "$replicas" ]; then
	release=$(field '.metadata.annotations.meta\.helm\.sh/release-name')
	[ -z "$release" ] || fail "Helm manages $set_name and would revert the change. Set \`replicas: $wanted\` in" \
		"your values file, run \`helm upgrade $release CHART -n $namespace -f values.yaml --timeout 30m\`, and then \`scale.sh --wait\`"
	if [ "$wanted" -lt "$replicas" ]; then
		check_remaining_members "$wanted"
		hand_over "$wanted"
	fi
	in_namespace scale statefulset "$set_name" "--replicas=$wanted"
	echo "Set replicas to $wanted in your manifests too: applying them scales to the number that they contain."
fi
await_membership "$wanted"
echo "$wanted members; the cluster tolerates $(((wanted - 1) / 2)) failure(s)"
