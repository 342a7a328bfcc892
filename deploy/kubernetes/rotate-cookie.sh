#!/bin/sh
# Replace the cookie of a Helm release in two rolling restarts.
#
# The only state is a secret that Helm does not manage: its key `cookie`, and during a rotation
# `previous`. A pod that restarts at any moment therefore shares a cookie with all others, and either
# command can be repeated after an interruption.
set -eu

namespace=${ERLMCP_NAMESPACE:-erlmcp-prod}
set_name=${ERLMCP_STATEFUL_SET:-erlmcp}

usage() {
	cat <<'END'
usage: rotate-cookie.sh start | finish

start   restarts the members with a new cookie; they still accept the old one
finish  restarts them without the old one

environment:
  ERLMCP_NAMESPACE     namespace (erlmcp-prod)
  ERLMCP_STATEFUL_SET  StatefulSet (erlmcp)

exit code: 0 success, 1 rejected or timed out, 64 usage error
END
}

fail() {
	echo "rotate-cookie.sh: $*" >&2
	exit 1
}

in_namespace() {
	kubectl -n "$namespace" "$@"
}

field() { # JSONPath
	in_namespace get statefulset "$set_name" -o "jsonpath={$1}"
}

# Print a value in base64, or nothing if the secret or the key does not exist.
secret_value() { # secret, key
	in_namespace get secret "$1" --ignore-not-found -o "jsonpath={.data.$2}"
}

# Cookies are passed on standard input, because other users can read command lines.
patch_secret() { # members of .data, as JSON
	printf '{"data": {%s}}' "$1" | in_namespace patch secret "$secret" --type merge --patch-file /dev/stdin
}

# Print a member's cookie and previous cookie in base64, separated by a colon.
member_cookies() { # pod number
	# shellcheck disable=SC2016 # expanded in the pod
	encoded=$(in_namespace exec "$set_name-$1" -- sh -c \
		'printf %s "$ERLANG_COOKIE" | base64; echo :; printf %s "${ERLMCP_PREVIOUS_COOKIE-}" | base64') || return 1
	echo "$encoded" | tr -d '\n'
}

# Succeeds if every member runs with these cookies.
members_have() { # cookie, previous cookie; both in base64
	replicas=$(field .spec.replicas) || return 1
	for number in $(seq 0 $((replicas - 1))); do
		[ "$(member_cookies "$number")" = "$1:$2" ] || return 1
	done
}

# A restarted pod can rejoin only if the secret still has the cookie of each running member.
check_secret() {
	replicas=$(field .spec.replicas)
	for number in $(seq 0 $((replicas - 1))); do
		actual=$(member_cookies "$number") || continue
		case ${actual%:*} in
		"$cookie" | "$previous") ;;
		*) fail "the cookie of $set_name-$number is not in the secret $secret.
Copy that pod's ERLANG_COOKIE to the key previous, delete any pod that has restarted and is not ready,
and run: rotate-cookie.sh start" ;;
		esac
	done
}

# Wait until no rollout is in progress and every member is ready.
wait_for_members() {
	in_namespace rollout status "statefulset/$set_name" --timeout=75m ||
		fail "a member is not ready; repair it, and repeat this command"
}

restart_with() { # cookie, previous cookie
	if ! members_have "$1" "$2"; then
		# A new rollout stops the last pod even if another one is down, which can cost the quorum.
		wait_for_members
		in_namespace rollout restart "statefulset/$set_name"
	fi
	wait_for_members
	members_have "$1" "$2" ||
		fail "a member does not have the cookies in $secret; check that nothing else changes that secret, and repeat this command"
}

start() {
	if [ -z "$cookie" ]; then
		cookie=$(secret_value "${secret%-rotated}" cookie)
		[ -n "$cookie" ] || fail "the secret ${secret%-rotated} has no cookie"
		printf '{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "%s"}, "data": {"cookie": "%s"}}' \
			"$secret" "$cookie" | in_namespace create -f -
	fi
	check_secret
	if [ -z "$previous" ]; then
		previous=$cookie
		random=$(openssl rand -hex 32)
		cookie=$(printf %s "$random" | base64 | tr -d '\n')
		patch_secret "\"cookie\": \"$cookie\", \"previous\": \"$previous\""
	fi
	restart_with "$cookie" "$previous"
	echo "The new cookie is in the secret $secret. The old one works until you run: rotate-cookie.sh finish"
}

finish() {
	[ -n "$cookie" ] || fail "no rotation has been started; run: rotate-cookie.sh start"
	check_secret
	if [ -n "$previous" ]; then
		members_have "$cookie" "$previous" ||
			fail "a member is unreachable or lacks the new cookie; repeat: rotate-cookie.sh start"
		patch_secret '"previous": null'
	elif members_have "$cookie" ""; then
		# This is not an error, because an interrupted `finish` leaves the same state.
		wait_for_members
		echo "Nothing was changed: no rotation is in progress. To replace the cookie, run: rotate-cookie.sh start"
		return
	fi
	restart_with "$cookie" ""
	echo "All members accept only the cookie in the secret $secret."
}

case $#:${1-} in
1:start | 1:finish) ;;
1:-h | 1:--help)
	usage
	exit 0
	;;
*)
	usage >&2
	exit 64
	;;
esac
secret=$(field '.spec.template.spec.containers[0].env[?(@.name=="ERLMCP_PREVIOUS_COOKIE")].valueFrom.secretKeyRef.name')
[ -n "$secret" ] || fail "$set_name cannot accept two cookies; upgrade the chart first"
cookie=$(secret_value "$secret" cookie)
previous=$(secret_value "$secret" previous)
if [ "$1" = start ]; then start; else finish; fi
