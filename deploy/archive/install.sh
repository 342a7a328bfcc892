#!/bin/sh
# Installs or upgrades the systemd service from the unpacked archive that contains this script.
#
# The layout is that of the Debian package. Settings and data are kept, and the service is neither
# started nor restarted. To uninstall, disable it and erlmcp-backup.timer, and remove /opt/erlmcp
# and the files named *erlmcp* in /usr/bin, /usr/share/doc, /usr/local/lib/systemd and
# /usr/local/share.
set -eu
umask 022
PATH=$PATH:/usr/sbin:/sbin
cd "$(dirname "$(realpath "$0")")"
prefix=/opt/erlmcp
units=/usr/local/lib/systemd/system

fail() {
	echo "install: $*" >&2
	exit 1
}

check_host() {
	[ "$(id -u)" = 0 ] || fail "installing the service needs root; without it, run bin/erlmcp from this directory"
	[ ! -e /usr/lib/systemd/system/erlmcp.service ] || fail "the erlmcp package is installed; upgrade or remove that instead"
	[ "$(dpkg-query -W -f '${db:Status-Status}' erlmcp 2>/dev/null)" != config-files ] ||
		fail "purging the removed erlmcp package would later delete /etc/erlmcp and /var/log/erlmcp; copy them, run dpkg --purge erlmcp, and restore them"
	for name in etc data log; do
		[ -L "$prefix/$name" ] || [ ! -e "$prefix/$name" ] ||
			fail "$prefix has its own $name directory; move $prefix elsewhere, and its settings and data to /etc/erlmcp and /var/lib/erlmcp"
	done
}

# Copy first, so that a full disk or an archive for another system leaves the installed version intact.
install_programs() {
	mkdir -p "$prefix"
	staging=$(mktemp -d "$prefix/.new.XXXXXX")
	trap 'rm -rf "$staging"' EXIT
	parts="lib bin releases scripts share"
	for name in $parts; do
		cp -RP "$name" "$staging/"
	done
	chmod -R u=rwX,go=rX "$staging"
	version=$("$staging/bin/erlmcp" version) || fail "these programs do not run here; check the architecture and the version of glibc"
	for name in $parts; do
		[ ! -e "$prefix/$name" ] || mv "$prefix/$name" "$staging/$name.old"
		mv "$staging/$name" "$prefix/"
	done
	for program in erlmcp erlmcp-admin; do
		ln -sf "$prefix/bin/$program" "/usr/bin/$program"
	done
	mkdir -p /usr/share/doc
	[ -e /usr/share/doc/erlmcp ] || ln -s "$prefix/share/doc/erlmcp" /usr/share/doc/
	(cd share && find man bash-completion zsh -type f -exec install -D -m 644 {} /usr/local/share/{} \;)
}

install_settings() {
	mkdir -p /etc/erlmcp
	for file in etc/vm.args etc/sys.config share/erlmcp/erlmcp.env; do
		[ -e "/etc/erlmcp/${file##*/}" ] || install -m 644 "$file" /etc/erlmcp/
	done
	[ -L "$prefix/etc" ] || ln -s /etc/erlmcp "$prefix/etc"
	[ -L "$prefix/data" ] || ln -s /var/lib/erlmcp "$prefix/data"
	[ -L "$prefix/log" ] || ln -s /var/log/erlmcp "$prefix/log"
}

install_service() {
	getent passwd erlmcp >/dev/null ||
		useradd --system --user-group --home-dir /var/lib/erlmcp --shell /usr/sbin/nologin erlmcp
	install -d -o erlmcp -g erlmcp -m 750 /var/lib/erlmcp /var/log/erlmcp
	mkdir -p /var/backups # the unit protects it only if it exists when the node starts
	chown root:erlmcp /etc/erlmcp/erlmcp.env
	chmod 640 /etc/erlmcp/erlmcp.env
	install -D -m 644 -t "$units" share/erlmcp/*.service share/erlmcp/*.timer
	# With SELinux, a copy has the label of its directory instead of the one for its path.
	! command -v restorecon >/dev/null || restorecon -R "$prefix" "$units"
	[ ! -d /run/systemd/system ] || systemctl daemon-reload
}

[ $# = 0 ] || fail "this script takes no arguments; it installs the systemd service in $prefix"
check_host
next="configure the cluster in /etc/erlmcp/erlmcp.env, then: systemctl enable --now erlmcp"
[ ! -e "$units/erlmcp.service" ] || next="to use it: systemctl restart erlmcp"
install_programs
install_settings
install_service
echo "installed $version in $prefix; $next"
