#!/bin/sh
# Rejects markers of unfinished work, machine-specific paths and package registry addresses.
set -eu
cd "$(dirname "$0")/../.."
bad=0

# search MESSAGE PATTERN. This file is excluded because it contains the patterns.
search() {
	if tools/files.sh | grep -vxE 'tools/lint/words\.sh|LICENSE|test/fuzz/corpus/.*' |
		xargs grep -nIE "$2" /dev/null; then
		echo "$1"
		bad=1
	fi
}

search "marker of unfinished work" '\b(TODO|FIXME|XXX|HACK)\b|\bfor now\b|\bnot implemented\b'
search "machine-specific path" '/work/|bash_jobs|/tmp/b/|/home/[a-z]'
search "an address of a package registry" \
	'^deb(-src)? +(\[.*\] +)?https?://|https?://[^ "]*(debian|ubuntu|pypi|npmjs|crates|hex)[.]'
exit "$bad"
