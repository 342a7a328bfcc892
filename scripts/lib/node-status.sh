#!/bin/sh
# Shared functions that determine which side of a partition a node is on.
#
# They query the node, because sockets and EPMD names look healthy when packets are silently
# dropped. The local node is tried first, then the container named by ERLMCP_CONTAINER. If
# ERLMCP_POD is set, only that pod is queried.
# shellcheck disable=SC2034 # callers read the variables that node_query sets

node_container=${ERLMCP_CONTAINER:-erlmcp}
node_namespace=${ERLMCP_NAMESPACE:-erlmcp-prod}
node_timeout_s=8

# Print the path of an erlmcp executable. Fails if it is not installed.
node_program() { # name, installation root
	for node_dir in "${ERLMCP_ROOT:+$ERLMCP_ROOT/bin}" "$2/bin"; do
		if [ -n "$node_dir" ] && [ -x "$node_dir/$1" ]; then
			echo "$node_dir/$1"
			return 0
		fi
	done
	command -v "$1"
}

# Print the first value of a JSON key, or nothing. Relies on the summary fields coming first.
node_field() { # json, key
	printf '%s' "$1" | tr '\n' ' ' | grep -o "\"$2\" *: *\"\{0,1\}[^\",}]*" | head -n 1 |
		sed 's/.*: *"\{0,1\}//'
}

# Set node_json to the output of erlmcp-admin. Fails and sets node_error only if it times out.
node_fetch() { # command that runs erlmcp-admin
	node_json=$(timeout "$node_timeout_s" "$@" cluster status --json 2>&1)
	case $?:$node_json in
	124:* | [1-9]*'it is suspended or overloaded'*)
		node_timed_out=true
		node_error="the query of the node $node_location timed out: the node may be running on an overloaded host"
		return 1
		;;
	esac
}

# Set node_where (local, container or pod), node_name, node_location, node_state, node_side, node_reachable, node_needed.
# Fails and sets node_error if no node responds; node_timed_out tells whether that was a timeout.
node_query() { # installation root
	node_where=local
	node_location="on this host"
	node_error="no node responded on this host or in a container named $node_container"
	node_error="$node_error; for a node from \`erlmcp init\`, set ERLMCP_DIR to its directory"
	node_json=
	node_timed_out=false
	if [ -n "${ERLMCP_POD:-}" ]; then
		node_where=pod
		node_location="in pod $node_namespace/$ERLMCP_POD"
		node_error="no node responded $node_location"
		node_fetch kubectl exec -n "$node_namespace" "$ERLMCP_POD" -- erlmcp-admin || return 1
	elif node_admin=$(node_program erlmcp-admin "$1"); then
		node_fetch "$node_admin" || return 1
	fi
	if [ "$node_where" = local ] && [ -z "$(node_field "$node_json" state)" ] && command -v docker >/dev/null; then
		node_where=container
		node_location="in container $node_container"
		node_fetch docker exec "$node_container" /opt/erlmcp/bin/erlmcp-admin || return 1
	fi
	node_name=$(node_field "$node_json" node)
	node_state=$(node_field "$node_json" state)
	node_side=$(node_field "$node_json" side)
	node_reachable=$(node_field "$node_json" reachable)
	node_needed=$(node_field "$node_json" needed)
	case $node_reachable$node_needed in
	'' | *[!0-9]*) return 1 ;;
	esac
	# After a forced recovery, the cluster has fewer members than ERLMCP_QUORUM_SIZE.
	if [ "$(node_field "$node_json" regrowing)" = true ]; then
		return 0
	fi
	# ERLMCP_QUORUM_SIZE in this script's environment can only make the check stricter.
	case ${ERLMCP_QUORUM_SIZE:-} in
	'' | *[!0-9]*) return 0 ;;
	esac
	node_majority=$((ERLMCP_QUORUM_SIZE / 2 + 1))
	if [ "$node_majority" -gt "$node_needed" ]; then
		node_needed=$node_majority
		if [ "$node_reachable" -lt "$node_needed" ]; then
			node_side=minority
		fi
	fi
	return 0
}

# Stop the node that node_query found.
node_stop() { # installation root
	if [ "$node_where" = container ]; then
		docker stop "$node_container" >/dev/null
		return
	fi
	node_erlmcp=$(node_program erlmcp "$1") && "$node_erlmcp" stop
}
