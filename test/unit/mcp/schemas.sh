#!/bin/sh
# Compares the JSON Schema validator with Ajv. Usage: schemas.sh PROGRAM [COUNT [SEED]]
program=$(realpath "$1")
cd "$(dirname "$0")/../../support/sdk" || exit 1
for node in node_modules/node-linux-*/bin/node; do
	if [ -x "$node" ]; then
		"$node" schemas.mjs "${2:-400}" "${3:-1}" | "$program"
		exit
	fi
done
echo "1..0 # SKIP ajv is not installed: tools/deps/node.sh"
