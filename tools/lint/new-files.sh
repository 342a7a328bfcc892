#!/bin/sh
# Lists the files that match the given patterns, except those in older-files.txt.
cd "$(dirname "$0")/../.." || exit 1
tools/files.sh "$@" | awk 'NR == FNR { older[$0]; next } !($0 in older)' tools/lint/older-files.txt -
