#!/bin/sh
# Unpacks the static library of libraft into BUILD/libraft, where meson.build looks for it.
#
# The package comes from the machine's own APT sources or from their backports. APT runs with private
# state, so this needs no root and changes nothing on the host. If no package has the required
# version, Meson builds the library from source instead (subprojects/raft.wrap).
set -eu
cd "$(dirname "$0")/.."

version=$(sed -n 's/^directory = raft-//p' subprojects/raft.wrap)
target=${BUILD:-build}/libraft

private_apt() {
	program=$1
	shift
	"$program" -c "$scratch/apt.conf" "$@"
}

# copy_sources [SED_SCRIPT] makes an edited copy of the machine's sources the only ones.
copy_sources() {
	rm -rf "$scratch/sources"
	mkdir "$scratch/sources"
	for file in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; do
		[ ! -r "$file" ] || sed -E "${1:-}" "$file" >"$scratch/sources/$(echo "$file" | tr / _)"
	done
}

download() {
	# Sources that are unreachable, or that have no backports, do not matter.
	private_apt apt-get -q update >>"$scratch/log" 2>&1 || :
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
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
trap 'exit 130' INT TERM HUP
mkdir -p "$target" "$scratch/lists/partial" "$scratch/cache"
cat >"$scratch/apt.conf" <<END
Dir::Etc::sourcelist "/dev/null";
Dir::Etc::sourceparts "$scratch/sources";
Dir::State::Lists "$scratch/lists";
Dir::State::status "/dev/null";
Dir::Cache "$scratch/cache";
Debug::NoLocking "true";
APT::Sandbox::User "$(id -un)";
Acquire::Languages "none";
#clear APT::Update;
END

codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release | tr -d '"')
for edit in "" "s/([[:space:]])($codename|(old)*stable)([[:space:]]|\$)/\\1$codename-backports\\4/"; do
	copy_sources "$edit"
	if download; then
		unpack
		exit 0
	fi
done
grep -E '^(E|Err):' "$scratch/log" >&2 || :
echo "deps: could not get libraft $version from APT, so the build will download and compile its source"
