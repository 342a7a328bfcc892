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
# ID, so it cannot displace the backups of the lost one.
delete_old() { # cluster ID
	printf '%s\n' "$DIRECTORY"/*-"$1".backup | sort -r | tail -n "+$((BACKUP_KEEP + 1))" | xargs rm -f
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

# The first line of a list names its backup, and the others name packs. Older packs may have been
# deleted to make room, so the latest ones are added in their place.
list_files() { # name of a backup
	echo "$1"
	packs=${1##*-}
	packs=${packs%.backup}.packs
	latest=$(printf '%s\n' ./*-"${1##*-}" | tail -n 1)
	lists=$1
	tail -qn +2 "$packs/$1".*.list 2>/dev/null | while read -r pack; do
		[ -e "$packs/$pack" ] || exit 1
	done || lists="$1 ${latest#./}"
	for backup in $lists; do
		for list in "$packs/$backup".*.list; do
			[ -e "$list" ] || continue
			echo "$list"
			tail -n +2 "$list" | while read -r pack; do
				[ ! -e "$packs/$pack" ] || echo "$packs/$pack"
			done
		done
	done | sort -u
}

archive() { # name of a backup
	cd "$DIRECTORY" || return 1
	[ -f "$1" ] || { echo "backup.sh: $DIRECTORY has no backup named $1" >&2 && return 1; }
	list_files "$1" | tar -cf - -T -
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
