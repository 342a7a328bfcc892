#!/bin/sh
# Checks the formatting of all C files. With --write, formats them and the scripts.
#
# The check is skipped without clang-format 14, because other versions format differently.
set -eu
cd "$(dirname "$0")/../.."
formatter=clang-format
if command -v clang-format-14 >/dev/null; then
	formatter=clang-format-14
fi

if [ "${1:-}" = --write ]; then
	tools/files.sh '*.c' '*.h' | xargs "$formatter" -i
	tools/lint/scripts.sh --write
	tools/lint/python-format.sh --write || [ $? = 77 ]
	exit 0
fi
if ! "$formatter" --version | grep -q 'version 14\.'; then
	echo "skipped: requires clang-format 14, found" "$("$formatter" --version)"
	exit 77
fi
tools/files.sh '*.c' '*.h' | xargs "$formatter" --dry-run -Werror
