#!/bin/sh
# Writes the Debian package, the relocatable archive, the images and the chart of the working tree, with
# debug symbols, checksums and bills of materials. Needs neither a container engine nor helm:
# tools/release/dist.sh BUILD_DIR DIRECTORY [VERSION]
#
# DIRECTORY is replaced, and its file VERSION holds the version. Only a release's own commit gets the
# plain version by default. Others get one like 0.12.0-dev.812.g1a2b3c4d, from the number of commits
# and the commit's ID, followed by a digest of any uncommitted changes.
set -eu
cd "$(dirname "$0")/../.."
build=$1
directory=$2
base=$(sed -n "s/^  version: '\(.*\)',$/\1/p" meson.build)

uncommitted_changes() {
	git diff HEAD
	git ls-files -z --others --exclude-standard | xargs -0r sha256sum -- 2>&1
}

# A copy of the repository may lack the tags. A later commit has the release in tools/release/releases.txt.
is_release_commit() {
	git tag --points-at HEAD | grep -qxF "v$base" ||
		git log --all --format=%h -S "$base $(git rev-parse HEAD)" -- tools/release/releases.txt | grep -q .
}

default_version() {
	if [ ! -e .git ]; then
		echo "$base-dev"
		return
	fi
	snapshot=$base-dev.$(git rev-list --count HEAD).g$(git rev-parse --short=8 HEAD)
	if [ -n "$(git status --porcelain)" ]; then
		echo "$snapshot.dirty-$(uncommitted_changes | sha256sum | cut -c 1-8)"
	elif is_release_commit; then
		echo "$base"
	else
		echo "$snapshot"
	fi
}

# dpkg sorts ~ before the release of the same number, and + after it.
package_version() {
	separator='~'
	! grep -q "^$base " tools/release/releases.txt || separator=+
	echo "$version" | sed "s/-/$separator/; s/-/./g"
}

# Write the archive of a stage of the Dockerfile.
archive_image() { # TAG_SUFFIX STAGE LAYER...
	suffix=$1
	shift
	python3 -B tools/release/image_archive.py "$directory/erlmcp-$version-image$suffix-$machine.tar" \
		"erlmcp:$version$suffix" "$@"
}

version=${3:-$(default_version)}
scratch=$directory/scratch
rm -rf "$directory"
mkdir -p "$scratch"
package=$(tools/release/package.sh "$build" "$scratch/package" "$(package_version)")
mv "$package" "$directory/"
machine=$(tools/release/target.py architecture)
python3 -B tools/release/archive.py "$build" "$directory" "$version" >/dev/null
tools/release/symbols.sh "$build" "$directory" "$version" >/dev/null
tools/release/chart.sh "$directory" "$version" >/dev/null
python3 -B tools/release/image.py "$build" "$scratch/base.tar"
archive_image "" base "$scratch/base.tar"
for variant in nodejs haproxy; do
	[ -z "${CROSS_ROOT:-}" ] || break # their programs come from this machine
	if [ "$variant" = nodejs ] && ! python3 -B tools/release/image_nodejs.py --check; then
		[ -z "${REQUIRE_UV:-}" ] || exit 1 # a release has every image
		echo "dist: WARNING: leaving out the image erlmcp:$version-nodejs" >&2
		continue
	fi
	python3 -B "tools/release/image_$variant.py" "$scratch/$variant.tar"
	archive_image "-$variant" "$variant" "$scratch/base.tar" "$scratch/$variant.tar"
done
rm -rf "$scratch"
python3 -B tools/release/sbom.py "$version" "$directory"/*.deb "$directory"/*.tar.gz "$directory"/*.tar
echo "$version" >"$directory/VERSION"
(cd "$directory" && sha256sum erlmcp* >SHA256SUMS)
ls -1 "$directory"/erlmcp*
