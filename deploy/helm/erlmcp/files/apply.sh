#!/bin/sh
# Waits until the members run this release's pod template, and then applies its servers and rules.
#
# It queries the members instead of Kubernetes, so it needs no access to the API server.
set -u

CONFIG=${APPLY_DIRECTORY:-/etc/erlmcp}
# How long to wait for a member that is down or unready, and to retry. The change may be the repair,
# or a withdrawal, so such a member must not block it.
GRACE_SECONDS=${APPLY_GRACE_SECONDS:-60}
EXIT_UNAVAILABLE=2
EXIT_UNSUPPORTED=3
EXIT_UNKNOWN=4
EXIT_CONFLICT=5

fail() {
	echo "apply.sh: $*" >&2
	exit 1
}

now() {
	date +%s
}

node_name() { # pod name
	echo "erlmcp@$1.${ERLMCP_NODE_NAME#*.}"
}

# Print "POD CONDITION", followed by the cause if the member is unready.
describe_member() { # pod name
	status=$(timeout 5 erlmcp-admin explain "$(node_name "$1")" --json 2>/dev/null)
	case ${status##*\"checksum\":\""$APPLY_POD_TEMPLATE"\",} in
	"") echo "$1 unreachable" ;;
	'"ready":true'*) echo "$1 ready" ;;
	'"ready":false,"empty":true'*) echo "$1 empty" ;;
	'"ready":false'*) printf '%s\n' "$1 unready ${status##*\"message\":}" | sed 's/}*$//' ;;
	*) echo "$1 outdated" ;;
	esac
}

describe_members() {
	for number in $(seq 0 $((APPLY_REPLICAS - 1))); do
		describe_member "$APPLY_STATEFUL_SET-$number" &
	done | sort
}

pods_that_are() { # conditions, separated by |
	printf '%s\n' "$members" | awk "\$2 ~ /^($1)\$/ { print \$1 }"
}

count() { # conditions
	pods_that_are "$1" | wc -l
}

# Succeeds once the volume has this release's files. Exits if a later release has replaced them.
has_own_files() {
	if [ "$(cat "$CONFIG/checksum" 2>/dev/null)" = "$APPLY_CHECKSUM" ]; then
		had_own_files=true
	else
		[ -z "${had_own_files-}" ] || fail "not applied: a later upgrade or rollback has replaced this one"
		false
	fi
}

rollout_is_over() {
	if [ "$APPLY_FORCE" = true ]; then
		[ "$(count 'ready|unready|outdated')" -gt 0 ]
	elif [ "$(count outdated)" -gt 0 ] || [ $(($(count 'ready|unready') * 2)) -le "$APPLY_REPLICAS" ]; then
		grace_end=$(($(now) + GRACE_SECONDS))
		false
	else
		[ "$(count ready)" = "$APPLY_REPLICAS" ] || [ "$(now)" -ge "$grace_end" ]
	fi
}

wait_for_rollout() {
	deadline=$(($(now) + APPLY_TIMEOUT_SECONDS))
	grace_end=$(($(now) + GRACE_SECONDS))
	members=
	while :; do
		previous=$members
		members=$(describe_members)
		printf '%s\n' "$members" | grep -vxF "${previous:-none}"
		if [ "$APPLY_AWAIT_RESTORE" = true ] && [ "$(count empty)" = "$APPLY_REPLICAS" ]; then
			echo "Nothing was applied, because the members await a restore. Repeat the upgrade afterward."
			exit 0
		fi
		has_own_files && rollout_is_over && return
		[ "$(now)" -lt "$deadline" ] ||
			fail "not applied: the rollout did not finish. See \"A bad rollout\" in doc/operations/kubernetes-changes.md"
		sleep 2
	done
}

# Succeeds if the members' files are all that was ever in force, which nothing has checked.
is_first_apply() { # output of history --json
	! printf '%s\n' "$1" | grep -o '"via":"[^"]*"' | grep -qvxF '"via":"file"'
}

apply_through() { # pod name
	history=$(erlmcp-admin history --json --node "$(node_name "$1")") || return
	set -- --node "$(node_name "$1")" --servers "$CONFIG/mcp.json"
	# The values decide this, so that a missing file can never turn access control off.
	if [ "$APPLY_RULES" = true ]; then set -- "$@" --rules "$CONFIG/rules.json"; else set -- "$@" --no-rules; fi
	[ "$APPLY_FORCE" != true ] || set -- "$@" --force
	if [ "$APPLY_ALLOW_LOCKOUT" = true ]; then set -- "$@" --allow-lockout; fi
	if is_first_apply "$history"; then set -- "$@" --check-all; fi
	has_own_files && erlmcp-admin apply "$@"
}

# The kubelet may still be updating the volume, which it does as this container starts.
[ "$APPLY_FORCE" = true ] || sleep 2
has_own_files || echo "Waiting, because the ConfigMap has other files than this release."
wait_for_rollout
deadline=$(($(now) + GRACE_SECONDS))
while :; do
	cause="the cluster did not confirm the change. Check erlmcp-admin status"
	for pod in $(pods_that_are ready) $(pods_that_are 'unready|outdated'); do
		apply_through "$pod"
		case $? in
		0) exit 0 ;;
		"$EXIT_UNSUPPORTED" | "$EXIT_UNAVAILABLE" | "$EXIT_UNKNOWN" | "$EXIT_CONFLICT") ;;
		*) fail "the servers and rules were rejected, and nothing was changed. Correct the values and upgrade again" ;;
		esac
		sleep 2
	done
	[ "$(now)" -lt "$deadline" ] || fail "$cause, and upgrade again"
	members=$(describe_members)
done
