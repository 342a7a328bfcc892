#!/bin/sh
# Runs each fuzz target for some seconds on top of its corpus: tools/fuzz.sh SECONDS [NAME...]
#
# New and crashing inputs are saved in the build directory.
# FUZZ_BUILD names a build directory that is already up to date.
set -eu
cd "$(dirname "$0")/.."
seconds=${1:-30}
[ $# -gt 0 ] && shift
dir=${FUZZ_BUILD:-${BUILD:-build}/fuzz}
[ -n "${FUZZ_BUILD:-}" ] || tools/build.sh fuzz

bad=0
found=0
for program in "$dir"/test/fuzz/fuzz_*; do
	# Skip object directories (*.p) and an unmatched glob.
	if [ ! -f "$program" ] || [ ! -x "$program" ]; then
		continue
	fi
	name=${program##*/fuzz_}
	case " $* " in
	"  " | *" $name "*) ;;
	*) continue ;;
	esac
	found=1
	mkdir -p "$dir/corpus/$name"
	if "$program" -max_total_time="$seconds" -timeout=10 -rss_limit_mb=1024 -print_final_stats=1 \
		-artifact_prefix="$dir/crash-$name-" "$dir/corpus/$name" "test/fuzz/corpus/$name" \
		>"$dir/$name.log" 2>&1; then
		echo "fuzz $name: $(awk '/number_of_executed_units/ { print $2 }' "$dir/$name.log") runs"
	else
		tail -n 30 "$dir/$name.log"
		echo "fuzz $name: FAILED; input below $dir/crash-$name-*"
		bad=1
	fi
done
[ "$found" = 1 ] || {
	echo "fuzz: no target"
	bad=1
}
exit "$bad"
