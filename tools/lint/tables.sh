#!/bin/sh
# Checks that every replicated table is in the list, from which their number and total size are derived.
cd "$(dirname "$0")/../.." || exit 1
if grep -rnE 'const struct table [a-z_0-9]+ =' src; then
	echo "define these tables in src/replication/table/list.h" >&2
	exit 1
fi
