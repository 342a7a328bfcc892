#!/bin/sh
# Builds a container image with the `docker` command:
# tools/image.sh [--nodejs] DIRECTORY-OF-root.tar [TAG]
#
# The default tags are latest and the version. --nodejs adds Node.js to the base image of the same
# tag, and appends -nodejs to the tags.
#
# Uses the legacy builder, which needs no plugin and also works with podman.
set -eu
cd "$(dirname "$0")/.."
version=$(sed -n "s/^  version: '\(.*\)',$/\1/p" meson.build)
file=deploy/docker/Dockerfile
kind=
if [ "$1" = --nodejs ]; then
	file=deploy/docker/nodejs/Dockerfile
	kind=-nodejs
	shift
fi
context=$1
tag=${2:-$version}
latest=${2:-latest}
set --
[ -z "$kind" ] || set -- --build-arg "VERSION=$tag"

if ! docker info >/dev/null 2>&1; then
	echo "image: docker cannot reach a container engine; $context/root.tar can be imported by hand" >&2
	exit 1
fi
DOCKER_BUILDKIT=0 docker build -q -f "$file" "$@" -t "erlmcp:$tag$kind" -t "erlmcp:$latest$kind" "$context"
