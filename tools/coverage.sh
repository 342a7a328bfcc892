#!/usr/bin/env bash
# Reports which lines and branches of src/ the tests reach (doc/internals/testing.md):
#
#   tools/coverage.sh [TEST...]
#
# Runs the named Meson tests, or those of `make test` and `make test-ci`. If one fails, the report is
# still written, and the exit status is 1.
#
# The lab kills nodes, so a process cannot write its counters when it exits. Instead, it maps them from
# a file (%c, which needs -runtime-counter-relocation). All processes of a program share that file
# (%m) and update it atomically, so disk usage does not grow with the number of processes. The file's
# name is compiled in, because the sandbox's helpers do not inherit LLVM_PROFILE_FILE.
set -euo pipefail
cd "$(dirname "$0")/.."
dir=${BUILD:-build}/coverage
status=0
export LAB_CASES=ci

run_tests() {
	meson test -C "$dir" --no-rebuild --print-errorlogs --timeout-multiplier=5 "$@" </dev/null || status=1
}

# Reads llvm-cov's summary of each file, and prints the totals of each directory.
summarize() {
	jq -r '.data[0].files[] | .summary as $file |
		[(.filename | sub(".*/src/"; "") | sub("/[^/]*$"; "")), $file.lines.covered, $file.lines.count,
		 $file.branches.covered, $file.branches.count] | @tsv' | LC_ALL=C sort | awk '
		function share(reached, all) { return sprintf("%6d of %6d %3d%%", reached, all, all ? 100 * reached / all : 100) }
		function row(name) { printf "%-34s %s   %s\n", name, share(sum[name, 2], sum[name, 3]), share(sum[name, 4], sum[name, 5]) }
		BEGIN { printf "%-34s %21s   %21s\n", "Directory of src/", "Lines", "Branches" }
		NR > 1 && $1 != directory { row(directory) }
		{ directory = $1; for (i = 2; i <= 5; i++) { sum[directory, i] += $i; sum["Total", i] += $i } }
		END { row(directory); row("Total") }'
}

echo "coverage: building $dir"
tools/build.sh coverage
rm -rf "$dir/profiles" "$dir/html"
mkdir "$dir/profiles"

if [ $# -gt 0 ]; then
	run_tests --num-processes=3 "$@"
else
	parts=$(tools/test.sh --plan test && tools/test.sh --plan ci)
	while read -r name _ processes _ options; do
		# shellcheck disable=SC2086 # a list of words
		run_tests --num-processes="$processes" --logbase="testlog-$name" $options
	done <<<"$parts"
fi

echo "coverage: writing the report"
# A process that is killed while it creates its file leaves an invalid one, which only causes a warning.
llvm-profdata-22 merge --sparse --failure-mode=all --output="$dir/merged.profdata" "$dir/profiles"
programs=("$dir/src/cmd/erlmcp")
for target in $(ninja -C "$dir" -t targets rule c_LINKER); do
	[ ! -e "$dir/$target" ] || programs+=("--object=$dir/$target") # some are built only on request
done
# The recorded file names contain "..", which LLVM resolves only when it maps paths.
inputs=(--instr-profile="$dir/merged.profdata" "--path-equivalence=/,/" "${programs[@]}" "$(pwd -P)/src")
llvm-cov-22 show --format=html --show-branches=count --output-dir="$dir/html" "${inputs[@]}"
llvm-cov-22 export --summary-only "${inputs[@]}" | summarize
echo "coverage: the report is $dir/html/index.html"
[ "$status" = 0 ] || echo "coverage: some tests failed, so the report may lack what they reach" >&2
exit "$status"
