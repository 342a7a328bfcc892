#!/bin/sh
# End-to-end tests of the command-line tools against one node on loopback.
#
# usage: cli.sh DIRECTORY-OF-THE-PROGRAMS; prints TAP. Needs no root and no network.
set -u
bin=$1
home=$(mktemp -d)
n=0
failed=0

# shellcheck disable=SC2317 # called by the trap
cleanup() {
	node_pid=$("$bin/erlmcp" pid 2>/dev/null) && kill -9 "$node_pid" 2>/dev/null
	rm -rf "$home"
}
trap cleanup EXIT
trap 'exit 1' INT TERM

# Reserve ten free ports below the ephemeral range. A lock held until this script exits keeps
# concurrent runs from using the same ports. The order is random, for runs that share no lock directory.
lock_dir=${TMPDIR:-/tmp}/erlmcp-cli-ports-$(id -u)
mkdir -p "$lock_dir"
port=
for base_port in $(seq 30000 10 32750 | shuf); do
	exec 9>"$lock_dir/$base_port"
	flock -n 9 || continue
	[ -z "$(ss -Hltn "sport >= $base_port and sport < $((base_port + 10))")" ] && port=$base_port && break
done
if [ -z "$port" ]; then
	echo "Bail out! all ports of $lock_dir are taken"
	exit 1
fi
export HOME="$home" ERLANG_COOKIE=hush-hush ERLMCP_NODE_NAME=erlmcp@127.0.0.1 \
	ERL_EPMD_PORT="$port" ERLMCP_DIST_LISTEN_MIN=$((port + 1)) ERLMCP_DIST_LISTEN_MAX=$((port + 5)) \
	ERLMCP_HTTP_PORT=$((port + 6)) \
	ERLMCP_DATA_DIR="$home/data" ERLMCP_LOG_DIR="$home/log"
unset ERLMCP_SEED_NODES ERLMCP_QUORUM_SIZE ERLMCP_ROOT ERLMCP_VM_ARGS ERLMCP_SYS_CONFIG \
	FORCE_SHUTDOWN SHUTDOWN_DELAY

# Wait for the node to exit and release its data directory lock.
wait_for_exit() {
	while ! flock -n "$home/data/lock" true; do
		sleep 0.1
	done
}

# Run a command; keep its exit code, output and error output.
run() {
	timeout 60 "$@" >"$home/out" 2>"$home/err" </dev/null
	code=$?
}

ok() { # description, condition's result (0 or not)
	n=$((n + 1))
	if [ "$2" -eq 0 ]; then
		echo "ok $n - $1"
	else
		failed=1
		echo "not ok $n - $1"
		echo "# exit code $code"
		sed 's/^/# out: /' "$home/out"
		sed 's/^/# err: /' "$home/err"
	fi
}

# Check the last command's exit code, and that out or err contains a fixed string.
expect() { # description, exit code, file, words
	if [ "$code" -eq "$2" ] && grep -qF -- "$4" "$home/$3"; then
		ok "$1" 0
	else
		ok "$1" 1
	fi
}

run "$bin/erlmcp" ping
expect "ping without a node names the remedy" 1 err "start it with \`erlmcp start\`"
run "$bin/erlmcp" eval "1."
expect "eval without a node has its own exit code" 2 err "is not running"
run "$bin/erlmcp-admin" cluster status
expect "cluster status exits with 2 if the node is unreachable" 2 err "is not running"
run "$bin/erlmcp-admin" upstreams
expect "upstreams reports an unreachable node instead of an empty list" 1 err "its upstreams are missing"
run "$bin/erlmcp" nonsense
expect "an unknown command is a usage error" 64 err 'unknown command "nonsense"'
while IFS='|' read -r words message; do
	# shellcheck disable=SC2086 # split into arguments
	run "$bin/erlmcp-admin" $words
	expect "the mistake in \"$words\" is named" 64 err "$message"
done <<'EOF'
stauts|did you mean "status"?
help stauts|did you mean "status"?
users|did you mean "user list"?
join|did you mean "cluster join"?
key craete|did you mean "key create"?
usage --sinse 1d|did you mean --since?
logs --folow notes|did you mean --follow?
status --data-dri=/x|did you mean --data-dir?
status --verbose|erlmcp-admin help status
--since 1d calls|--since must follow the command
apply rules.json|write --servers rules.json or --rules rules.json
status now|too many arguments
cluster demote erlmcp@10.0.0.1 --when-safe|unknown option --when-safe; it belongs to `erlmcp-admin cluster leave`
cluster bootstrap --members ,|cluster bootstrap --members NODE,NODE...
cluster resolve erlmcp@10.0.0.1 --keep THIS --keep THAT|--keep THIS|THAT
apply --rules rules.json --forc|did you mean --force?
EOF
for program in erlmcp erlmcp-admin; do
	"$bin/$program" help | awk '/^  [a-z]/ { print $1 }' | sort -u >"$home/$program.commands"
done
check_referrals() { # the wrong program, the right one
	for word in $(comm -13 "$home/$1.commands" "$home/$2.commands"); do
		run "$bin/$1" "$word"
		expect "$1 $word names $2" 64 err "run \`$2 $word\`"
	done
}
check_referrals erlmcp erlmcp-admin
check_referrals erlmcp-admin erlmcp
run "$bin/erlmcp" help apply
expect "help names the other program too" 64 err "is a command of erlmcp-admin"
run "$bin/erlmcp" help exit-codes
expect "help lists the exit code for a minority shutdown" 0 out " 76  foreground: stopped itself"
run "$bin/erlmcp" config
expect "config needs no node and hides the cookie" 0 out "cookie                     = (set, fingerprint "
grep -qF hush-hush "$home/out"
ok "the output does not contain the cookie" "$((1 - $?))"
run "$bin/erlmcp" foreground --quorum-size 0
expect "a bad option is a configuration error" 78 err "must be a whole number of nodes from 1"
printf '\nhello world\n' >"$home/vm.args"
run env ERLMCP_VM_ARGS="$home/vm.args" "$bin/erlmcp" foreground
expect "a vm.args error includes line and column" 78 err "vm.args:2:1: expected a flag, found a value"
run env ERLMCP_DATA_DIR=/proc/none/data "$bin/erlmcp" foreground
expect "a data directory that cannot be made is named" 70 out "/proc/none/data"

run env ERLMCP_DATA_DIR=/proc/none/data ERLMCP_LOG_DIR=/proc/none/log "$bin/erlmcp" start
expect "start names an unwritable directory" 1 err "log directory /proc/none/log cannot be written"
run "$bin/erlmcp" foreground --hepl=1
expect "a node's misspelled flag is a configuration error" 78 err "did you mean --help?"
run "$bin/erlmcp" start --htp-port 1
expect "a suggestion has the documented spelling" 78 err "did you mean --http-port?"
run "$bin/erlmcp" config --port=1234
expect "--port sets http_port" 0 out "= 1234"
run "$bin/erlmcp" serve --nodes=3 --http-interface=0.0.0.0 -- true
expect "serve rejects an address that it cannot honor" 64 err "listens on 127.0.0.1 only"

run "$bin/erlmcp" start
expect "start returns when the node is up" 0 out "node erlmcp@127.0.0.1 is up"
run "$bin/erlmcp" ping
expect "the node answers" 0 out "pong"
run "$bin/erlmcp" start
expect "a second start is refused" 1 err "already running"
run "$bin/erlmcp" foreground
expect "a data directory in use is refused" 70 out "data directory in use"
run env ERLMCP_DATA_DIR="$home/second" ERLMCP_LOG_DIR="$home/second" "$bin/erlmcp" start
expect "a busy port is a startup error" 1 err "address already in use. Stop the process"
run "$bin/erlmcp" serve -- true
expect "serve does not replace a configured port" 70 err "address already in use. Stop the process"
run "$bin/erlmcp" eval "X = 1 + 2, {X, node()}."
expect "eval prints the last value" 0 out "{3,'erlmcp@127.0.0.1'}"
run "$bin/erlmcp" eval "1 + ."
expect "a syntax error names line and column" 1 err "1:"
run "$bin/erlmcp" eval "true = false."
expect "exceptions are formatted as in the Erlang shell" 1 err "no match of right hand side value"
run "$bin/erlmcp" rpc erlang length "[[a,b]]"
expect "rpc calls a function" 0 out "2"
run "$bin/erlmcp" rpc erlang node
expect "rpc needs no arguments" 0 out "'erlmcp@127.0.0.1'"
run "$bin/erlmcp" rpc erlang length "[[a,,b]]"
expect "rpc reports the position of a syntax error" 1 err "in ARGS: ** 1:5: "
run "$bin/erlmcp" rpc erlang length "[[a]"
expect "rpc reports a truncated argument" 1 err "in ARGS: ** unexpected end of input"
run "$bin/erlmcp" rpc erlang length "[[Nobody]]"
expect "rpc reports the position of an unbound variable" 1 err "in ARGS: ** 1:3: variable"
run "$bin/erlmcp" rpc "erl ang" length "[[a]]"
expect "rpc distinguishes an invalid module from an invalid argument" 1 err "in MODULE: ** 1:5: "
for attempt in 1 2 3 4 5 6 7 8 9 10; do
	run "$bin/erlmcp" status
	[ "$code" -eq 0 ] && break
	sleep 0.2
done
expect "status is serving (after $attempt attempts)" 0 out "erlmcp@127.0.0.1: serving"
run "$bin/erlmcp-admin" cluster status --json
expect "JSON status starts with the node state" 0 out \
	'{"version":1,"node":"erlmcp@127.0.0.1","state":"serving","side":"majority"'
run "$bin/erlmcp-admin" cluster status
expect "cluster status explains the quorum" 0 out "Quorum   1 reachable, 1 needed"
run "$bin/erlmcp-admin" cluster sync
expect "cluster sync lists the leader" 0 out "leader"
ok "its table fits 80 columns" "$(awk 'length > 80 { bad = 1 } END { print bad + 0 }' "$home/out")"
run "$bin/erlmcp-admin" cluster join
expect "cluster join without a node prints its usage" 64 err "cluster join NODE"
ok "the usage omits other subcommands" "$(grep -c "leave" "$home/err")"
run "$bin/erlmcp-admin" upstreams restart
expect "upstreams restart without a name prints its usage" 64 err "restart UPSTREAM"
run "$bin/erlmcp-admin" cluster jion erlmcp@10.0.0.1
expect "an unknown subcommand is reported" 64 err 'unknown command "cluster jion"'
run "$bin/erlmcp-admin" cluster join nobody
expect "an invalid node name is reported with an example" 1 err '"nobody" must be a node name such as'
run "$bin/erlmcp-admin" cluster leave erlmcp@10.0.0.1
expect "cluster leave rejects a non-member" 1 err \
	'erlmcp@10.0.0.1 is not a member of this cluster: '
run "$bin/erlmcp-admin" timeline --since yesterday
expect "an invalid time is reported with examples" 64 err "--since yesterday: expected a time: 5m"
run "$bin/erlmcp-admin" metrics erlmcp_serving
expect "metrics filters by name" 0 out "erlmcp_serving 1"
run "$bin/erlmcp" eval "{ok, Id} = erlmcp_session:create(counted), erlmcp_session:append(Id, 1, payload),
	erlmcp_session:replay(Id, 1, 0)."
expect "an appended event is replayed" 0 out "payload"
run "$bin/erlmcp-admin" metrics operation_seconds
expect "replays of event logs are counted" 0 out \
	'erlmcp_operation_seconds_count{endpoint="api",operation="replay"} 1'
run "$bin/erlmcp-admin" metrics nonsense
expect "metrics fails if no name matches" 1 err 'no currently exported metric has "nonsense" in its name'
run "$bin/erlmcp-admin" metrics runbook
expect "metrics runbook has the targets of RB-010" 0 out "Auto-Recovery Success     > 95%"
run "$bin/erl" -noshell -name detector@127.0.0.1 -setcookie hush-hush \
	-eval "io:format(\"~p~n\", [net_adm:ping('erlmcp@127.0.0.1')]), halt()."
expect "erl reaches the node" 0 out "pong"
run "$bin/erl" -noshell -name detector@127.0.0.1 -setcookie hush-hush \
	-eval "net_adm:ping('erlmcp@127.0.0.1'), halt()."
ok "RB-008's manual check prints nothing" "$((code + $(wc -c <"$home/out")))"
run "$bin/erl" -noshell -name detector@127.0.0.1 -setcookie wrong \
	-eval "io:format(\"~p~n\", [net_adm:ping('erlmcp@127.0.0.1')])." -s init stop
expect "erl with another cookie gets pang" 0 out "pang"
run "$bin/erl" -noshell -eval "halt(7)."
ok "halt/1 gives the exit code" "$((code == 7 ? 0 : 1))"
run "$bin/erl" -noshell -eval "1 = 2."
expect "an exception in erl is exit code 1" 1 err "no match of right hand side value"

pid=$("$bin/erlmcp" pid)
kill -9 "$pid"
wait_for_exit
run "$bin/erlmcp" start --port $((port + 7)) --state user
expect "after kill -9 the node starts again" 0 out "is up"
run "$bin/erlmcp" restart --state=shared
expect "restart stops and starts" 0 out "is up"
expect "restart keeps and replaces options" 0 err "with --port=$((port + 7)) --state=shared"
run curl -sS --noproxy '*' -o /dev/null -w '%{http_code}' "http://127.0.0.1:$((port + 7))/livez"
expect "the restarted node has the same port" 0 out 200
run "$bin/erlmcp" eval "init:stop()."
expect "init:stop/0 is answered before the node ends" 0 out "ok"
wait_for_exit
run "$bin/erlmcp" start
expect "the node starts after init:stop/0" 0 out "is up"
run "$bin/erlmcp" stop
expect "stop waits for the node to exit" 0 out "ok"
run "$bin/erlmcp" ping
expect "ping fails after stop" 1 err "is not running"
echo "1..$n"
exit "$failed"
