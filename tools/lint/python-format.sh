#!/bin/sh
# Checks the formatting of all Python files. With --write, formats them.
#
# Both are skipped without Debian 12's Black 23, because its style changes each year.
set -eu
cd "$(dirname "$0")/../.."
if ! black --version | grep -q '^black, 23\.'; then
	echo "skipped: requires Black 23, found $(black --version | head -n 1)"
	exit 77
fi
if [ "${1:-}" = --write ]; then
	set --
else
	set -- --check
fi
export BLACK_CACHE_DIR="${BUILD:-build}/lint/black"
tools/files.sh '*.py' scripts/run-demo | xargs black --line-length 100 --target-version py311 "$@"
