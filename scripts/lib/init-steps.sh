# Prints what the operator must do after a run of init-deployment.sh, whose variables it reads. Each
# command is indented, and can be pasted.
#
# With systemd, each host runs a node and HAProxy as services. Otherwise the operator runs the nodes
# with --dir, and one HAProxy: in a trial on loopback addresses, or in a deployment from 0.8.0.
# shellcheck shell=sh disable=SC2154

INSTALL_FILES=/opt/erlmcp/scripts/install-files.sh
MAY_STOP='may-stop --wait 300'

quote() { case $1 in *[!A-Za-z0-9_./-]*) printf "'%s'" "$1" ;; *) printf %s "$1" ;; esac }
has_changed() { grep -qsxF "$1" .changed; }
is_first_growth() { [ "$(count "$old_nodes")" = 1 ] && [ -n "$new_nodes" ]; }

# list_changed DIRECTORY...: print their changed files on one line.
list_changed() {
	for changed in "$@"; do
		[ ! -e .changed ] || awk -F / -v wanted="$changed" '$1 == wanted' .changed
	done | sort -u | xargs
}

# local_command PROGRAM HOST ARGUMENTS
local_command() {
	program=$1
	[ "$(realpath -q "$(command -v "$1")")" = "$bin/$1" ] || program=$(quote "$bin/$1")
	echo "$program --dir $(quote "$dir/$2") $3"
}

# admin_command HOST ARGUMENTS
admin_command() {
	if uses_systemd; then echo "ssh $1 sudo erlmcp-admin $2"; else local_command erlmcp-admin "$@"; fi
}

restart_command() {
	if uses_systemd; then echo "ssh $1 sudo systemctl restart erlmcp"; else local_command erlmcp "$1" restart; fi
}

# print_copy HOST FILES
print_copy() { echo "  tar -C $(quote "$dir") -chf - $2 | ssh $1 sudo $INSTALL_FILES"; }

print_new_hosts() {
	if uses_systemd; then
		balancer=
		[ ! -d haproxy ] || balancer=' haproxy'
		echo "Install and start the services. Each new host needs the packages erlmcp and haproxy,"
		echo "and the programs that your servers use:"
		for host in $(hosts_of "$new_nodes"); do
			print_copy "$host" "$host$balancer"
			echo "  ssh $host sudo systemctl enable --now erlmcp erlmcp-backup.timer$balancer"
		done
		return
	fi
	is_loopback "$first" || echo "Copy each new host's directory to that host, and never ca/." \
		"Run its commands there, as the user who owns the copy."
	echo "Start:"
	for host in $(hosts_of "$new_nodes"); do echo "  $(local_command erlmcp "$host" start)"; done
}

# Only master-worker mode (-W) keeps the connections and the internal socket during a reload.
balancer_command() {
	# An ordinary user's PATH on Debian lacks /usr/sbin.
	haproxy=haproxy
	command -v haproxy >/dev/null || haproxy=/usr/sbin/haproxy
	echo "$haproxy -W -D -f $(quote "$dir/haproxy/haproxy.cfg") -p $(quote "$dir/haproxy/haproxy.pid")"
}

print_own_balancer() {
	pid_file=$(quote "$dir/haproxy/haproxy.pid")
	start=$(balancer_command)
	if [ -z "$old_nodes" ]; then
		echo "  $start"
		return
	fi
	echo "Reload the load balancer, which keeps its calls:"
	echo "  kill -USR2 \"\$(cat $pid_file)\""
	[ -e haproxy/haproxy.pid ] || echo "If it has no such file, stop it, and start it with: $start"
}

print_changed_files() {
	# shellcheck disable=SC2046
	[ -n "$(list_changed $(hosts_of "$kept_nodes") haproxy)" ] || return 0
	if uses_systemd; then
		echo "Update the existing hosts. HAProxy and the nodes load new certificates without failing a call:"
		for host in $(hosts_of "$kept_nodes"); do
			files=$(list_changed "$host" haproxy)
			[ -z "$files" ] || print_copy "$host" "$files"
		done
		return
	fi
	if ! is_loopback "$first"; then
		echo "Copy these files over their counterparts, but keep any edits that you have made there:"
		for host in $(hosts_of "$kept_nodes") haproxy; do
			files=$(list_changed "$host")
			[ -z "$files" ] || echo "- to $host: $files"
		done
	fi
	[ -z "$(list_changed haproxy)" ] || print_own_balancer
}

print_redirection() {
	if ! lists_host "$removed_nodes" "$public_name"; then
		echo "First make sure that $public_name no longer leads to$removed_hosts, but to a host with HAProxy."
		return
	fi
	echo "The URL is $url, so first give another host the name or address $public_name, or no client can connect."
	uses_systemd || echo "Start HAProxy there, and put that host in ERLMCP_HTTP_TRUSTED_PROXIES in each erlmcp.env."
}

print_removals() {
	# A new node agrees only once it has joined.
	asked=$(hosts_of "${new_nodes:-$nodes}" | cut -d ' ' -f 1)
	echo "Remove the members, and do not stop them first. This waits until the cluster can spare each,"
	echo "and until one that runs has handed over its users' files:"
	for node in $removed_nodes; do
		leave=$(admin_command "$asked" "cluster leave --when-safe $node")
		if uses_systemd; then
			echo "  $leave"
		else
			echo "  $leave &&"
			echo "    rm -r $(quote "$dir/${node#*@}")"
		fi
	done
	if uses_systemd; then
		echo "Once that has succeeded, run on each removed host: sudo systemctl disable --now erlmcp erlmcp-backup.timer haproxy"
	fi
	is_loopback "$first" || echo "Copy its backups elsewhere. Then erase its disk, which has the cluster's secrets."
}

# A node reloads the trusted proxies, and needs new seeds only when it starts, or has none yet. Other
# settings need a restart: an unwatched certificate expires without an alarm.
print_restarts() {
	has_changed "$first/erlmcp.env" || return 0
	if is_first_growth; then
		# may-stop says no while a node is unknown, and yes once it is known but has no vote.
		new_node=$(echo "$new_nodes" | cut -d ' ' -f 2)
		echo "Restart $first once it sees a new node. That interrupts service for a few seconds:"
		echo "  $(admin_command "$first" "may-stop --wait 60 $new_node") && $(restart_command "$first")"
	elif [ -n "$new_nodes$removed_nodes" ]; then
		echo "The other nodes need no restart."
	elif [ "$(count "$nodes")" -lt 3 ]; then
		echo "Do not restart a node for its new erlmcp.env yet: with fewer than three, that stops the cluster."
	else
		echo "Restart the existing nodes in this order. may-stop waits until the cluster can spare each:"
		for host in $(hosts_of "$kept_nodes"); do
			echo "  $(admin_command "$host" "$MAY_STOP") &&"
			echo "    $(restart_command "$host")"
		done
	fi
}

start_command() {
	if uses_systemd; then
		echo "ssh $1 sudo systemctl enable --now erlmcp erlmcp-backup.timer"
	else
		local_command erlmcp "$1" start
	fi
}

# A restore finds later removals of users in the newest backup, and withholds their files. Print a
# space and its name, unless it is the one to restore.
print_newest_backup() ( # cluster ID
	set +f
	newest=$(printf '%s\n' "${backup%/*}"/????????T??????Z-"$1".backup | tail -n 1)
	[ "$newest" = "$backup" ] || [ ! -f "$newest" ] || printf ' %s' "$(quote "${newest##*/}")"
)

# print_restore_with_packs HOST PACKS OPTIONS
print_restore_with_packs() {
	if ! uses_systemd; then
		echo "  $(admin_command "$1" "restore $(quote "$backup")$3")"
		return
	fi
	staging=/var/backups/erlmcp-restore
	name=$(quote "${backup##*/}")
	escaped=$(printf '%s\n' "$name" | sed 's/["$`\\]/\\&/g')
	echo "  tar -C $(quote "${backup%/*}/") -cf - -- $name$(print_newest_backup "${2%.packs}") $2 |" \
		"ssh $1 'sudo install -d -m 700 $staging && sudo tar -C $staging -xf -' &&"
	echo "    ssh $1 \"sudo erlmcp-admin restore $staging/$escaped$3 && sudo rm -r $staging\""
}

print_restore_commands() {
	packs=$("$bin/erlmcp-admin" backup verify "$backup" | sed -n 's/^cluster  *//p').packs
	if [ ! -d "${backup%/*}/$packs" ]; then
		echo "No users' files will be restored, because $packs is not beside the backup."
		echo "Restore on one host:"
		echo "  $(admin_command "$first" "restore -") <$(quote "$backup")"
		return
	fi
	echo "Users' files come from $packs beside the backup. First copy the contents of"
	echo "every host's directory of that name into it. Then restore on one host, and give the others"
	echo "the files that they had:"
	print_restore_with_packs "$first" "$packs" ''
	for host in $(hosts_of "$nodes"); do
		[ "$host" = "$first" ] || print_restore_with_packs "$host" "$packs" ' --packs-only'
	done
}

print_restore() {
	echo "These steps are for hosts without data. On any other, first stop HAProxy and the node, and"
	echo "empty the data directory (doc/operations/backups.md)."
	if uses_systemd; then
		balancer=
		[ ! -d haproxy ] || balancer=' haproxy'
		echo "Copy the files. Each host needs the packages erlmcp and haproxy, and the programs that"
		echo "your servers use:"
		for host in $(hosts_of "$nodes"); do print_copy "$host" "$host$balancer"; done
	fi
	print_restore_commands
	echo "Start all nodes. They serve once a majority has joined, but clients still get 503:"
	for host in $(hosts_of "$nodes"); do echo "  $(start_command "$host")"; done
	if [ -d haproxy ] && ! uses_systemd; then echo "  $(balancer_command)"; fi
	echo "Repeat any blocks and changes of the rules that came after the backup. \`erlmcp-admin user list\`"
	echo "and \`erlmcp-admin show\` print what it has. Only then let clients in, and add --except ID,USER,..."
	echo "for the API keys that you have revoked since:"
	echo "  $(admin_command "$first" "key reinstate")"
}

# These lines are not indented, because they are not steps to follow now.
print_chores() {
	set_secret="$(admin_command "$first" "secret set NAME") <TOKEN_FILE"
	echo "When you need to:"
	echo "- store or rotate a server's token, which its entry names as \${secret:NAME}: $set_secret"
	echo "- add or change servers, in the output of \`erlmcp-admin show --servers\`, because a file replaces" \
		"all of them: $(admin_command "$first" "apply --servers -") <SERVERS_FILE"
	echo "- replace a dead host: erlmcp init $(quote "$dir") --remove OLD_HOST NEW_HOST"
	if uses_systemd; then
		echo "- copy the hourly backups off each HOST, which you must do regularly: mkdir -p backups &&" \
			"ssh HOST sudo tar -C /var/backups/erlmcp -cf - . | tar -C backups -xf -"
	fi
	echo "- restore after all disks are lost: erlmcp init $(quote "$dir") --restore BACKUP_FILE"
}

print_missing_secrets() {
	secrets=$(printf '%s\n' "$servers" | grep -Eo '[$][{]secret:[A-Za-z0-9][A-Za-z0-9_.-]*' | cut -d : -f 2 | sort -u)
	[ -n "$secrets" ] || return 0
	echo "Store each shared secret. A server does not start until it has its secrets:"
	for secret in $secrets; do echo "  $(admin_command "$first" "secret set $secret") <$secret.token"; done
}

print_connection() {
	echo "After a few seconds, when the cluster serves, create a personal key:"
	echo "  $(admin_command "$first" "key create --user $(quote "${SUDO_USER:-${USER:-admin}}") --groups sre")"
	print_missing_secrets
	echo "Connect a client with that KEY and the CA's certificate:"
	echo "  claude mcp add --scope user --transport http erlmcp $url/mcp \\"
	echo '    --header "Authorization: Bearer KEY"'
	echo "  NODE_EXTRA_CA_CERTS=$(quote "$dir/ca/ca.pem") claude"
	if lists_host "$nodes" "$public_name" && ! is_loopback "$first"; then
		echo "This URL depends on $first. For one that outlasts any host, start over with --name."
	fi
}

print_notes_for_new_hosts() {
	servers_file=$(find_model)/servers.json
	if [ "$(count "$nodes")" = 2 ]; then
		echo "Two nodes stop serving if either fails. Add a third."
	fi
	if [ "$(count "$nodes")" -gt 1 ] && ! is_loopback "$first"; then
		echo "Any host can run a server, so files that servers read or write need shared storage."
		echo "On each host, \`erlmcp-admin doctor\` names a granted path that it cannot use."
	fi
	if uses_systemd && [ -z "$old_nodes" ] && grep -Eq '/home/|/root/' "$servers_file"; then
		echo "The service cannot see home directories. Check the paths in servers.json."
	fi
	# 0.8.0 used the first node's own port. Logins and redirect URIs depend on it, so it stays.
	if is_first_growth && [ "$url" = "https://$first:8080" ]; then
		echo "Clients of $url have no failover. With a key, they can use https://$first:8443/mcp."
	fi
}

print_steps() {
	if [ -n "$backup" ]; then
		print_restore
		return
	fi
	[ -z "$removed_nodes" ] || is_loopback "$first" || print_redirection
	[ -z "$new_nodes" ] || print_new_hosts
	if is_first_growth; then
		echo "Check that $first lists the new nodes. After its restart, it serves only once one has joined:"
		echo "  $(admin_command "$first" status)"
	fi
	if [ -n "$old_nodes" ]; then
		print_changed_files
		[ -z "$removed_nodes" ] || print_removals
		print_restarts
	elif ! uses_systemd; then
		print_own_balancer
	fi
	if [ -n "$new_nodes" ] && uses_systemd && ! lists_host "$nodes" "$public_name" && ! is_address "$public_name"; then
		echo "In DNS, point $public_name at: $(hosts_of "$nodes" | xargs)"
		[ "$(count "$nodes")" -lt 2 ] ||
			echo "DNS cannot move clients off a host that has gone silent; a floating address can (doc/guides/load-balancers.md)."
	fi
	[ -n "$old_nodes" ] || print_connection
	[ -z "$new_nodes" ] || print_notes_for_new_hosts
	[ -n "$old_nodes" ] || print_chores
}
