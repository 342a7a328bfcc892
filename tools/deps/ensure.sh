#!/bin/sh
# Installs the missing packages of some lists, such as tools/deps/packages.txt: ensure.sh LIST...
#
# Needs neither a network nor root if all are installed. Never changes APT's configuration, and leaves
# no service enabled (install-packages.sh). Without APT, it only reports what is missing.
set -eu
cd "$(dirname "$0")/../.."
PATH=$PATH:/usr/sbin:/sbin

fail() {
	printf 'deps: %s\n' "$@" >&2
	exit 1
}

has_apt() {
	command -v apt-get >/dev/null && command -v dpkg-query >/dev/null
}

# Succeed if one of the alternatives in "a|b" is installed.
is_installed() {
	# shellcheck disable=SC2046 # a list of words
	dpkg-query -W -f '${db:Status-Status}\n' $(echo "$1" | tr '|' ' ') 2>/dev/null | grep -qx installed
}

# Succeed if a probe finds what a package provides. See packages.txt for the syntax.
is_present() {
	case $1 in
	program:*) command -v "${1#*:}" ;;
	library:*) pkg-config --exists "$(echo "${1#*:}" | sed 's/>=/ >= /')" ;;
	header:*) echo "#include <${1#*:}>" | "${CC:-cc}" -E - ;;
	python:*) /usr/bin/python3 -c "import ${1#*:}" ;;
	*) false ;;
	esac >/dev/null 2>&1
}

# Print the lines of the lists whose package is missing.
missing() {
	sed -e '/^#/d' -e '/^$/d' "$@" | while read -r package probe reason; do
		if has_apt; then
			is_installed "$package" || echo "$package"
		else
			is_present "$probe" || printf '  %-22s %s %s\n' "$package" "$probe" "$reason"
		fi
	done
}

# Print the first of the alternatives in "a|b" that APT can install.
choose() {
	for name in $(echo "$1" | tr '|' ' '); do
		LC_ALL=C apt-cache policy "$name" 2>/dev/null | grep -q 'Candidate: [^(]' && break
	done
	echo "$name"
}

# Run a command as root, with its output in $log. The prompts and errors of sudo stay visible.
as_root() {
	set -- sh -c 'exec "$@" </dev/null 2>&1' sh "$@"
	[ "$(id -u)" = 0 ] || set -- sudo "$@"
	"$@" >>"$log"
}

wanted=$(missing "$@")
[ -n "$wanted" ] || exit 0
has_apt || fail "this system has no APT. Install the equivalents of these Debian packages, then try again:
$wanted"
names=$(echo "$wanted" | sed 's/|.*//' | xargs)
if [ "$(id -u)" != 0 ] && ! command -v sudo >/dev/null; then
	fail "packages are missing, and sudo is not installed. As root, run:" "apt-get install $names"
fi

echo "deps: installing these packages and their dependencies: $names"
log=$(mktemp -t erlmcp-apt.XXXXXX)
echo "deps: this can take a few minutes; APT's output is in $log meanwhile"
# An unrelated source may be unreachable. The installation fails if a needed one is.
as_root apt-get -q update || :
packages=$(for alternatives in $wanted; do choose "$alternatives"; done)
# shellcheck disable=SC2086 # a list of words
if ! as_root tools/deps/install-packages.sh $packages; then
	cat "$log" >&2
	fail "the installation failed. As root, run:" "apt-get install $names"
fi
sed -n -e 's/^[0-9]* upgraded, [0-9]* newly installed/deps: &/' -e 's/^\(deps: .*installed\), .*/\1/' -e '/^deps: /p' "$log"
rm "$log"
