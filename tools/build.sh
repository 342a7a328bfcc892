#!/bin/sh
# Configures (once) and builds one of the build directories: tools/build.sh release|asan|clang|tsan|fuzz|lint
#
# With WERROR=1, as in CI, a new build directory treats compiler warnings as errors.
set -eu
cd "$(dirname "$0")/.."
kind=$1
targets=
hold_points=
dir=${BUILD:-build}/$kind

case $kind in
release | lint) set -- ;;
# -g1 keeps the line numbers in sanitizer reports, and builds faster than full debug information.
asan) set -- -Dunit_tests=enabled -Db_sanitize=address,undefined -Doptimization=1 -Ddebug=false -Dc_args=-g1 ;;
clang) set -- -Dunit_tests=enabled ;;
tsan) set -- -Dunit_tests=enabled -Db_sanitize=thread -Doptimization=1 -Ddebug=false -Dc_args=-g1 ;;
fuzz)
	set -- -Dfuzz=true -Db_sanitize=address,undefined -Db_lundef=false \
		-Ddebug=false -Dc_args='-g1 -fsanitize=fuzzer-no-link'
	;;
*)
	echo "build: unknown kind $kind" >&2
	exit 64
	;;
esac
case $kind in
asan | clang | tsan) hold_points=-Dhold_points=true ;;
esac
case $kind in
clang | fuzz) export CC=clang ;;
esac
[ -z "${CROSS_ROOT:-}" ] || set -- "$@" --cross-file "$CROSS_ROOT/meson.ini"

for tool in meson ninja "${CC:-cc}"; do
	command -v "$tool" >/dev/null || {
		echo "build: $tool is not installed: make deps, or make deps-system for Clang (as root or with sudo)" >&2
		exit 69
	}
done
# Meson finds ccache by itself only when CC is not set.
if [ "${CC:-}" = clang ] && command -v ccache >/dev/null; then
	CC='ccache clang'
fi

setup_failed() {
	tail -n 20 "$dir/setup.log" >&2
	exit 1
}

mkdir -p "$dir"
tools/deps/libraft.sh
if [ ! -e "$dir/build.ninja" ]; then
	meson setup "$dir" "$@" ${hold_points:+"$hold_points"} ${WERROR:+--werror} >"$dir/setup.log" 2>&1 || setup_failed
elif [ -n "$hold_points" ] && ! grep -q -e -DHOLD_POINTS "$dir/build.ninja"; then
	# Meson rejects an option that is newer than the directory until it has regenerated it.
	{ ninja -C "$dir" build.ninja && meson setup --reconfigure "$dir" "$hold_points"; } >"$dir/setup.log" 2>&1 || setup_failed
fi
case $kind in
release) targets='src/cmd/erlmcp src/cmd/erlmcp-admin src/cmd/epmd src/cmd/erl lab-programs sim/lin/lincheck sim/sim' ;;
tsan) targets='src/cmd/erlmcp src/cmd/erlmcp-admin src/cmd/epmd src/cmd/erl test/lab/erlmcp-events test/lab/freeze test/unit/lib/os/test_loop_thread' ;;
fuzz) targets=fuzzers ;;
lint) targets=build.ninja ;; # the linters need only the list of tests
esac
# shellcheck disable=SC2086 # a list of words
ninja -C "$dir" -j "${JOBS:-2}" --quiet $targets
# Short paths for tools that are run manually.
if [ "$kind" = release ]; then
	ln -sfn release/sim/sim "${BUILD:-build}/sim"
	ln -sfn release/sim/lin/lincheck "${BUILD:-build}/lincheck"
	ln -sfn release/src/cmd/erlmcp "${BUILD:-build}/erlmcp"
	ln -sfn release/src/cmd/erlmcp-admin "${BUILD:-build}/erlmcp-admin"
fi
