#!/bin/sh
# Writes or extends a deployment. `erlmcp init` runs this, with the servers file on standard input:
#
#     init-deployment.sh PROGRAM_DIRECTORY DIRECTORY HOST...
#
#   HOST/         a node's settings, certificate, secrets key, servers and rules
#   haproxy/      the load balancer's configuration and certificate
#   ca/           the CA, and the certificates that it has issued
#   erlmcp-hosts  the names of the nodes; it also makes the sandbox hide the whole directory
#
# Directories appear by renaming, and erlmcp-hosts is updated last, so that an interrupted run can be
# repeated.
set -euf
umask 077
unset ERLMCP_DIR # that of another node
unset CDPATH
scripts=$(dirname "$(realpath "$0")")
bin=$1
dir=$(realpath -m -- "$2")
shift 2
servers=$(cat)

warn() { printf 'erlmcp: init: %s\n' "$*" >&2; }

# fail EXIT_CODE MESSAGE...
fail() {
	code=$1
	shift
	warn "$@"
	exit "$code"
}

is_address() { case $1 in *[!0-9.]*) return 1 ;; esac }
is_loopback() { [ "$1" = localhost ] || { is_address "$1" && [ "${1%%.*}" = 127 ]; }; }
quote() { case $1 in *[!A-Za-z0-9_./-]*) printf "'%s'" "$1" ;; *) printf %s "$1" ;; esac }

# Print a host's IPv4 address, or nothing. Debian maps a host's own name to a loopback address, which
# would be wrong on any other host.
address_of() {
	if is_address "$1"; then
		echo "$1"
	elif [ "$1" = localhost ]; then
		echo 127.0.0.1
	else
		getent ahostsv4 "$1" | awk '$1 !~ /^127\./ { print $1; exit }'
	fi
}

# A directory's owner could plant links in it, which init would follow with the caller's privileges.
check_owner() {
	foreign=$(find -L "$1" -maxdepth 1 -type d ! -uid "$(id -u)" -printf '%P belongs to %u' -quit)
	[ -z "$foreign" ] || fail 1 "$dir/$foreign; run init as that user, who must own all of $dir"
	writable=$(find -L "$1" -maxdepth 1 -type d \( -perm -002 -o -perm -020 ! -gid "$(id -g)" \) -print -quit)
	[ -z "$writable" ] || fail 1 "other users can write to $writable; run chmod go-w on it"
}

check_directory() {
	case $dir in *[[:cntrl:]\']*) fail 64 "the directory's path must have no single quotes or control characters" ;; esac
	[ ! -e "$dir" ] || check_owner "$dir"
	if [ -e "$dir" ] && [ ! -e "$dir/erlmcp-hosts" ] && [ -n "$(ls -A "$dir")" ]; then
		fail 1 "$dir is neither empty nor a deployment; name a new directory"
	fi
}

check_host() {
	case $1 in
	ca | haproxy | erlmcp-hosts) fail 64 "the name \"$1\" is reserved; use the host's full name or its address" ;;
	'' | [.-]* | *[!A-Za-z0-9.-]*) fail 64 "\"$1\" is not a host name or an IPv4 address" ;;
	0.0.0.0) fail 64 "clients cannot connect to 0.0.0.0; use the host's name or its address" ;;
	esac
	octet='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
	if is_address "$1" && ! echo "$1" | grep -Eqx "($octet\.){3}$octet"; then
		fail 64 "\"$1\" is not a valid IPv4 address"
	fi
}

# An interrupted run leaves directories that erlmcp-hosts does not list. Those of a first run could
# form a second cluster, and may have other secrets.
check_node_directory() {
	settings=$dir/$1/erlmcp.env
	case "$old_nodes " in
	*"@$1 "*)
		[ -e "$settings" ] || fail 1 "$1 is already in the deployment, but $settings is missing;" \
			"copy the directory back from that host, or name only new hosts"
		;;
	*)
		if [ -e "$settings" ] && ! grep -qx ERLMCP_JOIN=voter "$settings"; then
			fail 1 "$dir/$1 was not written to join this cluster; move it away, and try again"
		fi
		;;
	esac
}

# Set old_nodes, new_nodes and nodes to lists of node names, and first to the first node's host.
plan_nodes() {
	old_nodes=
	new_nodes=
	[ ! -e "$dir/erlmcp-hosts" ] || old_nodes=$(xargs <"$dir/erlmcp-hosts")
	nodes=$old_nodes
	for host; do
		host=$(printf %s "$host" | tr '[:upper:]' '[:lower:]')
		check_host "$host"
		[ -z "$old_nodes" ] || check_node_directory "$host"
		case "$nodes " in *"@$host "*) continue ;; esac
		name=erlmcp
		# Nodes on one machine may share a port mapper, in which each needs its own name.
		if is_loopback "$host"; then name=erlmcp$(($(echo "$nodes" | wc -w) + 1)); fi
		new_nodes="$new_nodes $name@$host"
		nodes="${nodes:+$nodes }$name@$host"
	done
	first=${nodes%% *}
	first=${first#*@}
	case $nodes in
	*erlmcp@*erlmcp[0-9]*@* | erlmcp[0-9]*erlmcp@*)
		fail 64 "other hosts cannot reach a node on a loopback address; use only loopback addresses, or none"
		;;
	esac
}

has_several_nodes() { [ "$nodes" != "${nodes%% *}" ]; }
public_url() { if has_several_nodes; then echo "https://$first:8443"; else echo "https://$first:8080"; fi; }

# Print the directory of an existing node, from which a new one takes its secrets and settings.
find_model() {
	for other in $nodes; do
		if [ -e "$dir/${other#*@}/erlmcp.env" ]; then
			echo "${other#*@}"
			return
		fi
	done
}

# issue_certificate NAME[,OTHER_NAME] CERTIFICATE KEY: start a new directory, .new, with these files.
issue_certificate() {
	rm -rf .new
	mkdir .new
	"$scripts/make-certificates.sh" ca "$1" >/dev/null
	cp ca/ca.pem .new/
	cp "ca/${1%,*}.pem" ".new/$2"
	mv "ca/${1%,*}.key" ".new/$3"
}

write_first_files() {
	cookie=$(openssl rand -hex 32)
	"$bin/erlmcp-admin" secrets-key create .new/secrets.key >/dev/null
	printf '%s\n' "$servers" >.new/servers.json
	cat >.new/rules.json <<-END
		{"rules": [
		  {"groups": ["sre"], "upstreams": ["*"], "operator": true},
		  {"groups": ["dev"], "upstreams": ["*"]}
		]}
	END
	cat >.new/erlmcp.env <<-END
		# \`erlmcp config --help\` lists all settings. Relative paths start at this directory.

		# Connections from clients
		ERLMCP_HTTP_TLS_CERT_FILE=node.pem
		ERLMCP_HTTP_TLS_KEY_FILE=node.key
		ERLMCP_HTTP_TRUSTED_PROXIES=$(address_of "$first")
		ERLMCP_MCP_ALLOWED_HOSTS=$first
		ERLMCP_MCP_API_KEYS=true
		ERLMCP_ACCOUNT_URL=$(public_url)

		# Servers, rules and records
		ERLMCP_MCP_SERVERS_FILE=servers.json
		ERLMCP_MCP_RULES_FILE=rules.json
		ERLMCP_SECRETS_KEY_FILE=secrets.key
		ERLMCP_AUDIT_LOG=log/audit.jsonl

		# Hides the CA and the other nodes' files from servers, if they are on this host.
		CREDENTIALS_DIRECTORY='$dir'

		# The cluster
		ERLANG_COOKIE=$cookie
		ERLMCP_DIST_TLS_CERT_FILE=node.pem
		ERLMCP_DIST_TLS_KEY_FILE=node.key
		ERLMCP_DIST_TLS_CA_FILE=ca.pem
	END
}

warn_about_absolute_paths() {
	names=$(sed -En "s,^[[:space:]]*(ERLMCP_[A-Z0-9_]*_(DIR|FILE|LOG))=[\"']?/.*,\1,p" "$1/erlmcp.env" | xargs)
	[ -z "$names" ] || warn "$dir/$1/erlmcp.env has another node's absolute paths in $names;" \
		"check them, because each node needs its own data, logs and certificate"
}

ask_model() { env -u ERLMCP_DATA_DIR "$bin/erlmcp-admin" --dir "$model" "$@" 2>/dev/null; }

# print_configuration servers|rules
#
# After an `apply`, a new node would mistake the outdated file for an edit. So prefer the revision in
# force, if the model runs on this host. A new node cannot start with masked secrets.
print_configuration() {
	if [ -n "$old_nodes" ] && [ "$(ask_model history --json)" != '[]' ]; then
		shown=$(ask_model show --no-base "--$1") || shown=
		case $shown in
		'' | *'<masked>'*) warn "if you have changed the $1 with \`apply\`, copy that file to $host/$1.json" ;;
		*) printf '%s\n' "$shown" && return ;;
		esac
	fi
	cat "$model/$1.json"
}

write_node() {
	host=${1#*@}
	model=$(find_model)
	issue_certificate "$host" node.pem node.key
	mkdir .new/log
	if [ -z "$model" ]; then
		write_first_files
	else
		cp "$model/secrets.key" .new/
		for part in servers rules; do print_configuration $part >.new/$part.json; done
		grep -Ev '^[[:space:]]*ERLMCP_(NODE_NAME|JOIN|QUORUM_SIZE|HTTP_INTERFACE|DIST_INTERFACE)=' \
			"$model/erlmcp.env" >.new/erlmcp.env
	fi
	{
		echo "ERLMCP_NODE_NAME=$1"
		# Otherwise, the added hosts could form a second cluster.
		[ -z "$old_nodes" ] || echo ERLMCP_JOIN=voter
		if is_loopback "$host"; then
			echo "ERLMCP_DIST_INTERFACE=$(address_of "$host")"
			echo "ERLMCP_HTTP_INTERFACE=$(address_of "$host")"
		fi
	} >>.new/erlmcp.env
	mv -T .new "$host"
	echo "Wrote $dir/$host"
	warn_about_absolute_paths "$host"
}

# edit FILE AWK_ARGUMENT...: filter a file, and keep its owner and mode.
edit() {
	file=$(realpath "$1")
	shift
	cp -p "$file" "$file.new"
	awk "$@" "$file" >"$file.new"
	mv "$file.new" "$file"
}

# extend_list FILE VARIABLE ITEM: add to a comma-separated setting, unless it is unset or has the item.
extend_list() {
	# shellcheck disable=SC2016
	edit "$1" -v name="$2" -v item="$3" '
		index($1, name "=") == 1 {
			list = substr($0, index($0, "=") + 1)
			gsub(/["\047 \t]/, "", list)
			if (list != "" && !index("," list ",", "," item ","))
				$0 = name "=" list "," item
		}
		{ print }'
}

add_seeds() {
	if [ ! -e "$1/erlmcp.env" ]; then
		warn "$dir/$1 is missing; add$new_nodes to ERLMCP_SEED_NODES on that host"
		return
	fi
	if ! grep -q '^[[:space:]]*ERLMCP_SEED_NODES=.*@' "$1/erlmcp.env"; then
		edit "$1/erlmcp.env" -v seeds="$(echo "$nodes" | tr ' ' ,)" \
			'{ print } END { print "ERLMCP_SEED_NODES=" seeds }'
	fi
	for added in $new_nodes; do
		extend_list "$1/erlmcp.env" ERLMCP_SEED_NODES "$added"
		extend_list "$1/erlmcp.env" ERLMCP_MCP_ALLOWED_HOSTS "${added#*@}"
	done
}

# The changes for nodes that use HTTPS are those of the playbook, whose filter_plugins/erlmcp.py gives
# the reasons.
write_balancer() {
	template=$scripts/lib/haproxy-tls.cfg
	[ -e "$template" ] || template=$scripts/../deploy/balancers/haproxy-tls.cfg
	interface=
	if is_loopback "$first"; then interface=$(address_of "$first"); fi
	issue_certificate "haproxy,$first" mcp.pem mcp.pem.key
	sed -e '1i# See doc/guides/load-balancers.md. Relative paths start at this directory.' -e '/^#/d' \
		-e 's|^global$|&\n\tdefault-path config\n\thard-stop-after 10m|' \
		-e 's|^\tgrace .*|&\n\ttune.maxaccept 1\n\ttune.runqueue-depth 2\n\ttune.pool-low-fd-ratio 90\n\ttune.pool-high-fd-ratio 95|' \
		-e 's|^defaults$|&\n\toption idle-close-on-response\n\tdefault-server ssl verify required ca-file ca.pem|' \
		-e 's| inter 300ms | inter 1s check-alpn erlmcp-check,http/1.1 |' \
		-e 's|^backend nodes$|&\n\ttimeout connect 10s|' \
		-e "s|bind :|bind $interface:|; s|/etc/haproxy/||" \
		-e 's|^\tserver node1 .*|\t# erlmcp init adds servers above this line.|; /^\tserver node[0-9]/d' \
		"$template" >.new/haproxy.cfg
	mv -T .new haproxy
	echo "Wrote $dir/haproxy"
}

add_balancer_server() {
	address=$(address_of "$1")
	port=$(sed -n 's/^ERLMCP_HTTP_PORT=[^0-9]*\([0-9]*\).*/\1/p' "$1/erlmcp.env" | head -n 1)
	line="server $1 ${address:-$1}:${port:-8080} tcp-ut 5s verifyhost $1"
	also=
	[ "$1" != "$first" ] || also=", and in ERLMCP_HTTP_TRUSTED_PROXIES in each erlmcp.env"
	[ -n "$address" ] || warn "cannot find the address of $1; before you use haproxy/haproxy.cfg, put it" \
		"in the server lines, because HAProxy detects dead connections only to addresses$also"
	grep -q '# erlmcp init adds' haproxy/haproxy.cfg ||
		warn "haproxy/haproxy.cfg no longer marks its lists of servers; add this to each backend: $line"
	# shellcheck disable=SC2016
	edit haproxy/haproxy.cfg -v host="$1" -v line="$line" '
		$1 == "backend" { listed = 0 }
		$1 == "server" && $2 == host { listed = 1 }
		/# erlmcp init adds/ && !listed { print "\t" line }
		{ print }'
}

# print_command PROGRAM HOST ARGUMENTS
print_command() {
	program=$1
	[ "$(realpath -q "$(command -v "$1")")" = "$bin/$1" ] || program=$(quote "$bin/$1")
	printf '  %s --dir %s %s\n' "$program" "$(quote "$dir/$2")" "$3"
}

print_next_steps() {
	echo
	is_loopback "$first" || echo "Copy each host's directory to that host, and never ca/." \
		"Run its commands there, as the user who owns the copy."
	echo "Start:"
	for node in ${new_nodes:-$nodes}; do print_command erlmcp "${node#*@}" start; done
	if [ -n "$old_nodes" ] && [ -n "$new_nodes" ]; then
		if [ "$old_nodes" = "${nodes%% *}" ]; then
			echo "Check that $first lists the new nodes. After its restart, it serves only once one has joined:"
			print_command erlmcp-admin "$first" status
		fi
		echo "Restart each existing node with its updated erlmcp.env, one at a time:"
		for node in $old_nodes; do print_command erlmcp "${node#*@}" restart; done
	fi
	if has_several_nodes; then
		echo "Start the load balancer on $first; to replace a running one, add -sf PID:"
		# An ordinary user's PATH on Debian lacks /usr/sbin.
		haproxy=haproxy
		command -v haproxy >/dev/null || haproxy=/usr/sbin/haproxy
		echo "  $haproxy -D -f $(quote "$dir/haproxy/haproxy.cfg")"
	fi
	# init leaves this to the operator, because logins and registered redirect URIs depend on the URL.
	if has_several_nodes && grep -qxF "ERLMCP_ACCOUNT_URL=https://$first:8080" "$(find_model)/erlmcp.env"; then
		echo "To sign in through the load balancer, set this in each erlmcp.env, and restart each node:"
		echo "  ERLMCP_ACCOUNT_URL=$(public_url)"
		echo "Keys stay valid. Clients that signed in must do so again, and redirect URIs change."
	fi
	echo "Create a personal key:"
	print_command erlmcp-admin "$first" "key create --user $(quote "${SUDO_USER:-${USER:-admin}}") --groups sre"
	echo "Connect a client with that KEY and the CA's certificate:"
	[ -z "$old_nodes" ] || echo "  claude mcp remove --scope user erlmcp"
	echo "  claude mcp add --scope user --transport http erlmcp $(public_url)/mcp \\"
	echo '    --header "Authorization: Bearer KEY"'
	echo "  NODE_EXTRA_CA_CERTS=$(quote "$dir/ca/ca.pem") claude"
}

command -v openssl >/dev/null || fail 1 "cannot create certificates without the openssl program; install it"
check_directory
plan_nodes "$@"
if [ -z "$old_nodes" ]; then
	[ -n "$servers" ] || fail 64 "a new deployment needs a servers file; name it with --config FILE"
else
	[ -n "$(find_model)" ] || fail 1 "$dir has no node's directory to take the secrets from; copy one back"
	[ -e "$dir/ca/ca.key" ] || fail 1 "cannot issue certificates without $dir/ca/ca.key; copy ca/ back"
	[ -e "$dir/ca/ca.pem" ] || fail 1 "cannot issue certificates without $dir/ca/ca.pem; copy it from a node"
	[ -z "$servers" ] || warn "ignoring --config, because the deployment has its servers; change them with \`erlmcp-admin apply\`"
fi
mkdir -p "$dir"
cd "$dir"
# The owner of a parent directory could have replaced this one since the first check.
check_owner .
exec 9>>erlmcp-hosts
if ! flock -n 9 || [ "$(xargs <erlmcp-hosts)" != "$old_nodes" ]; then
	fail 1 "another \`erlmcp init\` is changing $dir; try again"
fi

for node in $new_nodes; do
	[ -e "${node#*@}/erlmcp.env" ] || write_node "$node"
done
if [ -n "$new_nodes" ]; then
	# A single node has no seeds: with any, it would wait for a quorum of three.
	if has_several_nodes; then
		for node in $nodes; do add_seeds "${node#*@}"; done
	fi
	[ -n "$old_nodes" ] || [ -e haproxy ] || write_balancer
	if [ -e haproxy/haproxy.cfg ]; then
		for node in $new_nodes; do add_balancer_server "${node#*@}"; done
	else
		warn "$dir/haproxy is missing; add the new hosts to your load balancer"
	fi
	echo "${new_nodes# }" | tr ' ' '\n' >&9
fi

status=0
"$bin/erlmcp" --dir "$dir/$(find_model)" validate >&2 || status=$?
[ "$status" = 0 ] || warn "fix these errors in each node's directory before you continue"
print_next_steps
exit "$status"
