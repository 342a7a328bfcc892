#!/bin/sh
# Checks determinism: a seed must produce the same event hash with and without tracing.
set -eu
sim=$1
for seed in 1 3 11 27 31; do
	first=$("$sim" --seed "$seed" | sed 's/.*hash \([0-9a-f]*\).*/\1/')
	again=$("$sim" --seed "$seed" --trace --messages | tail -n 1 | sed 's/.*hash \([0-9a-f]*\).*/\1/')
	if [ "$first" != "$again" ]; then
		echo "seed $seed: $first, then $again"
		exit 1
	fi
done
