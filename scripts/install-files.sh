#!/bin/sh
# Installs files that `erlmcp init` has written, on the host that they are for. Run it as root:
#
#     tar -C DEPLOYMENT -chf - FILE_OR_DIRECTORY... | install-files.sh [--force]
#
# The files in HOST/ go to /etc/erlmcp, and those in haproxy/ to /etc/haproxy, after which HAProxy is
# reloaded. The node is not started or restarted. Without --force, nothing is installed if that would
# overwrite an edit that was made on this host.
set -euf
umask 022
PATH=$PATH:/usr/sbin:/sbin
scripts=$(dirname "$(realpath "$0")")
# The files as they were installed, in the format of dpkg's conffiles: a path and an MD5 sum per line.
RECORD=/etc/erlmcp/.installed
DROP_IN=/etc/systemd/system/erlmcp.service.d/mcp-servers.conf

fail() {
	echo "install-files: $*" >&2
	exit 1
}

# If SSH drops, the output fails. A rerun would not know that a reload is still due.
say() { (echo "$*") || :; }

checksum() { md5sum <"$1" | cut -d ' ' -f 1; }

destination() {
	case $1 in
	haproxy/*) echo "/etc/$1" ;;
	*) echo "/etc/erlmcp/${1#*/}" ;;
	esac
}

is_unedited() {
	grep -q '^[[:space:]]*[^#[:space:]]' "$1" || return 0
	{
		[ ! -e $RECORD ] || cat $RECORD
		# shellcheck disable=SC2016
		dpkg-query --show --showformat '${Conffiles}\n' haproxy 2>/dev/null
	} | grep -qF "$1 $(checksum "$1")"
}

check_file() {
	target=$(destination "$1")
	case $1 in
	*/data/*) fail "${1%%/*}/data has a node's state, which the service would not use; see doc/operations/backups.md" ;;
	haproxy/*) command -v haproxy >/dev/null || fail "HAProxy is not installed; install the package haproxy" ;;
	"$host"/*) ;;
	*) fail "$1 does not belong on this host, whose files are in $host/" ;;
	esac
	if $force || [ ! -e "$target" ] || cmp -s "$1" "$target" || is_unedited "$target"; then return; fi
	echo "install-files: $target has been changed on this host, and differs from the deployment's $1" >&2
	has_edits=true
}

# install_file FILE GROUP MODE
install_file() {
	target=$(destination "$1")
	# By its time, a restored node tells an old servers or rules file from an edited one.
	install -D -p -g "$2" -m "$3" "$1" "$target.new"
	sync "$target.new"
	mv "$target.new" "$target"
	{
		grep -svF "$target " $RECORD || :
		echo "$target $(checksum "$1")"
	} | install -m 600 /dev/stdin $RECORD.new
	mv $RECORD.new $RECORD
	say "Installed $target"
}

install_balancer() {
	mkdir .check
	cp -R /etc/haproxy/. haproxy/. .check
	report=$(haproxy -c -f .check/haproxy.cfg 2>&1) || fail "nothing was installed, because HAProxy rejects the files: $report"
	echo "$report" | grep -F '[WARNING]' >&2 || :
	for file in $(find haproxy -type f | sort); do install_file "$file" root 600; done
	systemctl reload-or-restart haproxy
	say "Reloaded HAProxy"
}

install_node() {
	for file in $(find "$host" -type f ! -path "$host/log/*" | sort); do install_file "$file" erlmcp 640; done
	[ -e "$host/erlmcp.env" ] || return 0
	[ -e /etc/erlmcp/log ] || ln -s /var/log/erlmcp /etc/erlmcp/log
	[ -e $DROP_IN ] || install -D -m 644 "$scripts/lib/erlmcp-mcp-servers.conf" $DROP_IN
	systemctl daemon-reload
	report=$(cd / && runuser -u erlmcp -- "$scripts/../bin/erlmcp" validate 2>&1) ||
		fail "correct these errors before you start or restart the node:$(printf '\n%s' "$report")"
	# After the first day, warnings would be about servers and rules that `apply` may have replaced.
	[ -e /var/lib/erlmcp/identity ] || grep -qx ERLMCP_JOIN=voter "$host/erlmcp.env" || echo "$report"
}

case $* in
'') force=false ;;
--force) force=true ;;
*) fail "usage: tar -C DEPLOYMENT -chf - FILE... | $0 [--force]" ;;
esac
[ "$(id -u)" = 0 ] || fail "installing the files needs root"
[ -d /etc/erlmcp ] || fail "the service is not installed; install erlmcp's package or archive"
[ ! -t 0 ] || fail "expected a tar archive on standard input"

staging=$(mktemp -d)
trap 'rm -rf "$staging"' EXIT
cd "$staging"
tar -xf - --no-same-owner
[ -z "$(find . -name '*[[:space:]]*')" ] || fail "the files' names must not contain spaces"
[ -z "$(find . ! -type f ! -type d)" ] || fail "the archive has links or special files; give tar the option -h"
# A host that is already configured accepts only its own directory.
host=$({
	cat /etc/erlmcp/erlmcp.env
	find . -maxdepth 2 -name erlmcp.env -exec cat {} +
} | sed -n 's/^ERLMCP_NODE_NAME=.*@\([A-Za-z0-9.-]*\).*/\1/p' | head -n 1)
[ -n "$host" ] || fail "this host has no node yet; install its whole directory"
has_edits=false
for file in $(find . -type f -printf '%P\n' | sort); do check_file "$file"; done
! $has_edits || fail "nothing was installed. Make all of these changes in the deployment too, and repeat the tar command with --force at its end"
# HAProxy comes first, because the node's public.pem must not be newer than what clients see.
[ ! -d haproxy ] || install_balancer
[ ! -d "$host" ] || install_node
