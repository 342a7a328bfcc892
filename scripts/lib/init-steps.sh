# The steps that follow a run of init-deployment.sh, whose variables it reads. This is their only
# list: init-run.sh either prints it or carries it out. A printed command is indented, and can be pasted.
#
# With systemd, each host runs a node and HAProxy as services. Otherwise the operator runs the nodes
# with --dir, and one HAProxy: in a trial on loopback addresses, or in a deployment from 0.8.0.
# shellcheck shell=sh disable=SC2154

INSTALL_FILES=/opt/erlmcp/scripts/install-files.sh
STAGING=/var/backups/erlmcp-restore
MAY_STOP='may-stop --wait 300'

quote() {
	case $1 in
	'' | *[!A-Za-z0-9_./-]*) printf "'%s'" "$(printf '%s\n' "$1" | sed "s/'/'\\\\''/g")" ;;
	*) printf %s "$1" ;;
	esac
}

has_changed() { grep -qsxF "$1" .changed; }

# list_changed DIRECTORY...: print their changed files on one line.
list_changed() {
	for changed in "$@"; do
		[ ! -e .changed ] || awk -F / -v wanted="$changed" '$1 == wanted' .changed
	done | sort -u | xargs
}

# Print the files that a host needs on one line.
list_updates() { if $run; then xargs <"$scratch/changed-$1"; else list_changed "$1" haproxy; fi; }

# host_command HOST PROGRAM ARGUMENTS
host_command() {
	if uses_systemd; then
		echo "ssh $1 sudo $2 $3"
		return
	fi
	program=$2
	[ "$(realpath -q "$(command -v "$2")")" = "$bin/$2" ] || program=$(quote "$bin/$2")
	printf '%s\n' "$program --dir $(quote "$dir/$1") $3"
}

# admin_command HOST ARGUMENTS
admin_command() { host_command "$1" erlmcp-admin "$2"; }

restart_command() {
	if uses_systemd; then echo "ssh $1 sudo systemctl restart erlmcp"; else host_command "$1" erlmcp restart; fi
}

# start_command HOST [OTHER_UNIT]
start_command() {
	if uses_systemd; then
		echo "ssh $1 sudo systemctl enable --now erlmcp erlmcp-backup.timer${2:+ $2}"
	else
		host_command "$1" erlmcp start
	fi
}

balancer_unit() { [ ! -d haproxy ] || echo haproxy; }

# copy HOST FILES
copy() { step "tar -C $(quote "$dir") -chf - $2 | ssh $1 sudo $INSTALL_FILES"; }
copy_all() { copy "$1" "$(echo "$1 $(balancer_unit)" | xargs)"; }

start_new_hosts() {
	if uses_systemd; then
		echo "Install and start the services. Each new host needs the packages erlmcp and haproxy,"
		echo "and the programs that your servers use:"
	else
		is_loopback "$first" || echo "Copy each new host's directory to that host, and never ca/." \
			"Run its commands there, as the user who owns the copy."
		echo "Start:"
	fi
	for host in $(hosts_of "$new_nodes"); do
		! uses_systemd || copy_all "$host"
		step "$(start_command "$host" "$(balancer_unit)")"
	done
}

start_stopped_hosts() {
	echo "Start the stopped nodes:"
	for host in $stopped_hosts; do step "$(start_command "$host" "$(balancer_unit)")"; done
}

# Only master-worker mode (-W) keeps the connections and the internal socket during a reload.
balancer_command() {
	# An ordinary user's PATH on Debian lacks /usr/sbin.
	haproxy=haproxy
	command -v haproxy >/dev/null || haproxy=/usr/sbin/haproxy
	printf '%s\n' "$haproxy -W -D -f $(quote "$dir/haproxy/haproxy.cfg") -p $(quote "$dir/haproxy/haproxy.pid")"
}

start_own_balancer() {
	if $run; then
		balancer_runs && is_stopped=false || is_stopped=true
	else
		[ -n "$backup" ] && is_stopped=true || is_stopped=$first_day
	fi
	if $is_stopped; then
		step "$(balancer_command)"
		return
	fi
	echo "Reload the load balancer, which keeps its calls:"
	step "kill -USR2 \"\$(cat $(quote "$dir/haproxy/haproxy.pid"))\""
	[ -e haproxy/haproxy.pid ] || echo "If it has no such file, stop it, and start it with: $(balancer_command)"
}

update_hosts() {
	heading="Update the existing hosts. HAProxy and the nodes load new certificates without failing a call:"
	for host in $(hosts_of "$kept_nodes"); do
		files=$(list_updates "$host")
		[ -n "$files" ] || continue
		[ -z "$heading" ] || echo "$heading"
		heading=
		copy "$host" "$files"
	done
}

update_own_processes() {
	# shellcheck disable=SC2046
	if ! $first_day && ! is_loopback "$first" && [ -n "$(list_changed $(hosts_of "$kept_nodes") haproxy)" ]; then
		echo "Copy these files over their counterparts, but keep any edits that you have made there:"
		for host in $(hosts_of "$kept_nodes") haproxy; do
			files=$(list_changed "$host")
			[ -z "$files" ] || echo "- to $host: $files"
		done
	fi
	if $run || $first_day || [ -n "$(list_changed haproxy)" ]; then start_own_balancer; fi
}

redirect_clients() {
	if ! lists_host "$removed_nodes" "$public_name"; then
		ask "First make sure that $public_name no longer leads to$removed_hosts, but to a host with HAProxy." avoids_removed_hosts
		return
	fi
	ask "The URL is $url, so first give another host the name or address $public_name, or no client can connect." has_moved_to_a_member
	uses_systemd || echo "Start HAProxy there, and put that host in ERLMCP_HTTP_TRUSTED_PROXIES in each erlmcp.env."
}

remove_members() {
	await_cluster
	# A new node agrees only once it has joined.
	asked=$(hosts_of "${new_nodes:-$nodes}" | cut -d ' ' -f 1)
	echo "Remove the members, and do not stop them first. This waits until the cluster can spare each,"
	echo "and until one that runs has handed over its users' files:"
	for node in $removed_nodes; do
		is_done has_left "$node" "$asked" ||
			step "$(admin_command "$asked" "cluster leave --when-safe $node")" has_left "$node" "$asked"
	done
	if uses_systemd; then
		tell "Once the cluster has removed$removed_hosts, run there: sudo systemctl disable --now erlmcp erlmcp-backup.timer haproxy"
	else
		for host in $removed_hosts; do tell "Once the cluster has removed $host, run: rm -r $(quote "$dir/$host")"; done
	fi
	is_loopback "$first" || tell "Copy its backups elsewhere. Then erase its disk, which has the cluster's secrets."
}

# may-stop says no while a node is unknown, and yes once it is known but has no vote.
restart_first_host() {
	new_node=$(echo "$nodes" | cut -d ' ' -f 2)
	echo "Restart $first once it sees a new node. That interrupts service for a few seconds:"
	step "$(admin_command "$first" "may-stop --wait 60 $new_node") && $(restart_command "$first")"
	! $running || { forget grow && forget "restart $first"; }
}

# A node that does not serve, perhaps because of a bad setting, cannot check the quorum itself.
may_stop_command() {
	if is_done has_no_service "$1"; then
		other=$(hosts_of "$kept_nodes" | tr ' ' '\n' | grep -vxF "$1" | head -n 1)
		admin_command "$other" "$MAY_STOP $(echo "$nodes" | tr ' ' '\n' | grep "@$1\$")"
	else
		admin_command "$1" "$MAY_STOP"
	fi
}

restart_nodes() {
	if [ "$(count "$nodes")" -ge 3 ]; then
		echo "Restart the existing nodes in this order. may-stop waits until the cluster can spare each:"
	elif $restart; then
		echo "Restart the nodes. With fewer than three, that interrupts service for a few seconds:"
	else
		tell "The new settings need a restart, which stops a cluster of fewer than three nodes for a few seconds." \
			"When that suits you, run: erlmcp init $(quote "$dir") --restart --run"
		return
	fi
	and=$(printf ' &&\n    ')
	for host in $restart_hosts; do
		checks=
		# `erlmcp restart` validates by itself.
		! uses_systemd || checks="ssh $host sudo -u erlmcp erlmcp validate$and"
		[ "$(count "$nodes")" -lt 3 ] || checks=$checks$(may_stop_command "$host")$and
		step "$checks$(restart_command "$host")"
		! $running || forget "restart $host"
	done
}

# A restore finds later removals of users in the newest backup, and withholds their files. Print a
# space and its name, unless it is the one to restore.
print_newest_backup() ( # cluster ID
	set +f
	newest=$(printf '%s\n' "${backup%/*}"/????????T??????Z-"$1".backup | tail -n 1)
	[ "$newest" = "$backup" ] || [ ! -f "$newest" ] || printf ' %s' "$(quote "${newest##*/}")"
)

# restore_command HOST PACKS OPTIONS
restore_command() {
	if ! uses_systemd; then
		admin_command "$1" "restore $(quote "$backup")$3"
	elif [ ! -d "${backup%/*}/$2" ]; then
		printf '%s\n' "$(admin_command "$1" "restore -$3") <$(quote "$backup")"
	else
		escaped=$(quote "${backup##*/}" | sed 's/["$`\\]/\\&/g')
		printf '%s\n' "ssh $1 \"sudo erlmcp-admin restore $STAGING/$escaped$3\""
	fi
}

# restore_on HOST PACKS OPTIONS
restore_on() {
	if is_done has_fact "$1" data; then
		! uses_systemd || step "ssh $1 sudo rm -rf $STAGING"
		return
	fi
	cleanup=
	if uses_systemd && [ -d "${backup%/*}/$2" ]; then
		files="$(quote "${backup##*/}")$(print_newest_backup "${2%.packs}") $2"
		step "tar -C $(quote "${backup%/*}/") -cf - -- $files | ssh $1 'sudo install -d -m 700 $STAGING && sudo tar -C $STAGING -xf -'"
		cleanup=" && ssh $1 sudo rm -r $STAGING"
	fi
	if $running && [ -z "$3" ]; then
		confirm_missing_packs "$(restore_command "$1" "$2" ' --dry-run')" "$(restore_command "$@")$cleanup"
	fi
	step "$(restore_command "$@")$cleanup"
}

restore_data() {
	packs=$("$bin/erlmcp-admin" backup verify "$backup" | sed -n 's/^cluster  *//p').packs
	if [ ! -d "${backup%/*}/$packs" ]; then
		echo "No users' files will be restored, because $packs is not beside the backup."
		echo "Restore on one host:"
		restore_on "$first" "$packs" ''
		return
	fi
	echo "Users' files come from $packs beside the backup, which needs the contents of"
	echo "every host's directory of that name. Restore on one host, and give the others the files"
	echo "that they had:"
	restore_on "$first" "$packs" ''
	for host in $(hosts_of "$nodes"); do
		[ "$host" = "$first" ] || restore_on "$host" "$packs" ' --packs-only'
	done
}

restore_cluster() {
	$run || printf '%s\n' "These steps are for hosts without data. On any other, first stop HAProxy and the node, and" \
		"empty the data directory (doc/operations/backups.md)."
	if uses_systemd; then
		echo "Copy the files. Each host needs the packages erlmcp and haproxy, and the programs that"
		echo "your servers use:"
		for host in $(hosts_of "$nodes"); do is_done has_fact "$host" data || copy_all "$host"; done
	fi
	restore_data
	echo "Start all nodes. They serve once a majority has joined, but clients still get 503:"
	for host in $(hosts_of "$nodes"); do is_done has_fact "$host" active || step "$(start_command "$host")"; done
	if [ -d haproxy ] && ! uses_systemd; then start_own_balancer; fi
	await_cluster
	tell "Repeat any blocks and changes of the rules that came after the backup. \`erlmcp-admin user list\`" \
		"and \`erlmcp-admin show\` print what it has. Only then let clients in, and add --except ID,USER,..." \
		"for the API keys that you have revoked since:" \
		"  $(admin_command "$first" "key reinstate")"
}

# These lines are not indented, because they are not steps to follow now.
print_chores() {
	init="erlmcp init $(quote "$dir") --run"
	tell "When you need to:" \
		"- store or rotate a server's token, which its entry names as \${secret:NAME}: $(admin_command "$first" "secret set NAME") <TOKEN_FILE" \
		"- add or change servers, in the output of \`erlmcp-admin show --servers\`, because a file replaces all of them: $(admin_command "$first" "apply --servers -") <SERVERS_FILE" \
		"- replace a dead host: $init --remove OLD_HOST NEW_HOST"
	if uses_systemd; then
		tell "- renew the certificates, or apply your edits of each HOST/erlmcp.env: $init" \
			"- copy the hourly backups off each HOST, which you must do regularly: mkdir -p backups && ssh HOST sudo tar -C /var/backups/erlmcp -cf - . | tar -C backups -xf -"
	fi
	tell "- restore after all disks are lost: $init --restore BACKUP_FILE"
}

store_secrets() {
	secrets=$(grep -Eo '[$][{]secret:[A-Za-z0-9][A-Za-z0-9_.-]*' "$(find_model)/servers.json" | cut -d : -f 2 | sort -u)
	[ -n "$secrets" ] || return 0
	echo "Store each shared secret. A server does not start until it has its secrets:"
	for secret in $secrets; do
		is_done has_secret "$secret" && continue
		! $running || ask "Put the value of $secret in $caller_directory/$secret.token." has_file "$secret.token"
		step "$(admin_command "$first" "secret set $secret") <$secret.token"
		! $running || tell "Delete $secret.token, which the cluster has stored."
	done
}

connect_first_client() {
	$run && when=Create || when='After a few seconds, when the cluster serves, create'
	tell "$when a personal key:" \
		"  $(admin_command "$first" "key create --user $(quote "${SUDO_USER:-${USER:-admin}}") --groups sre")"
	store_secrets
	tell "Connect a client with that KEY and the CA's certificate:" \
		"  claude mcp add --scope user --transport http erlmcp $url/mcp \\" \
		'    --header "Authorization: Bearer KEY"' \
		"  NODE_EXTRA_CA_CERTS=$(quote "$dir/ca/ca.pem") claude"
	if lists_host "$nodes" "$public_name" && ! is_loopback "$first"; then
		tell "This URL depends on $first. For one that outlasts any host, start over with --name."
	fi
}

advise_on_new_hosts() {
	servers_file=$(find_model)/servers.json
	if [ "$(count "$nodes")" = 2 ]; then
		tell "Two nodes stop serving if either fails. Add a third."
	fi
	if [ "$(count "$nodes")" -gt 1 ] && ! is_loopback "$first"; then
		tell "Any host can run a server, so files that servers read or write need shared storage." \
			"On each host, \`erlmcp-admin doctor\` names a granted path that it cannot use."
	fi
	if uses_systemd && $first_day && grep -Eq '/home/|/root/' "$servers_file"; then
		tell "The service cannot see home directories. Check the paths in servers.json."
	fi
	# 0.8.0 used the first node's own port. Logins and redirect URIs depend on it, so it stays.
	if $first_growth && [ "$url" = "https://$first:8080" ]; then
		tell "Clients of $url have no failover. With a key, they can use https://$first:8443/mcp."
	fi
}

point_name_at_hosts() {
	if lists_host "$nodes" "$public_name" || is_address "$public_name"; then return; fi
	record="In DNS, point $public_name at: $(hosts_of "$nodes" | xargs)"
	if ! is_done leads_to_cluster; then
		ask "$record" false
	elif ! leads_to_all; then
		tell "$record"
	fi
	[ "$(count "$nodes")" -lt 2 ] ||
		tell "DNS cannot move clients off a host that has gone silent; a floating address can (doc/guides/load-balancers.md)."
}

steps() {
	if [ -n "$backup" ]; then
		restore_cluster
		return
	fi
	[ -z "$removed_nodes" ] || is_loopback "$first" || redirect_clients
	[ -z "$new_nodes" ] || start_new_hosts
	if $first_growth && ! $run; then
		echo "Check that $first lists the new nodes. After its restart, it serves only once one has joined:"
		step "$(admin_command "$first" status)"
	fi
	if uses_systemd; then update_hosts; else update_own_processes; fi
	[ -z "$stopped_hosts" ] || start_stopped_hosts
	! $first_growth || restart_first_host
	[ -z "$removed_nodes" ] || remove_members
	if [ -n "$restart_hosts" ]; then
		restart_nodes
	elif ! $first_day && ! $first_growth && [ -n "$new_nodes$removed_nodes" ]; then
		echo "The other nodes need no restart."
	fi
	await_cluster
	has_new_hosts=$first_day
	[ -z "$new_nodes" ] || has_new_hosts=true
	if $has_new_hosts && uses_systemd; then point_name_at_hosts; fi
	! $first_day || connect_first_client
	! $has_new_hosts || advise_on_new_hosts
	! $first_day || print_chores
}
