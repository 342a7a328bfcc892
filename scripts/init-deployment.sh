#!/bin/sh
# Writes or maintains a deployment. `erlmcp init` runs this, with the servers file on standard input:
#
#     init-deployment.sh PROGRAM_DIRECTORY DIRECTORY [--run] [--name NAME] [--remove HOST]... [--restart] [HOST...]
#     init-deployment.sh PROGRAM_DIRECTORY DIRECTORY [--run] --restore BACKUP
#
#   HOST/         a node's settings, certificates, secrets key, servers and rules
#   haproxy/      the load balancer's configuration, script and certificate
#   ca/           the CA, and the certificates that it has issued
#   erlmcp-hosts  the names of the nodes; it also makes the sandbox hide the whole directory
#   steps.txt     what each run has told the operator to do
#   .systemd      exists if each host runs the node and HAProxy as services
#   .removed/     the directories of removed hosts
#   .changed      the changed files that the operator has not been told about yet
#   .imported     the checksum of the servers from --config
#   .pending      what --run has still to do, or may find done by hand, with a line for each of these:
#                 first-day, started, grow, leave NODE, address OF_A_REMOVED_HOST, restart HOST, and
#                 restore CHECKSUM, which stays
#
# Directories appear by renaming, and erlmcp-hosts is updated last, so that an interrupted run can be
# repeated.
set -euf
umask 077
unset ERLMCP_DIR # that of another node
unset CDPATH
scripts=$(dirname "$(realpath "$0")")
bin=$1
shift
servers=$(cat)

RENEWAL_DAYS=90
ALARM_DAYS=21 # the default of tls_expiry_warning

# shellcheck source=scripts/lib/init-steps.sh
. "$scripts/lib/init-steps.sh"
# shellcheck source=scripts/lib/init-run.sh
. "$scripts/lib/init-run.sh"
# shellcheck source=scripts/lib/init-hosts.sh
. "$scripts/lib/init-hosts.sh"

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
lowercase() { printf %s "$1" | tr '[:upper:]' '[:lower:]'; }
count() { echo "$1" | wc -w; }
lists_host() { case "$1 " in *"@$2 "*) ;; *) return 1 ;; esac }
uses_systemd() { [ -e "$dir/.systemd" ]; }
mark_changed() { printf '%s\n' "$@" >>.changed; }
is_pending() { grep -qsxF "$1" "$dir/.pending"; }
list_pending() { sed -n "s/^$1 //p" .pending; }
remember() { is_pending "$1" || echo "$1" >>.pending; }
forget() { ! is_pending "$1" || sed -i "/^$1\$/d" .pending; }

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

# read_setting HOST VARIABLE
read_setting() { sed -n "s/^[[:space:]]*$2=//p" "$dir/$1/erlmcp.env" | tail -n 1 | tr -d "\"'[:space:]"; }

# --- Planning -------------------------------------------------------------------------------------

# Set dir, public_name, backup, run, restart, and the lists added_hosts and removed_hosts.
parse_arguments() {
	dir='' public_name='' backup='' run=false restart=false added_hosts='' removed_hosts=''
	while [ $# -gt 0 ]; do
		case $1 in
		--run) run=true ;;
		--restart) restart=true ;;
		--name)
			shift
			public_name=$(lowercase "$1")
			check_host "$public_name"
			;;
		--restore)
			shift
			backup=$(realpath -m -- "$1")
			;;
		--remove)
			shift
			check_host "$1"
			removed_hosts="$removed_hosts $(lowercase "$1")"
			;;
		*)
			if [ -z "$dir" ]; then
				dir=$(realpath -m -- "$1")
			else
				check_host "$(lowercase "$1")"
				added_hosts="$added_hosts $(lowercase "$1")"
			fi
			;;
		esac
		shift
	done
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
	ca | haproxy | erlmcp-hosts | steps.txt | first | unknown | again) # files, and servers in haproxy.cfg
		fail 64 "the name \"$1\" is reserved; use the host's full name or its address"
		;;
	'' | [.-]* | *[!A-Za-z0-9.-]*) fail 64 "\"$1\" is not a host name or an IPv4 address" ;;
	0.0.0.0) fail 64 "clients cannot connect to 0.0.0.0; use the host's name or its address" ;;
	esac
	octet='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
	if is_address "$1" && ! echo "$1" | grep -Eqx "($octet\.){3}$octet"; then
		fail 64 "\"$1\" is not a valid IPv4 address"
	fi
}

# An interrupted run leaves directories that erlmcp-hosts does not list. Those of a first run could
# form a second cluster, and may have other secrets. That of a removed node has unusable data.
check_node_directory() {
	settings=$dir/$1/erlmcp.env
	if lists_host "$old_nodes" "$1"; then
		[ -e "$settings" ] || fail 1 "$1 is already in the deployment, but $settings is missing;" \
			"copy the directory back from that host, or name only new hosts"
	elif [ -e "$settings" ] && { [ -e "$dir/$1/data" ] || ! grep -qx ERLMCP_JOIN=voter "$settings"; }; then
		fail 1 "$dir/$1 was not written to join this cluster; move it away, and try again"
	fi
}

was_removed() {
	[ -e "$dir/$1" ] || [ -n "$(find "$dir/.removed" -maxdepth 1 -name "$1.????" 2>/dev/null)" ]
}

# Set kept_nodes and removed_nodes, which together are old_nodes.
plan_removals() {
	kept_nodes='' removed_nodes=''
	for host in $removed_hosts; do
		lists_host "$old_nodes" "$host" || { $run && was_removed "$host"; } ||
			fail 64 "cannot remove $host, which is not in the deployment"
		case "$added_hosts " in *" $host "*) fail 64 "cannot both add and remove $host" ;; esac
	done
	for node in $old_nodes; do
		case "$removed_hosts " in
		*" ${node#*@} "*) removed_nodes="$removed_nodes $node" ;;
		*) kept_nodes="${kept_nodes:+$kept_nodes }$node" ;;
		esac
	done
	[ -z "$removed_nodes" ] || [ "$(count "$kept_nodes")" -ge 2 ] ||
		fail 1 "cannot remove$removed_hosts: two existing hosts must remain. Add hosts first, or," \
			"if the cluster has lost its quorum, follow doc/operations/recovery.md"
}

# Set new_nodes, and nodes to the resulting members.
plan_additions() {
	new_nodes=
	nodes=$kept_nodes
	number=$(echo "$old_nodes" | grep -Eo 'erlmcp[0-9]+@' | tr -cd '0-9\n' | sort -n | tail -n 1)
	for host in $added_hosts; do
		[ -z "$old_nodes" ] || check_node_directory "$host"
		if lists_host "$nodes" "$host"; then continue; fi
		number=$((number + 1))
		name=erlmcp
		# Nodes on one machine may share a port mapper, in which each needs its own name.
		if is_loopback "$host"; then name=erlmcp$number; fi
		new_nodes="$new_nodes $name@$host"
		nodes="${nodes:+$nodes }$name@$host"
	done
	first=${nodes%% *}
	first=${first#*@}
	for host in $added_hosts; do
		[ "$(is_loopback "$host" && echo y)" = "$(is_loopback "$first" && echo y)" ] ||
			fail 64 "other hosts cannot reach a node on a loopback address; use only loopback addresses, or none"
	done
	[ -n "$new_nodes" ] || return 0
	shared=$(addresses_of "$nodes" | tr ' ' '\n' | sort | uniq -d | xargs)
	[ -z "$shared" ] || fail 64 "two of $(hosts_of "$nodes")have the address $shared; give each host only one name"
}

check_restore() {
	[ -n "$old_nodes" ] || fail 64 "a restore needs the deployment's directory, which has the backup's keys"
	! $restart || fail 64 "a restore starts all nodes; leave out --restart"
	[ -z "$new_nodes$removed_nodes" ] || fail 64 "restore onto the old hosts' names first, and then add or remove hosts"
	case $backup in *[[:cntrl:]\']*) fail 64 "the backup's path must have no single quotes or control characters" ;; esac
	"$bin/erlmcp-admin" backup verify "$backup"
}

# Print the directory of an existing node, from which a new one takes its secrets and settings.
find_model() {
	for other in $nodes; do
		if [ -e "$dir/${other#*@}/erlmcp.env" ]; then
			echo "${other#*@}"
			return
		fi
	done
}

# Set url, and public_name to its host. After the first run, they come from the nodes' settings.
plan_url() {
	if [ -z "$old_nodes" ]; then
		[ -n "$nodes" ] || fail 64 "a new deployment needs at least one host"
		[ -n "$servers" ] || fail 64 "a new deployment needs a servers file; name it with --config FILE"
		public_name=${public_name:-$first}
		url=https://$public_name
		if is_loopback "$first"; then url=$url:8443; fi
		return
	fi
	[ -n "$(find_model)" ] || fail 1 "$dir has no node's directory to take the secrets from; copy one back"
	url=$(read_setting "$(find_model)" ERLMCP_ACCOUNT_URL)
	host=${url#*://}
	host=${host%%[:/]*}
	[ "${public_name:-$host}" = "$host" ] ||
		fail 64 "cannot change the name to $public_name, because clients and logins depend on $url"
	public_name=${host:-$first}
}

# The same file may be named again, as when an interrupted command is repeated.
check_servers_unchanged() {
	imported=$(cat "$dir/.imported" 2>/dev/null) || imported=$(checksum <"$dir/$(find_model)/servers.json")
	[ "$imported" = "$(printf '%s\n' "$servers" | checksum)" ] ||
		fail 64 "cannot use --config, because $dir was written from other servers. If no node has started" \
			"yet, delete that directory and start over. Otherwise leave --config out, and change the" \
			"servers with \`erlmcp-admin apply\`"
}

# --- Certificates ---------------------------------------------------------------------------------

lasts() { openssl x509 -in "$1" -noout -checkend $(($2 * 86400)) >/dev/null 2>&1; }
is_ours() { openssl verify -trusted ca/ca.pem -no_check_time "$1" >/dev/null 2>&1; }

# has_key CERTIFICATE KEY
has_key() {
	expected=$(openssl x509 -in "$1" -noout -pubkey 2>/dev/null) &&
		[ "$expected" = "$(openssl pkey -in "$2" -passin pass: -pubout 2>/dev/null)" ]
}

# Print a certificate's names, each after a comma, except those that every certificate gets.
list_names() {
	openssl x509 -in "$1" -noout -ext subjectAltName 2>/dev/null | grep -Eo '(DNS|IP Address):[^, ]+' |
		cut -d : -f 2- | grep -Evx 'localhost|0:0:0:0:0:0:0:1' | sed 's/^/,/' | tr -d '\n'
}

# issue_certificate NAME[,OTHER_NAME...] CERTIFICATE KEY
issue_certificate() {
	if [ -n "$old_nodes" ] && [ ! -e ca/ca.key ]; then
		fail 1 "cannot issue certificates without $dir/ca/ca.key; copy ca/ back"
	fi
	"$scripts/make-certificates.sh" ca "$1" >/dev/null
	cp "ca/${1%%,*}.pem" "$2.new"
	mv "ca/${1%%,*}.key" "$3"
	mv "$2.new" "$2"
}

# renew_certificate NAME[,OTHER_NAME] CERTIFICATE KEY
renew_certificate() {
	if [ -s "$2" ] && ! is_ours "$2"; then
		lasts "$2" $ALARM_DAYS || warn "$dir/$2 expires soon or cannot be read, and is not from" \
			"this deployment's CA; renew it yourself"
		return
	fi
	if lasts "$2" $RENEWAL_DAYS && has_key "$2" "$3"; then return; fi
	mark_changed "$3" "$2"
	issue_certificate "$1$(list_names "$2")" "$2" "$3"
	echo "Renewed $dir/$2"
}

renew_certificates() {
	[ -e ca/ca.pem ] || fail 1 "cannot check the certificates without $dir/ca/ca.pem; copy it from a node"
	lasts ca/ca.pem 365 || warn "the CA expires within a year; replace it (doc/guides/tls.md)"
	for node in $kept_nodes; do
		host=${node#*@}
		if grep -qs '_CERT_FILE=.*node\.pem' "$host/erlmcp.env"; then
			renew_certificate "$host" "$host/node.pem" "$host/node.key"
		fi
	done
	[ ! -d haproxy ] || renew_certificate "haproxy,$public_name" haproxy/mcp.pem haproxy/mcp.pem.key
}

# An operator's own certificate must not reach the load balancers unless clients can use it.
check_public_certificate() {
	has_key haproxy/mcp.pem haproxy/mcp.pem.key ||
		fail 1 "$dir/haproxy/mcp.pem.key is not the unencrypted key of the first certificate in mcp.pem"
	option=-checkhost
	if is_address "$public_name"; then option=-checkip; fi
	openssl x509 -in haproxy/mcp.pem -noout $option "$public_name" | grep -q 'does match' ||
		fail 1 "$dir/haproxy/mcp.pem is not a certificate for $public_name"
}

# Give a node the copy of the load balancer's certificate for which it raises its alarm.
copy_public_certificate() {
	chain=$(sed -n '/^-----BEGIN CERTIFICATE/,/^-----END CERTIFICATE/p' haproxy/mcp.pem)
	if [ "$chain" != "$(cat "$1/public.pem" 2>/dev/null)" ]; then
		if [ -e "$1/public.pem" ]; then
			is_ours haproxy/mcp.pem || check_public_certificate
			mark_changed haproxy/mcp.pem.key haproxy/mcp.pem
		fi
		mark_changed "$1/public.pem"
		printf '%s\n' "$chain" >"$1/public.pem.new"
		mv "$1/public.pem.new" "$1/public.pem"
	fi
	grep -q ERLMCP_PUBLIC_CERT_FILE "$1/erlmcp.env" || append_setting "$1" ERLMCP_PUBLIC_CERT_FILE=public.pem
}

# --- Nodes ----------------------------------------------------------------------------------------

write_first_files() {
	cookie=$(openssl rand -hex 32)
	"$bin/erlmcp-admin" secrets-key create .new/secrets.key >/dev/null
	printf '%s\n' "$servers" >.new/servers.json
	checksum <.new/servers.json >.imported
	cat >.new/rules.json <<-END
		{"rules": [
		  {"groups": ["sre"], "upstreams": ["*"], "operator": true},
		  {"groups": ["dev"], "upstreams": ["*"]}
		]}
	END
	cat >.new/erlmcp.env <<-END
		# \`erlmcp config --help\` lists all settings. Their relative paths start at this directory.
		# In servers.json, write \${workspaceFolder} for it.

		# Connections from clients
		ERLMCP_HTTP_TLS_CERT_FILE=node.pem
		ERLMCP_HTTP_TLS_KEY_FILE=node.key
		ERLMCP_HTTP_TRUSTED_PROXIES=$(address_of "$first")
		ERLMCP_MCP_ALLOWED_HOSTS=$public_name
		ERLMCP_MCP_API_KEYS=true
		ERLMCP_ACCOUNT_URL=$url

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

write_node() {
	host=${1#*@}
	model=$(find_model)
	rm -rf .new
	mkdir -p .new/log
	issue_certificate "$host" .new/node.pem .new/node.key
	cp ca/ca.pem .new/
	if [ -z "$model" ]; then
		write_first_files
	else
		# The servers and rules may be outdated, but a new node serves only those in force.
		cp -p "$model/secrets.key" .new/
		# Certificates and their keys are a host's own. Other files, such as tokens, are for all.
		find -L "$model" -maxdepth 1 -type f ! -name '*.pem' ! -name '*.key' ! -name 'erlmcp.env*' \
			-exec cp -p -t .new {} +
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
	edited=$1
	file=$(realpath "$1")
	shift
	cp -p "$file" "$file.new"
	awk "$@" "$file" >"$file.new"
	cmp -s "$file" "$file.new" || mark_changed "$edited"
	mv "$file.new" "$file"
}

# append_setting HOST LINE
append_setting() { edit "$1/erlmcp.env" -v line="$2" '{ print } END { print line }'; }

# update_list HOST VARIABLE ADDED REMOVED: change a comma-separated setting, if it is set. The last
# two arguments are lists with spaces.
update_list() {
	# shellcheck disable=SC2016
	edit "$1/erlmcp.env" -v name="$2" -v added="$3" -v removed=" $4 " '
		$0 ~ "^[ \t]*" name "=" {
			list = substr($0, index($0, "=") + 1)
			gsub(/["\047,]/, " ", list)
			n = split(list " " added, items, " ")
			list = ""
			for (i = 1; i <= n; i++) {
				if (!index(list ",", "," items[i] ",") && !index(removed, " " items[i] " "))
					list = list "," items[i]
			}
			$0 = name "=" substr(list, 2)
		}
		{ print }'
}

hosts_of() { for one in $1; do printf '%s ' "${one#*@}"; done; }
addresses_of() { for one in $1; do address_of "${one#*@}"; done | xargs; }

# shellcheck disable=SC2016
balancer_address() { awk -v host="$1" '$1 == "server" && $2 == host { sub(/:.*/, "", $3); print $3; exit }' haproxy/haproxy.cfg; }

# A dead host's name may no longer resolve, so ask the load balancer's configuration.
former_addresses() {
	for one in $removed_hosts; do balancer_address "$one"; done |
		grep -vxF "$(addresses_of "$nodes" | tr ' ' '\n')" | xargs
}

update_members() {
	# A single node has no seeds: with any, it would not serve until another has joined.
	if [ "$(count "$nodes")" -gt 1 ]; then
		grep -q '^[[:space:]]*ERLMCP_SEED_NODES=' "$1/erlmcp.env" || append_setting "$1" ERLMCP_SEED_NODES=
		update_list "$1" ERLMCP_SEED_NODES "$nodes" "$removed_nodes"
	fi
	if [ -n "$(read_setting "$1" ERLMCP_MCP_ALLOWED_HOSTS)" ]; then
		update_list "$1" ERLMCP_MCP_ALLOWED_HOSTS "$(hosts_of "$new_nodes")" \
			"$(echo "$removed_hosts" | tr ' ' '\n' | grep -vxF "$public_name" | xargs)"
	fi
	if uses_systemd && [ -e haproxy/haproxy.cfg ]; then
		update_list "$1" ERLMCP_HTTP_TRUSTED_PROXIES "$(addresses_of "$new_nodes")" "$(former_addresses)"
	fi
}

# --- The load balancer ----------------------------------------------------------------------------

# Print the path of a file of deploy/balancers, in an installation or in the source tree.
supplied() { if [ -e "$scripts/lib/$1" ]; then echo "$scripts/lib/$1"; else echo "$scripts/../deploy/balancers/$1"; fi; }

write_balancer() {
	if uses_systemd; then
		placement='s|@ACCOUNT@|user haproxy\n\tgroup haproxy|; s|@ADDRESS@||; s|@PORT@|443|'
	else
		placement="/@ACCOUNT@/d; s|@ADDRESS@|$(address_of "$first")|; s|@PORT@|8443|"
	fi
	rm -rf .new
	mkdir .new
	issue_certificate "haproxy,$public_name" .new/mcp.pem .new/mcp.pem.key
	cp ca/ca.pem .new/
	sed -e '1i# See doc/guides/load-balancers.md. Relative paths start at this directory.' -e '/^##/d' \
		-e "$placement" -e 's|@CERTIFICATE@|mcp.pem|; s|@CA_FILE@|ca.pem|' \
		-e 's|@SERVERS@|# erlmcp init adds servers above this line.|' "$(supplied haproxy-hosts.cfg.in)" >.new/haproxy.cfg
	mv -T .new haproxy
	echo "Wrote $dir/haproxy"
}

# Insert the template's blocks of ##+ lines, each before the line that follows it there. They get
# the file's own port and servers. If one of those lines is missing, change nothing.
insert_cut_off_blocks() {
	# shellcheck disable=SC2016
	edit haproxy/haproxy.cfg '
		{ words = $0; sub(/[ \t]#.*/, "", words); gsub(/[ \t]+/, " ", words); gsub(/^ | $/, "", words) }
		FNR == 1 { pass++ }
		pass == 1 && sub(/^##[+]/, "") { block = block $0 "\n"; next }
		pass == 1 && block != "" { before[words] = block; block = ""; missing++ }
		pass == 2 {
			if ($1 ~ /^(frontend|backend|listen)$/) section = $2
			if (section == "mcp" && $1 == "bind" && port == "") { port = $2; sub(/.*:/, "", port) }
			if (section == "anybody" && ($1 == "server" || /# erlmcp init adds/)) servers = servers $0 "\n"
			if (words in before && !found[words]++) missing--
		}
		pass == 3 && !missing && port ~ /^[0-9]+$/ && words in before {
			block = before[words]
			delete before[words]
			sub(/@PORT@/, port, block)
			if (split(block, parts, "\t@PROXIES@\n") == 2) block = parts[1] servers parts[2]
			printf "%s", block
		}
		pass == 3' "$(supplied haproxy-hosts.cfg.in)" haproxy/haproxy.cfg
}

# The script comes first, so that an interrupted run leaves no configuration that lacks it.
update_cut_off_script() {
	if ! cmp -s "$(supplied cut-off.lua)" haproxy/cut-off.lua; then
		mark_changed haproxy/cut-off.lua
		cat "$(supplied cut-off.lua)" >haproxy/cut-off.lua
	fi
	! grep -qF cut-off.lua haproxy/haproxy.cfg || return 0
	insert_cut_off_blocks
	if ! grep -qF cut-off.lua haproxy/haproxy.cfg; then
		warn "cannot add cut-off.lua to the edited haproxy/haproxy.cfg, so clients will stay with a host" \
			"that is cut off; copy the lines marked ##+ in $(supplied haproxy-hosts.cfg.in)"
	elif [ -n "$old_nodes" ]; then
		echo "Updated $dir/haproxy, so that a host that is cut off sends its clients away." \
			"Open the public port between the hosts."
	fi
}

add_balancer_server() {
	address=$(address_of "$1")
	port=$(read_setting "$1" ERLMCP_HTTP_PORT)
	line="server $1 ${address:-$1}:${port:-8080} tcp-ut 5s verifyhost $1"
	[ -n "$address" ] || warn "cannot find the address of $1; before you use haproxy/haproxy.cfg, put it" \
		"in the server lines, because HAProxy detects dead connections only to addresses, and in" \
		"ERLMCP_HTTP_TRUSTED_PROXIES in each erlmcp.env"
	grep -q '# erlmcp init adds' haproxy/haproxy.cfg ||
		warn "haproxy/haproxy.cfg no longer marks its lists of servers; add this to each backend: $line"
	# shellcheck disable=SC2016
	edit haproxy/haproxy.cfg -v host="$1" -v line="$line" '
		$1 == "backend" { listed = 0 }
		$1 == "server" && $2 == host { listed = 1 }
		/# erlmcp init adds/ && !listed { print "\t" line }
		{ print }'
}

# The operator may have chosen another address on purpose, such as that of a private network.
warn_about_new_addresses() {
	for host in $(hosts_of "$kept_nodes"); do
		address=$(address_of "$host")
		listed=$(balancer_address "$host")
		[ -z "$address" ] || [ "${listed:-$address}" = "$address" ] ||
			warn "$host has the address $address, but haproxy/haproxy.cfg has $listed. If it has moved," \
				"correct that file and ERLMCP_HTTP_TRUSTED_PROXIES in each erlmcp.env, and install them"
	done
}

update_balancer() {
	if [ ! -e haproxy/haproxy.cfg ]; then
		warn "$dir/haproxy is missing; update the list of hosts in your load balancer"
		return
	fi
	for node in $new_nodes; do add_balancer_server "${node#*@}"; done
	# shellcheck disable=SC2016
	edit haproxy/haproxy.cfg -v removed="$removed_hosts " '!($1 == "server" && index(removed, " " $2 " "))'
}

# --- Main -----------------------------------------------------------------------------------------

# Only a running member knows the voters. ERLMCP_JOIN turns off the advice that counts seeds instead.
validate() {
	elsewhere=--elsewhere
	! is_loopback "$1" || elsewhere=
	if [ "$(count "$nodes")" -gt 1 ]; then
		ERLMCP_JOIN=voter "$bin/erlmcp" --dir "$dir/$1" validate $elsewhere
	else
		"$bin/erlmcp" --dir "$dir/$1" validate $elsewhere
	fi
}

# Without systemd, a node may still be running in its directory.
put_away_hosts() {
	uses_systemd || return 0
	for host in $(hosts_of "$1"); do
		[ -e "$host" ] || continue
		mkdir -p .removed
		mv -T "$host" "$(mktemp -d ".removed/$host.XXXX")"
	done
}

# Only --run needs these, but it may follow a run without it.
remember_changes() {
	! $first_day || remember first-day
	! $first_growth || remember grow
	for node in $removed_nodes; do remember "leave $node"; done
	[ -z "$removed_nodes" ] || [ ! -e haproxy/haproxy.cfg ] ||
		for address in $(former_addresses); do remember "address $address"; done
}

# A node needs a restart for any new setting but those of a change of members.
plan_restarts() {
	restart_hosts=
	if $restart || { has_changed "$first/erlmcp.env" && [ -z "$new_nodes$removed_nodes" ]; }; then
		restart_hosts=$(hosts_of "$kept_nodes")
	fi
}

validate_all() {
	checked="$(find_model) $(hosts_of "$new_nodes")"
	! $run || checked=$(hosts_of "$nodes")
	# After the first day, warnings would be about servers and rules that `apply` may have replaced.
	[ -n "$old_nodes" ] || validate "$(find_model)" >&2 || return
	for host in $checked; do
		# A new node lacks any further files that the settings name.
		validate "$host" >/dev/null 2>&1 || validate "$host" >&2 || return
	done
}

command -v openssl >/dev/null || fail 1 "cannot create certificates without the openssl program; install it"
parse_arguments "$@"
check_directory
old_nodes=
[ ! -e "$dir/erlmcp-hosts" ] || old_nodes=$(xargs <"$dir/erlmcp-hosts")
plan_removals
plan_additions
plan_url
[ -z "$old_nodes" ] || [ -z "$servers" ] || check_servers_unchanged
[ -z "$backup" ] || check_restore
first_day=false first_growth=false running=false stopped_hosts=
[ -n "$old_nodes" ] || first_day=true
[ "$(count "$old_nodes")" != 1 ] || [ -z "$new_nodes" ] || first_growth=true
caller_directory=$PWD
if $run; then
	scratch=$(mktemp -d)
	trap 'rm -rf "$scratch"' EXIT
	trap 'exit 130' INT TERM HUP
	check_hosts
fi

mkdir -p "$dir"
cd "$dir"
# The owner of a parent directory could have replaced this one since the first check.
check_owner .
exec 9<.
: >>erlmcp-hosts
if ! flock -n 9 || [ "$(xargs <erlmcp-hosts)" != "$old_nodes" ]; then
	fail 1 "another \`erlmcp init\` is changing $dir; try again"
fi
[ -e .gitignore ] || printf '%s\n' '# This directory holds secrets.' '*' >.gitignore
[ -n "$old_nodes" ] || is_loopback "$first" || : >.systemd
remember_changes

[ -z "$old_nodes" ] || renew_certificates
for node in $new_nodes; do
	[ -e "${node#*@}/erlmcp.env" ] || write_node "$node"
done
[ -n "$old_nodes" ] || [ -e haproxy ] || write_balancer
if uses_systemd && [ -e haproxy/haproxy.cfg ]; then update_cut_off_script; fi
for host in $(hosts_of "$nodes"); do
	if [ ! -e "$host/erlmcp.env" ]; then
		warn "$dir/$host is missing, so its seeds and certificates are not updated; copy it back from that host"
		continue
	fi
	[ ! -e haproxy/mcp.pem ] || copy_public_certificate "$host"
	[ -z "$new_nodes$removed_nodes" ] || update_members "$host"
done
[ -z "$new_nodes$removed_nodes" ] || update_balancer
[ ! -e haproxy/haproxy.cfg ] || warn_about_new_addresses

status=0
validate_all || status=$?
[ "$status" = 0 ] || warn "fix these errors in each node's directory before you continue"
plan_restarts
if ! $run && [ -z "$new_nodes$removed_nodes$backup$restart_hosts" ] && [ ! -e .changed ]; then
	echo "Nothing needs to change. To bring the hosts up to date with your edits, or with an earlier change, add --run."
	print_chores
	exit "$status"
fi
put_away=$removed_nodes
! $run || plan_run
listed=$(steps)
[ -z "$listed" ] || printf '\n=== %s\n%s\n' "$(date -u '+%F %R UTC')" "$listed" >>steps.txt
echo "$nodes" | tr ' ' '\n' >erlmcp-hosts.new
mv erlmcp-hosts.new erlmcp-hosts
rm -f .changed
put_away_hosts "$put_away"
if ! $run; then
	printf '\n%s\n' "$listed"
	exit "$status"
fi
[ "$status" = 0 ] || exit "$status"
run_steps
