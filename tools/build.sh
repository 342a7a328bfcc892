#!/usr/bin/env bash
# Configures and builds one of the build directories that the Makefile lists: tools/build.sh KIND [OPTION]
#
# With --programs, it builds only what a cluster in the lab needs, and no C tests.
# With --long-tests, a release build includes the long unit tests.
# With WERROR=1, as in CI, a new build directory treats compiler warnings as errors.
set -euo pipefail
cd "$(dirname "$0")/.."
kind=$1
dir=${BUILD:-build}/$kind
programs=(src/cmd/erlmcp src/cmd/erlmcp-admin src/cmd/epmd src/cmd/erl)
# -g1 keeps the line numbers in sanitizer reports, and builds faster than full debug information.
sanitized=(-Dunit_tests=enabled -Dhold_points=true -Doptimization=1 -Ddebug=false -Dc_args=-g1)
options=()
targets=()

case $kind in
release) targets=("${programs[@]}" lab-programs sim/lin/lincheck sim/sim) ;;
demo)
	options=(-Dunit_tests=disabled -Doptimization=0 -Ddebug=false)
	targets=("${programs[@]}")
	;;
asan) options=("${sanitized[@]}" '-Db_sanitize=address,undefined' -Db_pie=false) ;;
checked) options=("${sanitized[@]}" '-Db_sanitize=address,undefined' -Db_pie=false -Draft_assertions=true) ;;
seeds)
	options=(-Draft_assertions=true)
	targets=(sim/sim)
	;;
tsan)
	options=("${sanitized[@]}" -Db_sanitize=thread)
	targets=("${programs[@]}" test/lab/erlmcp-events test/lab/freeze test/unit/lib/os/test_loop_thread)
	;;
clang)
	CC=clang-22
	options=(-Dunit_tests=enabled -Dhold_points=true -Ddebug=false)
	;;
fuzz)
	CC=clang-22
	options=(-Dfuzz=true '-Db_sanitize=address,undefined' -Db_lundef=false -Ddebug=false
		'-Dc_args=-g1 -fsanitize=fuzzer-no-link' -Draft_assertions=true)
	targets=(fuzzers)
	;;
coverage) # tools/coverage.sh explains the options
	CC=clang-22
	profile="'-fprofile-instr-generate=$(realpath -m "$dir")/profiles/%c%m.profraw'"
	options=(-Dunit_tests=enabled -Dhold_points=true -Dbuildtype=plain "-Dc_link_args=[$profile]"
		"-Dc_args=[$profile, '-fcoverage-mapping', '-fprofile-update=atomic', '-mllvm', '-runtime-counter-relocation']")
	;;
lint) # the linters need only the list of tests, and options that clang-tidy understands
	CC=clang-22
	targets=(build.ninja)
	;;
*)
	echo "build: unknown kind $kind" >&2
	exit 64
	;;
esac
[ "${2:-}" != --programs ] || targets=("${programs[@]}" lab-programs)
[ "$kind ${2:-}" != "release --long-tests" ] || targets+=(long-unit-programs)
[ -z "${CROSS_ROOT:-}" ] || options+=(--cross-file "$CROSS_ROOT/meson.ini")

CC=$(CC=${CC:-} tools/compiler.sh) || exit 69
export CC
for tool in meson ninja "${CC##*ccache }"; do
	command -v "${tool%% *}" >/dev/null || {
		echo "build: $tool is not installed: make deps, or make deps-system for Clang (as root or with sudo)" >&2
		exit 69
	}
done
compiler_version=$($CC --version)

# Set the directory up, or give an existing one the current options.
configure() {
	if [ ! -e "$dir/build.ninja" ]; then
		meson setup "$dir" "${options[@]}" ${WERROR:+--werror}
	else
		# Meson rejects an option that is newer than the directory until it has regenerated it.
		ninja -C "$dir" build.ninja && meson setup --reconfigure "$dir" "${options[@]}"
	fi
}

# Reduce Ninja's line for each file to one for each tenth of the work, and keep all other output.
show_progress() {
	local line tenths shown=-1
	while IFS= read -r line; do
		if [[ $line =~ ^\[([0-9]+)/([0-9]+)\] ]]; then
			tenths=$((10 * BASH_REMATCH[1] / BASH_REMATCH[2]))
			if ((tenths != shown && BASH_REMATCH[2] >= 10)); then
				echo "build: compiling $dir, step ${BASH_REMATCH[1]} of ${BASH_REMATCH[2]}"
				shown=$tenths
			fi
		elif [[ $line != "ninja: Entering directory"* && $line != "ninja: no work to do." ]]; then
			echo "$line"
		fi
	done
}

# Meson never changes the compiler of a directory.
if [ -e "$dir/build.ninja" ] && [ "$(cat "$dir/compiler" 2>/dev/null)" != "$compiler_version" ]; then
	rm -rf "$dir"
fi
mkdir -p "$dir"
echo "$compiler_version" >"$dir/compiler"
case ${options[*]} in
*raft_assertions*) tools/deps/static-libraries.sh --raft-source ;;
*) tools/deps/static-libraries.sh ;;
esac
if [ ! -e "$dir/build.ninja" ] || [ "$(cat "$dir/options" 2>/dev/null)" != "${options[*]}" ]; then
	echo "build: configuring $dir"
	configure >"$dir/setup.log" 2>&1 || {
		tail -n 20 "$dir/setup.log" >&2
		exit 1
	}
	echo "${options[*]}" >"$dir/options"
fi
NINJA_STATUS='[%f/%t] ' ninja -C "$dir" -j "${JOBS:-2}" "${targets[@]}" | show_progress
# Short paths for tools that are run manually.
if [ "$kind" = release ]; then
	ln -sfn release/sim/sim "${BUILD:-build}/sim"
	ln -sfn release/sim/lin/lincheck "${BUILD:-build}/lincheck"
	ln -sfn release/src/cmd/erlmcp "${BUILD:-build}/erlmcp"
	ln -sfn release/src/cmd/erlmcp-admin "${BUILD:-build}/erlmcp-admin"
fi
