#!/bin/sh
# Writes the release artifacts to DIRECTORY, tags this commit and records it in tools/releases.txt
# (doc/internals/releasing.md).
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

# Write the archive of the base image, with the Dockerfile and layer of a variant if given.
archive_image() { # tag suffix [DOCKERFILE LAYER]
	suffix=$1
	shift
	python3 -B tools/image_archive.py "$directory/erlmcp-$version-image$suffix-$machine.tar.gz" \
		"erlmcp:$version$suffix" deploy/docker/Dockerfile "$build/image/root.tar" "$@"
}

[ -z "$(git status --porcelain)" ] || fail "there are changes that are not committed"
if cut -d ' ' -f 1 tools/releases.txt | grep -qxF "$version" || git rev-parse -q --verify "refs/tags/v$version" >/dev/null; then
	fail "$version is already released: set the next version in meson.build and CHANGELOG.md"
fi
grep -qE "^## $version \([0-9]{4}-[0-9]{2}-[0-9]{2}\)$" CHANGELOG.md ||
	fail "CHANGELOG.md needs a line \"## $version (YEAR-MONTH-DAY)\""
grep -qxF "version: $version" deploy/helm/erlmcp/Chart.yaml ||
	fail "the chart is not at version $version: run tools/chart.py --write"

rm -rf "$directory"
mkdir -p "$directory"
git archive --prefix="erlmcp-$version/" -o "$directory/erlmcp-$version.tar.gz" HEAD
mv "$(tools/package.sh "$build/release" "$build/package")" "$directory/"
# A chart package is an archive of the chart's directory, so this needs no helm.
git archive --prefix=erlmcp/ -o "$directory/erlmcp-$version.tgz" HEAD:deploy/helm/erlmcp
python3 -B tools/image.py "$build/release" "$build/image/root.tar"
archive_image ""
for variant in nodejs haproxy; do
	python3 -B "tools/image_$variant.py" "$build/image/$variant/root.tar"
	archive_image "-$variant" "deploy/docker/$variant/Dockerfile" "$build/image/$variant/root.tar"
done
(cd "$directory" && sha256sum erlmcp* >SHA256SUMS)
git tag -a "v$version" -m "erlmcp $version"
echo "$version $(git rev-parse HEAD)" >>tools/releases.txt
cat "$directory/SHA256SUMS"
echo "released $version: commit tools/releases.txt, and push the tag with \`git push origin v$version\`"
