#!/bin/sh
# Builds the previous release from its commit in tools/release/releases.txt and prints the path of its erlmcp
# binary. Exits with 77 if there is no previous release, or if the commit is not available.
#
# It is built once, in build/before, after installing the packages that it needs. Arguments name
# further programs to build, such as erlmcp-admin. RELEASE selects an older release.
set -eu
cd "$(dirname "$0")/../.."
version=$(sed -n "s/^  version: '\(.*\)',$/\1/p" meson.build)
release=$(awk -v current="$version" -v wanted="${RELEASE:-}" \
	'/^[0-9]/ && (wanted == "" ? $1 != current : $1 == wanted) { last = $0 } END { print last }' tools/release/releases.txt)
if [ -z "$release" ]; then
	echo "tools/release/releases.txt lists no release before $version" >&2
	exit 77
fi
commit=${release#* }
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
	echo "commit $commit of release ${release% *} is missing from this copy of the repository" >&2
	exit 77
fi

place=$(realpath -m "${BUILD:-build}")/before/$commit
program=$place/build/src/cmd/erlmcp
fail() {
	tail -n 20 "$place.log" >&2
	exit 1
}

# Releases up to 0.4.0 expect an installed libraft: the build asks pkg-config, and the image dpkg.
use_unpacked_libraft() {
	cat >"$place/raft.pc" <<-'END'
		Name: raft
		Description: the library that tools/deps/libraft.sh unpacked
		Version: 0.22.1
		Requires: libuv liblz4
		Libs: -L${pcfiledir}/../../libraft -lraft
		Cflags: -isystem${pcfiledir}/../../libraft/include
	END
	[ ! -e "$place/tools/image.py" ] || sed -i '/^ *check_libraft()$/d' "$place/tools/image.py"
}

tools/deps/libraft.sh >&2
if [ ! -e "${BUILD:-build}/libraft/libraft.a" ]; then
	echo "release ${release% *} needs Debian's package of libraft, which this system does not offer" >&2
	exit 77
fi
mkdir -p "${place%/*}"
exec 9>"$place.lock"
flock 9
if [ ! -x "$program" ]; then
	echo "build: compiling release ${release% *} for the upgrade tests" >&2
	rm -rf "$place"
	mkdir -p "$place"
	{
		git archive "$commit" | tar -x -C "$place"
		# That release may need libraries that the current one no longer uses.
		packages=$place/tools/deps/packages.txt
		[ -e "$packages" ] || packages=$place/tools/packages.txt # up to 0.5.0
		grep -v '^libraft' "$packages" >"$place/needed.txt"
		tools/deps/ensure.sh "$place/needed.txt"
		use_unpacked_libraft
		ln -s ../../libraft "$place/libraft" # where 0.5.0 and later look for it
		meson setup "$place/build" "$place" -Dwerror=false -Dpkg_config_path="$place"
		ninja -C "$place/build" src/cmd/erlmcp
	} >"$place.log" 2>&1 || fail
fi
for other; do
	[ -x "${program%/*}/$other" ] || ninja -C "$place/build" "src/cmd/$other" >>"$place.log" 2>&1 || fail
done
echo "$program"
