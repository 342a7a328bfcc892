#!/bin/sh
# Checks new C files and headers, including tests, with clang-tidy: tools/lint/tidy.sh BUILD_DIR
#
# It takes the compiler's options from BUILD_DIR, which must be configured but need not be built.
# A header is checked by itself, with the options of a C file near it. That covers it once, whichever
# files include it, and needs no header filter.
set -eu
build=$(realpath "$1")
cd "$(dirname "$0")/../.."
clang-tidy-22 --version
# The analyzer does not know C23's form of va_start(), and would call every list uninitialized.
tools/lint/new-files.sh '*.c' '*.h' | xargs --no-run-if-empty -P "${JOBS:-2}" -n 1 \
	clang-tidy-22 --quiet -p "$build" --extra-arg=-D__builtin_c23_va_start=__builtin_va_start
