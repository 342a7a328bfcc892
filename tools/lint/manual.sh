#!/bin/sh
# Keeps the manual short: fails if doc/ has too many pages or words.
set -eu
cd "$(dirname "$0")/../.."
pages_max=85
words_max=110000
pages=$(tools/files.sh 'doc/*.md' | wc -l)
words=$(tools/files.sh 'doc/*.md' | xargs cat | LC_ALL=C.UTF-8 wc -w)
echo "the manual has $pages pages and $words words; the limits are $pages_max and $words_max"
[ "$pages" -le $pages_max ] && [ "$words" -le $words_max ]
