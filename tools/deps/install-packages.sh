#!/bin/sh
# Installs Debian packages without starting or enabling their services: install-packages.sh PACKAGE...
#
# Run by ensure.sh, as root. The tests start their own servers, so a packaged one would only listen on
# the host's addresses for no purpose. Services of packages that were already installed are not
# touched.
set -eu
PATH=$PATH:/usr/sbin:/sbin
policy=/usr/sbin/policy-rc.d # consulted by packages before they start a service
marker="# Added by erlmcp while it installs packages."

installed_packages() {
	dpkg-query -W -f '${db:Status-Status} ${binary:Package}\n' |
		awk '$1 != "not-installed" && $1 != "config-files" { print $2 }'
}

# The policy applies only to this installation, so it is harmless if a kill leaves it behind. An
# administrator's own policy is kept.
deny_service_starts() {
	[ ! -e "$policy" ] || return 0
	# shellcheck disable=SC2016 # expanded by the policy
	printf '#!/bin/sh\n%s\n[ -z "$ERLMCP_INSTALLING" ] || exit 101\n' "$marker" >"$policy"
	chmod 755 "$policy"
}

# Remove the links that enable a systemd unit. That works without systemctl, and upgrades of the
# package respect it.
disable_unit() {
	links=$(find /etc/systemd/system /etc/systemd/user -type l -lname "*/$1" 2>/dev/null) || :
	[ -n "$links" ] || return 0
	echo "deps: disabling $1"
	echo "$links" | xargs -d '\n' rm -f
	[ ! -d /run/systemd/system ] || systemctl stop "$1" 2>/dev/null || :
}

disable_init_script() {
	disable_unit "$1.service"
	update-rc.d "$1" disable </dev/null >/dev/null 2>&1 || :
}

disable_new_services() {
	installed_packages | grep -vxF "$before" | xargs -r dpkg-query -L | while IFS= read -r file; do
		[ -f "$file" ] || continue
		case $file in
		*/lib/systemd/system/* | */lib/systemd/user/*) disable_unit "${file##*/}" ;;
		/etc/init.d/*) disable_init_script "${file##*/}" ;;
		esac
	done
}

# This must complete even if the terminal or the reader of the output has gone.
finish() {
	set +e
	trap '' INT TERM HUP PIPE
	disable_new_services
	! grep -sqxF "$marker" "$policy" || rm -f "$policy"
}

before=$(installed_packages)
trap finish EXIT
trap 'exit 130' INT TERM HUP PIPE
deny_service_starts
# NEEDRESTART_SUSPEND keeps Ubuntu from restarting the services that use an upgraded library.
# Nobody sees dpkg's questions, so it keeps edited configuration files. A new system often holds
# dpkg's lock for its automatic updates.
LC_ALL=C ERLMCP_INSTALLING=1 DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 \
	apt-get -q install -y --no-install-recommends --no-remove -o DPkg::Lock::Timeout=600 \
	-o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
