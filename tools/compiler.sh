#!/bin/sh
# Prints the command of the C compiler: CC if that is set, or else the first of `cc`, GCC 16 and
# Clang 22 that is new enough for meson.build. Exits with 1 if there is none.
#
# Debian 12 and 13 have only the last. `compiler.sh --if-clang LIST` prints the name of that list of
# packages instead, but only if the choice falls on it.
set -eu
FALLBACK=clang-22

is_new_enough() {
	printf '#if __GNUC__ < 16 && __clang_major__ < 22\n#error\n#endif\n' | "$1" -E - >/dev/null 2>&1
}

choose() {
	[ -z "${CC:-}" ] || { echo "$CC" && return; }
	for name in cc gcc-16; do
		! is_new_enough $name || { echo $name && return; }
	done
	echo $FALLBACK
}

compiler=$(choose)
if [ "${1:-}" = --if-clang ]; then
	[ "$compiler" != $FALLBACK ] || echo "$2"
elif [ "$compiler" = $FALLBACK ] && ! command -v $FALLBACK >/dev/null; then
	echo "build: erlmcp needs GCC 16 or Clang 22: run make deps, or name the compiler in CC" >&2
	exit 1
elif [ "$compiler" = "${compiler#*ccache}" ] && command -v ccache >/dev/null; then
	echo "ccache $compiler" # Meson adds it only when CC is not set
else
	echo "$compiler"
fi
