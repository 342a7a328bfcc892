#!/bin/sh
# Saves a backup of the local node as BACKUP_DIRECTORY/TIME-CLUSTER_ID.backup, and keeps the newest
# BACKUP_KEEP backups of that cluster. The packs of the node's homes go to CLUSTER_ID.packs in the same
# directory. erlmcp-backup.service runs this script.
set -eu
umask 077
admin=$(dirname "$0")/../bin/erlmcp-admin
# The node reports this file's modification time as erlmcp_last_backup_timestamp_seconds. Its line
# tells `user remove` how long backups are kept: BACKUP_KEEP, and the seconds between two backups or 0.
stamp=$ERLMCP_DATA_DIR/last-backup
# The node's unit does not let it write to the backup directory.
written=$ERLMCP_DATA_DIR/scheduled.backup
incomplete=$BACKUP_DIRECTORY/.incomplete-$(uname -n)

fail() {
	echo "no backup was saved: $*" >&2
	exit 1
}

remove_temporary_files() {
	rm -f "$written" "$incomplete"
}

# A cluster that bootstrapped on empty disks has a new ID, so it cannot displace the backups of the
# lost one. The new backup is kept even if the clock was set back.
delete_old() { # cluster ID, name of the new backup
	cd "$BACKUP_DIRECTORY"
	printf '%s\n' ????????T??????Z-"$1".backup | grep -vxF "$2" | sort -r | tail -n "+$BACKUP_KEEP" | xargs rm -f --
}

# The median is not affected by an occasional backup out of turn, or by downtime.
print_interval() { # cluster ID
	stat -c %Y "$BACKUP_DIRECTORY"/*-"$1".backup | sort -n | awk 'NR > 1 { print $1 - last } { last = $1 }' |
		sort -n | awk '{ gap[NR] = $1 } END { print gap[int(NR / 2) + 1] + 0 }'
}

[ -e "$stamp" ] || touch -d @0 "$stamp"
case $BACKUP_KEEP in
'' | 0* | *[!0-9]*) fail "BACKUP_KEEP is \"$BACKUP_KEEP\"; it must be a number, at least 1" ;;
esac
# The unit has private copies of the first two, in which no subdirectory exists. The node's unit empties
# the third when it stops.
case $(realpath -m "$BACKUP_DIRECTORY") in
/tmp | /var/tmp | /dev/shm | /dev/shm/*) fail "backups in $BACKUP_DIRECTORY would be deleted; set BACKUP_DIRECTORY to a directory in /var/backups" ;;
esac
[ -w "$BACKUP_DIRECTORY" ] || fail "$BACKUP_DIRECTORY must be a directory that the user $(id -un) can write to"
trap remove_temporary_files EXIT
remove_temporary_files

result=$("$admin" backup "$written" 2>&1) || fail "$result"
mv "$written" "$incomplete"
summary=$("$admin" backup verify "$incomplete" 2>&1) || fail "$summary"
cluster=$(echo "$summary" | sed -n 's/^cluster  *//p')
name=$(date -u +%Y%m%dT%H%M%SZ)-$cluster.backup
sync "$incomplete"
mv "$incomplete" "$BACKUP_DIRECTORY/$name"
sync "$BACKUP_DIRECTORY"
echo "saved $BACKUP_DIRECTORY/$name"
(delete_old "$cluster" "$name")

# A failure leaves the backup in place, and the stamp old, so that it raises the alert.
"$admin" backup packs "$BACKUP_DIRECTORY/$name"
echo "$BACKUP_KEEP $(print_interval "$cluster")" >"$stamp"
