# Prints the steps of init-steps.sh or, if $running is true, carries them out. Reads the variables of
# init-deployment.sh.
# shellcheck shell=sh disable=SC2154

# A host that goes silent ends a step, instead of hanging it.
SSH_OPTIONS='-o BatchMode=yes -o ConnectTimeout=15 -o ServerAliveInterval=5 -o ServerAliveCountMax=6'
CLUSTER_WAIT_S=300
TOOLS_WAIT_S=120 # a new host may first have to install its servers' packages
CHECK_USER=erlmcp-init

# Run a command line as if the operator had pasted it. No daemon that it starts gets the lock.
execute() {
	(cd "$caller_directory" && bash -o pipefail -c "ssh() { command ssh $SSH_OPTIONS \"\$@\"; }
$1") </dev/null 9<&-
}

# on HOST PROGRAM ARGUMENTS
on() { execute "$(host_command "$@")"; }

# filter NAME: see src/cmd/erlmcp/init_filter.h.
# shellcheck disable=SC2016
filter() { bash -c 'exec -a erlmcp-init-filter "$0" "$1"' "$bin/erlmcp" "$1"; }

# stop REASON
stop() {
	again="erlmcp init $(quote "$dir") --run"
	[ -z "$backup" ] || again="$again --restore $(quote "$backup")"
	fail 1 "$*, and continue with: $again"
}

# prompt TEXT: set answer. Fails without a terminal.
prompt() { (: </dev/tty) 2>/dev/null && printf '%s ' "$1" >/dev/tty && read -r answer </dev/tty; }

# --- The kinds of steps ---------------------------------------------------------------------------

# tell LINE...: advice, or a command that only the operator may run. A run prints it at the end.
tell() { if $running; then printf '%s\n' "$@" >>"$scratch/advice"; else printf '%s\n' "$@"; fi; }

# is_done CONDITION...: whether a run can skip a step. A printed list has all steps.
is_done() { $running && "$@"; }

# step COMMAND [CONDITION...]: with CONDITION, a failed command may have done its work all the same.
step() {
	printf '  %s\n' "$1"
	$running || return 0
	command=$1
	shift
	if execute "{ $command; } 2>&1 | sed -u 's/^/      /'" || "${@:-false}"; then return; fi
	stop "the last command failed. Correct what it reports"
}

# ask REQUEST CONDITION...: a step for a person, unless CONDITION shows that it has been done.
ask() {
	request=$1
	shift
	! is_done "$@" || return 0
	echo "$request"
	$running || return 0
	prompt 'Press Enter when that is done, or Ctrl-C to stop.' || stop "that step needs you. Do it"
}

# confirm_missing_packs DRY_RUN COMMAND: only the operator may restore without some users' files.
confirm_missing_packs() {
	if ! report=$(execute "$1" 2>"$scratch/errors"); then
		cat "$scratch/errors" >&2
		stop "cannot check whether the backup is complete. Correct what \`$1\` reports"
	fi
	missing=$(printf '%s\n' "$report" | sed -n '/^missing:/,/^$/p')
	[ -n "$missing" ] || return 0
	printf '%s\n' "$missing"
	if prompt 'Type "yes" to restore without these files:' && [ "$answer" = yes ]; then return; fi
	stop "the backup lacks some users' files. Copy every host's backups beside it, or accept the" \
		"loss by running \`$2\` yourself"
}

# retry SECONDS COMMAND...
retry() {
	deadline=$(($(date +%s) + $1))
	shift
	until "$@"; do
		[ "$(date +%s)" -lt $deadline ] || return 1
		sleep 1
	done
}

# --- Conditions -----------------------------------------------------------------------------------

# Print the members as a host sees them. Fails unless it serves, and no change is in progress.
list_members() { on "$1" erlmcp-admin 'status --json' 2>/dev/null | filter members; }

serves() { list_members "$1" >/dev/null; }
has_no_service() { ! serves "$1"; }
has_several_members() { [ "$(list_members "$1" | wc -l)" -gt 1 ]; }

# has_left NODE HOST
has_left() { members=$(list_members "$2") && ! echo "$members" | grep -qxF "$1"; }

serves_with_all() {
	members=$(list_members "$1") || return 1
	for one in $nodes; do echo "$members" | grep -qxF "$one" || return 1; done
}

has_secret() { on "$first" erlmcp-admin 'secret list --json' 2>/dev/null | filter secrets | grep -qxF "$1"; }
has_file() { [ -e "$caller_directory/$1" ]; }

balancer_runs() { [ "$(cat "/proc/$(cat haproxy/haproxy.pid)/comm")" = haproxy ]; } 2>/dev/null

# leads_to ADDRESS...: whether the public name has one of them.
leads_to() { getent ahostsv4 "$public_name" | cut -d ' ' -f 1 | grep -qxF "$(printf '%s\n' "$@")"; }

# shellcheck disable=SC2046
avoids_removed_hosts() { ! leads_to $(list_pending address); }
has_moved_to_a_member() { avoids_removed_hosts && leads_to_cluster; }

# A floating address or a cloud's load balancer is no host's own, but shows their certificate.
leads_to_cluster() {
	# shellcheck disable=SC2046
	! leads_to $(addresses_of "$nodes") || return 0
	shown=$(timeout 10 openssl s_client -connect "$public_name:443" </dev/null 2>/dev/null | openssl x509 2>/dev/null) &&
		[ "$shown" = "$(openssl x509 -in haproxy/mcp.pem 2>/dev/null)" ]
}

leads_to_all() { for one in $(addresses_of "$nodes"); do leads_to "$one" || return 1; done; }

# --- Waiting, and the final call ------------------------------------------------------------------

await_cluster() {
	$running || return 0
	echo "Waiting until all nodes serve."
	for awaited in $(hosts_of "$nodes"); do
		retry $CLUSTER_WAIT_S serves_with_all "$awaited" && continue
		on "$awaited" erlmcp-admin status || :
		stop "$awaited does not serve with all members after $CLUSTER_WAIT_S s. Correct what" \
			"\`$(host_command "$awaited" erlmcp-admin doctor)\` reports"
	done
}

# request METHOD PARAMS: print the responses to a request in a new session.
request() {
	set -- "$1" "$2" --connect "$url/mcp" --token-file "$scratch/key"
	if [ ! -e haproxy/mcp.pem ] || is_ours haproxy/mcp.pem; then set -- "$@" --ca-file ca/ca.pem; fi
	{
		printf '%s' '{"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {"capabilities": {},' \
			' "protocolVersion": "2025-11-25", "clientInfo": {"name": "erlmcp init", "version": "1"}}}'
		printf '\n%s\n' '{"jsonrpc": "2.0", "method": "notifications/initialized"}'
		printf '{"jsonrpc": "2.0", "id": 2, "method": "%s", "params": %s}\n' "$1" "$2"
	} | (shift 2 && "$bin/erlmcp" stdio "$@") 2>>"$scratch/client-log"
}

# Set tools to the output of the filter, and is_reachable to whether that is a list.
lists_tools() {
	is_reachable=false
	tools=$(request tools/list '{}' | filter tools) || return 1
	is_reachable=true
	[ "$tools" != 0 ]
}

# Only a tool that is read-only and needs no arguments is safe to call without knowing it.
call_harmless_tool() {
	reason="none of its $(echo "$tools" | head -n 1) tools is read-only and needs no arguments"
	[ "$tools" != 0 ] || reason="it lists no tools; \`$(host_command "$first" erlmcp-admin upstreams)\` shows why"
	for tool in $(echo "$tools" | tail -n +2 | grep -Ex '[A-Za-z0-9_.-]+' | head -n 5); do
		if error=$(request tools/call "{\"name\": \"$tool\", \"arguments\": {}}" | filter result); then
			echo "Called $tool through $url/mcp."
			return
		fi
		reason="$tool failed: $error"
	done
	printf '%s\n' "$url/mcp works, but no server was called, because $reason"
}

# Fails if the URL does not work. The key is revoked afterward, and expires if that fails.
call_server() {
	if ! on "$first" erlmcp-admin "key create --user $CHECK_USER --groups sre --expires 10m" >"$scratch/key" 2>"$scratch/errors"; then
		warn "the steps are done, but no server was called, because it needs a key: $(cat "$scratch/errors")"
		return 1
	fi
	echo "Calling a server through $url/mcp, with a temporary key in the group sre."
	cat "$scratch/errors" >&2
	patience=$TOOLS_WAIT_S
	[ -n "$new_nodes" ] && [ ! -s "$scratch/errors" ] || patience=10
	# HAProxy takes a moment to notice a node that has started.
	retry 10 lists_tools || ! $is_reachable || retry $((patience - 10)) lists_tools || :
	! $is_reachable || call_harmless_tool
	on "$first" erlmcp-admin "key revoke $(cut -d _ -f 2 "$scratch/key")" >/dev/null || :
	$is_reachable || warn "the steps are done, but $url/mcp does not work from this machine: ${tools:-$(tail -n 1 "$scratch/client-log")}"
	$is_reachable
}

# Carry out all steps. Fails if the URL does not work afterward.
run_steps() {
	running=true
	steps
	sed -i '/^restart \|^restore /!d' .pending
	outcome=0
	if [ -n "$backup" ]; then
		result="The cluster is restored"
		! has_fact "$first" data || result="$first already had data, so this run restored nothing there"
		echo "$result. No server was called, because clients get 503 until your review."
	else
		call_server || outcome=1
	fi
	[ ! -e "$scratch/advice" ] || { echo && cat "$scratch/advice"; }
	return $outcome
}
