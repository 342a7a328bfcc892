#!/bin/sh
# Saves backups of the cluster as TIME-CLUSTER_ID.backup, and serves metrics about them:
# backup.sh run|now
set -u

DIRECTORY=${BACKUP_DIRECTORY:-/backups}
METRICS=${TMPDIR:-/tmp}/www/metrics.txt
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

save() {
	# The cookie is read each time, to follow a rotation. The dot protects trailing white space.
	cookie_file=$BACKUP_COOKIE_FILE.rotated
	[ -e "$cookie_file" ] || cookie_file=$BACKUP_COOKIE_FILE
	cookie=$(cat "$cookie_file" && echo .) || return 1
	incomplete=$DIRECTORY/.incomplete-$$
	for node in $(echo "$ERLMCP_SEED_NODES" | tr , ' '); do
		summary=$(ERLANG_COOKIE=${cookie%.} erlmcp-admin backup fetch "$incomplete" "$node") || continue
		cluster=$(echo "$summary" | sed -n 's/^cluster  *//p')
		file=$DIRECTORY/$(date -u +%Y%m%dT%H%M%SZ)-$cluster.backup
		mv "$incomplete" "$file" && sync "$DIRECTORY" && delete_old "$cluster" && echo "$file"
		return
	done
	echo "backup.sh: no backup was saved" >&2
	return 1
}

back_up() {
	save
	failed=$(($? != 0))
	write_metrics "$failed"
	return "$failed"
}

case $1 in
run)
	rm -f "$DIRECTORY"/.incomplete-*
	write_metrics 0
	httpd -p 8080 -h "${METRICS%/*}" || exit 1
	while :; do
		if [ $(($(date +%s) - $(newest))) -ge "$BACKUP_INTERVAL_SECONDS" ] || grep -q 'failed 1' "$METRICS"; then
			back_up
		fi
		sleep "$RETRY_SECONDS"
	done
	;;
now) back_up ;;
*) echo "usage: backup.sh run|now" >&2 && exit 64 ;;
esac
