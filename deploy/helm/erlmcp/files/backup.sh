#!/bin/sh
# Saves backups of the cluster as TIME-CLUSTER_ID.backup, with the packs of all members' homes in
# CLUSTER_ID.packs, and serves metrics about them: backup.sh run|now
# `backup.sh files FILE` writes a tar archive of a backup and its packs, for `member.sh files`.
set -u

DIRECTORY=${BACKUP_DIRECTORY:-/backups}
METRICS=${TMPDIR:-/tmp}/www/metrics.txt
UNFINISHED=${TMPDIR:-/tmp}/unfinished
RETRY_SECONDS=20

# Print the Unix time of the newest backup, or 0.
newest() {
	{ echo 0 && stat -c %Y "$DIRECTORY"/*.backup 2>/dev/null; } | sort -n | tail -n 1
}

write_metrics() { # 1 if the last attempt failed, otherwise 0
	mkdir -p "${METRICS%/*}"
	printf 'erlmcp_backup_failed %s\nerlmcp_backup_timestamp_seconds %s\n' "$1" "$(newest)" >"$METRICS.$$"
	mv "$METRICS.$$" "$METRICS"
}

# Only backups of the same cluster are deleted. A cluster that bootstrapped on empty volumes has a new
# ID, so it cannot displace the backups of the lost one. The files take at most half of the volume,
# which leaves room for the next one and for the packs, but the newest is always kept.
delete_old() { # cluster ID
	volume_kib=$(df -Pk "$DIRECTORY" | awk 'NR == 2 { print $2 }')
	stat -c '%n %s' "$DIRECTORY"/*-"$1".backup | sort -r |
		awk -v keep="$BACKUP_KEEP" -v volume_kib="${volume_kib:-0}" '
			{ kib += $2 / 1024 }
			NR > keep || (NR > 1 && volume_kib > 0 && kib > volume_kib / 2) { print $1 }' |
		xargs rm -f
}

# The cookie is read each time, to follow a rotation. The dot protects trailing white space.
admin() {
	cookie_file=$BACKUP_COOKIE_FILE.rotated
	[ -e "$cookie_file" ] || cookie_file=$BACKUP_COOKIE_FILE
	cookie=$(cat "$cookie_file" && echo .) && ERLANG_COOKIE=${cookie%.} erlmcp-admin "$@"
}

# Sets file to the path of the new backup, and prints it.
save() {
	incomplete=$DIRECTORY/.incomplete-$$
	for node in $(echo "$ERLMCP_SEED_NODES" | tr , ' '); do
		summary=$(admin backup fetch "$incomplete" "$node") || continue
		cluster=$(echo "$summary" | sed -n 's/^cluster  *//p')
		file=$DIRECTORY/$(date -u +%Y%m%dT%H%M%SZ)-$cluster.backup
		mv "$incomplete" "$file" && sync "$DIRECTORY" && delete_old "$cluster" && echo "$file"
		return
	done
	echo "backup.sh: no backup was saved" >&2
	return 1
}

# $UNFINISHED names a backup whose packs are incomplete. Only these are tried again, because a new
# backup at each attempt would soon have displaced all older ones.
back_up() { # the unfinished backup, or "" for a new one
	file=$1
	rm -f "$UNFINISHED"
	if [ ! -e "$file" ] && ! save; then
		write_metrics 1
		return 1
	fi
	if ! admin backup packs "$file" --all-members >&2; then
		write_metrics 1
		echo "$file" >"$UNFINISHED"
		return 1
	fi
	write_metrics 0
}

# Print the path of each node's latest list up to a backup. An additional pod that was away is no
# member, so it has only an earlier list.
find_lists() { # directory of the packs, name of the backup
	printf '%s\n' "$1"/*.list | print_present | awk -F '[.]backup[.]' -v last="$1/${2%.backup}" '
		$1 <= last { latest[$2] = $0 }
		END { for (node in latest) print latest[node] }'
}

# Print the paths of those lists, and of the packs that these name after their first line.
list_packs() { # directory of the packs, name of the backup
	for list in $(find_lists "$1" "$2"); do
		echo "$list"
		tail -n +2 "$list" | while read -r pack; do echo "$1/$pack"; done
	done
}

are_all_present() {
	while read -r path; do [ -e "$path" ] || return 1; done
}

print_present() {
	while read -r path; do [ ! -e "$path" ] || echo "$path"; done
}

# BusyBox's tar cannot read a list of names, so it follows a directory of links.
archive() { # name of a backup
	[ -f "$DIRECTORY/$1" ] || { echo "backup.sh: $DIRECTORY has no backup named $1" >&2 && return 1; }
	id=${1##*-}
	id=${id%.backup}
	packs=$DIRECTORY/$id.packs
	latest=$(printf '%s\n' "$DIRECTORY"/*-"$id".backup | tail -n 1)
	links=$(mktemp -d) || return 1
	trap 'rm -rf "$links"' EXIT
	mkdir "$links/$id.packs" && ln -s "$DIRECTORY/$1" "$links" || return 1
	# A restore finds later removals of users in the newest backup, and withholds their files.
	[ "$latest" = "$DIRECTORY/$1" ] || ln -s "$latest" "$links" || return 1
	# shellcheck disable=SC2016 # for the inner shell
	{
		list_packs "$packs" "$1"
		# Packs may have been deleted to make room. The latest ones then take their place.
		list_packs "$packs" "$1" | are_all_present || list_packs "$packs" "${latest##*/}"
	} | sort -u | print_present | xargs -r sh -c 'ln -s "$@" "$0"' "$links/$id.packs" &&
		(cd "$links" && tar -chf - -- *)
}

case $1 in
run)
	rm -f "$DIRECTORY"/.incomplete-*
	write_metrics 0
	httpd -p 8080 -h "${METRICS%/*}" || exit 1
	while :; do
		if [ $(($(date +%s) - $(newest))) -ge "$BACKUP_INTERVAL_SECONDS" ]; then
			back_up ''
		elif grep -q 'failed 1' "$METRICS"; then
			back_up "$(cat "$UNFINISHED" 2>/dev/null)"
		fi
		sleep "$RETRY_SECONDS"
	done
	;;
now) back_up '' ;;
files) file=${2-} && archive "${file##*/}" ;;
*) echo "usage: backup.sh run | now | files FILE" >&2 && exit 64 ;;
esac
