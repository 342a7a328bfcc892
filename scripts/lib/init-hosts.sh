# Compares the hosts with the deployment for `erlmcp init --run`: first to report obstacles, and then
# to decide which steps are due. Reads and sets the variables of init-deployment.sh.
#
# The steps follow from what the hosts have, so a step that was interrupted is due again, and one
# that the operator has done by hand is not. The file .pending has only what hosts cannot show.
# shellcheck shell=sh disable=SC2154,SC2034

SERVICE_PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin
TAB=$(printf '\t')

# has_fact HOST FACT
has_fact() { grep -qsxF "$2" "$scratch/facts-$1"; }

# fact HOST NAME: print the rest of the line that starts with NAME.
fact() { awk -v name="$2 " 'index($0, name) == 1 { print substr($0, length(name) + 1); exit }' "$scratch/facts-$1"; }

obstacle() { printf -- '- %s\n' "$*" >>"$scratch/obstacles"; }
checksum() { md5sum | cut -d ' ' -f 1; }
on_hosts() { [ -e "$dir/.systemd" ] || { [ -z "$old_nodes" ] && ! is_loopback "$first"; }; }

# survey_host HOST [ARGUMENT...]: add the output of init-survey.sh to the host's facts.
survey_host() {
	surveyed=$1
	shift
	survey='sh -s --'
	for word; do survey="$survey $(quote "$word")"; done
	# shellcheck disable=SC2029,SC2086
	ssh $SSH_OPTIONS "$surveyed" "if sudo -n true; then sudo -n $survey; else echo lacks-sudo; $survey; fi" \
		<"$scripts/lib/init-survey.sh" >>"$scratch/facts-$surveyed" 2>"$scratch/errors-$surveyed" ||
		echo unreachable >>"$scratch/facts-$surveyed"
}

survey_trial_node() {
	{
		[ ! -e "$dir/$1/data/identity" ] || echo data
		if [ -e "$dir/$1" ] && on "$1" erlmcp ping >/dev/null 2>&1; then printf '%s\n' active enabled; fi
	} >"$scratch/facts-$1"
}

installed_path() {
	case $1 in
	haproxy/*) echo "/etc/$1" ;;
	*) echo "/etc/erlmcp/${1#*/}" ;;
	esac
}

# list_outdated HOST: print the deployment's files that have changed since the host got them. An edit
# on the host alone is not the deployment's to undo.
list_outdated() (
	cd "$dir" || exit
	find -L "$1" haproxy -type f ! -path "$1/log/*" 2>/dev/null | sort | while IFS= read -r file; do
		installed=$(fact "$1" "installed $(installed_path "$file")")
		[ -n "$installed" ] || installed=$(fact "$1" "actual $(installed_path "$file")")
		[ "$installed" = "$(checksum <"$file")" ] || printf '%s\n' "$file"
	done
)

# --- Obstacles ------------------------------------------------------------------------------------

check_packages() {
	ours=$("$bin/erlmcp" version)
	theirs=$(fact "$1" version)
	if [ -z "$theirs" ]; then
		obstacle "$1 lacks the package erlmcp; install it (doc/getting-started/install.md)"
	elif [ "${theirs%.*}" != "${ours%.*}" ]; then
		obstacle "$1 has $theirs, but this is $ours; install the same version on both"
	fi
	if [ -z "$old_nodes" ] || [ -d "$dir/haproxy" ]; then
		has_fact "$1" haproxy || obstacle "$1 lacks the package haproxy; install it with apt-get"
	fi
}

# Another copy of the directory may have installed newer files, and above all other secrets.
check_installed_files() {
	for name in secrets.key ca.pem; do
		actual=$(fact "$1" "actual /etc/erlmcp/$name")
		[ ! -e "$dir/$1/$name" ] || [ "$actual" = "$(checksum <"$dir/$1/$name")" ] ||
			obstacle "$1 has data, and another $name than $dir/$1; use the directory that set it up," \
				"or finish the rotation by hand (doc/operations/rotating-secrets.md)"
	done
	port=$(read_setting "$1" ERLMCP_HTTP_PORT)
	[ ! -e "$dir/haproxy/haproxy.cfg" ] || grep -Eq "^\s*server $1 \S+:${port:-8080}\b" "$dir/haproxy/haproxy.cfg" ||
		obstacle "$dir/haproxy/haproxy.cfg does not lead to the node of $1; put port ${port:-8080} in its server lines"
	list_outdated "$1" | while IFS= read -r file; do
		modified=$(fact "$1" "modified $(installed_path "$file")")
		case $file in
		*/secrets.key | "$1/ca.pem" | */servers.json | */rules.json) ;;
		*[!A-Za-z0-9_./~-]*) obstacle "cannot install $dir/$file; use only letters, digits and _.- in its name" ;;
		*)
			[ "${modified:-0}" -le "$(stat -L -c %Y "$dir/$file")" ] ||
				obstacle "$1 has a newer $(installed_path "$file") than $dir/$file; use the current copy" \
					"of the directory, or touch this file if it is the right one"
			;;
		esac
	done
}

# A host that has lost its data may still have the only key that decrypts the backups.
check_key_of_empty_host() {
	actual=$(fact "$1" "actual /etc/erlmcp/secrets.key")
	[ -n "$actual" ] || return 0
	# A host that is being added has no directory yet, and gets the key of the model.
	ours=$dir/$1/secrets.key
	[ -e "$ours" ] || ours=$dir/$(find_model)/secrets.key
	[ ! -e "$ours" ] || [ "$actual" != "$(checksum <"$ours")" ] || return 0
	obstacle "$1 has a secrets.key that is not from $dir, and backups may need it; use the directory" \
		"that set it up, or move /etc/erlmcp/secrets.key away on that host"
}

# check_node NODE
check_node() {
	host=${1#*@}
	if has_fact "$host" unreachable; then
		obstacle "cannot reach $host with SSH: $(tail -n 1 "$scratch/errors-$host" | tr -d '\r')." \
			"\`ssh $host true\` must work without a prompt; if a member is lost, name it with --remove"
		return
	fi
	! has_fact "$host" lacks-sudo || obstacle "$host needs sudo without a password for your SSH user"
	check_packages "$host"
	if ! has_fact "$host" data; then
		check_key_of_empty_host "$host"
	elif lists_host "$new_nodes" "$host" || [ "$(fact "$host" node)" != "$1" ]; then
		obstacle "$host has the data of an earlier node, which init never erases; if you no longer need" \
			"it, stop the node and empty its data directory (doc/operations/recovery.md)"
	elif [ -e "$dir/$host" ]; then
		check_installed_files "$host"
	fi
}

# A node that is down loses what its copies lack. That is not for init to accept while its disk works.
check_removed_node() {
	host=${1#*@}
	has_fact "$host" data && ! has_fact "$host" active && ! has_left "$1" "$first" || return 0
	obstacle "$host may have users' files, but its node is stopped. Start it, so that it hands them" \
		"over, or fall back on their copies with \`$(admin_command "$first" "cluster leave $1")\`"
}

list_hosts_with() { for one in $(hosts_of "$nodes"); do ! has_fact "$one" "$1" || echo "$one"; done; }

# Print the servers in force, or else those of the first day.
print_servers() {
	if [ -z "$old_nodes" ]; then
		printf '%s\n' "$servers"
		return
	fi
	for member in $(list_hosts_with active); do
		! on "$member" erlmcp-admin 'show --servers' 2>/dev/null || return 0
	done
	cat "$dir/$(find_model)/servers.json"
}

# The backup may have other servers than the directory, and a missing one must not delay a restore.
check_programs() {
	[ "$(list_hosts_with data | wc -l)" -lt "$(count "$nodes")" ] || return 0
	print_servers | filter programs | grep -v "$TAB/etc/erlmcp/" >"$scratch/programs" || return 0
	search_path=
	[ -z "$old_nodes" ] || search_path=$(read_setting "$(find_model)" PATH)
	set -- programs "${search_path:-$SERVICE_PATH}"
	while IFS=$TAB read -r _ program; do set -- "$@" "$program"; done <"$scratch/programs"
	report=obstacle
	[ -z "$backup" ] || report=warn
	for host in $(hosts_of "$nodes"); do
		if has_fact "$host" data || has_fact "$host" unreachable; then continue; fi
		survey_host "$host" "$@"
		while IFS=$TAB read -r server program; do
			! has_fact "$host" "lacks-program $program" ||
				$report "$host lacks $program, which the server $server needs; install it for the user erlmcp"
		done <"$scratch/programs"
	done
}

restore_mark() { echo "restore $(checksum <"$backup")"; }

# Steps that were printed long ago have probably been pasted, and the disks lost since.
is_beginning() {
	is_pending first-day || return 1
	is_pending started || [ -n "$servers" ] || [ -n "$(find "$dir/.imported" -mtime 0)" ]
}

# Empty hosts would form a new cluster, and hosts with data must not meet a restored one.
check_disks() {
	if [ -z "$backup" ]; then
		[ -z "$old_nodes" ] || is_beginning || [ -n "$(list_hosts_with data)" ] ||
			[ -n "$(list_hosts_with unreachable)$(list_hosts_with lacks-sudo)" ] ||
			obstacle "no host has the cluster's data; name a backup with --restore FILE. To begin" \
				"without it, repeat the first command, with its --config, in a new directory"
		return
	fi
	if is_pending "$(restore_mark)" && has_fact "$first" data; then return; fi
	for host in $( (list_hosts_with data && list_hosts_with active) | sort -u); do
		obstacle "$host has data or a running node, and init never erases a disk. If that data is not" \
			"newer than the backup, stop the node and empty its data directory (doc/operations/backups.md)"
	done
}

# Fail with all obstacles, if there are any.
check_hosts() {
	if on_hosts; then
		command -v ssh >/dev/null || fail 1 "--run needs the ssh program; install it"
		echo "Checking $(hosts_of "$nodes" | xargs)"
		for host in $(hosts_of "$nodes$removed_nodes"); do survey_host "$host" & done
		wait
		for node in $nodes; do check_node "$node"; done
		for node in $removed_nodes; do check_removed_node "$node"; done
		check_programs
	elif is_loopback "$first"; then
		PATH=$PATH:/usr/sbin command -v haproxy >/dev/null || obstacle "this machine lacks HAProxy; install it"
		for host in $(hosts_of "$nodes"); do survey_trial_node "$host"; done
	else
		fail 64 "--run needs hosts that run erlmcp as a service, but those of $dir do not; leave it out"
	fi
	check_disks
	[ -e "$scratch/obstacles" ] || return 0
	warn "nothing was changed, because of these obstacles:"
	cat "$scratch/obstacles" >&2
	exit 1
}

# --- Which steps are due --------------------------------------------------------------------------

# A change of members edits three lists, which the nodes reload or do not need yet.
has_new_settings() {
	sh "$scripts/lib/init-survey.sh" settings "$1/erlmcp.env" >"$scratch/facts-"
	compared=all-settings
	[ "$(fact "$1" seeds)" = "$(fact '' seeds)" ] || compared=other-settings
	[ "$(fact "$1" $compared)" != "$(fact '' $compared)" ]
}

plan_updates() {
	: >"$scratch/changed-$1"
	for file in $(list_outdated "$1"); do
		case $file in
		*/servers.json | */rules.json)
			warn "$dir/$file has changed, but is not installed, because it may undo later revisions;" \
				"use \`erlmcp-admin apply\`"
			continue
			;;
		*/erlmcp.env) ! has_new_settings "$1" || remember "restart $1" ;;
		esac
		echo "$file" >>"$scratch/changed-$1"
	done
}

# Unless an earlier run has stopped halfway, what has been done was pasted, and needs no advice.
forget_pasted_steps() {
	! is_pending started || return 0
	remember started
	[ -z "$(list_hosts_with data)" ] || forget first-day
	for node in $(list_pending leave); do
		! has_left "$node" "$first" || forget "leave $node"
	done
}

# Replace the plan for the directory with one for the hosts as they are.
plan_run() {
	forget_pasted_steps
	[ -z "$backup" ] || remember "$(restore_mark)"
	if $restart && [ -z "$(list_pending restart)" ]; then
		for host in $(list_hosts_with data); do remember "restart $host"; done
	fi
	new_nodes='' kept_nodes='' stopped_hosts='' removed_nodes=''
	for node in $nodes; do
		host=${node#*@}
		if ! has_fact "$host" data; then
			new_nodes="$new_nodes $node"
			continue
		fi
		kept_nodes="$kept_nodes $node"
		has_fact "$host" active && has_fact "$host" enabled || stopped_hosts="$stopped_hosts $host"
		! uses_systemd || plan_updates "$host"
	done
	restart_hosts=
	for host in $(list_pending restart); do
		if ! has_fact "$host" active; then
			forget "restart $host" # it is about to start, and reads its settings anyway
		elif serves "$host"; then
			restart_hosts="$restart_hosts $host"
		else
			restart_hosts=" $host$restart_hosts" # until it is back, the cluster can spare no other
		fi
	done
	for node in $(list_pending leave); do
		lists_host "$nodes" "${node#*@}" || removed_nodes="$removed_nodes $node"
	done
	removed_hosts=$(hosts_of "$removed_nodes" | xargs -r printf ' %s')
	if is_pending grow && has_several_members "$first"; then forget grow; fi
	is_pending first-day && first_day=true || first_day=false
	is_pending grow && first_growth=true || first_growth=false
}
