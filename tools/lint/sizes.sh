#!/bin/sh
# Fails on a function of more than 60 lines, and shows the longest.
set -eu
cd "$(dirname "$0")/../.."
function_max=60

# Test cases are exempt from the function length limit.
functions=$(tools/files.sh '*.c' '*.h' |
	ctags --languages=C --kinds-C=f --fields=+ne -L - -f - |
	awk -F '\t' '{
		line = end = 0
		for (i = 4; i <= NF; i++) {
			if ($i ~ /^line:/) line = substr($i, 6)
			if ($i ~ /^end:/) end = substr($i, 5)
		}
		if (end && $1 != "TEST") print end - line + 1, $2 ":" line, $1
	}' | sort -rn)

echo "longest functions:"
echo "$functions" | head -n 5
echo "$functions" | awk '{ n++; small += $1 <= 15; most += $1 <= 40 }
	END { if (n) printf "%d functions: %.0f %% up to 15 lines, %.0f %% up to 40\n", n, 100 * small / n, 100 * most / n }'

echo "$functions" | awk -v max=$function_max '
	$1 > max { print "too long: " $2 ": " $3 " has " $1 " lines"; bad = 1 }
	END { exit bad }'
