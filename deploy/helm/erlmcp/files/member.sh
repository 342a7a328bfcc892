#!/bin/sh
# Runs a member and keeps the Raft membership equal to the StatefulSet's pods: member.sh run|stop
#
# A restore has these steps:
#   member.sh reset           makes a pod start empty, but with its homes and its audit log
#   member.sh files <ARCHIVE  gives an empty pod the users' files from `backup.sh files`
#   member.sh restore <FILE   prepares the empty pod 0 to start from a backup
#
# Pods 0 to 2 bootstrap the cluster and are permanent members. A pod cannot tell a restart from a
# scale-down, so every additional pod leaves the cluster when it stops and joins when it starts.
# Meanwhile it is only away, and keeps its users' files. Before a scale-down, the Job in
# hand-over.yaml or scale.sh moves those to the other pods.
set -u

PERMANENT_MEMBERS=3
MEMBERS_MAX=9
EXIT_USAGE=64
EXIT_REMOVED=77
STOPPING=/tmp/erlmcp-stopping
RESET=$ERLMCP_DATA_DIR/reset
RESTORED=$ERLMCP_DATA_DIR.restored
RESTORED_FILES=$ERLMCP_DATA_DIR.files

is_permanent() { # pod name
	[ "${1##*-}" -lt "$PERMANENT_MEMBERS" ]
}

# Members that an operator added from outside this StatefulSet do not match.
is_additional_pod() { # host name
	case $1 in
	"${POD_NAME%-*}"-[0-9]."${ERLMCP_NODE_NAME#*.}") ! is_permanent "${1%%.*}" ;;
	*) false ;;
	esac
}

# Print the names of the members that this node is not connected to.
disconnected_members() {
	erlmcp-admin status --json | tr -d ' \n' | sed 's/{"name":/\n/g' | grep '"member":true' |
		grep '"self":false' | grep '"linked":false' | cut -d '"' -f 2
}

# Succeeds only if DNS reports that the pod does not exist. A partitioned pod keeps its name.
pod_is_gone() { # host name
	answer=$(nslookup "$1." 2>&1)
	case $answer in
	*Name:*) return 1 ;;
	*NXDOMAIN*) nslookup "${ERLMCP_NODE_NAME#*@}." 2>&1 | grep -q '^Name:' ;;
	*) return 1 ;;
	esac
}

# A pod of an earlier release gets this script too, and does not know the option.
leave_temporarily() { # [node]
	erlmcp-admin cluster leave --temporary "$@" && return
	[ $? = "$EXIT_USAGE" ] && erlmcp-admin cluster leave "$@"
}

# Remove additional members whose pods were deleted without running `stop`, for example because they
# had crashed. Otherwise, they would count toward the quorum forever.
remove_deleted_members() {
	while sleep 10; do
		for node in $(disconnected_members 2>/dev/null); do
			host=${node#*@}
			if is_additional_pod "$host" && pod_is_gone "$host"; then
				leave_temporarily "$node" >&2
			fi
		done
	done
}

has_data() {
	[ -e "$ERLMCP_DATA_DIR/raft/metadata1" ]
}

# Print the names of the pods that are running and belong to a cluster. The Raft term of an empty
# node is 0.
members_from() { # lowest pod number
	for number in $(seq "$1" $((MEMBERS_MAX - 1))); do
		pod=${POD_NAME%-*}-$number
		timeout 10 erlmcp-admin explain "erlmcp@$pod.${ERLMCP_NODE_NAME#*.}" --json 2>/dev/null |
			grep -q '"term":[1-9]' && echo "$pod" &
	done
	wait
}

# The additional pods are not seed nodes. If pods 0 to 2 all lose their volumes, they would therefore
# bootstrap a second, empty cluster beside the remaining members. Only pod 0 starts a bootstrap.
prevent_second_bootstrap() {
	[ "${POD_NAME##*-}" = 0 ] && ! has_data || return 0
	member=$(members_from "$PERMANENT_MEMBERS" | head -n 1)
	[ -n "$member" ] || return 0
	echo "member.sh: $member belongs to a cluster, so this empty pod waits to join it and will not bootstrap" >&2
	export ERLMCP_JOIN=voter
}

refuse_restore() { # cause
	echo "member.sh: not restored: $1. See \"Restoring a backup\" in doc/operations/kubernetes-backups.md" >&2
	exit 1
}

awaits_restore() {
	[ "${ERLMCP_JOIN-}" = voter ]
}

set_data_aside() {
	[ ! -e "$ERLMCP_DATA_DIR" ] || mv "$ERLMCP_DATA_DIR" "$(mktemp -d "$ERLMCP_DATA_DIR.aside-XXXXXX")" || exit 1
}

# The running node has locked its data directory, so a reset takes effect at the next start.
reset() {
	rm -rf "$RESTORED" "$RESTORED_FILES" && touch "$RESET" && sync "$ERLMCP_DATA_DIR" || exit 1
}

# Without awaitRestore, the restore was abandoned, and the pods must not form an empty cluster.
finish_reset() {
	if [ -e "$RESET" ] && awaits_restore; then
		set_data_aside
	fi
	rm -f "$RESET"
}

require_empty_pod() {
	! has_data || refuse_restore "this pod belongs to a cluster"
	awaits_restore || refuse_restore "the Helm value awaitRestore is not set"
}

# Pod 0 keeps the archive's contents for `restore`. Another pod takes the homes that it had.
receive_files() {
	trap 'cat >/dev/null' EXIT
	require_empty_pod
	rm -rf "$RESTORED_FILES" "$RESTORED_FILES.part"
	mkdir -m 700 "$RESTORED_FILES.part" && tar -C "$RESTORED_FILES.part" -xf - &&
		mv "$RESTORED_FILES.part" "$RESTORED_FILES" || exit 1
	[ "${POD_NAME##*-}" != 0 ] || return 0
	set -- "$RESTORED_FILES"/*.backup # a second one is newer, and only shows later removals
	ERLMCP_DATA_DIR=$RESTORED_FILES/data erlmcp-admin restore "$1" --packs-only || exit 1
	rm -rf "$RESTORED_FILES"
}

# The running node has locked its data directory, so restore into another one for the next start.
restore() {
	# `kubectl exec -i` can hang or lose the exit code unless the command reads all of its input.
	trap 'cat >/dev/null' EXIT
	[ "${POD_NAME##*-}" = 0 ] || refuse_restore "only pod 0 can restore"
	require_empty_pod
	member=$(members_from 1 | head -n 1)
	[ -z "$member" ] || refuse_restore "$member belongs to a cluster"
	rm -rf "$RESTORED" "$RESTORED.part"
	[ ! -d "$RESTORED_FILES" ] || set -- --packs "$RESTORED_FILES"
	output=$(ERLMCP_DATA_DIR=$RESTORED.part erlmcp-admin restore - "$@") &&
		mv "$RESTORED.part" "$RESTORED" && sync "${RESTORED%/*}" || exit 1
	rm -rf "$RESTORED_FILES"
	# The rest of the output is advice for hosts.
	echo "$output" | sed '/^restored:/q'
	echo "Delete the members' pods to start this cluster."
}

# The restored directory is moved, so it is used at most once, and never in place of a member's data.
adopt_restored_data() {
	[ -e "$RESTORED" ] || return 0
	if has_data; then
		echo "member.sh: discarding the restored backup, because this pod has since joined a cluster" >&2
		rm -rf "$RESTORED"
		return
	fi
	set_data_aside
	mv "$RESTORED" "$ERLMCP_DATA_DIR" && sync "${RESTORED%/*}" || exit 1
}

run_additional_member() {
	rm -f "$STOPPING"
	child=
	trap 'touch "$STOPPING"; [ -z "$child" ] || kill "$child"' TERM INT
	while [ ! -e "$STOPPING" ]; do
		ERLMCP_JOIN=voter erlmcp foreground &
		child=$!
		# A signal interrupts wait before the node has exited.
		while
			wait "$child"
			code=$? && kill -0 "$child" 2>/dev/null
		do :; done
		child=
		[ "$code" = "$EXIT_REMOVED" ] || exit "$code"
		# A removed member can join again only with an empty data directory.
		rm -rf "$ERLMCP_DATA_DIR.removed"
		mv "$ERLMCP_DATA_DIR" "$ERLMCP_DATA_DIR.removed" || exit 1
		[ -e "$STOPPING" ] || sleep 1
	done
}

# A removed node exits at once, so it must first be out of the Services and finish its calls.
leave_cluster() {
	touch "$STOPPING"
	erlmcp-admin drain --no-wait
	sleep 5
	erlmcp-admin drain
	# The cluster rejects the change while another member is leaving.
	timeout 25 sh "$0" leave
}

case $1 in
run)
	# Kubernetes leaves a reference to a missing key unexpanded, and anyone could guess that cookie.
	if [ "${ERLANG_COOKIE-}" = "\$(CLUSTER_cookie)" ]; then
		echo "member.sh: the cookie's secret has no key named cookie" >&2
		exit 1
	fi
	finish_reset
	if is_permanent "$POD_NAME"; then
		adopt_restored_data
		prevent_second_bootstrap
		(remove_deleted_members &)
		exec erlmcp foreground
	fi
	run_additional_member
	;;
reset) reset ;;
files) receive_files ;;
restore) restore ;;
leave) until leave_temporarily; do sleep 1; done ;;
stop)
	if is_permanent "$POD_NAME"; then
		erlmcp-admin may-stop --wait 30
		# The Services must have dropped the pod before it exits. They do not poll /readyz, so the
		# node would not wait for them.
		erlmcp-admin drain --no-wait
		sleep 3
	else
		leave_cluster
	fi
	;;
esac
exit 0
