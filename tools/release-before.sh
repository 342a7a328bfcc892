#!/bin/sh
# Builds the previous release from its tag and prints the path of its erlmcp binary.
# Exits with 77 if there is no previous release.
#
# It is built once, in build/before.
set -eu
cd "$(dirname "$0")/.."
version=$(sed -n "s/^  version: '\(.*\)',$/\1/p" meson.build)
tag=$(git tag --list 'v[0-9]*' --merged HEAD --sort=-version:refname 2>/dev/null | grep -vxF "v$version" | head -n 1)
if [ -z "$tag" ]; then
	echo "no release before $version has a tag" >&2
	exit 77
fi

place=$(realpath -m "${BUILD:-build}")/before/$tag
program=$place/build/src/cmd/erlmcp
if [ ! -x "$program" ]; then
	rm -rf "$place"
	mkdir -p "$place"
	{
		git archive "$tag" | tar -x -C "$place"
		meson setup "$place/build" "$place"
		ninja -C "$place/build" src/cmd/erlmcp
	} >"$place.log" 2>&1 || {
		tail -n 20 "$place.log" >&2
		exit 1
	}
fi
echo "$program"
