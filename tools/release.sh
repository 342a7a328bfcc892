#!/bin/sh
# Writes the release artifacts to DIRECTORY and tags this commit (doc/internals/releasing.md).
# tools/release.sh DIRECTORY
set -eu
cd "$(dirname "$0")/.."
directory=$1
build=$(realpath -m "${BUILD:-build}")
version=$(sed -n "s/^  version: '\(.*\)',$/\1/p" meson.build)
machine=$(dpkg --print-architecture)

fail() {
	echo "release: $*" >&2
	exit 1
}

[ -z "$(git status --porcelain)" ] || fail "there are changes that are not committed"
! git rev-parse -q --verify "refs/tags/v$version" >/dev/null ||
	fail "v$version is already tagged: set the next version in meson.build and CHANGELOG.md"
grep -qE "^## $version \([0-9]{4}-[0-9]{2}-[0-9]{2}\)$" CHANGELOG.md ||
	fail "CHANGELOG.md needs a line \"## $version (YEAR-MONTH-DAY)\""

rm -rf "$directory"
mkdir -p "$directory"
git archive --prefix="erlmcp-$version/" -o "$directory/erlmcp-$version.tar.gz" HEAD
mv "$(tools/package.sh "$build/release" "$build/package")" "$directory/"
# The build context for `docker build -`.
python3 tools/image.py "$build/release" "$build/image/root.tar"
tar -czf "$directory/erlmcp-$version-image-$machine.tar.gz" -C "$PWD/deploy/docker" Dockerfile -C "$build/image" root.tar
(cd "$directory" && sha256sum erlmcp* >SHA256SUMS)
git tag -a "v$version" -m "erlmcp $version"
cat "$directory/SHA256SUMS"
echo "tagged v$version: push it with \`git push origin v$version\`"
