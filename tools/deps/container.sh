#!/bin/sh
# Installs the image's packages and, if docker is unavailable, a container engine. If that fails,
# the container tests are skipped.
cd "$(dirname "$0")/../.." || exit 1
skip="deps: the container tests will be skipped"

tools/deps/ensure.sh tools/deps/packages-image.txt || {
	echo "$skip" >&2
	exit 0
}
if docker info >/dev/null 2>&1 && docker compose version >/dev/null 2>&1; then
	exit 0
fi
tools/deps/ensure.sh tools/deps/packages-containers.txt || echo "$skip" >&2
