#!/bin/sh
# Installs the oldest glibc that the relocatable archive supports in BUILD/glibc, from conda-forge.
# Without it, the tests that run the archive on that glibc are skipped.
set -eu
cd "$(dirname "$0")/../.."
directory=$(realpath -m "${BUILD:-build}/glibc")
version=$(sed -n 's/^GLIBC_BASELINE = "\(.*\)".*/\1/p' tools/release/archive.py)

tools/deps/ensure.sh tools/deps/packages-archive.txt tools/deps/packages-image.txt
[ ! -d "$directory/x86_64-conda-linux-gnu" ] || exit 0
timeout 600 micromamba create -q -y -p "$directory" -c conda-forge "sysroot_linux-64=$version" >/dev/null ||
	echo "deps: micromamba could not install glibc $version, so some tests of the archive will be skipped" >&2
