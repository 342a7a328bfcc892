#!/bin/sh
# Builds everything that a release publishes, for amd64 and arm64: tools/release/release-assets.sh TAG
#
# The files go to BUILD/assets, which exists only if they are complete. The tag does not have to exist
# yet, so a release can be rehearsed.
set -eu
cd "$(dirname "$0")/../.."
tag=$1
build=${BUILD:-build}
staging=$build/assets.new
version=$(sed -n "s/^  version: '\(.*\)',$/\1/p" meson.build)

fail() {
	echo "release-assets: $*" >&2
	exit 1
}

collect() { # architecture, its output directory
	make dist BUILD="$build" ARCH="$1" DIST_VERSION="$version" REQUIRE_UV=1
	[ -e "$2/erlmcp-$version-linux-$1.tar.gz" ] || fail "the $1 archive needs too new a glibc; build releases on Debian 12"
	cp "$2"/erlmcp* "$staging/"
}

rm -rf "$build/assets" "$staging"
[ "$tag" = "v$version" ] || fail "TAG is \"$tag\", but the version in meson.build needs TAG=v$version"
head=$(git rev-parse HEAD)
[ "$(git rev-parse -q --verify "refs/tags/$tag^{commit}" || echo "$head")" = "$head" ] ||
	fail "$tag is another commit; check it out"
[ -z "$(git status --porcelain)" ] || fail "there are changes that are not committed"
notes=$(awk -v version="$version" '/^## / { inside = $2 == version; next } inside' CHANGELOG.md)
[ -n "$notes" ] || fail "CHANGELOG.md has no section for $version"
[ "$(dpkg --print-architecture)" = amd64 ] || fail "only an amd64 machine can build for both architectures"

mkdir -p "$staging"
collect amd64 "$build/dist"
collect arm64 "$build/arm64/dist"
git archive --prefix="erlmcp-$version/" -o "$staging/erlmcp-$version.tar.gz" HEAD
printf '%s\n' "$notes" >"$staging/NOTES.md"
(cd "$staging" && sha256sum erlmcp* >SHA256SUMS)
mv "$staging" "$build/assets"
cat "$build/assets/SHA256SUMS"
