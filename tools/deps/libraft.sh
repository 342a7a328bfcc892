#!/bin/sh
# Unpacks the static library of libraft into BUILD/libraft, where meson.build looks for it.
#
# The package comes from the machine's own APT sources or from their backports. If no package has
# the required version, Meson builds the library from source instead (subprojects/raft.wrap).
set -eu
cd "$(dirname "$0")/../.."
. tools/deps/private-apt.sh

version=$(sed -n 's/^directory = raft-//p' subprojects/raft.wrap)
target=${BUILD:-build}/libraft

download() {
	offered=$(private_apt apt-cache madison libraft-dev 2>>"$scratch/log" |
		awk -v prefix="$version-" 'index($3, prefix) == 1 { print $3; exit }')
	[ -n "$offered" ] && (cd "$scratch" && private_apt apt-get -q download "libraft-dev=$offered" >>log 2>&1)
}

unpack() {
	dpkg-deb -x "$scratch"/libraft-dev_*.deb "$scratch/root"
	cp -r "$scratch/root/usr/include" "$scratch/root/usr/share/doc/libraft-dev/copyright" "$target/"
	# The library comes last and appears atomically, because its presence marks a complete directory.
	cp "$scratch"/root/usr/lib/*/libraft.a "$target/libraft.a.new"
	mv "$target/libraft.a.new" "$target/libraft.a"
	echo "deps: unpacked libraft $offered in $target"
}

if [ -e "$target/libraft.a" ] || [ -d "subprojects/raft-$version" ] || ! command -v apt-get >/dev/null; then
	exit 0
fi
if [ -n "${CROSS_ROOT:-}" ]; then
	prepare_apt "$(tools/release/target.py architecture)"
else
	prepare_apt "$(dpkg --print-architecture)" # Python may not be installed yet
fi
mkdir -p "$target"
echo "deps: downloading libraft $version"

codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release | tr -d '"')
for edit in "" "s/([[:space:]])($codename|(old)*stable)([[:space:]]|\$)/\\1$codename-backports\\4/"; do
	use_sources "$edit"
	if download; then
		unpack
		exit 0
	fi
done
print_apt_errors
echo "deps: could not get libraft $version from APT, so the build will download and compile its source"
